// Encrypts each line of standard input, decrypts it again, and prints it.
import com.google.gson.Gson;
import com.google.protobuf.ByteString;
import io.grpc.CallCredentials;
import io.grpc.Grpc;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.TlsChannelCredentials;
import keystead.kms.v1.DecryptRequest;
import keystead.kms.v1.EncryptRequest;
import keystead.kms.v1.KeyManagementServiceGrpc;

/** Returns a variable without the line end that a value from a file often has. */
String variable(String name) {
  return Objects.requireNonNull(System.getenv(name), "set the variable " + name).strip();
}

/** Returns a token that proves the access key for the next five minutes. */
String timedToken() throws GeneralSecurityException {
  var now = Instant.now().getEpochSecond();
  var message = "keystead timed token\n" + variable("AWS_REGION") + "\n" + now;
  var secret = variable("AWS_SECRET_ACCESS_KEY").getBytes(StandardCharsets.UTF_8);
  var hmac = Mac.getInstance("HmacSHA256");
  hmac.init(new SecretKeySpec(secret, "HmacSHA256"));
  var proof = HexFormat.of().formatHex(hmac.doFinal(message.getBytes(StandardCharsets.UTF_8)));
  return "kt." + variable("AWS_ACCESS_KEY_ID") + "." + now + "." + proof;
}

/** Gives each call a new token. */
class TimedTokens extends CallCredentials {
  @Override
  public void applyRequestMetadata(RequestInfo info, Executor executor, MetadataApplier applier) {
    try {
      var metadata = new Metadata();
      var name = Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);
      metadata.put(name, "Bearer " + timedToken());
      applier.apply(metadata);
    } catch (GeneralSecurityException error) {
      applier.fail(Status.UNAUTHENTICATED.withCause(error));
    }
  }
}

void main() throws IOException {
  var authority = new File(variable("AWS_CA_BUNDLE"));
  var tls = TlsChannelCredentials.newBuilder().trustManager(authority).build();
  var config = Files.readString(Path.of("service-config.json"));
  var channel =
      Grpc.newChannelBuilder(variable("KEYSTEAD_TARGET"), tls)
          .defaultServiceConfig(new Gson().fromJson(config, Map.class))
          // Pings find a node that hangs, so that its calls move to another one.
          .keepAliveTime(10, TimeUnit.SECONDS)
          .keepAliveTimeout(5, TimeUnit.SECONDS)
          .build();
  // By default, a node that returns may stay unused for two minutes.
  var timer = ForkJoinPool.commonPool();
  var reconnects = timer.scheduleAtFixedRate(channel::resetConnectBackoff, 2, 2, TimeUnit.SECONDS);
  var tokens = new TimedTokens();
  var kms = KeyManagementServiceGrpc.newBlockingStub(channel).withCallCredentials(tokens);

  var context = Map.of("purpose", "example");
  try {
    for (var line = IO.readln(); line != null; line = IO.readln()) {
      var encrypt = EncryptRequest.newBuilder().setKeyId("alias/first");
      encrypt.setPlaintext(ByteString.copyFromUtf8(line)).putAllEncryptionContext(context);
      var encrypted = kms.encrypt(encrypt.build());
      var decrypt = DecryptRequest.newBuilder().setCiphertextBlob(encrypted.getCiphertextBlob());
      var decrypted = kms.decrypt(decrypt.putAllEncryptionContext(context).build());
      IO.println(decrypted.getPlaintext().toStringUtf8());
    }
  } finally {
    reconnects.cancel(false);
    channel.shutdownNow();
  }
}

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.testcontainers.localstack.LocalStackContainer;
import org.testcontainers.utility.DockerImageName;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.kms.KmsClient;
import software.amazon.awssdk.services.kms.model.Tag;

/** Testcontainers' LocalStack module. Only the image's name refers to Keystead. */
class LocalStackTest {
  static final DockerImageName IMAGE =
      DockerImageName.parse("keystead:latest").asCompatibleSubstituteFor("localstack/localstack");
  static final String ID = "00000000-0000-0000-0000-000000000001";

  @Test
  void theDefaults() {
    try (var stack = new LocalStackContainer(IMAGE).withServices("kms")) {
      stack.start();
      useKey(client(stack, stack.getSecretKey()), "us-east-1");
    }
  }

  @Test
  void anotherRegionAndAccessKey() {
    try (var stack = new LocalStackContainer(IMAGE)) {
      stack
          .withEnv("DEFAULT_REGION", "eu-west-1")
          .withEnv("AWS_ACCESS_KEY_ID", "mine")
          .withEnv("AWS_SECRET_ACCESS_KEY", "a secret: $HOME")
          .start();
      useKey(client(stack, stack.getSecretKey()), "eu-west-1");
      assertEquals(1, client(stack, "another secret").listKeys().keys().size());
    }
  }

  @Test
  @SuppressWarnings("deprecation")
  void theClassOfTestcontainers1() {
    var service = org.testcontainers.containers.localstack.LocalStackContainer.Service.KMS;
    try (var stack = new org.testcontainers.containers.localstack.LocalStackContainer(IMAGE)) {
      stack.withServices(service).start();
      var url = stack.getEndpointOverride(service);
      var kms = Clients.kms(url, stack.getRegion(), stack.getAccessKey(), stack.getSecretKey());
      useKey(kms, "us-east-1");
    }
  }

  static KmsClient client(LocalStackContainer stack, String secretKey) {
    return Clients.kms(stack.getEndpoint(), stack.getRegion(), stack.getAccessKey(), secretKey);
  }

  static void useKey(KmsClient kms, String region) {
    var tag = Tag.builder().tagKey("_custom_id_").tagValue(ID).build();
    var arn = kms.createKey(request -> request.tags(tag)).keyMetadata().arn();
    assertEquals("arn:aws:kms:" + region + ":000000000000:key/" + ID, arn);
    var text = SdkBytes.fromUtf8String("hello");
    var blob = kms.encrypt(request -> request.keyId(ID).plaintext(text)).ciphertextBlob();
    assertEquals(text, kms.decrypt(request -> request.ciphertextBlob(blob)).plaintext());
  }
}

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Arrays;
import java.util.List;
import keystead.testcontainers.Fault;
import keystead.testcontainers.KeysteadContainer;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.testcontainers.utility.MountableFile;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.kms.KmsClient;
import software.amazon.awssdk.services.kms.model.DisabledException;

/** One container serves all tests, and each test begins with a reset. */
class OrdersTest {
  static final SdkBytes ORDER = SdkBytes.fromUtf8String("order 17");

  @AutoClose static KeysteadContainer keystead;
  @AutoClose static KmsClient kms;

  @BeforeAll
  static void start() {
    keystead = new KeysteadContainer().withSeed(MountableFile.forClasspathResource("seed.toml"));
    keystead.start();
    var credentials = AwsBasicCredentials.create(keystead.getAccessKey(), keystead.getSecretKey());
    kms =
        KmsClient.builder()
            .endpointOverride(keystead.getEndpoint())
            .region(Region.of(keystead.getRegion()))
            .credentialsProvider(StaticCredentialsProvider.create(credentials))
            .build();
  }

  @BeforeEach
  void reset() {
    keystead.reset();
  }

  @Test
  void aResetKeepsOnlyTheSeed() {
    SdkBytes blob = encrypt();
    kms.createKey();
    keystead.reset();
    assertEquals(1, kms.listKeys().keys().size());
    assertEquals(ORDER, kms.decrypt(request -> request.ciphertextBlob(blob)).plaintext());
  }

  @Test
  void theClientRetriesThrottledCalls() {
    keystead.addFault(Fault.on("Decrypt").error("ThrottlingException").times(1));
    kms.decrypt(request -> request.ciphertextBlob(encrypt()));
    var errors = keystead.getCalls("Decrypt").stream().map(call -> call.get("errorCode"));
    assertEquals(Arrays.asList("ThrottlingException", null), errors.toList());
  }

  @Test
  void aFaultStaysUntilItIsCleared() {
    keystead.addFault(Fault.on("Encrypt").error("DisabledException"));
    assertThrows(DisabledException.class, OrdersTest::encrypt);
    keystead.clearFaults();
    keystead.clearCalls();
    encrypt();
    var operations = keystead.getCalls().stream().map(call -> call.get("eventName"));
    assertEquals(List.of("Encrypt"), operations.toList());
  }

  static SdkBytes encrypt() {
    return kms.encrypt(request -> request.keyId("alias/orders").plaintext(ORDER)).ciphertextBlob();
  }
}

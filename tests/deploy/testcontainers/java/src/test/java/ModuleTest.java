import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import keystead.testcontainers.Fault;
import keystead.testcontainers.KeysteadContainer;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.testcontainers.utility.MountableFile;
import software.amazon.awssdk.services.kms.KmsClient;

/** What the example does not show. */
class ModuleTest {
  @AutoClose static KeysteadContainer keystead;
  @AutoClose static KmsClient kms;

  @BeforeAll
  static void start() {
    keystead = new KeysteadContainer().withRegion("eu-west-2");
    keystead.withSeed(MountableFile.forHostPath(System.getenv("PRIVATE_SEED"))).start();
    kms = Clients.kms(keystead.getEndpoint(), keystead.getRegion(), "test", "test");
  }

  @Test
  void aPrivateYamlSeedInAnotherRegion() {
    var key = kms.describeKey(request -> request.keyId("alias/yaml")).keyMetadata();
    assertEquals("eu-west-2", key.arn().split(":")[3]);
  }

  @Test
  void aDelay() {
    kms.listKeys(); // The first call is slow without a fault, too.
    keystead.addFault(Fault.on("*").delay(Duration.ofMillis(500)).times(1));
    long start = System.nanoTime();
    kms.listKeys();
    assertTrue(Duration.ofNanos(System.nanoTime() - start).toMillis() >= 500);
  }

  @Test
  void aRefusalHasTheReason() {
    var fault = Fault.on("Decrypt");
    var refusal = assertThrows(IllegalStateException.class, () -> keystead.addFault(fault));
    assertTrue(refusal.getMessage().matches("(?s).*400: .*delay_ms.*"), refusal.getMessage());
  }
}

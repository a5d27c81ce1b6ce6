import java.net.URI;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.kms.KmsClient;

final class Clients {
  static KmsClient kms(URI endpoint, String region, String accessKey, String secretKey) {
    return KmsClient.builder()
        .endpointOverride(endpoint)
        .region(Region.of(region))
        .credentialsProvider(() -> AwsBasicCredentials.create(accessKey, secretKey))
        .build();
  }
}

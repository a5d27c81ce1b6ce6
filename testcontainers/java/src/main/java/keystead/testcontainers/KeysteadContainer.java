package keystead.testcontainers;

import com.google.gson.Gson;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;
import org.testcontainers.utility.DockerImageName;
import org.testcontainers.utility.MountableFile;

/**
 * A Keystead node that keeps its keys in memory. If it refuses a request, the method throws an
 * {@link IllegalStateException} with its reason.
 */
public class KeysteadContainer extends GenericContainer<KeysteadContainer> {
  /** The port inside the container. */
  public static final int PORT = 9470;

  private static final Duration TIMEOUT = Duration.ofSeconds(60);
  private static final HttpClient HTTP =
      HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  private String region = "us-east-1";
  private List<String> seedArguments = List.of();

  /** Uses the image {@code keystead:latest}. */
  public KeysteadContainer() {
    this("keystead:latest");
  }

  /** Uses Keystead's image under another name. */
  public KeysteadContainer(String image) {
    super(DockerImageName.parse(image));
    addExposedPort(PORT);
    setWaitStrategy(Wait.forLogMessage("# Ready\\.\\s*", 1));
  }

  /** Serves this Region in place of us-east-1. */
  public KeysteadContainer withRegion(String region) {
    this.region = region;
    return this;
  }

  /** Starts with the keys of a seed file: YAML if it is named .yaml or .yml, else TOML. */
  public KeysteadContainer withSeed(MountableFile file) {
    Path source = Path.of(file.getResolvedPath());
    String target = "/etc/keystead/" + source.getFileName();
    seedArguments = List.of("--seed", target);
    // The node's user does not own the copy.
    return withCopyFileToContainer(MountableFile.forHostPath(source, 0644), target);
  }

  /** The URL of KMS, IAM and STS. */
  public URI getEndpoint() {
    return URI.create("http://" + getHost() + ":" + getMappedPort(PORT));
  }

  /** The Region that clients must sign for. */
  public String getRegion() {
    return region;
  }

  /** The access key id of the root of account 000000000000. */
  public String getAccessKey() {
    return "test";
  }

  /** The secret of that access key. */
  public String getSecretKey() {
    return "test";
  }

  /** Restores the state after the start: the seed's keys, no calls and no faults. */
  public void reset() {
    request("POST", "reset", "");
  }

  /** The audit records of all calls, oldest first. */
  public List<Map<String, Object>> getCalls() {
    return readCalls("");
  }

  /** The audit records of one operation, oldest first. */
  public List<Map<String, Object>> getCalls(String operation) {
    return readCalls("?operation=" + URLEncoder.encode(operation, StandardCharsets.UTF_8));
  }

  /** Empties the list of calls. */
  public void clearCalls() {
    request("DELETE", "calls", "");
  }

  /** Fails or delays an operation. */
  public void addFault(Fault fault) {
    request("POST", "faults", fault.toJson());
  }

  /** Removes all faults. */
  public void clearFaults() {
    request("DELETE", "faults", "");
  }

  @Override
  protected void configure() {
    var command = new ArrayList<>(List.of("dev", "--ephemeral", "--allow-remote"));
    command.addAll(List.of("--listen", "0.0.0.0:" + PORT, "--region", region));
    command.addAll(seedArguments);
    setCommand(command.toArray(String[]::new));
  }

  private List<Map<String, Object>> readCalls(String query) {
    return new Gson().fromJson(request("GET", "calls" + query, ""), Calls.class).calls();
  }

  private String request(String method, String route, String body) {
    String path = "/_keystead/" + route;
    String failed = method + " " + path + " failed";
    var request =
        HttpRequest.newBuilder(getEndpoint().resolve(path))
            .method(method, HttpRequest.BodyPublishers.ofString(body))
            .header("Content-Type", "application/json")
            .timeout(TIMEOUT)
            .build();
    try {
      var response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
      if (response.statusCode() >= 300) {
        throw new IllegalStateException(
            failed + " with status " + response.statusCode() + ": " + response.body());
      }
      return response.body();
    } catch (IOException error) {
      throw new UncheckedIOException(failed, error);
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException(failed, error);
    }
  }

  private record Calls(List<Map<String, Object>> calls) {}
}

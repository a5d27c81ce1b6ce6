package keystead.testcontainers;

import com.google.gson.JsonObject;
import java.time.Duration;

/** An error, a delay or both, for {@link KeysteadContainer#addFault}. */
public final class Fault {
  private final JsonObject fields = new JsonObject();

  private Fault(String operation) {
    fields.addProperty("operation", operation);
  }

  /** A fault of an operation such as {@code Decrypt}, or of all with {@code *}. */
  public static Fault on(String operation) {
    return new Fault(operation);
  }

  /** Fails the calls with an error such as {@code ThrottlingException}. */
  public Fault error(String name) {
    fields.addProperty("error", name);
    return this;
  }

  /** Delays the calls. */
  public Fault delay(Duration delay) {
    fields.addProperty("delay_ms", delay.toMillis());
    return this;
  }

  /** Affects only this number of calls. Without it the fault stays. */
  public Fault times(int calls) {
    fields.addProperty("times", calls);
    return this;
  }

  String toJson() {
    return fields.toString();
  }
}

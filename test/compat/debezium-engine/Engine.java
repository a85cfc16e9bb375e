import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Properties;

/** Runs Debezium with the properties in its arguments. It prints each event as [key, value], or only their count. */
public class Engine {
  static long count;

  public static void main(String[] args) throws Exception {
    var properties = new Properties();
    for (var arg : args) properties.setProperty(arg.split("=", 2)[0], arg.split("=", 2)[1]);
    var printsEvents = properties.remove("print").equals("events");
    var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    var engine = DebeziumEngine.create(Json.class).using(properties)
        .using((boolean success, String message, Throwable error) -> {
          System.err.println(message);
          Runtime.getRuntime().halt(1);
        })
        .notifying((events, committer) -> {
          for (var event : events) {
            if (printsEvents) out.println("[" + event.key() + "," + event.value() + "]");
            committer.markProcessed(event);
          }
          committer.markBatchFinished();
          if (!printsEvents && !events.isEmpty()) out.println(count += events.size());
        }).build();
    new Thread(engine).start();
    // Exit with the parent process.
    System.in.read();
    Runtime.getRuntime().halt(0);
  }
}

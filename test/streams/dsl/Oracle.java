import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.function.Function;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.*;

/**
 * Runs scenarios in Kafka's TopologyTestDriver. Each line of stdin is "TOPOLOGY SIZE STEP GRACE", followed by
 * ";TOPIC KEY VALUE TIMESTAMP" for each input. Each line of stdout lists the results as "INPUT KEY VALUE TIMESTAMP;".
 */
public class Oracle {
  static final ValueJoiner<String, String, String> PAIR = (left, right) -> left + "+" + right;
  static final Aggregator<String, String, String> APPEND = (key, value, all) -> all + value;
  static final Function<String, String> REFERENCE = value -> value.startsWith("_") ? null : value.substring(0, 1);

  static KStream<String, String> windows(KTable<Windowed<String>, String> table) {
    return table.toStream((id, value) -> id.key() + "@" + id.window().start() + "/" + id.window().end());
  }

  static KStream<String, String> define(StreamsBuilder app, String name, Duration size, Duration step, Duration grace) {
    var emit = name.endsWith("-final") ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate();
    var within = JoinWindows.ofTimeDifferenceAndGrace(size, grace);
    Function<String, KStream<String, String>> stream = app::stream;
    Function<String, KTable<String, String>> table = topic -> app.table(topic, Materialized.as(topic));
    // With the default retention, Kafka's stores can drop a window before its final result is emitted.
    var kept = Materialized.<String, String, WindowStore<Bytes, byte[]>>as("s").withRetention(Duration.ofDays(1));
    var sessions = Materialized.<String, String, SessionStore<Bytes, byte[]>>as("s")
        .withRetention(name.endsWith("-final") ? Duration.ofDays(1) : size.plus(grace).plusMillis(1));
    var versioned = Materialized.<String, String>as(Stores.persistentVersionedKeyValueStore("r", Duration.ofDays(1)));
    return switch (name.replace("-final", "")) {
      case "tumbling" -> windows(stream.apply("l").groupByKey()
          .windowedBy(TimeWindows.ofSizeAndGrace(size, grace)).emitStrategy(emit).aggregate(() -> "", APPEND, kept));
      case "hopping" -> windows(stream.apply("l").groupByKey()
          .windowedBy(TimeWindows.ofSizeAndGrace(size, grace).advanceBy(step)).emitStrategy(emit).aggregate(() -> "", APPEND, kept));
      case "sliding" -> windows(stream.apply("l").groupByKey()
          .windowedBy(SlidingWindows.ofTimeDifferenceAndGrace(size, grace)).emitStrategy(emit).aggregate(() -> "", APPEND, kept));
      case "session" -> windows(stream.apply("l").groupByKey()
          .windowedBy(SessionWindows.ofInactivityGapAndGrace(size, grace)).emitStrategy(emit)
          .aggregate(() -> "", APPEND, (key, a, b) -> a + b, sessions));
      case "aggregate" -> stream.apply("l").groupByKey().aggregate(() -> "", APPEND).toStream();
      case "regroup" -> table.apply("l").groupBy((key, value) -> KeyValue.pair(REFERENCE.apply(value), value))
          .aggregate(() -> "", APPEND, (key, value, all) -> all + "-" + value).toStream();
      case "stream-join" -> stream.apply("l").join(stream.apply("r"), PAIR, within);
      case "stream-leftJoin" -> stream.apply("l").leftJoin(stream.apply("r"), PAIR, within);
      case "stream-outerJoin" -> stream.apply("l").outerJoin(stream.apply("r"), PAIR, within);
      case "lookup-join" -> stream.apply("l").join(table.apply("r"), PAIR);
      case "lookup-leftJoin" -> stream.apply("l").leftJoin(table.apply("r"), PAIR);
      case "as-of-join" -> stream.apply("l").join(app.table("r", versioned), PAIR);
      case "as-of-leftJoin" -> stream.apply("l").leftJoin(app.table("r", versioned), PAIR);
      case "global-join" -> stream.apply("l").join(app.<String, String>globalTable("r"), (key, value) -> value == null ? null : REFERENCE.apply(value), PAIR);
      case "global-leftJoin" -> stream.apply("l").leftJoin(app.<String, String>globalTable("r"), (key, value) -> value == null ? null : REFERENCE.apply(value), PAIR);
      case "table-filter" -> table.apply("l").filter((key, value) -> !value.startsWith("a")).mapValues(value -> value + "!").toStream();
      case "table-join" -> table.apply("l").join(table.apply("r"), PAIR).toStream();
      case "table-leftJoin" -> table.apply("l").leftJoin(table.apply("r"), PAIR).toStream();
      case "table-outerJoin" -> table.apply("l").outerJoin(table.apply("r"), PAIR).toStream();
      case "table-foreign-join" -> table.apply("l").join(table.apply("r"), REFERENCE, PAIR).toStream();
      case "table-foreign-leftJoin" -> table.apply("l").leftJoin(table.apply("r"), REFERENCE, PAIR).toStream();
      default -> throw new IllegalArgumentException(name);
    };
  }

  static String nullable(String text) {
    return text.equals("null") ? null : text;
  }

  static Duration ms(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }

  public static void main(String[] args) throws IOException {
    var config = new Properties();
    config.put("application.id", "oracle");
    config.put("bootstrap.servers", "unused.invalid:1");
    config.put("state.dir", args[0]);
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    config.put("statestore.cache.max.bytes", 0);
    config.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
    // Otherwise Kafka looks for closed windows only once per second of wall-clock time.
    config.put(StreamsConfig.InternalConfig.EMIT_INTERVAL_MS_KSTREAMS_OUTER_JOIN_SPURIOUS_RESULTS_FIX, 0L);
    config.put(StreamsConfig.InternalConfig.EMIT_INTERVAL_MS_KSTREAMS_WINDOWED_AGGREGATION, 0L);
    for (var line : new BufferedReader(new InputStreamReader(System.in)).lines().toList()) {
      var steps = line.split(";");
      var head = steps[0].split(" ");
      var app = new StreamsBuilder(new TopologyConfig(new StreamsConfig(config)));
      define(app, head[0], ms(head[1]), ms(head[2]), ms(head[3])).to("out");
      var results = new StringBuilder();
      try (var driver = new TopologyTestDriver(app.build(), config)) {
        var out = driver.createOutputTopic("out", new StringDeserializer(), new StringDeserializer());
        for (int i = 1; i < steps.length; i++) {
          var input = steps[i].split(" ");
          driver.createInputTopic(input[0], new StringSerializer(), new StringSerializer())
              .pipeInput(nullable(input[1]), nullable(input[2]), Long.parseLong(input[3]));
          for (var record : out.readRecordsToList())
            results.append((i - 1) + " " + record.key() + " " + record.value() + " " + record.timestamp() + ";");
        }
      }
      System.out.println(results);
    }
  }
}

import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.CloseOptions.GroupMembershipOperation;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * Joins each order with the country of its customer, and counts the orders of each country and minute, exactly once:
 * Sales BOOTSTRAP STATE_DIR GROUP_PROTOCOL.
 */
public final class Sales {
    public static void main(String[] args) {
        Properties properties = new Properties();
        properties.put("application.id", "sales-" + args[2]);
        properties.put("group.protocol", args[2]);
        properties.put("bootstrap.servers", args[0]);
        properties.put("state.dir", args[1]);
        properties.put("processing.guarantee", "exactly_once_v2");
        properties.put("default.key.serde", Serdes.StringSerde.class);
        properties.put("default.value.serde", Serdes.StringSerde.class);
        // Every single count is written, so that none can be missing or repeated unnoticed.
        properties.put("statestore.cache.max.bytes", 0);
        StreamsBuilder builder = new StreamsBuilder();
        KTable<String, String> countries = builder.table("customers-" + args[2]);
        builder.<String, String>stream("orders-" + args[2])
            .join(countries, (order, country) -> country)
            .groupBy((customer, country) -> country)
            .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofDays(1)))
            .count()
            .toStream((country, count) -> country.key() + " " + country.window().start())
            .mapValues(String::valueOf)
            .to("sales-" + args[2]);
        KafkaStreams streams = new KafkaStreams(builder.build(), properties);
        streams.start();
        // A restarted process gets the tasks at once, without waiting for the session timeout.
        CloseOptions leaving = CloseOptions.groupMembershipOperation(GroupMembershipOperation.LEAVE_GROUP);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leaving)));
    }
}

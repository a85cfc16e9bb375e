import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java counterpart of flight-worker.mjs, with the same rules and output. */
public final class FlightWorker {
    public static void main(String[] args) throws Exception {
        ProcessHandle.current().parent().orElseThrow().onExit().thenRun(() -> System.exit(0));
        Map<String, Object> config = Map.of(
            "bootstrap.servers", args[0],
            "group.id", "flights",
            "share.acknowledgement.mode", "explicit",
            "share.acquire.mode", "record_limit",
            "fetch.max.wait.ms", 50,
            "max.poll.records", 50);
        int retriedDelay = Integer.parseInt(args[1]);
        int rejectedDelay = Integer.parseInt(args[2]);
        var json = new ObjectMapper();
        var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("flights"));
        while (true) {
            Map<Integer, StringBuilder> confirmations = new HashMap<>();
            var records = consumer.poll(Duration.ofMillis(200));
            if (records.isEmpty()) continue;
            Thread.sleep(20);
            for (var record : records) {
                var flight = json.readTree(record.value());
                int delay = flight.get("delay").asInt();
                if (delay >= rejectedDelay) {
                    consumer.acknowledge(record, AcknowledgeType.REJECT);
                } else if (delay >= retriedDelay && record.deliveryCount().orElseThrow() == 1) {
                    consumer.acknowledge(record, AcknowledgeType.RELEASE);
                } else {
                    System.out.println("handled " + flight.get("n") + " " + record.value());
                    consumer.acknowledge(record, AcknowledgeType.ACCEPT);
                    confirmations.computeIfAbsent(record.partition(), partition -> new StringBuilder())
                        .append("confirmed " + flight.get("n") + "\n");
                }
            }
            consumer.commitSync().forEach((partition, error) -> {
                var lines = confirmations.get(partition.partition());
                if (error.isEmpty() && lines != null) System.out.print(lines);
            });
        }
    }
}

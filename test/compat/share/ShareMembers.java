import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Share consumers that follow the commands of share-members.ts. Each input line gets one line of JSON. */
public final class ShareMembers {
    private static final Map<String, KafkaShareConsumer<String, String>> CONSUMERS = new HashMap<>();
    private static final Map<String, ConsumerRecords<String, String>> POLLED = new HashMap<>();

    public static void main(String[] args) throws Exception {
        ObjectMapper json = new ObjectMapper();
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            List<String> words = List.of(line.split(" "));
            Object result;
            try {
                result = run(words.get(0), words.get(1), words.subList(2, words.size()));
            } catch (RuntimeException error) {
                result = error.toString();
            }
            System.out.println(json.writeValueAsString(result));
        }
        System.exit(0);
    }

    private static List<Object> run(String command, String member, List<String> args) {
        var consumer = CONSUMERS.get(member);
        List<Object> results = new ArrayList<>();
        switch (command) {
            case "join" -> {
                Properties config = new Properties();
                for (String setting : args.subList(1, args.size())) config.put(setting.split("=")[0], setting.split("=")[1]);
                CONSUMERS.put(member, new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer()));
                CONSUMERS.get(member).subscribe(args.subList(0, 1));
            }
            case "poll" -> {
                POLLED.put(member, consumer.poll(Duration.ofMillis(50)));
                for (var record : POLLED.get(member))
                    results.add(Map.of("value", record.value(), "count", record.deliveryCount().orElseThrow()));
            }
            case "commit" -> {
                int index = 0;
                if (!args.isEmpty())
                    for (var record : POLLED.get(member))
                        consumer.acknowledge(record, AcknowledgeType.valueOf(args.get(index++ % args.size())));
                for (var error : consumer.commitSync().values())
                    error.ifPresent(each -> results.add(Errors.forException(each).name()));
            }
            case "close" -> consumer.close();
            default -> throw new IllegalArgumentException(command);
        }
        return results;
    }
}

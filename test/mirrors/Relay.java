import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** Writes numbers to `java` until its standard input has a line, and prints what its group reads until the input ends. */
public final class Relay {
    private static volatile boolean isWriting = true;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        new Thread(() -> write(args[0])).start();
        new Thread(() -> read(args[0])).start();
        while (System.in.read() >= 0) isWriting = false;
        Runtime.getRuntime().halt(0);
    }

    private static void write(String bootstrap) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            int count = 0;
            long longestMs = 0;
            for (; isWriting; count++) {
                long startMs = System.currentTimeMillis();
                producer.send(new ProducerRecord<>("java", "k" + count, "" + count)).get();
                if (count > 0) longestMs = Math.max(longestMs, System.currentTimeMillis() - startMs);
                Thread.sleep(50);
            }
            System.out.println("sent " + count + " " + longestMs);
        } catch (Exception error) {
            throw new RuntimeException(error);
        }
    }

    private static void read(String bootstrap) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", "java", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("java"));
            while (true) for (var record : consumer.poll(Duration.ofMillis(200))) System.out.println("read " + record.value());
        }
    }
}

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** Writes with every codec and in transactions, and reads `payments` in a group, until its standard input ends. */
public final class Load {
    private static volatile boolean isRunning = true;

    public static void main(String[] args) throws Exception {
        List<Thread> threads = new ArrayList<>();
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) threads.add(new Thread(() -> write(args[0], codec)));
        for (String id : List.of("a", "b")) threads.add(new Thread(() -> transact(args[0], id)));
        threads.add(new Thread(() -> read(args[0])));
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        threads.forEach(Thread::start);
        System.in.read();
        isRunning = false;
    }

    private static void write(String bootstrap, String codec) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "compression.type", codec);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (int n = 0; isRunning; n++) {
                var order = new ProducerRecord<>("orders", n % 7 == 0 ? null : "k" + n, codec + " " + n);
                order.headers().add("trace", ("t" + n).getBytes()).add("trace", null);
                producer.send(order);
                producer.send(new ProducerRecord<>("stamped", codec + " " + n));
                producer.send(new ProducerRecord<>("table", n % 3 == 0 ? codec + n : "k" + n % 50, n % 11 == 0 ? null : codec + " " + n));
                if (n % 20 == 0) pause();
            }
        }
    }

    private static void transact(String bootstrap, String id) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "transactional.id", id, "compression.type", "lz4");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (int n = 0; isRunning; n++) {
                producer.beginTransaction();
                for (int i = 0; i < 30; i++) producer.send(new ProducerRecord<>("payments", "k" + i, id + n + "." + i));
                producer.send(new ProducerRecord<>("table", id + n % 5, "" + n));
                producer.flush();
                pause();
                if (n % 3 == 1) producer.abortTransaction();
                else producer.commitTransaction();
            }
        }
    }

    /** It reads more slowly than the producers write, so that the group has a lag when it moves. */
    private static void read(String bootstrap) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", "billing", "auto.offset.reset", "earliest",
            "isolation.level", "read_committed", "max.poll.records", "2", "auto.commit.interval.ms", "500");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("payments"));
            for (; isRunning; pause()) for (var record : consumer.poll(Duration.ofMillis(200))) System.out.println(record.value());
            consumer.commitSync();
        }
    }

    private static void pause() {
        java.util.concurrent.locks.LockSupport.parkNanos(200_000_000);
    }
}

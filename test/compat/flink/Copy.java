import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Copies the topic "lines" to the topic "copies", exactly once. It resumes from the newest checkpoint, if there is one:
 * Copy BOOTSTRAP CHECKPOINT_DIR.
 */
public final class Copy {
    public static void main(String[] args) throws Exception {
        Path checkpoints = Path.of(args[1]);
        Configuration configuration = new Configuration();
        configuration.setString("execution.checkpointing.interval", "500 ms");
        configuration.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        newestIn(checkpoints).ifPresent(
            newest -> configuration.setString("execution.state-recovery.path", newest.toUri().toString()));
        for (String listener : new String[] {"rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"})
            configuration.setString(listener, "127.0.0.1");
        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(args[0])
            .setTopics("lines")
            .setGroupId("copy")
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(args[0])
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic("copies")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("copy")
            // If the job is down for longer, the pending transaction of its last checkpoint is aborted.
            .setProperty("transaction.timeout.ms", "600000")
            .build();
        StreamExecutionEnvironment environment = StreamExecutionEnvironment.createLocalEnvironment(1, configuration);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "lines").sinkTo(sink);
        environment.execute();
    }

    /** A checkpoint is complete once it has its metadata. */
    private static Optional<Path> newestIn(Path checkpoints) throws IOException {
        try (Stream<Path> files = Files.walk(checkpoints)) {
            return files.filter(file -> file.endsWith("_metadata"))
                .max(Comparator.comparing(file -> file.toFile().lastModified()))
                .map(Path::getParent);
        }
    }
}

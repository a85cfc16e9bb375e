import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.samza.application.StreamApplication;
import org.apache.samza.config.MapConfig;
import org.apache.samza.operators.KV;
import org.apache.samza.runtime.ApplicationRunner;
import org.apache.samza.runtime.ApplicationRunners;
import org.apache.samza.serializers.KVSerde;
import org.apache.samza.serializers.StringSerde;
import org.apache.samza.system.SystemStreamMetadata.OffsetType;
import org.apache.samza.system.kafka.descriptors.KafkaSystemDescriptor;

/**
 * Copies the topic "lines" to the topic "copies", through an intermediate topic keyed by their first word. It resumes from
 * its last checkpoint: Copy BOOTSTRAP
 */
public final class Copy {
    public static void main(String[] args) {
        Map<String, String> config = new HashMap<>();
        config.put("job.name", "copy");
        config.put("processor.id", "0");
        config.put("app.runner.class", "org.apache.samza.runtime.LocalApplicationRunner");
        config.put("job.coordinator.factory", "org.apache.samza.standalone.PassthroughJobCoordinatorFactory");
        config.put("task.name.grouper.factory", "org.apache.samza.container.grouper.task.SingleContainerGrouperFactory");
        config.put("task.checkpoint.factory", "org.apache.samza.checkpoint.kafka.KafkaCheckpointManagerFactory");
        config.put("task.checkpoint.replication.factor", "3");
        config.put("task.commit.ms", "500");
        config.put("job.default.system", "kafka");
        // Otherwise a JMX port is opened on every address of the machine.
        config.put("job.jmx.enabled", "false");
        KVSerde<String, String> strings = KVSerde.of(new StringSerde(), new StringSerde());
        StreamApplication copy = application -> {
            KafkaSystemDescriptor kafka = new KafkaSystemDescriptor("kafka")
                .withProducerBootstrapServers(List.of(args[0].split(",")))
                // Samza's old Kafka client defaults to acks=1.
                .withProducerConfigs(Map.of("acks", "all"))
                .withConsumerConfigs(Map.of("bootstrap.servers", args[0]))
                .withDefaultStreamOffsetDefault(OffsetType.OLDEST);
            application
                .getInputStream(kafka.getInputDescriptor("lines", new StringSerde()))
                .partitionBy(line -> line.split(" ")[0], line -> line, strings, "by-word")
                .sendTo(application.getOutputStream(kafka.getOutputDescriptor("copies", strings)));
        };
        ApplicationRunner runner = ApplicationRunners.getApplicationRunner(copy, new MapConfig(config));
        runner.run();
        runner.waitForFinish();
    }
}

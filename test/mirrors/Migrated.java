import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Numbers the records of "lines" into "numbered", exactly once: Migrated BOOTSTRAP SAVEPOINT_DIR [SAVEPOINT].
 * When stdin closes, it stops with a savepoint, as `flink stop` does, and prints its path.
 */
public final class Migrated {
    public static void main(String[] args) throws Exception {
        Configuration configuration = new Configuration();
        // The first run takes no checkpoint before its savepoint, which therefore has a transaction to commit.
        configuration.setString("execution.checkpointing.interval", args.length > 2 ? "500 ms" : "1 d");
        configuration.setString("execution.checkpointing.min-pause", args.length > 2 ? "0 ms" : "1 d");
        configuration.setString("restart-strategy.type", "none");
        if (args.length > 2) configuration.setString("execution.state-recovery.path", args[2]);
        for (String listener : new String[] {"rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"})
            configuration.setString(listener, "127.0.0.1");
        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(args[0])
            .setTopics("lines")
            .setGroupId("numbering")
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(args[0])
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic("numbered")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("numbering")
            .setProperty("transaction.timeout.ms", "600000")
            .build();
        StreamExecutionEnvironment environment = StreamExecutionEnvironment.createLocalEnvironment(1, configuration);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "lines")
            .keyBy(line -> "all")
            .map(new Numbering())
            .sinkTo(sink);
        JobClient job = environment.executeAsync();
        job.getJobExecutionResult().exceptionally(failure -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        });
        System.in.read();
        System.out.println(job.stopWithSavepoint(false, args[1], SavepointFormatType.CANONICAL).get());
        Runtime.getRuntime().halt(0);
    }

    private static final class Numbering extends RichMapFunction<String, String> {
        @Override
        public String map(String line) throws Exception {
            ValueState<Integer> count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Integer.class));
            count.update(count.value() == null ? 1 : count.value() + 1);
            return count.value() + " " + line;
        }
    }
}

import java.nio.file.Path;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.functions;

/**
 * Counts the words of the topic "lines" by minute, with a watermark, and writes each new count to the topic "counts". It resumes
 * from its checkpoint: Count BOOTSTRAP CHECKPOINT_DIR.
 */
public final class Count {
    public static void main(String[] args) throws Exception {
        try (SparkSession spark = session()) {
            count(spark, args[0], Path.of(args[1]).toUri().toString());
        }
    }

    private static SparkSession session() {
        return SparkSession.builder()
            .master("local[1]")
            .config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.ui.enabled", false)
            .config("spark.sql.shuffle.partitions", 1)
            // For a few records, code generation takes longer than the query.
            .config("spark.sql.codegen.wholeStage", false)
            .config("spark.sql.codegen.factoryMode", "NO_CODEGEN")
            .getOrCreate();
    }

    private static void count(SparkSession spark, String bootstrap, String checkpoints) throws Exception {
        spark.readStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", bootstrap)
            .option("subscribe", "lines")
            .option("startingOffsets", "earliest")
            .load()
            .selectExpr("explode(split(CAST(value AS STRING), ' ')) AS word", "timestamp")
            .withWatermark("timestamp", "1 hour")
            .groupBy(functions.window(functions.col("timestamp"), "1 minute"), functions.col("word"))
            .count()
            .selectExpr("concat(word, ' ', unix_millis(window.start)) AS key", "CAST(count AS STRING) AS value")
            .writeStream()
            .outputMode("update")
            .format("kafka")
            .option("kafka.bootstrap.servers", bootstrap)
            .option("topic", "counts")
            .option("checkpointLocation", checkpoints)
            .start()
            .awaitTermination();
    }
}

// SPDX-License-Identifier: Apache-2.0
import chxa.flink.ChxaSink;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.DeserializationFeature;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectReader;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Writes a topic of JSON objects into a table, each field into its column if there is one. It runs until it fails for
 * good. Arguments: the broker, the topic, chxad, the database, the table, a folder for the checkpoints.
 */
public final class FromKafka {
    private static final ObjectReader JSON =
        new ObjectMapper().enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS).readerFor(Map.class);

    private FromKafka() {
    }

    public static void main(String[] args) throws Exception {
        Configuration conf = new Configuration();
        conf.setString("rest.bind-address", "127.0.0.1");
        conf.setString("jobmanager.bind-host", "127.0.0.1");
        conf.setString("execution.checkpointing.interval", "1 s");
        conf.setString("execution.checkpointing.dir", args[5]);
        // Flink's default, but the pause stays short.
        conf.setString("restart-strategy.type", "exponential-delay");
        conf.setString("restart-strategy.exponential-delay.max-backoff", "1 s");
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, conf);
        KafkaSource<String> source = KafkaSource.<String>builder().setBootstrapServers(args[0]).setTopics(args[1])
            .setValueOnlyDeserializer(new SimpleStringSchema()).build();
        ChxaSink<String> sink = ChxaSink.<String>builder().url(args[2]).databaseName(args[3]).tableName(args[4])
            .sinkName("flink").setting("input_format_skip_unknown_fields", "1").mapper(FromKafka::map).build();
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "topic").sinkTo(sink);
        try {
            env.execute();
        } catch (Exception e) {
            e.printStackTrace();
        }
        System.exit(1);
    }

    private static void map(String record, Map<String, Object> row) {
        try {
            row.putAll(JSON.<Map<String, Object>>readValue(record));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        row.put("writer", "flink");
    }
}

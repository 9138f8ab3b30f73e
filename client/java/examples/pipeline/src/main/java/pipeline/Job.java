// SPDX-License-Identifier: Apache-2.0
package pipeline;

import chxa.flink.ChxaSink;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Comparator;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ExternalizedCheckpointRetention;
import org.apache.flink.configuration.JobManagerOptions;
import org.apache.flink.configuration.RestOptions;
import org.apache.flink.configuration.StateRecoveryOptions;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.formats.json.JsonDeserializationSchema;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Reads the events from Kafka, drops the repeats, and writes the others into ClickHouse. */
public final class Job {
    private Job() {
    }

    /** Arguments: Kafka's address, chxad's, a folder for the checkpoints. */
    public static void main(String[] args) throws Exception {
        StreamExecutionEnvironment env = environment(Path.of(args[2]));
        events(env, args[0]).sinkTo(clickHouse(args[1])).uid("clickhouse");
        env.execute("webhooks");
    }

    static StreamExecutionEnvironment environment(Path folder) throws IOException {
        Configuration conf = new Configuration();
        conf.set(RestOptions.BIND_ADDRESS, "127.0.0.1"); // the embedded cluster takes jobs from whoever can connect
        conf.set(JobManagerOptions.BIND_HOST, "127.0.0.1");
        conf.set(CheckpointingOptions.CHECKPOINTING_INTERVAL, Duration.ofSeconds(1));
        conf.set(CheckpointingOptions.CHECKPOINTS_DIRECTORY, folder.toUri().toString());
        conf.set(CheckpointingOptions.EXTERNALIZED_CHECKPOINT_RETENTION, ExternalizedCheckpointRetention.RETAIN_ON_CANCELLATION);
        newestCheckpoint(folder).ifPresent(checkpoint -> conf.set(StateRecoveryOptions.SAVEPOINT_PATH, checkpoint.toUri().toString()));
        return StreamExecutionEnvironment.getExecutionEnvironment(conf);
    }

    /** A cluster with high availability finds it by itself. */
    private static Optional<Path> newestCheckpoint(Path folder) throws IOException {
        Files.createDirectories(folder);
        try (Stream<Path> files = Files.walk(folder)) {
            return files.filter(file -> file.endsWith("_metadata")).map(Path::getParent)
                .max(Comparator.comparing(checkpoint -> Long.parseLong(checkpoint.getFileName().toString().substring("chk-".length()))));
        }
    }

    static DataStream<Event> events(StreamExecutionEnvironment env, String kafka) {
        KafkaSource<Event> webhooks = KafkaSource.<Event>builder().setBootstrapServers(kafka).setGroupId("webhooks")
            .setTopicPattern(Pattern.compile(Event.TOPIC)).setProperty("partition.discovery.interval.ms", "1000") // it may come later
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new JsonDeserializationSchema<>(Event.class)).build();
        return env.fromSource(webhooks, WatermarkStrategy.noWatermarks(), "webhooks").uid("webhooks")
            .keyBy(event -> event.id).filter(new FirstOnly()).uid("first-only");
    }

    static ChxaSink<Event> clickHouse(String chxad) {
        return ChxaSink.<Event>builder().url(chxad).sinkName("webhooks").tableName("events").columns("time", "id", "type", "actor")
            .encoder((event, row) -> row.dateTime(Instant.ofEpochMilli(event.timeMillis))
                .string(event.id).string(event.type).string(event.actor))
            .rollBackUnclaimedRows() // without a checkpoint, this job reads the topic from its beginning
            .build();
    }
}

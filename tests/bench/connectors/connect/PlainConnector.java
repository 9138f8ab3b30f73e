// SPDX-License-Identifier: Apache-2.0
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URLConnection;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;
import org.apache.kafka.connect.storage.Converter;

/** An at-least-once sink. It posts JSON to insert.url, when it has 10 000 records and before it commits offsets. */
public final class PlainConnector extends SinkConnector {
    private Map<String, String> config;

    /** Waits for each INSERT. */
    public static final class Inserter extends SinkTask {
        private static final int BATCH_RECORDS = 10_000;

        private final ObjectMapper maps = new ObjectMapper();
        private final Converter structs = Clicks.json();
        private final ByteArrayOutputStream body = new ByteArrayOutputStream();
        private int count;
        private URI target;
        private long intervalMs;
        private long commitAtMs;

        @Override
        public void start(Map<String, String> properties) {
            target = URI.create(properties.get("insert.url"));
            intervalMs = Long.parseLong(properties.get("sink.commit.interval.ms"));
            commitAtMs = System.currentTimeMillis() + intervalMs;
        }

        @Override
        public void put(Collection<SinkRecord> records) {
            try {
                for (SinkRecord record : records) {
                    body.write(record.valueSchema() == null ? maps.writeValueAsBytes(record.value())
                        : structs.fromConnectData(record.topic(), record.valueSchema(), record.value()));
                    body.write('\n');
                }
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
            count += records.size();
            if (count >= BATCH_RECORDS) {
                flush(Map.of());
            }
            if (System.currentTimeMillis() >= commitAtMs) {
                commitAtMs = System.currentTimeMillis() + intervalMs;
                context.requestCommit();
            }
            context.timeout(500);
        }

        @Override
        public void flush(Map<TopicPartition, OffsetAndMetadata> offsets) {
            if (count == 0) {
                return;
            }
            try {
                URLConnection connection = target.toURL().openConnection();
                connection.setDoOutput(true);
                body.writeTo(connection.getOutputStream());
                try (InputStream answer = connection.getInputStream()) { // throws at an error
                    answer.readAllBytes();
                }
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            } finally {
                body.reset();
                count = 0;
            }
        }

        @Override
        public void stop() {
        }

        @Override
        public String version() {
            return "1";
        }
    }

    @Override
    public void start(Map<String, String> properties) {
        config = properties;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return Inserter.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int tasks) {
        return Collections.nCopies(tasks, config);
    }

    @Override
    public void stop() {
    }

    @Override
    public ConfigDef config() {
        return new ConfigDef();
    }

    @Override
    public String version() {
        return "1";
    }
}

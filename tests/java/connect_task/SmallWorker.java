// SPDX-License-Identifier: Apache-2.0
import chxa.connect.ChxaSinkTask;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.metrics.PluginMetrics;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.ErrantRecordReporter;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTaskContext;

/**
 * Treats a task as Kafka's WorkerSinkTask does, with topics in memory, one step at a time.
 *
 * <p>As there: a seek takes effect before the next poll, a pause outlives a rebalance, and a put that throws is
 * followed by a preCommit with the offsets from before it.
 *
 * <p>Keys of the configuration: test.converter is json, schema or string; test.route names the field that a transform
 * makes the topic. A transform also drops every record "drop".
 */
final class SmallWorker implements SinkTaskContext {
    private static final int POLL_RECORDS = 500;

    private final Kafka kafka;
    private final Map<String, String> config;
    private final ChxaSinkTask task = new ChxaSinkTask();
    private final JsonConverter converter = new JsonConverter();
    private final Map<TopicPartition, Long> positions = new LinkedHashMap<>(); // of the consumer
    private final Map<TopicPartition, OffsetAndMetadata> current = new HashMap<>();
    private final Map<TopicPartition, Long> seeks = new HashMap<>();
    private final Set<TopicPartition> paused = new HashSet<>();
    private boolean commitRequested;
    private long timeoutMs;
    private int turn;
    private boolean stopped;
    private String failure;
    private long longestMs; // of a call into the task

    /** Topics, one consumer group, and a dead letter queue. */
    static final class Kafka {
        final Map<TopicPartition, List<String>> logs = new HashMap<>();
        final Map<TopicPartition, Long> group = new HashMap<>();
        final Collection<List<Object>> dead = new ConcurrentLinkedQueue<>();
        private long createdMs = 1_700_000_000_000L;

        List<String> log(TopicPartition id) {
            return logs.computeIfAbsent(id, key -> new ArrayList<>());
        }

        void deleteTopics() {
            logs.clear();
            group.clear();
            createdMs += 1_000_000;
        }
    }

    SmallWorker(Kafka kafka, Map<String, String> config) {
        this.kafka = kafka;
        this.config = config;
        converter.configure(Map.of("schemas.enable", "schema".equals(config.get("test.converter")),
            "replace.null.with.default", false), false);
        task.initialize(this);
        task.start(config);
    }

    /** A rebalance happens within a poll, so after the seeks. */
    void open(List<TopicPartition> ids) {
        seek();
        for (TopicPartition id : ids) {
            positions.put(id, kafka.group.getOrDefault(id, 0L));
            current.put(id, new OffsetAndMetadata(positions.get(id)));
        }
        timed(() -> task.open(ids));
        seek();
    }

    void close(List<TopicPartition> ids, boolean commit) {
        seek();
        if (commit) {
            commit(ids);
        }
        timed(() -> task.close(ids));
        ids.forEach(positions::remove);
        ids.forEach(current::remove);
    }

    void commit() {
        commitRequested = false;
        commit(positions.keySet());
    }

    private void commit(Collection<TopicPartition> ids) {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>(current);
        offsets.keySet().retainAll(ids);
        timed(() -> task.preCommit(new HashMap<>(offsets)).forEach((id, offset) -> {
            assert offset.offset() <= offsets.get(id).offset() : id + " is committed beyond the consumer";
            kafka.group.put(id, offset.offset());
        }));
    }

    /** One round of the worker's loop. False: there was no record. */
    boolean poll(int max) {
        if (stopped) {
            return false;
        }
        if (commitRequested) {
            commit();
        }
        seek();
        List<SinkRecord> records = new ArrayList<>();
        List<TopicPartition> ids = new ArrayList<>(positions.keySet());
        Map<TopicPartition, OffsetAndMetadata> behind = new HashMap<>();
        for (int i = 0; i < ids.size() && records.size() < max; i++) {
            TopicPartition id = ids.get(turn++ % ids.size());
            if (!paused.contains(id) && fetch(id, Math.min(max - records.size(), max / 4 + 1), records)) {
                behind.put(id, new OffsetAndMetadata(positions.get(id)));
            }
        }
        try {
            timed(() -> task.put(records));
            current.putAll(behind);
        } catch (RuntimeException e) {
            failure = e.toString();
            commit();
            kill();
        }
        return !behind.isEmpty();
    }

    /** Until the group has reached the end of all partitions, the task fails, or the time is over. */
    void run(double seconds) throws InterruptedException {
        long end = System.nanoTime() + (long) (seconds * 1e9);
        while (!stopped && !isDone() && System.nanoTime() < end) {
            if (!poll(POLL_RECORDS)) {
                Thread.sleep(Math.min(timeoutMs, 50));
            }
        }
    }

    void kill() {
        if (!stopped) {
            task.stop();
        }
        stopped = true;
    }

    Map<String, Object> status() {
        Map<String, Object> status = new HashMap<>(Map.of("done", isDone(), "paused", paused.size()));
        status.put("longest_ms", longestMs);
        status.put("failure", failure);
        return status;
    }

    private boolean isDone() {
        return seeks.isEmpty() && positions.keySet().stream().allMatch(id -> !paused.contains(id)
            && positions.get(id) == kafka.log(id).size() && kafka.group.getOrDefault(id, 0L) == kafka.log(id).size());
    }

    private boolean fetch(TopicPartition id, int max, List<SinkRecord> records) {
        List<String> log = kafka.log(id);
        int from = positions.get(id) > log.size() ? 0 : positions.get(id).intValue(); // auto.offset.reset=earliest
        int to = Math.min(log.size(), from + max);
        for (int offset = from; offset < to; offset++) {
            String text = log.get(offset);
            if ("drop".equals(text)) {
                continue;
            }
            SchemaAndValue value = "string".equals(config.get("test.converter"))
                ? new SchemaAndValue(Schema.OPTIONAL_STRING_SCHEMA, text)
                : converter.toConnectData(id.topic(), text == null ? null : text.getBytes(StandardCharsets.UTF_8));
            boolean routes = config.containsKey("test.route") && value.value() instanceof Map;
            String topic = routes ? (String) ((Map<?, ?>) value.value()).remove(config.get("test.route")) : id.topic();
            Object key = value.value() instanceof Map ? ((Map<?, ?>) value.value()).remove("test.key")
                : text == null ? config.get("test.tombstone.key") : null;
            records.add(new SinkRecord(topic, id.partition(), null, key, value.schema(), value.value(), offset,
                kafka.createdMs + offset, TimestampType.CREATE_TIME, null, id.topic(), id.partition(), offset));
        }
        positions.put(id, (long) to);
        return to > from;
    }

    private void seek() {
        seeks.forEach((id, offset) -> {
            requireAssigned(id);
            positions.put(id, offset);
            current.put(id, new OffsetAndMetadata(offset));
        });
        seeks.clear();
    }

    private void timed(Runnable call) {
        long start = System.nanoTime();
        call.run();
        longestMs = Math.max(longestMs, (System.nanoTime() - start) / 1_000_000);
    }

    private void requireAssigned(TopicPartition... ids) {
        assert positions.keySet().containsAll(List.of(ids)) : List.of(ids) + " is not assigned";
    }

    @Override
    public Map<String, String> configs() {
        return config;
    }

    @Override
    public void offset(Map<TopicPartition, Long> offsets) {
        seeks.putAll(offsets);
    }

    @Override
    public void offset(TopicPartition id, long offset) {
        seeks.put(id, offset);
    }

    @Override
    public void timeout(long ms) {
        timeoutMs = ms;
    }

    @Override
    public Set<TopicPartition> assignment() {
        return positions.keySet();
    }

    @Override
    public void pause(TopicPartition... ids) {
        requireAssigned(ids);
        paused.addAll(List.of(ids));
    }

    @Override
    public void resume(TopicPartition... ids) {
        requireAssigned(ids);
        List.of(ids).forEach(paused::remove);
    }

    @Override
    public void requestCommit() {
        commitRequested = true;
    }

    @Override
    public ErrantRecordReporter errantRecordReporter() {
        return !config.containsKey("errors.deadletterqueue.topic.name") ? null : (record, reason) -> {
            kafka.dead.add(List.of(record.originalTopic() + "-" + record.originalKafkaPartition(),
                record.originalKafkaOffset(), reason.getMessage()));
            return CompletableFuture.completedFuture(null);
        };
    }

    @Override
    public PluginMetrics pluginMetrics() {
        return null;
    }
}

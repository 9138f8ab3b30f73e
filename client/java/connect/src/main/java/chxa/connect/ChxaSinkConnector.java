// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ChxaClient;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.Config;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigValue;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.sink.SinkConnector;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Writes topics into tables of ClickHouse, every record exactly once. {@link ChxaSinkTask} tells how. */
public final class ChxaSinkConnector extends SinkConnector {
    /** The number of a task, in its configuration. */
    static final String TASK = "chxa.task";
    private static final Logger LOG = LoggerFactory.getLogger(ChxaSinkConnector.class);
    private static final Duration ALTER_DEADLINE = Duration.ofSeconds(20);

    private Map<String, String> properties;

    @Override
    public void start(Map<String, String> given) {
        properties = given;
        OfficialKeys.remarks(given).forEach(remark -> LOG.warn("{}: {}", given.get("name"), remark));
    }

    @Override
    public void stop() {
        // Only tasks have something open.
    }

    @Override
    public Class<? extends Task> taskClass() {
        return ChxaSinkTask.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int n) {
        List<Map<String, String>> configs = new ArrayList<>();
        for (int task = 0; task < n; task++) {
            configs.add(new HashMap<>(properties));
            configs.get(task).put(TASK, Integer.toString(task));
        }
        return configs;
    }

    @Override
    public ConfigDef config() {
        return Options.KEYS;
    }

    @Override
    public Config validate(Map<String, String> given) {
        Map<String, ConfigValue> results = new TreeMap<>(Options.KEYS.validateAll(given));
        Map<String, Object> values = new HashMap<>();
        results.forEach((key, result) -> values.put(key, result.value()));
        Map<String, String> errors = OfficialKeys.conflicts(values);
        if (given.get(Options.URL) == null && given.get("hostname") == null) {
            errors.put(Options.URL, Options.NO_URL);
        }
        if (given.containsKey("name") && !Options.isName(given.get("name"))) {
            errors.put("name", Options.BAD_NAME);
        }
        errors.putAll(Options.refusals(given));
        errors.forEach((key, message) -> results.computeIfAbsent(key, ConfigValue::new).addErrorMessage(message));
        return new Config(new ArrayList<>(results.values()));
    }

    /** Moves the offsets that chxad has; the worker then moves those of the consumer group. Null resets one. */
    @Override
    public boolean alterOffsets(Map<String, String> given, Map<TopicPartition, Long> offsets) {
        Options options = new Options(given);
        ChxaClient client = options.client(ALTER_DEADLINE, text -> LOG.warn("{}: {}", options.name, text));
        Map<String, Position> positions = new TreeMap<>();
        offsets.forEach((id, next) -> {
            if (next != null && next < 0) {
                throw new ConnectException("the offset of " + id + " cannot be negative");
            }
            positions.put(Sink.name(options.name, id), next == null ? Position.NONE : new Position(next, null));
        });
        try {
            client.requireOneCluster();
            // A reset names the partitions that the group has offsets for: none, if its topics were created again.
            if (offsets.isEmpty()) {
                client.sinks(options.name + ":").forEach(sink -> positions.put(sink.text("sink"), Position.NONE));
            }
            for (Map.Entry<String, Position> entry : positions.entrySet()) {
                new Sink(client, entry.getKey(), new Metrics()).moveTo(entry.getValue());
            }
        } catch (IOException e) {
            throw new ConnectException("cannot change the offsets at chxad: " + e.getMessage(), e);
        }
        return true;
    }

    @Override
    public String version() {
        String version = getClass().getPackage().getImplementationVersion();
        return version == null ? "unknown" : version;
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ChxaClient;
import chxa.client.WriteMode;
import java.time.Duration;
import java.time.format.DateTimeFormatter;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Consumer;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Range;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigDef.ValidString;
import org.apache.kafka.common.config.ConfigException;

/** A connector's configuration, checked. {@link OfficialKeys} adds the keys of ClickHouse's own connector. */
final class Options {
    static final String URL = "chxa.url";
    static final String SETTINGS_PREFIX = "sink.settings.";
    static final String IMMUTABLE_COLUMNS = "sink.immutable.columns";
    static final String UNKNOWN_FIELDS = "sink.unknown.fields";
    static final String EXACT_NUMBERS = "sink.exact.numbers";
    static final String NO_URL = "set chxa.url to the address of chxad, such as http://10.0.0.1:8124";
    static final String CHOOSE_UNKNOWN_FIELDS = "Set " + UNKNOWN_FIELDS + "=skip to drop the field, or "
        + UNKNOWN_FIELDS + "=fail to leave out the record";
    static final String BAD_NAME = "the connector's name must have 1-100 characters of A-Z a-z 0-9 . _ -";
    static final ConfigDef KEYS = OfficialKeys.define(defineRecords(defineWriting(defineConnection(new ConfigDef()))));

    final String name;
    final boolean official; // it has a key of ClickHouse's own connector
    final boolean hasSeveralNodes;
    final String database;
    final String table; // null: the topic's name
    final Map<String, String> tablesByTopic;
    final boolean routesByTransformedTopic;
    final boolean hasTransforms;
    final String databaseSeparator; // null: a topic's name has no database
    final boolean skipsMissingTables;
    final boolean skipsUnknownFields;
    final boolean statesUnknownFields;
    final ColumnTypes newColumnTypes; // null: the connector adds no columns
    final String cluster; // for its ALTERs; empty: none
    final boolean toleratesErrors;
    final boolean skipsBadRecords; // even if there is no dead letter queue
    final boolean debezium;
    final Set<String> immutableColumns;
    final TextFormat textFormat;
    final boolean exactNumbers;
    final Map<String, DateTimeFormatter> timeFormats; // by column
    final Map<String, String> parameters = new HashMap<>(); // of every INSERT
    final boolean gzip;
    final int quorum;
    final long commitIntervalMs;
    final int commitRecords; // 0: no limit
    final long bufferBytes;
    final int threads;
    private final AbstractConfig config;

    /** @throws ConfigException with the key that is wrong */
    Options(Map<String, String> given) {
        Map<String, String> refusals = refusals(given);
        if (!refusals.isEmpty()) { // a worker does not validate a configuration that it has stored
            throw new ConfigException(String.join(". ", refusals.values()));
        }
        official = OfficialKeys.isUsed(given);
        config = new AbstractConfig(KEYS, OfficialKeys.translate(given, KEYS.parse(given)), false);
        name = given.get("name");
        if (!isName(name)) {
            throw new ConfigException("name", name, BAD_NAME);
        }
        if (config.getString(URL) == null) {
            throw new ConfigException(NO_URL);
        }
        hasSeveralNodes = config.getString(URL).split(",").length > 1;
        database = config.getString("database");
        table = config.getString("table");
        tablesByTopic = pairs(config.getList("topic2table"));
        routesByTransformedTopic = config.getString("sink.table.topic").equals("transformed");
        hasTransforms = !given.getOrDefault("transforms", "").isBlank();
        databaseSeparator = config.getBoolean("enableDbTopicSplit") ? config.getString("dbTopicSplitChar") : null;
        skipsMissingTables = config.getBoolean("suppressTableExistenceException");
        toleratesErrors = toleratesErrors(given);
        skipsBadRecords = official && toleratesErrors;
        debezium = config.getString("sink.envelope").equals("debezium");
        immutableColumns = new LinkedHashSet<>(config.getList(IMMUTABLE_COLUMNS));
        textFormat = TextFormat.valueOf(config.getString("sink.string.format").toUpperCase(Locale.ROOT));
        exactNumbers = config.getBoolean(EXACT_NUMBERS);
        timeFormats = OfficialKeys.timeFormats(config.getString("dateTimeFormats"));
        config.originalsWithPrefix(SETTINGS_PREFIX).forEach((key, value) -> parameters.put(key, (String) value));
        newColumnTypes = !Boolean.parseBoolean(config.getString("auto.evolve")) ? null
            : new ColumnTypes(Boolean.parseBoolean(config.getString("auto.evolve.struct.to.json")));
        cluster = Objects.toString(config.getString("clusterName"), "");
        skipsUnknownFields = skipsUnknownFields();
        statesUnknownFields = given.containsKey(UNKNOWN_FIELDS);
        if (config.getString("sink.views").equals("skip")) {
            parameters.put("views", "skip");
        }
        gzip = config.getString("sink.compression").equals("gzip");
        quorum = config.getInt("sink.quorum");
        if (config.getInt("sink.copies") > 0 && config.getInt("sink.copies.min") > config.getInt("sink.copies")) {
            throw new ConfigException("sink.copies.min", config.getInt("sink.copies.min"), "more than sink.copies");
        }
        commitIntervalMs = config.getLong("sink.commit.interval.ms");
        commitRecords = config.getInt("bufferCount");
        Long bytes = config.getLong("sink.buffer.bytes");
        bufferBytes = bytes != null ? bytes : Math.min(64 << 20, Runtime.getRuntime().maxMemory() / 8);
        threads = config.getInt("sink.threads");
    }

    private boolean skipsUnknownFields() {
        String setting = parameters.remove("input_format_skip_unknown_fields");
        String chosen = config.getString(UNKNOWN_FIELDS);
        return chosen != null ? chosen.equals("skip") : setting != null && setting.matches("1|(?i)true");
    }

    private static boolean toleratesErrors(Map<String, String> given) {
        return "all".equalsIgnoreCase(String.valueOf(given.get("errors.tolerance")).trim());
    }

    /** The keys that only look like this connector's, and those that must be stated but are not; each with why. */
    static Map<String, String> refusals(Map<String, String> given) {
        Map<String, String> refusals = new TreeMap<>();
        for (String key : given.keySet()) {
            if (key.matches("(sink|chxa|ssl)[._].*") && !key.startsWith(SETTINGS_PREFIX) && !KEYS.names().contains(key)
                && !key.equals(ChxaSinkConnector.TASK)) {
                refusals.put(key, key + " is not an option of this connector. Correct it, or remove it");
            }
        }
        if (OfficialKeys.isUsed(given) && toleratesErrors(given)) {
            if (given.get(UNKNOWN_FIELDS) == null) {
                refusals.put(UNKNOWN_FIELDS, "ClickHouse's own sink drops a field without a column, and with "
                    + "errors.tolerance=all this connector would drop its whole record. " + CHOOSE_UNKNOWN_FIELDS);
            }
            if (given.get(EXACT_NUMBERS) == null) {
                refusals.put(EXACT_NUMBERS, "ClickHouse's own sink cuts off a decimal's extra digits, and with "
                    + "errors.tolerance=all this connector would drop its whole record. Set " + EXACT_NUMBERS
                    + "=false to cut them off, or " + EXACT_NUMBERS + "=true to leave out the record");
            }
        }
        return refusals;
    }

    static boolean isName(String name) {
        return name != null && name.matches("[A-Za-z0-9._-]{1,100}");
    }

    /** A client that does not wait for a dead node, and repeats other requests until the deadline. */
    ChxaClient client(Duration deadline, Consumer<String> log) {
        ChxaClient.Builder builder = ChxaClient.builder(config.getString(URL)).onRetry(log)
            .writeMode(WriteMode.valueOf(config.getString("sink.write.mode").toUpperCase(Locale.ROOT)))
            .copies(config.getInt("sink.copies")).copiesMin(config.getInt("sink.copies.min"))
            .user(config.getString("username"), config.getPassword("password").value());
        if (config.getString("ssl.truststore.location") != null) {
            builder.trustStore(config.getString("ssl.truststore.location"), secret("ssl.truststore.password"));
        }
        if (config.getString("ssl.keystore.location") != null) {
            builder.keyStore(config.getString("ssl.keystore.location"), secret("ssl.keystore.password"));
        }
        if (config.getString("proxyType").equalsIgnoreCase("HTTP")) {
            builder.proxy(config.getString("proxyHost"), config.getInt("proxyPort"));
        }
        return builder.build().impatient(deadline);
    }

    private String secret(String key) {
        return config.getPassword(key) == null ? null : config.getPassword(key).value();
    }

    /** Reads entries such as {@code a = b}. */
    static Map<String, String> pairs(List<?> entries) {
        Map<String, String> pairs = new LinkedHashMap<>();
        for (Object entry : entries) {
            String[] sides = entry.toString().split("=", 2);
            if (sides.length == 2 && !sides[0].isBlank() && !sides[1].isBlank()) {
                pairs.put(sides[0].trim(), sides[1].trim());
            } else if (!entry.toString().isBlank()) {
                throw new IllegalArgumentException("\"" + entry + "\" does not have the form name=value");
            }
        }
        return pairs;
    }

    /** A value is valid if this reads it without an IllegalArgumentException. */
    static ConfigDef.Validator readBy(Consumer<Object> reader) {
        return (key, value) -> {
            try {
                if (value != null) {
                    reader.accept(value);
                }
            } catch (IllegalArgumentException e) {
                throw new ConfigException(key, value, e.getMessage());
            }
        };
    }

    private static ConfigDef.Validator unsetOr(ConfigDef.Validator validator) {
        return (key, value) -> {
            if (value != null) {
                validator.ensureValid(key, value);
            }
        };
    }

    private static ConfigDef defineConnection(ConfigDef keys) {
        return keys
            .define(URL, Type.STRING, null, readBy(urls -> ChxaClient.connect((String) urls)), Importance.HIGH,
                "Addresses of the nodes, with commas between them.")
            .define("username", Type.STRING, "default", Importance.MEDIUM, "User of ClickHouse.")
            .define("password", Type.PASSWORD, "", Importance.MEDIUM, "Password of that user.")
            .define("ssl.truststore.location", Type.STRING, null, Importance.LOW,
                "File with the CAs to trust: PEM, PKCS12 or JKS. By default those of the JVM.")
            .define("ssl.truststore.password", Type.PASSWORD, null, Importance.LOW, "Password of that file.")
            .define("ssl.keystore.location", Type.STRING, null, Importance.LOW,
                "File with a client certificate and its key: PKCS12 or JKS.")
            .define("ssl.keystore.password", Type.PASSWORD, null, Importance.LOW, "Password of that file.");
    }

    private static ConfigDef defineWriting(ConfigDef keys) {
        return keys
            .define("sink.commit.interval.ms", Type.LONG, 10_000, Range.atLeast(0), Importance.MEDIUM,
                "Longest time between two commits, which make the rows visible.")
            .define("sink.buffer.bytes", Type.LONG, null, unsetOr(Range.atLeast(1 << 16)), Importance.LOW,
                "Heap for the uncommitted records of one task. By default 64 MiB, at most an eighth of the heap.")
            .define("sink.threads", Type.INT, 4, Range.between(1, 64), Importance.LOW,
                "How many partitions a task writes at the same time.")
            .define("sink.quorum", Type.INT, 0, Range.atLeast(0), Importance.MEDIUM,
                "How many replicas must have the rows before a commit is done. 0: only the node's own.")
            .define("sink.copies", Type.INT, 0, Range.between(0, 2), Importance.MEDIUM,
                "2: the rows are on two machines before their commit is decided. 0: the node's setting.")
            .define("sink.copies.min", Type.INT, 0, Range.between(0, 2), Importance.MEDIUM,
                "1: go on with one copy while there is no second node. 0: the node's setting.")
            .define("sink.write.mode", Type.STRING, "random",
                ConfigDef.CaseInsensitiveValidString.in("random", "round_robin", "first"), Importance.LOW,
                "Which node takes the next transaction: random, round_robin, first.")
            .define("sink.compression", Type.STRING, "none", ValidString.in("none", "gzip"), Importance.LOW,
                "Compression between Connect and chxad: none, gzip.")
            .define("sink.views", Type.STRING, "apply", ValidString.in("apply", "skip"), Importance.LOW,
                "skip: the tables' materialized views do not see the rows.");
    }

    private static ConfigDef defineRecords(ConfigDef keys) {
        return keys
            .define("database", Type.STRING, "default", Importance.HIGH, "Database of the tables.")
            .define("table", Type.STRING, null, Importance.HIGH,
                "Table for all topics. By default each topic has a table of its name.")
            .define("topic2table", Type.LIST, List.of(), readBy(list -> pairs((List<?>) list)), Importance.MEDIUM,
                "Tables of single topics: topic=table, with commas between them.")
            .define("sink.table.topic", Type.STRING, "original", ValidString.in("original", "transformed"),
                Importance.MEDIUM, "Which topic names the table: the original one, or the one after the transforms.")
            .define(UNKNOWN_FIELDS, Type.STRING, null, unsetOr(ValidString.in("fail", "skip")),
                Importance.MEDIUM, "A field without a column: fail (the record does not fit) or skip.")
            .define("sink.envelope", Type.STRING, "none", ValidString.in("none", "debezium"), Importance.MEDIUM,
                "debezium: change events become rows with _version and is_deleted.")
            .define(IMMUTABLE_COLUMNS, Type.LIST, List.of(), Importance.LOW,
                "Columns of a mirror's ORDER BY or PARTITION BY that no update changes.")
            .define("sink.string.format", Type.STRING, "json", ValidString.in("json", "csv", "tsv"), Importance.LOW,
                "Format of records that are strings or bytes: json, csv, tsv.")
            .define(EXACT_NUMBERS, Type.BOOLEAN, true, Importance.MEDIUM,
                "Refuse a number that would lose digits in its column. false: ClickHouse cuts them off.");
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ChxaClient;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.CaseInsensitiveValidString;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Range;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;

/**
 * The keys of ClickHouse's own Kafka Connect sink, as of its version 1.5.
 *
 * <p>Each of them works, or is refused with what to do instead, or asks for something that this connector always does;
 * the log then says so. With one of these keys, the topic after the transforms names the table, as it does there.
 */
final class OfficialKeys {
    private static final String OFFSETS = "rows and offsets are always committed together, without KeeperMap";
    private static final String RETRIES = "a partition is retried until it succeeds, and holds up no other";
    private static final String PARSING = "ClickHouse itself parses and checks every value";
    private static final String TABLES = "the table is checked for changes before every commit";
    private static final Map<String, String> NOT_NEEDED = new TreeMap<>(Map.ofEntries(
        Map.entry("exactlyOnce", OFFSETS), Map.entry("zkPath", OFFSETS), Map.entry("zkDatabase", OFFSETS),
        Map.entry("keeperOnCluster", OFFSETS), Map.entry("reportInsertedOffsets", OFFSETS),
        Map.entry("timeoutSeconds", RETRIES), Map.entry("retryCount", RETRIES),
        Map.entry("clickhouseClientInsertTimeoutMs", RETRIES),
        Map.entry("bypassRowBinary", PARSING), Map.entry("bypassSchemaValidation", PARSING),
        Map.entry("bypassFieldCleanup", PARSING), Map.entry("tableRefreshInterval", TABLES),
        Map.entry("auto.evolve.ddl.refresh.retries", TABLES),
        Map.entry("ignorePartitionsWhenBatching", "each partition is batched up to sink.commit.interval.ms"),
        Map.entry("client_version", "the connector has an HTTP client of its own")));

    /** Refused unless they are empty or false. */
    private static final Map<String, String> REFUSED = new TreeMap<>(Map.of(
        "tolerateStateMismatch", "to read a topic again, stop the connector and use DELETE /connectors/NAME/offsets",
        "jdbcConnectionProperties", "use ssl.truststore.location and ssl.keystore.location for TLS, and "
            + "clickhouseSettings for settings",
        "ssl_socket_sni", "the server's name is the host in chxa.url; use that name there"));

    /** Not of the type BOOLEAN, because an empty value has always meant false. */
    private static final ConfigDef.Validator FLAG = Options.readBy(value -> {
        if (!((String) value).matches("(?i)true|false|")) {
            throw new IllegalArgumentException("it must be true or false");
        }
    });

    private static final Set<String> NAMES = define(new ConfigDef()).names();

    private OfficialKeys() {
    }

    static ConfigDef define(ConfigDef keys) {
        keys.define("hostname", Type.STRING, null, Options.readBy(host -> ChxaClient.connect(url(false, host, 1))),
                Importance.LOW, "Host of chxad, if there is no chxa.url.")
            .define("port", Type.INT, 8124, Range.between(1, 65_535), Importance.LOW, "Port of chxad at hostname.")
            .define("ssl", Type.BOOLEAN, false, Importance.LOW, "Use https for hostname.")
            .define("topic2TableMap", Type.LIST, List.of(), Options.readBy(list -> Options.pairs((List<?>) list)),
                Importance.LOW, "The same as topic2table.")
            .define("clickhouseSettings", Type.LIST, List.of(), Options.readBy(list -> settings((List<?>) list)),
                Importance.LOW, "Settings for the INSERTs: name=value, with commas between them.")
            .define("bufferCount", Type.INT, 0, Range.atLeast(0), Importance.LOW,
                "Commit a partition as soon as it has this many records. 0: no limit.")
            .define("bufferFlushTime", Type.LONG, 0, Range.atLeast(0), Importance.LOW,
                "The same as sink.commit.interval.ms, unless it is 0.")
            .define("debeziumCDCEnabled", Type.BOOLEAN, false, Importance.LOW, "The same as sink.envelope=debezium.")
            .define("customInsertFormat", Type.BOOLEAN, false, Importance.LOW, "Records are strings: see insertFormat.")
            .define("insertFormat", Type.STRING, "none", CaseInsensitiveValidString.in("none", "json", "csv", "tsv"),
                Importance.LOW, "The same as sink.string.format.")
            .define("dateTimeFormats", Type.STRING, "", Options.readBy(text -> timeFormats((String) text)),
                Importance.LOW, "Java's patterns for times: column=pattern, with semicolons between them.")
            .define("enableDbTopicSplit", Type.BOOLEAN, false, Importance.LOW,
                "A topic's name is a database, dbTopicSplitChar, and a table.")
            .define("dbTopicSplitChar", Type.STRING, "", Importance.LOW, "See enableDbTopicSplit.")
            .define("suppressTableExistenceException", Type.BOOLEAN, false, Importance.LOW,
                "Skip records whose table does not exist.")
            .define("auto.evolve", Type.STRING, null, FLAG, Importance.MEDIUM,
                "true: add a column for each new field that has a schema.")
            .define("auto.evolve.struct.to.json", Type.STRING, null, FLAG, Importance.LOW,
                "true: a new field that is a struct gets a column of the type JSON.")
            .define("clusterName", Type.STRING, "", Importance.LOW, "auto.evolve adds its columns ON CLUSTER.")
            .define("proxyType", Type.STRING, "IGNORE", CaseInsensitiveValidString.in("IGNORE", "DIRECT", "HTTP", ""),
                Importance.LOW, "HTTP: connect through the proxy at proxyHost and proxyPort.")
            .define("proxyHost", Type.STRING, "", Importance.LOW, "See proxyType.")
            .define("proxyPort", Type.INT, -1, Range.between(-1, 65_535), Importance.LOW, "See proxyType.");
        NOT_NEEDED.forEach((key, why) -> keys.define(key, Type.STRING, null, Importance.LOW, "Not needed: " + why));
        REFUSED.forEach((key, instead) -> keys.define(key, Type.STRING, null, (name, value) -> {
            if (value != null && !value.equals("") && !"false".equalsIgnoreCase((String) value)) {
                throw new ConfigException(name + " is not supported: " + instead);
            }
        }, Importance.LOW, "Not supported: " + instead));
        return keys;
    }

    static boolean isUsed(Map<String, String> given) {
        return NAMES.stream().anyMatch(given::containsKey);
    }

    /** What is wrong between keys that are each valid, by key. */
    static Map<String, String> conflicts(Map<String, Object> values) {
        Map<String, String> conflicts = new TreeMap<>();
        if (Boolean.TRUE.equals(values.get("enableDbTopicSplit")) && "".equals(values.get("dbTopicSplitChar"))) {
            conflicts.put("dbTopicSplitChar", "enableDbTopicSplit needs dbTopicSplitChar");
        }
        if ("HTTP".equalsIgnoreCase((String) values.get("proxyType"))
            && ("".equals(values.get("proxyHost")) || Integer.valueOf(-1).equals(values.get("proxyPort")))) {
            conflicts.put("proxyType", "proxyType=HTTP needs proxyHost and proxyPort");
        }
        if (Boolean.TRUE.equals(values.get("ssl")) && String.valueOf(values.get(Options.URL)).contains("http://")) {
            conflicts.put("ssl", "chxa.url replaces hostname, port and ssl: write https:// there, or remove ssl");
        }
        return conflicts;
    }

    /** The configuration with this connector's own keys added. Where both are given, its own key wins. */
    static Map<String, String> translate(Map<String, String> given, Map<String, Object> values) {
        conflicts(values).forEach((key, message) -> {
            throw new ConfigException(key, given.get(key), message);
        });
        if (!isUsed(given)) {
            return given;
        }
        Map<String, String> own = settings((List<?>) values.get("clickhouseSettings"));
        own.put("sink.table.topic", "transformed");
        if (values.get("hostname") != null) {
            own.put(Options.URL, url((Boolean) values.get("ssl"), values.get("hostname"), values.get("port")));
        }
        if ((Long) values.get("bufferFlushTime") > 0) {
            own.put("sink.commit.interval.ms", values.get("bufferFlushTime").toString());
        }
        if ((Boolean) values.get("debeziumCDCEnabled")) {
            own.put("sink.envelope", "debezium");
        }
        own.put("sink.string.format", ((String) values.get("insertFormat")).toLowerCase(Locale.ROOT)
            .replace("none", "json"));
        own.putAll(given);
        own.put("topic2table", given.getOrDefault("topic2TableMap", "") + "," + given.getOrDefault("topic2table", ""));
        own.remove("username", "");
        return own;
    }

    /** Lines for the log: which keys have no effect, and why. */
    static List<String> remarks(Map<String, String> given) {
        List<String> remarks = new ArrayList<>();
        NOT_NEEDED.forEach((key, why) -> {
            if (given.containsKey(key)) {
                remarks.add(key + " is not needed: " + why);
            }
        });
        Map.of("hostname", Options.URL, "port", Options.URL, "bufferFlushTime", "sink.commit.interval.ms",
            "debeziumCDCEnabled", "sink.envelope", "insertFormat", "sink.string.format").forEach((key, own) -> {
                if (given.containsKey(key) && given.containsKey(own)) {
                    remarks.add(key + " is not used: " + own + " replaces it");
                }
            });
        return remarks;
    }

    static Map<String, DateTimeFormatter> timeFormats(String text) {
        Map<String, DateTimeFormatter> formats = new HashMap<>();
        Options.pairs(List.of(text.split(";")))
            .forEach((column, pattern) -> formats.put(column, DateTimeFormatter.ofPattern(pattern)));
        return formats;
    }

    private static String url(boolean tls, Object host, Object port) {
        String name = host.toString();
        boolean isIpv6 = name.matches("[0-9A-Fa-f.]*:[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*");
        return (tls ? "https://" : "http://") + (isIpv6 ? "[" + name + "]" : name) + ":" + port;
    }

    /** As keys of this connector. A staged INSERT goes to no replica, so its quorum becomes that of the commit. */
    private static Map<String, String> settings(List<?> entries) {
        Map<String, String> own = new LinkedHashMap<>();
        Options.pairs(entries).forEach((name, value) -> {
            if (name.equals("insert_quorum") && !value.matches("[0-9]{1,4}")) {
                throw new IllegalArgumentException("instead of insert_quorum, set sink.quorum to a number of replicas");
            }
            own.put(name.equals("insert_quorum") ? "sink.quorum" : Options.SETTINGS_PREFIX + name, value);
        });
        return own;
    }
}

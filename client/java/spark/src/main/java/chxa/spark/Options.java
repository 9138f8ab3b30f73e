// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.TableSchema;
import java.io.Serializable;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The options of a write, checked. They have the password, so no message shows them as a whole. Immutable. */
final class Options implements Serializable {
    static final String OVERWRITE_MODE = "partitionoverwritemode";
    private static final long serialVersionUID = 1;
    private static final Logger LOG = LoggerFactory.getLogger("chxa.spark.retries");
    private static final List<String> OWN = List.of("url", "table", "user", "password", "quorum", "compact", "views",
        "name", "compare", "accept-deleted", "batch-id", "overwrite", "write-bytes", "copies", "copies-min",
        "committed-reads", "allow-empty");
    /** Spark passes these on. So it does its internal ones, which begin with two underscores. */
    private static final List<String> SPARKS = List.of("checkpointlocation", "queryname", OVERWRITE_MODE);
    private static final String NAME = "([^.`]+|`(?:[^`\\\\]|\\\\.)+`)";
    private static final Pattern TABLE = Pattern.compile("(?s)(?:" + NAME + "[.])?" + NAME);
    private static final int WRITE_BYTES_DEFAULT = 32 << 20;
    private static final int WRITE_BYTES_MAX = 1 << 30;

    private final HashMap<String, String> given = new HashMap<>();
    final String database;
    final String table;
    final int quorum;
    private final int copies;
    private final int copiesMin;
    final boolean compact;
    final boolean compare;
    final boolean acceptsDeleted;
    final boolean allowsEmpty;
    final int writeBytes;
    /** -1: none. */
    final long batchId;

    /** @throws IllegalArgumentException if one is unknown, missing or wrong */
    Options(Map<String, String> options) {
        options.forEach((key, value) -> given.put(key.toLowerCase(Locale.ROOT), value));
        given.forEach((key, value) -> {
            require(OWN.contains(key) || SPARKS.contains(key) || key.startsWith("__"),
                "chxa has no option " + key + ". Its options are " + String.join(", ", OWN));
            // Such as a variable that is not set. Without its name a job would load twice.
            require(value != null || !OWN.contains(key) || key.equals("password"), "the option " + key + " is null");
        });
        require(has("table"), "the option table is missing, such as shop.orders");
        Matcher parts = TABLE.matcher(get("table"));
        require(parts.matches(), "the option table must be DATABASE.TABLE or TABLE, not \"" + get("table")
            + "\". Put a name with a dot in backticks");
        database = parts.group(1) == null ? "default" : unquoted(parts.group(1));
        table = unquoted(parts.group(2));
        quorum = (int) number("quorum", 0, 0, 1000);
        copies = (int) number("copies", 0, 1, 2);
        copiesMin = (int) number("copies-min", 0, 1, copies == 0 ? 2 : copies);
        writeBytes = (int) number("write-bytes", WRITE_BYTES_DEFAULT, 1, WRITE_BYTES_MAX);
        batchId = number("batch-id", -1, 0, Long.MAX_VALUE);
        compact = "true".equals(oneOf("compact", "true", "false"));
        compare = !"false".equals(oneOf("compare", "true", "false")) && has("name");
        acceptsDeleted = "true".equals(oneOf("accept-deleted", "true", "false"));
        allowsEmpty = "true".equals(oneOf("allow-empty", "true", "false"));
        oneOf("views", "apply", "skip", "overwrite");
        oneOf("committed-reads", "true", "false");
        oneOf(OVERWRITE_MODE, "static", "dynamic");
        require(batchId < 0 || has("name"), "the option batch-id needs the option name");
        require(!"true".equals(get("compare")) || has("name"), "the option compare needs the option name");
        require(!has("overwrite") || !get("overwrite").isBlank(),
            "the option overwrite is empty. It must be all, written, or the ids of partitions");
    }

    static void require(boolean holds, String otherwise) {
        if (!holds) {
            throw new IllegalArgumentException(otherwise);
        }
    }

    private static String unquoted(String name) {
        return name.startsWith("`") ? name.substring(1, name.length() - 1).replaceAll("(?s)\\\\(.)", "$1") : name;
    }

    private long number(String key, long otherwise, long min, long max) {
        if (!has(key)) {
            return otherwise;
        }
        long number = get(key).matches("[0-9]{1,18}") ? Long.parseLong(get(key)) : -1;
        require(number >= min && number <= max, "the option " + key + " must be a whole number from " + min
            + (max == Long.MAX_VALUE ? "" : " to " + max) + ", not \"" + get(key) + "\"");
        return number;
    }

    /** From here on it is in lower case. */
    private String oneOf(String key, String... values) {
        String value = given.computeIfPresent(key, (same, text) -> text.toLowerCase(Locale.ROOT));
        require(value == null || List.of(values).contains(value),
            "the option " + key + " must be one of " + String.join(", ", values) + ", not \"" + value + "\"");
        return value;
    }

    boolean has(String key) {
        return get(key) != null;
    }

    /** Null: it was not given. */
    String get(String key) {
        return given.get(key);
    }

    /** These, and over them the others. */
    Options with(Map<String, String> others) {
        Map<String, String> all = new HashMap<>(given);
        others.forEach((key, value) -> all.put(key.toLowerCase(Locale.ROOT), value));
        return new Options(all);
    }

    /** For people. */
    String tableName() {
        return database + "." + table;
    }

    TableSchema readTable() throws ChxaException {
        return TableSchema.read(client().build(), database, table);
    }

    ChxaClient.Builder client() {
        return client(given).copies(copies).copiesMin(copiesMin);
    }

    /** The keys are in lower case. */
    static ChxaClient.Builder client(Map<String, String> options) {
        String url = options.get("url");
        require(url != null, "the option url is missing: chxad's address, such as http://127.0.0.1:8124");
        // Messages show the address.
        require(!url.contains("@") && !url.contains("?"),
            "the option url must be a plain address. Give the login in the options user and password");
        ChxaClient.Builder builder = ChxaClient.builder(url).onRetry(LOG::warn);
        String user = options.get("user");
        String password = options.get("password");
        return user == null && password == null ? builder
            : builder.user(user == null ? "default" : user, password);
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaClient;
import chxa.client.WriteMode;
import java.io.File;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.StringJoiner;

/** A URL and properties, divided into what is ours and what is for the official driver. Immutable. */
final class Configuration {
    private static final String PREFIX = "jdbc:chxa:";
    private static final int USUAL_PORT = 8124;
    private static final String SETTING_PREFIX = "clickhouse_setting_";
    private static final String CONNECT_MS = "3000";

    final List<String> nodes;
    final String txnPrefix;
    final boolean strict;
    final boolean batch;
    private final boolean compact;
    private final String database;
    private final WriteMode writeMode;
    private final int copies;
    private final int copiesMin;
    private final Properties official = new Properties();

    /**
     * The URL is a list of nodes, or one of {@link ChxaDriver}. What it says goes before the properties.
     *
     * @throws IllegalArgumentException if one of them cannot be used
     */
    Configuration(String url, Properties given) {
        given.stringPropertyNames().forEach(name -> official.setProperty(name, given.getProperty(name)));
        official.putAll(given); // those that are no strings
        nodes = isJdbcUrl(url) ? parse(url.substring(PREFIX.length())) : List.of(url.trim().split("/*\\s*(,\\s*|$)"));
        database = take("database", "default");
        txnPrefix = take("txnPrefix", "");
        String mode = take("writeMode", "random").toUpperCase(Locale.ROOT).replace('-', '_');
        writeMode = WriteMode.valueOf(require("writeMode", mode, "RANDOM", "ROUND_ROBIN", "FIRST"));
        copies = Integer.parseInt(require("copies", take("copies", "0"), "0", "1", "2"));
        copiesMin = Integer.parseInt(require("copiesMin", take("copiesMin", "0"), "0", "1", "2"));
        if (copies > 0 && copiesMin > copies) {
            throw new IllegalArgumentException("copiesMin must not be larger than copies");
        }
        batch = takeFlag("batch", false);
        compact = takeFlag("compact", false);
        strict = takeFlag("strict", true);
        official.putIfAbsent("user", "default");
        official.putIfAbsent("password", "");
        if (nodes.size() > 1) { // otherwise a machine that is off costs minutes before the next one is asked
            official.putIfAbsent("connection_timeout", CONNECT_MS);
        }
    }

    private Configuration(Configuration other) {
        nodes = other.nodes;
        txnPrefix = other.txnPrefix;
        strict = other.strict;
        batch = other.batch;
        compact = other.compact;
        database = other.database;
        writeMode = other.writeMode;
        copies = other.copies;
        copiesMin = other.copiesMin;
        official.putAll(other.official);
    }

    static boolean isJdbcUrl(String url) {
        return url != null && url.startsWith(PREFIX);
    }

    /** Returns the nodes, and adds the database and the parameters to the properties. No error shows a value. */
    private List<String> parse(String url) {
        String[] parts = url.split("\\?", 2);
        Properties named = new Properties();
        for (String parameter : parts.length < 2 || parts[1].isEmpty() ? new String[0] : parts[1].split("&")) {
            String[] pair = parameter.split("=", 2);
            if (pair.length < 2) {
                throw new IllegalArgumentException("a parameter of the URL has no '='. Write a '&' in a value as %26");
            }
            named.setProperty(decode(pair[0]), decode(pair[1]));
        }
        official.putAll(named);
        List<String> found = new ArrayList<>();
        boolean ssl = Boolean.parseBoolean(official.getProperty("ssl"));
        String scheme = ssl ? "https:" : "http:";
        String[] addresses = parts[0].split(",", -1);
        for (String address : addresses) {
            int slashes = address.indexOf("//");
            scheme = slashes > 0 && !ssl ? address.substring(0, slashes).trim() : scheme;
            String[] path = address.substring(slashes < 0 ? 0 : slashes + 2).trim().split("/", 2);
            boolean hasDatabase = path.length == 2 && !path[1].isEmpty();
            if (path[0].isEmpty() || path[0].contains("@")
                || hasDatabase && (path[1].contains("/") || found.size() < addresses.length - 1)) {
                throw new IllegalArgumentException("the URL must look like jdbc:chxa:http://a:8124,b:8124/database");
            }
            if (hasDatabase && !named.containsKey("database")) { // as in the official driver
                official.setProperty("database", decode(path[1].replace("+", "%2B")));
            }
            found.add(scheme + "//" + path[0] + (path[0].matches(".*:[0-9]+") ? "" : ":" + USUAL_PORT));
        }
        return found;
    }

    private static String decode(String text) {
        return URLDecoder.decode(text, StandardCharsets.UTF_8);
    }

    private String take(String name, String usual) {
        Object value = official.remove(name);
        return value == null ? usual : value.toString();
    }

    private boolean takeFlag(String name, boolean usual) {
        return Boolean.parseBoolean(require(name, take(name, String.valueOf(usual)), "true", "false"));
    }

    private static String require(String name, String value, String... choices) {
        if (List.of(choices).stream().noneMatch(value::equalsIgnoreCase)) {
            String message = " must be one of " + String.join(", ", choices) + ", not " + value;
            throw new IllegalArgumentException(name + message.toLowerCase(Locale.ROOT));
        }
        return value;
    }

    /** The same for another user; null: for this one. */
    Configuration withLogin(String user, String password) {
        Configuration other = new Configuration(this);
        if (user != null) {
            other.official.setProperty("user", user);
        }
        if (user != null || password != null) {
            other.official.setProperty("password", password == null ? "" : password);
        }
        return other;
    }

    /** The settings of ClickHouse among the properties. */
    Map<String, String> serverSettings() {
        Map<String, String> settings = new HashMap<>();
        official.stringPropertyNames().stream().filter(name -> name.startsWith(SETTING_PREFIX))
            .forEach(name -> settings.put(name.substring(SETTING_PREFIX.length()), official.getProperty(name)));
        return settings;
    }

    /** It has the login, and the official driver's files for TLS. */
    ChxaClient client() {
        ChxaClient.Builder builder = ChxaClient.builder(String.join(",", nodes)).writeMode(writeMode)
            .copies(copies).copiesMin(copiesMin).user(official.getProperty("user"), official.getProperty("password"));
        String secret = official.getProperty("key_store_password");
        if (isFile("trust_store")) {
            builder.trustStore(official.getProperty("trust_store"), secret);
        } else if (isFile("sslrootcert")) {
            builder.trustStore(official.getProperty("sslrootcert"), null);
        }
        return builder.build();
    }

    /** The body of a begin, to which the client adds its copies. A time-out of 0 is the node's. */
    String beginOptions(int timeoutSeconds) {
        StringJoiner options = new StringJoiner(", ", "{", "}");
        if (timeoutSeconds > 0) {
            options.add("\"timeout_ms\": " + timeoutSeconds * 1000L);
        }
        if (batch) {
            options.add("\"batch\": true");
        }
        if (compact) {
            options.add("\"compact\": true");
        }
        return options.toString();
    }

    private boolean isFile(String property) {
        return new File(official.getProperty(property, "")).isFile();
    }

    String officialUrl(String node) {
        return "jdbc:clickhouse:" + node + "/" + URLEncoder.encode(database, StandardCharsets.UTF_8);
    }

    /** A copy with one more property; null: with none. */
    Properties officialProperties(String name, String value) {
        Properties copy = (Properties) official.clone();
        if (name != null) {
            copy.setProperty(name, value);
        }
        return copy;
    }
}

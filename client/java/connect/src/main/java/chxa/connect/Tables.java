// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.Destination;
import chxa.client.Destinations;
import chxa.client.ErrorCode;
import chxa.client.Route;
import chxa.client.TableSchema;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.sink.SinkRecord;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Which table a topic goes into, and the tables that a task has read. Thread-safe. */
final class Tables {
    private static final Logger LOG = LoggerFactory.getLogger(Tables.class);

    private final Options options;
    private final ChxaClient client;
    private final NewColumns newColumns;
    private final Map<List<String>, Table> known = new ConcurrentHashMap<>(); // by database and name
    private final Set<String> missing = ConcurrentHashMap.newKeySet(); // topics that the log has warned of

    Tables(Options options, ChxaClient client) {
        this.options = options;
        this.client = client;
        newColumns = new NewColumns(options, client);
    }

    /** The topic that names the record's table. */
    String topic(SinkRecord record) {
        return options.routesByTransformedTopic ? record.topic() : record.originalTopic();
    }

    /** Sends no request. Null: it has yet to be read. */
    Table ifKnown(String topic) {
        return known.get(name(topic));
    }

    /** Null: it does not exist, and its records are to be skipped. */
    Table of(String topic) throws ChxaException {
        List<String> name = name(topic);
        Table table = known.get(name);
        if (table != null) {
            return table;
        }
        try {
            Table read = read(name);
            table = known.putIfAbsent(name, read);
            return table == null ? read : table;
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.TARGET_NOT_FOUND || !options.skipsMissingTables) {
                throw e;
            }
            if (missing.add(topic)) {
                LOG.warn("{}: skipping the records of {}: {}", options.name, topic, e.getMessage());
            }
            return null;
        }
    }

    private Table read(List<String> name) throws ChxaException {
        TableSchema schema = TableSchema.read(client, name.get(0), name.get(1));
        Route route = options.debezium && schema.isDistributed() ? Route.read(client, schema) : null;
        if (route != null) {
            requireOneShardPerKey(route);
        } else if (options.debezium && options.hasSeveralNodes) {
            requireReplicas(schema);
        }
        return new Table(schema, options.debezium ? destinations(name, schema, route) : null, options);
    }

    private Destinations destinations(List<String> name, TableSchema schema, Route route) throws ChxaException {
        return new Destinations(client, name, schema, route, !"skip".equals(options.parameters.get("views")));
    }

    /** Sets {@link Table#replacing}. Most topics have no tombstones, and are spared these queries. */
    void findReplacing(String topic, Table table) throws ChxaException {
        try {
            Route route = table.schema.isDistributed() ? Route.read(client, table.schema) : null;
            table.replacing = destinations(name(topic), table.schema, route).all().stream().map(Destination::table)
                .filter(one -> one.engine().matches(".*(Replacing|Coalescing)MergeTree"))
                .map(Destination.Definition::name).distinct().toList();
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.TARGET_UNSUPPORTED) {
                throw e;
            }
            table.replacing = List.of(table.schema.name()); // no node knows the engine of its shards
        }
    }

    /**
     * After change events were staged: a table that has got another engine, key, route or view is checked again.
     *
     * @throws IOException if the rows must be made again
     */
    void checkLayout(String topic, Table table, BatchWriter writer) throws IOException {
        String layout = writer.layout(table.schema) + writer.query(table.definitionsQuery);
        if (table.checkedLayouts.contains(layout)) {
            return;
        }
        if (!read(name(topic)).marksChangesAs(table)) {
            forget(table);
            throw new IOException("the engine, the key or a view of " + table.schema.name() + " has changed");
        }
        table.checkedLayouts.add(layout);
    }

    /**
     * Gives the topic's table the columns that it lacks for these records. A task's partitions take turns, so that only
     * the first one sends the ALTER.
     */
    synchronized void addColumns(String topic, List<SinkRecord> records) throws IOException {
        known.remove(name(topic));
        Table table = of(topic);
        Map<String, String> missing = new LinkedHashMap<>();
        records.stream().filter(record -> table != null && name(topic(record)).equals(name(topic)))
            .forEach(record -> table.missingColumns(record).forEach(missing::putIfAbsent));
        if (!missing.isEmpty()) {
            try {
                newColumns.add(table.schema, missing);
            } finally {
                known.remove(name(topic));
            }
        }
    }

    /** It is read again when it is needed. */
    void forget(Table table) {
        known.values().remove(table);
    }

    /** A plain MergeTree keeps every event, so there it does not matter where an event goes. */
    private static void requireOneShardPerKey(Route route) {
        String why = route.engine().matches("(Replicated)?MergeTree") ? null : route.whyRowsPart();
        if (why != null) {
            throw new ConnectException(
                "old and deleted rows would stay on other servers than their change events: " + why);
        }
    }

    /** A transaction goes to any node, whatever its keys are. A row replaces another only within the same data. */
    private void requireReplicas(TableSchema table) throws ChxaException {
        if (!table.isSameAtAllNodes(client)) {
            throw new ConnectException("change events at several nodes need replicas of one table, and " + table.name()
                + " is not: old and deleted rows would stay on the other servers. Or name only one node in chxa.url");
        }
    }

    private List<String> name(String topic) {
        String[] parts = options.databaseSeparator == null ? new String[0]
            : topic.split(Pattern.quote(options.databaseSeparator));
        String rest = parts.length == 2 ? parts[1] : topic;
        return List.of(parts.length == 2 ? parts[0] : options.database,
            options.tablesByTopic.getOrDefault(rest, options.table == null ? rest : options.table));
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.Destinations;
import chxa.client.FinalPromise;
import chxa.client.Route;
import chxa.client.TableSchema;
import java.io.Serializable;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** What a table must be like, so that an update or a delete replaces the old row. */
final class Updates implements Serializable {
    private static final long serialVersionUID = 1;
    private static final Logger LOG = LoggerFactory.getLogger(Updates.class);

    private final HashSet<String> primaryKey;
    private final String deletedColumn;

    Updates(Set<String> primaryKey, String deletedColumn) {
        this.primaryKey = new HashSet<>(primaryKey);
        this.deletedColumn = deletedColumn;
    }

    /** Throws IllegalArgumentException if the table is not like that. */
    void check(ChxaClient client, TableSchema table, ChxaSink.Builder<?> sink) throws ChxaException {
        if (table.isDistributed()) {
            Route route = Route.read(client, table);
            checkReplacing(route.engineFull(), route.sortingKey(), sink);
            String why = route.whyRowsPart();
            if (why != null) {
                throw new IllegalArgumentException(
                    "Old and deleted rows would stay on other servers than their updates: " + why);
            }
            return;
        }
        checkReplacing(table.engineFull(), table.sortingKey(), sink);
        // A transaction goes to any node, whatever its keys are. A row replaces another only within the same data.
        if (sink.url.split(",").length > 1 && !table.isSameAtAllNodes(client)) {
            throw new IllegalArgumentException("Updates of " + sink.table() + " at several nodes need replicas of one "
                + "ReplicatedReplacingMergeTree: old and deleted rows would stay on the other servers. Or name only "
                + "one node in url");
        }
    }

    /** Warns of this table, and of its views' targets, if FINAL may not show the source there. It never fails. */
    void warn(ChxaClient client, TableSchema table, ChxaSink.Builder<?> sink) {
        try {
            Destinations destinations = new Destinations(client, List.of(sink.databaseName, sink.tableName), table,
                table.isDistributed() ? Route.read(client, table) : null, !"skip".equals(sink.parameters.get("views")));
            new FinalPromise(destinations, List.of(sink.versionColumn), deletedColumn, LOG::warn)
                .warnOnce(primaryKey, Set.of());
        } catch (ChxaException e) {
            LOG.warn("{}: cannot check the shape of {}: {}", sink.sinkName, sink.table(), e.getMessage());
        }
    }

    /** ClickHouse replaces rows that are equal in ORDER BY; Flink updates those that are equal in the primary key. */
    private void checkReplacing(String engineFull, String orderBy, ChxaSink.Builder<?> sink) {
        String own = sink.versionColumn + ", " + deletedColumn;
        String engine = engineFull.replace("`", "");
        boolean replaces = engine.matches("(?s)\\w*ReplacingMergeTree\\(('.*', )?" + Pattern.quote(own) + "\\).*");
        Set<String> sortingKey = new HashSet<>(Arrays.asList(orderBy.replace("`", "").split(", ")));
        if (primaryKey.isEmpty() || !replaces || !primaryKey.equals(sortingKey)) {
            throw new IllegalArgumentException("Updates of " + sink.table() + " need ENGINE = ReplacingMergeTree(" + own
                + ") and an ORDER BY of the columns that are the PRIMARY KEY here. To sort by more than the source's "
                + "key, name those columns in both. The table has " + engine);
        }
    }
}

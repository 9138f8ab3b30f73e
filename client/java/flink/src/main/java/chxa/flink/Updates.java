// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.Destinations;
import chxa.client.Mirrors;
import chxa.client.Route;
import chxa.client.TableSchema;
import java.io.Serializable;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.regex.Pattern;

/** What a table must be like, so that an update or a delete replaces the old row. */
final class Updates implements Serializable {
    private static final long serialVersionUID = 1;

    final LinkedHashSet<String> primaryKey;
    final String deletedColumn;
    private final LinkedHashSet<String> immutable;
    private final LinkedHashSet<String> fields = new LinkedHashSet<>();

    /** @param immutable the columns outside the key that the user has declared to never change */
    Updates(List<String> primaryKey, String deletedColumn, List<String> immutable) {
        this.primaryKey = new LinkedHashSet<>(primaryKey);
        this.deletedColumn = deletedColumn;
        this.immutable = new LinkedHashSet<>(immutable);
    }

    /** The same for an INSERT that writes these fields. */
    Updates writing(List<String> written) {
        Updates copy = new Updates(List.copyOf(primaryKey), deletedColumn, List.copyOf(immutable));
        copy.fields.addAll(written);
        return copy;
    }

    /**
     * Throws IllegalArgumentException if the table, or the target of one of its views, is not like that.
     *
     * @return a query whose answer changes with those tables and views
     */
    String check(ChxaClient client, TableSchema table, ChxaSink.Builder<?> sink) throws ChxaException {
        Route route = table.isDistributed() ? Route.read(client, table) : null;
        checkEngine(route == null ? table.engineFull() : route.engineFull(), sink);
        Destinations destinations = new Destinations(client, List.of(sink.databaseName, sink.tableName), table, route,
            !"skip".equals(sink.parameters.get("views")));
        new Mirrors(destinations, List.of(sink.versionColumn), deletedColumn).check(primaryKey, fields, immutable,
            false, names -> "'sink.immutable-columns' = '" + String.join(",", names) + "'");
        if (route != null && route.whyRowsPart() != null) {
            throw new IllegalArgumentException(
                "Old and deleted rows would stay on other servers than their updates: " + route.whyRowsPart());
        }
        // A transaction goes to any node, whatever its keys are. A row replaces another only within the same data.
        if (route == null && sink.url.split(",").length > 1 && !table.isSameAtAllNodes(client)) {
            throw new IllegalArgumentException("Updates of " + sink.table() + " at several nodes need replicas of one "
                + "ReplicatedReplacingMergeTree: old and deleted rows would stay on the other servers. Or name only "
                + "one node in url");
        }
        return destinations.definitionsQuery();
    }

    private void checkEngine(String engineFull, ChxaSink.Builder<?> sink) {
        String own = sink.versionColumn + ", " + deletedColumn;
        String engine = engineFull.replace("`", "");
        boolean replaces = engine.matches("(?s)\\w*ReplacingMergeTree\\(('.*', )?" + Pattern.quote(own) + "\\).*");
        if (primaryKey.isEmpty() || !replaces) {
            throw new IllegalArgumentException("Updates of " + sink.table() + " need ENGINE = ReplacingMergeTree(" + own
                + ") and an ORDER BY of the columns that are the PRIMARY KEY here. The table has " + engine);
        }
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.Route;
import chxa.client.TableSchema;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.connect.errors.ConnectException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Adds columns for {@code auto.evolve}. Thread-safe.
 *
 * <p>The ALTER is no part of a transaction. It comes before the first row that needs it, blocks no commit, and does
 * nothing if the column is there. So any task may send it, at any time and any number of times.
 */
final class NewColumns {
    private static final Logger LOG = LoggerFactory.getLogger(NewColumns.class);
    /** Another ALTER has come first, or this replica has yet to carry it out. */
    private static final int CANNOT_ASSIGN_ALTER = 517;
    /** Not all replicas have carried it out yet. */
    private static final int UNFINISHED = 341;

    private final Options options;
    private final ChxaClient client;
    private final Map<String, String> settings;

    NewColumns(Options options, ChxaClient client) {
        this.options = options;
        this.client = client;
        settings = new HashMap<>(options.parameters); // they may allow a type
        settings.remove("views"); // chxad's own
    }

    /**
     * @param types by the columns' names
     * @throws IOException if a later attempt may succeed
     */
    void add(TableSchema table, Map<String, String> types) throws IOException {
        if (table.isDistributed()) {
            if (options.cluster.isEmpty()) {
                throw new ConnectException("cannot add the columns " + types.keySet() + " to the shards of "
                    + table.name() + ": set clusterName");
            }
            // The shards first: until they have a column, its values would be dropped on their way.
            List<String> local = Route.tableOf(client, table);
            alter(ChxaClient.quote(local.get(0)) + "." + ChxaClient.quote(local.get(1)), types);
        }
        alter(table.name(), types);
    }

    private void alter(String table, Map<String, String> types) throws IOException {
        String statement = "ALTER TABLE " + table
            + (options.cluster.isEmpty() ? "" : " ON CLUSTER " + TableSchema.literal(options.cluster))
            + types.entrySet().stream()
                .map(one -> " ADD COLUMN IF NOT EXISTS " + ChxaClient.quote(one.getKey()) + " " + one.getValue())
                .collect(Collectors.joining(","));
        LOG.info("{}: {}", options.name, statement);
        try {
            client.execute(statement, settings);
        } catch (ChxaException e) {
            String failure = "auto.evolve cannot run " + statement + ": " + e.getMessage();
            if (e.isRetryable() || e.clickHouseCode() == CANNOT_ASSIGN_ALTER || e.clickHouseCode() == UNFINISHED) {
                throw new IOException(failure, e);
            }
            throw new ConnectException(failure, e);
        }
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * The writes of one attempt of a task, in a transaction that many tasks share. A task may fail half way, or run twice.
 * So each attempt reports its {@link #ids}, and {@link #prepare} keeps only those of the attempts that count.
 *
 * <p>Use by one thread at a time.
 */
public final class NamedWrites {
    /** Smaller pieces would make thousands of tiny parts. */
    private static final int HALVINGS_MAX = 6;

    private final ChxaClient client;
    private final Transaction transaction;
    private final String prefix;
    private final List<String> ids = new ArrayList<>();

    /**
     * Sends nothing.
     *
     * @param prefix differs for each attempt; the writes are called PREFIX.0, PREFIX.1 and so on
     */
    public NamedWrites(ChxaClient client, String transactionId, String ownerUrl, String prefix) {
        this.client = client;
        this.prefix = prefix;
        transaction = client.transaction(transactionId, ownerUrl);
    }

    /**
     * Stages the batch, also an empty one. If it has too many partitions for one INSERT, it goes in up to 64 pieces.
     *
     * @throws ChxaException SCHEMA_CHANGED if the table no longer has the columns that the rows were made for
     */
    public void write(Batch<?> batch) throws ChxaException {
        int end = batch.endOfFormat(0, batch.rows());
        stage(batch, 0, end, 0);
        if (end < batch.rows()) {
            stage(batch, end, batch.rows(), 0);
        }
        batch.insert().requireUnchanged(client.within(transaction), transaction.ownerUrl());
    }

    private void stage(Batch<?> batch, int from, int to, int halvings) throws ChxaException {
        String id = prefix + "." + ids.size();
        try {
            new Upload(batch, from, to, false).named(id).send(client, transaction, Map.of());
            ids.add(id);
        } catch (ChxaException e) {
            if (!e.isTooManyPartitions() || to - from <= 1 || halvings == HALVINGS_MAX) {
                throw e;
            }
            int middle = (from + to) >>> 1;
            stage(batch, from, middle, halvings + 1);
            stage(batch, middle, to, halvings + 1);
        }
    }

    /** Of the writes that were staged, in their order. */
    public List<String> ids() {
        return List.copyOf(ids);
    }

    /**
     * Prepares the transaction with exactly these writes. The node cancels and drops all others.
     *
     * @param meta any JSON value, as in {@link Transaction#commit(String)}
     */
    public static Json prepare(ChxaClient client, Transaction transaction, Collection<String> ids, String meta)
        throws ChxaException {
        String list = ids.stream().map(Json::quote).collect(Collectors.joining(",", "[", "]"));
        Request request = client.request("POST", transaction.path() + "/prepare",
            "{\"writes\": " + list + ", \"meta\": " + meta + "}");
        return ChxaClient.parse(request.ending(transaction).send(transaction.ownerUrl()));
    }
}

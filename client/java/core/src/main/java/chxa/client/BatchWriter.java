// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.Closeable;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Writes the transactions of one sink, one after the other. Each {@link Batch} is a request of its own, so a writer
 * holds nothing open at ClickHouse between two of them, and a batch can always be sent again.
 *
 * <p>What passes is repeated until the client's deadline. As long as a transaction has no rows, it moves on from a node
 * that is down. After an exception, {@link #close} and write all rows since the last {@link #end} again.
 *
 * <p>Use by one thread at a time.
 */
public final class BatchWriter implements Closeable {
    private static final long KEEP_ALIVE_NANOS = Duration.ofMinutes(1).toNanos();
    private static final int ID_LENGTH_MAX = 280;

    private final ChxaClient client;
    private final String sink;
    private final long epoch;
    private int quorum;
    private boolean gzip;
    private boolean releases;

    private Transaction transaction; // null: none is open
    private String label;
    private long keptAlive;
    private int writes; // of the transaction
    private long rows; // of the transaction
    private int staged; // rows of the current batch
    private long bytes;
    private long replays;

    /**
     * Sends nothing.
     *
     * @param epoch from {@link ChxaClient#fence}
     */
    public BatchWriter(ChxaClient client, String sink, long epoch) {
        this.client = client;
        this.sink = sink;
        this.epoch = epoch;
    }

    /** A commit is done when this many replicas have the rows. The default is 0: none but the node's own. */
    public BatchWriter quorum(int replicas) {
        if (replicas < 0) {
            throw new IllegalArgumentException("a quorum is a number of replicas, not " + replicas);
        }
        quorum = replicas;
        return this;
    }

    /** Compresses the rows on their way to chxad. */
    public BatchWriter gzip(boolean on) {
        gzip = on;
        return this;
    }

    /**
     * Lets chxad remove the record of each transaction an hour after its end, instead of a week. This is for a caller
     * who settles a later TXN_NOT_FOUND by what the sink has committed last.
     */
    public BatchWriter releaseRecords() {
        releases = true;
        return this;
    }

    /**
     * Begins a transaction, unless one is open. A write does that by itself; this is for a commit that has only a meta.
     *
     * @param label goes into the transaction's id: {@code SINK:LABEL:EPOCH:RANDOM}. A long SINK is cut there.
     */
    public void begin(String label) throws ChxaException {
        this.label = label;
        begin(client);
    }

    private void begin(ChxaClient by) throws ChxaException {
        if (transaction != null) {
            return;
        }
        String end = ":" + label + ":" + epoch + ":" + Long.toHexString(ThreadLocalRandom.current().nextLong());
        String id = sink.substring(0, Math.max(0, Math.min(sink.length(), ID_LENGTH_MAX - end.length()))) + end;
        String options = "{\"sink\": " + Json.quote(sink) + ", \"epoch\": " + epoch
            + (quorum == 0 ? "" : ", \"quorum\": " + quorum) + "}";
        String owner = releases ? by.beginReleased(id, options) : by.begin(id, options).ownerUrl();
        transaction = new Transaction(client, id, owner, options);
        keptAlive = System.nanoTime();
        writes = 0;
        rows = 0;
    }

    /**
     * Stages all rows of the batch, in their order.
     *
     * @param label as in {@link #begin}
     * @throws ChxaException also if ClickHouse refuses one of them; SCHEMA_CHANGED if that may be because the table has
     * changed
     */
    public void write(Batch<?> batch, String label) throws ChxaException {
        this.label = label;
        staged = 0;
        try {
            stage(batch, 0, batch.rows());
        } catch (ChxaException e) {
            // Rows that ClickHouse has misread can be in any number of partitions.
            if (e.code() == ErrorCode.CLICKHOUSE_REJECTED && !e.isRetryable() || e.code() == ErrorCode.TOO_MANY_PARTS) {
                checkTable(batch.insert());
            }
            throw e;
        }
    }

    /** Stages the rows that ClickHouse takes, in their order, and returns the others. */
    public <R> List<Batch.Refusal<R>> writeSkipping(Batch<R> batch, String label) throws ChxaException {
        return writeSkipping(batch, label, Integer.MAX_VALUE);
    }

    /**
     * The same, with a limit. If it returns more than {@code refusalsMax} rows, the search has ended there, and the
     * transaction lacks rows that were not refused: close it. With 0 this finds the first refused row.
     */
    public <R> List<Batch.Refusal<R>> writeSkipping(Batch<R> batch, String label, int refusalsMax)
        throws ChxaException {
        List<Batch.Refusal<R>> refused;
        try {
            write(batch, label);
            return List.of();
        } catch (ChxaException e) {
            if (!e.mayBeAboutRows()) {
                throw e;
            }
            try (RowSearch<R> search = new RowSearch<>(client, transaction.ownerUrl(), batch)) {
                refused = search.find(staged, e, (int) Math.min(Integer.MAX_VALUE, refusalsMax + 1L));
            }
        }
        checkTable(batch.insert()); // the search takes a while
        if (refused.size() <= refusalsMax) {
            Batch<R> rest = batch.without(refused);
            stage(rest, staged, rest.rows());
        }
        return refused;
    }

    /**
     * Fails with SCHEMA_CHANGED if the columns of the INSERT are no longer those that its rows were made for. If it
     * passes after a write, the rows fit: chxad itself notices a change that comes later.
     */
    public void checkTable(Insert insert) throws ChxaException {
        insert.requireUnchanged(client.within(transaction), transaction == null ? null : transaction.ownerUrl());
    }

    /**
     * Fails with SCHEMA_CHANGED if the rows were made for a replica that has not carried out an ALTER yet. Call it
     * before {@link #checkTable} if you leave out rows or values that did not fit: the newest columns may take them.
     */
    public void checkReplicas(Insert insert) throws ChxaException {
        insert.requireNewest(client);
    }

    /**
     * A text that changes with the table's engine, keys and shards, at the node of the open transaction. Updates and
     * deletes depend on these, so ask after a write, and check the table again if the text is new. chxad itself notices
     * a change that comes later.
     */
    public String layout(TableSchema table) throws ChxaException {
        return table.layout(client.within(transaction), transaction == null ? null : transaction.ownerUrl());
    }

    /** As {@link ChxaClient#query}, at the node of the open transaction. */
    public String query(String statement) throws ChxaException {
        return client.within(transaction).query(transaction == null ? null : transaction.ownerUrl(), statement).body;
    }

    /** Rows that are too much for one INSERT go in halves. */
    private void stage(Batch<?> batch, int from, int to) throws ChxaException {
        if (from == to) {
            return;
        }
        int end = batch.endOfFormat(from, to);
        if (end < to) {
            stage(batch, from, end);
            stage(batch, end, to);
            return;
        }
        try {
            stageAtOnce(batch, from, to);
            staged = to;
        } catch (ChxaException e) {
            if (!e.isTooManyPartitions() || to - from == 1) {
                throw e;
            }
            int middle = (from + to) >>> 1;
            stage(batch, from, middle);
            stage(batch, middle, to);
        }
    }

    private void stageAtOnce(Batch<?> batch, int from, int to) throws ChxaException {
        Upload upload = new Upload(batch, from, to, gzip);
        Json outcome;
        try {
            boolean mayMove = (transaction == null || writes == 0) && client.nodes.all().size() > 1;
            outcome = mayMove ? sendAnywhere(upload) : send(upload, client);
        } finally {
            replays += upload.replays();
        }
        writes++;
        rows += to - from;
        bytes += upload.bytes();
        keptAlive = System.nanoTime();
        // Fewer are right: some engines merge rows within an INSERT.
        if (batch.insert().isBinary() && outcome.number("rows") > to - from) {
            throw new ChxaException(ErrorCode.INVALID_REQUEST,
                "ClickHouse found " + outcome.number("rows") + " rows where " + (to - from)
                    + " were written: the values do not fit the columns of " + batch.insert(),
                null, null);
        }
    }

    private Json send(Upload upload, ChxaClient by) throws ChxaException {
        begin(by);
        // A newer instance ends our writes at once, and says so: FENCED, also when it has rolled the transaction back.
        return upload.send(by, transaction, Map.of("sink", sink, "epoch", Long.toString(epoch)));
    }

    /** A node whose ClickHouse is dead still begins transactions. Only the first write finds out. */
    private Json sendAnywhere(Upload upload) throws ChxaException {
        ChxaClient impatient = client.impatient(Duration.ofMillis(client.deadlineMs));
        ChxaClient.Retries retries = new ChxaClient.Retries(client);
        for (int tried = 1;; tried++) {
            try {
                return send(upload, impatient);
            } catch (ChxaException e) {
                boolean hasOther = tried < client.nodes.all().size();
                if (!e.isNodeDown() || client.impatient && !hasOther) {
                    throw e;
                }
                close();
                retries.after(e, hasOther);
            }
        }
    }

    /**
     * Keeps an open transaction alive. Call it every minute or more often: chxad gives up on one that gets no request
     * for ten.
     */
    public void tick() throws ChxaException {
        if (transaction != null && System.nanoTime() - keptAlive > KEEP_ALIVE_NANOS) {
            transaction.keepAlive();
            keptAlive = System.nanoTime();
        }
    }

    /** Hands over the transaction, to be prepared or committed. Null if none was begun. */
    public Transaction end() {
        Transaction ended = transaction;
        transaction = null;
        return ended;
    }

    /** How many INSERTs the open transaction has. */
    public int writes() {
        return transaction == null ? 0 : writes;
    }

    /** How many rows the last transaction has. */
    public long rows() {
        return rows;
    }

    /** How many bytes were sent, over all transactions. */
    public long bytes() {
        return bytes;
    }

    /** How often an INSERT was sent again. */
    public long replays() {
        return replays;
    }

    /**
     * Drops the rows since the last {@link #end}. If the node cannot be reached, a time-out drops them. The writer may
     * go on.
     */
    @Override
    public void close() {
        if (transaction != null) {
            transaction.discard(false);
            transaction = null;
        }
    }
}

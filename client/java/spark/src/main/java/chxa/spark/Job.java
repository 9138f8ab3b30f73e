// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.Batch;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import chxa.client.NamedWrites;
import chxa.client.Transaction;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.sql.connector.write.BatchWrite;
import org.apache.spark.sql.connector.write.DataWriterFactory;
import org.apache.spark.sql.connector.write.PhysicalWriteInfo;
import org.apache.spark.sql.connector.write.WriterCommitMessage;
import org.apache.spark.sql.connector.write.streaming.StreamingDataWriterFactory;
import org.apache.spark.sql.connector.write.streaming.StreamingWrite;
import org.apache.spark.sql.types.StructType;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The driver's side of one batch job, or of one micro-batch. It is one transaction.
 *
 * <p>All attempts of all tasks write into it. Spark accepts one attempt of each task, and the prepare lists the writes
 * of those. Once the commit was sent, the driver never rolls back.
 */
final class Job implements BatchWrite, StreamingWrite {
    private static final Logger LOG = LoggerFactory.getLogger(Job.class);
    private static final Duration ROLLBACK_DEADLINE = Duration.ofSeconds(30);
    private static final Duration IDLE_TIMEOUT_ASSUMED = Duration.ofMinutes(3);

    private final Options options;
    private final StructType schema;
    private final Casts casts;
    private final String overwrite; // null: it appends
    private final Guard guard;
    private final Sink sink; // null: each run commits
    private final ChxaClient client;
    private final List<String> writes = new ArrayList<>();

    private Transaction transaction; // null: none that may be rolled back
    private Thread keeper;
    private long lastBatch = -1; // that the sink has committed
    private boolean stagesReplay; // only for the node to look for these rows in the table

    /** The partitions that an overwrite must not empty. */
    enum Guard { NONE, NAMED, EVERY }

    private interface Request {
        Json send() throws ChxaException;
    }

    Job(Options options, StructType schema, Casts casts, String overwrite, Guard guard, Sink sink) {
        this.options = options;
        this.schema = schema;
        this.casts = casts;
        this.overwrite = overwrite;
        this.guard = guard;
        this.sink = sink;
        ChxaClient.Builder builder = options.client();
        if (sink != null && sink.isStream) {
            builder.header("X-Chxa-Retention", "checkpoint"); // a record for each micro-batch would fill the store
        }
        client = builder.build();
    }

    /**
     * Lets the node refuse an overwrite or {@code compact} now, in a transaction that is rolled back. Spark runs the
     * stages before a shuffle first, and would not tell us if they failed. So the job's own begin must wait for them.
     */
    void rehearse() {
        if (overwrite == null && !options.compact) {
            return;
        }
        try {
            open("spark." + UUID.randomUUID(), "", ofEachWrite());
            transaction.rollback();
            forget(transaction);
            transaction = null;
            writes.clear();
        } catch (ChxaException e) {
            throw failure(e);
        } finally {
            rollBack();
        }
    }

    /** The node refuses while a shard is still rolling back. Its retention then removes the record. */
    private static void forget(Transaction ended) {
        try {
            ended.forget();
        } catch (ChxaException e) {
            LOG.debug("cannot forget {}: {}", ended.id(), e.getMessage());
        }
    }

    // ---- begin ----

    @Override
    public DataWriterFactory createBatchWriterFactory(PhysicalWriteInfo info) {
        return begin();
    }

    @Override
    public StreamingDataWriterFactory createStreamingWriterFactory(PhysicalWriteInfo info) {
        Options.require(!Execution.isContinuous(),
            "chxa needs micro-batches: a continuous trigger cannot be exactly once");
        return begin();
    }

    /** Spark does not call abort if this fails. */
    private Tasks begin() {
        Map<String, String> parameters = new HashMap<>(ofEachWrite());
        boolean isBegun = false;
        try {
            if (sink == null) {
                open("spark." + UUID.randomUUID(), "", parameters);
            } else {
                long epoch = sink.takeOver(client);
                lastBatch = sink.lastBatch(client, overwrite);
                stagesReplay = sink.checkKept(client);
                parameters.putAll(Map.of("sink", sink.name, "epoch", Long.toString(epoch)));
                open(sink.newId(), ", \"sink\": " + Json.quote(sink.name) + ", \"epoch\": " + epoch, parameters);
            }
            if ("skip".equals(options.get("views"))) {
                parameters.put("views", "skip");
            }
            Tasks tasks = new Tasks(options, schema, casts, transaction.id(), transaction.ownerUrl(), parameters,
                stagesReplay ? -1 : lastBatch, sink == null ? null : sink.steadyFields(schema.size()));
            keepAlive(transaction);
            isBegun = true;
            return tasks;
        } catch (ChxaException e) {
            throw failure(e);
        } finally {
            if (!isBegun) {
                rollBack();
            }
        }
    }

    /** Returns the parameters that the write without rows needs too. */
    private Map<String, String> ofEachWrite() {
        return "true".equalsIgnoreCase(options.get("committed-reads")) ? Map.of("committed_reads", "1") : Map.of();
    }

    /** Checks the columns, begins, and states the overwrite in a write without rows. */
    private void open(String id, String moreFields, Map<String, String> parameters) throws ChxaException {
        Rows rows = new Rows(schema, options.readTable(), casts);
        transaction = client.begin(id, "{\"meta\": " + meta() + moreFields
            + (options.quorum == 0 ? "" : ", \"quorum\": " + options.quorum)
            + (options.compact ? ", \"compact\": true" : "") + "}");
        if (overwrite != null) {
            Map<String, String> all = new HashMap<>(parameters);
            all.put("overwrite", overwrite);
            all.put("allow_empty", guard == Guard.NONE ? "1" : "0");
            if (options.has("views")) {
                all.put("views", options.get("views"));
            }
            // It also sends a query, which must not have the header of a stream's client.
            NamedWrites first = new NamedWrites(options.client().build(), id, transaction.ownerUrl(), "overwrite");
            first.write(new Batch<>(rows.emptyInsert(all)));
            writes.addAll(first.ids());
        }
    }

    /** Tells an operator what the transaction is for. */
    private String meta() {
        return "{\"table\": " + Json.quote(options.tableName()) + "}";
    }

    /** Tasks may compute for longer than the node's idle time-out. */
    private void keepAlive(Transaction open) {
        long pauseMs = open.idleTimeout().orElse(IDLE_TIMEOUT_ASSUMED).toMillis() / 4;
        keeper = new Thread(() -> {
            for (boolean mayGoOn = true; mayGoOn;) {
                try {
                    Thread.sleep(pauseMs);
                    open.keepAlive();
                } catch (InterruptedException e) {
                    return;
                } catch (ChxaException e) {
                    mayGoOn = e.isRetryable(); // the next write or the prepare reports it
                    LOG.debug("cannot keep {} alive: {}", open.id(), e.getMessage());
                }
            }
        }, "chxa keep-alive " + open.id());
        keeper.setDaemon(true);
        keeper.start();
    }

    // ---- end ----

    /** Two attempts of a task may both finish: only the listed one counts. */
    @Override
    public boolean useCommitCoordinator() {
        return false;
    }

    @Override
    public void commit(WriterCommitMessage[] messages) {
        commit(Tasks.batchOf(options), messages);
    }

    @Override
    public void commit(long batch, WriterCommitMessage[] messages) {
        long rows = 0;
        long checksum = 0;
        for (WriterCommitMessage message : messages) {
            writes.addAll(((Tasks.Written) message).ids);
            rows += ((Tasks.Written) message).rows;
            checksum += ((Tasks.Written) message).checksum;
        }
        if (batch <= lastBatch) {
            sink.requireRepeat(batch, lastBatch, overwrite, checksum); // Spark calls abort
            if (stagesReplay) {
                try {
                    sink.checkStaged(transaction);
                } catch (ChxaException e) {
                    throw failure(e);
                }
            }
            sink.compare(rows, checksum);
            LOG.warn("an earlier run has committed {}{}, so this run is a replay and loads nothing into {}",
                sink.name, sink.isStream || options.has("batch-id") ? " up to batch " + lastBatch : "",
                options.tableName());
            rollBack();
            return;
        }
        Transaction ending = transaction;
        LOG.info("preparing {} with {} writes into {}", ending.id(), writes.size(), options.tableName());
        String meta = sink == null ? meta() : sink.meta(batch, overwrite, rows, checksum);
        try {
            checkEveryPartition();
            untilDone(() -> NamedWrites.prepare(client, ending, writes, meta));
        } catch (ChxaException e) {
            if (e.code() == ErrorCode.EMPTY_RELOAD) {
                throw new UncheckedIOException(
                    "cannot overwrite " + options.tableName() + ": " + e.getMessage() + wayOutOfEmpty(), e);
            }
            throw failure(e); // Spark calls abort
        }
        if (sink != null) {
            sink.remember(checksum, true); // a commit that throws may still succeed
        }
        keeper.interrupt();
        transaction = null; // Spark also calls abort after a commit that threw
        try {
            finishCommit(ending);
        } catch (ChxaException e) {
            if (String.valueOf(e.answer().text("state")).startsWith("Abort")) { // by a newer run, or an operator
                throw failure(e);
            }
            throw new UncheckedIOException("the commit of " + ending.id() + " was sent, and may still succeed. "
                + (sink == null ? "Do not run the job again before you have looked: `chxa show " + ending.id() + "`"
                                : "The next run finds out, and doubles nothing") + ". " + e.getMessage(), e);
        }
        LOG.info("committed {}", ending.id());
    }

    /** The prepare checks the partitions that an overwrite names. Only we know that `all` was not the user's word. */
    private void checkEveryPartition() throws ChxaException {
        if (guard == Guard.EVERY && "all".equals(overwrite)) {
            transaction.checkReload(true);
        }
    }

    private String wayOutOfEmpty() {
        return (guard == Guard.EVERY ? ". In Spark, name the partitions in the option overwrite, give overwrite=all, or"
            : ". In Spark,") + " give the option allow-empty=true";
    }

    /** @throws IllegalStateException if an operator has given up rows of it */
    static void finishCommit(Transaction prepared) throws ChxaException {
        String heuristic = untilDone(prepared::commit).text("heuristic");
        if (heuristic != null) {
            throw new IllegalStateException("an operator has discarded rows of " + prepared.id() + " (" + heuristic
                + "). See `chxa show " + prepared.id() + "`");
        }
    }

    /** A large job, or a wait for replicas, may take longer than the client's deadline. */
    private static Json untilDone(Request request) throws ChxaException {
        while (true) {
            try {
                return request.send();
            } catch (ChxaException e) {
                if (e.code() != ErrorCode.PENDING || Thread.currentThread().isInterrupted()) {
                    throw e;
                }
            }
        }
    }

    @Override
    public void abort(WriterCommitMessage[] messages) {
        rollBack();
    }

    @Override
    public void abort(long batch, WriterCommitMessage[] messages) {
        rollBack();
    }

    private void rollBack() {
        if (keeper != null) {
            keeper.interrupt();
        }
        if (transaction == null) {
            return;
        }
        String id = transaction.id();
        boolean wasInterrupted = Thread.interrupted(); // that is how Spark stops a stream
        try {
            client.withDeadline(ROLLBACK_DEADLINE).transaction(id, transaction.ownerUrl()).rollback();
        } catch (ChxaException e) {
            LOG.warn("cannot roll back {} now. A time-out will, unless it is prepared: then run `chxa rollback {}`. {}",
                id, id, e.getMessage());
        } finally {
            transaction = null;
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private UncheckedIOException failure(ChxaException error) {
        String what = overwrite == null ? "write to " : "overwrite ";
        return new UncheckedIOException("cannot " + what + options.tableName() + ": " + error.getMessage(), error);
    }

    @Override
    public String toString() {
        return "chxa " + options.tableName();
    }
}

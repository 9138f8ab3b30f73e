// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.Json;
import chxa.client.Transaction;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.stream.IntStream;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.catalyst.trees.Origin;
import org.apache.spark.sql.connector.write.Write;
import org.apache.spark.sql.internal.SQLConf;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The sink of a named job or of a stream. The store remembers its last commit, with the table, the overwrite and the
 * batch's number as the meta. A name's meta also has the number of rows and, unless {@code compare} is off, the sum of
 * their hashes. Older metas may lack either. The names, the meta and the hash are stored, and must not change.
 *
 * <p>A transaction's id is NAME:RANDOM, or for a micro-batch NAME:TIME.RANDOM. That time tells a batch that Spark
 * repeats from another one with the same number. Only the driver remembers what a name's writes were like.
 */
final class Sink {
    private static final Logger LOG = LoggerFactory.getLogger(Sink.class);
    private static final int NAME_LENGTH_MAX = 1000;
    private static final int ID_LENGTH_MAX = 250;
    private static final int READABLE_LENGTH_MAX = 160;
    private static final int SEEN_MAX = 10_000;
    /** The marks of the latest writes that were committed or skipped. A repeat shares one of the two. */
    private static final Map<String, long[]> SEEN = new LinkedHashMap<>(16, 0.75f, true);

    final String name;
    final boolean isStream;
    private final Options options;
    /** Where a second write under the name is no new run of a job: a stream's run, or a statement. "": nowhere. */
    private String scope = "";
    private Fingerprint fingerprint; // only in foreachBatch
    private SteadyFields steady; // null: the query was not found
    private long place; // in the statement's text
    private String batchTime = ""; // as in the id, with its dot; "": not known
    private String lastBatchTime = "";
    private String lastId; // of the committed transaction
    private Json lastMeta;
    private String lastOverwrite; // null: it appended

    private Sink(String name, boolean isStream, Options options) {
        this.name = name;
        this.isStream = isStream;
        this.options = options;
    }

    static Sink ofStream(Options options, String queryId) {
        return new Sink("spark." + queryId, true, options);
    }

    /** The same sink as the Python package has for this name. */
    static Sink ofName(Options options, Write write, SQLConf session) {
        String name = options.get("name");
        Options.require(!name.strip().matches("[.]{0,2}") && name.chars().noneMatch(Character::isISOControl)
            && name.codePointCount(0, name.length()) <= NAME_LENGTH_MAX,
            "the option name must have 1 to " + NAME_LENGTH_MAX + " printable characters, and not be . or ..");
        String id = name.replaceAll("[^A-Za-z0-9._:-]", "_");
        if (!id.equals(name) || id.length() > ID_LENGTH_MAX) {
            id = id.substring(0, Math.min(id.length(), READABLE_LENGTH_MAX)) + "." + sha256(name).substring(0, 16);
        }
        Sink sink = new Sink("once:" + id, false, options);
        V2WriteCommand statement = Execution.findStatement(write);
        if (statement != null) {
            sink.steady = new SteadyFields(statement.query());
            sink.findScope(statement, session);
        }
        return sink;
    }

    private void findScope(V2WriteCommand statement, SQLConf session) {
        Origin origin = ((LogicalPlan) statement).origin();
        scope = Execution.runOf(session);
        if (!scope.isEmpty()) {
            fingerprint = new Fingerprint(statement.query(), steady);
        } else if (origin.sqlText().isDefined() && origin.startIndex().isDefined()) {
            scope = sha256(origin.sqlText().get());
            place = (Integer) origin.startIndex().get();
        }
    }

    private static String sha256(String text) {
        try {
            byte[] digest = MessageDigest.getInstance("SHA-256").digest(text.getBytes(StandardCharsets.UTF_8));
            return String.format("%064x", new BigInteger(1, digest));
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Fences all earlier runs, ends what they left open, and returns the new epoch. */
    long takeOver(ChxaClient client) throws ChxaException {
        client.requireOneCluster();
        long epoch = client.fence(name);
        for (Json open : client.sink(name).objects("open")) {
            if (open.number("epoch") < epoch) { // a newer run will make our begin fail
                settle(client, open);
            }
        }
        return epoch;
    }

    private static void settle(ChxaClient client, Json open) throws ChxaException {
        String id = open.text("xid");
        String state = open.text("state");
        // The fence does not stop the commit of these.
        boolean mayCommit = state.equals("Prepared") || state.equals("Committing");
        Transaction left = (mayCommit ? client : client.impatient(Duration.ofSeconds(10)))
            .transaction(id, open.text("owner_url"));
        try {
            left.rollback();
            LOG.info("rolled back {}, which an earlier run left {}", id, state);
        } catch (ChxaException e) {
            if (String.valueOf(e.answer().text("state")).startsWith("Commit")) {
                Job.finishCommit(left);
            } else if (mayCommit || !e.isRetryable()) {
                throw e;
            } else {
                LOG.warn("{} is fenced, and a time-out will roll it back: {}", id, e.getMessage());
            }
        }
    }

    /**
     * After {@link #takeOver}: the number of the last committed batch; -1 if there is none. A job without
     * {@code batch-id} is batch 0.
     *
     * @throws IllegalArgumentException if the name belongs to another job, whose commit says nothing about this one
     */
    long lastBatch(ChxaClient client, String overwrite) throws ChxaException {
        Json state = client.sink(name);
        Json checkpoint = state.object("checkpoint");
        if (checkpoint.isEmpty()) {
            return -1;
        }
        lastId = checkpoint.text("xid");
        String last = lastId.replaceFirst(".*:", "");
        lastBatchTime = last.substring(0, last.indexOf('.') + 1);
        Json meta = checkpoint.object("meta");
        lastMeta = meta;
        lastOverwrite = meta.text("overwrite");
        String wayOut = ". Use another name, or free this one with `chxa retire " + name + "`";
        if (!isStream) {
            Options.require(meta.text("table") != null,
                name + " was committed by another client, such as the Python package" + wayOut);
            Options.require(meta.text("table").equals(options.tableName()),
                name + " has loaded the table " + meta.text("table") + wayOut);
            Options.require(options.has("batch-id") == (meta.get("batch") != null),
                name + " was used " + (options.has("batch-id") ? "without" : "with") + " batch-id" + wayOut);
            Options.require(options.has("batch-id") || idsOf(lastOverwrite).equals(idsOf(overwrite)),
                name + lastDeed() + wayOut);
        }
        return meta.number("batch");
    }

    private static Set<String> idsOf(String overwrite) {
        return overwrite == null ? Set.of() : Set.copyOf(List.of(overwrite.split(",")));
    }

    private String lastDeed() {
        return lastOverwrite == null ? " has appended" : " has overwritten " + lastOverwrite;
    }

    /** In base 36, so that it fits after the longest name. */
    String newId() {
        long timeMs = Execution.batchTimeMs();
        batchTime = timeMs == 0 ? "" : Long.toString(timeMs, Character.MAX_RADIX) + ".";
        return name + ":" + batchTime
            + Long.toUnsignedString(UUID.randomUUID().getLeastSignificantBits(), Character.MAX_RADIX);
    }

    /**
     * Before a batch is skipped. A stream repeats only its last one. With {@code compare=false}, a program that numbers
     * its own batches may repeat them all.
     *
     * @throws IllegalStateException if its rows may be new
     */
    void requireRepeat(long batch, long lastBatch, String overwrite, long checksum) {
        boolean isSame = batch == lastBatch
            && (batchTime.isEmpty() || lastBatchTime.isEmpty() || batchTime.equals(lastBatchTime));
        if (!isSame && !isStream && !options.has("batch-id") && Execution.readsMicroBatch()) {
            throw new IllegalStateException(name + " was committed by another micro-batch, so the rows of this one "
                + "would be skipped. In foreachBatch, pass the batch's number as the option batch-id, with a new name");
        }
        if (!isSame && (isStream || Execution.isAtBatch(options.batchId))) {
            throw new IllegalStateException(name + " has committed up to batch " + lastBatch + ", and this batch "
                + batch + " is not a repeat of that one. The stream's checkpoint is new, was reset, or is an older "
                + "copy. Go back to the right checkpoint. Or, to load all that this one reads, even rows that "
                + options.tableName() + " has already, run `chxa retire " + name + "`");
        }
        if (batch < lastBatch && options.compare) {
            throw new IllegalStateException(name + " has committed up to batch " + lastBatch + ", so batch " + batch
                + " would be skipped, and its rows cannot be compared with the earlier ones. For new rows, use a "
                + "larger batch-id or a new name. If the program repeats its batches, give the option compare=false");
        }
        if (batch == lastBatch && !isStream && !idsOf(lastOverwrite).equals(idsOf(overwrite))) {
            throw new IllegalStateException(name + lastDeed() + " as batch " + batch + ", so this write is not a "
                + "repeat of that one. Give each write of a batch its own name");
        }
        boolean changesNothing =
            fingerprint != null && checksum == 0 && (overwrite == null || overwrite.equals("written"));
        if (!changesNothing && !remember(checksum, false)) {
            throw new IllegalStateException(name + " belongs to another write of this stream or statement, so the "
                + "rows of this one would be skipped. Give each write its own name"
                + (fingerprint == null || options.has("batch-id") ? "" : ", and pass the batch's number as batch-id")
                + (fingerprint == null || !options.compare ? ""
                    : ". If this is a retry whose rows may differ, give the option compare=false"));
        }
    }

    /**
     * Returns whether this write is the one that the name and the batch stand for. The first one is, or one that
     * commits. A stream begins anew at its restart, because it then computes its last micro-batch again.
     */
    boolean remember(long checksum, boolean commits) {
        if (scope.isEmpty()) {
            return true;
        }
        long[] own = fingerprint == null ? new long[] {place, place}
            : new long[] {options.compare ? fingerprint.ofRows(checksum) : fingerprint.ofQuery(),
                fingerprint.ofRows(checksum)};
        String key = String.join(" ", options.get("url"), name, Long.toString(options.batchId), scope);
        synchronized (SEEN) {
            long[] first = SEEN.merge(key, own, (old, same) -> commits ? own : old);
            if (SEEN.size() > SEEN_MAX) {
                SEEN.remove(SEEN.keySet().iterator().next());
            }
            return first[0] == own[0] || first[1] == own[1];
        }
    }

    /** Whether the name stands for one commit, whose rows a later run may look for. */
    private boolean isLoad() {
        return !isStream && !options.has("batch-id");
    }

    /**
     * After {@link #lastBatch}: checks that the rows of a named job's commit were not deleted since. Returns true if
     * only the rows can tell. The replay must then stage them, and call {@link #checkStaged}.
     *
     * @throws IllegalStateException if they are gone, or may be
     */
    boolean checkKept(ChxaClient client) throws ChxaException {
        if (lastId == null || !isLoad() || options.acceptsDeleted) {
            return false;
        }
        String answer = client.transaction(lastId, null).checkRows(null);
        if (answer.equals("unstaged")) {
            return true;
        }
        judge(answer);
        return false;
    }

    /** @throws IllegalStateException if the table may lack rows that the replay has staged */
    void checkStaged(Transaction replay) throws ChxaException {
        judge(replay.checkRows(lastId));
    }

    private void judge(String rows) {
        if (rows.equals("gone")) {
            throw new IllegalStateException("an earlier run has committed " + name + ", but its rows in "
                + options.tableName() + " have been deleted, dropped or truncated since, and nothing of this run was "
                + "loaded. To load again, free the name with `chxa retire " + name + "`, and run again. To leave the "
                + "rows deleted, give the option accept-deleted=true. A daily job should overwrite its day, without "
                + "a name");
        }
        if (!rows.equals("kept")) {
            throw new IllegalStateException("an earlier run has committed " + name + ", but some of its rows in "
                + options.tableName() + " may have been deleted since, and nothing of this run was loaded. To leave "
                + "the table as it is, give the option accept-deleted=true. To load again, delete the other rows of "
                + "that run too, free the name with `chxa retire " + name + "`, and run again");
        }
    }

    /**
     * Compares a replay with the last commit: the sum of the hashes, or the number of rows if it has stored no sum.
     *
     * @throws IllegalStateException if the rows differ, or cannot be compared
     */
    void compare(long rows, long checksum) {
        if (!options.compare || !options.has("compare") && losesNothing(rows)) {
            return;
        }
        String hashes = lastMeta.text("row_hashes");
        boolean isKnown = lastMeta.get("rows") != null;
        long earlier = lastMeta.number("rows");
        if (!isKnown || earlier != rows || hashes != null && !hashes.equals(Long.toHexString(checksum))) {
            throw new IllegalStateException("an earlier run has committed " + name
                + (isKnown ? " with other rows" : " without noting its rows") + ", and nothing of this run was loaded. "
                + (isKnown ? "That run had " + earlier + " rows, and this one has " + rows + ". " : "")
                + "Use a new name for new rows, or give the option compare=false to keep the earlier rows. To replace "
                + "those, " + (lastOverwrite == null && (earlier > 0 || !isKnown)
                    ? "delete them from " + options.tableName() + ", " : "")
                + "free the name with `chxa retire " + name + "`, and run again");
        }
    }

    /**
     * A micro-batch that Spark computes again has the same input, even if it then gets other values. And a job that
     * appends what its table lacks has no rows at its rerun.
     */
    private boolean losesNothing(long rows) {
        return !batchTime.isEmpty() && batchTime.equals(lastBatchTime) || rows == 0 && lastOverwrite == null;
    }

    /** The fields that the checksum covers, out of this many. Null: the tasks need no checksum. */
    int[] steadyFields(int count) {
        if (fingerprint == null && !options.compare) {
            return null;
        }
        return steady == null ? IntStream.range(0, count).toArray() : steady.places;
    }

    String meta(long batch, String overwrite, long rows, long checksum) {
        String number = isStream || options.has("batch-id") ? ", \"batch\": " + batch : "";
        return "{\"table\": " + Json.quote(options.tableName()) + number
            + (overwrite == null ? "" : ", \"overwrite\": " + Json.quote(overwrite))
            + (isStream ? "" : ", \"rows\": " + rows)
            + (options.compare ? ", \"row_hashes\": " + Json.quote(Long.toHexString(checksum)) : "") + "}";
    }
}

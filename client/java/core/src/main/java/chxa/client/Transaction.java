// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * One transaction. The node that began it, its owner, has the staged rows.
 *
 * <p>Write, then {@link #commit}; or {@link #prepare} first, if something else must be decided together with these rows.
 */
public final class Transaction {
    private static final Duration DISCARD_DEADLINE = Duration.ofSeconds(5);
    private static final long IMPATIENT_WAIT_MS = 5_000;

    private final ChxaClient client;
    private final String id;
    private volatile String ownerUrl; // null: not known yet
    private final String options;
    private final AtomicLong answered = new AtomicLong();
    private volatile Duration idleTimeout; // null: not known

    Transaction(ChxaClient client, String id, String ownerUrl, String options) {
        this.client = client;
        this.id = id;
        this.ownerUrl = ownerUrl;
        this.options = options;
    }

    public String id() {
        return id;
    }

    /** Keep it beside the id: who has both asks the right node at once. If it is not known yet, this asks a node for it. */
    public String ownerUrl() throws ChxaException {
        if (ownerUrl == null) {
            ownerUrl = client.ownerUrl(client.request("GET", path(), null).send(null));
        }
        return ownerUrl;
    }

    /**
     * Asks the nodes to take over from an owner that is lost, or cannot write. That works only before the first write. The writes of
     * this class do it by themselves; call it when a write of another client has failed.
     *
     * @return whether it takes writes at {@link #ownerUrl} now, which may be the owner that it had
     */
    public boolean move() {
        return Away.moves(client, this, client.nodes.all(), false);
    }

    void movedTo(URI node) {
        ownerUrl = node.toString();
    }

    /** Opens a streaming write. The statement ends with its format: {@code INSERT INTO db.t (a, b) FORMAT RowBinary}. */
    public RowStream write(String insert) {
        return write(insert, Collections.emptyMap(), null);
    }

    /**
     * Opens a streaming write with parameters: {@code views}, {@code database}, or any setting of ClickHouse for this INSERT.
     *
     * @param encoding how the caller compresses the rows, such as {@code gzip}; null: not at all
     */
    public RowStream write(String insert, Map<String, String> parameters, String encoding) {
        return new RowStream(client, this, insert, parameters, encoding);
    }

    /** {@link #overwrite(String, String, String)} for a table without materialized views. */
    public void overwrite(String table, String partitions) throws IOException {
        overwrite(table, partitions, null);
    }

    /**
     * Makes the commit replace partitions of a table by all the transaction's rows for it, written before or after this call. It is a
     * write without rows. The user needs {@code ALTER DELETE}. The prepare or commit throws {@code EMPTY_RELOAD} if a named partition
     * has rows and gets none. To allow that, give a write the parameters {@code overwrite} and {@code allow_empty=1} instead.
     *
     * @param table as in a statement, such as {@code shop.orders}
     * @param partitions their ids with commas between them, {@code written} for those that get rows, or {@code all}
     * @param views what happens to the tables of its materialized views: {@code overwrite}, {@code apply} or {@code skip}
     */
    public void overwrite(String table, String partitions, String views) throws IOException {
        Map<String, String> parameters = views == null ? Map.of("overwrite", partitions) : Map.of("overwrite", partitions, "views", views);
        try (RowStream nothing = write("INSERT INTO " + table + " FORMAT TabSeparated", parameters, null)) {
            nothing.finish();
        }
    }

    /**
     * Counts writes that were answered, but not sent through this object. A prepare or a commit tells the node the sum, and a node that
     * has fewer answers {@code PARTS_LOST}. Count a repeated write once.
     */
    public void countWrites(long more) {
        answered.addAndGet(more);
    }

    /** Makes the rows durable. From this answer on they survive every crash, and no timer removes them. */
    public Json prepare() throws ChxaException {
        return post("prepare", null);
    }

    /**
     * Publishes the rows. Once it was prepared, repeat this until it returns, also after a restart: an exception never means that
     * nothing was committed, unless {@link ChxaException#isOutcomeKnown} says so.
     */
    public Json commit() throws ChxaException {
        return post("commit", null);
    }

    /** As {@link #commit()}. The listener hears the error of each attempt, such as BLOCKED, while the call goes on. */
    public Json commitReporting(Consumer<ChxaException> listener) throws ChxaException {
        return ChxaClient.parse(request("commit", null).reporting(listener).send(ownerUrl));
    }

    /**
     * Publishes the rows in one phase, together with something to remember, such as source offsets. {@link ChxaClient#sink} then has it
     * as the {@code meta} of the sink's {@code checkpoint}.
     *
     * @param meta any JSON value
     */
    public Json commit(String meta) throws ChxaException {
        return post("commit", "{\"meta\": " + meta + "}");
    }

    /** Removes the rows. A transaction that does not exist is no error. */
    public void rollback() throws ChxaException {
        try {
            post("rollback", null);
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.TXN_NOT_FOUND) {
                throw e;
            }
        }
    }

    /** Removes the record of a transaction that has ended. Its id may then be used again. */
    public void forget() throws ChxaException {
        try {
            client.call(ownerUrl, "DELETE", path(), null);
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.TXN_NOT_FOUND) {
                throw e;
            }
        }
    }

    /** The record, with its writes and parts. */
    public Json get() throws ChxaException {
        return client.call(ownerUrl, "GET", path(), null);
    }

    /**
     * Asks whether the rows of a committed load were deleted since: {@code kept}, {@code gone}, {@code unsure} or
     * {@code unstaged}, as in PROTOCOL.md. It changes nothing.
     *
     * @param repeats null if this is that load. Or the load's id, if this one is open and has the same writes
     */
    public String checkRows(String repeats) throws ChxaException {
        String body = repeats == null ? null : "{\"repeats\": " + Json.quote(repeats) + "}";
        try {
            return client.call(ownerUrl, "POST", path() + "/check-rows", body).text("rows");
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.TXN_NOT_FOUND) {
                throw e;
            }
            return repeats == null ? "kept" : "unsure"; // the record has expired
        }
    }

    /**
     * Throws {@code EMPTY_RELOAD} if an {@link #overwrite} would empty a partition that it names, or its whole table, as after a
     * failed export. The prepare or commit checks that too. Call it after the last write. It changes nothing.
     *
     * @param everyPartition whether {@code all} counts as naming each partition
     */
    public void checkReload(boolean everyPartition) throws ChxaException {
        client.call(ownerUrl, "POST", path() + "/check-reload", "{\"every_partition\": " + everyPartition + "}");
    }

    /** Repeats the begin, which starts the idle time anew. */
    public void keepAlive() throws ChxaException {
        HttpExchange.Answer answer = client.within(this).request("PUT", path(), options).send(ownerUrl);
        ChxaClient.parse(answer);
        begun(answer);
    }

    /** How long the owner keeps it without a request. Empty before a begin or a {@link #keepAlive}, and if the node does not say. */
    public Optional<Duration> idleTimeout() {
        return Optional.ofNullable(idleTimeout);
    }

    Transaction begun(HttpExchange.Answer answer) {
        String ms = answer.header("X-Chxa-Idle-Timeout-Ms");
        if (ms != null && ms.matches("[0-9]{1,15}")) {
            idleTimeout = Duration.ofMillis(Long.parseLong(ms));
        }
        return this;
    }

    /** Rolls back what was never prepared, if the node can do that now. Otherwise a time-out does it. */
    void discard(boolean forget) {
        Transaction hurried = new Transaction(client.impatient(DISCARD_DEADLINE), id, ownerUrl, options);
        try {
            hurried.rollback();
            if (forget) {
                hurried.forget();
            }
        } catch (ChxaException e) {
            ChxaClient.LOGGER.log(System.Logger.Level.INFO, "cannot roll back " + id + " now, a time-out will: " + e.getMessage());
        }
    }

    private Json post(String what, String body) throws ChxaException {
        Json answer = ChxaClient.parse(request(what, body).send(ownerUrl));
        if (what.equals("commit") && answer.get("repeats") != null) {
            ChxaClient.LOGGER.log(System.Logger.Level.WARNING,
                id + " has dropped writes whose rows were stored before: " + answer.object("repeats"));
        }
        return answer;
    }

    private Request request(String what, String body) {
        String wait = client.impatient ? "?wait_ms=" + Math.min(client.deadlineMs, IMPATIENT_WAIT_MS) : "";
        Request request = client.request("POST", path() + "/" + what + wait, body).ending(what.equals("rollback") ? null : this);
        if (answered.get() > 0) {
            request.withHeader("X-Chxa-Writes: " + answered.get());
        }
        return request;
    }

    String writePath(String writeId, String insert, Map<String, String> parameters) {
        StringBuilder target = new StringBuilder(path() + "/writes?write_id=" + writeId + "&query=" + encode(insert));
        parameters.forEach((name, value) -> target.append('&').append(encode(name)).append('=').append(encode(value)));
        return target.toString();
    }

    /** Of a write that stages nothing, even if it is relayed to the owner. */
    String probePath() {
        Json begun = Copies.parse(options);
        boolean hasSink = begun != null && begun.text("sink") != null;
        return writePath("probe", "INSERT INTO system.one FORMAT TSV",
            hasSink ? Map.of("sink", begun.text("sink"), "epoch", Long.toString(begun.number("epoch"))) : Map.of());
    }

    private static String encode(String text) {
        return URLEncoder.encode(text, StandardCharsets.UTF_8);
    }

    String path() {
        return "/v1/transactions/" + ChxaClient.segment(id);
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import javax.net.ssl.SSLContext;

/**
 * A client of one or several nodes of chxad.
 *
 * <p>Every request is idempotent, and is repeated until it has an answer, or until the deadline: after lost answers, and when the
 * node says that the same request may succeed later. Redirects to the node that owns a transaction are followed. If the owner is
 * dead or frozen, the request goes to the other nodes, and one of them stands in.
 *
 * <p>Thread-safe, and nothing to close: each request has a connection of its own.
 */
public final class ChxaClient {
    static final System.Logger LOGGER = System.getLogger("chxa.client");
    private static final long PAUSE_MS_MIN = 100;
    private static final long PAUSE_MS_MAX = 10_000;
    /** Whoever waits longer than this between two attempts wants to know why. */
    private static final long PAUSE_MS_QUIET = 500;
    /** Another node stands in for a dead owner after some seconds. So the pauses stay short for a while. */
    private static final long TAKEOVER_NANOS = TimeUnit.SECONDS.toNanos(30);
    private static final long TAKEOVER_PAUSE_MS = 1_000;
    private static final long CONNECT_MS = 3_000;
    private static final String QUERY_PATH = "/?wait_end_of_query=1&readonly=2";

    final Nodes nodes;
    private final Map<String, String> headers;
    private final Consumer<String> onRetry;
    private final SSLContext tls; // null: the JVM's
    private final InetSocketAddress proxy; // null: none
    final long deadlineMs;
    final boolean impatient;
    final int replayBytes;
    private final Copies copies;
    /** The requests are for this open transaction, and end when it is rolled back; null: they are not. */
    final Transaction within;

    private ChxaClient(Builder builder) {
        nodes = new Nodes(builder.urls, builder.writeMode);
        headers = new LinkedHashMap<>(builder.headers);
        onRetry = builder.onRetry;
        tls = builder.trustStore == null && builder.keyStore == null ? null
            : Stores.context(builder.trustStore, builder.trustStorePassword, builder.keyStore, builder.keyStorePassword);
        proxy = builder.proxy;
        deadlineMs = builder.deadlineMs;
        impatient = false;
        replayBytes = builder.replayBytes;
        copies = new Copies(builder.copies, builder.copiesMin);
        within = null;
    }

    private ChxaClient(ChxaClient other, long deadlineMs, boolean impatient, Transaction within) {
        nodes = other.nodes;
        headers = other.headers;
        onRetry = other.onRetry;
        tls = other.tls;
        proxy = other.proxy;
        this.deadlineMs = deadlineMs;
        this.impatient = impatient;
        replayBytes = other.replayBytes;
        copies = other.copies;
        this.within = within;
    }

    /** The same client for requests that only the owner of an open transaction can serve. */
    ChxaClient within(Transaction transaction) {
        return new ChxaClient(this, deadlineMs, impatient, transaction);
    }

    /** The same client with another deadline. */
    public ChxaClient withDeadline(Duration deadline) {
        return new ChxaClient(this, deadline.toMillis(), impatient, within);
    }

    /**
     * The same client for a thread that has other work: it does not wait for a node that is down, or whose ClickHouse is. If no other node
     * can serve a request, it fails with {@link ChxaException#isNodeDown}. A node that hangs costs five seconds, and is left out for the
     * next twenty. Other errors that pass are repeated until the deadline.
     */
    public ChxaClient impatient(Duration deadline) {
        return new ChxaClient(this, deadline.toMillis(), true, within);
    }

    /** A client with the usual options. The nodes' addresses, with commas between them: {@code http://a:8124,http://b:8124}. */
    public static ChxaClient connect(String urls) {
        return builder(urls).build();
    }

    public static Builder builder(String urls) {
        return new Builder(urls);
    }

    /** The options of a client. */
    public static final class Builder {
        private final String urls;
        private final Map<String, String> headers = new LinkedHashMap<>();
        private WriteMode writeMode = WriteMode.RANDOM;
        private long deadlineMs = 120_000;
        private int replayBytes = 16 << 20;
        private int copies;
        private int copiesMin;
        private Consumer<String> onRetry = text -> LOGGER.log(System.Logger.Level.WARNING, text);
        private String trustStore;
        private String trustStorePassword;
        private String keyStore;
        private String keyStorePassword;
        private InetSocketAddress proxy;

        private Builder(String urls) {
            this.urls = urls;
        }

        /** Which node begins the next transaction. The default is {@link WriteMode#RANDOM}. */
        public Builder writeMode(WriteMode mode) {
            writeMode = mode;
            return this;
        }

        /** How long a request is repeated before it fails. The default is 2 minutes. */
        public Builder deadline(Duration deadline) {
            deadlineMs = deadline.toMillis();
            return this;
        }

        /** A write of up to this length is kept in memory, to be sent again after a lost connection. The default is 16 MiB. */
        public Builder replayBytes(int bytes) {
            replayBytes = bytes;
            return this;
        }

        /**
         * With 2, the prepared rows of each transaction are also on a second machine, and outlive the owner's. The default is 0: the
         * node's setting. A begin whose options name {@code copies} keeps its own.
         */
        public Builder copies(int count) {
            copies = count;
            return this;
        }

        /** With 1, a prepare goes on with one copy while there is no second node. The default is 0: the node's setting. */
        public Builder copiesMin(int count) {
            copiesMin = count;
            return this;
        }

        /** Hears why a request has not succeeded for a second, and is still repeated. The default writes a warning into the JDK's log. */
        public Builder onRetry(Consumer<String> log) {
            onRetry = log;
            return this;
        }

        /** The ClickHouse user whose requests these are. Without one it is ClickHouse's {@code default}. A null password is none. */
        public Builder user(String name, String password) {
            if (password == null) {
                return user(name, "");
            }
            if (name.contains(":")) { // which would end the name in Basic authentication
                if ((name + password).chars().anyMatch(Character::isISOControl)) {
                    throw new IllegalArgumentException("a user with a colon in the name needs a password without control characters");
                }
                headers.put("X-ClickHouse-User", name);
                headers.put("X-ClickHouse-Key", password);
                return this;
            }
            byte[] pair = (name + ":" + password).getBytes(StandardCharsets.UTF_8);
            return header("Authorization", "Basic " + Base64.getEncoder().encodeToString(pair));
        }

        /** Sends this header with every request. */
        public Builder header(String name, String value) {
            if (!(name + value).matches("[ -~]*")) {
                throw new IllegalArgumentException("a header has only printable ASCII characters: " + name);
            }
            headers.put(name, value);
            return this;
        }

        /** Trusts the CAs in this file instead of the JVM's: PEM, PKCS #12 or JKS. The password may be null. */
        public Builder trustStore(String path, String password) {
            trustStore = path;
            trustStorePassword = password;
            return this;
        }

        /** Shows the certificate in this file to nodes that require one: PKCS #12 or JKS. */
        public Builder keyStore(String path, String password) {
            keyStore = path;
            keyStorePassword = password;
            return this;
        }

        /** Reaches the nodes through an HTTP proxy. */
        public Builder proxy(String host, int port) {
            proxy = InetSocketAddress.createUnresolved(host, port);
            return this;
        }

        /** @throws IllegalArgumentException if an address, a store or the copies cannot be used */
        public ChxaClient build() {
            return new ChxaClient(this);
        }
    }

    // ---- transactions ----

    /** Begins a transaction. The id has 1-280 characters of {@code A-Z a-z 0-9 . _ : -} and must never have been used before. */
    public Transaction begin(String id) throws ChxaException {
        return begin(id, "{}");
    }

    /**
     * Begins a transaction with options: a JSON object as {@code Begin} in proto/openapi.yaml, such as
     * {@code {"sink": "job.3", "epoch": 7}}.
     */
    public Transaction begin(String id, String options) throws ChxaException {
        return beginAt(null, id, options);
    }

    /** This node is asked first; null: by the write mode. */
    Transaction beginAt(String node, String id, String options) throws ChxaException {
        HttpExchange.Answer answer = sendBegin(node, id, options, false);
        return new Transaction(this, id, ownerUrl(answer), options).begun(answer);
    }

    /** Begins a transaction whose record chxad may remove soon after its end, and returns the address of its owner. */
    String beginReleased(String id, String options) throws ChxaException {
        return ownerUrl(sendBegin(null, id, options, true));
    }

    private HttpExchange.Answer sendBegin(String node, String id, String options, boolean releases) throws ChxaException {
        String all = copies.addTo(options);
        Request request = request("PUT", "/v1/transactions/" + segment(id), all).asBegin();
        HttpExchange.Answer answer = (releases ? request.withHeader("X-Chxa-Retention: checkpoint") : request).send(node);
        Copies.require(all, answer);
        return answer;
    }

    /** A transaction that was begun before, perhaps by another process. Sends nothing. The address of its owner may be null. */
    public Transaction transaction(String id, String ownerUrl) {
        return new Transaction(this, id, leavesTls(ownerUrl) ? null : ownerUrl, null);
    }

    /** The owner that the answer to a begin or a GET names. If that would leave TLS, it is where the answer is from. */
    String ownerUrl(HttpExchange.Answer answer) throws ChxaException {
        String url = parse(answer).text("owner_url");
        if (url == null || leavesTls(url)) {
            return answer.node.toString();
        }
        if (answer.status == 201) {
            nodes.alias(answer.node, URI.create(url));
        }
        return url;
    }

    /** A node behind a TLS proxy may give out its own plain address. If all of ours have https, no password and no row may go there. */
    private boolean leavesTls(String url) {
        return url != null && !url.startsWith("https:") && nodes.all().stream().allMatch(node -> node.getScheme().equals("https"));
    }

    /**
     * Transactions of all nodes, without their writes.
     *
     * @param filter as in {@code GET /v1/transactions}, such as {@code in_doubt=1} or {@code sink=job.3&unfinished=1}
     */
    public List<Json> list(String filter) throws ChxaException {
        return pages("transactions", filter);
    }

    /** Everything in a list, page by page. */
    private List<Json> pages(String what, String filter) throws ChxaException {
        List<Json> found = new ArrayList<>();
        for (String page = ""; page != null;) {
            Json answer = call(null, "GET", "/v1/" + what + "?" + filter + page, null);
            found.addAll(answer.objects(what));
            page = answer.text("next") == null ? null : "&page=" + URLEncoder.encode(answer.text("next"), StandardCharsets.UTF_8);
        }
        return found;
    }

    // ---- sinks ----

    /** A sink's epoch, what it committed last, and its open transactions. */
    public Json sink(String name) throws ChxaException {
        return call(null, "GET", "/v1/sinks/" + segment(name), null);
    }

    /** The sinks whose names begin with the prefix, each as in {@link #sink}, but without its open transactions. */
    public List<Json> sinks(String prefix) throws ChxaException {
        return pages("sinks", "limit=1000&prefix=" + prefix);
    }

    /**
     * Forgets a sink that is no longer used. Fails with WRONG_STATE if it has open transactions.
     *
     * <p>What it committed last is lost. Stop its writers first.
     */
    public void forgetSink(String name) throws ChxaException {
        call(null, "DELETE", "/v1/sinks/" + segment(name), null);
    }

    /**
     * Takes a sink over: fences its writers of older epochs, commits what {@code commit} lists, and rolls back what
     * {@code rollback} lists, or everything else from older epochs if that is null.
     *
     * <p>A node ends its own transactions, and stands in for dead owners. Others are in the answer with the error {@code NOT_OWNER}: end them with
     * {@link #transaction}. Later commits wait for an earlier one, so repeat this call until the answer is {@code complete}.
     *
     * @return {@code SinkRecovered} in proto/openapi.yaml
     */
    public Json recover(String name, long epoch, Collection<String> commit, Collection<String> rollback) throws ChxaException {
        String body = "{\"epoch\": " + epoch + ", \"commit\": " + array(commit)
            + (rollback == null ? "" : ", \"rollback\": " + array(rollback)) + "}";
        return call(null, "POST", "/v1/sinks/" + segment(name) + "/recover", body);
    }

    /**
     * Takes a new epoch of a sink. Its older writers are refused from then on: they can begin, write and prepare nothing, and commit
     * only what is prepared. Ends none of its transactions.
     */
    public long fence(String name) throws ChxaException {
        for (;;) {
            // Not just the next one: two who start at once read the same epoch, and only one of them may go on.
            long next = sink(name).number("epoch") + 1 + ThreadLocalRandom.current().nextInt(1 << 20);
            try {
                recover(name, next, Collections.emptyList(), Collections.emptyList());
                return next;
            } catch (ChxaException e) {
                if (e.code() != ErrorCode.FENCED) {
                    throw e;
                }
                // Another instance was faster: behind it, then.
            }
        }
    }

    private static String array(Collection<String> ids) {
        return ids.stream().map(Json::quote).collect(Collectors.joining(", ", "[", "]"));
    }

    // ---- nodes ----

    /**
     * Fails with INVALID_REQUEST if the nodes do not share one store. A sink would find another offset at each of them, and fence nobody.
     * Nodes that do not answer now are left out.
     */
    public void requireOneCluster() throws ChxaException {
        if (nodes.all().size() == 1) {
            return;
        }
        URI first = null;
        Set<String> known = new HashSet<>();
        for (Map.Entry<URI, String> answer : askEach("GET", "/v1/nodes", null).entrySet()) {
            Set<String> members = Json.parse(answer.getValue()).objects("nodes").stream()
                .map(node -> node.text("node") + " " + node.text("url")).collect(Collectors.toSet());
            if (first != null && Collections.disjoint(known, members)) {
                throw new ChxaException(ErrorCode.INVALID_REQUEST, first + " and " + answer.getKey() + " do not share a store, so rows would "
                    + "double. Give both nodes the same ZooKeeper, or use only one address", null, null);
            }
            first = first == null ? answer.getKey() : first;
            known.addAll(members);
        }
    }

    /** As {@link #query}, at the ClickHouse of each node. Nodes that do not answer now are left out. */
    public Map<URI, String> queryEach(String statement) throws ChxaException {
        return askEach("POST", QUERY_PATH, statement);
    }

    Map<URI, String> askEach(String method, String path, String body) throws ChxaException {
        ChxaClient hurried = impatient(Duration.ofSeconds(1));
        Map<URI, String> answers = new LinkedHashMap<>();
        for (URI node : nodes.all()) {
            try {
                answers.put(node, hurried.request(method, path, body).sendTo(node).body);
            } catch (ChxaException e) {
                if (!e.isRetryable() && e.code() != ErrorCode.TARGET_NOT_FOUND) {
                    throw e;
                }
            }
        }
        return answers;
    }

    // ---- ClickHouse ----

    /**
     * Reads from ClickHouse, by a statement such as {@code DESCRIBE TABLE t FORMAT JSON}, and returns its answer.
     *
     * <p>It is outside every transaction, and runs as the same user. It cannot change anything, for it is repeated when an answer is lost.
     */
    public String query(String statement) throws ChxaException {
        return query(null, statement).body;
    }

    /**
     * Runs a statement that may change something, outside every transaction. It is repeated when an answer is lost, so
     * it must do no harm the second time, like {@code ADD COLUMN IF NOT EXISTS}.
     */
    public void execute(String statement, Map<String, String> settings) throws ChxaException {
        StringBuilder path = new StringBuilder("/?wait_end_of_query=1");
        settings.forEach((name, value) -> path.append('&').append(segment(name)).append('=').append(segment(value)));
        request("POST", path.toString(), statement).send(null);
    }

    /** At this node; null: at any. */
    HttpExchange.Answer query(String node, String statement) throws ChxaException {
        Request request = queryRequest(statement);
        return node == null ? request.send(null) : request.sendTo(URI.create(node));
    }

    Request queryRequest(String statement) {
        return request("POST", QUERY_PATH, statement);
    }

    /** An id or a name as part of a path. A valid one stays as it is; chxad refuses the others, and says why. */
    static String segment(String name) {
        return URLEncoder.encode(name, StandardCharsets.UTF_8).replace("+", "%20").replace("%3A", ":");
    }

    /** The name of a database, a table or a column for a statement, in quotes. */
    public static String quote(String identifier) {
        return "`" + identifier.replace("\\", "\\\\").replace("`", "\\`") + "`";
    }

    // ---- requests ----

    Json call(String owner, String method, String path, String body) throws ChxaException {
        return parse(request(method, path, body).send(owner));
    }

    Request request(String method, String path, String body) {
        return new Request(this, method, path,
            body == null ? Request.Body.of() : Request.Body.of(ByteBuffer.wrap(body.getBytes(StandardCharsets.UTF_8))));
    }

    /** Connects, and remembers which nodes did not answer. */
    HttpExchange open(URI node, long silenceMs) throws IOException {
        try {
            return connect(node, CONNECT_MS, silenceMs);
        } catch (IOException e) {
            if (!Thread.currentThread().isInterrupted()) {
                nodes.markDown(node, e instanceof SocketTimeoutException);
            }
            throw e;
        }
    }

    HttpExchange connect(URI node, long connectMs, long silenceMs) throws IOException {
        return new HttpExchange(node, proxy, tls, connectMs, silenceMs);
    }

    /** The request line and the headers that every request has; one of a body's length must follow. */
    String head(URI node, String method, String target) {
        String origin = proxy != null && node.getScheme().equals("http") ? node.toString() : ""; // https goes through a tunnel
        StringBuilder head = new StringBuilder(method + " " + origin + target + " HTTP/1.1\r\nHost: " + node.getAuthority()
            + "\r\nConnection: close\r\nUser-Agent: chxa-java\r\n");
        headers.forEach((name, value) -> head.append(name).append(": ").append(value).append("\r\n"));
        return head.toString();
    }

    static Json parse(HttpExchange.Answer answer) throws ChxaException {
        try {
            return Json.parse(answer.body);
        } catch (IllegalArgumentException e) {
            throw new ChxaException(ErrorCode.BAD_ANSWER, "HTTP status " + answer.status + ", " + e.getMessage(), null, e);
        }
    }

    /** What an answer reports; null: a success. */
    static ChxaException failure(HttpExchange.Answer answer) throws ChxaException {
        ChxaException error = reported(answer);
        String seconds = error == null ? null : answer.header("Retry-After");
        return seconds == null || !seconds.matches("[0-9]{1,6}") ? error : error.withRetryAfter(Duration.ofSeconds(Long.parseLong(seconds)));
    }

    private static ChxaException reported(HttpExchange.Answer answer) throws ChxaException {
        if (answer.status == 202) {
            Json record = parse(answer);
            String reason = record.text("reason");
            return new ChxaException(ErrorCode.PENDING, "still " + record.text("state") + (reason == null ? "" : ": " + reason), record, null);
        }
        // Newer versions of ClickHouse take one of chxad's paths for the name of a table.
        if (answer.status == 404 && answer.body.contains("There is no table at the HTTP URL path")) {
            return foreign(answer);
        }
        // At "/", errors have ClickHouse's own form. 18.16 has no header for them.
        if (answer.header("X-ClickHouse-Exception-Code") != null || answer.status >= 300 && answer.body.startsWith("Code: ")) {
            String own = answer.header("X-Chxa-Error");
            return new ChxaException(own == null ? ErrorCode.CLICKHOUSE_REJECTED : ErrorCode.of(own), textOf(answer), null, null);
        }
        if (answer.status < 300) {
            return null;
        }
        Json record;
        try {
            record = Json.parse(answer.body);
        } catch (IllegalArgumentException e) {
            record = Json.EMPTY;
        }
        Json error = record.object("error");
        return error.isEmpty() ? foreign(answer)
            : new ChxaException(ErrorCode.of(error.text("code")), error.text("code") + ": " + error.text("message"), record, null);
    }

    /** For FORMAT JSON, ClickHouse wraps its error into an empty result. */
    private static String textOf(HttpExchange.Answer error) {
        String text = error.body.trim();
        try {
            String wrapped = text.startsWith("{") ? Json.parse(text).text("exception") : null;
            return wrapped == null ? text : wrapped;
        } catch (IllegalArgumentException e) {
            return text;
        }
    }

    /** An error from a proxy, or from another server. A proxy's 5xx says nothing about what happened behind it, and may pass. */
    private static ChxaException foreign(HttpExchange.Answer answer) {
        boolean mayPass = answer.status >= 500 && answer.status != 501 // ClickHouse's answer to a PUT
            || answer.status == 408 || answer.status == 429;
        String advice = answer.status == 413 ? ". A proxy in front of chxad limits the size of a body: raise that limit"
            : answer.status == 504 ? ". A proxy in front of chxad did not wait for the answer: raise its time-out"
            : mayPass ? "" : ". Check the address: it must be chxad's, not ClickHouse's";
        return new ChxaException(mayPass ? ErrorCode.LOST : ErrorCode.BAD_ANSWER,
            answer.node + " answered HTTP " + answer.status + ", but not as chxad does: " + answer.body.strip().lines().findFirst().orElse("")
                + advice, null, null);
    }

    /** Until when a request is repeated, and how long to wait in between. */
    static final class Retries {
        private final ChxaClient client;
        private final long end;
        private long pauseMs = PAUSE_MS_MIN;
        private boolean maybeDone;
        private Long awaySince; // null: no takeover is expected
        private boolean hasTold;

        Retries(ChxaClient client) {
            this.client = client;
            end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(client.deadlineMs);
        }

        /** A node is down, and another one may stand in for it soon. */
        void expectTakeover() {
            awaySince = awaySince == null ? System.nanoTime() : awaySince;
        }

        /** For an attempt that another one follows. */
        void note(ChxaException error) {
            maybeDone |= !error.isOutcomeKnown();
        }

        /** Returns when it is time for the next attempt; throws the error if there is none. */
        void after(ChxaException error, boolean atOnce) throws ChxaException {
            boolean interrupted = Thread.currentThread().isInterrupted();
            long leftMs = TimeUnit.NANOSECONDS.toMillis(end - System.nanoTime());
            if (!error.isRetryable() || leftMs <= 0 || interrupted) {
                throw last(error);
            }
            note(error);
            if (atOnce) {
                return;
            }
            long askedMs = error.retryAfter().toMillis();
            if (error.code() == ErrorCode.OWNER_UNAVAILABLE || error.code() == ErrorCode.MEMBER_UNAVAILABLE) {
                expectTakeover();
            }
            boolean hurries = awaySince != null && System.nanoTime() - awaySince < TAKEOVER_NANOS;
            pauseMs = hurries ? Math.min(pauseMs, TAKEOVER_PAUSE_MS) : pauseMs;
            if (Math.max(pauseMs, askedMs) > PAUSE_MS_QUIET && !(hurries && hasTold)) {
                hasTold = true;
                client.onRetry.accept("retrying for " + (leftMs / 1000 + 1) + " s more: " + error.getMessage());
            }
            try {
                Thread.sleep(Math.min(leftMs, Math.max(askedMs, pauseMs / 2) + ThreadLocalRandom.current().nextLong(pauseMs)));
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw last(error);
            }
            pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX);
        }

        /** The error of the last attempt, with what the earlier ones have left open. */
        ChxaException last(ChxaException error) {
            return maybeDone ? error.afterUnknownOutcome() : error;
        }
    }
}

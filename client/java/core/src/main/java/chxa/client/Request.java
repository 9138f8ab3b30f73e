// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.io.OutputStream;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.function.Consumer;

/**
 * One request whose body is in memory, repeated until it has an answer that is no error.
 *
 * <p>A node that works may take minutes to answer, and so may one that hangs. Where somebody else could use the time,
 * the request tells them apart: every two seconds without progress it sends a ping through the node to its ClickHouse.
 * A patient request waits for an owner's ClickHouse, but not for a frozen owner: see {@link Away}.
 */
final class Request {
    /** Longer than chxad's default wait_ms. */
    private static final long SILENCE_MS = 60_000;
    private static final long PING_MS = 3_000;
    private static final int REDIRECTS_MAX = 3;
    /** The JDK copies all that a write is given, however little the socket takes. */
    private static final int SLICE_BYTES = 128 << 10;

    private final ChxaClient client;
    private final String method;
    private final String path;
    private final Body body;
    private long silenceMs = SILENCE_MS;
    private String headers = "";
    private URI node; // of the current attempt
    private boolean sent; // the current attempt may have arrived
    private boolean staysAtNode;
    private boolean begins;
    private Transaction ending; // null: it is no prepare and no commit
    private Consumer<ChxaException> onError = error -> { };
    private int attempts;
    private int moves;

    /** Bytes that can be written any number of times. */
    interface Body {
        long length();

        void writeTo(OutputStream out) throws IOException;

        static Body of(ByteBuffer... parts) {
            return new Body() {
                @Override
                public long length() {
                    return Arrays.stream(parts).mapToLong(ByteBuffer::remaining).sum();
                }

                @Override
                public void writeTo(OutputStream out) throws IOException {
                    for (ByteBuffer part : parts) {
                        out.write(part.array(), part.position(), part.remaining());
                    }
                }
            };
        }
    }

    Request(ChxaClient client, String method, String path, Body body) {
        this.client = client;
        this.method = method;
        this.path = path;
        this.body = body;
    }

    /** The body is rows, and the answer takes as long as ClickHouse does. */
    Request withRows(boolean gzip) {
        silenceMs = RowStream.SILENCE_MS;
        return gzip ? withHeader("Content-Encoding: gzip") : this;
    }

    Request withHeader(String line) {
        headers += line + "\r\n";
        return this;
    }

    /** A node that cannot write may send it elsewhere, until all others have done so. */
    Request asBegin() {
        begins = true;
        return this;
    }

    /** If this transaction is not prepared yet, it does not wait for an owner without ClickHouse. */
    Request ending(Transaction transaction) {
        ending = transaction;
        return this;
    }

    /** The listener hears the error of each attempt. */
    Request reporting(Consumer<ChxaException> listener) {
        onError = listener;
        return this;
    }

    /** How often it was sent again. */
    int replays() {
        return attempts - 1;
    }

    /** The owner, if it is known, is asked first; then the other nodes, which redirect to where the owner is now. */
    HttpExchange.Answer send(String owner) throws ChxaException {
        List<URI> order = client.nodes.order(owner, method.equals("PUT"));
        return send(order, client.impatient || owner == null && order.size() > 1);
    }

    /** No other node is asked, unless the client's open transaction moves there. */
    HttpExchange.Answer sendTo(URI only) throws ChxaException {
        staysAtNode = true;
        return send(List.of(only), client.impatient);
    }

    private HttpExchange.Answer send(List<URI> first, boolean pings) throws ChxaException {
        List<URI> order = first;
        ChxaClient.Retries retries = new ChxaClient.Retries(client);
        while (true) {
            int turn = attempts++ % order.size();
            node = order.get(turn);
            ChxaException error;
            try {
                return attempt(pings);
            } catch (ChxaException e) {
                error = isAboutClickHouse(e) && !e.isNodeDown() && (pings || client.nodes.all().size() > 1)
                    ? diagnose(e)
                    : e;
            }
            onError.accept(error);
            if (error.lacksTable() && attempts < order.size()) {
                continue; // a new server has no tables yet
            }
            if (followsMove(error)) {
                retries.note(error);
                order = List.of(URI.create(client.within.ownerUrl()));
                continue;
            }
            if (ending != null && error.lacksClickHouse()) {
                Away.moves(client, ending, client.nodes.all(), true);
            }
            boolean hasOther = turn < order.size() - 1;
            if (error.isNodeDown() && client.impatient && !hasOther) {
                throw retries.last(error);
            }
            if (error.isNodeDown() && knowsAnother()) {
                retries.expectTakeover();
                if (client.within != null && !client.impatient) {
                    Away.requireOpen(client, client.within, node);
                }
            }
            // Another node may serve at once what this one cannot.
            retries.after(error, error.isNodeDown() && hasOther);
        }
    }

    private boolean followsMove(ChxaException error) {
        boolean hasMoved = staysAtNode && client.within != null && moves < client.nodes.all().size()
            && Away.moves(client, client.within, node, error);
        moves += hasMoved ? 1 : 0;
        return hasMoved;
    }

    private String failOverHeader() {
        int nodes = client.nodes.all().size();
        return begins && nodes > 1 ? "X-Chxa-Fail-Over: " + (attempts < nodes ? "next" : "last") + "\r\n" : "";
    }

    private HttpExchange.Answer attempt(boolean pings) throws ChxaException {
        String target = path;
        try {
            for (int redirects = 0;; redirects++) {
                HttpExchange.Answer answer = exchange(target, pings);
                if (answer.status != 307 || redirects == REDIRECTS_MAX) {
                    ChxaException error = ChxaClient.failure(answer);
                    if (error != null) {
                        throw error;
                    }
                    return answer;
                }
                URI location = URI.create(answer.header("Location"));
                if (node.getScheme().equals("https") && !location.getScheme().equals("https")) {
                    throw new IOException(
                        "redirected from https to " + location + ": set that node's advertise to https");
                }
                node = URI.create(location.getScheme() + "://" + location.getAuthority());
                target = location.getRawPath() + (location.getRawQuery() == null ? "" : "?" + location.getRawQuery());
            }
        } catch (ChxaException e) {
            throw e;
        } catch (IOException e) {
            // Without the parameters of a write: they are long, and its caller names the statement.
            String what = method + " " + node
                + (path.contains("/writes?") ? path.substring(0, path.indexOf('?')) : path);
            ChxaException error = new ChxaException(sent ? ErrorCode.LOST : ErrorCode.UNREACHABLE,
                what + ": " + e.getMessage(), null, e);
            throw !sent || e instanceof SocketTimeoutException ? error.ofNodeDown() : error;
        }
    }

    private HttpExchange.Answer exchange(String target, boolean pings) throws IOException {
        sent = false;
        if (client.impatient && client.nodes.isSilent(node)) {
            throw new IOException("left out, for it did not answer a moment ago");
        }
        if (knowsAnother() && Away.isStillSilent(client, node)) {
            client.nodes.markDown(node, false);
            throw new IOException("no answer to a ping");
        }
        try (HttpExchange exchange = client.open(node, silenceMs)) {
            sent = true;
            if (pings) {
                exchange.whileSilent(this::requireAlive);
            } else if (knowsAnother()) {
                exchange.whileSilent(this::requireAwake);
            }
            exchange.send(client.head(node, method, target) + headers + failOverHeader()
                + "Content-Length: " + body.length() + "\r\n\r\n");
            sendBody(exchange);
            return exchange.answer();
        }
    }

    /** Stops early if the node answers: it has seen enough. */
    private void sendBody(HttpExchange exchange) throws IOException {
        body.writeTo(new OutputStream() {
            private boolean isAnswered;

            @Override
            public void write(int b) throws IOException {
                write(new byte[] {(byte) b}, 0, 1);
            }

            @Override
            public void write(byte[] bytes, int offset, int length) throws IOException {
                for (int at = 0; at < length && !isAnswered; at += SLICE_BYTES) {
                    isAnswered = exchange.send(ByteBuffer.wrap(bytes, offset + at, Math.min(length - at, SLICE_BYTES)));
                }
            }
        });
    }

    private static boolean isAboutClickHouse(ChxaException error) {
        return List.of(ErrorCode.CLICKHOUSE_UNAVAILABLE, ErrorCode.CLICKHOUSE_UNKNOWN, ErrorCode.NOT_READY)
            .contains(error.code());
    }

    /** A ClickHouse that is overloaded gets the same error as one that is dead, but answers a ping. */
    private ChxaException diagnose(ChxaException error) {
        try {
            if (error.code() != ErrorCode.NOT_READY && ping()) {
                return error;
            }
            client.nodes.markDown(node, false);
        } catch (IOException e) {
            client.nodes.markDown(node, e instanceof SocketTimeoutException);
        }
        return error.ofNodeDown();
    }

    private boolean knowsAnother() {
        return !client.nodes.besides(node).isEmpty();
    }

    /** A request that can go nowhere else waits until its transaction is rolled back. */
    private void requireAwake() throws IOException {
        if (!Away.isSilent(client, node)) {
            return;
        }
        if (!staysAtNode) {
            throw new SocketTimeoutException("no answer, and none to a ping");
        }
        if (client.within != null) {
            Away.requireOwner(client, client.within, node);
        }
    }

    private void requireAlive() throws IOException {
        String why;
        try {
            if (ping()) {
                return;
            }
            why = "its ClickHouse is down";
        } catch (IOException e) {
            why = "a ping through it fails, too: " + e.getMessage();
        }
        client.nodes.markDown(node, true);
        throw new SocketTimeoutException("the node does not answer, and " + why);
    }

    /** False: the node says that its ClickHouse does not answer. */
    private boolean ping() throws IOException {
        try (HttpExchange exchange = client.open(node, PING_MS)) {
            exchange.send(client.head(node, "GET", "/ping") + "Content-Length: 0\r\n\r\n");
            ChxaException error = ChxaClient.failure(exchange.answer());
            return error == null || !isAboutClickHouse(error) && error.code() != ErrorCode.LOST;
        }
    }
}

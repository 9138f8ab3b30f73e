// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.net.StandardSocketOptions;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.channels.ByteChannel;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import javax.net.ssl.SSLContext;

/**
 * One HTTP/1.1 request with its answer, on a connection of its own.
 *
 * <p>Neither of the JDK's clients does what an upload of rows needs: take them as they come, without a thread; notice the node's
 * answer while rows are still being sent, for it has ClickHouse's reason; and end at once when the thread is interrupted.
 *
 * <p>Use by one thread. Every method that waits gives up after {@code silenceMs} without progress.
 */
final class HttpExchange implements Closeable {
    private static final int ANSWER_BYTES_MAX = 64 << 20;
    private static final long WATCH_MS = 2_000;

    private final URI node;
    private final SocketChannel channel;
    private TlsChannel tls; // null: plain HTTP
    private final Selector selector;
    private final SelectionKey key;
    private final long silenceMs;
    private final ByteBuffer arriving = ByteBuffer.allocate(16 << 10);
    private final ByteArrayOutputStream answer = new ByteArrayOutputStream();
    private boolean ended; // the node has closed its side
    private boolean cut; // and not in good order
    private Watch watch; // null: none

    /** Hears that the node has been silent for another two seconds, and throws to give up on it. */
    interface Watch {
        void silent() throws IOException;
    }

    /** A complete answer. */
    static final class Answer {
        final URI node;
        final int status;
        final String head;
        final String body;

        Answer(URI node, int status, String head, String body) {
            this.node = node;
            this.status = status;
            this.head = head;
            this.body = body;
        }

        /** A header's value; null if there is none. */
        String header(String name) {
            for (String line : head.split("\r\n")) {
                int colon = line.indexOf(':');
                if (colon > 0 && line.substring(0, colon).equalsIgnoreCase(name)) {
                    return line.substring(colon + 1).trim();
                }
            }
            return null;
        }
    }

    /** Connects. If this throws, nothing was sent. The proxy and the context may be null. */
    HttpExchange(URI node, InetSocketAddress proxy, SSLContext context, long connectMs, long silenceMs) throws IOException {
        this.node = node;
        this.silenceMs = silenceMs;
        selector = Selector.open();
        channel = SocketChannel.open();
        try {
            channel.configureBlocking(false);
            channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
            key = channel.register(selector, SelectionKey.OP_CONNECT);
            boolean secure = node.getScheme().equals("https");
            int port = node.getPort() >= 0 ? node.getPort() : secure ? 443 : 80;
            InetSocketAddress address = proxy == null ? new InetSocketAddress(node.getHost(), port)
                : new InetSocketAddress(proxy.getHostString(), proxy.getPort());
            if (address.isUnresolved()) {
                throw new IOException("unknown host " + address.getHostString());
            }
            if (!channel.connect(address)) {
                await(SelectionKey.OP_CONNECT, connectMs);
                channel.finishConnect();
            }
            if (secure && proxy != null) {
                tunnel(node.getHost() + ":" + port, connectMs);
            }
            tls = secure ? new TlsChannel(channel, context, node.getHost(), port) : null;
            while (secure && !tls.shakeHands()) {
                await(tls.isSending() ? SelectionKey.OP_WRITE : SelectionKey.OP_READ, connectMs);
            }
        } catch (IOException | RuntimeException e) {
            close();
            throw e;
        }
    }

    private void tunnel(String authority, long timeoutMs) throws IOException {
        send("CONNECT " + authority + " HTTP/1.1\r\nHost: " + authority + "\r\n\r\n");
        while (!(receive() && answer.toString(StandardCharsets.ISO_8859_1).contains("\r\n\r\n")) && !ended) {
            await(SelectionKey.OP_READ, timeoutMs);
        }
        String status = answer.toString(StandardCharsets.ISO_8859_1).lines().findFirst().orElse("");
        if (!status.matches("HTTP/1[.]. 2.*")) {
            throw new IOException("the proxy refuses a tunnel: " + status);
        }
        answer.reset();
    }

    void whileSilent(Watch watch) {
        this.watch = watch;
    }

    private void await(int operations, long timeoutMs) throws IOException {
        key.interestOps(operations);
        for (long leftMs = timeoutMs; leftMs > 0;) {
            long sliceMs = watch == null ? leftMs : Math.min(leftMs, WATCH_MS);
            int ready = selector.select(sliceMs);
            selector.selectedKeys().clear();
            if (Thread.currentThread().isInterrupted()) {
                throw new InterruptedIOException("interrupted");
            }
            if (ready > 0) {
                return;
            }
            if (watch != null) {
                watch.silent();
            }
            leftMs -= sliceMs;
        }
        throw new SocketTimeoutException("no progress for " + timeoutMs + " ms");
    }

    /** Sends all of it, or as much as the node takes before it answers. True: the answer has begun, and nothing more is wanted. */
    boolean send(ByteBuffer bytes) throws IOException {
        ByteChannel to = tls == null ? channel : tls;
        while (bytes.hasRemaining() || tls != null && tls.isSending()) {
            if (receive()) {
                return true;
            }
            if (to.write(bytes) == 0) {
                await(SelectionKey.OP_WRITE | SelectionKey.OP_READ, silenceMs);
            }
        }
        return false;
    }

    void send(String head) throws IOException {
        send(ByteBuffer.wrap(head.getBytes(StandardCharsets.UTF_8)));
    }

    /** Takes what has arrived, without waiting. True if there is anything of an answer. */
    private boolean receive() throws IOException {
        ByteChannel from = tls == null ? channel : tls;
        int n = 0;
        try {
            while ((n = from.read(arriving)) > 0) {
                answer.write(arriving.array(), 0, n);
                arriving.clear();
            }
        } catch (IOException e) {
            if (answer.size() == 0) {
                throw e;
            }
            n = -1; // a reset behind the answer, which may be whole if it says its length
            cut = true;
        }
        if (answer.size() > ANSWER_BYTES_MAX) {
            throw new IOException("the answer is too long");
        }
        ended = n < 0;
        if (ended && answer.size() == 0) {
            throw new EOFException("the node closed the connection without an answer");
        }
        return answer.size() > 0;
    }

    /** Waits for the whole answer. */
    Answer answer() throws IOException {
        for (;;) {
            Answer whole = receive() ? parse(answer.toByteArray()) : null;
            if (whole != null) {
                return whole;
            }
            if (ended) {
                throw new EOFException("the answer was cut short");
            }
            await(tls != null && tls.isSending() ? SelectionKey.OP_READ | SelectionKey.OP_WRITE : SelectionKey.OP_READ, silenceMs);
        }
    }

    /** Null: there is more to come. */
    private Answer parse(byte[] bytes) throws IOException {
        String text = new String(bytes, StandardCharsets.ISO_8859_1);
        int end = text.indexOf("\r\n\r\n");
        if (end < 0) {
            return null;
        }
        if (!text.startsWith("HTTP/1.") || !text.substring(9, 12).matches("[2-5][0-9][0-9]")) {
            throw new IOException("not an HTTP answer: " + text.substring(0, Math.min(end, 200)));
        }
        Answer head = new Answer(node, Integer.parseInt(text.substring(9, 12)), text.substring(0, end), "");
        String length = head.header("Content-Length");
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        int start = end + 4;
        boolean whole;
        if (length != null) {
            body.write(bytes, start, Math.min(bytes.length - start, Integer.parseInt(length)));
            whole = body.size() == Integer.parseInt(length);
        } else if ("chunked".equalsIgnoreCase(head.header("Transfer-Encoding"))) {
            whole = unchunk(bytes, text, start, body);
        } else {
            body.write(bytes, start, bytes.length - start);
            whole = ended && !cut;
        }
        return whole ? new Answer(node, head.status, head.head, new String(body.toByteArray(), StandardCharsets.UTF_8)) : null;
    }

    private static boolean unchunk(byte[] bytes, String text, int at, ByteArrayOutputStream body) {
        for (;;) {
            int line = text.indexOf("\r\n", at);
            if (line < 0) {
                return false;
            }
            int length = Integer.parseInt(text.substring(at, line).split(";")[0].trim(), 16);
            at = line + 2;
            if (length == 0) {
                return text.indexOf("\r\n", at) >= 0;
            }
            if (bytes.length < at + length + 2) {
                return false;
            }
            body.write(bytes, at, length);
            at += length + 2;
        }
    }

    /** Before the request was sent whole, this cuts it short: the node keeps nothing of it. */
    @Override
    public void close() {
        try {
            channel.close();
            selector.close();
        } catch (IOException ignored) {
            // Nothing depends on how it ends.
        }
    }
}

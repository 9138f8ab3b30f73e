// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.ByteChannel;
import java.nio.channels.SocketChannel;
import java.security.NoSuchAlgorithmException;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLParameters;

/**
 * TLS over a channel that does not block. Like the channel, it reads and writes as much as is possible at once, and nothing if it
 * would have to wait.
 *
 * <p>Whom it trusts, and which certificate it shows, is the context's. Without one it is the JVM's: {@code javax.net.ssl.trustStore},
 * {@code javax.net.ssl.keyStore}.
 */
final class TlsChannel implements ByteChannel {
    private static final ByteBuffer NOTHING = ByteBuffer.allocate(0);

    private final SocketChannel channel;
    private final SSLEngine engine;
    private final ByteBuffer arrived; // encrypted, up to its position
    private final ByteBuffer leaving; // encrypted, from its position on
    private final ByteBuffer plain; // decrypted, from its position on

    TlsChannel(SocketChannel channel, SSLContext context, String host, int port) throws IOException {
        this.channel = channel;
        try {
            engine = (context == null ? SSLContext.getDefault() : context).createSSLEngine(host, port);
        } catch (NoSuchAlgorithmException e) {
            throw new IOException("the JVM's trust store or key store cannot be used: " + e.getMessage(), e);
        }
        engine.setUseClientMode(true);
        SSLParameters parameters = engine.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS"); // the certificate must name the host
        engine.setSSLParameters(parameters);
        arrived = ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
        leaving = ByteBuffer.allocate(engine.getSession().getPacketBufferSize()).limit(0);
        plain = ByteBuffer.allocate(engine.getSession().getApplicationBufferSize()).limit(0);
        engine.beginHandshake();
    }

    /** Goes on with the handshake. False: not over, wait until the channel is ready. */
    boolean shakeHands() throws IOException {
        while (engine.getHandshakeStatus() != HandshakeStatus.NOT_HANDSHAKING) {
            boolean moved = isSending() ? channel.write(leaving) > 0 : step();
            if (!moved) {
                return false;
            }
        }
        return !isSending() || channel.write(leaving) > 0 && !isSending();
    }

    /** Whether something is left to be sent, which the next write does. */
    boolean isSending() {
        return leaving.hasRemaining();
    }

    /** One step of a handshake, or of new keys. False: more must arrive. */
    private boolean step() throws IOException {
        switch (engine.getHandshakeStatus()) {
            case NEED_TASK:
                for (Runnable task; (task = engine.getDelegatedTask()) != null;) {
                    task.run();
                }
                return true;
            case NEED_WRAP:
                wrap(NOTHING);
                return true;
            default:
                return unwrap();
        }
    }

    private void wrap(ByteBuffer from) throws IOException {
        leaving.clear();
        try {
            engine.wrap(from, leaving);
        } finally {
            leaving.flip();
        }
    }

    /** Decrypts the next record, which may be one of TLS itself. False: it has not arrived. */
    private boolean unwrap() throws IOException {
        int n = channel.read(arrived);
        arrived.flip();
        plain.clear();
        SSLEngineResult result;
        try {
            result = engine.unwrap(arrived, plain);
        } finally {
            arrived.compact();
            plain.flip();
        }
        if (result.getStatus() == SSLEngineResult.Status.BUFFER_UNDERFLOW) {
            if (n < 0) {
                throw new EOFException("the node closed the connection without the end of TLS");
            }
            return n > 0;
        }
        return true;
    }

    @Override
    public int read(ByteBuffer to) throws IOException {
        while (!plain.hasRemaining()) {
            if (engine.isInboundDone()) {
                return -1;
            }
            if (isSending()) {
                channel.write(leaving);
            }
            boolean newKeys = engine.getHandshakeStatus() != HandshakeStatus.NOT_HANDSHAKING;
            if (newKeys && isSending() || !(newKeys ? step() : unwrap())) {
                return 0;
            }
        }
        int n = Math.min(plain.remaining(), to.remaining());
        to.put(plain.duplicate().limit(plain.position() + n));
        plain.position(plain.position() + n);
        return n;
    }

    /** Returns how many encrypted bytes were sent. */
    @Override
    public int write(ByteBuffer from) throws IOException {
        if (!isSending()) {
            wrap(from);
        }
        return channel.write(leaving);
    }

    @Override
    public boolean isOpen() {
        return channel.isOpen();
    }

    @Override
    public void close() throws IOException {
        channel.close();
    }
}

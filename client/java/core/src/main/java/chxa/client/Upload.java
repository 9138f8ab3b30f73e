// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.zip.Deflater;
import java.util.zip.GZIPOutputStream;

/** Rows of a batch as one write of a transaction. Its id makes it safe to repeat. */
final class Upload {
    private static final int GZIP_BYTES = 64 << 10;
    private static final int UNKNOWN_FORMAT = 73; // ClickHouse's code

    private final Batch<?> batch;
    private final int from;
    private final int to;
    private final boolean gzip;
    private String writeId = Long.toHexString(ThreadLocalRandom.current().nextLong());
    private Insert insert;
    private List<ByteBuffer> body;
    private int replays;

    /** The rows from one index to before the other. They have one format. */
    Upload(Batch<?> batch, int from, int to, boolean gzip) {
        this.batch = batch;
        this.from = from;
        this.to = to;
        this.gzip = gzip;
        encodeFor(batch.insertAt(from), batch.body(from, to));
    }

    /** Instead of a random id. */
    Upload named(String id) {
        writeId = id;
        return this;
    }

    private void encodeFor(Insert chosen, ByteBuffer rows) {
        List<ByteBuffer> parts = List.of(ByteBuffer.wrap(chosen.header()), rows);
        insert = chosen;
        body = gzip ? List.of(compress(parts)) : parts;
    }

    private static ByteBuffer compress(List<ByteBuffer> parts) {
        ByteArrayOutputStream packed = new ByteArrayOutputStream();
        try (GZIPOutputStream out = new FastGzip(packed)) {
            for (ByteBuffer part : parts) {
                out.write(part.array(), part.position(), part.remaining());
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return ByteBuffer.wrap(packed.toByteArray());
    }

    private static final class FastGzip extends GZIPOutputStream {
        FastGzip(ByteArrayOutputStream out) throws IOException {
            super(out, GZIP_BYTES);
            def.setLevel(Deflater.BEST_SPEED);
        }
    }

    /** Stages the rows, and returns {@code WriteOutcome} of proto/openapi.yaml. */
    Json send(ChxaClient client, Transaction transaction, Map<String, String> more) throws ChxaException {
        insert.requireReadable(client.within(transaction), transaction.ownerUrl());
        try {
            return sendOnce(client, transaction, more);
        } catch (ChxaException e) {
            if (e.clickHouseCode() != UNKNOWN_FORMAT || insert.header().length == 0 && !insert.mayBecomeJson()) {
                throw e;
            }
            // This node's ClickHouse is older than the one that described the table.
            if (insert.mayBecomeJson()) {
                encodeFor(insert.asJson(), batch.asJson(from, to).body(0, to - from));
            } else {
                encodeFor(insert.withoutHeader(), batch.body(from, to));
            }
            return sendOnce(client, transaction, more);
        }
    }

    private Json sendOnce(ChxaClient client, Transaction transaction, Map<String, String> more) throws ChxaException {
        Map<String, String> parameters = new LinkedHashMap<>(insert.parameters());
        parameters.putAll(more);
        String target = transaction.writePath(writeId, insert.toString(), parameters);
        Request request = new Request(client.within(transaction), "POST", target, body).withRows(gzip);
        try {
            HttpExchange.Answer answer = request.sendTo(URI.create(transaction.ownerUrl()));
            client.nodes.markUp(answer.node);
            transaction.countWrites(1);
            return ChxaClient.parse(answer);
        } finally {
            replays += Math.max(0, request.replays());
        }
    }

    /** As it goes over the wire. */
    long bytes() {
        return body.stream().mapToLong(ByteBuffer::remaining).sum();
    }

    int replays() {
        return replays;
    }
}

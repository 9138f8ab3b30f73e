// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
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
    private Request.Body body;
    private boolean isBlock;
    private int replays;

    /** The rows from one index to before the other. They have one format. */
    Upload(Batch<?> batch, int from, int to, boolean gzip) {
        this(batch, from, to, gzip, batch.block(from, to));
    }

    /** @param block the same rows; null: they travel as they are */
    Upload(Batch<?> batch, int from, int to, boolean gzip, Block block) {
        this.batch = batch;
        this.from = from;
        this.to = to;
        this.gzip = gzip;
        isBlock = block != null;
        if (isBlock) {
            encodeFor(batch.insert().of(block), block);
        } else {
            encodeFor(batch.insertAt(from), batch.body(from, to));
        }
    }

    /** Instead of a random id. */
    Upload named(String id) {
        writeId = id;
        return this;
    }

    private void encodeFor(Insert chosen, ByteBuffer rows) {
        encodeFor(chosen, Request.Body.of(ByteBuffer.wrap(chosen.header()), rows));
    }

    private void encodeFor(Insert chosen, Request.Body plain) {
        insert = chosen;
        body = gzip ? Request.Body.of(compress(plain)) : plain;
    }

    private static ByteBuffer compress(Request.Body plain) {
        ByteArrayOutputStream packed = new ByteArrayOutputStream();
        try (GZIPOutputStream out = new FastGzip(packed)) {
            plain.writeTo(out);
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
        batch.insertAt(from).requireReadable(client.within(transaction), transaction.ownerUrl(), isBlock);
        if (!isBlock) {
            return sendRows(client, transaction, more);
        }
        try {
            return sendOnce(client, transaction, more);
        } catch (ChxaException e) {
            if (!mayBeAboutBlock(e)) {
                throw e;
            }
        }
        // The rows decide. ClickHouse's answer to them also names the bad one.
        isBlock = false;
        encodeFor(batch.insert(), batch.body(from, to));
        Json outcome = sendRows(client, transaction, more);
        batch.insert().stopBlocks(); // as for a user who may not change a block's setting
        return outcome;
    }

    /** An id counts as reused if an earlier run has sent the same write as rows. */
    private static boolean mayBeAboutBlock(ChxaException e) {
        return e.code() == ErrorCode.SETTING_REFUSED || e.code() == ErrorCode.WRITE_ID_REUSED
            || e.code() == ErrorCode.CLICKHOUSE_REJECTED && !e.isRetryable() && !e.isTooManyPartitions();
    }

    private Json sendRows(ChxaClient client, Transaction transaction, Map<String, String> more) throws ChxaException {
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
        return body.length();
    }

    int replays() {
        return replays;
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.Closeable;
import java.io.IOException;
import java.io.OutputStream;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.zip.GZIPOutputStream;

/**
 * Writes the transactions of one sink into one table, one after the other. Each begins with its first row, and is one streaming INSERT
 * as long as rows keep coming. That takes one of ClickHouse's connections for each writer, and a long INSERT cannot be repeated:
 * {@link BatchWriter} has neither limit.
 *
 * <p>Call {@link #tick} every ten seconds or so. chxad gives up on a write that gets no byte for a minute, and on a transaction that
 * gets no request for ten.
 *
 * <p>Use by one thread.
 */
public final class SinkWriter implements Closeable {
    private static final long KEEP_ALIVE_NANOS = Duration.ofMinutes(1).toNanos();
    private static final int GZIP_BYTES = 64 << 10;

    private final ChxaClient client;
    private final String sink;
    private final long epoch;
    private final String insert;
    private final Map<String, String> parameters;
    private final boolean gzip;

    private Transaction transaction; // null: no row since the last end
    private RowStream stream; // null: no INSERT is open
    private OutputStream out; // into the stream, perhaps compressed
    private long rows; // of the transaction
    private long streamRows;
    private boolean quiet; // no row since the last tick
    private long keptAlive;
    private long bytes;
    private long replays;

    /**
     * Sends nothing.
     *
     * @param epoch from {@link ChxaClient#fence}
     * @param insert as in {@link Transaction#write(String)}
     * @param parameters as in {@link Transaction#write(String, Map, String)}
     */
    public SinkWriter(ChxaClient client, String sink, long epoch, String insert, Map<String, String> parameters, boolean gzip) {
        this.client = client;
        this.sink = sink;
        this.epoch = epoch;
        this.insert = insert;
        this.parameters = new LinkedHashMap<>(parameters);
        // A newer instance ends our writes at once, and says so: FENCED, also when it has rolled the transaction back.
        this.parameters.put("sink", sink);
        this.parameters.put("epoch", Long.toString(epoch));
        this.gzip = gzip;
    }

    /**
     * Writes one row.
     *
     * @param label goes into the transaction's id, if this is its first row: {@code SINK:LABEL:EPOCH:RANDOM}
     */
    public void write(RowBinary row, String label) throws IOException {
        if (stream == null) {
            begin(label);
            stream = transaction.write(insert, parameters, gzip ? "gzip" : null);
            out = gzip ? new GZIPOutputStream(stream, GZIP_BYTES, true) : stream;
            streamRows = 0;
        }
        row.writeTo(out);
        streamRows++;
        rows++;
        quiet = false;
    }

    private void begin(String label) throws ChxaException {
        if (transaction == null) {
            String id = sink + ":" + label + ":" + epoch + ":" + Long.toHexString(ThreadLocalRandom.current().nextLong());
            transaction = client.begin(id, "{\"sink\": " + Json.quote(sink) + ", \"epoch\": " + epoch + "}");
            rows = 0;
        }
    }

    /** Ends the INSERT. The transaction stays open. */
    private void endStream() throws IOException {
        if (stream == null) {
            return;
        }
        if (gzip) {
            ((GZIPOutputStream) out).finish();
        }
        Json outcome = stream.finish();
        // Fewer are right: some engines merge rows within an INSERT.
        if (outcome.number("rows") > streamRows) {
            throw new IOException("ClickHouse found " + outcome.number("rows") + " rows where " + streamRows
                + " were written: the values do not fit the columns of " + insert);
        }
        bytes += stream.bytes();
        replays += stream.replays();
        stream = null;
        keptAlive = System.nanoTime();
    }

    /** Ends an INSERT that got no row since the last call; otherwise sends what is buffered. Keeps the transaction alive. */
    public void tick() throws IOException {
        if (stream != null && quiet) {
            endStream();
        } else if (stream != null) {
            out.flush();
        } else if (transaction != null && System.nanoTime() - keptAlive > KEEP_ALIVE_NANOS) {
            transaction.keepAlive();
            keptAlive = System.nanoTime();
        }
        quiet = true;
    }

    /** Stages all rows, and hands over the transaction, to be prepared or committed. Null if there was no row. */
    public Transaction end() throws IOException {
        endStream();
        Transaction ended = transaction;
        transaction = null;
        return ended;
    }

    /** How many rows the last transaction has. */
    public long rows() {
        return rows;
    }

    /** How many bytes were sent, over all transactions. */
    public long bytes() {
        return bytes;
    }

    /** How often an INSERT was sent again after a lost connection. */
    public long replays() {
        return replays;
    }

    /** Drops the rows since the last {@link #end}. If the node cannot be reached, a time-out drops them. */
    @Override
    public void close() {
        if (stream != null) {
            stream.close();
            stream = null;
        }
        if (transaction != null) {
            transaction.discard(false);
            transaction = null;
        }
    }
}

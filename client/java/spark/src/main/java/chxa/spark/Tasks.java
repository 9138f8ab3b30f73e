// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.Batch;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.NamedWrites;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.catalyst.expressions.XXH64;
import org.apache.spark.sql.connector.write.DataWriter;
import org.apache.spark.sql.connector.write.DataWriterFactory;
import org.apache.spark.sql.connector.write.WriterCommitMessage;
import org.apache.spark.sql.connector.write.streaming.StreamingDataWriterFactory;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;

/** The executors' side of a {@link Job}. An attempt keeps the rows of one write in memory, and no more. */
final class Tasks implements DataWriterFactory, StreamingDataWriterFactory {
    private static final long serialVersionUID = 1;
    /** A batch needs four bytes for each row besides the row's own. */
    private static final int WRITE_ROWS_MAX = 1 << 22;
    private static final int TOO_MANY_PARTS = 252; // ClickHouse's code, also for too many partitions in one INSERT

    private final Options options;
    private final StructType schema;
    private final Casts casts;
    private final String transactionId;
    private final String ownerUrl;
    private final HashMap<String, String> parameters;
    private final long lastBatch;
    private final int[] steadyFields; // those that the checksum covers; null: none is needed

    /** What an attempt reports to the driver. */
    static final class Written implements WriterCommitMessage {
        private static final long serialVersionUID = 1;

        final ArrayList<String> ids;
        final long rows; // also those of a replay
        final long checksum; // 0 without rows

        Written(List<String> ids, long rows, long checksum) {
            this.ids = new ArrayList<>(ids);
            this.rows = rows;
            this.checksum = checksum;
        }
    }

    Tasks(Options options, StructType schema, Casts casts, String transactionId, String ownerUrl,
        Map<String, String> parameters, long lastBatch, int[] steadyFields) {
        this.options = options;
        this.schema = schema;
        this.casts = casts;
        this.transactionId = transactionId;
        this.ownerUrl = ownerUrl;
        this.parameters = new HashMap<>(parameters);
        this.lastBatch = lastBatch;
        this.steadyFields = steadyFields;
    }

    /** The number of a job that is no stream. */
    static long batchOf(Options options) {
        return Math.max(0, options.batchId);
    }

    @Override
    public DataWriter<InternalRow> createWriter(int partition, long attemptId) {
        return new Attempt(attemptId, batchOf(options) <= lastBatch);
    }

    @Override
    public DataWriter<InternalRow> createWriter(int partition, long attemptId, long batch) {
        return new Attempt(attemptId, batch <= lastBatch);
    }

    private final class Attempt implements DataWriter<InternalRow> {
        private final NamedWrites writes;
        /** It sends nothing, but takes all rows: a stream's operators must see them to keep their state. */
        private final boolean isReplay;
        private Rows rows; // null before the first row: many tasks have none
        private Batch<Void> batch;
        private UnsafeProjection toBytes;
        private long taken;
        private long checksum;

        Attempt(long id, boolean isReplay) {
            writes = new NamedWrites(options.client().build(), transactionId, ownerUrl, "t" + id);
            this.isReplay = isReplay;
        }

        @Override
        public void write(InternalRow row) throws IOException {
            taken++;
            if (steadyFields != null) {
                checksum += hash(row);
            }
            if (isReplay) {
                return;
            }
            if (rows == null) {
                rows = new Rows(schema, options.readTable(), casts);
                batch = rows.newBatch(parameters);
            }
            rows.add(row, batch);
            if (batch.bytes() >= options.writeBytes || batch.rows() >= WRITE_ROWS_MAX) {
                send();
            }
        }

        private long hash(InternalRow row) {
            if (toBytes == null) {
                toBytes = UnsafeProjection.create(
                    Arrays.stream(steadyFields).mapToObj(i -> schema.fields()[i].dataType()).toArray(DataType[]::new));
            }
            UnsafeRow bytes = toBytes.apply(steadyFields.length == row.numFields() ? row : steadyPartOf(row));
            return XXH64.hashUnsafeBytes(bytes.getBaseObject(), bytes.getBaseOffset(), bytes.getSizeInBytes(), 0);
        }

        private InternalRow steadyPartOf(InternalRow row) {
            return new GenericInternalRow(Arrays.stream(steadyFields)
                .mapToObj(i -> row.isNullAt(i) ? null : row.get(i, schema.fields()[i].dataType())).toArray());
        }

        private void send() throws IOException {
            try {
                writes.write(batch);
            } catch (ChxaException e) {
                boolean isAboutParts = e.code() == ErrorCode.TOO_MANY_PARTS || e.clickHouseCode() == TOO_MANY_PARTS;
                throw new IOException("cannot write to " + options.tableName() + ": " + e.getMessage() + (isAboutParts
                    ? ". Each write makes a part in each of its partitions. Use fewer tasks (coalesce), a larger "
                        + "write-bytes or the option compact, or sort the rows by the table's partition key "
                        + "(repartitionByRange, sortWithinPartitions)"
                    : ""), e);
            }
            batch.clear();
        }

        @Override
        public WriterCommitMessage commit() throws IOException {
            if (batch != null && batch.rows() > 0) {
                send();
            }
            return new Written(writes.ids(), taken, checksum);
        }

        /** The prepare drops what this attempt has staged. */
        @Override
        public void abort() {
        }

        @Override
        public void close() {
            batch = null;
        }
    }
}

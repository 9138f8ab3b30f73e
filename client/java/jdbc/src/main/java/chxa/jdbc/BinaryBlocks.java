// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.Block;
import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.insert.InsertResponse;
import com.clickhouse.client.api.insert.InsertSettings;
import com.clickhouse.data.ClickHouseFormat;
import com.clickhouse.jdbc.WriterStatementImpl;
import com.clickhouse.jdbc.internal.ExceptionUtils;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.lang.reflect.Field;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;

/**
 * Sends the rows that the official RowBinary writer has encoded, as a {@link Block} if it can. Unlike that writer, it
 * gives the write an id, without which the node would drop the second of two equal writes. Use by one thread.
 */
final class BinaryBlocks {
    /** The writer has no method that hands over its rows. Null: Java's modules hide the field. */
    private static final Field ROWS = rowsField();

    private final WriterStatementImpl writer;
    private int[] starts = new int[Block.ROWS_MIN]; // of each row, and behind the last one
    private int rows;
    private boolean isOff = ROWS == null;

    BinaryBlocks(WriterStatementImpl writer) {
        this.writer = writer;
    }

    private static Field rowsField() {
        try {
            Field field = WriterStatementImpl.class.getDeclaredField("out");
            return field.getType() == ByteArrayOutputStream.class && field.trySetAccessible() ? field : null;
        } catch (NoSuchFieldException e) {
            return null;
        }
    }

    /** False: the writer must send its rows itself. */
    static boolean seesRows() {
        return ROWS != null;
    }

    private ByteArrayOutputStream encoded() {
        try {
            return (ByteArrayOutputStream) ROWS.get(writer);
        } catch (IllegalAccessException e) {
            throw new IllegalStateException(e);
        }
    }

    /** After the writer was told to end a row. It has written nothing if no value was set. */
    void endRow() {
        if (!isOff && encoded().size() > starts[rows]) {
            starts = rows + 1 < starts.length ? starts : Arrays.copyOf(starts, 2 * starts.length);
            starts[++rows] = encoded().size();
        }
    }

    /** The writer has dropped its rows. */
    void clear() {
        rows = 0;
    }

    /** Returns how many rows were written. */
    long write(Client client, BinaryColumns columns, Supplier<InsertSettings> settings, boolean mayBeBlock)
        throws SQLException {
        String table = columns.getTableName();
        byte[] bytes = encoded().toByteArray();
        Block block = isOff || !mayBeBlock || rows < Block.ROWS_MIN ? null
            : Block.of(columns.sentTypes(), columns.hasDefaults(), bytes, row -> starts[row], rows);
        if (block != null) {
            InsertSettings ofBlock = settings.get();
            Block.SETTINGS.forEach(ofBlock::serverSetting);
            try {
                return written(() -> client.insert(table, block::writeTo, ClickHouseFormat.Native, ofBlock));
            } catch (SQLException e) {
                if (!Failures.isRefusal(e) || !Failures.isFinal(e)) {
                    throw e;
                }
                isOff = true;
            }
        }
        ClickHouseFormat format =
            columns.hasDefaults() ? ClickHouseFormat.RowBinaryWithDefaults : ClickHouseFormat.RowBinary;
        return written(() -> client.insert(table, new ByteArrayInputStream(bytes), format, settings.get()));
    }

    private long written(Supplier<Future<InsertResponse>> insert) throws SQLException {
        int seconds = writer.getQueryTimeout();
        try (InsertResponse response =
            seconds == 0 ? insert.get().get() : insert.get().get(seconds, TimeUnit.SECONDS)) {
            return Math.max(0, response.getWrittenRows());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw ExceptionUtils.toSqlState(e);
        } catch (ExecutionException | TimeoutException | RuntimeException e) {
            throw ExceptionUtils.toSqlState(e);
        }
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.Block;
import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.insert.InsertResponse;
import com.clickhouse.client.api.insert.InsertSettings;
import com.clickhouse.data.ClickHouseFormat;
import com.clickhouse.jdbc.WriterStatementImpl;
import com.clickhouse.jdbc.internal.ExceptionUtils;
import java.io.ByteArrayOutputStream;
import java.lang.reflect.Field;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.concurrent.ExecutionException;

/** Sends the rows that the official RowBinary writer has encoded as a {@link Block}. Use by one thread. */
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

    /** Returns how many rows were written; or -1 if none was, and the writer must send them itself. */
    long write(Client client, BinaryColumns columns, String queryId) throws SQLException {
        InsertSettings settings = new InsertSettings().setQueryId(queryId);
        Block.SETTINGS.forEach(settings::serverSetting);
        Block block = isOff ? null
            : Block.of(columns.sentTypes(), columns.hasDefaults(), encoded().toByteArray(), row -> starts[row], rows);
        if (block == null) {
            return -1;
        }
        try (InsertResponse response =
            client.insert(columns.getTableName(), block::writeTo, ClickHouseFormat.Native, settings).get()) {
            return response.getWrittenRows();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw ExceptionUtils.toSqlState(e);
        } catch (ExecutionException | RuntimeException e) {
            if (!Failures.isRefusal(e) || !Failures.isFinal(e)) {
                throw ExceptionUtils.toSqlState(e);
            }
            isOff = true;
            return -1;
        }
    }
}

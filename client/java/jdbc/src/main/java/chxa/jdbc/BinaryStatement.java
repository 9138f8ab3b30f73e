// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.insert.InsertSettings;
import com.clickhouse.jdbc.internal.ParsedPreparedStatement;
import java.sql.SQLException;
import java.util.UUID;

/**
 * The official driver's INSERT in RowBinary, for {@code beta.row_binary_for_simple_insert}.
 *
 * <p>These bytes name no types, and the format that does cannot ask for a column's default. So we read the types before
 * the first row is encoded, and a write succeeds only if the table has the same types before and after it.
 */
final class BinaryStatement extends BinarySetters {
    private final ChxaConnection owner;
    private final BinaryColumns columns;
    private final BinaryBlocks blocks = new BinaryBlocks(this);
    private long addedRows;

    /** parsed: without a list of columns, or the superclass would make its own copy of ours. */
    BinaryStatement(ChxaConnection owner, String sql, ParsedPreparedStatement parsed, BinaryColumns columns)
        throws SQLException {
        super(owner, sql, columns, parsed);
        this.owner = owner;
        this.columns = columns;
    }

    @Override
    public void addBatch() throws SQLException {
        ensureOpen();
        if (addedRows == 0) {
            owner.atHome(Repeat.ALWAYS, this::readyColumns);
        }
        super.addBatch();
        blocks.endRow();
        addedRows++;
    }

    /** Every way to execute ends here. */
    @Override
    public long executeLargeUpdate() throws SQLException {
        ensureOpen();
        Work work = owner.work();
        if (work == null) {
            owner.router.requireAutoCommit();
            owner.atHome(Repeat.ALWAYS, this::readyColumns);
            return owner.atHome(Repeat.NEVER, this::writeAtOnce); // a failure drops the rows
        }
        Client client = owner.clientOf(work);
        return owner.through(() -> client, () -> {
            readyColumns();
            return writeInto(work);
        });
    }

    private Void readyColumns() throws SQLException {
        if (addedRows == 0) {
            columns.follow(owner.getClient());
            return null;
        }
        String change = columns.change(owner.getClient());
        if (change != null) {
            cancel();
            throw new SQLException(change + ". The batch was not written: add its rows again", "HY000");
        }
        return null;
    }

    private long writeAtOnce() throws SQLException {
        long rows = write();
        String change = columns.change(owner.getClient());
        if (change != null) {
            throw new SQLException(change + ". That ALTER came during an INSERT with autocommit, so its rows are "
                + "stored, and may have wrong values", "HY000");
        }
        return rows;
    }

    private long writeInto(Work work) throws SQLException {
        long sentRows = Math.max(addedRows, 1);
        String writeId = BinaryBlocks.seesRows() ? UUID.randomUUID().toString() : null; // null: that of its query
        long rows;
        try {
            // A node that batches would refuse a block only later, when the rows can no longer take its place.
            rows = writeId == null ? write() : write(writeId, !work.batches() && queryTimeout == 0);
        } catch (SQLException e) {
            throw lastQueryId == null ? e : work.writeFailed(writeId == null ? lastQueryId : writeId, e);
        }
        work.wrote();
        work.requireUnaltered(() -> columns.change(owner.getClient()));
        return work.batches() && rows == 0 ? sentRows : rows; // the node has not counted a batched write yet
    }

    private long write(String writeId, boolean mayBeBlock) throws SQLException {
        lastQueryId = null;
        super.addBatch(); // as the superclass does, for values that were set since the last one
        blocks.endRow();
        try {
            return blocks.write(owner.getClient(), columns,
                () -> new InsertSettings().setQueryId(setLastQueryID(null)).setOption(Work.WRITE_ID, writeId),
                mayBeBlock);
        } catch (SQLException e) {
            handleSocketTimeoutException(e);
            throw e;
        } finally {
            cancel();
        }
    }

    private long write() throws SQLException {
        lastQueryId = null;
        try {
            return super.executeLargeUpdate();
        } finally {
            if (lastQueryId != null) { // the rows stay if the last one could not be encoded
                addedRows = 0;
                blocks.clear();
            }
        }
    }

    /** The superclass would keep the rows that it has encoded. */
    @Override
    public void clearBatch() throws SQLException {
        super.clearBatch();
        if (addedRows > 0) {
            cancel();
        }
    }

    /** The superclass drops the rows. */
    @Override
    public void cancel() throws SQLException {
        super.cancel();
        addedRows = 0;
        blocks.clear();
    }

    @Override
    public void setQueryTimeout(int seconds) throws SQLException {
        owner.offline(() -> {
            super.setQueryTimeout(seconds);
            return null;
        });
    }
}

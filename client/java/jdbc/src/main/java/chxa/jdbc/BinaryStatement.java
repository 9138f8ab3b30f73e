// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.metadata.TableSchema;
import com.clickhouse.jdbc.WriterStatementImpl;
import com.clickhouse.jdbc.internal.ParsedPreparedStatement;
import java.sql.SQLException;

/** The official driver's INSERT in RowBinary, for {@code beta.row_binary_for_simple_insert}. */
final class BinaryStatement extends WriterStatementImpl {
    private final ChxaConnection owner;
    private long addedRows;

    BinaryStatement(ChxaConnection owner, String sql, ParsedPreparedStatement parsed, TableSchema table)
        throws SQLException {
        super(owner, sql, table, parsed);
        this.owner = owner;
    }

    @Override
    public void addBatch() throws SQLException {
        super.addBatch();
        addedRows++;
    }

    /** Every way to execute ends here. The write's id is that of its query. */
    @Override
    public long executeLargeUpdate() throws SQLException {
        ensureOpen();
        long sentRows = Math.max(addedRows, 1);
        addedRows = 0;
        Work work = owner.work();
        if (work == null) {
            owner.router.requireAutoCommit();
            return owner.atHome(Repeat.NEVER, super::executeLargeUpdate); // a failure drops the rows
        }
        Client client = owner.clientOf(work);
        lastQueryId = null;
        try {
            long rows = owner.through(() -> client, super::executeLargeUpdate);
            work.wrote();
            return work.batches() && rows == 0 ? sentRows : rows; // the node has not counted a batched write yet
        } catch (SQLException e) {
            throw lastQueryId == null ? e : work.writeFailed(lastQueryId, e);
        }
    }

    @Override
    public void setQueryTimeout(int seconds) throws SQLException {
        owner.offline(() -> {
            super.setQueryTimeout(seconds);
            return null;
        });
    }
}

// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.query.QuerySettings;
import com.clickhouse.jdbc.ResultSetImpl;
import com.clickhouse.jdbc.StatementImpl;
import java.sql.SQLException;
import java.sql.SQLWarning;

/** The official driver's statement, whose requests go through the {@link Router}. */
final class PlainStatement extends StatementImpl {
    private final ChxaConnection owner;
    private final Warnings warnings = new Warnings();

    PlainStatement(ChxaConnection owner) throws SQLException {
        super(owner);
        this.owner = owner;
    }

    @Override
    protected long executeUpdateImpl(String sql, QuerySettings settings) throws SQLException {
        ensureOpen();
        return owner.router.run(sql, settings, warnings, with -> super.executeUpdateImpl(sql, with), rows -> rows);
    }

    @Override
    protected ResultSetImpl executeQueryImpl(String sql, QuerySettings settings) throws SQLException {
        ensureOpen();
        return owner.router.run(sql, settings, warnings, with -> super.executeQueryImpl(sql, with), rows -> {
            currentUpdateCount = rows;
            return null;
        });
    }

    // After SET ROLE, these two store the roles in the client.

    @Override
    public boolean execute(String sql) throws SQLException {
        return owner.offline(() -> super.execute(sql));
    }

    @Override
    public long executeLargeUpdate(String sql) throws SQLException {
        return owner.offline(() -> super.executeLargeUpdate(sql));
    }

    @Override
    public void setQueryTimeout(int seconds) throws SQLException {
        owner.offline(() -> {
            super.setQueryTimeout(seconds);
            return null;
        });
    }

    @Override
    public void cancel() throws SQLException {
        if (!isClosed()) {
            owner.cancel(() -> {
                super.cancel();
                return null;
            });
        }
    }

    @Override
    public SQLWarning getWarnings() throws SQLException {
        ensureOpen();
        return warnings.first();
    }

    @Override
    public void clearWarnings() throws SQLException {
        ensureOpen();
        warnings.clear();
    }
}

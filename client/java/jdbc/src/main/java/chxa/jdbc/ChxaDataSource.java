// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;

/**
 * Connections to ClickHouse with {@code setAutoCommit(false)}, {@code commit} and {@code rollback}.
 *
 * <p>All rows of a transaction appear with its commit, in all tables, or none does. With autocommit, which is JDBC's default, each
 * INSERT goes straight into its table. Reads see committed rows only, not those of the own transaction.
 */
public final class ChxaDataSource extends AbstractDataSource implements DataSource {
    private static final long serialVersionUID = 1;

    /**
     * A connection that reaches a node at its first use.
     *
     * @throws IllegalArgumentException if a property cannot be used
     */
    @Override
    public Connection getConnection() {
        try {
            return new ChxaConnection(configuration(), null);
        } catch (SQLException e) {
            throw new IllegalArgumentException(e.getMessage() + (e.getCause() == null ? "" : ": " + e.getCause().getMessage()), e);
        }
    }

    @Override
    public Connection getConnection(String user, String password) throws SQLException {
        return ChxaConnection.connected(() -> configuration().withLogin(user, password));
    }

    @Override
    public <T> T unwrap(Class<T> type) throws SQLException {
        if (isWrapperFor(type)) {
            return type.cast(this);
        }
        throw new SQLException("there is no " + type.getName() + " in it");
    }

    @Override
    public boolean isWrapperFor(Class<?> type) {
        return type.isInstance(this);
    }
}

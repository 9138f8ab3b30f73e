// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import javax.sql.ConnectionEvent;
import javax.sql.ConnectionEventListener;
import javax.sql.StatementEventListener;
import javax.sql.XAConnection;
import javax.sql.XADataSource;
import javax.transaction.xa.XAResource;

/**
 * Branches of distributed transactions for a transaction manager, or for Flink's {@code JdbcSink.exactlyOnceSink}.
 *
 * <p>Do not use it with Flink's newer {@code JdbcSink.builder()}, which commits before the checkpoint is complete.
 *
 * <p>The codes are those of libchxa's xa_switch.h, with two exceptions that Flink needs. {@code end} succeeds for every
 * branch. {@code start} may reuse an XID whose branch was rolled back, or is neither prepared nor held by an open
 * connection of this JVM; that discards the earlier rows.
 *
 * <p>With {@code strict=false}, a rollback after a statement that cannot be undone reports XA_HEURMIX, or XA_HEURCOM if
 * the branch has no writes.
 */
public final class ChxaXADataSource extends AbstractDataSource implements XADataSource {
    private static final long serialVersionUID = 1;

    @Override
    public XAConnection getXAConnection() {
        return new PhysicalConnection(configuration());
    }

    @Override
    public XAConnection getXAConnection(String user, String password) throws SQLException {
        return new PhysicalConnection(configuration().withLogin(user, password));
    }

    private static final class PhysicalConnection implements XAConnection {
        private final List<ConnectionEventListener> listeners = new CopyOnWriteArrayList<>();
        private final Configuration configuration;
        private final Branches resource;
        private ChxaConnection handle; // null: none yet

        PhysicalConnection(Configuration configuration) {
            this.configuration = configuration;
            resource = new Branches(configuration);
        }

        private void released() {
            listeners.forEach(listener -> listener.connectionClosed(new ConnectionEvent(this)));
        }

        @Override
        public XAResource getXAResource() {
            return resource;
        }

        @Override
        public synchronized Connection getConnection() throws SQLException {
            if (handle == null || handle.isClosed()) {
                handle = new ChxaConnection(configuration, resource);
                handle.onClose(this::released);
            }
            return handle;
        }

        @Override
        public synchronized void close() throws SQLException {
            resource.close();
            if (handle != null) {
                handle.onClose(() -> { }); // a pool must not take this connection back
                handle.close();
            }
        }

        @Override
        public void addConnectionEventListener(ConnectionEventListener listener) {
            listeners.add(listener);
        }

        @Override
        public void removeConnectionEventListener(ConnectionEventListener listener) {
            listeners.remove(listener);
        }

        @Override
        public void addStatementEventListener(StatementEventListener listener) {
            // Statements are not pooled.
        }

        @Override
        public void removeStatementEventListener(StatementEventListener listener) {
            // Statements are not pooled.
        }
    }
}

// SPDX-License-Identifier: Apache-2.0
import chxa.jdbc.ChxaDataSource;
import chxa.jdbc.ChxaXADataSource;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** Arguments: a URL; its plain address, database and user. Deletes from orders, and prints its rows after each way. */
final class Reloads {
    private Reloads() {
    }

    public static void main(String[] args) throws SQLException, XAException {
        ChxaDataSource plain = new ChxaDataSource();
        plain.setUrl(args[1]);
        plain.setDatabase(args[2]);
        try (Connection connection = plain.getConnection(args[3], "")) {
            connection.setAutoCommit(false);
            reload(connection, -1);
        }
        try (Connection connection = DriverManager.getConnection(args[0])) {
            connection.setAutoCommit(false);
            reload(connection, -1);
            reload(connection, 10);
            Statement statement = connection.createStatement();
            statement.execute("/* a */ delete from `orders` where cents = length('\\\\') -- it's 1\n"
                + "settings max_threads = 1;");
            show("open", connection);
            connection.commit();
            show("plain", connection);
            onlyDelete(args[0]);
            show("xa", connection);
        }
        System.exit(0);
    }

    private static void reload(Connection connection, int cents) throws SQLException {
        try (PreparedStatement delete = connection.prepareStatement("DELETE FROM orders WHERE day = ? AND cents = ?")) {
            for (int old = 3; old <= 4; old++) {
                delete.setString(1, "2026-12-25");
                delete.setInt(2, old);
                delete.addBatch();
            }
            delete.executeBatch();
            connection.createStatement().executeUpdate("INSERT INTO orders VALUES (7, '2026-12-25', " + cents + ")");
            connection.commit();
            show("committed", connection);
        } catch (SQLException e) {
            connection.rollback();
            show(e.getMessage().contains("paid") ? "bad row" : e.getMessage(), connection);
        }
    }

    /** A branch without rows must not count as read-only. */
    private static void onlyDelete(String url) throws SQLException, XAException {
        ChxaXADataSource source = new ChxaXADataSource();
        source.setUrl(url);
        XAConnection xa = source.getXAConnection();
        XAResource resource = xa.getXAResource();
        Xid xid = new Branch();
        resource.start(xid, XAResource.TMNOFLAGS);
        xa.getConnection().prepareStatement("DELETE FROM orders ON CLUSTER 'test' WHERE tenant = 8").executeUpdate();
        resource.end(xid, XAResource.TMSUCCESS);
        if (resource.prepare(xid) == XAResource.XA_OK) {
            resource.commit(xid, false);
        }
    }

    private static void show(String label, Connection connection) throws SQLException {
        String query = "SELECT toString(arraySort(groupArray(cents))) FROM orders"
            + " SETTINGS chxa_committed_reads = 1";
        try (ResultSet rows = connection.createStatement().executeQuery(query)) {
            rows.next();
            System.out.println(label + " " + rows.getString(1));
        }
    }

    private static final class Branch implements Xid {
        @Override
        public int getFormatId() {
            return 1;
        }

        @Override
        public byte[] getGlobalTransactionId() {
            return new byte[] {1};
        }

        @Override
        public byte[] getBranchQualifier() {
            return new byte[] {1};
        }
    }
}

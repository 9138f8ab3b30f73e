// SPDX-License-Identifier: Apache-2.0
import chxa.jdbc.ChxaXADataSource;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.util.Arrays;
import java.util.Properties;
import javax.sql.XAConnection;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** Commits three transactions with batch and compact, and prints the names of the driver's properties. */
public final class Options {
    private Options() {
    }

    public static void main(String[] args) throws Exception {
        for (boolean binary : new boolean[] {false, true}) {
            String parameters = "?batch=true&compact=true&beta.row_binary_for_simple_insert=" + binary;
            try (Connection connection = Setup.ours(parameters)) {
                connection.setAutoCommit(false);
                insertFive(connection);
                Setup.run(connection, "INSERT INTO a FORMAT JSONEachRow {\"n\": \"bad\"}");
                Setup.fails(SQLTransactionRollbackException.class, "Cannot parse", connection::commit);
                insertFive(connection);
                connection.commit();
            }
        }
        inBranch();
        Arrays.stream(DriverManager.getDriver("jdbc:chxa:").getPropertyInfo("jdbc:chxa:", new Properties()))
            .forEach(property -> System.out.println(property.name));
    }

    private static void inBranch() throws Exception {
        ChxaXADataSource source = Setup.configured(new ChxaXADataSource());
        source.setBatch(true);
        source.setCompact(true);
        XAConnection connection = source.getXAConnection();
        XAResource resource = connection.getXAResource();
        Xid xid = Setup.xid("options");
        resource.start(xid, XAResource.TMNOFLAGS);
        insertFive(connection.getConnection());
        resource.end(xid, XAResource.TMSUCCESS);
        Setup.expect(XAResource.XA_OK, resource.prepare(xid));
        resource.commit(xid, false);
        connection.close();
    }

    private static void insertFive(Connection connection) throws SQLException {
        try (PreparedStatement insert = connection.prepareStatement("INSERT INTO a VALUES (?, ?)")) {
            for (int n = 1; n <= 5; n++) {
                insert.setInt(1, n);
                insert.setString(2, "x");
                if (n <= 3) {
                    Setup.expect(1, insert.executeUpdate());
                } else {
                    insert.addBatch();
                }
            }
            Setup.expect("[1, 1]", Arrays.toString(insert.executeBatch()));
        }
    }
}

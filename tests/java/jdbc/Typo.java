// SPDX-License-Identifier: Apache-2.0
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;

/** Argument: a URL. Inserts into t, and prints the error of a query for a table that does not exist. */
final class Typo {
    private Typo() {
    }

    public static void main(String[] args) throws SQLException {
        try (Connection connection = DriverManager.getConnection(args[0])) {
            connection.setAutoCommit(false);
            connection.createStatement().executeUpdate("INSERT INTO t VALUES (1)");
            try {
                connection.createStatement().executeQuery("SELECT 1 FROM missing");
            } catch (SQLException e) {
                System.out.println(e.getMessage());
            }
            connection.commit();
        }
        System.exit(0);
    }
}

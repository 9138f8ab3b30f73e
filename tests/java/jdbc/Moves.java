// SPDX-License-Identifier: Apache-2.0
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;

/** Arguments: a URL, and a statement that empties inbox. A neighbour inserts before each commit. */
final class Moves {
    private Moves() {
    }

    public static void main(String[] args) throws SQLException {
        try (Connection job = DriverManager.getConnection(args[0]);
            Connection neighbour = DriverManager.getConnection(args[0])) {
            job.setAutoCommit(false);
            Statement statement = job.createStatement();
            for (int n = 1; n <= 2; n++) {
                if (n == 2) {
                    statement.executeQuery("SELECT n FROM inbox").close();
                }
                statement.executeUpdate(args[1]);
                neighbour.createStatement().executeUpdate("INSERT INTO inbox VALUES (" + n + ")");
                try {
                    job.commit();
                    System.out.println("committed");
                } catch (SQLException e) {
                    System.out.println(e.getSQLState() + " " + e.getMessage());
                }
            }
        }
        System.exit(0);
    }
}

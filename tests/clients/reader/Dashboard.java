// SPDX-License-Identifier: Apache-2.0
import com.clickhouse.jdbc.Driver;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Properties;

/** Prints the value of a query, by ClickHouse's JDBC driver. */
public final class Dashboard {
    private Dashboard() {
    }

    /** Arguments: the user, the query, and the addresses to send it to. */
    public static void main(String[] args) throws SQLException {
        Properties login = new Properties();
        login.setProperty("user", args[0]);
        login.setProperty("password", "");
        login.setProperty("compress", "false"); // the driver cannot read the ZSTD of ClickHouse 26.11
        for (int i = 2; i < args.length; i++) {
            try (Connection connection = new Driver().connect("jdbc:clickhouse:" + args[i], login);
                 ResultSet rows = connection.createStatement().executeQuery(args[1])) {
                rows.next();
                System.out.println(rows.getString(1));
            }
        }
    }
}

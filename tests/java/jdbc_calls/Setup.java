// SPDX-License-Identifier: Apache-2.0
import chxa.jdbc.AbstractDataSource;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import javax.transaction.xa.Xid;

/** What the programs of this folder share. jdbc_servers.py sets the properties. */
final class Setup {
    static final String NODES = System.getProperty("nodes");
    static final String DATABASE = System.getProperty("database");
    static final String USER = System.getProperty("user");
    static final String PASSWORD = System.getProperty("password");

    interface Action {
        void run() throws Exception;
    }

    private Setup() {
    }

    static <T extends AbstractDataSource> T configured(T source) {
        source.setUrl(NODES);
        source.setDatabase(DATABASE);
        source.setUser(USER);
        source.setPassword(PASSWORD);
        return source;
    }

    static Connection ours(String parameters) throws SQLException {
        return DriverManager.getConnection("jdbc:chxa:" + NODES + "/" + DATABASE + parameters, USER, PASSWORD);
    }

    /** Straight to ClickHouse. */
    static Connection official(String parameters) throws SQLException {
        return official(parameters, USER, PASSWORD);
    }

    static Connection administrator() throws SQLException {
        return official("", "default", "");
    }

    private static Connection official(String parameters, String user, String password) throws SQLException {
        com.clickhouse.jdbc.Driver.load();
        String url = "jdbc:clickhouse:" + System.getProperty("clickhouse") + "/" + DATABASE + parameters;
        return DriverManager.getConnection(url, user, password);
    }

    static void run(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }

    /** The first column. */
    static List<String> column(Connection connection, String query) throws SQLException {
        try (Statement statement = connection.createStatement(); ResultSet rows = statement.executeQuery(query)) {
            List<String> values = new ArrayList<>();
            while (rows.next()) {
                values.add(rows.getString(1));
            }
            return values;
        }
    }

    static String value(Connection connection, String query) throws SQLException {
        return column(connection, query).get(0);
    }

    /** Lets the test do one of its steps. */
    static void ask(String step) throws IOException {
        System.out.println("? " + step);
        while (System.in.read() != '\n') {
            continue;
        }
    }

    static void expect(Object wanted, Object got) {
        if (!Objects.equals(wanted, got)) {
            throw new AssertionError("expected " + wanted + ", got " + got);
        }
    }

    static <T extends Exception> T fails(Class<T> type, String text, Action action) throws Exception {
        try {
            action.run();
        } catch (Exception e) {
            if (!type.isInstance(e) || !e.getMessage().contains(text)) {
                throw e;
            }
            return type.cast(e);
        }
        throw new AssertionError("expected an error with: " + text);
    }

    /** Its transaction is {@code xa1:<the name in hex>:}. */
    static Xid xid(String name) {
        return new Xid() {
            @Override
            public int getFormatId() {
                return 1;
            }

            @Override
            public byte[] getGlobalTransactionId() {
                return name.getBytes(StandardCharsets.UTF_8);
            }

            @Override
            public byte[] getBranchQualifier() {
                return new byte[0];
            }
        };
    }
}

// SPDX-License-Identifier: Apache-2.0
import chxa.client.ChxaClient;
import chxa.jdbc.ChxaDataSource;
import com.clickhouse.data.ClickHouseFormat;
import com.clickhouse.jdbc.ConnectionImpl;
import com.clickhouse.jdbc.StatementImpl;
import com.clickhouse.jdbc.WriterStatementImpl;
import java.io.ByteArrayInputStream;
import java.io.StringReader;
import java.math.BigDecimal;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.Date;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLDataException;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.sql.Statement;
import java.sql.Timestamp;
import java.sql.Types;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;

/** Transactions without a manager. The arguments name methods; each begins with empty tables a and b. */
public final class Local {
    private static final String BINARY = "?beta.row_binary_for_simple_insert=true";
    private static Connection administrator;

    public static void main(String[] args) throws Exception {
        administrator = Setup.administrator();
        for (String method : args) {
            Setup.run(administrator, "TRUNCATE a");
            Setup.run(administrator, "TRUNCATE b");
            Local.class.getDeclaredMethod(method).invoke(null);
        }
    }

    private static void expectRows(String numbers, String table) throws SQLException {
        Setup.expect(numbers, Setup.value(administrator, "SELECT toString(arraySort(groupArray(n))) FROM " + table));
    }

    private static Connection manual(String parameters) throws SQLException {
        Connection connection = Setup.ours(parameters);
        connection.setAutoCommit(false);
        return connection;
    }

    private static int openTransactions() throws Exception {
        return ChxaClient.connect(Setup.NODES).list("unfinished=1").size();
    }

    static void stateLasts() throws Exception {
        try (Connection connection = Setup.ours("")) {
            PreparedStatement a = connection.prepareStatement("INSERT INTO a VALUES (?, ?)");
            PreparedStatement b = connection.prepareStatement("INSERT INTO b VALUES (?, ?)");
            a.setString(2, "bound once");
            b.setString(2, "bound once");
            for (int round = 1; round <= 4; round++) {
                for (PreparedStatement statement : List.of(a, b)) {
                    statement.setInt(1, round);
                    statement.addBatch();
                }
                connection.setAutoCommit(false);
                if (round == 2) {
                    Setup.expect(2, a.executeBatch().length);
                    connection.commit();
                }
            }
            Setup.expect(List.of(2, 4), List.of(a.executeBatch().length, b.executeBatch().length));
            connection.setSchema(Setup.DATABASE + "_other");
            connection.commit();
            Setup.run(connection, "INSERT INTO a VALUES (5, '')");
            connection.commit();
            expectRows("[1,2,3,4]", "a");
            expectRows("[1,2,3,4]", "b");
            expectRows("[5]", Setup.DATABASE + "_other.a");

            int read = 0;
            ResultSet rows = connection.createStatement().executeQuery("SELECT rand64() FROM numbers(300000)");
            while (rows.next()) {
                if (++read % 100_000 == 1) {
                    Setup.run(connection, "INSERT INTO b VALUES (1, '')");
                    connection.commit();
                }
            }
            Setup.expect(300_000, read);
            Setup.expect(connection, rows.getStatement().getConnection());
        }
    }

    static void beginsWithTheFirstWrite() throws Exception {
        try (Connection connection = manual("")) {
            Setup.expect(true, connection.isValid(60));
            connection.setNetworkTimeout(Runnable::run, 60_000);
            Setup.expect(Setup.USER, connection.getMetaData().getUserName());
            connection.getMetaData().getDatabaseProductVersion();
            connection.getMetaData().getTables(null, Setup.DATABASE, "a", null).close();
            Setup.run(connection, "SET ROLE NONE");
            connection.prepareStatement("SELECT 1").getMetaData();
            Setup.column(connection, "WITH 'INSERT INTO' AS x SELECT x");
            PreparedStatement insert = connection.prepareStatement("INSERT INTO a VALUES (1, '')");
            insert.setQueryTimeout(60);
            Setup.expect(0, openTransactions());
            insert.unwrap(StatementImpl.class).getLocalSettings().setQueryId("the-same");
            insert.execute();
            insert.execute();
            connection.unwrap(ConnectionImpl.class).getClient()
                .insert("a", new ByteArrayInputStream(new byte[] {'2', ',', '\n'}), ClickHouseFormat.CSV).get().close();
            Setup.expect(1, openTransactions());
            expectRows("[]", "a");
            connection.commit();
            Setup.expect(0, openTransactions());
            expectRows("[1,1,2]", "a");
            insert.execute();
            connection.abort(Runnable::run);
            Setup.fails(SQLException.class, "closed", connection::commit);
            Setup.fails(SQLException.class, "closed", insert::execute);
            expectRows("[1,1,2]", "a");
        }
    }

    static void readsOfChangedTables() throws Exception {
        String count = "SELECT count() FROM a";
        String committed = count + " SETTINGS chxa_committed_reads = 1";
        try (Connection connection = manual("")) {
            Setup.expect("0", Setup.value(connection, committed));
            Setup.expect(0, openTransactions());
            Setup.run(connection, "INSERT INTO a VALUES (1, '')");
            PreparedStatement bound = connection.prepareStatement("WITH ? AS least " + count + " WHERE n >= least");
            bound.setInt(1, 0);
            Setup.expect("1", Setup.value(connection, count));
            try (ResultSet counted = bound.executeQuery()) {
                Setup.expect(true, counted.next() && counted.getInt(1) == 1);
            }
            try (ResultSet counted = bound.execute() ? bound.getResultSet() : null) {
                Setup.expect(true, counted.next() && counted.getInt(1) == 1);
            }
            Setup.fails(SQLException.class, "chxa_committed_reads = 1",
                () -> Setup.value(connection, "SELECT _part FROM a"));
            Setup.expect("0", Setup.value(connection, committed));
            Setup.expect("0", Setup.value(connection, "SELECT count() FROM b"));
            Setup.expect(List.of(), Setup.column(connection, "SELECT * FROM a WHERE 1 = 0"));
            Setup.expect(List.of("n", "s"), Setup.column(connection, "DESCRIBE a"));
            Setup.expect(2, connection.prepareStatement("SELECT * FROM a").getMetaData().getColumnCount());
            Setup.expect(true, connection.getMetaData().getTables(null, Setup.DATABASE, "a", null).next());
            Setup.expect(true, connection.getMetaData().getColumns(null, Setup.DATABASE, "a", "%").next());
            connection.getMetaData().getPrimaryKeys(null, Setup.DATABASE, "a").close();

            ResultSet rows = connection.createStatement().executeQuery("SELECT rand64() FROM numbers(300000)");
            connection.commit();
            int read = 0;
            while (rows.next()) {
                read++;
            }
            Setup.expect(300_000, read);
            Setup.expect("1", Setup.value(connection, count));
            connection.setAutoCommit(true);
            Setup.expect("1", Setup.value(connection, committed));
        }
    }

    static void binaryEqualWrites() throws Exception {
        for (int rows : new int[] {1, 100}) {
            Setup.run(administrator, "CREATE OR REPLACE TABLE equal (n Int64) ENGINE = MergeTree ORDER BY n "
                + "SETTINGS non_replicated_deduplication_window = 10");
            try (Connection connection = manual(BINARY)) {
                PreparedStatement insert = connection.prepareStatement("INSERT INTO equal VALUES (?)");
                for (int n = 0; n < 2 * rows; n++) {
                    insert.setLong(1, n % rows);
                    insert.addBatch();
                    if (n % rows == rows - 1) {
                        insert.executeBatch();
                    }
                }
                connection.commit();
            }
            Setup.expect(String.valueOf(2 * rows), Setup.value(administrator, "SELECT count() FROM equal"));
        }
    }

    static void irreversibleStatements() throws Exception {
        for (String sql : List.of("DELETE FROM a WHERE n < 100", "-- why\n truncate a",
            "ALTER TABLE a DROP PARTITION 0", "ALTER TABLE a UPDATE s = 'new' WHERE 1")) {
            String named = sql.replace("-- why\n ", "");
            Setup.run(administrator, "INSERT INTO a VALUES (1, 'old')");
            ChxaDataSource source = Setup.configured(new ChxaDataSource()); // its URL is a plain address
            try (Connection strict = source.getConnection()) {
                strict.setAutoCommit(false);
                String refused = sql.replace("DELETE FROM a", "ALTER TABLE a DELETE"); // a DELETE is staged
                Setup.fails(SQLException.class, "strict=false", () -> Setup.run(strict, refused));
                Setup.fails(SQLException.class, refused.replace("-- why\n ", ""),
                    () -> strict.prepareStatement(refused).executeUpdate());
                strict.rollback();
            }
            Setup.expect("old", Setup.value(administrator, "SELECT s FROM a"));
            source.setStrict(false);
            try (Connection connection = source.getConnection()) {
                connection.setAutoCommit(false);
                Statement statement = connection.createStatement();
                statement.execute(sql);
                Setup.expect(true, statement.getWarnings().getMessage().endsWith(named));
                Setup.expect(true, connection.getWarnings().getMessage().endsWith(named));
                statement.execute("INSERT INTO b VALUES (1, '')");
                Setup.expect(null, statement.getWarnings());
                Setup.fails(SQLException.class, named, connection::rollback);
                expectRows("[]", "b");
                statement.execute(sql);
                connection.commit();
                connection.rollback();
            }
        }
        try (Connection strict = Setup.ours(""); Connection lenient = Setup.ours("?strict=false")) {
            Setup.run(strict, "TRUNCATE a"); // with autocommit
            Setup.fails(SQLException.class, "READ COMMITTED",
                () -> strict.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE));
            lenient.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
            Setup.expect(true, lenient.getWarnings().getMessage().contains("READ COMMITTED"));
        }
    }

    static void logins() throws Exception {
        ChxaDataSource source = new ChxaDataSource();
        source.setUrl("jdbc:chxa:" + Setup.NODES + "/" + Setup.DATABASE + "?txnPrefix=shop.");
        Setup.fails(SQLException.class, "Authentication failed", () -> source.getConnection(Setup.USER, "wrong"));
        Setup.run(administrator, "CREATE TABLE times (n Int32, at DateTime, s String) ENGINE = MergeTree ORDER BY n");
        try (Connection connection = source.getConnection("narrow", Setup.PASSWORD)) { // may not even SELECT
            connection.setAutoCommit(false);
            PreparedStatement insert = connection.prepareStatement("INSERT INTO times (at, n) VALUES (?, identity(1))");
            insert.setTimestamp(1, new Timestamp(1_700_000_000_000L));
            insert.execute();
            Setup.expect(1, ChxaClient.connect(Setup.NODES).list("unfinished=1&prefix=shop.").size());
            connection.commit();
        }
        Setup.expect("1700000000", Setup.value(administrator, "SELECT toUnixTimestamp(at) FROM times"));
        String url = "jdbc:chxa:" + Setup.NODES.substring("http:".length()) + "?user=" + Setup.USER + "&password="
            + URLEncoder.encode(Setup.PASSWORD, StandardCharsets.UTF_8) + "&clickhouse_setting_max_threads=3";
        try (Connection connection = DriverManager.getConnection(url)) {
            Setup.expect("app default 3", Setup.value(connection,
                "SELECT concat_ws(' ', currentUser(), currentDatabase(), toString(getSetting('max_threads')))"));
        }
        for (String[] bad : new String[][] {{"?strict=yes", "strict must be"}, {"?writeMode=x", "round_robin"},
            {"?txnprefix=x", "txnprefix"}, {"?x", "no '='"}, {"/more", "must look like"}}) {
            Setup.fails(SQLException.class, bad[1], () -> Setup.ours(bad[0]));
        }
    }

    /** Forms of INSERT that the driver must take apart, because no node evaluates these functions. */
    static void expressions() throws Exception {
        for (String table : List.of("official", "ours")) {
            Setup.run(administrator, "CREATE OR REPLACE TABLE `" + table + " \\`'` (n Int32, `s, t` String DEFAULT "
                + "concat('d', toString(n)), e Int32 EPHEMERAL 3, m Int32 MATERIALIZED e * 2, at DateTime, "
                + "p Nested(x Int8)) ENGINE = ReplacingMergeTree ORDER BY n");
        }
        try (Connection official = Setup.official(""); Connection ours = manual("")) {
            for (String sql : List.of(
                "INSERT INTO %s VALUES (1, DEFAULT, 0, [1]) (2, 'first', 0, []), (2, nullIf('x', 'x'), 0, []);",
                "insert into table " + Setup.DATABASE + ".%s (e, \"n\", p.x) -- note\n format Values (9, abs(-3), [2])",
                "INSERT INTO %s (* EXCEPT (at, `p.x`)) VALUES (abs(4) /* a, b */, $$ c, d $$), (5, NULL)",
                "INSERT INTO %s (n, at) SETTINGS date_time_input_format = 'best_effort', max_threads = 2 "
                    + "VALUES (abs(6), '2024-03-04T10:00:00+02:00')",
                "INSERT INTO %s (n, `s, t`) VALUES ((SELECT 7), currentUser())")) {
                Setup.run(official, String.format(sql, "`official \\`'`"));
                Setup.run(ours, String.format(sql, "`ours \\`'`"));
            }
            Setup.fails(SQLException.class, "'zz'", () -> Setup.run(ours, "INSERT INTO a VALUES ('zz', '')"));
            Setup.fails(SQLException.class, "Not enough privileges",
                () -> Setup.run(ours, "INSERT INTO a VALUES ((SELECT count() FROM system.users), '')"));
            Setup.fails(SQLException.class, "would miss what this transaction has changed",
                () -> Setup.run(ours, "INSERT INTO a VALUES (abs(1), ''), ((SELECT count() FROM `ours \\`'`), '')"));
            Setup.fails(SQLException.class, "", () -> Setup.run(ours, "INSERT INTO a VALUES (abs(1), ''), (2"));
            Setup.fails(SQLException.class, "", () -> Setup.run(ours, "INSERT INTO a VALUES (abs(1), ''), (2)"));
            Setup.run(administrator, "CREATE TABLE any (n Int8, v Dynamic DEFAULT 1) ENGINE = MergeTree ORDER BY n");
            Setup.fails(SQLException.class, "Write DEFAULT",
                () -> Setup.run(ours, "INSERT INTO any VALUES (abs(1), NULL)"));
            ours.commit();
        }
        String select = "SELECT toString(tuple(*, m)) FROM `%s \\`'` FINAL ORDER BY n";
        List<String> wanted = Setup.column(administrator, String.format(select, "official"));
        Setup.expect(7, wanted.size());
        Setup.expect(wanted, Setup.column(administrator, String.format(select, "ours")));
        try (Connection limited = manual("?clickhouse_setting_limit=2")) {
            Setup.fails(SQLException.class, "2 of the 3 rows",
                () -> Setup.run(limited, "INSERT INTO a VALUES (abs(1), ''), (2, ''), (3, '')"));
            limited.commit();
        }
        expectRows("[]", "a");
    }

    private static void bind(PreparedStatement statement, int n) throws SQLException {
        statement.setInt(1, n);
        statement.setBigDecimal(2, new BigDecimal("12.5"));
    }

    /** The RowBinary writer follows an ALTER, and refuses a batch that it has encoded before one. */
    static void binaryAfterAlter() throws Exception {
        for (String columns : List.of("n Int32, d Decimal(9, 2)", "n Int32, d Decimal(9, 2) DEFAULT 1")) {
            Setup.run(administrator, "CREATE OR REPLACE TABLE money (" + columns + ") ENGINE = MergeTree ORDER BY n");
            try (Connection connection = Setup.ours(BINARY)) {
                connection.setAutoCommit(columns.contains("DEFAULT"));
                PreparedStatement insert = connection.prepareStatement("INSERT INTO money VALUES (?, ?)");
                Setup.run(administrator, "ALTER TABLE money MODIFY COLUMN d Decimal(9, 4)");
                bind(insert, 1);
                insert.executeUpdate();
                connection.setAutoCommit(true);
                Setup.expect("12.5", Setup.value(administrator, "SELECT toString(d) FROM money"));
                connection.setAutoCommit(columns.contains("DEFAULT"));
                bind(insert, 2);
                insert.addBatch();
                Setup.run(administrator, "ALTER TABLE money MODIFY COLUMN d Float32 FIRST, ADD COLUMN x Int8 FIRST");
                Setup.fails(SQLException.class, "was Decimal(9, 4), and is Float32 now", insert::executeBatch);
                bind(insert, 3);
                insert.addBatch();
                insert.executeBatch();
                connection.setAutoCommit(true);
            }
            Setup.expect(List.of("(1,12.5)", "(3,12.5)"),
                Setup.column(administrator, "SELECT toString((n, d)) FROM money ORDER BY n"));
        }
    }

    /** The ALTER comes while the request is on its way. */
    static void binaryDuringAlter() throws Exception {
        for (boolean autoCommit : new boolean[] {false, true}) {
            Setup.run(administrator,
                "CREATE OR REPLACE TABLE money (n Int32, d Decimal(9, 2)) ENGINE = MergeTree ORDER BY n");
            try (Connection connection = Setup.ours(BINARY)) {
                connection.setAutoCommit(autoCommit);
                PreparedStatement insert = connection.prepareStatement("INSERT INTO money VALUES (?, ?)");
                bind(insert, 1);
                Setup.ask("alter before the next INSERT");
                Setup.fails(SQLException.class, "and is Decimal(9, 4) now", insert::executeUpdate);
                if (!autoCommit) {
                    Setup.fails(SQLTransactionRollbackException.class, "altered during an INSERT", connection::commit);
                    expectRows("[]", "money");
                }
            }
        }
    }

    /** Each parameter reaches the column and the table that it reaches as text. */
    static void binaryForms() throws Exception {
        String other = Setup.DATABASE + "_other";
        List<List<String>> stored = new ArrayList<>();
        for (String forms : List.of("forms", other + ".forms")) {
            Setup.run(administrator, "CREATE OR REPLACE TABLE " + forms + " (n Int32, m Int32 MATERIALIZED e + n, "
                + "e Int32 EPHEMERAL 3, `k k` Nullable(Int32)) ENGINE = MergeTree ORDER BY n");
        }
        for (boolean isOurs : new boolean[] {false, true}) {
            try (Connection connection = isOurs ? manual(BINARY) : Setup.official("")) {
                for (String form : List.of("forms VALUES (?, ?)", "forms (`k k`, n) VALUES (?, ?)",
                    "forms (n, e) VALUES (?, ?)", "forms (n, `k k`) VALUES (? + 10, ?)",
                    other + ".forms VALUES (?, ?)", "forms (n, `k k`) SETTINGS max_threads = 1 VALUES (?, ?)")) {
                    connection.setSchema(form.contains("SETTINGS") ? other : Setup.DATABASE);
                    PreparedStatement insert = connection.prepareStatement("INSERT INTO " + form);
                    Setup.expect(isOurs && !form.matches(".*(, e|\\+).*"), insert instanceof WriterStatementImpl);
                    insert.setInt(1, 1);
                    insert.setInt(2, 2);
                    insert.executeUpdate();
                }
                connection.setAutoCommit(true);
            }
            for (String forms : List.of("forms", other + ".forms")) {
                stored.add(Setup.column(administrator, "SELECT toString((*, m)) AS r FROM " + forms + " ORDER BY r"));
                Setup.run(administrator, "TRUNCATE " + forms);
            }
        }
        Setup.expect(stored.subList(0, 2), stored.subList(2, 4));
    }

    /** The official RowBinary writer ignores these setters, and clearBatch. */
    static void binarySetters() throws Exception {
        Setup.run(administrator, "CREATE OR REPLACE TABLE texts (bytes Nullable(String), "
            + "fixed Nullable(FixedString(3)), stream Nullable(String), reader Nullable(String), "
            + "url Nullable(String)) ENGINE = MergeTree ORDER BY ()");
        try (Connection connection = manual(BINARY)) {
            PreparedStatement insert = connection.prepareStatement("INSERT INTO texts VALUES (?, ?, ?, ?, ?)");
            Setup.expect(true, insert instanceof WriterStatementImpl);
            for (boolean isKept : new boolean[] {false, true}) {
                insert.setBytes(1, new byte[] {0, -1});
                insert.setBytes(2, new byte[] {-2, 1});
                insert.setBinaryStream(3, new ByteArrayInputStream(new byte[] {-3, 1}), 1);
                insert.setCharacterStream(4, new StringReader("\u00e9ab"), 2);
                insert.setURL(5, URI.create("http://a").toURL());
                insert.addBatch();
                if (!isKept) {
                    insert.clearBatch();
                }
            }
            insert.executeBatch();
            connection.commit();
        }
        Setup.expect(List.of("('00FF','FE0100','FD','C3A961','http://a')"), Setup.column(administrator,
            "SELECT toString((hex(bytes), hex(fixed), hex(stream), hex(reader), url)) FROM texts"));
    }

    /** A time that its column cannot hold is refused, or with saturate moved into the range. */
    static void timesThatDoNotFit() throws Exception {
        Setup.run(administrator, "CREATE OR REPLACE TABLE ours (n Int8, day Date, at Nullable(DateTime('UTC')), "
            + "fine DateTime64(3, 'UTC'), s String) ENGINE = MergeTree ORDER BY n");
        String sql = "INSERT INTO ours VALUES (abs(?), ?, ?, ?, ?)";
        Instant early = Instant.parse("1965-03-04T10:00:00Z");
        try (Connection ours = manual(""); PreparedStatement insert = ours.prepareStatement(sql)) {
            for (Setup.Action set : List.<Setup.Action>of(() -> insert.setDate(2, Date.valueOf("9999-12-31")),
                () -> insert.setString(2, "1965-03-04"), () -> insert.setTimestamp(3, Timestamp.from(early)),
                () -> insert.setObject(3, Timestamp.from(early)), () -> insert.setObject(3, early, Types.TIMESTAMP))) {
                Setup.expect("22008", Setup.fails(SQLDataException.class, "does not fit", set).getSQLState());
            }
            Setup.fails(SQLDataException.class, "calendar", () -> insert.setString(4, "2026-02-31 10:00:00"));
            bind(insert, 1, "2149-06-06", null, Instant.parse("2280-01-01T00:00:00.5Z"), "2026-02-31");
            ours.commit();
        }
        try (Connection ours = manual("?clickhouse_setting_date_time_overflow_behavior=saturate");
            PreparedStatement insert = ours.prepareStatement(sql)) {
            bind(insert, 2, Date.valueOf("9999-12-31"), early, early, "9999-12-31");
            ours.commit();
        }
        Setup.expect(List.of("(1,'2149-06-06',NULL,'2280-01-01 00:00:00.500','2026-02-31')",
            "(2,'2149-06-06','1970-01-01 00:00:00','1965-03-04 10:00:00.000','9999-12-31')"),
            Setup.column(administrator, "SELECT toString(tuple(*)) FROM ours ORDER BY n"));
    }

    private static void bind(PreparedStatement insert, Object... values) throws SQLException {
        for (int i = 0; i < values.length; i++) {
            insert.setObject(i + 1, values[i]);
        }
        insert.execute();
    }

    /** Beside an expression, a time is stored as with autocommit, or refused. */
    static void sessionTimeZone() throws Exception {
        String tokyo = "?clickhouse_setting_session_timezone=Asia/Tokyo";
        String text = "'2024-05-05 05:05:05'";
        for (String table : List.of("official", "ours")) {
            Setup.run(administrator, "CREATE OR REPLACE TABLE " + table + " (n Int8, at DateTime, many "
                + "Array(DateTime64(3)), zoned DateTime64(3, 'America/Lima')) ENGINE = MergeTree ORDER BY n");
        }
        for (String parameters : List.of("", tokyo)) {
            try (Connection official = Setup.official(parameters); Connection ours = manual(parameters)) {
                for (Connection connection : List.of(official, ours)) {
                    String into = "INSERT INTO " + (connection == ours ? "ours" : "official");
                    Setup.run(connection, into + " (n, at) VALUES (1, " + text + ")");
                    PreparedStatement insert = connection.prepareStatement(into + " VALUES (abs(2), ?, ?, ?)");
                    insert.setObject(1, parameters.isEmpty() ? "2024-05-05 05:05:05" : Instant.ofEpochSecond(99_999));
                    insert.setObject(2, List.of(Instant.ofEpochSecond(99_999)));
                    insert.setTimestamp(3, new Timestamp(1_700_000_000_000L));
                    insert.execute();
                }
                ours.commit();
            }
        }
        try (Connection inUrl = manual(tokyo); Connection plain = manual("")) {
            for (String values : List.of(text + ", []", "today(), []", "0, [" + text + "]")) {
                String sql = "INSERT INTO ours %s VALUES (abs(3), " + values + ", 0)";
                Setup.fails(SQLException.class, "has no time zone", () -> Setup.run(inUrl, String.format(sql, "")));
                Setup.fails(SQLException.class, "has no time zone",
                    () -> Setup.run(plain, String.format(sql, "SETTINGS session_timezone = 'Asia/Tokyo'")));
            }
            inUrl.commit();
            plain.commit();
        }
        String select = "SELECT toString(tuple(*)) AS row FROM %s ORDER BY row";
        List<String> wanted = Setup.column(administrator, String.format(select, "official"));
        Setup.expect(4, wanted.size());
        Setup.expect(wanted, Setup.column(administrator, String.format(select, "ours")));
    }

    static void addresses() throws Exception {
        String other = "?database=" + Setup.DATABASE + "_other";
        try (Connection official = Setup.official(other); Connection ours = manual(other)) {
            Setup.expect(Setup.DATABASE + "_other", Setup.value(official, "SELECT currentDatabase()"));
            Setup.expect(Setup.DATABASE + "_other", Setup.value(ours, "SELECT currentDatabase()"));
        }
        String url = "jdbc:chxa:" + System.getProperty("clickhouse") + "/" + Setup.DATABASE;
        try (Connection connection = DriverManager.getConnection(url, Setup.USER, Setup.PASSWORD)) {
            connection.setAutoCommit(false);
            Setup.fails(SQLException.class, "it must be chxad's",
                () -> Setup.run(connection, "INSERT INTO a VALUES (1, '')"));
        }
        expectRows("[]", "a");
    }

    static void lateRollback() throws Exception {
        try (Connection connection = manual("")) {
            Setup.run(connection, "INSERT INTO a VALUES (1, '')");
            Setup.ask("commit what is open");
            Setup.expect("25000", Setup.fails(SQLException.class, "its rows stay", connection::rollback).getSQLState());
            Setup.run(connection, "INSERT INTO a VALUES (2, '')");
            Setup.ask("roll back what is open");
            connection.rollback();
        }
        expectRows("[1]", "a");
    }

    /** Many blocks, and more text than a query may have. Of rows with one key, the last one stays. */
    static void largeBatch() throws Exception {
        Setup.run(administrator, "CREATE TABLE last (n Int32, i Int32, at DateTime64(3), data String) "
            + "ENGINE = ReplacingMergeTree ORDER BY n");
        try (Connection connection = manual("?decompress=true&clickhouse_setting_max_block_size=1000")) {
            PreparedStatement insert = connection.prepareStatement("INSERT INTO last VALUES (abs(?), ?, ?, ?)");
            for (int i = 0; i < 50_000; i++) {
                insert.setInt(1, i % 2);
                insert.setInt(2, i);
                insert.setTimestamp(3, new Timestamp(i));
                insert.setBytes(4, new byte[i == 49_999 ? 1 << 20 : 1]);
                insert.addBatch();
            }
            Setup.expect(50_000, insert.executeBatch().length);
            connection.commit();
        }
        Setup.expect(List.of("(49998,49998,1)", "(49999,49999,1048576)"), Setup.column(administrator,
            "SELECT toString((i, toUnixTimestamp64Milli(at), length(data))) FROM last FINAL ORDER BY n"));
    }

    /** At a node with TLS, and with proxy = reads. */
    static void guardedNode() throws Exception {
        try (Connection connection = manual("?sslrootcert=" + System.getProperty("authority"))) {
            PreparedStatement insert = connection.prepareStatement("INSERT INTO a VALUES (?, ?)");
            insert.setString(1, "1");
            insert.setTimestamp(2, new Timestamp(0));
            insert.execute();
            Setup.run(connection, "INSERT INTO a VALUES (identity(2), '')");
            connection.commit();
        }
        expectRows("[1,2]", "a");
    }

    static void abortsHaveReasons() throws Exception {
        try (Connection connection = manual("")) {
            Setup.run(connection, "INSERT INTO a VALUES (1, '')");
            Setup.ask("roll back what is open");
            Setup.fails(SQLTransactionRollbackException.class, "a bad day",
                () -> Setup.run(connection, "INSERT INTO a VALUES (2, '')"));
            Setup.fails(SQLTransactionRollbackException.class, "a bad day", connection::commit);
            Setup.run(connection, "INSERT INTO a VALUES (3, '')");
            Setup.ask("begin anew what is open");
            Setup.fails(SQLTransactionRollbackException.class, "PARTS_LOST", connection::commit);
            Setup.run(connection, "INSERT INTO a VALUES (4, '')");
            connection.commit();
        }
        expectRows("[4]", "a");
    }

    static void outlastsTheIdleTime() throws Exception {
        try (Connection connection = manual("")) {
            Setup.run(connection, "INSERT INTO a VALUES (1, '')");
            Setup.ask("wait for an idle time-out");
            Setup.run(connection, "INSERT INTO a VALUES (2, '')");
            connection.commit();
        }
        expectRows("[1,2]", "a");
    }

    /** The program sends a failed INSERT again, as it may if the error means that nothing was written. */
    static void lostAnswers() throws Exception {
        try (Connection connection = manual("?retry=0")) {
            for (String lost : List.of("answer", "request")) {
                Setup.ask("lose the next " + lost);
                Setup.fails(SQLException.class, "", () -> Setup.run(connection, "INSERT INTO a VALUES (1, '')"));
                Setup.run(connection, "INSERT INTO a VALUES (1, '')");
                if (lost.equals("answer")) {
                    Setup.fails(SQLTransactionRollbackException.class, "had staged its rows", connection::commit);
                }
            }
            connection.commit();
        }
        try (Connection connection = manual("?retry=0&batch=true")) {
            Setup.ask("lose the next answer");
            Setup.fails(SQLException.class, "", () -> Setup.run(connection, "INSERT INTO a VALUES (3, '')"));
            Setup.run(connection, "INSERT INTO a VALUES (3, '')");
            Setup.fails(SQLTransactionRollbackException.class, "may have batched its rows", connection::commit);
        }
        try (Connection connection = manual("")) { // the official driver repeats it
            Setup.ask("lose the next answer");
            Setup.run(connection, "INSERT INTO a VALUES (2, '')");
            connection.commit();
        }
        expectRows("[1,2]", "a");
    }

    static void refusalAfterLostCommit() throws Exception {
        try (Connection connection = manual("")) {
            Setup.run(connection, "INSERT INTO b VALUES (1, '')");
            Setup.run(administrator, "DROP TABLE b");
            Setup.ask("lose the next commit");
            Setup.fails(SQLTransactionRollbackException.class, ".b", connection::commit);
        }
    }

    /** Of three addresses, the first has no node. */
    static void nextNode() throws Exception {
        try (Connection reader = Setup.configured(new ChxaDataSource()).getConnection();
            Connection checked = Setup.ours(""); Connection writer = manual("")) {
            for (int round = 1; round <= 2; round++) {
                Setup.expect(true, checked.isValid(60));
                Setup.expect("1", Setup.value(reader, "SELECT 1"));
                Setup.run(writer, "INSERT INTO a VALUES (" + round + ", '')");
                writer.setAutoCommit(true);
                Setup.run(writer, "INSERT INTO b VALUES (" + round + ", '')");
                writer.setAutoCommit(false);
                Setup.ask("stop a node");
            }
            Setup.expect(false, checked.isValid(60));
        }
        expectRows("[1,2]", "a");
        expectRows("[1,2]", "b");
    }
}

// SPDX-License-Identifier: Apache-2.0
import chxa.jdbc.ChxaXADataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Timestamp;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import javax.sql.XAConnection;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * Makes the same random calls on the official driver and on ours, and compares every result and the rows.
 *
 * <p>The official driver has no transactions. So its tables are emptied at each end of ours, and its rows are expected
 * in our tables unless that end was a rollback.
 */
public final class Compare {
    private static final String[] DATABASES = {Setup.DATABASE, Setup.DATABASE + "_other"};
    private static final String[] PREPARED = {
        "INSERT INTO %s (n, s, at) VALUES (?, ?, ?)",
        "/* a comment */ insert into %s VALUES (?, ?, ?)",
        "INSERT INTO %s (n, s, at) VALUES (?, lower(?), ?)",
        "INSERT INTO %s (n, s, at) VALUES (?, 'first', NULL), (0, ?, ?)",
        "SELECT number + ?, ?, ?, currentDatabase() FROM numbers(5)",
    };

    /** One driver's objects. */
    private static final class Side {
        private Connection connection;
        private String table;
        private final Statement[] statements = new Statement[3]; // the first one is not prepared
        private final ResultSet[] results = new ResultSet[3];
    }

    private interface Call {
        Object on(Side side) throws SQLException;
    }

    private final Random random;
    private final Connection administrator;
    private final Side official = new Side();
    private final Side ours = new Side();
    private final XAResource resource; // null: local transactions
    private final List<String> expected = new ArrayList<>();
    private final List<String> log = new ArrayList<>();
    private final int schemas; // the official RowBinary writer ignores setSchema and USE
    private boolean inTransaction;
    private Xid xid;

    private Compare(long seed, Connection administrator) throws SQLException {
        random = new Random(seed);
        this.administrator = administrator;
        String parameters = seed % 4 == 2 ? "?beta.row_binary_for_simple_insert=true" : "";
        schemas = parameters.isEmpty() ? DATABASES.length : 1;
        official.connection = Setup.official(parameters);
        official.table = "official";
        ours.table = "ours";
        XAConnection xa = seed % 4 == 1 ? Setup.configured(new ChxaXADataSource()).getXAConnection() : null;
        resource = xa == null ? null : xa.getXAResource();
        ours.connection = xa == null ? Setup.ours(parameters) : xa.getConnection();
    }

    /** Arguments: the first seed, the number of seeds, the calls for each. */
    public static void main(String[] args) throws Exception {
        long rows = 0;
        try (Connection administrator = Setup.administrator()) {
            for (long seed = Long.parseLong(args[0]), left = Long.parseLong(args[1]); left > 0; seed++, left--) {
                for (String database : DATABASES) {
                    for (String table : List.of("official", "ours")) {
                        Setup.run(administrator, "CREATE OR REPLACE TABLE " + database + "." + table
                            + " (n Int64, s String DEFAULT 'none', at Nullable(DateTime64(3))) ENGINE = "
                            + (table.equals("ours") ? "MergeTree ORDER BY n" : "Memory"));
                    }
                }
                Compare compare = new Compare(seed, administrator);
                try {
                    compare.run(Integer.parseInt(args[2]));
                } catch (AssertionError | Exception e) {
                    List<String> last = compare.log.subList(Math.max(0, compare.log.size() - 30), compare.log.size());
                    throw new AssertionError("seed " + seed + ", after\n" + String.join("\n", last), e);
                }
                rows += compare.expected.size();
            }
        }
        System.out.println("rows: " + rows);
    }

    private void run(int calls) throws Exception {
        for (int slot = 0; slot < 3; slot++) {
            open(slot, slot == 0 ? null : PREPARED[0]);
        }
        begin();
        for (int i = 0; i < calls; i++) {
            if (random.nextInt(12) > 0) {
                call(random.nextInt(3));
            } else {
                end(random.nextInt(4) > 0);
                begin();
            }
        }
        end(true);
        ours.connection.close();
        official.connection.close();
    }

    // ---- transactions ----

    private void begin() throws Exception {
        inTransaction = resource != null || random.nextInt(5) > 0;
        log.add(inTransaction ? "begin" : "autocommit");
        if (resource == null) {
            ours.connection.setAutoCommit(!inTransaction);
        } else {
            xid = Setup.xid("compare" + random.nextLong());
            resource.start(xid, XAResource.TMNOFLAGS);
        }
        Setup.expect(!inTransaction, ours.connection.getAutoCommit());
    }

    private void end(boolean commit) throws Exception {
        log.add(commit ? "commit" : "rollback");
        if (inTransaction) {
            Setup.expect(expected, rows("ours"));
        }
        if (resource != null) {
            resource.end(xid, XAResource.TMSUCCESS);
            boolean onePhase = random.nextBoolean();
            if (!commit) {
                resource.rollback(xid);
            } else if (onePhase || resource.prepare(xid) == XAResource.XA_OK) {
                resource.commit(xid, onePhase);
            }
        } else if (!commit) {
            ours.connection.rollback();
        } else if (random.nextInt(4) == 0) {
            ours.connection.setAutoCommit(true);
        } else {
            ours.connection.commit();
        }
        if (commit || !inTransaction) {
            expected.addAll(rows("official"));
            Collections.sort(expected);
        }
        for (String database : DATABASES) {
            Setup.run(administrator, "TRUNCATE " + database + ".official");
        }
        Setup.expect(expected, rows("ours"));
    }

    private List<String> rows(String table) throws SQLException {
        String select = "SELECT toString((%d, n, s, at)) FROM %s." + table;
        List<String> rows = Setup.column(administrator,
            String.format(select + " UNION ALL " + select, 0, DATABASES[0], 1, DATABASES[1]));
        Collections.sort(rows);
        return rows;
    }

    // ---- calls ----

    private void both(String what, Call call) {
        String wanted = outcome(call, official);
        log.add(what + " -> " + wanted);
        Setup.expect(wanted, outcome(call, ours));
    }

    private static String outcome(Call call, Side side) {
        try {
            return Arrays.deepToString(new Object[] {call.on(side)});
        } catch (SQLException e) {
            return e.getClass().getSimpleName() + " " + e.getSQLState() + " " + e.getErrorCode();
        } catch (RuntimeException e) {
            return e.getClass().getSimpleName();
        }
    }

    private interface Action {
        void on(Side side) throws SQLException;
    }

    private void bothDo(String what, Action action) {
        both(what, side -> {
            action.on(side);
            return "done";
        });
    }

    private void open(int slot, String sql) {
        bothDo(slot + " opens " + sql, side -> side.statements[slot] = sql == null ? side.connection.createStatement()
            : side.connection.prepareStatement(String.format(sql, side.table)));
    }

    private void call(int slot) {
        int choice = random.nextInt(100);
        int number = random.nextInt(1000);
        if (choice < 3) {
            bothDo("setSchema " + number % schemas, side -> side.connection.setSchema(DATABASES[number % schemas]));
        } else if (choice < 5) {
            bothDo("setClientInfo", side -> side.connection.setClientInfo("ApplicationName", "app" + number));
            bothDo("setReadOnly", side -> side.connection.setReadOnly(number % 2 == 0));
        } else if (choice < 8) {
            bothDo(slot + " limits", side -> {
                side.statements[slot].setQueryTimeout(100 + number);
                side.statements[slot].setMaxRows(number % 4);
            });
        } else if (choice < 13) {
            both("the connection's state", side -> List.of(side.connection.getSchema(), side.connection.isReadOnly(),
                side.connection.getClientInfo(), side.connection.isValid(60)));
            both(slot + " state", side -> List.of(side.statements[slot].getQueryTimeout(),
                side.statements[slot].getMaxRows(), side.statements[slot].getUpdateCount()));
        } else if (choice < 15) {
            bothDo(slot + " clearBatch", side -> side.statements[slot].clearBatch());
        } else if (choice < 20) {
            bothDo(slot + " close", side -> side.statements[slot].close());
            both(slot + " executeBatch", side -> side.statements[slot].executeBatch());
            open(slot, slot == 0 ? null : PREPARED[number % PREPARED.length]);
        } else if (choice < 27) {
            both(slot + " next", side -> side.results[slot].next() ? side.results[slot].getString(1) : "no more");
        } else if (choice < 39) {
            both(slot + " executeBatch", side -> number % 2 == 0 ? side.statements[slot].executeBatch()
                : side.statements[slot].executeLargeBatch());
        } else if (slot == 0) {
            plainCall(choice, number);
        } else {
            preparedCall(slot, choice, number);
        }
    }

    private void plainCall(int choice, int number) {
        String values = List.of("(%d, 'plain', NULL)", "(%d, upper('it''s'), {ts '2024-03-04 10:00:00'})",
            "('%d', DEFAULT, '2024-03-04 10:00:00.5'), (1, NULL, NULL);").get(number % 3);
        String sql = "INSERT INTO %s VALUES " + String.format(values, number);
        if (choice < 60) {
            bothDo("addBatch " + sql, side -> side.statements[0].addBatch(String.format(sql, side.table)));
        } else if (choice < 72) {
            both(sql, side -> side.statements[0].executeUpdate(String.format(sql, side.table)));
        } else if (choice < 82) {
            both("execute " + sql, side -> side.statements[0].execute(String.format(sql, side.table)));
        } else if (choice < 86) {
            both("USE", side -> side.statements[0].execute("USE " + DATABASES[number % schemas]));
        } else if (choice < 89) {
            both("a typo", side -> side.statements[0].execute("INSERT INTO " + side.table + " (n) VALUES ('zz')"));
        } else {
            bothDo("a query", side -> side.results[0] =
                side.statements[0].executeQuery("SELECT concat(currentDatabase(), toString(number)) FROM numbers(9)"));
        }
    }

    private void preparedCall(int slot, int choice, int number) {
        if (choice < 66) {
            int which = number % 2 == 0 ? 7 : 1 + random.nextInt(7);
            bothDo(slot + " binds " + which, side -> {
                PreparedStatement statement = (PreparedStatement) side.statements[slot];
                if ((which & 1) != 0) {
                    statement.setLong(1, number);
                }
                if ((which & 2) != 0) {
                    statement.setString(2, number % 7 == 0 ? null : "It's ), (\\ ? " + number);
                }
                if ((which & 4) != 0) {
                    statement.setTimestamp(3, new Timestamp(1_700_000_000_001L * number / 1000));
                }
            });
        } else if (choice < 68) {
            bothDo(slot + " clearParameters", side -> ((PreparedStatement) side.statements[slot]).clearParameters());
        } else if (choice < 86) {
            bothDo(slot + " addBatch", side -> ((PreparedStatement) side.statements[slot]).addBatch());
        } else if (choice < 93) {
            both(slot + " executeUpdate", side -> ((PreparedStatement) side.statements[slot]).executeUpdate());
        } else {
            both(slot + " execute", side -> {
                boolean hasResult = ((PreparedStatement) side.statements[slot]).execute();
                side.results[slot] = hasResult ? side.statements[slot].getResultSet() : side.results[slot];
                return hasResult;
            });
        }
    }
}

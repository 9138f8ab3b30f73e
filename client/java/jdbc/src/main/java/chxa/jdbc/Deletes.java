// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.TableSchema;
import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.query.QuerySettings;
import java.sql.SQLException;

/**
 * Spells a DELETE as an INSERT without rows that has the setting chxa_delete.
 *
 * <p>A node of 0.8.0 may run the DELETE itself at once, although its request names a transaction. It stages the INSERT.
 */
final class Deletes {
    private Deletes() {
    }

    /** Returns that INSERT; null unless the statement is {@code DELETE FROM [db.]table … [SETTINGS …]}. */
    static String asInsert(String sql) {
        Tokens tokens = new Tokens(sql, 0);
        String table = tokens.skip("DELETE") && tokens.skip("FROM") ? takeTable(tokens) : null;
        // After ON CLUSTER or IN PARTITION, the setting has these clauses and the word WHERE too.
        if (table == null || !(tokens.is("ON") || tokens.is("IN") || tokens.skip("WHERE"))) {
            return null;
        }
        String condition = TableSchema.literal(takeClause(sql, tokens));
        String settings = tokens.skip("SETTINGS") ? takeClause(sql, tokens) + "\n, " : "";
        while (tokens.is(";")) {
            tokens.next();
        }
        return !tokens.atEnd() ? null : "INSERT INTO TABLE " + table + " SETTINGS " + settings + "chxa_delete = "
            + condition + ", chxa_views = 'skip' FORMAT TabSeparated\n";
    }

    /** Returns the table that an INSERT removes rows from, as SQL; or null. */
    static String tableOf(String insert) {
        Tokens tokens = new Tokens(insert, 0);
        boolean isInsert = tokens.skip("INSERT") && tokens.skip("INTO");
        tokens.skip("TABLE");
        boolean removes = Effect.mentions(insert, "chxa_delete") || Effect.mentions(insert, "chxa_overwrite");
        return isInsert && removes ? takeTable(tokens) : null;
    }

    /** Sends that INSERT. Returns the update count, which is 0 because no row goes before the commit. */
    static long send(Client client, String insert, QuerySettings settings) throws SQLException {
        try {
            client.query(insert, settings).get().close();
            return 0;
        } catch (Exception e) {
            throw Evaluation.failure(e);
        }
    }

    private static String takeTable(Tokens tokens) {
        if (!tokens.isName()) {
            return null;
        }
        String name = tokens.text();
        tokens.next();
        if (!tokens.skip(".")) {
            return name;
        }
        String rest = takeTable(tokens);
        return rest == null ? null : name + "." + rest;
    }

    /** Returns the text up to the statement's own SETTINGS clause, or its end. */
    private static String takeClause(String sql, Tokens tokens) {
        int begin = tokens.begin();
        int depth = 0;
        while (!tokens.atEnd() && !tokens.is(";") && !(depth == 0 && atSettings(sql, tokens))) {
            depth += tokens.nesting();
            tokens.next();
        }
        return sql.substring(begin, tokens.begin());
    }

    /** Tells the keyword from a column of that name. */
    private static boolean atSettings(String sql, Tokens tokens) {
        if (!tokens.is("SETTINGS")) {
            return false;
        }
        Tokens name = new Tokens(sql, tokens.end());
        return name.isName() && new Tokens(sql, name.end()).is("=");
    }
}

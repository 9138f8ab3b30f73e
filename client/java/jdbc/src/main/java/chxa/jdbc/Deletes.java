// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.query.QuerySettings;
import java.sql.SQLException;

/** Reads the table of an overwrite or a chxa_delete before that is sent. A DELETE is protected anyway. */
final class Deletes {
    private Deletes() {
    }

    /** Returns the table that an INSERT removes rows from, as SQL; or null. */
    static String tableOf(String sql) {
        Tokens tokens = new Tokens(sql, 0);
        boolean isInsert = tokens.skip("INSERT") && tokens.skip("INTO");
        tokens.skip("TABLE");
        boolean removes = Effect.mentions(sql, "chxa_delete") || Effect.mentions(sql, "chxa_overwrite");
        return isInsert && removes ? takeTable(tokens) : null;
    }

    /** Runs a query, and drops its result. */
    static void send(Client client, String query, QuerySettings settings) throws SQLException {
        try {
            client.query(query, settings).get().close();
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
}

// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.util.List;

/** What a statement means to a transaction. */
enum Effect {
    /** It changes no rows and no definitions. */
    NONE,
    /** An INSERT: the node stages its rows. */
    STAGED,
    /** It takes effect at once, and a rollback does not undo it. This is every statement that we do not know. */
    IRREVERSIBLE;

    private static final List<String> HARMLESS = List.of("SELECT", "FROM", "(", "SHOW", "DESC", "DESCRIBE", "EXISTS",
        "EXPLAIN", "CHECK", "WATCH", "USE", "SET", "KILL", "SYSTEM");

    /** True if the statement may change or remove stored rows, and is certainly no INSERT. */
    static boolean changesRows(String sql) {
        return List.of("DELETE", "TRUNCATE", "ALTER", "UPDATE").stream().anyMatch(new Tokens(sql, 0)::is);
    }

    static boolean isDelete(String sql) {
        return new Tokens(sql, 0).is("DELETE");
    }

    /** For a statement without an effect: true if it may read the rows of a table. */
    static boolean isQuery(String sql) {
        return List.of("SELECT", "WITH", "FROM", "(").stream().anyMatch(new Tokens(sql, 0)::is);
    }

    static boolean mentions(String sql, String word) {
        Tokens tokens = new Tokens(sql, 0);
        while (!tokens.atEnd() && !tokens.is(word)) {
            tokens.next();
        }
        return !tokens.atEnd();
    }

    static Effect of(String sql) {
        Tokens tokens = new Tokens(sql, 0);
        if (tokens.is("INSERT")) {
            return STAGED;
        }
        if (tokens.is("WITH")) {
            for (; !tokens.atEnd(); tokens.next()) {
                if (tokens.is("INSERT") && new Tokens(sql, tokens.end()).is("INTO")) {
                    return STAGED;
                }
            }
            return NONE;
        }
        return tokens.atEnd() || HARMLESS.stream().anyMatch(tokens::is) ? NONE : IRREVERSIBLE;
    }
}

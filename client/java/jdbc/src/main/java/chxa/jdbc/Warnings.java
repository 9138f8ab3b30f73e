// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.sql.SQLWarning;

/** The warnings of a connection or a statement. Few programs clear them, so only the first ones are kept. */
final class Warnings {
    private static final int KEPT_MAX = 100;

    private SQLWarning first; // null: none
    private int count;

    synchronized void add(String message) {
        if (count == KEPT_MAX) {
            return;
        }
        count++;
        SQLWarning warning = new SQLWarning(message, "01000");
        if (first == null) {
            first = warning;
        } else {
            first.setNextWarning(warning);
        }
    }

    synchronized SQLWarning first() {
        return first;
    }

    synchronized void clear() {
        first = null;
        count = 0;
    }
}

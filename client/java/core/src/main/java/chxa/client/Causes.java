// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.List;

/** What a transaction's reason or an error's message means, for programs. PROTOCOL.md lists the causes. */
public final class Causes {
    private static final String TIMED_OUT = "timed_out";
    private static final String CLICKHOUSE_AWAY = "clickhouse_away";

    private Causes() {
    }

    /** True if the node has rolled this transaction back because it was idle, or not prepared in time. */
    public static boolean hasTimedOut(Json record) {
        return of(record).contains(TIMED_OUT);
    }

    static boolean isClickHouseAway(Json error) {
        return of(error).contains(CLICKHOUSE_AWAY);
    }

    private static List<?> of(Json object) {
        return object.get("causes") instanceof List ? (List<?>) object.get("causes") : upgrade(object);
    }

    /** Nodes before 0.4.0 name no causes. No other Java code reads chxa's own sentences. */
    private static List<String> upgrade(Json object) {
        String reason = String.valueOf(object.text("reason"));
        if (reason.matches("(?s)(idle|transaction) time-out.*") && !reason.equals(object.text("given_reason"))) {
            return List.of(TIMED_OUT);
        }
        // Only those two messages have names that a user chose.
        boolean isAway = "NOT_READY".equals(object.text("code"))
            && String.valueOf(object.text("message")).matches("(?s)(?!the table |the journal of ).*ClickHouse.*");
        return isAway ? List.of(CLICKHOUSE_AWAY) : List.of();
    }
}

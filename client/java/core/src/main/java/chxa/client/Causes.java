// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.List;

/** What a transaction's reason or an error's message means, for programs. proto/causes.def lists the causes. */
public final class Causes {
    private static final String TIMED_OUT = "timed_out";
    private static final String CLICKHOUSE_AWAY = "clickhouse_away";
    private static final String REPLICAS_LACKING = "replicas_lacking";

    private Causes() {
    }

    /** True if the node has rolled this transaction back because it was idle, or not prepared in time. */
    public static boolean hasTimedOut(Json record) {
        return of(record).contains(TIMED_OUT);
    }

    static boolean isClickHouseAway(Json error) {
        return of(error).contains(CLICKHOUSE_AWAY);
    }

    static boolean lacksReplicas(Json error) {
        return of(error).contains(REPLICAS_LACKING);
    }

    private static List<?> of(Json object) {
        return object.get("causes") instanceof List ? (List<?>) object.get("causes") : List.of();
    }
}

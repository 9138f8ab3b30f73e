// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.time.Duration;
import java.util.EnumSet;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A request that failed for good, or did not succeed before the client's deadline. */
public final class ChxaException extends IOException {
    private static final long serialVersionUID = 1;
    private static final Pattern CLICKHOUSE_CODE = Pattern.compile("\\bCode: ([0-9]{1,9})\\b");
    /** ClickHouse's codes for time-outs, memory, too many queries, sockets, a read-only replica, disk space, a cancel, threads, Keeper. */
    private static final Set<Integer> PASSING = Set.of(159, 173, 202, 203, 209, 210, 241, 242, 243, 394, 439, 745, 999);
    /** For parts that are not merged yet, which passes, and for too many partitions in one INSERT, which does not. */
    private static final int TOO_MANY_PARTS = 252;
    /**
     * No row is to blame for these: an unknown column, identifier, function, table, format, database or setting; files; read-only, users,
     * quotas, constraints of settings, grants; a dictionary's source; what is turned off.
     */
    private static final Set<Integer> NOT_ABOUT_ROWS =
        Set.of(16, 46, 47, 60, 73, 74, 75, 76, 81, 107, 115, 164, 192, 193, 194, 195, 201, 279, 344, 452, 497, 516, 1000);
    /** ClickHouse's codes for an unknown table and database. */
    private static final Set<Integer> NOT_FOUND = Set.of(60, 81);
    private static final Set<ErrorCode> ROWS_LOST = EnumSet.of(ErrorCode.SCHEMA_CHANGED, ErrorCode.ROLLBACK_ONLY, ErrorCode.PARTS_LOST,
        ErrorCode.WRONG_STATE, ErrorCode.TXN_NOT_FOUND, ErrorCode.NOT_OWNER, ErrorCode.BODY_TRUNCATED);

    private final ErrorCode code;
    private final boolean outcomeKnown;
    private final transient Json answer;
    private Duration retryAfter = Duration.ZERO;
    private boolean nodeDown;

    ChxaException(ErrorCode code, String message, Json answer, Throwable cause) {
        this(code, message, code.isOutcomeKnown(), answer, cause);
    }

    private ChxaException(ErrorCode code, String message, boolean outcomeKnown, Json answer, Throwable cause) {
        super(message, cause);
        this.code = code;
        this.outcomeKnown = outcomeKnown;
        this.answer = answer;
    }

    /** The same, for a later call. */
    ChxaException again() {
        return copy(outcomeKnown);
    }

    private ChxaException copy(boolean known) {
        ChxaException copy = new ChxaException(code, getMessage(), known, answer, this).withRetryAfter(retryAfter);
        copy.nodeDown = nodeDown;
        return copy;
    }

    ChxaException withRetryAfter(Duration pause) {
        retryAfter = pause;
        return this;
    }

    ChxaException ofNodeDown() {
        nodeDown = true;
        return this;
    }

    /** The same, after an earlier attempt that may have been carried out. */
    ChxaException afterUnknownOutcome() {
        return outcomeKnown ? copy(false) : this;
    }

    public ErrorCode code() {
        return code;
    }

    /** The same request may succeed later without any change. */
    public boolean isRetryable() {
        return code.isRetryable() || code == ErrorCode.CLICKHOUSE_REJECTED
            && (PASSING.contains(clickHouseCode()) || clickHouseCode() == TOO_MANY_PARTS && !isTooManyPartitions());
    }

    /** Before a prepare: the transaction is lost, but the same rows may succeed in a new one. */
    public boolean needsRewrite() {
        return ROWS_LOST.contains(code);
    }

    /** The table has too few replicas for the copies, the quorum or its shard. That passes if one is being replaced. */
    public boolean lacksReplicas() {
        return Causes.lacksReplicas(answer().object("error"));
    }

    /** The node, or its ClickHouse, cannot be reached. One that is merely busy is not down. */
    public boolean isNodeDown() {
        return nodeDown;
    }

    /** The number of ClickHouse's error; 0 if it is not one of ClickHouse's. */
    public int clickHouseCode() {
        Matcher number = CLICKHOUSE_CODE.matcher(getMessage());
        boolean found = (code == ErrorCode.CLICKHOUSE_REJECTED || code.isRetryable()) && number.find();
        return found ? Integer.parseInt(number.group(1)) : 0;
    }

    /** How long the node asks to be left alone; zero if it does not say. */
    public Duration retryAfter() {
        return retryAfter;
    }

    /** This node's ClickHouse does not know the table, or its database. */
    boolean lacksTable() {
        return code == ErrorCode.TARGET_NOT_FOUND || code == ErrorCode.CLICKHOUSE_REJECTED && NOT_FOUND.contains(clickHouseCode());
    }

    /** An owner that only restarts, or looks for its store, is soon back with the writes. This one is not. */
    boolean lacksClickHouse() {
        return code == ErrorCode.NOT_READY && Causes.isClickHouseAway(answer().object("error"));
    }

    boolean isTooManyPartitions() {
        return code == ErrorCode.CLICKHOUSE_REJECTED && clickHouseCode() == TOO_MANY_PARTS && getMessage().contains("Too many partitions");
    }

    /** ClickHouse has refused an INSERT, and might take the same one with other rows. */
    public boolean mayBeAboutRows() {
        return code == ErrorCode.CLICKHOUSE_REJECTED && !isRetryable() && !NOT_ABOUT_ROWS.contains(clickHouseCode());
    }

    /** False: the request may have been carried out. Ask or repeat it before you decide anything. */
    public boolean isOutcomeKnown() {
        return outcomeKnown;
    }

    /** The node's whole answer, such as the transaction's state beside the error; empty if there was none. */
    public Json answer() {
        return answer == null ? Json.EMPTY : answer;
    }
}

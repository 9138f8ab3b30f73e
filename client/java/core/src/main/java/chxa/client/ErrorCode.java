// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import javax.transaction.xa.XAException;

/**
 * What can go wrong: the codes of proto/errors.def, and those of proto/client_errors.def that this library uses.
 * <code>tests/lint/documented</code> compares the lists.
 *
 * <p>The arguments are the XA code, whether the same request may succeed later, and whether it is known that nothing happened.
 */
public enum ErrorCode {
    INVALID_REQUEST(XAException.XAER_INVAL, false, true),
    INVALID_XID(XAException.XAER_INVAL, false, true),
    INVALID_QUERY(XAException.XAER_INVAL, false, true),
    SETTING_REFUSED(XAException.XAER_INVAL, false, true),
    BODY_TRUNCATED(XAException.XAER_RMERR, false, true),
    TXN_NOT_FOUND(XAException.XAER_NOTA, false, true),
    ROUTE_NOT_FOUND(XAException.XAER_INVAL, false, true),
    METHOD_NOT_ALLOWED(XAException.XAER_INVAL, false, true),
    REQUEST_TIMEOUT(XAException.XAER_RMFAIL, true, true),
    WRONG_STATE(XAException.XAER_PROTO, false, true),
    WRITE_ID_REUSED(XAException.XAER_PROTO, false, true),
    SCHEMA_CHANGED(XAException.XA_RBINTEGRITY, false, true),
    TOO_MANY_PARTS(XAException.XA_RBOTHER, false, true),
    FENCED(XAException.XA_RBPROTO, false, true),
    NOT_OWNER(XAException.XAER_RMFAIL, false, true),
    LENGTH_REQUIRED(XAException.XAER_INVAL, false, true),
    BODY_TOO_LARGE(XAException.XAER_INVAL, false, true),
    URI_TOO_LONG(XAException.XAER_INVAL, false, true),
    HEADERS_TOO_LARGE(XAException.XAER_INVAL, false, true),
    TARGET_NOT_FOUND(XAException.XAER_RMERR, false, true),
    TARGET_UNSUPPORTED(XAException.XAER_RMERR, false, true),
    TARGET_HAS_VIEWS(XAException.XAER_RMERR, false, true),
    CLICKHOUSE_REJECTED(XAException.XAER_RMERR, false, true),
    CLICKHOUSE_UNAVAILABLE(XAException.XAER_RMFAIL, true, true),
    CLICKHOUSE_UNKNOWN(XAException.XAER_RMFAIL, true, false),
    STORE_UNAVAILABLE(XAException.XAER_RMFAIL, true, true),
    STORE_UNKNOWN(XAException.XAER_RMFAIL, true, false),
    BUSY(XAException.XAER_RMFAIL, true, true),
    NOT_READY(XAException.XAER_RMFAIL, true, true),
    BLOCKED(XAException.XAER_RMFAIL, true, false),
    IO_FAILED(XAException.XAER_RMFAIL, true, true),
    INTERNAL(XAException.XAER_RMERR, false, false),
    NO_MEMORY(XAException.XAER_RMERR, true, true),
    INVALID_RECORD(XAException.XAER_RMERR, false, true),
    CANCELLED(XAException.XAER_RMFAIL, true, true),
    STORE_CONFLICT(XAException.XAER_RMFAIL, true, true),
    EXPECTATION_FAILED(XAException.XAER_INVAL, false, true),
    UNSUPPORTED_ENCODING(XAException.XAER_INVAL, false, true),
    PARTS_LOST(XAException.XA_RBROLLBACK, false, true),
    OWNER_ALIVE(XAException.XAER_PROTO, false, true),
    ROLLBACK_ONLY(XAException.XA_RBROLLBACK, false, true),
    UNAUTHENTICATED(XAException.XAER_RMFAIL, false, true),
    ACCESS_DENIED(XAException.XAER_RMFAIL, false, true),
    MEMBER_UNAVAILABLE(XAException.XAER_RMFAIL, true, true),
    OWNER_UNAVAILABLE(XAException.XAER_RMFAIL, true, false),
    OUTSIDE_OVERWRITE(XAException.XAER_RMERR, false, true),
    EMPTY_RELOAD(XAException.XAER_RMERR, false, true),
    REPEATED(XAException.XAER_RMERR, false, true),

    /** No node that could serve this can be reached. */
    UNREACHABLE(XAException.XAER_RMFAIL, true, true),
    /** The request was sent, but no complete answer came. */
    LOST(XAException.XAER_RMFAIL, true, false),
    /** The operation is still running. */
    PENDING(XAException.XAER_RMFAIL, true, false),
    /** The answer is not from chxad. */
    BAD_ANSWER(XAException.XAER_RMFAIL, false, false),
    /** The node reports an error that this library does not know. */
    UNKNOWN_CODE(XAException.XAER_RMERR, false, false);

    private final int xaCode;
    private final boolean retryable;
    private final boolean outcomeKnown;

    ErrorCode(int xaCode, boolean retryable, boolean outcomeKnown) {
        this.xaCode = xaCode;
        this.retryable = retryable;
        this.outcomeKnown = outcomeKnown;
    }

    /** The constant of {@link XAException} that an XA resource reports for this. */
    public int xaCode() {
        return xaCode;
    }

    /** The same request may succeed later without any change. */
    public boolean isRetryable() {
        return retryable;
    }

    /** False: the request may have been carried out. Ask or repeat it before you decide anything. */
    public boolean isOutcomeKnown() {
        return outcomeKnown;
    }

    static ErrorCode of(String name) {
        for (ErrorCode code : values()) {
            if (code.name().equals(name)) {
                return code;
            }
        }
        return UNKNOWN_CODE;
    }
}

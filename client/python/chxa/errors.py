# SPDX-License-Identifier: Apache-2.0
"""One class for each error code. Do not edit: generate_errors.py writes this file from the lists in proto/."""
from ._error import Error


class InvalidRequest(Error):
    """The request is malformed."""

    code, retryable, outcome_known = "INVALID_REQUEST", False, True


class InvalidXid(Error):
    """The transaction id is not 1-280 characters of A-Z a-z 0-9 . _ : -."""

    code, retryable, outcome_known = "INVALID_XID", False, True


class InvalidQuery(Error):
    """The statement is not an INSERT that can be staged."""

    code, retryable, outcome_known = "INVALID_QUERY", False, True


class SettingRefused(Error):
    """The statement has a setting that a transaction does not allow."""

    code, retryable, outcome_known = "SETTING_REFUSED", False, True


class BodyTruncated(Error):
    """The body was cut short; none of its rows were kept."""

    code, retryable, outcome_known = "BODY_TRUNCATED", False, True


class TxnNotFound(Error):
    """No such transaction."""

    code, retryable, outcome_known = "TXN_NOT_FOUND", False, True


class RouteNotFound(Error):
    """No such resource."""

    code, retryable, outcome_known = "ROUTE_NOT_FOUND", False, True


class MethodNotAllowed(Error):
    """This path does not support the method."""

    code, retryable, outcome_known = "METHOD_NOT_ALLOWED", False, True


class RequestTimeout(Error):
    """The request did not arrive in time."""

    code, retryable, outcome_known = "REQUEST_TIMEOUT", True, True


class WrongState(Error):
    """The transaction's state does not allow this."""

    code, retryable, outcome_known = "WRONG_STATE", False, True


class WriteIdReused(Error):
    """This write_id was used with another statement or body."""

    code, retryable, outcome_known = "WRITE_ID_REUSED", False, True


class SchemaChanged(Error):
    """The target table was altered after the rows were staged."""

    code, retryable, outcome_known = "SCHEMA_CHANGED", False, True


class TooManyParts(Error):
    """The transaction has more parts than a limit allows."""

    code, retryable, outcome_known = "TOO_MANY_PARTS", False, True


class Fenced(Error):
    """A newer epoch of this sink has taken over."""

    code, retryable, outcome_known = "FENCED", False, True


class NotOwner(Error):
    """Another node owns this transaction."""

    code, retryable, outcome_known = "NOT_OWNER", False, True


class LengthRequired(Error):
    """A body needs Content-Length or chunked Transfer-Encoding."""

    code, retryable, outcome_known = "LENGTH_REQUIRED", False, True


class BodyTooLarge(Error):
    """The body is larger than the configured limit."""

    code, retryable, outcome_known = "BODY_TOO_LARGE", False, True


class UriTooLong(Error):
    """The request target is longer than the configured limit."""

    code, retryable, outcome_known = "URI_TOO_LONG", False, True


class HeadersTooLarge(Error):
    """The request head is larger than the configured limit."""

    code, retryable, outcome_known = "HEADERS_TOO_LARGE", False, True


class TargetNotFound(Error):
    """The target table does not exist."""

    code, retryable, outcome_known = "TARGET_NOT_FOUND", False, True


class TargetUnsupported(Error):
    """This kind of table cannot be written in a transaction."""

    code, retryable, outcome_known = "TARGET_UNSUPPORTED", False, True


class TargetHasViews(Error):
    """A materialized view of the table cannot get these rows."""

    code, retryable, outcome_known = "TARGET_HAS_VIEWS", False, True


class ClickhouseRejected(Error):
    """ClickHouse refused the statement or the rows."""

    code, retryable, outcome_known = "CLICKHOUSE_REJECTED", False, True


class ClickhouseUnavailable(Error):
    """ClickHouse cannot be reached."""

    code, retryable, outcome_known = "CLICKHOUSE_UNAVAILABLE", True, True


class ClickhouseUnknown(Error):
    """ClickHouse's answer was lost."""

    code, retryable, outcome_known = "CLICKHOUSE_UNKNOWN", True, False


class StoreUnavailable(Error):
    """The coordination store cannot be reached; nothing was changed."""

    code, retryable, outcome_known = "STORE_UNAVAILABLE", True, True


class StoreUnknown(Error):
    """The coordination store's answer was lost."""

    code, retryable, outcome_known = "STORE_UNKNOWN", True, False


class Busy(Error):
    """A configured limit is reached; try again later."""

    code, retryable, outcome_known = "BUSY", True, True


class NotReady(Error):
    """The node is starting or stopping, or has no connection to its store."""

    code, retryable, outcome_known = "NOT_READY", True, True


class Blocked(Error):
    """The commit cannot finish now; chxad retries it, and the transaction's reason says why."""

    code, retryable, outcome_known = "BLOCKED", True, False


class IoFailed(Error):
    """A file operation failed."""

    code, retryable, outcome_known = "IO_FAILED", True, True


class Internal(Error):
    """An internal error of chxad."""

    code, retryable, outcome_known = "INTERNAL", False, False


class NoMemory(Error):
    """Out of memory."""

    code, retryable, outcome_known = "NO_MEMORY", True, True


class InvalidRecord(Error):
    """A stored record cannot be read."""

    code, retryable, outcome_known = "INVALID_RECORD", False, True


class Cancelled(Error):
    """The operation was cancelled before it changed anything."""

    code, retryable, outcome_known = "CANCELLED", True, True


class StoreConflict(Error):
    """Another request changed the record first."""

    code, retryable, outcome_known = "STORE_CONFLICT", True, True


class ExpectationFailed(Error):
    """The Expect header is not supported, except 100-continue."""

    code, retryable, outcome_known = "EXPECTATION_FAILED", False, True


class UnsupportedEncoding(Error):
    """The body's Content-Encoding is not supported here."""

    code, retryable, outcome_known = "UNSUPPORTED_ENCODING", False, True


class PartsLost(Error):
    """Staged rows are missing on the node's disk; roll back and write the rows again."""

    code, retryable, outcome_known = "PARTS_LOST", False, True


class OwnerAlive(Error):
    """The node that owns the transaction holds its lock; end the transaction there."""

    code, retryable, outcome_known = "OWNER_ALIVE", False, True


class RollbackOnly(Error):
    """Rows of answered writes are lost; the transaction can only be rolled back."""

    code, retryable, outcome_known = "ROLLBACK_ONLY", False, True


class Unauthenticated(Error):
    """ClickHouse does not let this user in."""

    code, retryable, outcome_known = "UNAUTHENTICATED", False, True


class AccessDenied(Error):
    """This user may not do this."""

    code, retryable, outcome_known = "ACCESS_DENIED", False, True


class MemberUnavailable(Error):
    """A node that the transaction needs for a shard cannot be reached."""

    code, retryable, outcome_known = "MEMBER_UNAVAILABLE", True, True


class OwnerUnavailable(Error):
    """The node that owns the transaction does not answer."""

    code, retryable, outcome_known = "OWNER_UNAVAILABLE", True, False


class OutsideOverwrite(Error):
    """Rows are outside the partitions that the transaction overwrites."""

    code, retryable, outcome_known = "OUTSIDE_OVERWRITE", False, True


class EmptyReload(Error):
    """The commit would remove rows and put none in their place."""

    code, retryable, outcome_known = "EMPTY_RELOAD", False, True


class Repeated(Error):
    """The rows look like a repeat of earlier ones, and chxad can neither store nor drop them."""

    code, retryable, outcome_known = "REPEATED", False, True


class Unreachable(Error):
    """No node that could serve this can be reached."""

    code, retryable, outcome_known = "UNREACHABLE", True, True


class Lost(Error):
    """The request was sent, but no complete answer came."""

    code, retryable, outcome_known = "LOST", True, False


class Pending(Error):
    """The operation is still running."""

    code, retryable, outcome_known = "PENDING", True, False


class BadAnswer(Error):
    """The answer is not from chxad."""

    code, retryable, outcome_known = "BAD_ANSWER", False, False


class Redirects(Error):
    """Too many redirects."""

    code, retryable, outcome_known = "REDIRECTS", False, True


class Misuse(Error):
    """Calls in the wrong order."""

    code, retryable, outcome_known = "MISUSE", False, True


class StateRefused(Error):
    """The saved state of the sink cannot be used."""

    code, retryable, outcome_known = "STATE_REFUSED", False, True


class RolledBack(Error):
    """It was to be committed, but was rolled back."""

    code, retryable, outcome_known = "ROLLED_BACK", False, True


class Heuristic(Error):
    """Committed, but an operator gave up some of its rows."""

    code, retryable, outcome_known = "HEURISTIC", False, True


class FailedBefore(Error):
    """This handle failed before."""

    code, retryable, outcome_known = "FAILED_BEFORE", False, True


class UnknownCode(Error):
    """The node reports an error that this library does not know."""

    code, retryable, outcome_known = "UNKNOWN_CODE", False, False


class Credentials(Error):
    """The credentials are refused."""

    code, retryable, outcome_known = "CREDENTIALS", False, True

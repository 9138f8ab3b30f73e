// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.ConnectionInitiationException;
import com.clickhouse.client.api.DataTransferException;
import com.clickhouse.client.api.ServerException;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/** What an exception of the official driver tells about the request. */
final class Failures {
    private static final int ACCESS_DENIED = 497;
    private static final int NOT_IMPLEMENTED = 48;
    private static final int SUPPORT_IS_DISABLED = 344;
    private static final Set<Integer> NOT_FOUND = Set.of(60, 81); // UNKNOWN_TABLE, UNKNOWN_DATABASE
    private static final Set<Integer> LEFT = Set.of(210, 649); // NETWORK_ERROR, INVALID_TRANSACTION

    private Failures() {
    }

    private static Stream<Throwable> causes(Throwable failure) {
        return Stream.iterate(failure, Objects::nonNull, Throwable::getCause);
    }

    static String rootMessage(Throwable failure) {
        return causes(failure).map(Throwable::getMessage).filter(Objects::nonNull).reduce("", (outer, inner) -> inner);
    }

    private static Optional<ServerException> answer(Throwable failure) {
        return causes(failure).filter(ServerException.class::isInstance).map(ServerException.class::cast).findFirst();
    }

    private static boolean hasStatus(Throwable failure, int least, int most) {
        return answer(failure).map(ServerException::getTransportProtocolCode)
            .filter(status -> status >= least && status <= most).isPresent();
    }

    /** ClickHouse or the node has answered with an error, and not a proxy before them. */
    static boolean isRefusal(Throwable failure) {
        return answer(failure).filter(answer -> answer.getCode() > 0).isPresent();
    }

    /** An answer that blames the request, and not an overload or another failure that may pass. */
    static boolean isFinal(Throwable failure) {
        return hasStatus(failure, 400, 499);
    }

    static boolean refusesExpression(Throwable failure) {
        return answer(failure).filter(answer -> answer.getCode() == SUPPORT_IS_DISABLED).isPresent();
    }

    static boolean isUnsupported(Throwable failure) {
        return answer(failure).filter(answer -> answer.getCode() == NOT_IMPLEMENTED).isPresent();
    }

    static boolean lacksGrant(Throwable failure) {
        return answer(failure).filter(answer -> answer.getCode() == ACCESS_DENIED).isPresent();
    }

    /** A node with {@code proxy = none} does. */
    static boolean refusesForms(Throwable failure) {
        return hasStatus(failure, 405, 405);
    }

    /** Another node may do better. A statement that has used up its time would not. */
    static boolean isNodeDown(Throwable failure) {
        return hasStatus(failure, 502, 504)
            || causes(failure).anyMatch(ConnectionInitiationException.class::isInstance)
            || causes(failure).anyMatch(DataTransferException.class::isInstance)
                && causes(failure).noneMatch(SocketTimeoutException.class::isInstance);
    }

    /** This node's ClickHouse does not know the table, or its database. */
    static boolean lacksTable(Throwable failure) {
        return answer(failure).filter(answer -> NOT_FOUND.contains(answer.getCode())).isPresent();
    }

    /** The node cannot write, or does not have the open transaction any more. An overload is no such case. */
    static boolean mayHaveLeft(Throwable failure) {
        return wasNotSent(failure) || answer(failure).filter(answer -> LEFT.contains(answer.getCode())).isPresent();
    }

    static boolean wasNotSent(Throwable failure) {
        return causes(failure).anyMatch(ConnectException.class::isInstance);
    }
}

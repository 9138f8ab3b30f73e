// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.Client;
import com.clickhouse.jdbc.ConnectionImpl;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;

/**
 * The official HTTP clients of one connection. Each is made when it is first needed. Thread-safe.
 *
 * <p>The client of the <em>home</em> node serves all that is not written in a transaction, and that of the owner serves
 * a transaction's queries. They live as long as the connection, so a commit ends no result set. For its writes, a
 * transaction has a client of its own, which names it in every request. (A header on the statement would not do: the
 * driver's RowBinary writer drops those.)
 */
final class Links {
    /** The official driver's option for the header that makes a node refuse an INSERT without a transaction. */
    static final String TRANSACTION_REQUIRED = "http_header_X-CHXA-TRANSACTION-REQUIRED";
    /** Likewise, for the header that names the transaction. */
    static final String TRANSACTION = "http_header_X-CHXA-TRANSACTION";

    private final Configuration configuration;
    private final String guard; // null: none
    private final Map<String, ConnectionImpl> atNodes = new HashMap<>();
    private int home;
    private Work work; // null: none
    private ConnectionImpl ofWork;
    private String ownerOfWork;

    /** Under a manager, the node refuses every INSERT outside of a branch. */
    Links(Configuration configuration, boolean hasManager) {
        this.configuration = configuration;
        guard = hasManager ? TRANSACTION_REQUIRED : null;
    }

    synchronized ConnectionImpl home() throws SQLException {
        return at(configuration.nodes.get(home));
    }

    synchronized ConnectionImpl at(String node) throws SQLException {
        if (!atNodes.containsKey(node)) {
            atNodes.put(node, connect(node, guard, "1"));
        }
        return atNodes.get(node);
    }

    synchronized void moveHome() {
        home = (home + 1) % configuration.nodes.size();
    }

    /** Begins the transaction, if it has not begun. */
    synchronized Client of(Work wanted) throws SQLException {
        String owner = wanted.begin();
        if (work != wanted || !owner.equals(ownerOfWork)) {
            leaveWork();
            ownerOfWork = owner;
            ofWork = connect(owner, TRANSACTION, wanted.id);
            work = wanted;
        }
        return ofWork.getClient();
    }

    synchronized void leaveWork() throws SQLException {
        if (work != null) {
            work = null;
            ofWork.close();
        }
    }

    private ConnectionImpl connect(String node, String property, String value) throws SQLException {
        return new ConnectionImpl(configuration.officialUrl(node), configuration.officialProperties(property, value));
    }

    synchronized void close() throws SQLException {
        leaveWork();
        for (ConnectionImpl link : atNodes.values()) {
            link.close();
        }
    }
}

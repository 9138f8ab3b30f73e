// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DatabaseMetaData;

/** The official driver's metadata, and what programs ask before they trust in commit and rollback. */
final class MetaData implements InvocationHandler {
    private final ChxaConnection connection;
    private final DatabaseMetaData official;

    private MetaData(ChxaConnection connection, DatabaseMetaData official) {
        this.connection = connection;
        this.official = official;
    }

    static DatabaseMetaData of(ChxaConnection connection, DatabaseMetaData official) {
        return (DatabaseMetaData) Proxy.newProxyInstance(MetaData.class.getClassLoader(),
            new Class<?>[] {DatabaseMetaData.class}, new MetaData(connection, official));
    }

    @Override
    public Object invoke(Object self, Method method, Object[] arguments) throws Throwable {
        switch (method.getName()) {
        case "equals":
            return self == arguments[0];
        case "supportsTransactions":
        case "supportsDataManipulationTransactionsOnly":
        case "supportsOpenCursorsAcrossCommit":
        case "supportsOpenCursorsAcrossRollback":
        case "supportsOpenStatementsAcrossCommit":
        case "supportsOpenStatementsAcrossRollback":
            return true;
        case "getDefaultTransactionIsolation":
            return Connection.TRANSACTION_READ_COMMITTED;
        case "supportsTransactionIsolationLevel":
            return arguments[0].equals(Connection.TRANSACTION_READ_COMMITTED);
        case "getUserName":
            return connection.atHome(Repeat.ALWAYS, official::getUserName);
        default:
            try {
                return method.invoke(official, arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        }
    }
}

// SPDX-License-Identifier: Apache-2.0
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.SQLException;
import javax.sql.XAConnection;
import javax.transaction.xa.XAResource;
import org.postgresql.xa.PGXADataSource;

/** PostgreSQL, where the JVM may die: after its prepare, or before its commit. */
public final class HaltingPostgres extends PGXADataSource {
    private static final long serialVersionUID = 1;

    /** Runs when PostgreSQL has prepared. */
    static volatile Runnable afterPrepare = () -> { };
    static volatile Runnable beforeCommit = () -> { };

    @Override
    public XAConnection getXAConnection(String user, String password) throws SQLException {
        return watched(XAConnection.class, super.getXAConnection(user, password));
    }

    private static <T> T watched(Class<T> type, Object real) {
        return type.cast(Proxy.newProxyInstance(HaltingPostgres.class.getClassLoader(), new Class<?>[] {type},
            (self, method, arguments) -> {
                String name = method.getName();
                if (name.equals("equals") || name.equals("isSameRM")) {
                    return self == arguments[0];
                }
                if (name.equals("commit")) {
                    beforeCommit.run();
                }
                try {
                    Object result = method.invoke(real, arguments);
                    if (name.equals("prepare")) {
                        afterPrepare.run();
                    }
                    return name.equals("getXAResource") ? watched(XAResource.class, result) : result;
                } catch (InvocationTargetException e) {
                    throw e.getCause();
                }
            }));
    }
}

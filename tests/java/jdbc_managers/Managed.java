// SPDX-License-Identifier: Apache-2.0
import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.internal.jta.transaction.arjunacore.TransactionSynchronizationRegistryImple;
import com.arjuna.ats.jbossatx.jta.RecoveryManagerService;
import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jdbc.AtomikosDataSourceBean;
import io.agroal.api.AgroalDataSource;
import io.agroal.api.configuration.supplier.AgroalDataSourceConfigurationSupplier;
import io.agroal.narayana.NarayanaTransactionIntegration;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Timestamp;
import javax.sql.DataSource;

/**
 * ClickHouse and PostgreSQL under a real manager; the pools for ClickHouse are the manual's.
 *
 * <p>Each has a table t. Rows with a negative n must not be committed.
 */
public final class Managed {
    private static TransactionManager manager;
    private static DataSource clickHouse;
    private static DataSource postgres;

    /** Arguments: the manager, PostgreSQL's URL, and methods of this class. */
    public static void main(String[] args) {
        try {
            if (args[0].equals("narayana")) {
                narayana(args[1]);
            } else {
                atomikos(args[1]);
            }
            for (int i = 2; i < args.length; i++) {
                System.out.println("case " + args[i]);
                Managed.class.getDeclaredMethod(args[i]).invoke(null);
            }
        } catch (Exception e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void narayana(String url) throws Exception {
        RecoveryManagerService recovery = new RecoveryManagerService();
        recovery.create();
        manager = com.arjuna.ats.jta.TransactionManager.transactionManager();
        clickHouse = Manual.narayana(recovery);
        var integration = new NarayanaTransactionIntegration(manager, new TransactionSynchronizationRegistryImple(),
            "postgres", false, recovery);
        postgres = AgroalDataSource.from(new AgroalDataSourceConfigurationSupplier()
            .connectionPoolConfiguration(pool -> pool.maxSize(5).transactionIntegration(integration)
                .connectionFactoryConfiguration(factory ->
                    factory.connectionProviderClass(HaltingPostgres.class).jdbcUrl(url))));
        RecoveryManager.manager().startRecoveryManagerThread();
    }

    private static void atomikos(String url) throws Exception {
        UserTransactionManager atomikos = new UserTransactionManager();
        clickHouse = Manual.atomikos();
        HaltingPostgres source = new HaltingPostgres();
        source.setUrl(url);
        AtomikosDataSourceBean pool = new AtomikosDataSourceBean();
        pool.setUniqueResourceName("postgres");
        pool.setXaDataSource(source);
        pool.setMaxPoolSize(5);
        pool.init();
        atomikos.init();
        postgres = pool;
        manager = atomikos;
    }

    private static void insert(DataSource into, int n) throws SQLException {
        try (Connection connection = into.getConnection();
            PreparedStatement statement = connection.prepareStatement("INSERT INTO t VALUES (?, ?, ?)")) {
            statement.setInt(1, n);
            statement.setTimestamp(2, new Timestamp(0));
            statement.setBoolean(3, true);
            statement.executeUpdate();
        }
    }

    private static void beginBoth(int n) throws Exception {
        manager.begin();
        insert(clickHouse, n);
        insert(postgres, n);
    }

    private static void ask(String step) {
        System.out.println("? " + step);
        try {
            System.in.read();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static void commitRollsBack() throws Exception {
        try {
            manager.commit();
        } catch (RollbackException e) {
            return;
        }
        throw new AssertionError("the commit has returned");
    }

    static void commitAndRollback() throws Exception {
        beginBoth(1);
        manager.commit();
        beginBoth(-1);
        manager.rollback();
    }

    /** Its key is checked at the prepare. */
    static void postgresCannotPrepare() throws Exception {
        beginBoth(-2);
        insert(postgres, -2);
        commitRollsBack();
    }

    static void suspendAndResume() throws Exception {
        beginBoth(2);
        Transaction outer = manager.suspend();
        beginBoth(-3);
        manager.rollback();
        manager.resume(outer);
        insert(clickHouse, 3);
        insert(postgres, 3);
        manager.commit();
    }

    static void twoConnections() throws Exception {
        manager.begin();
        try (Connection first = clickHouse.getConnection()) {
            first.createStatement().execute("INSERT INTO t (n) VALUES (4)");
            insert(clickHouse, 5);
        }
        insert(postgres, 4);
        insert(postgres, 5);
        manager.commit();
    }

    static void readOnlyBranch() throws Exception {
        manager.begin();
        try (Connection connection = clickHouse.getConnection()) {
            connection.createStatement().executeQuery("SELECT count() FROM t").close();
        }
        insert(postgres, 6);
        manager.commit();
        manager.begin(); // and one phase
        insert(clickHouse, 6);
        manager.commit();
    }

    static void rolledBackAtTheNode() throws Exception {
        manager.begin();
        insert(clickHouse, -4);
        ask("roll back what is open");
        commitRollsBack();
        beginBoth(-5);
        ask("roll back what is open");
        commitRollsBack();
    }

    static void timeLimit() throws Exception {
        manager.setTransactionTimeout(3);
        beginBoth(-6);
        Thread.sleep(4000);
        commitRollsBack();
        manager.setTransactionTimeout(0);
    }

    static void nodeIsKilled() throws Exception {
        beginBoth(7);
        HaltingPostgres.afterPrepare = () -> ask("kill and start the node");
        manager.commit();
        HaltingPostgres.afterPrepare = () -> { };
    }

    /** The commit returns while it is blocked, and the recovery ends it. */
    static void blockedCommit() throws Exception {
        beginBoth(8);
        HaltingPostgres.afterPrepare = () -> ask("block the commit");
        manager.commit();
        ask("unblock the commit");
        recover();
    }

    static void dieBeforeTheDecision() throws Exception {
        beginBoth(-7);
        HaltingPostgres.afterPrepare = () -> ask("kill me");
        manager.commit();
    }

    static void dieAfterTheDecision() throws Exception {
        manager.begin();
        insert(postgres, 9);
        insert(clickHouse, 9);
        HaltingPostgres.beforeCommit = () -> ask("kill me");
        manager.commit();
    }

    static void recover() {
        ask("wait until nothing is in doubt");
    }
}

// SPDX-License-Identifier: Apache-2.0
import chxa.jdbc.ChxaXADataSource;
import javax.sql.XADataSource;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.jdbc.JdbcExactlyOnceOptions;
import org.apache.flink.connector.jdbc.JdbcExecutionOptions;
import org.apache.flink.connector.jdbc.JdbcSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Flink 1.20's own JdbcSink.exactlyOnceSink, unchanged, over ChxaXADataSource. Fails in a snapshot and after a checkpoint. */
public final class XaJob {
    /** Arguments: the node's address, the database (with the table a), the number of rows. */
    @SuppressWarnings("deprecation") // it is the old sink that is asked for
    public static void main(String[] args) throws Exception {
        Configuration conf = new Configuration();
        conf.setString("rest.bind-address", "127.0.0.1");
        conf.setString("jobmanager.bind-host", "127.0.0.1");
        conf.setString("restart-strategy.type", "fixed-delay");
        conf.setString("restart-strategy.fixed-delay.attempts", "5");
        conf.setString("restart-strategy.fixed-delay.delay", "100 ms");
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, conf);
        env.enableCheckpointing(100);
        String url = args[0];
        String database = args[1];
        env.fromSource(new DataGeneratorSource<>(n -> n, Long.parseLong(args[2]), RateLimiterStrategy.perCheckpoint(5000), Types.LONG),
            WatermarkStrategy.noWatermarks(), "numbers").map(new Trouble()).addSink(JdbcSink.exactlyOnceSink(
                "INSERT INTO a (n, s) VALUES (?, ?)", (statement, n) -> {
                    statement.setLong(1, n);
                    statement.setString(2, "row " + n);
                },
                JdbcExecutionOptions.builder().withBatchSize(1000).withMaxRetries(0).build(),
                JdbcExactlyOnceOptions.builder().withTransactionPerConnection(false).build(),
                () -> source(url, database)));
        env.execute();
        if (!Trouble.SNAPSHOT_FAILED.get() || !Trouble.COMPLETE_FAILED.get()) {
            throw new AssertionError("the job did not fail");
        }
        System.exit(0);
    }

    private static XADataSource source(String url, String database) {
        ChxaXADataSource source = new ChxaXADataSource();
        source.setUrl(url);
        source.setDatabase(database);
        return source;
    }
}

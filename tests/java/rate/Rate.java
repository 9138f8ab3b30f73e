// SPDX-License-Identifier: Apache-2.0
import chxa.flink.ChxaSink;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.jdbc.JdbcConnectionOptions;
import org.apache.flink.connector.jdbc.JdbcExecutionOptions;
import org.apache.flink.connector.jdbc.JdbcSink;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Writes numbers as fast as a sink takes them, and prints the rows per second. test_rate.py compares the sinks. */
public final class Rate {
    /** Arguments: chxa or jdbc, its URL, the database (with the table t), the number of rows. */
    @SuppressWarnings("deprecation") // the old JDBC sink is the one that people have
    public static void main(String[] args) throws Exception {
        String url = args[1];
        String database = args[2];
        long rows = Long.parseLong(args[3]);
        Configuration conf = new Configuration();
        conf.setString("rest.bind-address", "127.0.0.1");
        conf.setString("jobmanager.bind-host", "127.0.0.1");
        conf.setString("restart-strategy.type", "none");
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, conf);
        env.enableCheckpointing(1000);
        DataStream<Long> numbers = env.fromSource(new DataGeneratorSource<>(n -> n, rows, Types.LONG), WatermarkStrategy.noWatermarks(), "numbers");
        if (args[0].equals("chxa")) {
            numbers.sinkTo(ChxaSink.<Long>builder().url(url).databaseName(database).tableName("t").columns("n", "s")
                .encoder((n, row) -> row.int64(n).string("row " + n)).sinkName("rate").build());
        } else {
            numbers.addSink(JdbcSink.sink("INSERT INTO t (n, s) VALUES (?, ?)", (statement, n) -> {
                statement.setLong(1, n);
                statement.setString(2, "row " + n);
            }, JdbcExecutionOptions.builder().withBatchSize(50_000).withBatchIntervalMs(1000).build(),
                new JdbcConnectionOptions.JdbcConnectionOptionsBuilder().withUrl("jdbc:clickhouse:" + url + "/" + database)
                    .withDriverName("com.clickhouse.jdbc.Driver").build()));
        }
        System.out.println("rows per second: " + rows * 1000 / env.execute().getNetRuntime());
        System.exit(0);
    }
}

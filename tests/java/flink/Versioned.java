// SPDX-License-Identifier: Apache-2.0

import chxa.flink.ChxaSink;
import java.util.Map;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.client.JobExecutionException;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** DataStream jobs into the table t, whose sinks have a version column. Arguments: url, database. */
public final class Versioned {
    private Versioned() {
    }

    public static void main(String[] args) throws Exception {
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2,
            Configuration.fromMap(Map.of("rest.bind-address", "127.0.0.1", "jobmanager.bind-host", "127.0.0.1")));
        ChxaSink.Builder<Long> sink = ChxaSink.<Long>builder().url(args[0]).databaseName(args[1]).tableName("t")
            .columns("n").encoder((n, row) -> row.int64(n)).versionColumn("version");
        DataStream<Long> numbers = env.fromSequence(1, 10);
        numbers.keyBy(n -> n, Types.LONG).sinkTo(sink.sinkName("keyed").build());
        numbers.sinkTo(sink.sinkName("single").build()).setParallelism(1);
        env.execute();
        try {
            env.fromSequence(1, 10).sinkTo(sink.sinkName("unkeyed").build());
            env.execute();
        } catch (JobExecutionException e) {
            e.printStackTrace(System.out);
        }
        env.fromSequence(1, 10).sinkTo(sink.sinkName("split").partitionedByKey().build());
        env.execute();
        System.exit(0);
    }
}

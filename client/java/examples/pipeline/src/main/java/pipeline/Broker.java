// SPDX-License-Identifier: Apache-2.0
package pipeline;

import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import kafka.Kafka;
import kafka.tools.StorageTool;
import org.apache.kafka.common.Uuid;

/** A whole Kafka on 127.0.0.1, one node. Arguments: a folder, a port, another port. */
public final class Broker {
    public static void main(String[] args) throws Exception {
        Path folder = Files.createDirectories(Path.of(args[0]));
        Properties settings = new Properties();
        settings.setProperty("process.roles", "broker,controller");
        settings.setProperty("node.id", "1");
        settings.setProperty("listeners", "PLAINTEXT://127.0.0.1:" + args[1] + ",CONTROLLER://127.0.0.1:" + args[2]);
        settings.setProperty("controller.listener.names", "CONTROLLER");
        settings.setProperty("controller.quorum.voters", "1@127.0.0.1:" + args[2]);
        settings.setProperty("log.dirs", folder.resolve("log").toString());
        settings.setProperty("num.partitions", "3");
        settings.setProperty("group.initial.rebalance.delay.ms", "0");
        for (String count : new String[] {"offsets.topic.replication.factor", "offsets.topic.num.partitions",
            "transaction.state.log.replication.factor", "transaction.state.log.min.isr", "transaction.state.log.num.partitions"}) {
            settings.setProperty(count, "1");
        }
        Path file = folder.resolve("server.properties");
        try (Writer out = Files.newBufferedWriter(file)) {
            settings.store(out, null);
        }
        String cluster = new Uuid(1, 1).toString(); // the same after a restart
        String[] format = {"format", "--ignore-formatted", "-t", cluster, "-c", file.toString()};
        StorageTool.execute(format, System.out);
        Kafka.main(new String[] {file.toString()});
    }
}

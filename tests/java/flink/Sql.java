// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/**
 * Runs the statements of files, as Flink's SQL client does, and waits for each job. Each line of its input is a runtime mode, a restart
 * strategy and a file. It answers with "-- status 0", or with the error and "-- status 1".
 */
public final class Sql {
    private static final Pattern SET = Pattern.compile("SET '(.*)' = '(.*)'");

    public static void main(String[] args) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) {
            String[] words = line.split(" ", 3);
            try {
                run(words[0], words[1], Path.of(words[2]));
                System.out.println("-- status 0");
            } catch (Exception e) {
                e.printStackTrace(System.out);
                System.out.println("-- status 1");
            }
        }
        System.exit(0);
    }

    private static void run(String mode, String restart, Path script) throws Exception {
        Slowly.FAILED.set(false);
        Configuration conf = new Configuration();
        conf.setString("rest.bind-address", "127.0.0.1");
        conf.setString("jobmanager.bind-host", "127.0.0.1");
        conf.setString("execution.checkpointing.interval", "200 ms");
        conf.setString("restart-strategy.type", restart);
        conf.setString("restart-strategy.fixed-delay.delay", "100 ms");
        conf.setString("table.local-time-zone", "UTC");
        conf.setString("execution.runtime-mode", mode);
        StreamTableEnvironment table = StreamTableEnvironment.create(StreamExecutionEnvironment.createLocalEnvironment(1, conf),
            EnvironmentSettings.newInstance().withConfiguration(conf).build());
        for (String statement : Files.readString(script).split(";\n")) {
            Matcher setting = SET.matcher(statement);
            if (setting.matches()) {
                table.getConfig().set(setting.group(1), setting.group(2));
            } else if (!statement.isBlank()) {
                table.executeSql(statement).await();
            }
        }
    }
}

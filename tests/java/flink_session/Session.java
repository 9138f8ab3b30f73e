// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.client.JobCancellationException;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.table.api.TableEnvironment;

/**
 * Starts SQL jobs and lets them run, as Flink's SQL client does. Each line of its input is "start SCRIPT", "cancel" or
 * "stop FOLDER", which makes a savepoint there. "cluster PORT" starts a cluster that outlives its jobs, with its REST
 * interface on that port. It answers "-- done", or with the error and "-- refused".
 */
public final class Session {
    private static final Pattern SET = Pattern.compile("SET '(.*)' = '(.*)'");
    private static JobClient job;

    private Session() {
    }

    public static void main(String[] args) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ", 2);
            try {
                if (words[0].equals("start")) {
                    start(Files.readString(Path.of(words[1])));
                } else if (words[0].equals("cluster")) {
                    startCluster(words[1]);
                } else if (words[0].equals("stop")) {
                    job.stopWithSavepoint(false, words[1], SavepointFormatType.CANONICAL).get();
                    job.getJobExecutionResult().get();
                } else {
                    job.cancel().get();
                    job.getJobExecutionResult().exceptionally(cancelled -> null).get();
                }
                System.out.println("-- done");
            } catch (Exception e) {
                e.printStackTrace(System.out);
                System.out.println("-- refused");
            }
        }
        System.exit(0);
    }

    private static void startCluster(String port) throws Exception {
        Configuration conf = Configuration.fromMap(Map.of("rest.bind-address", "127.0.0.1", "rest.bind-port", port,
            "jobmanager.bind-host", "127.0.0.1", "web.refresh-interval", "50"));
        new MiniCluster(new MiniClusterConfiguration.Builder().setConfiguration(conf).setNumSlotsPerTaskManager(8)
            .build()).start();
    }

    private static void start(String script) {
        String mode = script.contains("SET 'execution.runtime-mode' = 'batch'") ? "batch" : "streaming";
        TableEnvironment table = TableEnvironment.create(Configuration.fromMap(Map.of("execution.runtime-mode", mode,
            "rest.bind-address", "127.0.0.1", "jobmanager.bind-host", "127.0.0.1")));
        for (String statement : script.split(";\n")) {
            Matcher setting = SET.matcher(statement.strip());
            if (setting.matches()) {
                table.getConfig().set(setting.group(1), setting.group(2));
            } else if (!statement.isBlank()) {
                table.executeSql(statement).getJobClient().ifPresent(Session::watch);
            }
        }
    }

    private static boolean isCancellation(Throwable error) {
        return error != null && (error instanceof JobCancellationException || isCancellation(error.getCause()));
    }

    private static void watch(JobClient started) {
        job = started;
        job.getJobExecutionResult().whenComplete((result, error) -> {
            if (error == null) {
                System.out.println("-- the job has ended");
            } else if (!isCancellation(error)) {
                error.printStackTrace(System.out);
                System.out.println("-- the job has failed");
            }
        });
    }
}

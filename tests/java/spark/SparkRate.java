// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.spark.sql.DataFrameWriter;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;

/** Runs a job for each line of its input, "FORMAT URL TABLE ROWS", and prints its seconds. */
public final class SparkRate {
    private SparkRate() {
    }

    /** Argument: a folder. */
    public static void main(String[] args) throws IOException {
        SparkSession spark = Local.start(args[0]);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            DataFrameWriter<Row> writer = spark.range(0, Long.parseLong(words[3]), 1, 4)
                .selectExpr("id", "int(id % 1000) customer", "date_add(date'2024-01-01', int(id % 300)) day",
                    "concat('row ', id) note", "id / 7 amount")
                .write().format(words[0]).mode("append");
            if (words[0].equals("chxa")) {
                writer.option("url", words[1]).option("table", words[2]);
            } else { // the default of 1000 rows in a batch would be much slower
                writer.option("url", "jdbc:clickhouse:" + words[1]).option("dbtable", words[2])
                    .option("driver", "com.clickhouse.jdbc.Driver").option("user", "default").option("password", "")
                    .option("isolationLevel", "NONE").option("batchsize", 100_000);
            }
            long start = System.nanoTime();
            writer.save();
            System.out.println("seconds " + (System.nanoTime() - start) / 1e9);
        }
        spark.stop();
    }
}

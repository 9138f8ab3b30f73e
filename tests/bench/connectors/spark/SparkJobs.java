// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.DataFrameWriter;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;

/** Runs a job for each line of its input, as WideJobs.java does. See spark_cases.py. */
public final class SparkJobs {
    private static final String[] COLUMNS = {
        "timestamp_millis(1767225600000 + id) at", "timestamp_millis(1767225600000 + id + " + below(900) + ") received",
        "id", "bigint(" + below(1_000_000) + ") user_id", "xxhash64(id) session_id", below(50_000) + " product_id",
        below(9) + " quantity", below(9000) + " duration_ms", "200 status", text("kind", 8) + " kind",
        text("C", 40) + " country", text("device", 3) + " device", text("browser", 6) + " browser", "'EUR' currency",
        text("campaign", 100) + " campaign", text("https://shop.example/products/", 50_000) + " url",
        text("https://search.example/?q=", 99_000) + " referrer", text("The product number ", 50_000) + " title",
        "hex(xxhash64(id, 1)) trace", "cast(" + below(100_000) + " * 0.01 AS decimal(18, 2)) amount",
        below(90_000_000) + " / 1e6 latitude", below(180_000_000) + " / 1e6 longitude", below(2) + " = 0 is_new",
    };

    private SparkJobs() {
    }

    private static String below(int end) {
        return "pmod(hash(id, " + end + "), " + end + ")";
    }

    private static String text(String prefix, int kinds) {
        return "concat('" + prefix + "', " + below(kinds) + ")";
    }

    public static void main(String[] args) throws IOException {
        SparkSession spark = Local.start(System.getProperty("java.io.tmpdir"));
        spark.conf().set("spark.sql.session.timeZone", "UTC");
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            Map<String, String> given = new HashMap<>();
            List.of(line.split(" ")).forEach(word -> given.put(word.split("=")[0], word.split("=")[1]));
            DataFrameWriter<Row> writer = writer(spark, given);
            System.gc(); // what the last job left is not this one's heap
            System.out.println("started");
            writer.save();
            System.out.println(given.get("rows"));
        }
        spark.stop();
    }

    private static DataFrameWriter<Row> writer(SparkSession spark, Map<String, String> given) {
        DataFrameWriter<Row> writer = spark
            .range(0, Long.parseLong(given.get("rows")), 1, Integer.parseInt(given.get("parallelism")))
            .selectExpr(COLUMNS).selectExpr(given.get("columns").split(",")).write().mode("append");
        if (!given.get("sink").equals("plain")) {
            writer.format("chxa").option("url", given.get("url")).option("table", given.get("table"));
            return given.get("sink").equals("named") ? writer.option("name", given.get("table")) : writer;
        }
        // The defaults, SQL text and 1000 rows in a batch, would be much slower.
        return writer.format("jdbc").option("url", "jdbc:clickhouse:" + given.get("url"))
            .option("dbtable", given.get("table")).option("driver", "com.clickhouse.jdbc.Driver")
            .option("user", "default").option("password", "").option("isolationLevel", "NONE")
            .option("batchsize", 100_000).option("beta.row_binary_for_simple_insert", true);
    }
}

// SPDX-License-Identifier: Apache-2.0
import org.apache.spark.TaskContext;
import org.apache.spark.api.java.function.FilterFunction;
import org.apache.spark.sql.DataFrameWriter;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;

/** A named job of 4000 rows whose tasks each fail once near their end. It then runs again. */
public final class QuickJob {
    private QuickJob() {
    }

    /** Arguments: a folder, chxad's address, a table. */
    public static void main(String[] args) {
        SparkSession spark = Local.start(args[0]);
        FilterFunction<Long> failOnce = n -> {
            if (n % 2000 == 1900 && TaskContext.get().attemptNumber() == 0) {
                throw new IllegalStateException("planned");
            }
            return true;
        };
        Dataset<Row> rows = spark.range(0, 4000, 1, 2).filter(failOnce).selectExpr("concat('row ', id) s", "id n");
        for (int run = 0; run < 2; run++) {
            named(rows, args).save();
        }
        Dataset<Row> stamped = spark.range(4000).selectExpr("'" + System.nanoTime() + "' s", "id n");
        named(stamped.where("n < 0"), args).save();
        named(stamped, args).option("compare", false).save();
        try {
            named(stamped, args).save();
            throw new AssertionError("other rows were skipped");
        } catch (IllegalStateException e) {
            if (!e.getMessage().contains("That run had 4000 rows, and this one has 4000")) {
                throw e;
            }
        } finally {
            spark.stop();
        }
    }

    private static DataFrameWriter<Row> named(Dataset<Row> rows, String[] args) {
        return rows.write().format("chxa").mode("append").option("url", args[1]).option("table", args[2])
            .option("name", "quick").option("write-bytes", 16_000);
    }
}

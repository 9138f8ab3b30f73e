// SPDX-License-Identifier: Apache-2.0
import org.apache.spark.sql.SparkSession;

/** A Spark in this JVM, on loopback. */
final class Local {
    private Local() {
    }

    /** Two threads, and three attempts for a task. */
    static SparkSession start(String folder) {
        return SparkSession.builder().master("local[2,3]").config("spark.ui.enabled", false)
            .config("spark.driver.host", "127.0.0.1").config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.local.dir", folder).config("spark.sql.warehouse.dir", folder + "/warehouse")
            .config("spark.log.level", "ERROR").getOrCreate();
    }
}

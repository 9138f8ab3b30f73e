// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.spark.sql.internal.SQLConf;
import scala.Tuple2;
import scala.collection.Iterator;

/**
 * A catalog's options, for one use of one of its tables.
 *
 * <p>Calls such as insertInto make the catalog and look up the table while another session is active, or none. Only
 * while Spark builds the write is the DataFrame's session sure to be active. So the options are read then, and what
 * was seen earlier can only make the write fail.
 */
final class CatalogOptions {
    private final String setting;
    private final Options ofTable;
    private final boolean sawOverwrite;

    /** @param ofTable the table's name, and the login with which its columns were read */
    CatalogOptions(String catalog, Options ofTable) {
        setting = "spark.sql.catalog." + catalog;
        this.ofTable = ofTable;
        sawOverwrite = SQLConf.get().contains(setting + ".overwrite");
    }

    /** The session's options, and over them those of the write itself. */
    Options forWrite(SQLConf session, Map<String, String> own) {
        Options.require(session.contains(setting), "the session of these rows has no setting " + setting);
        Map<String, String> set = read(session);
        Options.require(!set.containsKey("table"),
            "a catalog cannot have the option table: RESET " + setting + ".table");
        for (String key : List.of("url", "user")) {
            Options.require(!set.containsKey(key) || set.get(key).equals(ofTable.get(key)), setting + "." + key
                + " had another value when the catalog was first used. Use a catalog of another name for this one");
        }
        if (ofTable.has("password")) {
            set.remove("password");
        }
        set.putAll(own);
        return ofTable.with(set);
    }

    /** For an overwrite that names no partitions. */
    void requireNoneElsewhere() {
        Options.require(!sawOverwrite, setting + ".overwrite is set in the active session, but not in the session of "
            + "these rows. Say what to replace with option(\"overwrite\", …)");
    }

    /**
     * For a batch. In foreachBatch, a SET in the stream's origin may be meant for this write, or for another job. So
     * the write fails if its own session could make it delete or skip other rows than that SET would.
     */
    void requireCurrent(SQLConf session, Map<String, String> own, boolean overwrites) {
        Map<String, String> seen = read(session);
        for (String key : overwrites ? List.of("overwrite", Options.OVERWRITE_MODE, "views", "name", "batch-id")
            : List.of("name", "batch-id")) {
            boolean goesByMode = !own.containsKey("overwrite") && !seen.containsKey("overwrite");
            boolean matters = key.equals(Options.OVERWRITE_MODE) ? goesByMode
                : key.equals("overwrite") || seen.containsKey(key);
            if (matters && !own.containsKey(key)) {
                String now = read(Execution.originOf(session)).get(key);
                Options.require(now == null || now.equals(seen.get(key)), staleText(setting + "." + key, key));
            }
        }
    }

    static String staleText(String name, String option) {
        return name + " has another value in the session that started this stream, and a running stream does not see "
            + "a SET. Give the write its own option(\"" + option + "\", …)";
    }

    private Map<String, String> read(SQLConf session) {
        String prefix = setting + ".";
        Map<String, String> options = new HashMap<>();
        for (Iterator<Tuple2<String, String>> all = session.getAllConfs().iterator(); all.hasNext();) {
            Tuple2<String, String> one = all.next();
            if (one._1().startsWith(prefix)) {
                String other = options.put(one._1().substring(prefix.length()).toLowerCase(Locale.ROOT), one._2());
                Options.require(other == null || other.equals(one._2()),
                    one._1() + " is set twice, in upper and in lower case: RESET one of them");
            }
        }
        return options;
    }
}

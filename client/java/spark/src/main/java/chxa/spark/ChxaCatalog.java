// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import java.io.UncheckedIOException;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableChange;
import org.apache.spark.sql.connector.expressions.Transform;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import scala.Tuple2;
import scala.collection.Iterator;

/** ClickHouse's tables as CATALOG.DATABASE.TABLE, for SQL and {@code writeTo}. It changes no definition. */
public final class ChxaCatalog implements TableCatalog {
    private static final Set<String> LOGIN = Set.of("url", "user", "password");

    private final Map<String, String> login = new HashMap<>();
    private final Map<String, String> initial = new HashMap<>();
    private String name;

    @Override
    public void initialize(String catalogName, CaseInsensitiveStringMap options) {
        name = catalogName;
        initial.putAll(options);
        LOGIN.stream().filter(options::containsKey).forEach(key -> login.put(key, options.get(key)));
    }

    @Override
    public String name() {
        return name;
    }

    @Override
    public String[] defaultNamespace() {
        return new String[] {"default"};
    }

    /** Spark makes a catalog only once. After a later SET, the old name would skip a load as a replay. */
    private Map<String, String> optionsNow() {
        String prefix = "spark.sql.catalog." + name + ".";
        Map<String, String> options = new HashMap<>();
        for (Iterator<Tuple2<String, String>> all = SQLConf.get().getAllConfs().iterator(); all.hasNext();) {
            Tuple2<String, String> setting = all.next();
            if (setting._1().startsWith(prefix)) {
                options.put(setting._1().substring(prefix.length()).toLowerCase(Locale.ROOT), setting._2());
            }
        }
        if (options.isEmpty()) { // the thread's active session is not this catalog's
            options.putAll(initial);
        }
        options.putAll(login);
        return options;
    }

    @Override
    public Table loadTable(Identifier id) throws NoSuchTableException {
        if (id.namespace().length != 1) {
            throw new NoSuchTableException(id);
        }
        Map<String, String> given = optionsNow();
        Options.require(!given.containsKey("table"), "the catalog " + name + " cannot have the option table");
        given.put("table", ChxaClient.quote(id.namespace()[0]) + "." + ChxaClient.quote(id.name()));
        Options options = new Options(given);
        try {
            return new ChxaTable(options, SparkTypes.schemaOf(options.readTable()));
        } catch (ChxaException e) {
            if (e.code() == ErrorCode.TARGET_NOT_FOUND) {
                throw new NoSuchTableException(id);
            }
            throw new UncheckedIOException(e.getMessage(), e);
        }
    }

    @Override
    public Identifier[] listTables(String[] namespace) {
        Options.require(namespace.length == 1, "name a database: " + name + ".DATABASE");
        try {
            String tables = Options.client(login).build()
                .query("SHOW TABLES FROM " + ChxaClient.quote(namespace[0]) + " FORMAT JSON");
            return Json.parse(tables).objects("data").stream()
                .map(table -> Identifier.of(namespace, table.text("name"))).toArray(Identifier[]::new);
        } catch (ChxaException e) {
            throw new UncheckedIOException(e.getMessage(), e);
        }
    }

    @Override
    @SuppressWarnings("deprecation") // Spark's newer methods end here
    public Table createTable(Identifier id, StructType schema, Transform[] partitions, Map<String, String> properties) {
        throw refused("create");
    }

    @Override
    public Table alterTable(Identifier id, TableChange... changes) {
        throw refused("alter");
    }

    @Override
    public boolean dropTable(Identifier id) {
        throw refused("drop or replace");
    }

    @Override
    public void renameTable(Identifier from, Identifier to) {
        throw refused("rename");
    }

    private static UnsupportedOperationException refused(String verb) {
        return new UnsupportedOperationException("chxa does not " + verb + " tables: do that in ClickHouse. "
            + "To replace a table's rows, use INSERT OVERWRITE, or mode(\"overwrite\") with save or insertInto");
    }
}

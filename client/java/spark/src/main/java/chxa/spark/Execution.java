// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.spark.Dependency;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.connector.write.Write;
import org.apache.spark.sql.execution.LogicalRDD;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import scala.Option;
import scala.collection.Iterable;
import scala.collection.Iterator;

/** What Spark knows about the query that this thread of the driver runs, but does not tell a connector. */
final class Execution {
    private static final String OWN_ID = "spark.sql.execution.id";
    /** Within foreachBatch, this is the micro-batch's. */
    private static final String ROOT_ID = "spark.sql.execution.root.id";

    private Execution() {
    }

    /** The statement that makes this write, before Spark has optimized it. */
    static V2WriteCommand statementOf(Write write) {
        V2WriteCommand statement = findStatement(write);
        if (statement == null) {
            throw new UnsupportedOperationException("chxa cannot find out whether this statement fills the columns by "
                + "name or by position. Write with format(\"chxa\")");
        }
        return statement;
    }

    /** The same, or null. */
    static V2WriteCommand findStatement(Write write) {
        QueryExecution query = find(OWN_ID);
        List<LogicalPlan> planned = query == null ? List.of() : writesIn(query.optimizedPlan());
        List<LogicalPlan> analyzed = query == null ? List.of() : writesIn(query.analyzed());
        for (int i = 0; i < planned.size() && planned.size() == analyzed.size(); i++) {
            if (planned.get(i).productIterator().contains(Option.apply(write))) {
                return (V2WriteCommand) analyzed.get(i);
            }
        }
        return null;
    }

    /** Whether Spark has parsed the write's statement from a text. False: it comes from a DataFrame's methods. */
    static boolean isSql(Write write) {
        return ((LogicalPlan) statementOf(write)).origin().line().isDefined();
    }

    /** One statement may have several INSERTs. */
    private static List<LogicalPlan> writesIn(LogicalPlan plan) {
        if (plan instanceof V2WriteCommand) {
            return List.of(plan);
        }
        List<LogicalPlan> writes = new ArrayList<>();
        list(plan, "children").forEach(child -> writes.addAll(writesIn((LogicalPlan) child)));
        return writes;
    }

    /** For an INSERT with a list of columns, Spark renames the fields of structs by position. This undoes it. */
    static StructType fieldsOf(V2WriteCommand statement) {
        LogicalPlan query = statement.query();
        StructField[] fields = query.schema().fields().clone();
        List<Object> selected = query instanceof Project ? list(query, "projectList") : List.of();
        for (int i = 0; i < selected.size(); i++) {
            Object value = selected.get(i) instanceof Alias ? ((Alias) selected.get(i)).child() : null;
            if (value instanceof Cast && isSparksRenaming((Cast) value)) {
                fields[i] =
                    new StructField(fields[i].name(), ((Cast) value).child().dataType(), true, fields[i].metadata());
            }
        }
        return new StructType(fields);
    }

    private static boolean isSparksRenaming(Cast cast) {
        return cast.getTagValue(Cast.USER_SPECIFIED_CAST()).isEmpty()
            && DataType.equalsStructurally(cast.child().dataType(), cast.dataType(), true);
    }

    /** Whether a stream runs this thread, and is at this micro-batch. */
    static boolean isAtBatch(long number) {
        return Long.toString(number).equals(property("streaming.sql.batchId"));
    }

    /** When Spark chose the micro-batch's input; 0: not known. The checkpoint keeps it, so a repeat has the same. */
    static long batchTimeMs() {
        for (String id : List.of(OWN_ID, ROOT_ID)) {
            QueryExecution query = find(id);
            if (isMicroBatch(query)) {
                return (Long) get(get(query, "offsetSeqMetadata"), "batchTimestampMs");
            }
        }
        return 0;
    }

    private static boolean isMicroBatch(QueryExecution query) {
        return query != null && query.getClass().getSimpleName().equals("IncrementalExecution");
    }

    /** Whether this write is within foreachBatch, and Spark computes its rows from those of the micro-batch. */
    static boolean readsMicroBatch() {
        QueryExecution write = find(OWN_ID);
        QueryExecution batch = find(ROOT_ID);
        if (write == null || !isMicroBatch(batch)) {
            return false;
        }
        Deque<Object> sources = new ArrayDeque<>();
        for (Object leaf : list(write.analyzed(), "collectLeaves")) {
            if (leaf instanceof LogicalRDD) {
                sources.add(((LogicalRDD) leaf).rdd());
            }
        }
        for (Set<Object> seen = new HashSet<>(); !sources.isEmpty() && sources.peek() != batch.toRdd();) {
            Object rdd = sources.remove();
            if (seen.add(rdd)) {
                list(rdd, "dependencies").forEach(parent -> sources.add(((Dependency<?>) parent).rdd()));
            }
        }
        return !sources.isEmpty();
    }

    /** A stream runs in a copy of the session that started it. Returns that session; for any other, itself. */
    static SQLConf originOf(SQLConf session) {
        Object stream = streamOf(session);
        return stream == null ? session : sessionOf(stream);
    }

    /** The run of the stream that owns this thread or this session; "": none. A restart makes another run. */
    static String runOf(SQLConf session) {
        QueryExecution root = find(ROOT_ID);
        Object stream = streamOf(isMicroBatch(root) ? sessionOf(root) : session);
        return stream == null ? "" : get(stream, "runId").toString();
    }

    private static Object streamOf(SQLConf session) {
        Object shared = get(SparkSession.active(), "sharedState");
        for (Object stream : ((Map<?, ?>) get(shared, "activeStreamingQueries")).values()) {
            Object batch = get(stream, "lastExecution");
            if (batch != null && session.equals(sessionOf(batch))) {
                return stream;
            }
        }
        return null;
    }

    private static SQLConf sessionOf(Object owner) {
        return (SQLConf) get(get(get(owner, "sparkSession"), "sessionState"), "conf");
    }

    static boolean isContinuous() {
        return "true".equals(property("__is_continuous_processing"));
    }

    private static String property(String name) {
        return SparkContext.getOrCreate().getLocalProperty(name);
    }

    private static QueryExecution find(String idProperty) {
        String id = property(idProperty);
        return id == null ? null : SQLExecution.getQueryExecution(Long.parseLong(id));
    }

    static List<Object> list(Object owner, String method) {
        return list((Iterable<?>) get(owner, method));
    }

    static List<Object> list(Iterable<?> items) {
        List<Object> list = new ArrayList<>();
        for (Iterator<?> all = items.iterator(); all.hasNext();) {
            list.add(all.next());
        }
        return list;
    }

    /** For a method whose result has another class in Spark 4 than in 3.5. */
    private static Object get(Object owner, String method) {
        try {
            return owner.getClass().getMethod(method).invoke(owner);
        } catch (ReflectiveOperationException e) {
            throw new UnsupportedOperationException("chxa does not know this version of Spark: " + e, e);
        }
    }
}

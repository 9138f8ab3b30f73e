// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import java.util.HashMap;
import java.util.Map;
import java.util.WeakHashMap;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.trees.Origin;
import org.apache.spark.sql.connector.write.Write;

/**
 * Tells a named write from the others of its micro-batch or statement. To the store, they all look like repeats.
 *
 * <p>A program may also retry a write that has succeeded. That one has the same marks: within the micro-batch its
 * filters, and within a statement's text its place.
 */
final class Siblings {
    /** The marks of the writes that have succeeded, by their scope and name, for as long as Spark keeps the scope. */
    private static final Map<Object, Map<String, Object>> DONE = new WeakHashMap<>();

    private final String name;
    private final Map<Object, Object> marks = new HashMap<>(); // by scope

    /** In the thread that runs the write. The name includes the batch's number. */
    Siblings(String name, Write write) {
        this.name = name;
        LogicalPlan statement = (LogicalPlan) Execution.findStatement(write);
        if (statement == null) {
            return;
        }
        Object batch = Execution.microBatch();
        if (batch != null) {
            marks.put(batch, Execution.conditionsOf(statement));
        }
        Origin origin = statement.origin();
        if (origin.sqlText().isDefined()) {
            marks.put(origin.sqlText().get(), origin.startIndex());
        }
    }

    /** The write has committed, or was skipped. */
    void add() {
        synchronized (DONE) {
            marks.forEach((scope, mark) -> {
                Map<String, Object> done = DONE.remove(scope); // its key may be an equal text that is about to go
                DONE.put(scope, done == null ? new HashMap<>() : done);
                DONE.get(scope).put(name, mark);
            });
        }
    }

    /** Whether another write has used the name. */
    boolean hasOther() {
        synchronized (DONE) {
            return marks.entrySet().stream().anyMatch(own -> !own.getValue().equals(
                DONE.getOrDefault(own.getKey(), Map.of()).getOrDefault(name, own.getValue())));
        }
    }
}

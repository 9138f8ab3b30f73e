// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.expressions.ExpressionWithRandomSeed;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.XXH64;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Range;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.catalyst.trees.TreeNode;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.datasources.FileFormat;
import org.apache.spark.sql.execution.datasources.jdbc.JDBCOptions;
import org.apache.spark.unsafe.types.UTF8String;
import org.apache.spark.util.AccumulatorV2;
import scala.Product;
import scala.Some;
import scala.collection.Iterable;

/**
 * Tells whether two writes of one stream are the same: they are if they have the same rows. With {@code compare=false},
 * the same query is enough, although it gives other rows once its source has changed. Spark knows an RDD or a function
 * only as an object, so a program that builds its DataFrame again may get another query.
 *
 * <p>Values that change with each run, such as those of rand() and now(), are left out of the rows. The query's shape
 * then stands for them. Spark's own canonical plan is of no use here, because it depends on random seeds.
 */
final class Fingerprint {
    private final SteadyFields steady;
    private final Map<Object, Integer> ids = new HashMap<>();
    private final long fieldNames;
    private long shape;
    private long objects; // of which only the identity is known

    Fingerprint(LogicalPlan query, SteadyFields steady) {
        this.steady = steady;
        add(query.schema().fieldNames());
        fieldNames = shape;
        add(query);
    }

    long ofQuery() {
        return steady.rowsVary() ? shape : shape + objects;
    }

    long ofRows(long checksum) {
        return checksum + (steady.isAllSteady() ? fieldNames : shape);
    }

    private void add(Object part) {
        if (part instanceof NamedExpression) { // Spark makes up names, and puts seeds into them
            addId(((NamedExpression) part).exprId());
            add(Execution.list(part, "children").toArray());
        } else if (part instanceof SubqueryAlias || part instanceof View) {
            add(Execution.list(part, "children").toArray());
        } else if (part instanceof ExpressionWithRandomSeed) {
            addParts((Product) ((ExpressionWithRandomSeed) part).withNewSeed(0));
        } else if (part instanceof CatalogTable) { // sources count by their names, not by their state
            add(((CatalogTable) part).identifier());
        } else if (part instanceof Table) {
            add(((Table) part).name());
        } else if (part instanceof JDBCOptions) {
            add(((JDBCOptions) part).parameters());
        } else if (part instanceof FileFormat || part instanceof AccumulatorV2) {
            add(part.getClass().getName());
        } else if (part instanceof Object[]) {
            Arrays.stream((Object[]) part).forEach(this::add);
        } else if (part instanceof Iterable) {
            Execution.list((Iterable<?>) part).forEach(this::add);
            add("end");
        } else if (part instanceof Product) {
            addParts((Product) part);
        } else if (part instanceof byte[]) {
            add(Arrays.toString((byte[]) part));
        } else if (part == null || hasValue(part)) { // the text may be shortened, and the hash code is weak
            shape = XXH64.hashUTF8String(UTF8String.fromString(part + " " + Objects.hashCode(part)), shape);
        } else {
            objects = XXH64.hashInt(System.identityHashCode(part), objects);
        }
    }

    private void addParts(Product node) {
        add(node.productPrefix());
        boolean hasIds = node.productPrefix().endsWith("Id")
            || node instanceof TreeNode && !(node instanceof Literal || node instanceof Range);
        for (int i = 0; i < node.productArity(); i++) {
            Object part = node.productElement(i);
            if (hasIds && (part instanceof Some ? ((Some<?>) part).get() : part) instanceof Long) {
                addId(List.of(node.productPrefix().replaceFirst("(Def|Ref)$", ""), part));
            } else {
                add(part);
            }
        }
    }

    /** Ids and seeds are new each time that a query is built. Only the order of their first use counts. */
    private void addId(Object id) {
        add(ids.computeIfAbsent(id, unknown -> ids.size()));
    }

    private static boolean hasValue(Object part) {
        try {
            return part.getClass().getMethod("hashCode").getDeclaringClass() != Object.class;
        } catch (NoSuchMethodException e) {
            throw new IllegalStateException(e);
        }
    }
}

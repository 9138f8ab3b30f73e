// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.spark.sql.catalyst.expressions.ExprId;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.Sample;
import org.apache.spark.sql.catalyst.trees.TreePattern;

/** Finds the fields of a query that do not change by themselves, as those of rand() and now() do. */
final class SteadyFields {
    /** The tasks add up a hash of these fields for each row. */
    final int[] places;
    private final Set<ExprId> varying = new HashSet<>();
    private boolean rowsVary;

    SteadyFields(LogicalPlan query) {
        findVarying(query);
        List<ExprId> fields = idsOf(query, "output");
        places = IntStream.range(0, fields.size()).filter(i -> !varying.contains(fields.get(i))).toArray();
    }

    /** Whether chance or the clock chooses the rows. Even the steady fields may then differ between two runs. */
    boolean rowsVary() {
        return rowsVary;
    }

    /** Whether nothing in the query changes by itself. */
    boolean isAllSteady() {
        return !rowsVary && varying.isEmpty();
    }

    private void findVarying(LogicalPlan node) {
        Execution.list(node, "children").forEach(child -> findVarying((LogicalPlan) child));
        for (Object one : Execution.list(node, "expressions")) {
            Expression value = (Expression) one;
            if (!value.deterministic() || value.containsPattern(TreePattern.CURRENT_LIKE())
                || idsOf(value, "references").stream().anyMatch(varying::contains)) {
                if (node instanceof Project) {
                    varying.add(((NamedExpression) value).exprId());
                } else {
                    rowsVary = true;
                }
            }
        }
        rowsVary |= node instanceof Sample;
        if (!(node instanceof Project)) { // a union, for one, passes values on under other ids
            rowsVary |= idsOf(node, "inputSet").stream().filter(varying::contains)
                .anyMatch(id -> !idsOf(node, "output").contains(id));
        }
    }

    private static List<ExprId> idsOf(Object owner, String fields) {
        return Execution.list(owner, fields).stream().map(field -> ((NamedExpression) field).exprId())
            .collect(Collectors.toList());
    }
}

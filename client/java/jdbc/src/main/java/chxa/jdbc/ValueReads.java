// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;

/**
 * The values of an INSERT that may read a table, as plain SELECTs.
 *
 * <p>The node cannot look into a form. It sees these instead, and must refuse one that reads a changed table,
 * because the form would get the committed rows. It does so for any query that names a virtual column.
 */
final class ValueReads {
    private static final int VALUES_IN_A_SELECT = 200;
    /** The official driver makes these calls of bound values. */
    private static final Set<String> BOUND_CALLS = Set.of("fromUnixTimestamp64Nano", "unhex");
    /** After these words, a table's name may follow, also as a string. */
    private static final Pattern NAMES_TABLE = Pattern.compile("(?i)SELECT|IN|dict\\w+|joinGet\\w*");

    private ValueReads() {
    }

    static List<String> selects(List<ValuesInsert.Row> rows) {
        Map<String, String> samples = new LinkedHashMap<>();
        rows.forEach(row -> row.values.forEach(value -> samples.putIfAbsent(kind(value), value)));
        samples.remove("");
        List<String> values = new ArrayList<>(samples.values());
        List<String> selects = new ArrayList<>();
        for (int i = 0; i < values.size(); i += VALUES_IN_A_SELECT) {
            List<String> some = values.subList(i, Math.min(values.size(), i + VALUES_IN_A_SELECT));
            selects.add("SELECT ignore(" + String.join("\n), ignore(", some) + "\n) AS _table");
        }
        return selects;
    }

    /** Values of one kind read the same tables, as through a function of CREATE FUNCTION. Empty: it reads none. */
    private static String kind(String value) {
        StringBuilder calls = new StringBuilder();
        Tokens tokens = new Tokens(value, 0);
        while (!tokens.atEnd()) {
            String name = tokens.isName() ? tokens.text() : "";
            tokens.next();
            if (NAMES_TABLE.matcher(name).matches()) {
                return value;
            }
            if (!name.isEmpty() && tokens.is("(") && !BOUND_CALLS.contains(name)) {
                calls.append(name).append('(');
            }
        }
        return calls.toString();
    }
}

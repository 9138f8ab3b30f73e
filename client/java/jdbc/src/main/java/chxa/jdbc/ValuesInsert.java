// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The pieces of {@code INSERT INTO [TABLE] [database.]table [(columns)] [SETTINGS …] VALUES rows}. */
final class ValuesInsert {
    /** All between INTO and VALUES. */
    String target;
    String database = ""; // empty: the current one
    String table;
    /** Without the brackets; null: there is none. */
    String columnList;
    /** ClickHouse's. */
    final Map<String, String> settings = new LinkedHashMap<>();
    /** The whole clause, also with the node's settings; empty: there is none. */
    String settingsText;
    private final String sql;
    private int rowsBegin;

    private ValuesInsert(String sql) {
        this.sql = sql;
    }

    /** Reads up to the rows. Returns null for a statement of another form. */
    static ValuesInsert parse(String sql) {
        ValuesInsert insert = new ValuesInsert(sql);
        Tokens tokens = new Tokens(sql, 0);
        if (!tokens.skip("INSERT") || !tokens.skip("INTO")) {
            return null;
        }
        int targetBegin = tokens.begin();
        tokens.skip("TABLE");
        if (!tokens.isName() || tokens.is("FUNCTION")) {
            return null;
        }
        insert.table = tokens.takeUnquoted();
        if (tokens.skip(".")) {
            insert.database = insert.table;
            insert.table = tokens.takeUnquoted();
        }
        if (tokens.is("(")) {
            List<String> columns = insert.elements(tokens);
            insert.columnList = columns == null ? null : String.join(", ", columns);
        }
        int settingsBegin = tokens.begin();
        for (boolean more = tokens.skip("SETTINGS"); more; more = tokens.skip(",")) {
            String name = tokens.takeUnquoted();
            insert.settings.put(name, tokens.skip("=") ? settingValue(tokens) : "1");
        }
        insert.settings.keySet().removeIf(name -> name.startsWith("chxa_"));
        insert.settingsText = sql.substring(settingsBegin, tokens.begin());
        insert.target = sql.substring(targetBegin, tokens.begin());
        tokens.skip("FORMAT");
        insert.rowsBegin = tokens.end();
        return tokens.is("VALUES") ? insert : null;
    }

    /** Those of the {@link #columnList}; null if that has more than names. */
    List<String> columnNames() {
        List<String> names = new ArrayList<>();
        Tokens tokens = new Tokens(columnList, 0);
        do {
            String name = tokens.takeUnquoted();
            names.add(tokens.skip(".") ? name + "." + tokens.takeUnquoted() : name);
        } while (tokens.skip(","));
        return tokens.atEnd() && !names.contains("*") ? names : null;
    }

    private static String settingValue(Tokens tokens) {
        String value = (tokens.skip("-") ? "-" : "") + tokens.takeUnquoted();
        return tokens.skip(".") ? value + "." + tokens.takeUnquoted() : value;
    }

    static final class Row {
        List<String> values;
        /** From behind its opening bracket up to the next row. */
        String text;
    }

    /** Returns null if the statement ends in anything but rows. */
    List<Row> rows() {
        List<Row> rows = new ArrayList<>();
        Tokens tokens = new Tokens(sql, rowsBegin);
        while (tokens.is("(")) {
            int begin = tokens.end();
            Row row = new Row();
            row.values = elements(tokens);
            if (row.values == null) {
                return null;
            }
            tokens.skip(",");
            row.text = sql.substring(begin, tokens.begin());
            rows.add(row);
        }
        tokens.skip(";");
        return tokens.atEnd() ? rows : null;
    }

    /** Reads a list from its opening bracket to behind the closing one; null if it has none, or an empty element. */
    private List<String> elements(Tokens tokens) {
        List<String> elements = new ArrayList<>();
        tokens.next();
        while (!tokens.skip(")")) {
            int begin = tokens.begin();
            int end = begin;
            for (int depth = 0; !tokens.atEnd() && (depth > 0 || !tokens.is(",") && !tokens.is(")")); tokens.next()) {
                depth += tokens.nesting();
                end = tokens.end();
            }
            if (end == begin) {
                return null;
            }
            elements.add(sql.substring(begin, end));
            tokens.skip(",");
        }
        return elements;
    }
}

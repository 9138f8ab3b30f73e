// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import java.util.Arrays;

/**
 * The format of records that are strings or bytes. They go to ClickHouse as they are, one after the other. So a record
 * must not end within a row: ClickHouse would read the next record as its rest.
 */
enum TextFormat {
    JSON("JSONEachRow") {
        /** Objects, also in an array. ClickHouse accepts an array only as a whole INSERT, so its brackets go. */
        @Override
        byte[] whole(byte[] text) {
            int from = 0;
            int to = text.length;
            while (from < to && isBlank(text[from])) {
                from++;
            }
            while (from < to && isBlank(text[to - 1])) {
                to--;
            }
            boolean isArray = to - from >= 2 && text[from] == '[' && text[to - 1] == ']';
            byte[] objects = isArray ? Arrays.copyOfRange(text, from + 1, to - 1) : Arrays.copyOfRange(text, from, to);
            requireObjects(objects);
            return objects;
        }
    },
    CSV("CSV") {
        @Override
        byte[] whole(byte[] text) {
            boolean inQuotes = false;
            boolean mayOpen = true; // at the start of a field, or after a quote that may be doubled
            for (byte c : text) {
                if (c == '"' && (inQuotes || mayOpen)) {
                    inQuotes = !inQuotes;
                    mayOpen = true;
                } else if (!inQuotes) {
                    mayOpen = ",;|\n".indexOf(c) >= 0 || mayOpen && isBlank(c);
                }
            }
            if (inQuotes) {
                throw new IllegalArgumentException("the CSV ends within quotes");
            }
            return text;
        }
    },
    TSV("TabSeparated") {
        @Override
        byte[] whole(byte[] text) {
            int end = text.length > 0 && text[text.length - 1] == '\n' ? text.length - 1 : text.length;
            int backslashes = 0;
            while (backslashes < end && text[end - 1 - backslashes] == '\\') {
                backslashes++;
            }
            if (backslashes % 2 == 1) {
                throw new IllegalArgumentException("the TSV ends with a backslash");
            }
            return text;
        }
    };

    /** Its name in ClickHouse. */
    final String format;

    TextFormat(String format) {
        this.format = format;
    }

    /**
     * The record's rows, with a newline at the end; null if it is empty.
     *
     * @throws IllegalArgumentException if it ends within a row
     */
    byte[] lines(byte[] record) {
        boolean hasMark = record.length >= 3 && record[0] == (byte) 0xEF && record[1] == (byte) 0xBB
            && record[2] == (byte) 0xBF; // ClickHouse skips a byte order mark only at the start of an INSERT
        byte[] text = whole(hasMark ? Arrays.copyOfRange(record, 3, record.length) : record);
        if (text.length == 0) {
            return null;
        }
        if (text[text.length - 1] == '\n') {
            return text;
        }
        byte[] line = Arrays.copyOf(text, text.length + 1);
        line[text.length] = '\n';
        return line;
    }

    abstract byte[] whole(byte[] text);

    private static boolean isBlank(byte c) {
        return c == ' ' || c == '\t' || c == '\r' || c == '\n';
    }

    private static void requireObjects(byte[] text) {
        int depth = 0;
        boolean inString = false;
        boolean mayHaveComma = false;
        for (int i = 0; i < text.length; i++) {
            byte c = text[i];
            if (inString) {
                inString = c != '"';
                i += c == '\\' ? 1 : 0;
            } else if (depth > 0 || c == '{') {
                inString = c == '"';
                depth += c == '{' ? 1 : c == '}' ? -1 : 0;
                mayHaveComma = true;
            } else if (c == ',' && mayHaveComma) {
                text[i] = ' ';
                mayHaveComma = false;
            } else if (!isBlank(c)) {
                throw new IllegalArgumentException("the value is not a record with fields, and not a JSON object. "
                    + "For CSV or TSV, set sink.string.format");
            }
        }
        if (depth > 0) {
            throw new IllegalArgumentException("the JSON ends within an object");
        }
    }
}

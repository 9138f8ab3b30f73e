// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Reads expressions as ClickHouse's system tables show them: without comments, and with odd names in backticks. */
public final class SqlText {
    /** A string; a name (group 1), which may be a function's (group 2); or another character. */
    private static final Pattern TOKEN = Pattern.compile(
        "(?s)'(?:[^'\\\\]|\\\\.)*+'|((?:`(?:[^`\\\\]|\\\\.)*+`|[\\w.])++)(\\()?|.");

    private SqlText() {
    }

    private static List<MatchResult> tokens(String text) {
        return TOKEN.matcher(text).results().collect(Collectors.toList());
    }

    /** The text without the quotes of its names. */
    public static String bare(String text) {
        return text.replaceAll("\\\\(.)|`", "$1").trim();
    }

    /** The expressions of a list, without the quotes of their names. */
    public static List<String> elements(String list) {
        return split(list).stream().map(SqlText::bare).collect(Collectors.toList());
    }

    /** The expressions of a list, as they are written. */
    public static List<String> split(String list) {
        List<String> elements = new ArrayList<>();
        int depth = 0;
        int begin = 0;
        for (MatchResult token : tokens(list)) {
            if (token.group(2) != null || token.group().matches("[(\\[]")) {
                depth++;
            } else if (token.group().matches("[)\\]]")) {
                depth--;
            } else if (depth == 0 && token.group().equals(",")) {
                elements.add(list.substring(begin, token.start()).trim());
                begin = token.end();
            }
        }
        elements.add(list.substring(begin).trim());
        return elements;
    }

    /** The expression of PARTITION BY in an engine's clauses; empty if they have none. */
    static String partitionKey(String engineFull) {
        List<MatchResult> words = tokens(engineFull);
        words.removeIf(token -> token.group().isBlank());
        int begin = -1;
        for (int i = 0; i + 1 < words.size(); i++) {
            String pair = words.get(i).group() + " " + words.get(i + 1).group();
            if (pair.equals("PARTITION BY")) {
                begin = words.get(i + 1).end();
            } else if (begin >= 0 && (pair.equals("PRIMARY KEY") || pair.equals("ORDER BY"))) {
                return engineFull.substring(begin, words.get(i).start());
            }
        }
        return begin < 0 ? "" : engineFull.substring(begin);
    }

    /** The functions that the expression calls. */
    static List<String> functions(String expression) {
        return tokens(expression).stream().filter(token -> token.group(2) != null).map(token -> token.group(1))
            .collect(Collectors.toList());
    }

    /** Whether the text has this word outside of its strings, with or without arguments. */
    static boolean mentions(String text, String word) {
        return tokens(text).stream().anyMatch(token -> word.equals(token.group(1)));
    }

    /** Whether the expression names this column, or a part of it such as {@code column.1}. */
    public static boolean names(String expression, String column) {
        return tokens(expression).stream().filter(token -> token.group(1) != null && token.group(2) == null)
            .anyMatch(token -> (bare(token.group(1)) + ".").startsWith(column + "."));
    }
}

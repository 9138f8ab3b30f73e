// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

/** Steps through a ClickHouse statement, past white space and comments. */
final class Tokens {
    private final String sql;
    /** Of the current token; at the end, both are the text's length. */
    private int begin;
    private int end;

    /** At the first token from this index on. */
    Tokens(String sql, int from) {
        this.sql = sql;
        end = from;
        next();
    }

    int begin() {
        return begin;
    }

    int end() {
        return end;
    }

    boolean atEnd() {
        return begin == sql.length();
    }

    String text() {
        return sql.substring(begin, end);
    }

    boolean is(String text) {
        return end - begin == text.length() && sql.regionMatches(true, begin, text, 0, text.length());
    }

    boolean isWord() {
        return !atEnd() && (Character.isLetter(sql.charAt(begin)) || sql.charAt(begin) == '_');
    }

    boolean isName() {
        return !atEnd() && (isWordPart(sql.charAt(begin)) || "`\"".indexOf(sql.charAt(begin)) >= 0);
    }

    /** 1 for an opening bracket of any kind, -1 for a closing one, else 0. */
    int nesting() {
        char first = atEnd() ? ' ' : sql.charAt(begin);
        return "([{".indexOf(first) >= 0 ? 1 : ")]}".indexOf(first) >= 0 ? -1 : 0;
    }

    /** Goes on if the token is this one. */
    boolean skip(String text) {
        boolean found = is(text);
        if (found) {
            next();
        }
        return found;
    }

    /** Returns a name or a string without its quotes, and goes on. */
    String takeUnquoted() {
        String text = text();
        next();
        String quote = text.length() < 2 ? "" : text.substring(0, 1);
        if (!quote.matches("['`\"]")) {
            return text;
        }
        return text.substring(1, text.length() - 1).replaceAll("\\\\(['`\"\\\\])|" + quote + "(" + quote + ")", "$1$2");
    }

    void next() {
        begin = skipSpace(end);
        end = atEnd() ? begin : endOfToken();
    }

    private int endOfToken() {
        char first = sql.charAt(begin);
        if (first == '\'' || first == '`' || first == '"') {
            return endOfQuoted(first);
        }
        int at = begin + 1;
        if (first == '$') { // $tag$ … $tag$
            int second = sql.indexOf('$', at);
            boolean isTag = second > 0 && sql.substring(at, second).chars().allMatch(c -> isWordPart((char) c));
            int closing = isTag ? sql.indexOf(sql.substring(begin, second + 1), second + 1) : -1;
            if (closing > 0) {
                return closing + second + 1 - begin;
            }
        }
        while (isWordPart(first) && at < sql.length() && isWordPart(sql.charAt(at))) {
            at++;
        }
        return at;
    }

    private int endOfQuoted(char quote) {
        for (int at = begin + 1; at < sql.length(); at++) {
            char c = sql.charAt(at);
            if (c == '\\' || c == quote && at + 1 < sql.length() && sql.charAt(at + 1) == quote) {
                at++;
            } else if (c == quote) {
                return at + 1;
            }
        }
        return sql.length();
    }

    private int skipSpace(int from) {
        int at = from;
        while (at < sql.length()) {
            char c = sql.charAt(at);
            if (Character.isWhitespace(c) || Character.isSpaceChar(c) || Character.getType(c) == Character.FORMAT) {
                at++;
            } else if (c == '#' || sql.startsWith("--", at) || sql.startsWith("//", at)) {
                int newline = sql.indexOf('\n', at);
                at = newline < 0 ? sql.length() : newline;
            } else if (sql.startsWith("/*", at)) {
                at = endOfComment(at);
            } else {
                break;
            }
        }
        return at;
    }

    /** They nest. */
    private int endOfComment(int from) {
        int depth = 0;
        int at = from;
        do {
            int change = sql.startsWith("/*", at) ? 1 : sql.startsWith("*/", at) ? -1 : 0;
            depth += change;
            at += change == 0 ? 1 : 2;
        } while (depth > 0 && at < sql.length());
        return at;
    }

    private static boolean isWordPart(char c) {
        return Character.isLetterOrDigit(c) || c == '_' || c == '$';
    }
}

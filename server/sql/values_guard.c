/* SPDX-License-Identifier: Apache-2.0
 *
 * See values_guard.h.
 */
#include "sql/values_guard.h"

#include "proto/text.h"

#include <string.h>
#include <strings.h>

#define DIGITS "0123456789_"

/* ---- words ---- */

/* x and b begin strings in hex and binary. */
static const char constants[] = "NULL DEFAULT true false inf infinity nan x b AS";

/* Each may also have "to" before it, as a conversion. */
static const char types[] =
    "Int8 Int16 Int32 Int64 Int128 Int256 UInt8 UInt16 UInt32 UInt64 UInt128 UInt256 Float32 "
    "Float64 BFloat16 Decimal Decimal32 Decimal64 Decimal128 Decimal256 Bool String FixedString "
    "Date Date32 DateTime DateTime32 DateTime64 Time Time64 UUID IPv4 IPv6 Nullable LowCardinality";

static const char others[] =
    "Array Tuple Map JSON Dynamic Variant Enum Enum8 Enum16 Nothing TIMESTAMP CAST unhex unbin "
    "base64Decode fromUnixTimestamp fromUnixTimestamp64Second fromUnixTimestamp64Milli "
    "fromUnixTimestamp64Micro fromUnixTimestamp64Nano parseDateTimeBestEffort "
    "parseDateTime64BestEffort now now64 today yesterday generateUUIDv4";

static const char query_words[] = "SELECT FROM WITH IN";

void values_guard_put_words(struct buf *out)
{
    buf_printf(out, "%s %s ::", constants, others);
    for (const char *at = types; *at; at += strspn(at, " ")) {
        size_t len = strcspn(at, " ");
        buf_printf(out, " to%.*s", (int)len, at);
        at += len;
    }
}

static bool is_word_char(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
}

/* True if the word is a number or a piece of one: a point and an exponent's sign end a word. */
static bool is_number(const char *word)
{
    if (word[0] == '0' && word[1] && strchr("xXbB", word[1]))
        return word[2 + strspn(word + 2, DIGITS "abcdefABCDEFpP")] == '\0';
    word += strspn(word, DIGITS);
    word += *word == 'e' || *word == 'E';
    return word[strspn(word, DIGITS)] == '\0';
}

bool values_guard_knows(const char *word)
{
    return chxa_has_word(types, word, strncasecmp) || chxa_has_word(others, word, strncasecmp) ||
           (strncmp(word, "to", 2) == 0 && chxa_has_word(types, word + 2, strncmp));
}

static bool end_word(struct values_guard *guard, struct buf *out)
{
    const char *word = guard->word;
    guard->state = VALUES_IN_CODE;
    if (guard->refuses_only_queries)
        return !chxa_has_word(query_words, word, strncasecmp);
    bool is_usual = is_number(word) || strcmp(word, "NULL") == 0;
    if (is_usual || chxa_has_word(constants, word, strncasecmp))
        guard->last = VALUES_LAST_CONSTANT;
    else if (guard->last == VALUES_LAST_BRACE)
        guard->last = values_guard_knows(word) ? VALUES_LAST_OTHER : VALUES_LAST_PARAMETER;
    else if (values_guard_knows(word))
        guard->last = VALUES_LAST_OTHER;
    else
        return false;
    return buf_append(out, word, guard->word_len);
}

/* ---- strings and comments ---- */

static void remember(struct values_guard *guard, char c)
{
    guard->recent = guard->recent << 8 | (unsigned char)(c >= 'A' && c <= 'Z' ? c | ' ' : c);
}

static bool ends_with(const struct values_guard *guard, const char *text)
{
    uint64_t recent = guard->recent;
    for (size_t i = strlen(text); i-- > 0; recent >>= 8)
        if ((recent & UINT8_MAX) != (unsigned char)text[i])
            return false;
    return true;
}

/* True if the string's last byte would complete something that reads, if it were SQL. */
static bool needs_escape(const struct values_guard *guard)
{
    switch (guard->recent & UINT8_MAX) {
    case '(':
    case '#':
        return true;
    case '-':
        return ends_with(guard, "--");
    case '/':
        return ends_with(guard, "//");
    case '*':
        return ends_with(guard, "/*");
    case 'n':
        return ends_with(guard, "in");
    case 't':
        return ends_with(guard, "select");
    case 'm':
        return ends_with(guard, "from");
    case 'h':
        return ends_with(guard, "with");
    default:
        return false;
    }
}

/* Takes bytes up to the string's end. Returns their number. */
static size_t put_string(struct values_guard *guard, const char *data, size_t len, struct buf *out)
{
    size_t done = 0, at = 0;
    for (; at < len && guard->state != VALUES_IN_CODE; at++) {
        remember(guard, data[at]);
        if (guard->state == VALUES_IN_ESCAPE) { /* as SQL, the backslash is a syntax error */
            guard->state = VALUES_IN_STRING;
        } else if (data[at] == '\\') {
            guard->state = VALUES_IN_ESCAPE;
        } else if (data[at] == '\'') {
            guard->state = VALUES_IN_CODE;
        } else if (needs_escape(guard)) {
            buf_append(out, data + done, at - done);
            buf_printf(out, "\\x%02X", (unsigned)data[at]);
            done = at + 1;
        }
    }
    buf_append(out, data + done, at - done);
    return at;
}

static void begin_comment(struct values_guard *guard, enum values_state state, struct buf *out)
{
    guard->state = state;
    guard->recent = 0;
    buf_puts(out, "/**/");
}

/* ---- the rest ---- */

static bool refuse(struct values_guard *guard, char c)
{
    guard->word[0] = c;
    guard->word[1] = '\0';
    return false;
}

static void count_place(struct values_guard *guard, char c)
{
    if (c == '(' && guard->depth == 0) {
        guard->row++;
        guard->column = 0;
    }
    if (c == '(' || c == '[' || c == '{')
        guard->depth++;
    else if ((c == ')' || c == ']' || c == '}') && guard->depth)
        guard->depth--;
    else if (c == ',' && guard->depth == 1)
        guard->column++;
}

static bool put_code(struct values_guard *guard, char c, struct buf *out)
{
    bool is_mark = guard->row == 0 && c && strchr("\xEF\xBB\xBF", c); /* of the byte order */
    if (is_mark || c == ' ' || (c >= '\t' && c <= '\r'))
        return buf_append(out, &c, 1);
    if ((guard->last == VALUES_LAST_PARAMETER && c != ':') ||
        (guard->last == VALUES_LAST_CONSTANT && c == '('))
        return false; /* for the word before it */
    if (is_word_char(c)) {
        guard->state = VALUES_IN_WORD;
        guard->word_len = 1;
        guard->word[0] = c;
        guard->word[1] = '\0';
        return true;
    }
    if (c == '-' || c == '/') {
        guard->state = VALUES_AFTER_SIGN;
        guard->recent = (unsigned char)c;
        return true;
    }
    if (!guard->refuses_only_queries && (c == '\0' || !strchr("()[]{},;:.'+*%|=", c)))
        return refuse(guard, c);
    if (c == '\'') {
        guard->state = VALUES_IN_STRING;
        guard->recent = 0;
    }
    guard->last = c == '{' ? VALUES_LAST_BRACE : VALUES_LAST_OTHER;
    count_place(guard, c);
    return buf_append(out, &c, 1);
}

static void end_sign(struct values_guard *guard, struct buf *out)
{
    guard->state = VALUES_IN_CODE;
    guard->last = VALUES_LAST_OTHER;
    buf_puts(out, guard->recent == '-' ? "-" : "/");
}

static bool put_byte(struct values_guard *guard, char c, struct buf *out)
{
    switch (guard->state) {
    case VALUES_IN_WORD:
        if (!is_word_char(c))
            return end_word(guard, out) && put_code(guard, c, out);
        if (guard->word_len == VALUES_WORD_BYTES_MAX)
            return false;
        guard->word[guard->word_len++] = c;
        guard->word[guard->word_len] = '\0';
        return true;
    case VALUES_AFTER_SIGN:
        if (guard->recent == (unsigned char)c) {
            begin_comment(guard, VALUES_IN_LINE_COMMENT, out);
        } else if (guard->recent == '/' && c == '*') {
            begin_comment(guard, VALUES_IN_BLOCK_COMMENT, out);
        } else {
            end_sign(guard, out);
            return put_code(guard, c, out);
        }
        return true;
    case VALUES_IN_LINE_COMMENT:
        if (c == '\n')
            guard->state = VALUES_IN_CODE;
        return true;
    case VALUES_IN_BLOCK_COMMENT:
        remember(guard, c);
        if (ends_with(guard, "*/"))
            guard->state = VALUES_IN_CODE;
        /* Servers disagree about where a nested comment ends. */
        return !ends_with(guard, "/*") || refuse(guard, c);
    default:
        return put_code(guard, c, out);
    }
}

/* Takes digits up to each comma or point, as put_byte would, but far faster. Returns the number of
 * bytes. Any other number is left to put_byte, which must see what follows it. */
static size_t put_numbers(struct values_guard *guard, const char *data, size_t len, struct buf *out)
{
    size_t done = 0;
    if (guard->state != VALUES_IN_CODE || guard->last == VALUES_LAST_PARAMETER)
        return 0;
    for (size_t at = 0; at < len && at - done <= VALUES_WORD_BYTES_MAX; at++) {
        if (data[at] == ',' || data[at] == '.') {
            guard->last = VALUES_LAST_OTHER;
            count_place(guard, data[at]);
            done = at + 1;
        } else if (data[at] < '0' || data[at] > '9') {
            break;
        }
    }
    return done && buf_append(out, data, done) ? done : 0;
}

bool values_guard_put(struct values_guard *guard, const char *data, size_t len, struct buf *out)
{
    for (size_t at = 0; at < len;) {
        at += put_numbers(guard, data + at, len - at, out);
        if (guard->state == VALUES_IN_STRING || guard->state == VALUES_IN_ESCAPE)
            at += put_string(guard, data + at, len - at, out);
        else if (at < len && !put_byte(guard, data[at++], out))
            return false;
    }
    return true;
}

bool values_guard_end(struct values_guard *guard, struct buf *out)
{
    if (guard->state == VALUES_IN_BLOCK_COMMENT)
        return refuse(guard, '*'); /* rows may be lost in it */
    if (guard->state == VALUES_AFTER_SIGN)
        end_sign(guard, out);
    return guard->state != VALUES_IN_WORD || end_word(guard, out);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See sql.h. ClickHouse 18.16 and 26.7 both read backslash escapes in backticks and single quotes.
 */
#include "sql/sql.h"

#include "proto/text.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>
#include <strings.h>

static void append_quoted(struct buf *out, const char *text, char quote)
{
    const char special[] = {quote, '\\', '\0'};

    buf_append(out, &quote, 1);
    while (*text) {
        size_t plain = strcspn(text, special);
        buf_append(out, text, plain);
        text += plain;
        if (*text) {
            const char escaped[] = {'\\', *text++};
            buf_append(out, escaped, sizeof escaped);
        }
    }
    buf_append(out, &quote, 1);
}

void sql_identifier(struct buf *out, const char *name)
{
    append_quoted(out, name, '`');
}

void sql_string(struct buf *out, const char *text)
{
    append_quoted(out, text, '\'');
}

void sql_table(struct buf *out, const char *database, const char *table)
{
    sql_identifier(out, database);
    buf_append(out, ".", 1);
    sql_identifier(out, table);
}

void sql_vput(struct buf *out, const char *format, va_list args)
{
    for (const char *at; (at = strchr(format, '%')) != NULL; format = at + 2) {
        buf_append(out, format, (size_t)(at - format));
        if (at[1] == 'b') {
            struct buf *piece = va_arg(args, struct buf *);
            buf_puts(out, buf_str(piece));
            buf_clear(piece);
            continue;
        }
        const char *text = va_arg(args, const char *);
        if (at[1] == 't') {
            sql_table(out, text, va_arg(args, const char *));
        } else if (at[1] == 'i') {
            sql_identifier(out, text);
        } else if (at[1] == 'q') {
            sql_string(out, text);
        } else {
            assert(at[1] == 's');
            buf_puts(out, text);
        }
    }
    buf_puts(out, format);
}

char *sql_text(const char *format, ...)
{
    struct buf out = {0};
    va_list args;
    va_start(args, format);
    sql_vput(&out, format, args);
    va_end(args);
    return buf_take(&out);
}

void sql_put(struct buf *out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    sql_vput(out, format, args);
    va_end(args);
}

/* Returns the value of a one-letter backslash escape, or -1 if it is unknown. */
static int escape_value(char c)
{
    static const char letters[] = "abfnrtv0e\\'\"`/";
    static const char values[] = "\a\b\f\n\r\t\v\0\033\\'\"`/";
    const char *at = memchr(letters, c, sizeof letters - 1);
    return at ? values[at - letters] : -1;
}

size_t sql_tsv_unescape(char *field)
{
    char *to = field;
    const char *from = field;

    while (*from) {
        if (from[0] != '\\' || !from[1]) {
            *to++ = *from++;
            continue;
        }
        int value = escape_value(from[1]);
        int high = from[1] == 'x' ? chxa_hex_value(from[2]) : -1;
        int low = high >= 0 ? chxa_hex_value(from[3]) : -1;
        if (value >= 0) {
            *to++ = (char)value;
            from += 2;
        } else if (low >= 0) {
            *to++ = (char)(high * 16 + low);
            from += 4;
        } else {
            /* Not an escape we know (\N and the like): both characters stay. */
            *to++ = *from++;
            *to++ = *from++;
        }
    }
    *to = '\0';
    return (size_t)(to - field);
}

void sql_file_name(struct buf *out, const char *name, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        unsigned char byte = (unsigned char)name[i];
        bool plain = byte < 0x80 && (isalnum(byte) || byte == '_');
        buf_printf(out, plain ? "%c" : "%%%02X", byte);
    }
}

const char *sql_verb(const char *sql)
{
    static const char *const verbs[] = {"select", "insert",   "alter", "create", "drop",
                                        "exists", "truncate", "show",  "kill",   "system"};
    sql += strspn(sql, " \t\r\n(");
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        size_t len = strlen(verbs[i]);
        if (strncasecmp(sql, verbs[i], len) == 0 && strchr(" \t\r\n(", sql[len]) != NULL)
            return verbs[i];
    }
    return "other";
}

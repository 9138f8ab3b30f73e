/* SPDX-License-Identifier: Apache-2.0
 *
 * See grants.h.
 */
#include "proto/grants.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* A dropped table's file is named <database>.<table>.<UUID>.sql, which must fit into 255 bytes. */
#define INBOX_BYTES_MAX 170U

/* Takes the place of GRANT_MIRRORS, on *.*, where a name cannot have a wildcard. */
#define WIDE_RIGHTS                                                                                \
    "CREATE DATABASE, DROP DATABASE, CREATE TABLE, DROP TABLE, CREATE VIEW, DROP VIEW, SELECT, "   \
    "INSERT, ALTER DELETE, ALTER UPDATE"

const struct grant_row grant_rows[GRANT_COUNT] = {
#define GRANT(name, holder, scope, rights, checked)                                                \
    {GRANT_TO_##holder, GRANT_ON_##scope, rights, checked},
#include "proto/grants.def"
};

/* Writes the text between quotes. Control characters are escaped, so a statement is one line. */
static void put_quoted(FILE *sql, const char *text, char quote)
{
    fputc(quote, sql);
    for (; *text; text++)
        if ((unsigned char)*text < ' ' || *text == 0x7f)
            fprintf(sql, "\\x%02x", (unsigned)*text);
        else
            fprintf(sql, *text == quote || *text == '\\' ? "\\%c" : "%c", *text);
    fputc(quote, sql);
}

/* Formats SQL: %i is a name, %q a string, and %s is copied. */
static char *format_sql(const char *format, ...)
{
    char *text = NULL;
    size_t bytes;
    FILE *sql = open_memstream(&text, &bytes);
    if (sql == NULL)
        return NULL;
    va_list args;
    va_start(args, format);
    for (const char *at = format; *at; at++)
        if (*at != '%')
            fputc(*at, sql);
        else if (*++at == 's')
            fputs(va_arg(args, const char *), sql);
        else
            put_quoted(sql, va_arg(args, const char *), *at == 'i' ? '`' : '\'');
    va_end(args);
    bool has_failed = ferror(sql);
    if (fclose(sql) == 0 && !has_failed)
        return text;
    free(text);
    return NULL;
}

/* Returns what follows ON. A check asks about one table, mirror or engine instead of all. */
static char *object_of(enum grant_scope scope, const struct grant_names *names, bool is_check)
{
    switch (scope) {
    case GRANT_ON_DATABASE:
        if (names->database)
            return format_sql(is_check ? "%i.%i" : "%i.*", names->database, names->table);
        break;
    case GRANT_ON_SERVER:
        break;
    case GRANT_ON_SCRATCH:
        return format_sql("%i.*", names->scratch);
    case GRANT_ON_MIRRORS:
        return format_sql(is_check ? "%s_s_0_0.*" : "%s_s_*.*", names->scratch);
    case GRANT_ON_INBOX:
        return format_sql("%i.*", names->inbox);
    case GRANT_ON_DRY_RUNS:
        return format_sql("%i." DRY_RUN_PREFIX "%s", names->inbox, is_check ? "s_0_0" : "*");
    case GRANT_ON_SYSTEM:
        return format_sql("system.*");
    case GRANT_ON_ENGINES:
        return format_sql(is_check ? "MergeTree" : "*");
    }
    return format_sql("*.*");
}

/* Formats a statement from its three parts, and frees the object. */
static char *statement_of(const char *format, const char *rights, char *object, const char *user)
{
    char *statement = object ? format_sql(format, rights, object, user) : NULL;
    free(object);
    return statement;
}

char *grant_statement(enum grant_id id, const struct grant_names *names)
{
    const struct grant_row *row = &grant_rows[id];
    if (id == GRANT_MIRRORS && names->lacks_wildcards)
        return format_sql("GRANT " WIDE_RIGHTS " ON *.* TO %i", names->user);
    return statement_of("GRANT %s ON %s TO %i", row->rights, object_of(row->scope, names, false),
                        names->user);
}

char *grant_check(enum grant_id id, const struct grant_names *names)
{
    const struct grant_row *row = &grant_rows[id];
    return statement_of("CHECK GRANT %s ON %s", *row->checked ? row->checked : row->rights,
                        object_of(row->scope, names, true), NULL);
}

char *grant_revoke(const char *rights, enum grant_scope scope, const struct grant_names *names)
{
    return statement_of("REVOKE %s ON %s FROM %i", rights, object_of(scope, names, false),
                        names->user);
}

char *grant_create_user(const char *user, const char *password)
{
    return format_sql("CREATE USER IF NOT EXISTS %i IDENTIFIED BY %q", user, password);
}

bool grant_inbox_fits(const char *name)
{
    size_t bytes = 0; /* in a file's name, where ClickHouse writes other characters as %XX */
    for (const unsigned char *at = (const unsigned char *)name; *at; at++)
        bytes += *at < 0x80 && (isalnum(*at) || *at == '_') ? 1 : 3;
    return bytes <= INBOX_BYTES_MAX;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_renames.h.
 */
#include "tables/schema/table_renames.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_text.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

struct rename {
    char *from, *to;
    unsigned long long mutation; /* the renames of one mutation happen at once */
};

static bool skip(const char **p, const char *text)
{
    bool is_there = chxa_has_prefix(*p, text);
    if (is_there)
        *p += strlen(text);
    return is_there;
}

/* Reads a name such as a, `a b` or nested.`a b`; malloc'd. NULL: a quote is open. */
static char *read_name(const char **p)
{
    struct buf name = {0};
    while (**p && !strchr(" ),", **p)) {
        const char *end = table_text_token(*p);
        if (end == NULL) {
            buf_clear(&name);
            return NULL;
        }
        size_t quote = **p == '`';
        char *piece = mem_strndup(*p + quote, (size_t)(end - *p) - 2 * quote);
        sql_tsv_unescape(piece);
        buf_puts(&name, piece);
        free(piece);
        *p = end;
    }
    return buf_take(&name);
}

/* Parses a RENAME COLUMN command and its mutation's number. `to` is NULL if the text is no
 * rename. */
static struct rename read_rename(const char *p)
{
    struct rename rename = {0};
    skip(&p, "(");
    if (!skip(&p, "RENAME COLUMN "))
        return rename;
    skip(&p, "IF EXISTS ");
    rename.from = read_name(&p);
    if (rename.from && skip(&p, " TO "))
        rename.to = read_name(&p);
    rename.mutation = strtoull(p + strcspn(p, "0123456789"), NULL, 10);
    return rename;
}

static int by_mutation(const void *a, const void *b)
{
    const struct rename *left = a, *right = b;
    return (left->mutation > right->mutation) - (left->mutation < right->mutation);
}

static const char *follow_mutation(const struct rename *renames, size_t n, const char *name)
{
    bool is_taken = false;
    for (size_t i = 0; i < n; i++) {
        if (renames[i].from == NULL || renames[i].to == NULL)
            continue;
        if (strcmp(renames[i].from, name) == 0)
            return renames[i].to;
        is_taken = is_taken || strcmp(renames[i].to, name) == 0;
    }
    return is_taken ? NULL : name;
}

/* Undoes the rename, and makes the last mutation sort first. */
static struct rename reversed(struct rename rename)
{
    return (struct rename){rename.to, rename.from, ULLONG_MAX - rename.mutation};
}

static char *follow(const char *const *alters, size_t n, const char *column, bool backwards)
{
    if (n == 0)
        return mem_strdup(column);
    struct rename *renames = mem_array(n, sizeof *renames);
    for (size_t i = 0; i < n; i++)
        renames[i] = backwards ? reversed(read_rename(alters[i])) : read_rename(alters[i]);
    qsort(renames, n, sizeof *renames, by_mutation);
    const char *name = column;
    for (size_t first = 0, end = 0; name && first < n; first = end) {
        while (end < n && renames[end].mutation == renames[first].mutation)
            end++;
        name = follow_mutation(renames + first, end - first, name);
    }
    char *last = mem_strdup(name);
    for (size_t i = 0; i < n; i++) {
        free(renames[i].from);
        free(renames[i].to);
    }
    free(renames);
    return last;
}

char *table_renames_follow(const char *const *alters, size_t n, const char *column)
{
    return follow(alters, n, column, false);
}

char *table_renames_origin(const char *const *alters, size_t n, const char *column)
{
    return follow(alters, n, column, true);
}

bool table_renames_is_drop(const char *command, const char *column)
{
    skip(&command, "(");
    if (!skip(&command, "DROP COLUMN "))
        return false;
    skip(&command, "IF EXISTS ");
    char *name = read_name(&command);
    bool drops = name && skip(&column, name) && (*column == '\0' || *column == '.');
    free(name);
    return drops;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether staged parts still fit their table: table_schema_compatible of table.h.
 *
 * ClickHouse attaches a part of another structure without a word. So every difference blocks, except
 * those that the test test_alter_matrix.py shows harmless: a new column, a sorting key that got new
 * columns, and the rows of table_harmless.def. Without the check, we saw these effects:
 *   column renamed, type changed    reads give the default; 18.16 can no longer read the table
 *   DEFAULT, MATERIALIZED changed   the value differs from that of an INSERT at commit time
 *   TTL changed                     the part keeps the old date: rows expire too early, or never
 *   index dropped or changed        a SELECT that uses an index of that name skips rows
 *   projection dropped              the other replica cannot fetch the part, and both lose it
 * Two columns that swapped names look unchanged, so we also check the server's list of ALTERs. (18.16
 * cannot rename columns.) op/commit/changed/changed_columns.h finds those that the list has forgotten,
 * and a column that was dropped and added again.
 */
#include "tables/schema/table_schema_private.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "proto/member.h"
#include "sql/table_text.h"
#include "tables/table.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

/* ---- names in expressions ---- */

/* Searches for the name as a whole word. Errs towards "yes": the name counts in a string, too. */
bool schema_names(const char *expression, const char *column)
{
    if (strpbrk(column, "`\\"))
        return strchr(expression, '\\') != NULL; /* it would be escaped */
    for (const char *at = expression; *column && (at = strstr(at, column)) != NULL; at++)
        if ((at == expression || !table_text_is_word(at[-1])) &&
            !table_text_is_word(at[strlen(column)]))
            return true;
    return false;
}

/* Returns the first key of `names` that the expression names, or NULL. */
static const char *first_named(const char *expression, json_t *names)
{
    const char *name;
    json_t *each;
    json_object_foreach (names, name, each)
        if (schema_names(expression, name))
            return name;
    return NULL;
}

const char *schema_redefined(const json_t *before, const json_t *after, const char *expression)
{
    json_t *columns = json_object_get(before, "columns"), *changed = json_object(), *column;
    const json_t *twins = json_object_get(after, "columns");
    const char *name;
    size_t n;
    do { /* an alias may name an alias */
        n = json_object_size(changed);
        json_object_foreach (columns, name, column)
            if (!find_column(columns, name) &&
                (!json_equal(column, json_object_get(twins, name)) ||
                 first_named(member_at(column, COLUMN_RULE), changed)))
                json_object_set_new(changed, name, json_true());
    } while (json_object_size(changed) > n);
    name = first_named(expression, changed);
    name = name ? json_object_iter_key(json_object_iter_at(columns, name)) : NULL;
    json_decref(changed);
    return name;
}

/* ---- the table, its keys and its columns ---- */

static const struct {
    const char *key, *what;
} texts[] = {{"engine", "engine"},
             {"arguments", "engine's arguments"},
             {"partition_key", "partition key"},
             {"primary_key", "primary key"},
             {"sampling_key", "sampling key"},
             {"ttl", "TTL"}};

/* True if the staged parts are also sorted by today's key. That holds for a longer key if its new
 * columns have the same value in all their rows. So the parts must lack these columns, and the
 * columns must have no default. */
static bool key_extends(const json_t *staged, const json_t *now)
{
    const char *before = member_text(staged, "sorting_key");
    const char *after = member_text(now, "sorting_key"), *name;
    size_t len = strlen(before);
    if (strcmp(before, after) == 0)
        return true;
    if (len == 0 || strncmp(before, after, len) != 0 || strncmp(after + len, ", ", 2) != 0)
        return false;
    json_t *columns = json_object_get(now, "columns"), *column;
    json_object_foreach (columns, name, column)
        if (schema_names(after + len, name) &&
            (find_column(json_object_get(staged, "columns"), name) ||
             *member_at(column, COLUMN_RULE)))
            return false;
    return true;
}

static char *compare_texts(const json_t *staged, const json_t *now)
{
    const char *uuid = member_text(staged, "uuid");
    if (*uuid && strcmp(uuid, member_text(now, "uuid")) != 0)
        return mem_printf("the table was dropped and created again (its UUID was %s and is %s)",
                          uuid, member_text(now, "uuid"));
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const char *before = member_text(staged, texts[i].key);
        const char *after = member_text(now, texts[i].key);
        /* The first release's schemas have no TTL. */
        if (json_object_get(staged, texts[i].key) && strcmp(before, after) != 0)
            return mem_printf("the %s was \"%s\" and is \"%s\"", texts[i].what, before, after);
    }
    if (strcmp(member_text(staged, "route"), member_text(now, "route")) != 0)
        return mem_strdup("its sharding key, or its cluster's shards, replicas or weights changed");
    if (!key_extends(staged, now))
        return mem_printf("the sorting key was \"%s\" and is \"%s\"",
                          member_text(staged, "sorting_key"), member_text(now, "sorting_key"));
    return NULL;
}

static char *compare_columns(const json_t *staged, const json_t *now)
{
    json_t *before = json_object_get(staged, "columns"), *each;
    const json_t *after = json_object_get(now, "columns");
    const char *name;
    json_object_foreach (before, name, each) {
        const json_t *column = find_column(before, name), *twin = json_object_get(after, name);
        if (column == NULL)
            continue;
        if (twin == NULL)
            return mem_printf("the column %s is gone", name);
        const char *was = member_at(column, COLUMN_TYPE), *is = member_at(twin, COLUMN_TYPE);
        if (strcmp(was, is) != 0)
            return mem_printf("the column %s was %s and is %s", name, was, is);
        if (!find_column(after, name))
            return mem_printf("the column %s is no longer stored", name);
        was = member_at(column, COLUMN_RULE);
        is = member_at(twin, COLUMN_RULE);
        /* The first release's schemas have no rule. */
        if (json_array_get(column, COLUMN_RULE) && strcmp(was, is) != 0)
            return mem_printf("the default or TTL of the column %s was \"%s\" and is \"%s\"", name,
                              was, is);
    }
    return NULL;
}

char *schema_compare_alters(const json_t *staged, const json_t *now)
{
    json_t *after = json_object_get(now, "alters"), *each;
    const char *alter;
    json_object_foreach (after, alter, each)
        if (json_object_get(json_object_get(staged, "alters"), alter) == NULL)
            return mem_printf("it got the ALTER %s", alter);
    return NULL;
}

/* Returns a reason if the table has another data folder now, or NULL. Only for tables without a
 * UUID, because a UUID shows the same thing more directly. */
static char *compare_folders(const json_t *staged, const json_t *now)
{
    if (member_number(staged, "folder") == member_number(now, "folder") ||
        *member_text(staged, "uuid"))
        return NULL;
    return mem_strdup("another table has its name now, with another data folder");
}

char *schema_compare_rows(const json_t *before, const json_t *after)
{
    if (!json_is_object(json_object_get(before, "columns")) || !json_is_object(after))
        return mem_strdup("the recorded structure cannot be read");
    char *why = compare_texts(before, after);
    why = why ? why : compare_columns(before, after);
    why = why ? why : schema_compare_alters(before, after);
    return why ? why : compare_folders(before, after);
}

/* ---- what else a part holds ---- */

enum piece_changes schema_harmless_changes(const char *piece)
{
    static const struct {
        const char *pattern;
        enum piece_changes changes;
    } harmless[] = {
#define HARMLESS(pattern, changes) {pattern, PIECE_##changes},
#include "tables/schema/table_harmless.def"
    };
    for (size_t i = 0; i < sizeof harmless / sizeof harmless[0]; i++)
        if (fnmatch(harmless[i].pattern, piece, 0) == 0)
            return harmless[i].changes;
    return PIECE_NONE;
}

/* Returns the first harmful difference in `member` ("indexes" or "pieces"), or NULL. */
static char *compare_pieces(const json_t *staged, const json_t *now, const char *member)
{
    json_t *before = json_object_get(staged, member), *after = json_object_get(now, member), *each;
    const char *name;
    json_object_foreach (before, name, each) {
        const char *was = member_text(before, name), *is = member_text(after, name);
        if (strcmp(was, is) != 0 && schema_harmless_changes(name) != PIECE_ANY)
            return *is ? mem_printf("the %s was \"%s\" and is \"%s\"", name, was, is)
                       : mem_printf("the %s is gone", name);
    }
    json_object_foreach (after, name, each)
        if (!json_object_get(before, name) && schema_harmless_changes(name) == PIECE_NONE)
            return mem_printf("the %s is new: \"%s\"", name, member_text(after, name));
    return NULL;
}

static char *compare_meaning(const json_t *staged, const json_t *now, const char *kind,
                             const char *name, const char *expression)
{
    const char *column = *expression ? schema_redefined(staged, now, expression) : NULL;
    return column ? mem_printf("the %s%s depends on the column %s, which has changed", kind, name,
                               column)
                  : NULL;
}

/* Returns a reason if a TTL, a stored column or an index depends on a changed ALIAS or EPHEMERAL
 * column, or NULL. Such a column is in no part, but what was computed from it is. */
static char *compare_meanings(const json_t *staged, const json_t *now)
{
    json_t *columns = json_object_get(staged, "columns");
    json_t *indexes = json_object_get(staged, "indexes"), *each;
    const char *name;
    char *why = compare_meaning(staged, now, "", "TTL", member_text(staged, "ttl"));
    json_object_foreach (columns, name, each)
        if (why == NULL && find_column(columns, name))
            why = compare_meaning(staged, now, "column ", name, member_at(each, COLUMN_RULE));
    json_object_foreach (indexes, name, each)
        if (why == NULL)
            why = compare_meaning(staged, now, "", name, member_text(indexes, name));
    return why;
}

bool schema_selects_all(const char *projection)
{
    static const char *const stars[] = {"SELECT *", ", *", "(*", ".*", "COLUMNS("};
    for (size_t i = 0; i < sizeof stars / sizeof stars[0]; i++)
        if (strstr(projection, stars[i]))
            return true;
    return false;
}

/* Returns a reason if a projection that selects all columns has got a new one with a default, or
 * NULL. Where a part lacks that column, older servers read zero in place of the default. */
static char *compare_projections(const json_t *staged, const json_t *now)
{
    json_t *indexes = json_object_get(staged, "indexes");
    json_t *columns = json_object_get(now, "columns"), *each;
    const char *name, *projection = NULL;
    json_object_foreach (indexes, name, each)
        if (schema_selects_all(member_text(indexes, name)))
            projection = name;
    json_object_foreach (columns, name, each)
        if (projection && find_column(columns, name) && *member_at(each, COLUMN_RULE) &&
            !find_column(json_object_get(staged, "columns"), name))
            return mem_printf("the %s has the new column %s, with a default", projection, name);
    return NULL;
}

/* Returns a reason if the table has become Replicated or is no longer so, or NULL. A replica takes
 * a plain table's part for a repeat of an equal one (staging/part_mark.h). And the shard's other
 * servers may have staged the same rows, or none. */
static char *compare_replication(const json_t *staged, const json_t *now)
{
    bool is_replicated = member_true(now, "replicated");
    if (member_true(staged, "replicated") == is_replicated)
        return NULL;
    return mem_strdup(is_replicated ? "it has become a Replicated table"
                                    : "it is no longer a Replicated table");
}

static bool is_tested_since(const char *version, const char *first)
{
    return version && ch_version_rank(version) == CH_VERSION_TESTED &&
           ch_version_compare(version, first) >= 0;
}

bool table_schema_compatible_on(const char *version, const char *staged, const char *now,
                                char **ret_why)
{
    if (strcmp(staged, now) == 0)
        return true;
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now, 0, NULL);
    char *why = schema_compare_rows(before, after);
    why = why ? why : compare_pieces(before, after, "indexes");
    why = why ? why : compare_meanings(before, after);
    if (!is_tested_since(version, "26.7"))
        why = why ? why : compare_projections(before, after);
    if (!schema_is_old(before)) {
        why = why ? why : compare_replication(before, after);
        why = why ? why : compare_pieces(before, after, "pieces");
    }
    json_decref(before);
    json_decref(after);
    if (why == NULL)
        return true;
    *ret_why = why;
    return false;
}

bool table_schema_compatible(const char *staged, const char *now, char **ret_why)
{
    return table_schema_compatible_on(NULL, staged, now, ret_why);
}

bool table_schema_same_table(const char *staged, const char *now)
{
    if (staged == NULL)
        return true;
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now, 0, NULL);
    const char *uuid = member_text(before, "uuid");
    char *why = compare_folders(before, after);
    bool same = why == NULL && (*uuid == '\0' || strcmp(uuid, member_text(after, "uuid")) == 0);
    free(why);
    json_decref(before);
    json_decref(after);
    return same;
}

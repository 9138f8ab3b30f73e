/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the readers of a view's SELECT. The input's first line is the SELECT, whose source is
 * d.t. The rest is the CREATE statement of d.j.
 */
#include "base/mem.h"
#include "fuzz/target.h"
#include "sql/batch/view_groups.h"
#include "sql/batch/view_rows.h"
#include "sql/grants/view_calls.h"
#include "sql/grants/view_columns.h"
#include "sql/user_functions.h"
#include "sql/walk.h"
#include "tables/schema/table_schema.h"

#define SCHEMA                                                                                     \
    "{\"engine\":\"SummingMergeTree\",\"sorting_key\":\"k\","                                      \
    "\"columns\":{\"k\":[\"UInt64\",true,\"\"],\"v\":[\"UInt64\",true,\"\"]}}"

static const char *find_create(void *arg, const char *database, const char *table)
{
    return strcmp(database, "d") == 0 && strcmp(table, "j") == 0 ? arg : "";
}

static const char *find_uuid(void *arg, const char *database, const char *table)
{
    return *find_create(arg, database, table) ? "1" : "";
}

/* Only the pattern for the bare name j matches. */
static bool find_next(void *arg, const char *database, const char *pattern, size_t *at,
                      const char **ret_database, const char **ret_table)
{
    (void)arg;
    *ret_database = database ? database : "d";
    *ret_table = "j";
    return (*at)++ == 0 && strcmp(pattern, "^j$") == 0;
}

/* No text hides what follows it, even if it cannot be read. */
static void check_safe_answers(const char *select)
{
    const struct view_read read = {.database = "d", .table = "j"};
    char *longer = mem_printf("%s\n, [*], pay, currentRoles(), dictHas(d, k)", select);
    assert(view_columns_reads_all(longer, &read));
    assert(view_columns_names(longer, &read, "pay"));
    assert(user_functions_in(longer) & USER_ASKS_ROLES);
    assert(view_calls_need_grant(longer));
    free(longer);
}

/* The wider answer has every place, and no text hides a join that follows it. */
static void check_walk(const char *select)
{
    char *longer = mem_printf("%s\nFROM limit, j", select);
    struct walk walk = walk_of(longer);
    enum walk_place last = PLACE_NONE;
    for (; walk_next(&walk); last = walk.place)
        assert(walk.may_be_table || walk.place == PLACE_NONE);
    assert(last == PLACE_JOIN || walk.token.kind == TOKEN_ERROR);
    free(longer);
}

static void check_rows(const char *select)
{
    json_t *types = json_pack("{s:s, s:s}", "k", "UInt64", "v", "UInt64");
    struct buf moved = {0};
    size_t n_reads = 0;
    bool is_read = view_text_move(select, "d", "t", "m", &moved, &n_reads);
    enum view_rows rows = view_rows_of(select);
    assert(is_read || rows == VIEW_ROWS_DEPENDS);
    assert(n_reads == 0 || view_text_has_name(select, "t"));
    const struct table_structure *table = table_schema_parse(SCHEMA);
    if (rows == VIEW_ROWS_GROUPS)
        view_groups_merge(select, types, table);
    table_structure_release(table);
    view_text_joins(select);
    view_text_repeats_query(select);
    buf_clear(&moved);
    json_decref(types);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = fuzz_text(data, size);
    size_t len = strcspn(text, "\n");
    char *select = mem_strndup(text, len);
    char *create = text + len + (text[len] != '\0');
    const struct view_catalog catalog = {find_create, find_uuid, find_next, create};
    struct view_reads reads = view_reads_find(select, "d", "t", &catalog);
    for (const struct view_read *read = reads.items; reads.n && read < reads.items + reads.n;
         read++)
        if (read->columns && !view_columns_reads_all(select, read))
            view_columns_names(select, read, "n.a");
    view_reads_clear(&reads);
    free(view_text_reached(select, find_create, create));
    check_safe_answers(select);
    check_walk(select);
    check_rows(select);
    free(select);
    free(text);
    return 0;
}

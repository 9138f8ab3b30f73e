/* SPDX-License-Identifier: Apache-2.0
 *
 * See batch_rules.h.
 */
#include "op/write/batch_rules.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "format/batch_values.h"
#include "proto/text.h"
#include "scratch/outbox.h"
#include "sql/batch/view_groups.h"
#include "sql/batch/view_rows.h"
#include "sql/view_text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ClickHouse's default of max_partitions_per_insert_block. A lower limit was chosen on purpose, so
 * each write must meet it exactly. */
#define PARTITIONS_USUAL 100U
/* Enough for the largest block that ClickHouse collects, and for sorting it. */
#define MEMORY_BYTES_ENOUGH 1e9
/* A limit on an INSERT's time must leave room for this many times batch_age_ms. */
#define AGES_ENOUGH 3

static bool is_values(const struct insert_head *head)
{
    return head->source == INSERT_VALUES ||
           (head->source == INSERT_FORMAT && strcmp(head->format, "Values") == 0);
}

static const char *format_of(const struct insert_head *head)
{
    return is_values(head) ? "Values" : head->format;
}

/* ---- tables and views ---- */

/* True if the order of rows cannot matter to the table. False for engines whose merges keep one of
 * several rows, or may. */
static bool ignores_order(const struct ch_table *table)
{
    return strcmp(table->engine, "MergeTree") == 0 || strcmp(table->engine, TABLE_NULL) == 0;
}

bool batch_rules_need_order(const struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_tables; i++)
        if (graph->tables[i].route || !ignores_order(&graph->tables[i]))
            return true;
    return false;
}

static bool is_named(const struct ch_table *table, const char *database, const char *name)
{
    return strcmp(table->database, database) == 0 && strcmp(table->table, name) == 0;
}

bool batch_rules_meet(const struct view_graph *a, const struct view_graph *b)
{
    for (size_t i = 0; i < a->n_tables; i++)
        for (size_t j = 0; j < b->n_tables; j++) {
            const struct ch_table *left = &a->tables[i], *right = &b->tables[j];
            if (left->route || right->route) /* we do not know the views on the shards */
                return true;
            if (is_named(left, right->database, right->table) &&
                (i + j == 0 || !ignores_order(left)))
                return true;
        }
    return false;
}

static bool feeds_views(const struct view_graph *graph, const struct view *view)
{
    for (size_t i = 0; i < graph->n_views; i++) {
        const struct view *next = &graph->views[i];
        if (is_named(&graph->tables[view->target], next->from_database, next->from_table) ||
            (strcmp(next->from_database, view->database) == 0 &&
             strcmp(next->from_table, view->name) == 0))
            return true;
    }
    return false;
}

/* True if the view's table merges the groups of several INSERTs into those of one. A constraint or a
 * further view would see the groups before they are merged. */
static bool merges_groups(const struct view_graph *graph, const struct view *view)
{
    const struct ch_table *table = &graph->tables[view->target];
    return !feeds_views(graph, view) &&
           !(table->column_list && strstr(table->column_list, "CONSTRAINT ")) &&
           view_groups_merge(view->definition + view->select, view->types, table->structure);
}

/* True if the view keeps the order of rows, or no table behind it depends on that. A join may give
 * its rows in any order, so that those of an earlier write come last. */
static bool order_survives(const struct view_graph *graph, const struct view *view)
{
    if (!view_text_joins(view->definition + view->select))
        return true;
    bool feeds = feeds_views(graph, view);
    for (size_t i = 1; i < graph->n_tables; i++)
        if ((feeds || i == view->target) && !ignores_order(&graph->tables[i]))
            return false;
    return true;
}

static bool reads_source_once(const struct view *view)
{
    struct buf moved = {0};
    size_t reads = 0;
    bool known = view_text_move(view->definition + view->select, view->from_database,
                                view->from_table, view->from_database, &moved, &reads);
    buf_clear(&moved);
    return known && reads <= 1 && !view_text_repeats_query(view->definition + view->select);
}

/* Returns what the view does that a batch would change, or NULL. */
static const char *view_obstacle(const struct view_graph *graph, const struct view *view)
{
    /* Two views would each add the rows of all writes, so the writes would lose their order. */
    for (const struct view *other = graph->views; other < view; other++)
        if (other->target == view->target && !ignores_order(&graph->tables[view->target]))
            return "fills the same table as another view, and the order of rows matters there";
    enum view_rows rows = view_rows_of(view->definition + view->select);
    if (rows == VIEW_ROWS_DEPENDS)
        return "may give other rows if it gets more at once";
    if (rows == VIEW_ROWS_EACH && !order_survives(graph, view))
        return "has a join, which may change the order of rows";
    if (rows != VIEW_ROWS_EACH && !merges_groups(graph, view))
        return "aggregates, and its table might not merge the groups to the same result";
    return reads_source_once(view) ? NULL : "may read its source twice";
}

/* first: the first of the graph's tables that is checked. */
static char *check_blocks(const struct view_graph *graph, size_t first)
{
    for (size_t i = first; i < graph->n_tables; i++)
        if (view_rows_sees_block(graph->tables[i].schema))
            return mem_printf("a column of %.100s.%.100s depends on the other rows of its INSERT",
                              graph->tables[i].database, graph->tables[i].table);
    for (size_t i = 0; i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        const char *obstacle = view_obstacle(graph, view);
        if (obstacle)
            return mem_printf("the view %.100s.%.100s %s", view->database, view->name, obstacle);
    }
    return NULL;
}

bool batch_rules_ignore_blocks(const struct view_graph *graph, size_t first)
{
    char *obstacle = check_blocks(graph, first);
    bool ignores = obstacle == NULL;
    free(obstacle);
    return ignores;
}

bool batch_rules_share_joins(const struct write_insert *share, json_t *clock_defaults)
{
    bool joins = clock_defaults != NULL && batch_rules_ignore_blocks(share->graph, 0);
    const char *name;
    json_t *unused;
    json_object_foreach (clock_defaults, name, unused)
        joins = joins && write_settings_sends(share, name);
    return joins;
}

static bool has_partitions(const struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_tables; i++)
        if (graph->tables[i].route || *graph->tables[i].structure->partition_key)
            return true;
    return false;
}

/* ---- settings ---- */

/* False if joined writes could exceed this limit although none of them would alone. */
static bool limit_joins(const struct write_insert *insert, const struct config *config,
                        const char *name, const char *value)
{
    char *end;
    double limit = strtod(value, &end);
    if (limit == 0 && *end == '\0')
        return true;
    if (strcmp(name, "max_execution_time") == 0)
        return limit * 1000 >= (double)(AGES_ENOUGH * config->batch_age_ms);
    if (strcmp(name, "max_memory_usage") == 0)
        return limit >= MEMORY_BYTES_ENOUGH;
    /* These apply to the SELECTs of views. */
    return insert->graph->n_views == 0 ||
           !(chxa_has_prefix(name, "max_rows_to_") || chxa_has_prefix(name, "max_bytes_to_") ||
             chxa_has_prefix(name, "max_rows_in_") || chxa_has_prefix(name, "max_bytes_in_"));
}

/* True if views would apply this setting to the whole batch, and so leave out other rows. */
static bool cuts_views(const struct view_graph *graph, const char *name, const char *value)
{
    if (graph->n_views == 0 && graph->tables[0].route == NULL) /* shards may have views */
        return false;
    if (strcmp(name, "join_default_strictness") == 0)
        return strcmp(value, "ALL") != 0;
    return chxa_has_word("limit offset", name, strncmp) && strcmp(value, "0") != 0;
}

static bool setting_joins(const struct write_insert *insert, const struct config *config,
                          const char *name, const char *value)
{
    const struct view_graph *graph = insert->graph;
    if (batch_setting_hides_defaults(name, value) &&
        (json_object_size(graph->clock_defaults) || outbox_in(graph)))
        return false;
    return batch_setting_joins(format_of(insert->head), name, value) &&
           limit_joins(insert, config, name, value) && !cuts_views(graph, name, value);
}

static bool shows_defaults(const struct write_insert *, const struct config *, const char *name,
                           const char *value)
{
    return !batch_setting_hides_defaults(name, value);
}

typedef bool setting_test(const struct write_insert *insert, const struct config *config,
                          const char *name, const char *value);

/* Returns the name of a setting that fails the test, or NULL. */
static const char *find_setting(const struct write_insert *insert,
                                const struct caller_profile *profile, const struct config *config,
                                setting_test *passes)
{
    const struct insert_head *head = insert->head;
    for (size_t i = 0; i < head->n_settings; i++)
        if (!passes(insert, config, head->settings[i].name, head->settings[i].value))
            return head->settings[i].name;
    for (size_t i = 0; i < insert->n_settings; i++)
        if (!passes(insert, config, insert->settings[i].name, insert->settings[i].value))
            return insert->settings[i].name;
    for (size_t i = 0; i < profile->settings.n; i++)
        if (!passes(insert, config, profile->settings.items[i].name,
                    profile->settings.items[i].value))
            return profile->settings.items[i].name;
    return NULL;
}

static uint64_t partitions_max(const struct write_insert *insert,
                               const struct caller_profile *profile)
{
    const char *throws = write_setting(insert, profile, "throw_on_" BATCH_PARTITIONS_SETTING);
    const char *own = write_setting(insert, NULL, BATCH_PARTITIONS_SETTING);
    if (!has_partitions(insert->graph) ||
        (throws && (strcmp(throws, "0") == 0 || strcasecmp(throws, "false") == 0)))
        return 0;
    return own ? strtoull(own, NULL, 10) : profile->partitions_max;
}

char *batch_rules_check(const struct write_insert *insert, const struct caller_profile *profile,
                        const struct config *config, uint64_t *ret_partitions_max)
{
    const struct insert_head *head = insert->head;
    const char *rest = insert->query + head->data_begin; /* a newline would start a row */
    uint64_t most = partitions_max(insert, profile);
    *ret_partitions_max = most;
    /* A query over input() sees all rows of the INSERT. */
    if (head->reads || (!is_values(head) && head->source != INSERT_FORMAT))
        return mem_strdup("its statement has a SELECT");
    if (!is_values(head) && !batch_format_joins(head->format))
        return mem_printf("bodies in the format %.100s cannot be joined", head->format);
    if (rest[strspn(rest, " \t")] != '\0')
        return mem_strdup("its statement has rows, or a line break after the format");
    bool is_tight = most && (most < PARTITIONS_USUAL || !profile->may_lift_partitions ||
                             insert_head_setting(head, BATCH_PARTITIONS_SETTING));
    const char *setting =
        is_tight ? BATCH_PARTITIONS_SETTING : find_setting(insert, profile, config, setting_joins);
    if (setting)
        return mem_printf("the setting %.100s would act differently on a batch", setting);
    if (insert->graph->clock_defaults == NULL)
        return mem_strdup("a view, or a default behind one, puts the current time where merges "
                          "compare it");
    return check_blocks(insert->graph, 0);
}

/* ---- batches that nobody has asked for ---- */

static bool is_steady(const char *text)
{
    /* Newer servers also take these without brackets. */
    static const char *const bare[] = {"current_timestamp", "current_date", "localtime"};
    for (size_t i = 0; i < sizeof bare / sizeof *bare; i++)
        if (strcasestr(text, bare[i]))
            return false;
    return view_text_is_steady(text, &(bool){false});
}

/* sent: NULL for the table of a view. */
static const char *table_obstacle(const struct ch_table *table, json_t *sent)
{
    if (table->route)
        return "is a Distributed table";
    if (table->column_list == NULL || strstr(table->column_list, "CONSTRAINT "))
        return "may have a constraint";
    bool sums = strstr(table->engine, "Summing") || strstr(table->engine, "Graphite");
    structure_foreach (table->structure, column) {
        if (strstr(column->type, "Float") && (sums || strstr(column->type, "AggregateFunction(")))
            return "may add up floats, whose rounding depends on the batch";
        if (is_steady(column->rule)) /* also an ALIAS, which a default or a view may read */
            continue;
        if (sent == NULL || !chxa_has_prefix(column->rule, "DEFAULT"))
            return "has a column with a function such as now()";
        if (json_object_get(sent, column->name) == NULL)
            json_object_set_new(sent, column->name, json_false());
    }
    return NULL;
}

static const char *unasked_view_obstacle(const struct view *view)
{
    for (size_t i = 0; i < view->reads.n; i++)
        if (!view->reads.items[i].is_source && !view->reads.items[i].is_missing)
            return "reads other rows, which may change meanwhile";
    return is_steady(view->definition + view->select) && is_steady(view->reached)
               ? NULL
               : "has a function such as now()";
}

char *batch_rules_check_unasked(const struct write_insert *insert,
                                const struct caller_profile *profile, json_t *sent)
{
    const struct view_graph *graph = insert->graph;
    const char *why;
    if (graph->n_lookups)
        return mem_strdup("a default reads other rows, which may change meanwhile");
    for (size_t i = 0; i < graph->n_tables; i++)
        if ((why = table_obstacle(&graph->tables[i], i ? NULL : sent)))
            return mem_printf("%.100s.%.100s %s", graph->tables[i].database, graph->tables[i].table,
                              why);
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        if ((why = unasked_view_obstacle(view)))
            return mem_printf("the view %.100s.%.100s %s", view->database, view->name, why);
    why = json_object_size(sent) ? find_setting(insert, profile, NULL, shows_defaults) : NULL;
    return why ? mem_printf("the setting %.100s may let a default such as now() run", why) : NULL;
}

/* ---- bodies ---- */

/* Checks each value against its column's type. Returns as values_join does. */
static size_t rows_join(const struct batch_body *body)
{
    struct values_type *types = mem_array(body->n_columns, sizeof *types);
    for (size_t i = 0; i < body->n_columns; i++)
        if (body->columns[i].type)
            types[i] = values_type_of(body->columns[i].type, body->columns[i].type_len);
    size_t n_rows = values_join(types, body->n_columns, body->data, body->len);
    free(types);
    return n_rows;
}

/* True if defaults get the same values in a batch. If one row of a block leaves out a column,
 * servers before 26.7 may take that column's default for all rows of the block when they compute
 * another default from it. */
static bool defaults_join(const struct write_insert *insert, const struct ch_caps *caps)
{
    const char *format = format_of(insert->head);
    bool leaves_out = !chxa_has_prefix(format, "RowBinary") || strstr(format, "Defaults");
    return !insert->graph->tables[0].chains_defaults || !leaves_out ||
           ch_version_compare(caps->version, "26.7") >= 0;
}

/* False if a batch's blocks could overtake each other where that matters: the statement's own
 * clause, or a constraint on the node's account, leaves it several threads. */
static bool blocks_keep_order(const struct write_insert *insert, const struct ch_caps *caps)
{
    const char *own = insert_head_setting(insert->head, INSERT_THREADS);
    if (ch_version_compare(caps->version, "26.8") < 0 || !batch_rules_need_order(insert->graph))
        return true;
    return own ? strcmp(own, "1") == 0 : write_settings_may_order(caps);
}

static char *check_rows(const struct batch_body *body, json_t *clock_defaults,
                        struct batch_header *ret_header)
{
    *ret_header = (struct batch_header){0};
    if (strcmp(body->format, "Values") == 0) {
        if ((ret_header->n_rows = rows_join(body)) == 0)
            return mem_strdup("its VALUES have more than plain literals of simple types");
    } else if (!batch_body_joins(body, ret_header)) {
        return mem_strdup("its body has no rows, or might be read differently next to another one");
    }
    const char *name;
    json_t *is_key;
    json_object_foreach (clock_defaults, name, is_key)
        if (!batch_body_fills(body, ret_header, name))
            return json_is_false(is_key)
                       ? mem_printf("a row may get a default such as now() in the column %.100s",
                                    name)
                       : mem_printf("a row may get the current time in the column %.100s, which "
                                    "merges compare",
                                    name);
    return NULL;
}

char *batch_rules_check_body(const struct write_insert *insert, const struct ch_caps *caps,
                             json_t *clock_defaults, const struct buf *body,
                             struct batch_header *ret_header)
{
    if (!defaults_join(insert, caps))
        return mem_strdup("a default reads a column that has a default itself");
    if (!blocks_keep_order(insert, caps))
        return mem_strdup("the setting " INSERT_THREADS " would change the order of a batch");
    const struct insert_head *head = insert->head;
    const struct ch_table *table = &insert->graph->tables[0];
    bool needs_types = is_values(head) || batch_format_needs_types(head->format);
    char **named;
    size_t n_named;
    bool known = insert_head_columns(insert->query, strlen(insert->query), head, &named, &n_named);
    size_t n = named || !known ? n_named : table->n_columns;
    struct batch_column *columns = mem_array(n, sizeof *columns);
    for (size_t i = 0; i < n; i++) {
        columns[i].name = named ? named[i] : table->columns[i];
        if (needs_types)
            columns[i].type = ch_table_type(table, columns[i].name, &columns[i].type_len);
    }
    const struct batch_body whole = {format_of(head), columns,   n,
                                     body->data,      body->len, !caps->reads_names};
    char *obstacle = check_rows(&whole, clock_defaults, ret_header);
    free(columns);
    mem_free_texts(named, n_named);
    return obstacle;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_graph.h. We walk the graph from the INSERT's table, using the answers so far. One query
 * fetches the missing entries, and the walk restarts until none are missing. Then all tables are
 * loaded together. The first query asks for all that the table's last walk has needed, so there is
 * seldom a second one.
 */
#include "views/view_graph.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_bytes.h"
#include "ch/ch_shared.h"
#include "proto/member.h"
#include "sql/grants/view_calls.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"
#include "sql/view_text.h"
#include "sql/walk.h"
#include "tables/table_file.h"
#include "views/clock_keys.h"
#include "views/view_swaps.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#define VIEWS_MAX 1000u /* per graph; an error message repeats this number */

/* A row of system.tables. CREATE is empty if the table is missing or hidden from our account.
 * MATCHES has a digit for each pattern that was known at its query: 1 if the name matches. */
enum definition { DATABASE, NAME, UUID, IDENTITY, CREATE, FIRES, MATCHES };

/* A table that is being loaded. */
struct slot {
    struct graph_load *load;
    size_t table; /* index into graph->tables */
};

struct graph_load {
    struct ch_client *client;
    struct table_cache *cache;
    const struct ch_caps *caps;
    view_graph_cb *done;
    void *arg;
    int64_t began_ms;
    struct ch_table root;
    struct view_graph *graph;
    json_t *definitions; /* those that are not empty */
    /* Three maps of names, as {database: {name: …}}. */
    json_t *by_name;  /* the definition that counts */
    json_t *wanted;   /* those to ask for */
    json_t *is_used;  /* those in `used` */
    json_t *used;     /* the names that this walk has looked up: [[database, name], …] */
    json_t *patterns; /* [database or null, pattern] of names to ask for */
    json_t *places;   /* {database or "": {pattern: its index in `patterns`}} */
    size_t n_patterns_asked;
    char *traced; /* the SELECT of view_graph_trace, or NULL */
    bool skips_views;
    struct slot *slots;
    size_t n_loading;
    uv_work_t work;
    bool anew;   /* the walk was restarted, because a view may be dropped between two queries */
    bool in_hex; /* an answer has lost bytes, see ch_bytes.h */
    int code;
    struct error error;
};

/* ---- lifetime ---- */

struct view_graph *view_graph_hold(struct view_graph *graph)
{
    if (graph)
        graph->holders++;
    return graph;
}

/* Frees a graph that has a base, and returns that. */
static struct view_graph *free_swaps(struct view_graph *graph)
{
    struct view_graph *base = graph->base;
    for (size_t i = 0; i < graph->n_swaps; i++)
        ch_table_clear(&graph->swaps[i].table);
    free(graph->swaps);
    free(graph->shape);
    free(graph);
    return base;
}

void view_graph_release(struct view_graph *graph)
{
    while (graph && graph->base && graph->holders == 1)
        graph = free_swaps(graph);
    if (graph == NULL || --graph->holders > 0)
        return;
    for (size_t i = 0; i < graph->n_tables; i++)
        ch_table_clear(&graph->tables[i]);
    for (size_t i = 0; i < graph->n_views; i++) {
        struct view *view = &graph->views[i];
        free(view->database);
        free(view->name);
        free(view->from_database);
        free(view->from_table);
        free(view->definition);
        free(view->reached);
        view_reads_clear(&view->reads);
        free(view->definer);
        free(view->identity);
        json_decref(view->types);
    }
    for (size_t i = 0; i < graph->n_lookups; i++) {
        free(graph->lookups[i].name);
        free(graph->lookups[i].rule);
        view_reads_clear(&graph->lookups[i].reads);
    }
    free(graph->lookups);
    free(graph->tables);
    free(graph->views);
    free(graph->shape);
    free(graph->stamp);
    json_decref(graph->clock_defaults);
    free(graph);
}

void view_graph_replace(struct view_graph **place, struct view_graph *graph)
{
    view_graph_hold(graph);
    view_graph_release(*place);
    *place = graph;
}

bool view_graph_is_current(const struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        if (!table->is_settled || !table_stamp_holds(&table->stamp, table->definition))
            return false;
    }
    const char *server_path =
        graph->tables[0].server_path; /* known, because that table is settled */
    bool is_current = true;
    for (size_t i = 0; is_current && i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        char *path = table_definition_path(server_path, view->database, view->name);
        is_current = view->is_alias || table_stamp_precedes(AT_FDCWD, path, graph->asked_ms);
        free(path);
    }
    return is_current;
}

static bool any_names(const struct view_reads *reads, const char *database, const char *table)
{
    for (size_t i = 0; i < reads->n; i++)
        if (view_read_names(&reads->items[i], database, table))
            return true;
    return false;
}

bool view_graph_reads(const struct view_graph *graph, const char *database, const char *table)
{
    for (size_t i = 0; i < graph->n_views; i++)
        if (any_names(&graph->views[i].reads, database, table))
            return true;
    for (size_t i = 0; i < graph->n_lookups; i++)
        if (any_names(&graph->lookups[i].reads, database, table))
            return true;
    return false;
}

bool view_graph_reads_from(const struct view_graph *graph, const struct view_graph *filled)
{
    for (size_t i = 0; i < filled->n_tables; i++)
        if (view_graph_reads(graph, filled->tables[i].database, filled->tables[i].table))
            return true;
    return false;
}

static void load_end(struct graph_load *load)
{
    if (load->cache)
        table_cache_relate(load->cache, &load->root, load->code ? NULL : load->used);
    load->done(load->arg, load->code, &load->error, load->code ? NULL : load->graph);
    view_graph_release(load->graph);
    json_decref(load->definitions);
    json_decref(load->patterns);
    json_decref(load->places);
    json_decref(load->used);
    json_decref(load->by_name);
    json_decref(load->wanted);
    json_decref(load->is_used);
    ch_table_clear(&load->root);
    error_clear(&load->error);
    free(load->slots);
    free(load->traced);
    free(load);
}

/* ---- the walk ---- */

static json_t *names_get(const json_t *names, const char *database, const char *name)
{
    return json_object_get(json_object_get(names, database), name);
}

static void names_set(json_t *names, const char *database, const char *name, json_t *value)
{
    if (json_object_get(names, database) == NULL)
        json_object_set_new_nocheck(names, database, mem_made(json_object()));
    json_object_set_nocheck(json_object_get(names, database), name, value);
}

static const json_t *find_definition(const struct graph_load *load, const char *database,
                                     const char *name)
{
    return names_get(load->by_name, database, name);
}

/* Takes the row. If two rows have the same name, the first one wins, unless it is empty. */
static void add_definition(struct graph_load *load, json_t *row)
{
    const char *database = member_at(row, DATABASE), *name = member_at(row, NAME);
    if (*member_at(find_definition(load, database, name), CREATE) == '\0')
        names_set(load->by_name, database, name, row);
    if (*member_at(row, CREATE))
        json_array_append(load->definitions, row);
    json_decref(row);
}

static void want(struct graph_load *load, const char *database, const char *name)
{
    names_set(load->wanted, database, name, json_true());
}

/* Returns the definition that the walk needs, or NULL after adding it to the next query. */
static const json_t *use_definition(struct graph_load *load, const char *database, const char *name)
{
    const json_t *definition = find_definition(load, database, name);
    if (definition == NULL)
        want(load, database, name);
    if (names_get(load->is_used, database, name) == NULL)
        json_array_append_new(load->used, json_pack("[s, s]", database, name));
    names_set(load->is_used, database, name, json_true());
    return definition;
}

/* Adds to the next query what an earlier walk from that table has needed. */
static void want_related(struct graph_load *load, const struct ch_table *table)
{
    const json_t *related = load->cache ? table_cache_related(load->cache, table) : NULL, *pair;
    size_t i;
    json_array_foreach (related, i, pair)
        if (!find_definition(load, member_at(pair, DATABASE), member_at(pair, NAME)))
            want(load, member_at(pair, DATABASE), member_at(pair, NAME));
}

static const char *find_or_want(void *arg, const char *database, const char *name)
{
    return member_at(use_definition(arg, database, name), CREATE);
}

static const char *find_uuid(void *arg, const char *database, const char *name)
{
    return member_at(find_definition(arg, database, name), UUID);
}

/* True if the row's name matches the i-th pattern. Until ClickHouse has answered, a guess lets the next
 * query ask for what is behind that table too. */
static bool matches(const struct graph_load *load, const json_t *row, size_t i)
{
    const json_t *digits = json_array_get(row, MATCHES);
    if (i < load->n_patterns_asked)
        return i < json_string_length(digits) && json_string_value(digits)[i] == '1';
    return view_read_matches(member_at(json_array_get(load->patterns, i), 1), member_at(row, NAME));
}

/* Returns the pattern's index. A new one goes into the next query. */
static size_t want_pattern(struct graph_load *load, const char *database, const char *pattern)
{
    const char *key = database ? database : "";
    if (names_get(load->places, key, pattern) == NULL) {
        json_t *index = mem_made(json_integer((json_int_t)json_array_size(load->patterns)));
        names_set(load->places, key, pattern, index);
        json_decref(index);
        json_array_append_new(load->patterns, json_pack("[o?, o]", json_string_nocheck(database),
                                                        json_string_nocheck(pattern)));
    }
    return (size_t)json_integer_value(names_get(load->places, key, pattern));
}

static bool next_or_want(void *arg, const char *database, const char *pattern, size_t *at,
                         const char **ret_database, const char **ret_table)
{
    struct graph_load *load = arg;
    size_t i = want_pattern(load, database, pattern);
    while (*at < json_array_size(load->definitions)) {
        const json_t *row = json_array_get(load->definitions, (*at)++);
        if (*member_at(row, DATABASE) &&
            (database == NULL || strcmp(member_at(row, DATABASE), database) == 0) &&
            matches(load, row, i)) {
            *ret_database = member_at(row, DATABASE);
            *ret_table = member_at(row, NAME);
            return true;
        }
    }
    return false;
}

static struct view_reads find_reads(struct graph_load *load, const char *text,
                                    const char *from_database, const char *from_table)
{
    return view_reads_find(text, from_database, from_table,
                           &(struct view_catalog){find_or_want, find_uuid, next_or_want, load});
}

/* The SELECT does not name the tables behind Merge, nor a view with parameters as a table. */
static char *find_reached(struct graph_load *load, const struct view *view)
{
    struct buf text = {0};
    buf_puts(&text, view->definition + view->select);
    for (const struct view_read *read = view->reads.items; read < view->reads.items + view->reads.n;
         read++)
        if ((read->is_plain_view || read->knows_user) && !read->is_unread)
            sql_put(&text, " %t", read->database, read->table);
    char *reached = view_text_reached(buf_str(&text), find_or_want, load);
    buf_clear(&text);
    return reached;
}

/* Adds what the ALIAS columns look up that run with the view. */
static void add_alias_lookups(struct graph_load *load, struct view *view)
{
    if (!view_calls_need_grant(view->reached))
        return;
    struct buf text = {0};
    buf_puts(&text, view->definition + view->select);
    for (size_t i = 0; i < view->reads.n; i++) {
        const struct view_read *read = &view->reads.items[i];
        const char *list = read->definer || read->is_unread ? NULL : read->columns;
        const char *end = list ? list + strlen(list) : NULL, *next;
        for (const char *at = list; at && at < end && (next = table_text_element(at, end));
             at = next + 1) {
            char *line = mem_printf("\n%.*s\n", (int)(next - at), at);
            if (strstr(view->reached, line) && view_calls_need_grant(line))
                buf_puts(&text, line);
            free(line);
        }
    }
    view_reads_clear(&view->reads);
    view->reads = find_reads(load, buf_str(&text), view->from_database, view->from_table);
    buf_clear(&text);
}

/* True if the text needs a grant, or has a subquery or a table behind IN. */
static bool looks_up(const char *text)
{
    struct walk walk = walk_of(text);
    while (walk_next(&walk))
        if (walk_is_at(&walk, "SELECT") || (walk.place == PLACE_IN && walk_is_before(&walk, ".")))
            return true;
    return view_calls_need_grant(text);
}

/* True if a rule or a constraint of the table reads something. */
static bool has_lookups(const struct ch_table *table)
{
    const char *list = table->outbox_list ? table->outbox_list : table->column_list;
    if (list)
        return looks_up(list);
    structure_foreach (table->structure, column)
        if (looks_up(column->rule))
            return true;
    return false;
}

/* True if the column's rule is of this kind. The same word in its expression is a name. */
static bool has_kind(const char *at, const char *next, const char *kind)
{
    static const char *const kinds[] = {"DEFAULT", "MATERIALIZED", "ALIAS", "EPHEMERAL",
                                        "CONSTRAINT"};
    const char *own = table_text_behind(at, next, kind);
    for (size_t i = 0; own && i < sizeof kinds / sizeof *kinds; i++) {
        const char *other = table_text_behind(at, next, kinds[i]);
        if (other && other < own)
            return false;
    }
    return own != NULL;
}

/* An INSERT computes an ALIAS or EPHEMERAL column only if another rule uses it. */
static bool is_idle_alias(const char *list, const char *at, const char *next, const char *name)
{
    char *others = mem_printf("%.*s%s", (int)(at - list), list, next);
    bool is_idle = (has_kind(at, next, "ALIAS") || has_kind(at, next, "EPHEMERAL")) &&
                   !view_text_has_name(others, name);
    free(others);
    return is_idle;
}

static void add_lookups(struct graph_load *load, size_t table)
{
    struct view_graph *graph = load->graph;
    const char *create =
        find_or_want(load, graph->tables[table].database, graph->tables[table].table);
    char *list = looks_up(create) ? table_engine_columns_of(create) : NULL;
    const char *end = list ? list + strlen(list) : NULL, *next;
    for (const char *at = list; at && at < end && (next = table_text_element(at, end));
         at = next + 1) {
        char *rule = mem_strndup(at, (size_t)(next - at));
        struct insert_lexer lexer = {.text = rule, .len = strlen(rule)};
        struct token first = insert_lexer_next(&lexer);
        char *name = looks_up(rule) ? token_name(&lexer, &first) : NULL;
        if (name && !is_idle_alias(list, at, next, name)) {
            graph->lookups = mem_grow(graph->lookups, graph->n_lookups, sizeof *graph->lookups);
            graph->lookups[graph->n_lookups++] = (struct lookup){
                .table = table,
                .name = mem_strdup(name),
                .rule = mem_strdup(rule),
                .needs_grant = view_calls_need_grant(rule),
                .is_column = !has_kind(at, next, "CONSTRAINT"),
                .is_default = has_kind(at, next, "DEFAULT"),
                .reads = find_reads(load, rule, NULL, NULL),
            };
        }
        free(name);
        free(rule);
    }
    free(list);
}

static size_t ensure_table(struct view_graph *graph, const char *database, const char *table)
{
    for (size_t i = 0; i < graph->n_tables; i++)
        if (strcmp(graph->tables[i].table, table) == 0 &&
            strcmp(graph->tables[i].database, database) == 0)
            return i;
    graph->tables = mem_grow(graph->tables, graph->n_tables, sizeof *graph->tables);
    graph->tables[graph->n_tables] =
        (struct ch_table){.database = mem_strdup(database), .table = mem_strdup(table)};
    return graph->n_tables++;
}

static const struct view *find_view(const struct view_graph *graph, const char *database,
                                    const char *name)
{
    for (size_t i = 0; i < graph->n_views; i++)
        if (strcmp(graph->views[i].name, name) == 0 &&
            strcmp(graph->views[i].database, database) == 0)
            return &graph->views[i];
    return NULL;
}

int view_refuse(struct error *error, const struct ch_table *table, const char *database,
                const char *name, const char *why, const char *more)
{
    return error_set(
        error, CHXA_E_TARGET_HAS_VIEWS,
        "rows for %s.%s cannot be staged, because they feed the materialized view %s.%s, %s%s; "
        "write with views=skip to leave the views out, and insert into their targets yourself",
        table->database, table->table, database, name, why, more);
}

static int refuse(struct graph_load *load, const char *database, const char *name, const char *why,
                  const char *more)
{
    return load->code = view_refuse(&load->error, &load->root, database, name, why, more);
}

/* If a view's SELECT reads its source twice, some servers show the second read more than the
 * INSERT's rows. The view's copy would then see another write's rows. */
static int check_select(struct graph_load *load, const struct view *view)
{
    struct buf moved = {0};
    size_t reads;
    bool good = view_text_move(view->definition + view->select, view->from_database,
                               view->from_table, "m", &moved, &reads);
    buf_clear(&moved);
    if (!good || reads == 0)
        return refuse(load, view->database, view->name,
                      "whose SELECT does not name that table in a way that chxad understands", "");
    if (reads > 1 && load->caps->views_reread_table)
        return refuse(load, view->database, view->name,
                      "whose SELECT reads its source more than once, which this version of "
                      "ClickHouse does not limit to the new rows",
                      "");
    return 0;
}

static int add_view(struct graph_load *load, const json_t *definition, const char *from_database,
                    const char *from_table)
{
    struct view_graph *graph = load->graph;
    const char *database = member_at(definition, DATABASE), *name = member_at(definition, NAME);
    char *to_database = NULL, *to_table = NULL;
    size_t select;
    if (load->caps->views_trouble)
        return refuse(load, database, name, "and chxad could not test how this server runs views: ",
                      load->caps->views_trouble);
    if (graph->n_views == VIEWS_MAX)
        return refuse(load, database, name, "and there are more than 1000 such views", "");
    if (!view_text_read(member_at(definition, CREATE), &to_database, &to_table, &select))
        return refuse(load, database, name, "whose definition chxad does not understand", "");
    if (to_table == NULL) {
        to_database = mem_strdup(database);
        to_table = view_reads_inner(name, member_at(definition, UUID));
    }
    graph->views = mem_grow(graph->views, graph->n_views, sizeof *graph->views);
    struct view *view = &graph->views[graph->n_views++];
    *view = (struct view){.database = mem_strdup(database),
                          .name = mem_strdup(name),
                          .from_database = mem_strdup(from_database),
                          .from_table = mem_strdup(from_table),
                          .definition = mem_strdup(member_at(definition, CREATE)),
                          .select = select,
                          .identity = mem_strdup(member_at(definition, IDENTITY)),
                          .target = ensure_table(graph, to_database, to_table)};
    free(to_database);
    free(to_table);
    view->reads = find_reads(load, view->definition + select, from_database, from_table);
    view->reached = find_reached(load, view);
    add_alias_lookups(load, view);
    view->definer = view_reads_definer(view->definition);
    return check_select(load, view);
}

/* If the source is an Alias, adds the view that stands for it. Like the Alias, it leaves the
 * MATERIALIZED columns to the table behind it. */
static void add_alias(struct view_graph *graph, const json_t *source)
{
    const char *database = member_at(source, DATABASE), *name = member_at(source, NAME);
    char *engine = table_engine_of(member_at(source, CREATE)), *to_database, *to_table;
    if (engine && table_engine_alias(engine, database, &to_database, &to_table)) {
        struct buf text = {0};
        sql_put(&text, "%s ", engine);
        size_t select = text.len;
        sql_put(&text,
                "SELECT * FROM %t SETTINGS asterisk_include_materialized_columns = 0,"
                " asterisk_include_alias_columns = 0",
                database, name);
        graph->views = mem_grow(graph->views, graph->n_views, sizeof *graph->views);
        graph->views[graph->n_views++] =
            (struct view){.database = mem_strdup(database),
                          .name = mem_printf("%s (Alias)", name),
                          .from_database = mem_strdup(database),
                          .from_table = mem_strdup(name),
                          .definition = buf_take(&text),
                          .select = select,
                          .reached = mem_strdup(""),
                          .is_alias = true,
                          .identity = mem_strdup(member_at(source, IDENTITY)),
                          .target = ensure_table(graph, to_database, to_table)};
        free(to_database);
        free(to_table);
    }
    free(engine);
}

/* Returns the i-th source whose rows fire views. The sources are the graph's tables or, with
 * views_fire_by_name, the INSERT's table followed by the views. */
static bool source_at(const struct graph_load *load, size_t i, const char **ret_database,
                      const char **ret_name)
{
    const struct view_graph *graph = load->graph;
    bool by_name = load->caps->views_fire_by_name && i > 0;
    if (i >= (load->caps->views_fire_by_name ? graph->n_views + 1 : graph->n_tables))
        return false;
    *ret_database = by_name ? graph->views[i - 1].database : graph->tables[i].database;
    *ret_name = by_name ? graph->views[i - 1].name : graph->tables[i].table;
    return true;
}

/* Forgets all definitions, so that the next walk asks for them again. */
static void start_anew(struct graph_load *load)
{
    load->anew = true;
    json_array_clear(load->definitions);
    json_object_clear(load->by_name);
    json_array_clear(load->patterns);
    json_object_clear(load->places);
    load->n_patterns_asked = 0;
    want(load, load->root.database, load->root.table);
}

/* Handles a view that is listed as a dependency, but is missing from system.tables. */
static int view_hidden(struct graph_load *load, const char *database, const char *name)
{
    if (load->anew && (ch_bytes_may_lack(database) || ch_bytes_may_lack(name)))
        return refuse(load, database, name, "whose name is not UTF-8", "");
    if (load->anew)
        return refuse(load, database, name,
                      "which chxad's ClickHouse account cannot see: "
                      "GRANT SHOW TABLES, SHOW COLUMNS ON *.* to it",
                      "");
    start_anew(load);
    return 0;
}

static int trace(struct graph_load *load)
{
    struct view *view = load->graph->views = mem_alloc(sizeof *view);
    load->graph->n_views = 1;
    view->definition = mem_strdup(load->traced);
    view->reads = find_reads(load, load->traced, NULL, NULL);
    view->reached = find_reached(load, view);
    return 0;
}

/* Builds the graph from the INSERT's table with the definitions so far. Adds the missing ones to
 * `wanted`. */
static int walk(struct graph_load *load)
{
    const char *database, *name;
    view_graph_release(load->graph);
    load->graph = mem_alloc(sizeof *load->graph);
    load->graph->holders = 1;
    load->graph->asked_ms = load->began_ms;
    json_array_clear(load->used);
    json_object_clear(load->is_used);
    if (load->traced)
        return trace(load);
    ensure_table(load->graph, load->root.database, load->root.table);
    for (size_t i = 0; !load->skips_views && source_at(load, i, &database, &name); i++) {
        const json_t *source = use_definition(load, database, name);
        const json_t *fires = json_array_get(source, FIRES);
        if (source)
            add_alias(load->graph, source);
        else if (!load->caps->views_fire_by_name)
            want_related(load, &load->graph->tables[i]);
        for (size_t j = 0; j < json_array_size(fires); j++) {
            const char *view_database = member_at(json_array_get(fires, j), 0);
            const char *view_name = member_at(json_array_get(fires, j), 1);
            const json_t *view = use_definition(load, view_database, view_name);
            if (view == NULL)
                continue;
            if (*member_at(view, CREATE) == '\0')
                return view_hidden(load, view_database, view_name);
            if (!find_view(load->graph, view_database, view_name) &&
                add_view(load, view, member_at(source, DATABASE), member_at(source, NAME)))
                return load->code;
        }
    }
    for (size_t i = 0; i < load->graph->n_tables; i++)
        add_lookups(load, i);
    return 0;
}

/* ---- loading the tables ---- */

static char *hex_of(struct hash *hash)
{
    char *hex = mem_alloc(HASH_HEX_BYTES + 1);
    hash_final(hash, hex);
    return hex;
}

static char *shape_of(const struct view_graph *graph)
{
    struct hash *hash = hash_new();
    for (size_t i = 0; i < graph->n_tables; i++) {
        hash_text(hash, graph->tables[i].database);
        hash_text(hash, graph->tables[i].table);
        hash_text(hash, graph->tables[i].shape);
    }
    for (size_t i = 0; i < graph->n_views; i++) {
        hash_text(hash, graph->views[i].from_database);
        hash_text(hash, graph->views[i].from_table);
        hash_text(hash, graph->views[i].definition);
    }
    return hex_of(hash);
}

static char *stamp_of(const struct view_graph *graph)
{
    if (graph->n_views == 0)
        return mem_strdup(VIEW_STAMP_NONE);
    struct hash *hash = hash_new();
    for (size_t i = 0; i < graph->n_views; i++) {
        hash_text(hash, graph->views[i].definition);
        hash_text(hash, graph->views[i].identity);
    }
    /* A view's Distributed target has no staged parts, so nothing else records its route. */
    for (size_t i = 1; i < graph->n_tables; i++)
        if (graph->tables[i].route)
            hash_text(hash, graph->tables[i].route->fingerprint);
    return hex_of(hash);
}

struct view_graph *view_graph_alone(struct ch_table *table)
{
    struct view_graph *graph = mem_alloc(sizeof *graph);
    graph->holders = 1;
    graph->tables = mem_array(1, sizeof *graph->tables);
    graph->tables[graph->n_tables++] = *table;
    graph->lacks_lookups = has_lookups(table);
    *table = (struct ch_table){0};
    graph->shape = shape_of(graph);
    graph->stamp = stamp_of(graph);
    graph->clock_defaults = clock_keys_defaults(graph, NULL);
    return graph;
}

static int table_refused(struct graph_load *load, size_t table, int code, struct error *error)
{
    if (code == CHXA_E_TARGET_NOT_FOUND || code == CHXA_E_TARGET_UNSUPPORTED) {
        const struct view *view = load->graph->views;
        while (view->target != table)
            view++;
        if (code == CHXA_E_TARGET_NOT_FOUND && error->grant == NULL)
            return load->code =
                       error_set(&load->error, CHXA_E_TARGET_HAS_VIEWS,
                                 "rows for %s.%s cannot be staged, because they feed the "
                                 "materialized view %s.%s, whose target cannot take them: %s. "
                                 "Create or attach that table, drop the view, or write with "
                                 "views=skip",
                                 load->root.database, load->root.table, view->database, view->name,
                                 error_message(error));
        return refuse(load, view->database, view->name,
                      "whose target cannot take them: ", error_message(error));
    }
    error_move(&load->error, error);
    return load->code = code;
}

static void tables_loaded(struct graph_load *load)
{
    if (load->code == 0) {
        load->graph->shape = shape_of(load->graph);
        load->graph->stamp = stamp_of(load->graph);
        load->graph->clock_defaults = clock_keys_defaults(load->graph, NULL);
    }
    load_end(load);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    const struct slot *slot = arg;
    struct graph_load *load = slot->load;
    struct ch_table *place = &load->graph->tables[slot->table];
    if (code && load->code == 0) {
        table_refused(load, slot->table, code, error);
    } else if (code == 0) {
        ch_table_clear(place);
        *place = *table;
        *table = (struct ch_table){0};
    }
    if (--load->n_loading == 0)
        tables_loaded(load);
}

/* The first table is already loaded. */
static void load_tables(struct graph_load *load)
{
    struct view_graph *graph = load->graph;
    size_t n = graph->n_tables - 1;
    ch_table_clear(&graph->tables[0]);
    ch_table_copy(&load->root, &graph->tables[0]);
    if (n == 0) {
        tables_loaded(load);
        return;
    }
    struct ch_table_wanted *wanted = mem_array(n, sizeof *wanted);
    load->slots = mem_array(n, sizeof *load->slots);
    load->n_loading = n;
    for (size_t i = 0; i < n; i++) {
        const struct ch_table *table = &graph->tables[i + 1];
        load->slots[i] = (struct slot){load, i + 1};
        wanted[i] = (struct ch_table_wanted){table->database, table->table, NULL, &load->slots[i]};
    }
    const struct table_request request = {.ask = TABLE_KNOWN, .fresh = load->root.fresh};
    table_cache_request(load->cache, load->caps, &request, wanted, n, table_loaded);
    free(wanted);
}

/* ---- secrets ---- */

static bool has_secret(const struct view *view)
{
    return table_file_is_needed(view->definition + view->select);
}

/* On a worker; nothing else touches the load meanwhile. */
static void read_secrets(uv_work_t *work)
{
    struct graph_load *load = work->data;
    for (size_t i = 0; i < load->graph->n_views && load->code == 0; i++) {
        struct view *view = &load->graph->views[i];
        if (!has_secret(view))
            continue;
        char *file = table_file_read(load->root.server_path, view->database, view->name);
        const char *select = file ? view_text_select(file) : NULL;
        if (select) {
            char *whole = mem_printf("%.*s%s", (int)view->select, view->definition, select);
            free(view->definition);
            view->definition = whole;
            check_select(load, view);
        } else {
            refuse(load, view->database, view->name, "and " TABLE_FILE_NEEDED, "");
        }
        free(file);
    }
}

static void secrets_read(uv_work_t *work, int status)
{
    struct graph_load *load = work->data;
    if (status != 0)
        load->code = error_set(&load->error, CHXA_E_CANCELLED, "the node is stopping");
    if (load->code)
        load_end(load);
    else
        load_tables(load);
}

static void load_secrets(struct graph_load *load)
{
    size_t i = 0;
    while (i < load->graph->n_views && !has_secret(&load->graph->views[i]))
        i++;
    load->work.data = load;
    if (i < load->graph->n_views)
        uv_queue_work(ch_client_loop(load->client), &load->work, read_secrets, secrets_read);
    else
        load_tables(load);
}

/* ---- queries ---- */

static void step(struct graph_load *load);
static void ask(struct graph_load *load);

static void note_missing(struct graph_load *load)
{
    const char *database, *name;
    json_t *names, *unused;
    json_object_foreach (load->wanted, database, names)
        json_object_foreach (names, name, unused)
            if (!find_definition(load, database, name))
                add_definition(load, json_pack("[o, o, s, s, s, []]", json_string_nocheck(database),
                                               json_string_nocheck(name), "", "", ""));
}

static void definitions_answered(void *arg, const struct ch_answer *answer)
{
    struct graph_load *load = arg;
    load->code = answer->code;
    if (answer->code) {
        error_move(&load->error, answer->error);
        load_end(load);
        return;
    }
    if (!load->in_hex && ch_bytes_are_lost(answer)) {
        load->in_hex = true;
        ask(load);
        return;
    }
    if (load->in_hex)
        ch_bytes_decode(answer->rows, CREATE, CH_BYTES_ESCAPED);
    for (size_t i = 0; i < json_array_size(answer->rows); i++)
        add_definition(load, json_incref(json_array_get(answer->rows, i)));
    note_missing(load);
    json_object_clear(load->wanted);
    load->n_patterns_asked = json_array_size(load->patterns);
    step(load);
}

/* Appends the keys of a set, as the items of a list. */
static void put_keys(struct buf *sql, json_t *set)
{
    const char *comma = "";
    if (json_object_size(set) == 0)
        buf_puts(sql, "''");
    for (void *at = json_object_iter(set); at; at = json_object_iter_next(set, at), comma = ", ")
        sql_put(sql, "%s%q", comma, json_object_iter_key(at));
}

static void put_wanted_names(struct buf *sql, json_t *wanted)
{
    json_t *names = mem_made(json_object());
    for (void *at = json_object_iter(wanted); at; at = json_object_iter_next(wanted, at))
        json_object_update(names, json_object_iter_value(at));
    put_keys(sql, names);
    json_decref(names);
}

static void ask(struct graph_load *load)
{
    struct buf sql = {0};
    const char *uuid = load->caps->has_uuid ? "toString(uuid)" : "''";
    const char *made = "toString(metadata_modification_time)";
    sql_put(&sql,
            "SELECT database, name, %s, if(match(%s, '[1-9a-f]'), %s, %s),"
            " %s, arraySort(arrayMap((d, t) -> [d, t], dependencies_database,"
            " dependencies_table)), ''",
            uuid, uuid, uuid, made,
            load->in_hex ? "hex(create_table_query)" : "create_table_query");
    for (size_t i = 0; i < json_array_size(load->patterns); i++)
        sql_put(&sql, " || toString(match(name, %q))",
                member_at(json_array_get(load->patterns, i), 1));
    buf_puts(&sql, " AS matches FROM system.tables WHERE ");
    if (load->n_patterns_asked < json_array_size(load->patterns)) {
        buf_puts(&sql, "(" CH_LOCAL_DATABASES " OR database IN (");
        put_keys(&sql, load->wanted);
        buf_puts(&sql, ")) AND ");
    }
    buf_puts(&sql, "(database IN (");
    put_keys(&sql, load->wanted);
    buf_puts(&sql, ") AND name IN (");
    put_wanted_names(&sql, load->wanted);
    buf_puts(&sql, ")");
    for (size_t i = load->n_patterns_asked; i < json_array_size(load->patterns); i++) {
        const json_t *pair = json_array_get(load->patterns, i);
        sql_put(&sql, " OR match(name, %q)", member_at(pair, 1));
        if (*member_at(pair, 0))
            sql_put(&sql, " AND database = %q", member_at(pair, 0));
    }
    buf_puts(&sql, ")");
    const struct ch_shape shape = CH_JSON_ROWS("tttttat");
    ch_select_shared(load->client, shape, definitions_answered, load, "%s", buf_str(&sql));
    buf_clear(&sql);
}

static void step(struct graph_load *load)
{
    if (walk(load))
        load_end(load);
    else if (json_object_size(load->wanted) ||
             load->n_patterns_asked < json_array_size(load->patterns))
        ask(load);
    else if (load->traced)
        load_end(load);
    else
        load_secrets(load);
}

static struct graph_load *load_new(const struct ch_caps *caps, view_graph_cb *done, void *arg)
{
    struct graph_load *load = mem_alloc(sizeof *load);
    load->definitions = json_array();
    load->patterns = json_array();
    load->places = json_object();
    load->used = json_array();
    load->by_name = json_object();
    load->wanted = json_object();
    load->is_used = json_object();
    load->caps = caps;
    load->began_ms = clock_wall_ms();
    load->done = done;
    load->arg = arg;
    return load;
}

void view_graph_load_alone(struct ch_client *client, const struct ch_caps *caps,
                           const struct ch_table *table, view_graph_cb *done, void *arg)
{
    struct graph_load *load = load_new(caps, done, arg);
    load->client = client;
    load->skips_views = true;
    ch_table_copy(table, &load->root);
    step(load);
}

void view_graph_trace(struct ch_client *client, const struct ch_caps *caps, const char *select,
                      view_graph_cb *done, void *arg)
{
    struct graph_load *load = load_new(caps, done, arg);
    load->client = client;
    load->traced = mem_strdup(select);
    walk(load);
    ask(load); /* even for nothing, so that the callback comes on a later turn */
}

void view_graph_load(struct ch_client *client, struct table_cache *tables,
                     const struct ch_caps *caps, const struct ch_table *table, view_graph_cb *done,
                     void *arg)
{
    struct graph_load *load = load_new(caps, done, arg);
    load->client = client;
    load->cache = tables;
    ch_table_copy(table, &load->root);
    want_related(load, table);
    step(load);
}

char *view_graph_changed(const struct view_graph *seen, const struct view_graph *now)
{
    for (size_t i = 0; i < now->n_views; i++) {
        const struct view *view = &now->views[i];
        const struct view *before = find_view(seen, view->database, view->name);
        if (before == NULL || strcmp(before->identity, view->identity) != 0)
            return mem_printf("the materialized view %s.%s was created", view->database,
                              view->name);
        if (strcmp(before->definition, view->definition) != 0)
            return mem_printf("the materialized view %s.%s was altered", view->database,
                              view->name);
    }
    for (size_t i = 0; i < seen->n_views; i++)
        if (find_view(now, seen->views[i].database, seen->views[i].name) == NULL)
            return mem_printf("the materialized view %s.%s was dropped", seen->views[i].database,
                              seen->views[i].name);
    for (size_t i = 1; i < now->n_tables && i < seen->n_tables; i++) {
        const struct cluster_route *was = seen->tables[i].route, *is = now->tables[i].route;
        if (strcmp(was ? was->fingerprint : "", is ? is->fingerprint : "") != 0)
            return mem_printf("the sharding key of %s.%s, or its cluster's shards, replicas or "
                              "weights changed",
                              now->tables[i].database, now->tables[i].table);
    }
    return NULL;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See changed_views.h.
 */
#include "op/commit/changed/changed_views.h"

#include "base/fault.h"
#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "op/write/write_replay.h"
#include "proto/member.h"
#include "record/record_delete.h"
#include "scratch/inbox.h"
#include "scratch/mirror.h"
#include "sql/batch/view_rows.h"
#include "sql/sql.h"
#include "staging/part_files.h"
#include "tables/schema/table_convert.h"
#include "tables/table_order.h"
#include "views/view_files.h"

#include <stdlib.h>
#include <string.h>

struct search {
    uv_work_t work;
    struct op *op;
    struct changed_views *views;
    changed_views_cb *done;
    char *fault_step; /* the calling step, for fault injection */
    char *server_path;
    struct buf scratch; /* the name of the scratch database's folder */
    const struct chxa_target **sources;
    size_t n_sources, at;
    json_t *files; /* of the new and altered views, as keys */
    json_t *
        ordered; /* "database.name" of those that a replay runs and that heed the rows' order, and of their tables */
    bool is_complete;     /* there are no others */
    bool was_sent;        /* ClickHouse may have got a part */
    char *change;         /* the first one that was found */
    const char *obstacle; /* to a replay, in the views of now; or NULL */
};

void changed_views_clear(struct changed_views *views)
{
    error_clear(&views->error);
    json_decref(views->sources);
    *views = (struct changed_views){0};
}

/* ---- what a replay would do ---- */

static const json_t *find_name(const json_t *names, const char *database, const char *name)
{
    char *both = mem_printf("%s.%s", database, name);
    const json_t *found = json_object_get(names, both);
    free(both);
    return found;
}

const struct chxa_write *replay_insert_of(const struct chxa_record *record,
                                          const struct chxa_write *entry)
{
    while (entry > record->writes && strcmp(entry[-1].write_id, entry->write_id) == 0)
        entry--;
    return entry;
}

/* Returns the table of this INSERT in views->sources, or NULL if its views have not changed. */
static const json_t *source_of(const struct changed_views *views, const struct chxa_write *insert)
{
    return json_object_get(json_object_get(views->sources, insert->target.database),
                           insert->target.table);
}

const json_t *replay_tables_of(const struct changed_views *views, const struct chxa_record *record,
                               const struct chxa_write *entry)
{
    const json_t *source = source_of(views, replay_insert_of(record, entry));
    return find_name(json_object_get(source, "fills"), entry->target.database, entry->target.table);
}

/* A changed view takes the place of the one with its name, even if it has another table. */
enum replay_role replay_role_of(const struct changed_views *views, const struct chxa_record *record,
                                const struct chxa_write *entry)
{
    const struct chxa_write *insert = replay_insert_of(record, entry);
    const json_t *feeders = json_object_get(source_of(views, insert), "feeders");
    const json_t *feeder = find_name(feeders, entry->target.database, entry->target.table);
    if (entry != insert &&
        json_string_length(feeder ? feeder : json_object_get(feeders, entry->view)))
        return REPLAY_REPLACES;
    return replay_tables_of(views, record, entry) ? REPLAY_FEEDS : REPLAY_COPIES;
}

static bool all_have_role(const struct changed_views *views, const struct chxa_record *record,
                          const struct chxa_target *table, enum replay_role role)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (target_equal(&record->writes[i].target, table) &&
            replay_role_of(views, record, &record->writes[i]) != role)
            return false;
    return true;
}

bool replay_replaces_table(const struct changed_views *views, const struct chxa_record *record,
                           const struct chxa_target *table)
{
    return views->can_replay && all_have_role(views, record, table, REPLAY_REPLACES);
}

/* True if a replay would leave out staged rows that depend on the order in which their rows were sent. */
static bool loses_order(const struct search *search)
{
    const struct chxa_record *record = &search->op->txn->record;
    const struct chxa_write *end = record->writes + record->n_writes;
    for (const struct chxa_write *first = record->writes; first < end; first++) {
        const struct chxa_target *table = &first->target;
        if (table->schema == nullptr ||
            (!find_name(search->ordered, table->database, table->table) &&
             !table_order_matters_staged(table->schema)))
            continue;
        for (const struct chxa_write *entry = first; entry < end; entry++)
            if (entry->n_parts && target_equal(&entry->target, table) &&
                replay_role_of(search->views, record, entry) == REPLAY_REPLACES)
                return true;
    }
    return false;
}

/* Returns why the INSERTs cannot be replayed, or NULL. */
static const char *find_obstacle(const struct search *search)
{
    const struct chxa_record *record = &search->op->txn->record;
    const struct chxa_target *unmixed = NULL;
    if (removal_in(record))
        return "the transaction also removes rows";
    if (record->copy_of || chxa_record_has_cause(record, CAUSES_OF_RESTORE))
        return "these rows are a copy, or were restored";
    if (search->was_sent)
        return "some of the rows may be in their tables already";
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        enum replay_role role = replay_role_of(search->views, record, entry);
        if (entry == replay_insert_of(record, entry) && source_of(search->views, entry) &&
            entry->replay == NULL && !entry->dropped)
            return "the staged parts are not enough to repeat the INSERTs";
        if (entry->merged == NULL || (unmixed && target_equal(unmixed, &entry->target)))
            continue;
        unmixed = &entry->target;
        if (!all_have_role(search->views, record, unmixed, role))
            return "compact has merged their rows with those of other INSERTs";
    }
    if (search->obstacle == nullptr && loses_order(search))
        return "their staged rows depend on the order of each INSERT's rows, which its parts do "
               "not keep";
    return search->obstacle;
}

/* ---- the end ---- */

static void tell_change(const struct search *search)
{
    const struct chxa_record *record = &search->op->txn->record;
    const char *obstacle = find_obstacle(search);
    struct buf text = {0};
    buf_puts(&text, search->change);
    if (obstacle)
        buf_printf(&text, ", and chxad cannot feed the views again, because %s", obstacle);
    if (obstacle && record->state != CHXA_COMMITTING)
        buf_puts(&text, ". Roll back and write the rows again");
    if (obstacle && record->state != CHXA_INITIALIZED &&
        (record->state == CHXA_COMMITTING || !removal_in(record)))
        buf_puts(&text, ". To commit the rows as they are staged, use chxa resolve --convert, and "
                        "then fill the view's table again");
    error_set_caused(&search->views->error, CHXA_E_SCHEMA_CHANGED, CAUSE_TABLE_ALTERED, "%s",
                     buf_str(&text));
    search->views->can_replay = obstacle == NULL;
    buf_clear(&text);
}

static void search_end(struct search *search, int code)
{
    if (code == 0 && search->change)
        tell_change(search);
    search->done(search->op, code);
    json_decref(search->files);
    json_decref(search->ordered);
    buf_clear(&search->scratch);
    free(search->server_path);
    free(search->sources);
    free(search->change);
    free(search);
}

/* ---- asking ClickHouse ---- */

static void ask_next(struct search *search);

/* Returns the table whose staged rows a changed view gets. One without a definer may inherit that of an
 * earlier view, so all of them must then run. */
static const struct ch_table *find_feeder(const struct view_graph *now, const struct view *view)
{
    const struct ch_table *feeder = &now->tables[0];
    for (const struct view *earlier = now->views; earlier < view; earlier++) {
        const struct ch_table *table = &now->tables[earlier->target];
        if (earlier->definer && view->definer == nullptr)
            return &now->tables[0];
        if (strcmp(table->table, view->from_table) == 0 &&
            strcmp(table->database, view->from_database) == 0 && table_keeps_rows_as_sent(table))
            feeder = table;
    }
    return feeder;
}

/* Adds a view and its table to an entry of changed_views.sources. False if the table has another feeder
 * already: its parts do not tell which view has made a row. */
static bool add_view(struct search *search, json_t *source, const struct view_graph *now,
                     const struct view *view, bool has_changed)
{
    json_t *feeders = member_object(source, "feeders");
    const json_t *inherited = find_name(feeders, view->from_database, view->from_table);
    const struct ch_table *own = find_feeder(now, view);
    json_t *feeder = json_string_length(inherited) ? json_deep_copy(inherited)
                     : has_changed ? json_sprintf("%s.%s", own->database, own->table)
                                   : json_string("");
    const struct ch_table *target = &now->tables[view->target];
    char *name = mem_printf("%s.%s", view->database, view->name);
    char *table = mem_printf("%s.%s", target->database, target->table);
    const json_t *other = json_object_get(feeders, table);
    bool agrees = other == nullptr || json_equal(other, mem_made(feeder));
    if (json_string_length(feeder))
        json_object_set_new_nocheck(
            member_object(member_object(source, "fills"), json_string_value(feeder)), table,
            json_true());
    if (json_string_length(feeder) &&
        (find_name(search->ordered, view->from_database, view->from_table) ||
         view_rows_follow_order(view->definition + view->select))) {
        json_object_set_new_nocheck(search->ordered, name, json_true());
        json_object_set_new_nocheck(search->ordered, table, json_true());
    }
    json_object_set_nocheck(feeders, name, feeder);
    json_object_set_new_nocheck(feeders, table, feeder);
    free(table);
    free(name);
    return agrees;
}

/* Returns a new value for changed_views.sources. before: see write_replay_views. */
static json_t *describe(struct search *search, const struct view_graph *now, const json_t *before)
{
    json_t *source = mem_made(json_pack("{s:s}", "stamp", now->stamp));
    if (before == nullptr)
        search->obstacle = "the staged parts are not enough to repeat the INSERTs";
    for (const struct view *view = now->views; before && view < now->views + now->n_views; view++)
        if (!add_view(search, source, now, view, !write_replay_has_view(before, now, view)))
            search->obstacle = "its table, or one behind that, also gets rows from another view";
    for (size_t i = 1; i < now->n_tables; i++)
        if (now->tables[i].route)
            search->obstacle = "one of them writes into a Distributed table";
    return source;
}

/* Notes that the current source's views have changed. Takes `what` and `described`. */
static void note_change(struct search *search, char *what, json_t *described)
{
    const struct chxa_target *source = search->sources[search->at];
    struct changed_views *views = search->views;
    if (search->change == NULL)
        search->change = mem_printf("%s after rows for %s.%s were staged", what, source->database,
                                    source->table);
    if (views->sources == NULL)
        views->sources = mem_made(json_object());
    json_object_set_new(member_object(views->sources, source->database), source->table, described);
    free(what);
}

/* Returns a view of the graph that is new or altered, or NULL. */
static const struct view *find_new(const struct search *search, const struct view_graph *graph)
{
    const struct view *found = NULL;
    for (size_t i = 0; found == NULL && i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        char *path = table_definition_path(search->server_path, view->database, view->name);
        found = json_object_get(search->files, path) ? view : NULL;
        free(path);
    }
    return found;
}

/* Returns the first view of the graph that the writes did not have, or NULL. */
static const struct view *find_changed(const struct view_graph *now, const json_t *before)
{
    for (size_t i = 0; i < now->n_views; i++)
        if (!write_replay_has_view(before, now, &now->views[i]))
            return &now->views[i];
    return nullptr;
}

static void compare(struct search *search, const struct view_graph *now)
{
    const struct chxa_record *record = &search->op->txn->record;
    const struct chxa_target *source = search->sources[search->at];
    const struct view *view = find_new(search, now);
    if (record->copy_of ? view == NULL
                        : (view == NULL && search->is_complete) ||
                              record_views_hold(record, source, now->stamp))
        return;
    json_t *before = write_replay_views(record, source);
    if (before)
        view = find_changed(now, before);
    if (view || before == nullptr)
        note_change(search,
                    view ? mem_printf("the materialized view %s.%s was created or altered",
                                      view->database, view->name)
                         : mem_strdup("the materialized views have changed"),
                    describe(search, now, before));
    json_decref(before);
}

/* A source that is gone is for the commit's check of its tables. */
static void graph_loaded(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct search *search = arg;
    if (code == CHXA_E_TARGET_HAS_VIEWS) {
        note_change(search,
                    mem_printf("the materialized views have changed (%s)", error_message(error)),
                    json_object());
        search->obstacle = "it does not support one of them";
    } else if (code && code != CHXA_E_TARGET_NOT_FOUND && code != CHXA_E_TARGET_UNSUPPORTED) {
        error_move(&search->views->error, error);
        search_end(search, code);
        return;
    } else if (graph) {
        compare(search, graph);
    }
    search->at++;
    ask_next(search);
}

static void source_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct coord *coord = ((struct search *)arg)->op->coord;
    if (code == 0 && table->n_views)
        view_graph_load(coord->client, coord->tables, &coord->caps, table, graph_loaded, arg);
    else
        graph_loaded(arg, code, error, NULL);
}

/* True if a copy has rows of views, which may come from a source that it lacks. */
static bool may_lack_source(const struct chxa_record *record)
{
    for (size_t i = 0; record->copy_of && i < record->n_writes; i++)
        if (record->writes[i].view)
            return true;
    return false;
}

static void ask_next(struct search *search)
{
    struct coord *coord = search->op->coord;
    if (search->at < search->n_sources) {
        const struct chxa_target *source = search->sources[search->at];
        table_cache_load(coord->tables, &coord->caps, TABLE_VIEWS, source->database, source->table,
                         source->schema, source_loaded, search);
        return;
    }
    if (!search->change && json_object_size(search->files) &&
        may_lack_source(&search->op->txn->record))
        search->change = mem_printf("a materialized view was created or altered after the rows "
                                    "were staged (%s)",
                                    json_object_iter_key(json_object_iter(search->files)));
    search_end(search, 0);
}

/* ---- looking at the files ---- */

static bool is_scratch(const void *scratch, const char *name)
{
    return strcmp(scratch, name) == 0 || mirror_owns(scratch, name) || inbox_owns(scratch, name);
}

static bool may_be_sent(const struct chxa_record *record)
{
    bool may = false;
    for (size_t i = 0; !may && i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        for (size_t j = 0; !may && j < entry->n_parts; j++)
            may = staged_may_be_sent(entry->target.roots[entry->parts[j].disk], record->xid,
                                     &entry->parts[j].number, 1, true);
    }
    return may;
}

static void look(uv_work_t *work)
{
    struct search *search = (struct search *)work;
    const struct chxa_record *record = &search->op->txn->record;
    const struct view_files_search files = {
        .server_path = search->server_path,
        .since_ms = record->copy_of || record->n_writes == 0 ? record->created_ms
                                                             : record->writes[0].time_ms,
        .skips = is_scratch,
        .arg = buf_str(&search->scratch),
    };
    search->is_complete = search->n_sources == 0 || view_files_find_new(&files, search->files);
    if (search->is_complete && json_object_size(search->files) == 0)
        search->n_sources = 0;
    search->was_sent = search->n_sources && record->state == CHXA_COMMITTING && may_be_sent(record);
}

static void looked(uv_work_t *work, int status)
{
    (void)status; /* without the files, ClickHouse is asked */
    fault_step_resume(((struct search *)work)->fault_step);
    ask_next((struct search *)work);
    fault_step(NULL, NULL);
}

void changed_views_find(struct op *op, struct changed_views *views, changed_views_cb *done)
{
    const struct chxa_record *record = &op->txn->record;
    const char *scratch = op->coord->config->database;
    struct search *search = mem_alloc(sizeof *search);
    size_t n_targets = 0;
    *search = (struct search){.op = op,
                              .views = views,
                              .done = done,
                              .fault_step = fault_step_take(),
                              .server_path = mem_strdup(op->coord->caps.roots[0]),
                              .sources = txn_targets(op->txn, &n_targets),
                              .files = mem_made(json_object()),
                              .ordered = mem_made(json_object())};
    for (size_t i = 0; i < n_targets; i++)
        if (record->copy_of || !record_views_hold(record, search->sources[i], NULL))
            search->sources[search->n_sources++] = search->sources[i];
    sql_file_name(&search->scratch, scratch, strlen(scratch));
    changed_views_clear(views);
    uv_queue_work(op->coord->loop, &search->work, look, looked);
}

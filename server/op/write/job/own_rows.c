/* SPDX-License-Identifier: Apache-2.0
 *
 * See own_rows.h. The check needs no preview, so it runs on a text with STAND_IN in their place.
 */
#include "op/write/job/own_rows.h"

#include "base/mem.h"
#include "op/txn/answered_writes.h"
#include "op/txn/txn_writes.h"
#include "op/txn/upward.h"
#include "op/write/batch.h"
#include "op/write/job/as_caller.h"
#include "op/write/job/missed_rows.h"
#include "op/write/preview/preview.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>

#define STAND_IN "`chxa preview`.`chxa preview`"

#define WOULD_MISS "the statement reads %s, and would miss what this transaction has changed there"
#define OLD_ROWS_ADVICE                                                                            \
    "To read the committed rows, give the statement SETTINGS chxa_committed_reads = 1"

constexpr uint64_t BATCH_POLL_MS = 2;

struct search {
    struct own_question question;
    struct as_caller asked;
    struct ch_params params;
    char *statement, *xid;
    int64_t created_ms;
    json_t *changed;
    json_t *views;   /* {"database.view": [database, table]}, if they show that table as it is */
    json_t *wanted;  /* {"database.name": [its index, database, name]} */
    json_t *repeats; /* the writes that the previews leave out */
    enum { WITH_UNASKED, WITH_GLOBAL, WITH_LOCAL } with; /* see QUERY_GLOBAL_WITH */
    bool has_shadowed;
    bool is_drained;
    uint64_t behind; /* see batch_end_before */
    uv_timer_t timer;
    struct own_rows *rows;
    struct error error;
    own_rows_cb *done;
    void *arg;
};

void own_rows_free(struct own_rows *rows)
{
    if (rows == nullptr)
        return;
    previews_release(rows->previews);
    json_decref(rows->tables);
    buf_clear(&rows->text);
    free(rows);
}

static void search_free(uv_handle_t *timer)
{
    struct search *search = timer->data;
    ch_params_clear(&search->params);
    free(search->statement);
    free(search->xid);
    json_decref(search->changed);
    json_decref(search->views);
    json_decref(search->wanted);
    json_decref(search->repeats);
    error_clear(&search->error);
    free(search);
}

/* Ends it with search->error, which may be none. */
static void search_end(struct search *search)
{
    int code = search->error.code;
    if (code)
        own_rows_free(search->rows);
    search->done(search->arg, code, &search->error, code ? nullptr : search->rows);
    uv_close((uv_handle_t *)&search->timer, search_free);
}

[[nodiscard]] static bool failure_ends_search(struct search *search, int code, struct error *error)
{
    if (code) {
        error_move(&search->error, error);
        search_end(search);
    }
    return code != 0;
}

/* Returns the transaction, or ends the search and returns NULL if that can have no preview. */
static struct txn *open_txn(struct search *search)
{
    struct txn *txn = txn_find(search->asked.coord, search->xid);
    bool is_same = txn && txn->record.created_ms == search->created_ms;
    if (!is_same || txn->record.state != CHXA_INITIALIZED)
        error_set(&search->error, CHXA_E_WRONG_STATE,
                  WOULD_MISS ", because it %s. " OLD_ROWS_ADVICE,
                  json_object_iter_key(json_object_iter(search->wanted)),
                  is_same && txn->record.state == CHXA_PREPARED
                      ? "is prepared. Read before the prepare, or use an audit: see audit.md"
                      : "has ended");
    else if (batch_check(txn, &search->error) == 0)
        return txn;
    search_end(search);
    return nullptr;
}

/* ---- rename ---- */

static const char *name_of_preview(void *arg, const char *database, const char *table)
{
    const struct search *search = arg;
    char *path = mem_printf("%s.%s", database, table);
    const json_t *want = json_object_get(search->wanted, path);
    const char *name = nullptr;
    if (strcmp(member_at(want, 1), database) == 0 && strcmp(member_at(want, 2), table) == 0) {
        name = previews_name(search->rows->previews,
                             (size_t)json_integer_value(json_array_get(want, 0)));
        json_object_set_new_nocheck(search->rows->tables, name, json_string_nocheck(path));
    }
    free(path);
    return name;
}

static void rename_text(struct search *search)
{
    search->rows->tables = mem_made(json_object());
    table_rename(&search->question.text, name_of_preview, search, &search->rows->text);
    search_end(search);
}

/* ---- previews ---- */

static void borrow(struct search *search);

static void repeats_found(void *arg, int code, struct error *error, json_t *repeats)
{
    struct search *search = arg;
    if (failure_ends_search(search, code, error))
        return;
    if (json_equal(repeats, search->repeats)) {
        rename_text(search);
        return;
    }
    own_rows_free(search->rows);
    search->rows = nullptr;
    json_decref(search->repeats);
    search->repeats = mem_made(json_deep_copy(repeats));
    borrow(search);
}

/* Returns the entries of `wanted` as previews_acquire takes them, malloc'd. */
static struct preview_want *list_wants(const struct search *search)
{
    struct preview_want *wants = mem_array(json_object_size(search->wanted), sizeof *wants);
    const char *path = nullptr;
    const json_t *want = nullptr;
    json_object_foreach (search->wanted, path, want) {
        const json_t *behind = json_object_get(search->views, path);
        wants[json_integer_value(json_array_get(want, 0))] =
            behind ? (struct preview_want){member_at(behind, 0), member_at(behind, 1),
                                           member_at(want, 1), member_at(want, 2)}
                   : (struct preview_want){.database = member_at(want, 1),
                                           .table = member_at(want, 2)};
    }
    return wants;
}

static void borrowed(void *arg, int code, struct error *error, struct previews *previews)
{
    struct search *search = arg;
    if (code == CHXA_E_TARGET_UNSUPPORTED)
        error_set(error, code, "the statement would miss what this transaction has changed: %s",
                  error_message(error));
    if (failure_ends_search(search, code, error))
        return;
    search->rows = mem_alloc(sizeof *search->rows);
    search->rows->previews = previews;
    const struct txn *txn = open_txn(search);
    if (txn == nullptr)
        return;
    json_t *tables = mem_made(json_object());
    struct preview_want *wants = list_wants(search);
    for (size_t i = 0; i < json_object_size(search->wanted); i++) {
        char *path = mem_printf("%s.%s", wants[i].database, wants[i].table);
        json_object_set_new_nocheck(tables, path, json_true());
        free(path);
    }
    if (taken_claims_foresee(txn, tables, repeats_found, search))
        rename_text(search);
    json_decref(tables);
    free(wants);
}

static void borrow(struct search *search)
{
    struct txn *txn = open_txn(search);
    if (txn == nullptr)
        return;
    struct preview_want *wants = list_wants(search);
    const struct preview_request request = {
        .caller = search->question.caller,
        .wants = wants,
        .n_wants = json_object_size(search->wanted),
        .text = search->statement,
        .repeats = search->repeats,
        .ask = search->question.ask,
        .ask_arg = search->question.ask_arg,
        .params = &search->params,
    };
    previews_acquire(txn, &request, borrowed, search);
    free(wants);
}

/* ---- batches ---- */

static void check(struct search *search);

/* A batch may turn out to change other tables than it could, so the check runs again. */
static void drain(uv_timer_t *timer)
{
    struct search *search = timer->data;
    struct txn *txn = open_txn(search);
    if (txn == nullptr)
        return;
    if (batch_end_before(txn, nullptr, &search->behind)) {
        uv_timer_start(timer, drain, BATCH_POLL_MS, 0);
        return;
    }
    search->is_drained = true;
    json_decref(search->changed);
    search->changed = missed_rows_changed(txn, search->question.own);
    check(search);
}

/* ---- the check ---- */

static bool is_own(const struct search *search, const char *database, const char *table)
{
    const struct chxa_target *own = search->question.own;
    return own && strcmp(own->database, database) == 0 && strcmp(own->table, table) == 0;
}

static const char *want_preview(void *arg, const char *database, const char *table)
{
    const struct search *search = arg;
    char *path = mem_printf("%s.%s", database, table);
    bool is_changed = json_object_get(search->views, path) ||
                      (json_object_get(search->changed, path) && !is_own(search, database, table));
    if (is_changed && json_object_get(search->wanted, path) == nullptr)
        json_object_set_new_nocheck(
            search->wanted, path,
            json_pack("[I, o, o]", (json_int_t)json_object_size(search->wanted),
                      json_string_nocheck(database), json_string_nocheck(table)));
    /* A name with a dot can give two tables the same path. */
    is_changed &= strcmp(member_at(json_object_get(search->wanted, path), 1), database) == 0;
    free(path);
    return is_changed ? STAND_IN : nullptr;
}

/* True if that materialized view has the rows and the columns of that table. */
static bool shows(const struct view_read *view, const struct view_read *table)
{
    if (!table->is_merge_tree || !table->columns || !view->columns ||
        strcmp(table->columns, view->columns) != 0)
        return false;
    char *name = sql_text("%t", table->database, table->table);
    bool is_same = strcmp(view->behind, name) == 0;
    free(name);
    return is_same;
}

/* Adds the materialized views whose names may become those of their tables. False if none is new. */
static bool add_views(const struct search *search, const struct view_reads *reads)
{
    const struct view_read *end = reads->items + reads->n;
    size_t n_before = json_object_size(search->views);
    for (const struct view_read *view = reads->items; view < end; view++) {
        if (!view->is_direct || view->is_plain_view || view->behind == nullptr)
            continue;
        const struct view_read *table = reads->items;
        while (table < end && !shows(view, table))
            table++;
        if (table == end || is_own(search, table->database, table->table))
            continue;
        char *path = mem_printf("%s.%s", view->database, view->table);
        char *behind = mem_printf("%s.%s", table->database, table->table);
        if (json_object_get(search->changed, behind))
            json_object_set_new_nocheck(search->views, path,
                                        json_pack("[o, o]", json_string_nocheck(table->database),
                                                  json_string_nocheck(table->table)));
        free(behind);
        free(path);
    }
    return json_object_size(search->views) > n_before;
}

static void with_told(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    if (answer->code) {
        as_caller_explain(answer, &search->error);
        search_end(search);
        return;
    }
    search->with = chxa_has_prefix(answer->body, "1") ? WITH_GLOBAL : WITH_LOCAL;
    check(search);
}

static void ask_for_with(struct search *search)
{
    const struct own_question *question = &search->question;
    buf_puts(&search->asked.sql,
             "SELECT any(value) FROM system.settings WHERE name = '" QUERY_GLOBAL_WITH "'");
    if (question->ask) {
        as_caller_send_connection(&search->asked, question->ask, question->ask_arg, with_told,
                                  search);
    } else {
        ch_params_append(&search->asked.params, &search->params);
        as_caller_send(&search->asked, with_told, search);
    }
}

/* Returns why the table has no preview, and what would help. */
static const char *advice_for(const struct search *search, const struct missed *missed)
{
    const struct chxa_target *own = search->question.own;
    char *path = own ? mem_printf("%s.%s", own->database, own->table) : nullptr;
    bool replaces = path && strcmp(path, missed->table) == 0;
    free(path);
    if (replaces)
        return "an INSERT with chxa_overwrite reads the old rows of its table. Leave out either "
               "that "
               "setting or the earlier removal";
    if (search->question.is_fixed)
        return "chxad cannot put the changes into rows that it has not read in full, or after SET "
               "ROLE NONE. Use INSERT … SELECT, set a role, or commit first";
    if (!missed->is_direct)
        return "it reads through a view, a dictionary, or a table such as Merge or Distributed. "
               "Name the table itself, or commit first";
    if (search->question.text.has_external)
        return "a form may bring an external table of that name. Name the table with its database";
    return "chxad cannot put the changes in the place of that name. Write FROM or JOIN "
           "database.table "
           "with an alias of its own, and not IN table. In an SQL function or a lasting CREATE, "
           "commit "
           "first";
}

static bool reads_other_server(const struct view_reads *reads)
{
    for (size_t i = 0; i < reads->n; i++)
        if (reads->items[i].cluster)
            return true;
    return false;
}

static void checked(void *arg, int code, struct error *error, const struct missed *missed)
{
    struct search *search = arg;
    const struct txn *txn = txn_find(search->asked.coord, search->xid);
    void *first = json_object_iter(search->wanted);
    if (failure_ends_search(search, code, error))
        return;
    if (missed->table && add_views(search, &missed->reads)) {
        check(search);
    } else if (search->has_shadowed && search->with == WITH_UNASKED &&
               (missed->table || reads_other_server(&missed->reads))) {
        ask_for_with(search);
    } else if (missed->table) {
        error_set(&search->error, CHXA_E_TARGET_UNSUPPORTED,
                  WOULD_MISS ", because %s. " OLD_ROWS_ADVICE, missed->table,
                  advice_for(search, missed));
        search_end(search);
    } else if (first == nullptr) {
        search_end(search);
    } else if (reads_other_server(&missed->reads)) {
        error_set(&search->error, CHXA_E_TARGET_UNSUPPORTED,
                  WOULD_MISS
                  ", because it also reads other servers, which lack those changes. Copy "
                  "what it needs of them into a temporary table, or commit "
                  "first. " OLD_ROWS_ADVICE,
                  json_object_iter_key(first));
        search_end(search);
    } else if (txn && batch_count(txn) && !search->is_drained) {
        uv_timer_start(&search->timer, drain, 0, 0);
    } else {
        borrow(search);
    }
}

static void list_tables(const struct named_text *named, const char *text, size_t len,
                        struct query_tables *tables)
{
    query_tables_add(tables, text, len, named->parameter, named->parameter_arg);
    json_object_del(tables->others, STAND_IN);
    for (size_t i = 0; i < json_array_size(named->temporary); i++)
        json_object_del(tables->bare, member_at(named->temporary, i));
}

static void check_now(uv_timer_t *timer)
{
    struct search *search = timer->data;
    const struct named_text *named = &search->question.text;
    struct query_tables tables = {};
    struct buf text = {};
    json_object_clear(search->wanted);
    if (search->question.is_fixed)
        buf_append(&text, named->text, named->len);
    else
        table_rename(named, want_preview, search, &text);
    list_tables(named, buf_str(&text), text.len, &tables);
    buf_clear(&text);

    search->has_shadowed = json_object_size(tables.shadowed) > 0;
    for (void *at = json_object_iter(tables.shadowed); at && search->with == WITH_GLOBAL;
         at = json_object_iter_next(tables.shadowed, at))
        json_object_del(tables.bare, json_object_iter_key(at));
    const struct missed_question question = {&tables, named->database, search->changed,
                                             search->question.kept};
    if (missed_rows_find(search->asked.coord, &question, checked, search))
        checked(search, 0, nullptr, &(struct missed){});
    query_tables_clear(&tables);
}

static void check(struct search *search)
{
    uv_timer_start(&search->timer, check_now, 0, 0);
}

/* True if the statement's own SETTINGS may turn QUERY_GLOBAL_WITH off. */
static bool may_set_with(const char *statement)
{
    bool has_settings = false;
    for (struct walk walk = walk_of(statement); walk_next(&walk);) {
        if (has_settings && (walk_token_names(&walk, &walk.token, QUERY_GLOBAL_WITH) ||
                             walk_token_names(&walk, &walk.token, "compatibility") ||
                             walk_token_names(&walk, &walk.token, "profile")))
            return true;
        has_settings |= walk_is_at(&walk, "SETTINGS");
    }
    return false;
}

bool own_rows_find(struct txn *txn, const struct own_question *question, own_rows_cb *done,
                   void *arg)
{
    const struct named_text *named = &question->text;
    struct query_tables tables = {};
    list_tables(named, named->text, named->len, &tables);
    json_t *changed =
        query_tables_are_none(&tables) ? nullptr : missed_rows_changed(txn, question->own);
    query_tables_clear(&tables);
    if (json_object_size(changed) == 0) {
        json_decref(changed);
        return true;
    }
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){
        .question = *question,
        .asked = {.coord = txn->coord, .caller = question->caller},
        .statement = mem_strdup(question->statement),
        .xid = mem_strdup(txn_xid(txn)),
        .created_ms = txn->record.created_ms,
        .changed = changed,
        .views = mem_made(json_object()),
        .wanted = mem_made(json_object()),
        .repeats = mem_made(json_object()),
        .with = may_set_with(question->statement) ? WITH_LOCAL : WITH_UNASKED,
        .done = done,
        .arg = arg,
    };
    if (question->params)
        ch_params_append(&search->params, question->params);
    uv_timer_init(txn->coord->loop, &search->timer);
    search->timer.data = search;
    check(search);
    return false;
}

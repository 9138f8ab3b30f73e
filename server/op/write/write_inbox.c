/* SPDX-License-Identifier: Apache-2.0
 *
 * Borrows a write's inbox, and lets the caller fill it. See write_inbox.h.
 */
#include "op/write/write_private.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_denial.h"
#include "op/write/job/write_claims.h"
#include "op/write/write_names.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "scratch/privacy.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

/* Beside more rows, a new inbox costs little, and the old one would hold their disk space. */
#define POOLED_ROWS_MAX 100000U

void write_inbox_return(struct coord_write *write, int code)
{
    struct write_inbox *inbox = write->inbox;
    if (inbox == NULL)
        return;
    session_turn_leave(&inbox->turn);
    if (inbox->reader)
        inbox_read_end(inbox->reader);
    uint64_t rows = inbox->is_full ? write->write.rows : write->rows_sent;
    bool serves_again =
        code == 0 && !write->replaying && !write->is_trial && rows <= POOLED_ROWS_MAX;
    if (inbox->table && serves_again)
        scratch_release(write->op.coord->pool, inbox->table);
    else if (inbox->table)
        scratch_retire(write->op.coord->pool, inbox->table, inbox->running);
    else if (inbox->is_full && !serves_again)
        write->retire = true;
}

void write_inbox_free(struct write_inbox *inbox)
{
    if (inbox == NULL)
        return;
    inbox_columns_clear(&inbox->listed);
    insert_head_clear(&inbox->head);
    part_list_clear(&inbox->parts);
    free(inbox->columns);
    free(inbox->database);
    free(inbox->occasion);
    free(inbox->query);
    free(inbox->running);
    free(inbox);
}

static void go_to_scratch(struct coord_write *write)
{
    op_goto(&write->op, write->forward ? write_turn : write_scratch);
}

/* ---- feeding the views ---- */

constexpr uint64_t UNFED_MS = 60'000;
constexpr size_t UNFED_MAX = 10'000;

static bool feeds(const struct coord_write *write)
{
    return write->inbox->is_full && write->graph->n_views;
}

/* Returns how many tables the caller's statement fills. */
static size_t n_copies(const struct coord_write *write)
{
    return feeds(write) ? n_filled(write) : 1;
}

static char *unfed_key(const struct coord_write *write)
{
    return mem_printf("%s %s", write->graph->shape, write->caller->user);
}

/* True if a row policy is on the views' source, or on the inbox in its place. Those on other tables apply
 * as in a direct INSERT. */
static bool has_policy(const struct coord_write *write)
{
    const struct ch_table *table = &write->graph->tables[0];
    const json_t *policies = json_array_get(write->rules, RULES_POLICIES);
    for (size_t i = 0; i < json_array_size(policies); i++)
        if (view_policy_covers(json_array_get(policies, i), table->database, table->table) ||
            view_policy_covers(json_array_get(policies, i), write->inbox->database, NULL))
            return true;
    return false;
}

/* True if the inbox should feed the views. */
static bool may_feed(const struct coord_write *write)
{
    const struct coord *coord = write->op.coord;
    if (!write->inbox->may_feed || write->rules == NULL || write->replaying || write->is_trial ||
        write_has_previews(write) || has_policy(write))
        return false;
    char *key = unfed_key(write);
    bool has_failed = (int64_t)clock_monotonic_ms() < member_number(coord->writes->unfed, key);
    free(key);
    return !has_failed && inbox_can_feed(write->graph);
}

/* Runs the step "inbox" again, for a plain one. So do the next writes of this kind, for a while. */
static void give_up_feeding(struct coord_write *write, const struct error *why)
{
    struct coord *coord = write->op.coord;
    struct write_inbox *inbox = write->inbox;
    char *key = unfed_key(write);
    log_info("the rows for a table with views take a detour through chxad", "xid=%s error=\"%s\"",
             write->op.xid, error_message(why));
    if (json_object_size(coord->writes->unfed) == UNFED_MAX)
        json_object_clear(coord->writes->unfed);
    uint64_t until_ms = clock_monotonic_ms() + UNFED_MS;
    json_object_set_new_nocheck(coord->writes->unfed, key, json_integer((json_int_t)until_ms));
    free(key);
    if (inbox->table)
        scratch_retire(coord->pool, inbox->table, NULL);
    inbox->table = NULL;
    inbox->may_feed = inbox->is_full = false;
    op_goto(&write->op, write_inbox);
}

/* True if the views were kept from the inbox or from their tables. The caller may lack SELECT on their own
 * database, or may have been created again since we closed it. */
static bool is_feeding_denied(const struct coord_write *write, const struct ch_answer *answer)
{
    const char *text = error_message(answer->error);
    /* The view's own database has that name too, whatever was denied. */
    const char *name = strstr(text, write->inbox->table->name);
    const char *view = strstr(text, "while pushing to view");
    bool is_ours = answer->ch_code == CH_ACCESS_DENIED && name && (view == NULL || name < view);
    return feeds(write) && (is_ours || strstr(text, PRIVACY_REFUSAL));
}

/* ---- inbox ---- */

/* Checks that nobody has changed the inbox. This also starts to watch its folder, so that a part
 * from elsewhere is noticed. */
static void check_work(struct op *op)
{
    const struct coord_write *write = (struct coord_write *)op;
    struct scratch *tables = write->inbox->table;
    for (size_t i = 0; i < n_copies(write) && op->work_code == 0; i++)
        if (!scratch_is_untouched(op->coord->pool, &tables[i]))
            op->work_code = scratch_tampered(&tables[i], "changed", &op->work_error);
}

/* Goes on if the inbox is untouched, and otherwise retries with another one. Its user may have
 * inserted into it while it was idle. Nothing was sent yet, so another will do. */
static void checked(struct op *op)
{
    struct write_inbox *inbox = ((struct coord_write *)op)->inbox;
    if (op->work_code == 0 || op->tries > op->coord->config->scratch_tables_max) {
        op_worked(op);
        return;
    }
    scratch_retire(op->coord->pool, inbox->table, NULL);
    inbox->table = NULL;
    op_retry(op, NULL, 0);
}

static void inbox_lent(void *arg, int code, struct error *error, struct scratch *table)
{
    struct coord_write *write = arg;
    write->inbox->table = table;
    if (code && feeds(write))
        give_up_feeding(write, error);
    else if (code)
        op_next_or_end(&write->op, code, error);
    else
        op_blocking(&write->op, check_work, checked);
}

void write_inbox(struct op *op)
{
    static const struct inbox_columns none = {0};
    struct coord_write *write = (struct coord_write *)op;
    struct write_inbox *inbox = write->inbox;
    if (inbox == NULL) {
        go_to_scratch(write);
        return;
    }
    if (write_gave_up(write) || write_mutators_end_step(write))
        return;
    if (write->graph->n_views)
        inbox->is_full = may_feed(write);
    struct ch_table table;
    ch_table_copy(&write->graph->tables[0], &table);
    struct view_graph *alone = view_graph_alone(&table);
    scratch_acquire_inbox(op->coord->pool, feeds(write) ? write->graph : alone, write->caller->user,
                          inbox->is_full ? &none : &inbox->listed, write_claims_of_inbox(write),
                          inbox_lent, write);
    view_graph_release(alone);
}

/* ---- fill ---- */

static bool is_about_inbox(const struct write_inbox *inbox, const struct ch_answer *answer)
{
    char *rights = NULL, *object = NULL;
    bool is_about = answer->ch_code == CH_ACCESS_DENIED &&
                    ch_denial_read(error_message(answer->error), NULL, &rights, &object) &&
                    strcmp(rights, "INSERT") == 0 && strstr(object, inbox->table->name);
    free(rights);
    free(object);
    return is_about;
}

/* Returns the setting of ours that the caller's profile forbids, or NULL. */
static const struct ch_param *forbidden_setting(const struct ch_caps *caps,
                                                const struct ch_answer *answer)
{
    const struct ch_param *found = NULL;
    bool forbids =
        answer->ch_code == CH_SETTING_CONSTRAINT_VIOLATION || answer->ch_code == CH_READONLY;
    for (size_t i = 0; forbids && i < caps->fill_params.n; i++)
        if (strstr(error_message(answer->error), caps->fill_params.items[i].name))
            found = &caps->fill_params.items[i];
    return found;
}

static bool is_missing(const struct coord_write *write, const struct ch_answer *answer)
{
    bool is = false;
    for (size_t i = 0; i < n_copies(write); i++)
        is |= scratch_is_missing(&write->inbox->table[i], answer);
    return is;
}

static int read_refusal(const struct coord_write *write, const struct ch_answer *answer,
                        struct error *error)
{
    const char *text = error_message(answer->error), *user = write->caller->user;
    const struct ch_param *forbidden = forbidden_setting(&write->op.coord->caps, answer);
    if (ch_refuses_login(answer->ch_code) && strstr(text, user) && !strstr(text, "Received from"))
        return error_set(error, CHXA_E_UNAUTHENTICATED, "ClickHouse does not let user %s in: %s",
                         user, text);
    if (is_about_inbox(write->inbox, answer))
        return write_inbox_refuse(write, error);
    if (is_missing(write, answer))
        return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                         "somebody has dropped the scratch table %s.%s: try again",
                         write->inbox->table->database, write->inbox->table->name);
    if (forbidden)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "this statement must run with %s = %s, or rows could be lost. The profile "
                         "of user %s forbids that: remove the constraint. %s",
                         forbidden->name, forbidden->value, user, text);
    if (answer->ch_code == CH_SESSION_IS_LOCKED)
        return error_set(error, CHXA_E_BUSY,
                         "another statement is running in the session: try again when it has "
                         "ended. %s",
                         text);
    if (ch_may_repeat(answer->ch_code, text, write->head.reads || write->own.filler))
        return error_set(error, CHXA_E_BUSY, "ClickHouse is overloaded: try again. %s", text);
    error_move(error, answer->error);
    write_name_tables(write, error);
    return error->code;
}

/* Fails the write or goes on, after the caller's statement has ended or we have lost it. */
static void filled(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    struct write_inbox *inbox = write->inbox;
    session_turn_leave(&inbox->turn);
    write_name_ended(write);
    if (write->own.filler == NULL)
        write_upload_ended(write, answer);
    if (answer->code == 0 || answer->code == CHXA_E_CLICKHOUSE_REJECTED)
        mem_replace(&inbox->running, NULL);
    if (write_gave_up(write))
        return;
    if (answer->code == CHXA_E_CLICKHOUSE_REJECTED && is_feeding_denied(write, answer)) {
        give_up_feeding(write, answer->error);
    } else if (answer->code == CHXA_E_CLICKHOUSE_REJECTED) {
        op_end(op, read_refusal(write, answer, &op->error));
    } else if (answer->code) { /* the inbox is dropped, so for the client nothing has happened */
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    } else if (!write->body_ended) {
        op_fail(op, CHXA_E_CLICKHOUSE_REJECTED, "ClickHouse answered before all rows were sent");
    } else if (write->replaying) {
        op_goto(op, write_compare);
    } else if (inbox->is_full) {
        write->scratch = inbox->table;
        inbox->table = NULL;
        op_goto(op, write_link);
    } else {
        op_next(op);
    }
}

/* Returns the profile, the compatibility or the session that the request names, or NULL. */
static const char *selected(const struct coord_write *write, const char *name)
{
    const struct write_insert sent = {.head = &write->head,
                                      .settings = write->own.params.items,
                                      .n_settings = write->own.params.n};
    return write_setting(&sent, NULL, name);
}

/* Appends the caller's statement, rewritten to insert into the inbox. If the request names a
 * profile, our settings go into the statement, because ClickHouse drops a parameter that the
 * account has anyway before it applies that profile. */
static void put_statement(const struct coord_write *write, struct buf *sql)
{
    const struct ch_caps *caps = &write->op.coord->caps;
    const struct insert_head *head = &write->head;
    const struct scratch *inbox = write->inbox->table;
    /* With views, not even the statement's own clause gives a direct INSERT several threads. */
    const char *unwanted =
        write->inbox->keeps_order && write->graph->n_views ? INSERT_THREADS : NULL;
    struct buf whole = {0};
    insert_head_rewrite_without(write->query, strlen(write->query), head, inbox->database,
                                inbox->name, unwanted, &whole);
    insert_head_rewrite_without(write->query, head->source_begin, head, inbox->database,
                                inbox->name, unwanted, sql);
    size_t source = sql->len;
    bool has_clause = false, repeats = selected(write, "profile") && !caps->lacks_insert_settings;
    for (size_t i = 0; i < head->n_settings; i++)
        has_clause |= !head->settings[i].of_query &&
                      !insert_setting_is_left_out(&head->settings[i], unwanted);
    struct ch_params ours = {};
    ch_params_append(&ours, &caps->fill_params);
    write_claims_ask_ids(write, inbox, &ours);
    for (size_t i = 0; repeats && i < ours.n; i++) {
        const struct ch_param *setting = &ours.items[i];
        if (strcmp(setting->name, "compression") == 0)
            continue; /* ClickHouse refuses it in a statement */
        sql_put(sql, "%s %s = %q ", has_clause ? "," : " SETTINGS", setting->name, setting->value);
        has_clause = true;
    }
    buf_puts(sql, buf_str(&whole) + source);
    buf_clear(&whole);
    ch_params_clear(&ours);
}

struct ch_params write_caller_params(const struct coord_write *write, const char *database)
{
    static const char *const selecting[] = {"profile", "compatibility"};
    const struct ch_caps *caps = &write->op.coord->caps;
    const struct access_caller *caller = write->caller;
    struct ch_params params = {0};
    ch_params_append(&params, &caller->roles);
    for (size_t i = 0; i < sizeof selecting / sizeof selecting[0]; i++) {
        const char *value = selected(write, selecting[i]);
        if (value && *value)
            ch_params_add(&params, selecting[i], value);
    }
    for (size_t i = 0; i < write->own.params.n; i++)
        if (!insert_setting_selects(write->own.params.items[i].name))
            ch_params_add_item(&params, write->own.params.items[i]);
    ch_params_append(&params, &caps->fill_params);
    ch_params_add(&params, "database", database);
    return params;
}

static void let_caller_fill(struct coord_write *write)
{
    struct coord *coord = write->op.coord;
    struct buf sql = {0};
    put_statement(write, &sql);
    write_name_statement(write, true);
    write->inbox->running = mem_strdup(write->query_id);
    write->is_filling = true;
    write_watch_statement(write, write->caller);
    struct ch_params settings = {0};
    ch_params_append(&settings, &coord->caps.fill_params);
    write_claims_ask_ids(write, write->inbox->table, &settings);
    if (write->inbox->keeps_order)
        write_settings_order(&settings);
    const struct coord_fill what = {
        .sql = buf_str(&sql),
        .query_id = write->query_id,
        .settings = settings.items,
        .n_settings = settings.n,
        .columns = write->inbox->is_full ? NULL : write->inbox->columns,
        .n_columns = write->inbox->listed.n,
    };
    write->own.filler->run(write->arg, &what);
    op_sent(&write->op);
    ch_params_clear(&settings);
    buf_clear(&sql);
}

void coord_write_filled(struct coord_write *write, const struct ch_answer *answer, uint64_t rows)
{
    write->is_filling = false;
    write->body_ended = true;
    write->rows_written = rows ? rows : WRITE_COUNT_UNKNOWN;
    if (answer->code && answer->code != CHXA_E_CLICKHOUSE_REJECTED && write->abort.code == 0)
        error_move(&write->abort, answer->error);
    filled(write, answer);
}

/* Runs the caller's statement into the inbox; nothing else does. It ends in `filled`;
 * write_watch_stop stops it. */
static void fill(void *arg)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    if (write->own.filler) {
        let_caller_fill(write);
        return;
    }
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    struct buf sql = {0};
    struct ch_params params = write_caller_params(write, write->client_database);
    write_claims_ask_ids(write, write->inbox->table, &params);
    if (session_turn_expects(&write->inbox->turn))
        ch_params_add(&params, "session_check", "1");
    if (write->inbox->keeps_order)
        write_settings_order(&params);
    put_statement(write, &sql);
    struct ch_statement statement = {
        .sql = buf_str(&sql),
        .params = params.items,
        .n_params = params.n,
        .account = account,
        .n_account = access_account(write->caller, account),
    };
    write_upload(write, &statement, filled);
    write->inbox->running = mem_strdup(write->query_id);
    ch_params_clear(&params);
    buf_clear(&sql);
}

void write_fill(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    write->inbox->turn = (struct session_turn){.go = fill, .arg = write};
    if (selected(write, "session_id") == NULL ||
        session_turn_take(write->caller, &write->inbox->turn))
        fill(write);
}

/* ---- count ---- */

static void count_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct write_inbox *inbox = write->inbox;
    uint64_t total = 0, n = 0;
    op->work_code = scratch_list(inbox->table, &inbox->parts, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < inbox->parts.n_entries; i++) {
        const struct part_entry *part = &inbox->parts.entries[i];
        op->work_code =
            part_count_rows(inbox->table->paths[part->disk], part->name, &n, &op->work_error);
        total += n;
    }
    if (op->work_code == 0 && write->rows_written != WRITE_COUNT_UNKNOWN &&
        write->rows_written != total)
        op->work_code = scratch_tampered(inbox->table, "changed", &op->work_error);
    if (op->work_code == 0 && inbox->may_lose_order && inbox->parts.n_entries > 1)
        op->work_code =
            error_set(&op->work_error, CHXA_E_SETTING_REFUSED,
                      "the rows may have lost their order, because a constraint forbids "
                      "your user " INSERT_THREADS " = 1: remove it, or send fewer rows "
                      "in each INSERT");
    write->rows_sent = total;
}

static void counted(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (op->work_code) {
        op_worked(op);
        return;
    }
    if (write->kept.len == 0) /* else see coord_write_blocks */
        write->inbox->reader = inbox_read_start(write);
    go_to_scratch(write);
}

void write_count_inbox(struct op *op)
{
    op_blocking(op, count_work, counted);
}

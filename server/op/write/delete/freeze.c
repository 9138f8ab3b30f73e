/* SPDX-License-Identifier: Apache-2.0
 *
 * Freezes the condition of a DELETE (sql/delete/condition.h), and refuses it if that cannot be proven.
 *
 * Invariants
 *   - The caller's own text runs only with the caller's login. That includes all reads of tables.
 *   - The node's account gets only what ClickHouse has printed, and only after condition_prove and
 *     "calls". The caller may mutate its inbox at any time, so nothing else is taken on trust.
 *
 * Another node's share brings a frozen condition. It is only proven again, for this server.
 *
 * After a crash, recovery finds an inbox, and drops it.
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/shards/views/cluster_rules.h"
#include "op/write/delete/hidden_rows.h"
#include "record/record_delete.h"
#include "sql/delete/condition.h"
#include "sql/sql.h"
#include "tables/delete/table_delete.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>

struct freeze {
    struct op op;
    struct coord_write *write;
    const struct ch_table *table;
    struct chxa_target target; /* its names */
    const char *rest;          /* of the caller's condition, behind what `kept` has */
    struct buf kept;           /* the condition, with results in the place of subqueries */
    char *printed;             /* the same, from ClickHouse */
    char *database;            /* of the inbox */
    struct scratch *inbox;
    json_t *rules; /* from "policies"; or NULL */
    struct as_caller asked;
    freeze_cb *done;
};

static op_step_run freeze_allow, freeze_database, freeze_account, freeze_zone, freeze_keep,
    freeze_policies, freeze_hidden, freeze_inbox, freeze_rehearse, freeze_read, freeze_calls,
    freeze_probe, freeze_prove;

static const struct op_step freeze_steps[] = {
    /* check that the caller may delete from the table */
    {"allow", freeze_allow, STEP_LEADS, FOR_DELETE},
    /* check the table's database */
    {"database", freeze_database, STEP_READS, FOR_DELETE},
    /* check the node's own grants */
    {"account", freeze_account, STEP_READS, FOR_DELETE},
    /* as the caller: check that its time zone is that of a mutation */
    {"zone", freeze_zone, STEP_READS, FOR_DELETE},
    /* as the caller, for each subquery: put its result in its place */
    {"keep", freeze_keep, STEP_READS, FOR_DELETE},
    /* with a subquery: read the row policies */
    {"policies", freeze_policies, STEP_READS, FOR_DELETE},
    /* as the caller: check that no policy or filter makes it take more rows; ask other nodes too */
    {"hidden", freeze_hidden, STEP_READS, FOR_DELETE},
    /* borrow an inbox with the table's definition */
    {"inbox", freeze_inbox, STEP_CHANGES, FOR_DELETE},
    /* as the caller: mutate the inbox, so that ClickHouse fills in all constants */
    {"rehearse", freeze_rehearse, STEP_SENDS, FOR_DELETE},
    /* read that mutation's condition */
    {"read", freeze_read, STEP_READS, FOR_DELETE},
    /* check its tokens, and look up the functions that it calls */
    {"calls", freeze_calls, STEP_READS, FOR_DELETE},
    /* once, if the query cache must judge them: check that it refuses rand() */
    {"probe", freeze_probe, STEP_READS | STEP_CACHED, FOR_DELETE},
    /* check that it needs only the columns of a row */
    {"prove", freeze_prove, STEP_READS, FOR_DELETE},
};
OP_KIND(freeze);

/* Returns the caller's user name, or that of the node's account if the caller has none. */
static const char *user_of(const struct coord_write *write)
{
    return write->caller->user ? write->caller->user : write->op.coord->config->clickhouse_user;
}

void freeze_start(struct coord_write *write, freeze_cb *done)
{
    struct freeze *freeze = mem_alloc(sizeof *freeze);
    freeze->write = write;
    freeze->table = write_stored_table(write);
    freeze->target =
        (struct chxa_target){.database = freeze->table->database, .table = freeze->table->table};
    freeze->printed = write->share.condition_bytes ? mem_strdup(write->condition) : NULL;
    freeze->rest = write->condition;
    freeze->database = inbox_database(write->op.coord->config->database, user_of(write));
    freeze->done = done;
    freeze->op.xid = mem_strdup(write->op.xid);
    op_start(&freeze->op, &freeze_kind, write->op.coord, NULL, NULL);
}

/* Ends the operation and returns true if the statement has failed, or the write was aborted. */
[[nodiscard]] static bool failure_ends_step(struct freeze *freeze, const struct ch_answer *answer)
{
    struct op *op = &freeze->op;
    if (freeze->write->abort.code)
        op_end(op, error_copy(&op->error, &freeze->write->abort));
    else if (answer->code == 0)
        return false;
    else
        op_end(op, as_caller_explain(answer, &op->error));
    return true;
}

static void ask_as_caller(struct freeze *freeze, ch_answer_cb *answered)
{
    as_caller_ask(&freeze->asked, freeze->write, answered, freeze);
}

/* ---- allow, database, account, zone ---- */

static void allowed(void *arg, int code, struct error *error)
{
    op_next_or_end(arg, code, error);
}

/* Unless the members check the caller, the right on a Distributed table stands for that on theirs. */
static void freeze_allow(struct op *op)
{
    const struct freeze *freeze = (struct freeze *)op;
    bool stands_in = op->coord->config->shard_access == CONFIG_SHARD_ACCESS_NODE;
    const struct chxa_target *table = stands_in ? &freeze->write->write.target : &freeze->target;
    if (access_delete(freeze->write->caller, table->database, table->table, allowed, op))
        op_next(op);
}

/* Fails if the query returned a reason why the table's database allows no DELETE. */
static void database_known(void *arg, const struct ch_answer *answer)
{
    struct freeze *freeze = arg;
    if (ch_row_count(answer->rows))
        op_fail(&freeze->op, CHXA_E_TARGET_UNSUPPORTED,
                "a transaction cannot delete from %s.%s: %s", freeze->table->database,
                freeze->table->table, ch_text(answer->rows, 0, 0));
    else if (!failure_ends_step(freeze, answer))
        op_next(&freeze->op);
}

static void freeze_database(struct op *op)
{
    table_replace_ask(op->coord->client, &op->coord->caps, ((struct freeze *)op)->table,
                      database_known, op);
}

/* Fails if the node's account lacks a grant for the DELETE. */
static void account_known(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    if (table_delete_read_grant(op->coord->client, &((struct freeze *)op)->target, answer,
                                &op->error))
        op_end(op, op->error.code);
    else
        op_next(op);
}

static void freeze_account(struct op *op)
{
    table_delete_ask_grant(op->coord->client, &((struct freeze *)op)->target, account_known, op);
}

/* Fails unless the caller's time zone is the server's. */
static void zone_known(void *arg, const struct ch_answer *answer)
{
    struct freeze *freeze = arg;
    if (failure_ends_step(freeze, answer))
        return;
    mem_replace(&freeze->write->spread.zone, ch_text(answer->rows, 0, 1));
    if (ch_number(answer->rows, 0, 0))
        op_goto(&freeze->op, freeze->printed ? freeze_calls : freeze_keep);
    else if (freeze->write->share.zone)
        op_fail(
            &freeze->op, CHXA_E_TARGET_UNSUPPORTED,
            "its server is in the time zone %s and the first one in %.100s, so one condition may "
            "mean other rows on each: make them alike, or use one transaction for each shard",
            freeze->write->spread.zone, freeze->write->share.zone);
    else
        op_fail(&freeze->op, CHXA_E_SETTING_REFUSED,
                "a DELETE in a transaction takes no session_timezone, because a mutation ignores "
                "it: set it to '', and name the time zone in the condition");
}

/* Asks whether the caller's time zone is the server's, which a mutation uses. A session_timezone in
 * the INSERT's SETTINGS clause must match too, because it does not reach the condition. */
static void freeze_zone(struct op *op)
{
    struct freeze *freeze = (struct freeze *)op;
    const char *zone = freeze->write->share.zone;
    zone = zone ? zone : insert_head_setting(&freeze->write->head, "session_timezone");
    freeze->asked.shape = CH_ROW("nt");
    sql_put(&freeze->asked.sql,
            "SELECT toUInt8(uniqExact(replaceOne(zone, 'Etc/', '')) = 1), serverTimezone() FROM "
            "(SELECT "
            "arrayJoin([timezone(), serverTimezone(), %q]) AS zone) WHERE zone != ''",
            zone ? zone : "");
    ask_as_caller(freeze, zone_known);
}

/* ---- keep ---- */

/* Puts a subquery's result into the condition, and looks for the next subquery. Fails if the
 * condition would get too large. */
static void subquery_answered(void *arg, const struct ch_answer *answer)
{
    struct freeze *freeze = arg;
    struct op *op = &freeze->op;
    bool is_too_large = answer->code ? answer->ch_code == CH_FUNCTION_THROW_IF_VALUE_IS_NON_ZERO &&
                                           strstr(freeze->write->condition, "throwIf") == NULL
                                     : freeze->kept.len + 2 * answer->body_bytes > DELETE_BYTES_MAX;
    if (is_too_large) {
        op_end(op, delete_refuse_size(&freeze->target, &op->error));
    } else if (!failure_ends_step(freeze, answer)) {
        condition_put_kept(&freeze->kept, answer->body, answer->body_bytes);
        op_goto(op, freeze_keep);
    }
}

/* Runs one subquery with the caller's login. Refuses it if it could miss the session's temporary
 * tables, or the transaction's changes. */
static void keep_subquery(struct freeze *freeze, const char *subquery)
{
    struct coord_write *write = freeze->write;
    if (write->caller->has_temporary_tables && !as_caller_has_session(write)) {
        op_fail(&freeze->op, CHXA_E_INVALID_QUERY,
                "the session has temporary tables, which a subquery of this DELETE could not see: "
                "name each ordinary table with its database, or use no temporary ones");
    } else if (write->own.has_tables) {
        condition_put_keep_as_text(&freeze->asked.sql, subquery, DELETE_BYTES_MAX);
        as_caller_ask_connection(&freeze->asked, write, subquery_answered, freeze);
    } else {
        condition_put_keep(&freeze->asked.sql, subquery, DELETE_BYTES_MAX);
        ask_as_caller(freeze, subquery_answered);
    }
}

/* Replaces the condition's next subquery by its result. The step repeats until none is left. */
static void freeze_keep(struct op *op)
{
    struct freeze *freeze = (struct freeze *)op;
    size_t begin = 0;
    size_t end = 0;
    if (condition_find_subquery(freeze->rest, &begin, &end)) {
        char *subquery = mem_strndup(freeze->rest + begin, end - begin);
        buf_append(&freeze->kept, freeze->rest, begin);
        freeze->rest += end;
        keep_subquery(freeze, subquery);
        free(subquery);
    } else if (freeze->kept.len + strlen(freeze->rest) > DELETE_BYTES_MAX) {
        op_end(op, delete_refuse_size(&freeze->target, &op->error));
    } else {
        op_goto(op, freeze->kept.len ? freeze_policies : freeze_inbox);
    }
}

/* ---- policies, hidden ---- */

static struct view_graph *table_alone(const struct freeze *freeze)
{
    struct ch_table table;
    ch_table_copy(freeze->table, &table);
    return view_graph_alone(&table);
}

static void rules_loaded(void *arg, int code, struct error *error, json_t *rules)
{
    struct freeze *freeze = arg;
    freeze->rules = rules;
    op_next_or_end(&freeze->op, code, error);
}

static void freeze_policies(struct op *op)
{
    struct view_graph *alone = table_alone((struct freeze *)op);
    cluster_rules_load(op->coord, alone, (struct view_rules_wants){.all_policies = true},
                       rules_loaded, op);
    view_graph_release(alone);
}

struct view_user write_reader(const struct coord_write *write)
{
    const struct access_caller *caller = write->caller;
    return (struct view_user){caller->login ? caller->login : user_of(write), caller->roles.items,
                              caller->roles.n};
}

static void far_rules_loaded(void *arg, int code, struct error *error, json_t *rules)
{
    struct freeze *freeze = arg;
    const struct view_user caller = write_reader(freeze->write);
    struct error refusal = {0};
    if (code == 0)
        code = hidden_rows_check_far(rules, &caller, error = &refusal);
    json_decref(rules);
    op_next_or_end(&freeze->op, code, error);
    error_clear(&refusal);
}

/* Asks the nodes of the servers that the subqueries read from. */
static void reads_traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct freeze *freeze = arg;
    const struct view_rules_wants wants = {.server_path = freeze->table->server_path};
    bool reads_far = false;
    for (size_t i = 0; code == 0 && i < graph->views->reads.n; i++)
        reads_far |= graph->views->reads.items[i].cluster != NULL;
    if (reads_far)
        cluster_rules_load(freeze->op.coord, graph, wants, far_rules_loaded, freeze);
    else
        op_next_or_end(&freeze->op, code, error);
}

static void filters_known(void *arg, const struct ch_answer *answer)
{
    struct freeze *freeze = arg;
    const struct coord_write *write = freeze->write;
    if (failure_ends_step(freeze, answer))
        return;
    const struct hidden_rows facts = {
        .condition = write->condition,
        .database = write_named_database(write),
        .params = &write->own.params,
        .caller = write_reader(write),
        .rules = freeze->rules,
        .rows = answer->rows,
    };
    struct coord *coord = freeze->op.coord;
    struct buf traced = {0};
    if (hidden_rows_check(&facts, &traced, &freeze->op.error))
        op_end(&freeze->op, freeze->op.error.code);
    else if (traced.len)
        view_graph_trace(coord->client, &coord->caps, buf_str(&traced), reads_traced, freeze);
    else
        op_next(&freeze->op);
    buf_clear(&traced);
}

static void freeze_hidden(struct op *op)
{
    struct freeze *freeze = (struct freeze *)op;
    hidden_rows_put_query(&freeze->asked.sql);
    freeze->asked.shape = HIDDEN_ROWS_SHAPE;
    ask_as_caller(freeze, filters_known);
}

/* ---- inbox, rehearse, read ---- */

static void inbox_lent(void *arg, int code, struct error *error, struct scratch *table)
{
    struct freeze *freeze = arg;
    freeze->inbox = table;
    op_next_or_end(&freeze->op, code, error);
}

/* Borrows an empty inbox with the table's definition, on which the DELETE can be tried. */
static void freeze_inbox(struct op *op)
{
    static const struct inbox_columns none = {.is_trial = true};
    struct freeze *freeze = (struct freeze *)op;
    struct view_graph *alone = table_alone(freeze);
    scratch_acquire_inbox(op->coord->pool, alone, user_of(freeze->write), &none, SCRATCH_PLAIN,
                          inbox_lent, op);
    view_graph_release(alone);
}

/* Ends the operation with ClickHouse's denial, and with the grants that a DELETE needs. */
static void refuse_access(struct freeze *freeze, const struct ch_answer *answer)
{
    const char *user = user_of(freeze->write);
    struct buf grants = {0};
    char *dry_run = mem_made(grant_statement(
        GRANT_DRY_RUN, &(struct grant_names){.user = user, .inbox = freeze->database}));
    buf_puts(&grants, dry_run);
    free(dry_run);
    if (freeze->kept.len)
        sql_put(&grants, "; GRANT CREATE TEMPORARY TABLE ON *.* TO %i, %i", user,
                freeze->op.coord->config->clickhouse_user);
    op_fail(&freeze->op, CHXA_E_ACCESS_DENIED,
            "chxad tries a DELETE on a table of its own, with your login and with its account. "
            "That needs: %s. %s",
            buf_str(&grants), error_message(answer->error));
    buf_clear(&grants);
}

/* Goes on if the trial statement has succeeded. For a denial, the error names the grants. */
static void rehearsed(void *arg, const struct ch_answer *answer)
{
    struct freeze *freeze = arg;
    if (answer->ch_code == CH_ACCESS_DENIED)
        refuse_access(freeze, answer);
    else if (answer->ch_code == CH_UNKNOWN_IDENTIFIER)
        op_fail(&freeze->op, answer->code,
                "%s. In a transaction, a DELETE names its columns without their table",
                error_message(answer->error));
    else if (!failure_ends_step(freeze, answer))
        op_next(&freeze->op);
}

/* Runs the DELETE on the empty inbox, with the caller's login. ClickHouse replaces calls such as
 * now() by constants when it stores the mutation. */
static void freeze_rehearse(struct op *op)
{
    struct freeze *freeze = (struct freeze *)op;
    sql_put(&freeze->asked.sql,
            "ALTER TABLE %t DELETE WHERE (%s%s\n) SETTINGS mutations_sync = 0,"
            " mutations_execute_nondeterministic_on_initiator = 1,"
            " mutations_execute_subqueries_on_initiator = 0",
            freeze->inbox->database, freeze->inbox->name, buf_str(&freeze->kept), freeze->rest);
    ask_as_caller(freeze, rehearsed);
    op_sent(op);
}

/* Keeps the condition as ClickHouse has printed it. Fails if it is too large, or if ours is not the
 * inbox's only mutation. */
static void command_read(void *arg, const struct ch_answer *answer)
{
    struct freeze *freeze = arg;
    struct op *op = &freeze->op;
    if (failure_ends_step(freeze, answer))
        return;
    bool is_alone = ch_number(answer->rows, 0, 0) == 1;
    freeze->printed = condition_of_command(ch_text(answer->rows, 0, 2));
    if (is_alone && ch_number(answer->rows, 0, 1) > DELETE_BYTES_MAX)
        op_end(op, delete_refuse_size(&freeze->target, &op->error));
    else if (!is_alone || freeze->printed == NULL)
        op_end(op, scratch_tampered(freeze->inbox, "changed", &op->error));
    else
        op_next(op);
}

/* Reads the trial mutation's command from system.mutations. */
static void freeze_read(struct op *op)
{
    const struct scratch *inbox = ((struct freeze *)op)->inbox;
    struct buf limit = {0};
    buf_printf(&limit, "%zu", DELETE_BYTES_MAX);
    ch_select_tables(op->coord->client, CH_ROW("nnt"), command_read, op,
                     "SELECT count(), length(any(command)), hex(substring(any(command), 1, %b))"
                     " FROM system.mutations WHERE database = %q AND table = %q",
                     &limit, inbox->database, inbox->name);
}

/* ---- calls, probe, prove ---- */

/* Refuses the condition if the query has found a function that it must not call. */
static void calls_known(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    if (ch_row_count(answer->rows))
        op_end(op, condition_refuse(ch_text(answer->rows, 0, 0), &op->error));
    else if (!failure_ends_step(arg, answer))
        op_next(op);
}

/* Checks the condition's tokens, and asks whether it calls a table function, an SQL function, or
 * one that is not deterministic. The trial has expanded the SQL functions; one that is left could
 * be redefined. */
static void freeze_calls(struct op *op)
{
    struct condition_calls calls = {0};
    if (condition_prove(((struct freeze *)op)->printed, &calls, &op->error)) {
        op_end(op, op->error.code);
    } else if (calls.all.len == 0) {
        op_next(op);
    } else {
        ch_select_tables(op->coord->client, CH_ROWS("t"), calls_known, op,
                         "SELECT concat('the table function ', name) FROM system.table_functions"
                         " WHERE lower(name) IN (%b'')"
                         " UNION ALL SELECT concat('the function ', name) FROM system.functions"
                         " WHERE lower(name) IN (%b'') AND (origin = 'SQLUserDefined'%s)",
                         &calls.behind_in, &calls.all,
                         op->coord->caps.has_deterministic ? " OR NOT ifNull(deterministic, 0)"
                                                           : "");
    }
    buf_clear(&calls.all);
    buf_clear(&calls.behind_in);
}

/* Applies a condition to no rows, with the table's columns but without those of its parts. If
 * system.functions does not say what is deterministic, the query cache does, and stores nothing. */
static void select_with(struct freeze *freeze, const char *condition, ch_answer_cb *done)
{
    static const struct ch_param cache[] = {
        {"use_query_cache", "1"},
        {"enable_reads_from_query_cache", "0"},
        {"enable_writes_to_query_cache", "1"},
        {"query_cache_nondeterministic_function_handling", "throw"},
        {"query_cache_min_query_duration", "86400000"},
    };
    const struct coord *coord = freeze->op.coord;
    struct ch_params params = {0};
    ch_params_append(&params, &coord->caps.delete_params);
    ch_params_add(&params, "asterisk_include_materialized_columns", "1");
    ch_params_add(&params, "asterisk_include_alias_columns", "1");
    if (!coord->caps.has_deterministic)
        ch_params_add_all(&params, cache, sizeof cache / sizeof *cache);
    ch_run(coord->client, &params, done, freeze,
           "SELECT count() FROM (SELECT *, _partition_id FROM %t WHERE 0) WHERE 1 AND (%s)",
           freeze->inbox ? freeze->inbox->database : freeze->table->database,
           freeze->inbox ? freeze->inbox->name : freeze->table->table, condition);
    ch_params_clear(&params);
}

/* Remembers whether the query cache has refused rand(), and fails if it has not. */
static void probed(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    op->coord->caps.cache_refuses_rand =
        answer->ch_code == CH_QUERY_CACHE_USED_WITH_NONDETERMINISTIC_FUNCTIONS;
    if (op->coord->caps.cache_refuses_rand)
        op_next(op);
    else if (!failure_ends_step(arg, answer))
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "this ClickHouse does not tell which functions are deterministic, so a transaction "
                "cannot delete: turn its query cache on, or use an overwrite");
}

/* Tests that the query cache refuses rand(), on servers where we rely on it to find functions that
 * are not deterministic. */
static void freeze_probe(struct op *op)
{
    if (op->coord->caps.has_deterministic || op->coord->caps.cache_refuses_rand)
        op_next(op);
    else
        select_with((struct freeze *)op, "rand() = 0", probed);
}

/* Refuses the condition if ClickHouse has found it not deterministic, or using more than the
 * columns. */
static void proven(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    if (answer->ch_code == CH_QUERY_CACHE_USED_WITH_NONDETERMINISTIC_FUNCTIONS)
        op_end(op, condition_refuse("a function that is not deterministic, such as rand or dictGet",
                                    &op->error));
    else if (answer->ch_code == CH_UNKNOWN_IDENTIFIER)
        op_end(op, condition_refuse("a name that is not one of them, such as _part", &op->error));
    else
        rehearsed(arg, answer);
}

/* Lets ClickHouse analyze the frozen condition with nothing but the table's columns. */
static void freeze_prove(struct op *op)
{
    struct freeze *freeze = (struct freeze *)op;
    select_with(freeze, freeze->printed, proven);
}

/* ---- the end ---- */

/* Discards the inbox, gives the write its frozen condition on success, and calls the callback. */
static void freeze_finished(struct op *op, int code)
{
    struct freeze *freeze = (struct freeze *)op;
    if (freeze->inbox)
        scratch_retire(op->coord->pool, freeze->inbox, NULL);
    if (code == 0)
        mem_replace(&freeze->write->condition, freeze->printed);
    freeze->done(freeze->write, code, &op->error);
}

static void freeze_release(struct op *op)
{
    struct freeze *freeze = (struct freeze *)op;
    buf_clear(&freeze->kept);
    json_decref(freeze->rules);
    free(freeze->printed);
    free(freeze->database);
    free(freeze);
}

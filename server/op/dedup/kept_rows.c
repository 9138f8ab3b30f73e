/* SPDX-License-Identifier: Apache-2.0
 *
 * See kept_rows.h. This file judges the tables of one root or branch, on this node's server. Any
 * step that reaches a verdict on the current table goes back to "next".
 */
#include "op/dedup/kept_rows.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/commit/commit_note.h"
#include "op/dedup/filled_tables.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "op/dedup/token_upgrade.h"
#include "op/txn/txn.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "sql/sql.h"
#include "sql/table_engine.h"

#include <stdlib.h>
#include <string.h>

const char kept_rows_meta[] = COMMIT_NOTE_WANTED;

constexpr size_t REACH_PARTS_MAX = 500; /* a condition for more would not fit into a query */

/* Which parts may have some of the earlier rows. */
enum reach {
    REACH_COVERS,    /* those that were merged or mutated from the earlier parts */
    REACH_LATER,     /* also the later ones, which may have copies */
    REACH_PARTITION, /* all in their partitions: a plain table may give a block number again */
    REACH_TABLE,     /* all: another table may have other partitions */
};

struct kept_rows_check {
    struct op op;
    struct filled_tables tables;
    const char *repeat;
    json_t *only;
    struct remembered *remembered, *own_remembered;
    bool has_same_data; /* only defaults can make the repeat's rows differ */
    bool is_load;
    bool is_token;                   /* a token has named the transaction */
    bool is_repaired;                /* an operator has decided or converted the transaction */
    bool forbids_new, is_remembered; /* with `only`: by one of the tables so far */
    bool is_ours;                    /* this node has attached the earlier parts */
    bool has_copy; /* this node had the copy, so it has replicas, even if no note says so */
    bool seen[KEPT_N_VERDICTS]; /* the verdicts on the tables so far */
    /* About the current table */
    char *path; /* as in struct table_window */
    struct fate_question question;
    enum reach reach;
    bool is_another;   /* it was created again, maybe with the same rows */
    bool is_altered;   /* a load's table has other columns now */
    bool is_behind;    /* this replica has not read all of its log */
    bool is_unproven;  /* no drop or DELETE has left a trace */
    bool keeps_values; /* its merges change no row */
    bool fetches;      /* this replica may yet fetch the parts */
    uint64_t rows_now; /* within reach, if a DELETE is running; else 0 */
    bool loses_rows;   /* that DELETE takes some of them */
    kept_rows_cb *done;
    void *arg;
};

static op_step_run ask_memory, next_table, check_ttl, read_window, read_tasks, find_fate,
    count_rows, compare_rows;

static const struct op_step kept_rows_steps[] = {
    /* claims: ask the tables whether they remember the rows, and end if none does */
    {"memory", ask_memory, STEP_LEADS, FOR_DEDUP},
    /* go to the next table, or end */
    {"next", next_table, STEP_LEADS, FOR_DEDUP},
    /* a load: count its rows as kept if a TTL may have removed them */
    {"ttl", check_ttl, STEP_READS | STEP_CACHED, FOR_DEDUP},
    /* check that this is the table that got the rows, or a replica of it */
    {"window", read_window, STEP_READS, FOR_DEDUP},
    /* a replica: look for fetches and drops that it has not done yet */
    {"tasks", read_tasks, STEP_READS, FOR_DEDUP},
    /* find out what has become of the earlier parts */
    {"fate", find_fate, STEP_READS, FOR_DEDUP},
    /* if that does not tell, as after a DELETE: count the rows that may be the earlier ones */
    {"count", count_rows, STEP_READS, FOR_DEDUP},
    /* if there are any: compare them with the rows that the repeat has staged */
    {"rows", compare_rows, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(kept_rows);

static const struct filled *current(const struct kept_rows_check *check)
{
    return &check->tables.filled[check->tables.at];
}

static bool is_load(const struct kept_rows_check *check)
{
    return check->is_load;
}

static const json_t *noted_of(const struct kept_rows_check *check)
{
    return filled_noted(&check->tables, current(check));
}

/* True if the repeat has staged the same data as the earlier load. Equal bytes are not enough: a
 * query may make other values of them, a shard may get other rows, and some of the writes may not
 * have been staged again. */
static bool has_same_data(struct coord *coord, const struct kept_rows_question *question)
{
    const struct txn *txn = question->has_same_bytes ? txn_find(coord, question->repeat) : NULL;
    uint64_t rows = 0, earlier_rows = 0;
    for (size_t i = 0; txn && i < txn->record.n_writes; i++) {
        const struct chxa_write *write = &txn->record.writes[i];
        if (write->view == NULL && (!write->is_literal || write->shares))
            return false;
        rows += write->view ? 0 : write->rows;
    }
    for (size_t i = 0; i < question->record->n_writes; i++)
        earlier_rows += question->record->writes[i].view ? 0 : question->record->writes[i].rows;
    return txn && rows == earlier_rows;
}

struct kept_rows_check *kept_rows_check_new(struct coord *coord,
                                            const struct kept_rows_question *question)
{
    const struct chxa_record *record = question->record;
    json_t *copy = chxa_copy_read(record);
    struct filled_tables all = {.note = question->note && record->attached == NULL
                                            ? json_incref(question->note)
                                            : commit_note_read(record)};
    struct kept_rows_check *check = mem_alloc(sizeof *check);
    *check = (struct kept_rows_check){
        .op.xid = mem_strdup(record->xid),
        .repeat = question->repeat,
        .only = json_incref(question->only),
        .remembered = question->remembered,
        .has_same_data =
            has_same_data(coord, question) || member_true(question->only, "has_same_data"),
        .is_load = record->attached && !commit_note_has_claims(record) && !question->only,
        .is_repaired =
            record->converted_to || (record->heuristic && !member_true(question->only, "is_local")),
        .is_token =
            chxa_has_prefix(record->parent ? record->parent : record->xid, IMPLICIT_TOKEN_PREFIX),
        .is_ours = strcmp(record->owner, coord->config->node) == 0 && record->picked == NULL,
        .has_copy = strcmp(member_text(copy, "node"), coord->config->node) == 0,
    };
    json_t *whole = json_pack("{s:b}", "with_views", !is_load(check));
    filled_tables_list(&all, record);
    filled_tables_select(&all, check->only ? check->only : whole, &check->tables);
    check->seen[KEPT_ALL] = check->is_repaired || all.n_filled == 0;
    filled_tables_clear(&all);
    json_decref(whole);
    json_decref(copy);
    return check;
}

void kept_rows_check_run(struct coord *coord, struct kept_rows_check *check, kept_rows_cb *done,
                         void *arg)
{
    check->done = done;
    check->arg = arg;
    op_start(&check->op, &kept_rows_kind, coord, NULL, check->only ? ask_memory : next_table);
}

/* Ends with BUSY, which tells the client to try again. */
static void end_busy(struct kept_rows_check *check, const char *cause)
{
    op_end(&check->op, kept_rows_wait(cause, &check->op.error));
}

static bool has_same_rows(const struct kept_rows_check *check);

/* True if rows that no query has found count as kept, because no drop or DELETE has left a trace. For a
 * claim, ClickHouse must have their ids too, and an exact comparison must not have missed any. */
static bool trusts_no_trace(const struct kept_rows_check *check)
{
    if (check->only == NULL || !current(check)->is_asked)
        return true;
    return current(check)->memory == MEMORY_PROVEN &&
           !(check->keeps_values && has_same_rows(check));
}

/* True if the repeat's earlier shares may push the rows out of the table's window. Only its root knows
 * whether they are repeats too. */
static bool may_be_pushed_out(const struct kept_rows_check *check)
{
    const struct filled *filled = current(check);
    if (check->only == NULL || member_true(check->only, "is_local") || !filled->is_asked)
        return false;
    int64_t n_ahead = remembered_count_ahead(check->op.coord, check->repeat, filled->database,
                                             filled->table, json_object_get(check->only, "ours"));
    return n_ahead && n_ahead >= filled->room_least;
}

static void table_judged(struct kept_rows_check *check, enum kept_rows_verdict verdict)
{
    const struct filled *filled = current(check);
    bool is_one = member_true(check->only, "is_one");
    if (check->is_unproven && verdict == KEPT_SOME && trusts_no_trace(check))
        verdict = KEPT_ALL;
    if (verdict == KEPT_ALL && may_be_pushed_out(check))
        verdict = KEPT_SOME;
    check->seen[verdict] = true;
    check->forbids_new |= filled->memory != MEMORY_NONE && verdict != KEPT_NONE;
    check->is_remembered |=
        is_one ? filled->memory >= MEMORY_SOME : filled->memory >= MEMORY_ALL && filled->is_asked;
    check->is_unproven = false;
    check->tables.at++;
    op_goto(&check->op, next_table);
}

/* Ends a table about which nothing can be found out. */
static void table_unknown(struct kept_rows_check *check)
{
    table_judged(check, check->only ? KEPT_SOME : KEPT_ALL);
}

/* True if a query has failed; the step is then over. If ClickHouse has rejected it because it is
 * too old, or for a load, the table gets the verdict `otherwise`. Any other error ends with
 * BUSY. */
[[nodiscard]] static bool failure_ends_step(struct kept_rows_check *check, int code,
                                            const struct error *error,
                                            enum kept_rows_verdict otherwise)
{
    if (code == CHXA_E_CLICKHOUSE_REJECTED && (!check->op.coord->caps.has_uuid || is_load(check))) {
        log_warn("cannot look for the rows of an earlier INSERT", "xid=%s error=\"%s\"",
                 check->op.xid, error_message(error));
        table_judged(check, check->only ? KEPT_SOME : otherwise);
    } else if (code) {
        end_busy(check, error_message(error));
    }
    return code != 0;
}

static void goto_count(struct kept_rows_check *check, enum reach reach)
{
    check->reach = reach;
    check->rows_now = 0;
    check->loses_rows = false;
    op_goto(&check->op, count_rows);
}

/* ---- the table ---- */

static void memory_known(void *arg, int code, struct error *error)
{
    struct kept_rows_check *check = arg;
    if (code)
        end_busy(check, error_message(error));
    else if (remembered_by_none(&check->tables))
        op_end(&check->op, 0);
    else
        op_next(&check->op);
}

static void ask_memory(struct op *op)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    if (check->remembered == NULL)
        check->remembered = check->own_remembered = remembered_new(op->coord);
    remembered_ask(check->remembered, &check->tables, memory_known, check);
}

static void next_table(struct op *op)
{
    const struct kept_rows_check *check = (struct kept_rows_check *)op;
    if (check->tables.at == check->tables.n_filled || check->seen[KEPT_UNSEEN] ||
        check->is_repaired)
        op_end(op, 0);
    else
        op_goto(op, is_load(check) ? check_ttl : read_window);
}

/* True if a TTL may have removed some of the rows. The note says when they expire, but that holds
 * only while the table has the same TTL. */
static bool may_have_expired(const json_t *noted, const char *ttl)
{
    return strcmp(ttl, member_text(noted, "ttl")) != 0 ||
           (*ttl && member_number(noted, "expires_s") <= clock_wall_ms() / 1000);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct kept_rows_check *check = arg;
    const json_t *noted = noted_of(check);
    check->is_altered =
        member_number(noted, "columns") != commit_note_columns(code ? nullptr : table->structure);
    if (code && chxa_error_retryable(code))
        end_busy(check, error_message(error));
    else if (code == 0 && may_have_expired(noted, table->structure->ttl))
        table_judged(check, KEPT_ALL);
    else
        op_next(&check->op);
}

static void check_ttl(struct op *op)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, current(check)->database,
                     current(check)->table, NULL, table_loaded, check);
}

/* Prepares the question about the earlier parts, and goes on to ask it. */
static void ask_about_parts(struct kept_rows_check *check, const struct table_window *window)
{
    const struct filled *filled = current(check);
    const json_t *noted = noted_of(check), *listed = json_object_get(noted, "parts");
    check->question = (struct fate_question){
        .database = filled->database,
        .table = filled->table,
        .parts = filled->parts,
        .blocks = json_object_get(noted, "blocks"),
        .since_s = listed ? (uint64_t)check->tables.record.created_ms / 1000 : 0,
        .has_marks = *window->path != '\0',
        .may_cancel = table_engine_cancels(window->engine),
        .may_be_lazy = check->op.coord->caps.has_lazy_tables,
    };
    check->is_behind = check->fetches = false;
    check->keeps_values = chxa_has_word("MergeTree ReplicatedMergeTree", window->engine, strncmp);
    mem_replace(&check->path, window->path);
    op_goto(&check->op, *check->path ? read_tasks : find_fate);
}

/* True if the repeat has staged rows for the current table here, so that it was there a moment ago. */
static bool is_staged_here(const struct kept_rows_check *check)
{
    const struct filled *filled = current(check);
    return check->only && remembered_count_ahead(check->op.coord, check->repeat, filled->database,
                                                 filled->table, nullptr);
}

/* Compares the table with the one in the note. Its name is not enough: it may have been created
 * again, and at another node it may belong to another shard. */
static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct kept_rows_check *check = arg;
    if (failure_ends_step(check, code, error, KEPT_ALL))
        return;
    const json_t *noted = noted_of(check);
    const char *identity = member_text(noted, "identity");
    bool is_replica =
        *window->path &&
        (noted ? strcmp(window->path, member_text(noted, "path")) == 0 : check->has_copy);
    check->is_another = check->is_ours && check->op.coord->caps.has_uuid && *identity &&
                        window->identity && strcmp(identity, window->identity) != 0;
    if (!check->is_ours && !is_replica) /* a retry does not wait for the server of a mere view */
        table_judged(check, current(check)->forgets ? KEPT_ALL : KEPT_UNSEEN);
    else if (window->engine && check->is_another && !is_replica && is_load(check))
        goto_count(check, REACH_TABLE);
    else if (window->engine == NULL && is_staged_here(check))
        end_busy(check, "Their table is missing, and may only be detached");
    else if (window->engine == NULL || (check->is_another && !is_replica))
        table_judged(check, KEPT_NONE);
    else if (window->is_unlisted || json_array_size(current(check)->parts) == 0)
        table_unknown(check);
    else
        ask_about_parts(check, window);
}

static void read_window(struct op *op)
{
    const struct filled *filled = current((struct kept_rows_check *)op);
    table_window_load(op->coord->client, &op->coord->caps, filled->database, filled->table,
                      (const char *const *)filled->partitions, filled->n_partitions, window_read,
                      op);
}

/* ---- the parts ---- */

/* Appends the condition that a part may have some of the rows. `partition` and `name` are SQL
 * expressions for its partition id and its name. */
static void put_reach(const struct kept_rows_check *check, enum reach reach, const char *partition,
                      const char *name, struct buf *sql)
{
    const json_t *parts = current(check)->parts;
    if (reach != REACH_TABLE && json_array_size(parts) > REACH_PARTS_MAX) {
        buf_printf(sql, "%s IN (''", partition);
        for (size_t i = 0; i < current(check)->n_partitions; i++)
            sql_put(sql, ", %q", current(check)->partitions[i]);
        buf_puts(sql, ")");
        return;
    }
    buf_puts(sql, reach == REACH_TABLE ? "(1" : "(0");
    for (size_t i = 0; reach != REACH_TABLE && i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i), *block = json_array_get(part, 2);
        size_t from = strlen(member_at(part, 0)) + strlen("_") + 1;
        sql_put(sql, " OR %s = %q", partition, member_at(part, 0));
        if (json_is_integer(block) && reach != REACH_PARTITION)
            buf_printf(sql, " AND %lld <= toInt64OrZero(splitByChar('_', substring(%s, %zu))[2])",
                       (long long)json_integer_value(block), name, from);
        if (json_is_integer(block) && reach == REACH_COVERS)
            buf_printf(sql, " AND %lld >= toInt64OrZero(splitByChar('_', substring(%s, %zu))[1])",
                       (long long)json_integer_value(block), name, from);
    }
    buf_puts(sql, ")");
}

static void tasks_read(void *arg, const struct ch_answer *answer)
{
    enum { UNREAD, UNREAD_DROPS, FETCHES, DROPS };
    struct kept_rows_check *check = arg;
    const json_t *rows = answer->rows;
    if (failure_ends_step(check, answer->code, answer->error, KEPT_ALL))
        return;
    /* One server may have several replicas of a table, each under its own name. */
    check->is_behind = (!check->is_ours || check->is_another) && ch_number(rows, 0, UNREAD);
    check->fetches = ch_number(rows, 0, FETCHES) != 0;
    if (ch_number(rows, 0, UNREAD_DROPS) || ch_number(rows, 0, DROPS))
        end_busy(check, "This replica has yet to drop a partition");
    else
        op_next(&check->op);
}

/* Counts the replica's tasks in the log and in the queue. A task moves from the log to the queue,
 * and then changes the parts, so reading in this order misses none. system.replicas is asked too,
 * because system.zookeeper may not show the log of an auxiliary ZooKeeper. */
static void read_tasks(struct op *op)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    const struct filled *filled = current(check);
    struct buf sql = {0};
    sql_put(&sql,
            "WITH (SELECT (count(), countIf(match(value, '\\n(drop|REPLACE_RANGE)\\n')))"
            " FROM system.zookeeper WHERE path = concat(unhex(%q), '/log')"
            " AND toUInt64OrZero(substring(name, 5)) >= (SELECT max(log_pointer)"
            " FROM system.replicas WHERE database = %q AND table = %q)) AS unread"
            " SELECT unread.1 + (SELECT countIf(log_max_index >= greatest(log_pointer, 1))"
            " FROM system.replicas WHERE database = %q AND table = %q), unread.2, countIf(type IN "
            "('GET_PART', 'ATTACH_PART', 'MERGE_PARTS') AND ",
            check->path, filled->database, filled->table, filled->database, filled->table);
    put_reach(check, REACH_COVERS, "splitByChar('_', new_part_name)[1]", "new_part_name", &sql);
    sql_put(&sql,
            "), countIf(type IN ('DROP_RANGE', 'REPLACE_RANGE')) FROM system.replication_queue"
            " WHERE database = %q AND table = %q",
            filled->database, filled->table);
    ch_select_tables(check->op.coord->client, CH_ROW("nnnn"), tasks_read, check, "%b", &sql);
}

/* A merge hides a DROP PART. True if missing rows would prove one. A name or a token says by itself that
 * this is a repeat, so it is not worth a scan. */
static bool may_find_drop(const struct kept_rows_check *check)
{
    if (check->question.may_cancel || check->is_token)
        return false;
    return check->only ? current(check)->is_asked
                       : !is_load(check) && !check->fetches && !check->is_behind;
}

static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct kept_rows_check *check = arg;
    if (failure_ends_step(check, code, error, KEPT_ALL))
        return;
    bool lacks_parts = fate == FATE_DROPPED || fate == FATE_SPLIT;
    check->is_unproven = fate == FATE_UNKNOWN && !check->is_another;
    if (fate == FATE_KEPT || (lacks_parts && check->fetches && !check->only))
        table_judged(check, KEPT_ALL);
    else if (check->is_unproven && !may_find_drop(check))
        table_judged(check, KEPT_SOME);
    else if (check->is_behind || (check->only && check->fetches && fate != FATE_UNKNOWN))
        end_busy(check, "This replica may not have them yet");
    else if (is_load(check) && check->is_another)
        goto_count(check, REACH_TABLE);
    else if (is_load(check))
        goto_count(check, lacks_parts ? REACH_PARTITION : REACH_LATER);
    else if (lacks_parts)
        table_judged(check, fate == FATE_DROPPED ? KEPT_NONE : KEPT_SOME);
    else
        goto_count(check, REACH_COVERS);
}

static void find_fate(struct op *op)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    part_fate_find(op->coord->client, &check->question, fate_found, check);
}

/* ---- the rows ---- */

static void wait_for_delete(struct kept_rows_check *check)
{
    char *cause =
        mem_printf("A DELETE is running in %s.%s, and may take them: see system.mutations",
                   current(check)->database, current(check)->table);
    end_busy(check, cause);
    free(cause);
}

static void goto_compare(struct kept_rows_check *check)
{
    if (check->repeat)
        op_next(&check->op);
    else
        table_judged(check, KEPT_UNSTAGED);
}

static void rows_counted(void *arg, const struct ch_answer *answer)
{
    struct kept_rows_check *check = arg;
    if (failure_ends_step(check, answer->code, answer->error, KEPT_SOME))
        return;
    if (ch_number(answer->rows, 0, 0) == 0) {
        table_judged(check, KEPT_NONE);
    } else if (ch_number(answer->rows, 0, 1) == 0) {
        goto_compare(check);
    } else if (ch_version_compare(check->op.coord->caps.version, ROWS_AHEAD_SINCE) < 0) {
        wait_for_delete(check);
    } else {
        check->rows_now = ch_number(answer->rows, 0, 0);
        op_goto(&check->op, count_rows);
    }
}

/* Waits if the DELETE leaves no row, or if ClickHouse cannot tell, as for one with a subquery. */
static void rows_counted_ahead(void *arg, const struct ch_answer *answer)
{
    struct kept_rows_check *check = arg;
    uint64_t rows = answer->code ? 0 : ch_number(answer->rows, 0, 0);
    check->loses_rows = rows != check->rows_now;
    if (rows == 0)
        wait_for_delete(check);
    else
        goto_compare(check);
}

/* Counts the rows within reach, and the running DELETEs. A row policy counts as a row, because it
 * may hide some from us. If a DELETE is running, a second run counts the rows that it will leave. */
static void count_rows(struct op *op)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    const struct filled *filled = current(check);
    struct buf rows = {0};
    sql_put(&rows, "%t WHERE ", filled->database, filled->table);
    put_reach(check, check->reach, "_partition_id", "_part", &rows);
    if (check->rows_now)
        ch_select_tables(op->coord->client, CH_ROW("n"), rows_counted_ahead, check,
                         "SELECT count() FROM %b" ROWS_AHEAD, &rows);
    else
        ch_select_tables(
            op->coord->client, CH_ROW("nn"), rows_counted, check,
            "SELECT count() + (SELECT count() FROM system.row_policies WHERE database = %q"
            " AND table IN (%q, '')), (SELECT count() FROM system.mutations WHERE database = %q"
            " AND table = %q AND NOT is_done AND match(command, " PART_FATE_DELETES ")) FROM %b",
            filled->database, filled->table, filled->database, filled->table, &rows);
}

/* True if the repeat's rows may be other ones, whose absence from the table proves nothing. */
static bool may_differ(const struct kept_rows_check *check)
{
    return !has_same_rows(check) && (!check->has_same_data || current(check)->by_view);
}

/* Rows that a running DELETE would take are not gone yet, because it may still be killed. */
static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct kept_rows_check *check = arg;
    if (code)
        end_busy(check, error_message(error));
    else if (left == LEFT_ALL)
        table_judged(check, KEPT_ALL);
    else if (check->loses_rows)
        wait_for_delete(check);
    else
        table_judged(check, left == LEFT_SOME || may_differ(check) ? KEPT_SOME : KEPT_NONE);
}

/* True if the repeat has staged exactly the earlier rows. With now() or a SELECT, an equal INSERT
 * may make other rows, whose absence from the table proves nothing. */
static bool has_same_rows(const struct kept_rows_check *check)
{
    const struct txn *txn = txn_find(check->op.coord, check->repeat);
    const struct chxa_target target = {.database = current(check)->database,
                                       .table = current(check)->table};
    json_int_t content = json_integer_value(json_object_get(noted_of(check), "content"));
    return txn && content && content == commit_note_content(&txn->record, &target);
}

static void compare_rows(struct op *op)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    const struct filled *filled = current(check);
    const struct rows_leeway leeway = {
        .is_remade = is_load(check) && (check->is_another || check->is_altered),
        .has_defaults = !has_same_rows(check),
        .looks_ahead = check->rows_now != 0,
        .partitions = filled->partitions,
        .n_partitions = filled->n_partitions,
        .writes = json_object_get(check->only, "ours"),
    };
    if (may_differ(check) && check->only == NULL)
        rows_found(check, 0, NULL, LEFT_SOME);
    else
        rows_left_find_like(check->op.coord, check->repeat, filled->database, filled->table,
                            &leeway, rows_found, check);
}

bool kept_rows_has_rows(const struct chxa_record *committed, const struct chxa_record *staged)
{
    json_t *tables = commit_note_read(committed);
    const struct chxa_write *end = staged->writes + staged->n_writes;
    bool has_own = false;
    for (const struct chxa_write *write = staged->writes; write < end; write++)
        has_own = has_own || (write->view == NULL && write->n_parts);
    bool is_same = tables && !chxa_record_is_root(committed) && !chxa_record_is_root(staged) &&
                   (has_own || committed->total_parts == chxa_record_totals(staged).parts);
    for (const struct chxa_write *write = staged->writes; is_same && write < end; write++) {
        if (write->n_parts == 0 || (has_own && write->view))
            continue;
        struct buf key = {0};
        sql_table(&key, write->target.database, write->target.table);
        json_int_t content = commit_note_content(staged, &write->target);
        const json_t *noted = json_object_get(tables, buf_str(&key));
        is_same = content && content == json_integer_value(json_object_get(noted, "content"));
        buf_clear(&key);
    }
    json_decref(tables);
    return is_same;
}

/* ---- the verdict ---- */

enum kept_rows_verdict kept_rows_sum(const bool seen[KEPT_N_VERDICTS])
{
    if (seen[KEPT_UNSEEN])
        return KEPT_UNSEEN;
    if (seen[KEPT_SOME] || (seen[KEPT_NONE] && seen[KEPT_ALL]))
        return KEPT_SOME;
    if (seen[KEPT_UNSTAGED])
        return KEPT_UNSTAGED;
    return seen[KEPT_ALL] ? KEPT_ALL : KEPT_NONE;
}

static enum kept_rows_verdict verdict_on_claims(const struct kept_rows_check *check)
{
    if (check->is_repaired)
        return KEPT_SOME;
    if (check->tables.n_filled == 0)
        return KEPT_ABSENT;
    if (!check->forbids_new)
        return KEPT_NONE;
    return check->is_remembered && kept_rows_sum(check->seen) == KEPT_ALL ? KEPT_ALL : KEPT_SOME;
}

/* Combines the verdicts on the tables. For a load, one table that has lost the rows decides. */
static enum kept_rows_verdict verdict_on_tables(const struct kept_rows_check *check)
{
    const bool *seen = check->seen;
    if (check->only && !seen[KEPT_UNSEEN])
        return verdict_on_claims(check);
    if (!is_load(check) || seen[KEPT_UNSEEN] || !(seen[KEPT_NONE] || seen[KEPT_UNSTAGED]))
        return kept_rows_sum(seen);
    return seen[KEPT_NONE] ? KEPT_NONE : KEPT_UNSTAGED;
}

static void kept_rows_finished(struct op *op, int code)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    check->done(check->arg, code, &op->error, verdict_on_tables(check));
}

static void kept_rows_release(struct op *op)
{
    struct kept_rows_check *check = (struct kept_rows_check *)op;
    filled_tables_clear(&check->tables);
    json_decref(check->only);
    remembered_free(check->own_remembered);
    free(check->path);
    free(check);
}

int kept_rows_refuse_id(const char *xid, struct error *error)
{
    return error_set(
        error, CHXA_E_WRITE_ID_REUSED,
        "an INSERT with this query id was committed before (transaction %s). Rows were "
        "dropped or deleted since, but some of its rows may be left in its table, its "
        "views' tables or other shards. So this is neither a retry nor a new run, and "
        "nothing of it was inserted. To store it, give it another query id",
        xid);
}

int kept_rows_wait(const char *cause, struct error *error)
{
    return error_set(error, CHXA_E_BUSY,
                     "these rows, or others with their name, query id or token, were committed "
                     "before. chxad cannot tell yet whether they are still there: try again. %s",
                     cause);
}

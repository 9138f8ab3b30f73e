/* SPDX-License-Identifier: Apache-2.0
 *
 * See reused_id.h. The questions about each table, as far as they are needed:
 *
 *   a load's TTL ──> its window ──> a replica's tasks ──> the parts ──> after a DELETE, their rows
 *   ──> the rows' values
 *
 * The functions stand in the reverse order of their calls.
 */
#include "op/dedup/reused_id.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/commit_note.h"
#include "op/dedup/filled_tables.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "op/txn/txn.h"
#include "op/txn/uncombined.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

const char reused_id_meta[] = COMMIT_NOTE_WANTED;

struct judging {
    struct filled_tables tables;
    const char *repeat;
    bool has_same_data; /* so only defaults can make its rows differ */
    bool is_ours;
    bool has_copy; /* so its tables are replicas, even if a stand-in has left no note */
    bool seen[REUSED_N_VERDICTS]; /* the verdicts on the tables so far */
    /* Of the current table */
    json_t *parts;
    struct fate_question question;
    bool is_another; /* it was created again, maybe with the same rows */
    bool is_altered; /* a load's table has other columns now */
    bool is_behind;  /* it has not read all of its log */
    bool fetches;    /* it may yet get the parts */
    reused_id_cb *done;
    void *arg;
};

int reused_id_refuse(const char *xid, struct error *error)
{
    return error_set(
        error, CHXA_E_WRITE_ID_REUSED,
        "an INSERT with this query id was committed before (transaction %s). Rows were "
        "dropped or deleted since, but some of its rows may be left in its table, its "
        "views' tables or other shards. So this is neither a retry nor a new run, and "
        "nothing of it was inserted. To store it, give it another query id",
        xid);
}

int reused_id_wait(const char *cause, struct error *error)
{
    return error_set(error, CHXA_E_BUSY,
                     "rows with this name, query id or token were committed before, and chxad "
                     "cannot tell yet whether they are still there: try again. %s",
                     cause);
}

enum reused_id_verdict reused_id_sum(const bool seen[REUSED_N_VERDICTS])
{
    if (seen[REUSED_UNSEEN])
        return REUSED_UNSEEN;
    if (seen[REUSED_SPLIT] || (seen[REUSED_NEW] && seen[REUSED_RETRY]))
        return REUSED_SPLIT;
    if (seen[REUSED_UNSTAGED])
        return REUSED_UNSTAGED;
    return seen[REUSED_RETRY] ? REUSED_RETRY : REUSED_NEW;
}

static const struct filled *current(const struct judging *judging)
{
    return &judging->tables.filled[judging->tables.at];
}

static bool is_load(const struct judging *judging)
{
    return judging->tables.record.attached != NULL;
}

static enum reused_id_verdict verdict_on_tables(const struct judging *judging)
{
    const bool *seen = judging->seen;
    if (!is_load(judging) || seen[REUSED_UNSEEN] || !(seen[REUSED_NEW] || seen[REUSED_UNSTAGED]))
        return reused_id_sum(seen);
    return seen[REUSED_NEW] ? REUSED_NEW : REUSED_UNSTAGED;
}

static void judging_end(struct judging *judging, int code, struct error *error)
{
    judging->done(judging->arg, code, error, verdict_on_tables(judging));
    filled_tables_clear(&judging->tables);
    json_decref(judging->parts);
    free(judging);
}

static void judging_wait(struct judging *judging, const char *cause)
{
    struct error error = {0};
    judging_end(judging, reused_id_wait(cause, &error), &error);
    error_clear(&error);
}

static void judge_next_table(struct judging *judging);

static void table_judged(struct judging *judging, enum reused_id_verdict verdict)
{
    judging->seen[verdict] = true;
    judging->tables.at++;
    if (verdict == REUSED_UNSEEN)
        judging_end(judging, 0, NULL);
    else
        judge_next_table(judging);
}

/* otherwise: the verdict if the server is too old for the question, or refuses it for a load. */
static bool has_failed(struct judging *judging, int code, const struct error *error,
                       enum reused_id_verdict otherwise)
{
    if (code == CHXA_E_CLICKHOUSE_REJECTED &&
        (!judging->tables.coord->caps.has_uuid || is_load(judging))) {
        log_warn("cannot look for the rows of an earlier INSERT", "xid=%s error=\"%s\"",
                 judging->tables.record.xid, error_message(error));
        table_judged(judging, otherwise);
    } else if (code) {
        judging_wait(judging, error_message(error));
    }
    return code != 0;
}

/* ---- after a DELETE ---- */

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    if (code)
        judging_wait(arg, error_message(error));
    else if (left == LEFT_SOME)
        table_judged(arg, REUSED_SPLIT);
    else
        table_judged(arg, left == LEFT_ALL ? REUSED_RETRY : REUSED_NEW);
}

/* With now() or a SELECT, an equal INSERT may make other rows. Their absence proves nothing. */
static bool has_same_rows(const struct judging *judging)
{
    const struct txn *txn = txn_find(judging->tables.coord, judging->repeat);
    const struct chxa_target target = {.database = current(judging)->database,
                                       .table = current(judging)->table};
    json_int_t content =
        json_integer_value(json_object_get(filled_tables_noted(&judging->tables), "content"));
    return txn && content && content == commit_note_content(&txn->record, &target);
}

static void compare_rows(struct judging *judging)
{
    const struct filled *filled = current(judging);
    const struct rows_leeway leeway = {
        .is_remade = is_load(judging) && (judging->is_another || judging->is_altered),
        .has_defaults = !has_same_rows(judging),
        .partitions = filled->partitions,
        .n_partitions = filled->n_partitions,
    };
    if (leeway.has_defaults && (!judging->has_same_data || filled->by_view))
        table_judged(judging, REUSED_SPLIT);
    else
        rows_left_find_like(judging->tables.coord, judging->repeat, filled->database, filled->table,
                            &leeway, rows_found, judging);
}

static void rows_counted(void *arg, const struct ch_answer *answer)
{
    struct judging *judging = arg;
    if (has_failed(judging, answer->code, answer->error, REUSED_SPLIT))
        return;
    if (ch_number(answer->rows, 0, 0) == 0)
        table_judged(judging, REUSED_NEW);
    else if (ch_number(answer->rows, 0, 1))
        judging_wait(judging, "A DELETE is running");
    else if (judging->repeat == NULL)
        table_judged(judging, REUSED_UNSTAGED);
    else
        compare_rows(judging);
}

/* Which parts may have some of the rows. */
enum reach {
    REACH_COVERS,    /* those that were merged or mutated from theirs */
    REACH_LATER,     /* also the later ones, which may have copies */
    REACH_PARTITION, /* all in their partitions: a plain table may give a block number again */
    REACH_TABLE,     /* all: another table may have other partitions */
};

/* Appends the condition that the part with this name may have some of the rows. */
static void put_reach(const struct judging *judging, enum reach reach, const char *partition,
                      const char *name, struct buf *sql)
{
    buf_puts(sql, reach == REACH_TABLE ? "(1" : "(0");
    for (size_t i = 0; reach != REACH_TABLE && i < json_array_size(judging->parts); i++) {
        const json_t *part = json_array_get(judging->parts, i), *block = json_array_get(part, 2);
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

/* A row policy may hide rows from us, so it counts as one. */
static void count_rows(struct judging *judging, enum reach reach)
{
    const struct filled *filled = current(judging);
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT count() + (SELECT count() FROM system.row_policies WHERE database = %q"
            " AND table IN (%q, '')), (SELECT count() FROM system.mutations WHERE database = %q"
            " AND table = %q AND NOT is_done AND match(command, " PART_FATE_DELETES ")) FROM %t"
            " WHERE ",
            filled->database, filled->table, filled->database, filled->table, filled->database,
            filled->table);
    put_reach(judging, reach, "_partition_id", "_part", &sql);
    ch_select_tables(judging->tables.coord->client, CH_ROW("nn"), rows_counted, judging, "%b",
                     &sql);
}

/* ---- the parts ---- */

static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct judging *judging = arg;
    if (has_failed(judging, code, error, REUSED_RETRY))
        return;
    bool lacks_parts = fate == FATE_DROPPED || fate == FATE_SPLIT;
    if (fate == FATE_KEPT || (lacks_parts && judging->fetches) ||
        (fate == FATE_UNKNOWN && !judging->is_another))
        table_judged(judging, REUSED_RETRY);
    else if (judging->is_behind)
        judging_wait(judging, "This replica may not have them yet");
    else if (is_load(judging) && judging->is_another)
        count_rows(judging, REACH_TABLE);
    else if (is_load(judging))
        count_rows(judging, lacks_parts ? REACH_PARTITION : REACH_LATER);
    else if (lacks_parts)
        table_judged(judging, fate == FATE_DROPPED ? REUSED_NEW : REUSED_SPLIT);
    else
        count_rows(judging, REACH_COVERS);
}

static void tasks_read(void *arg, const struct ch_answer *answer)
{
    enum { UNREAD, UNREAD_DROPS, FETCHES, DROPS };
    struct judging *judging = arg;
    const json_t *rows = answer->rows;
    if (has_failed(judging, answer->code, answer->error, REUSED_RETRY))
        return;
    judging->is_behind = !judging->is_ours && ch_number(rows, 0, UNREAD);
    judging->fetches = ch_number(rows, 0, FETCHES) != 0;
    if (ch_number(rows, 0, UNREAD_DROPS) || ch_number(rows, 0, DROPS))
        judging_wait(judging, "This replica has yet to drop a partition");
    else
        part_fate_find(judging->tables.coord->client, &judging->question, fate_found, judging);
}

/* A task goes from the log to the queue, and then to the parts. So we read them in this order.
 * system.zookeeper may not show the log of an auxiliary ZooKeeper. */
static void read_tasks(struct judging *judging, const char *path)
{
    const struct filled *filled = current(judging);
    struct buf sql = {0};
    sql_put(&sql,
            "WITH (SELECT (count(), countIf(match(value, '\\n(drop|REPLACE_RANGE)\\n')))"
            " FROM system.zookeeper WHERE path = concat(unhex(%q), '/log')"
            " AND toUInt64OrZero(substring(name, 5)) >= (SELECT max(log_pointer)"
            " FROM system.replicas WHERE database = %q AND table = %q)) AS unread"
            " SELECT unread.1 + (SELECT countIf(log_max_index >= greatest(log_pointer, 1))"
            " FROM system.replicas WHERE database = %q AND table = %q), unread.2, countIf(type IN "
            "('GET_PART', 'ATTACH_PART', 'MERGE_PARTS') AND ",
            path, filled->database, filled->table, filled->database, filled->table);
    put_reach(judging, REACH_COVERS, "splitByChar('_', new_part_name)[1]", "new_part_name", &sql);
    sql_put(&sql,
            "), countIf(type IN ('DROP_RANGE', 'REPLACE_RANGE')) FROM system.replication_queue"
            " WHERE database = %q AND table = %q",
            filled->database, filled->table);
    ch_select_tables(judging->tables.coord->client, CH_ROW("nnnn"), tasks_read, judging, "%b",
                     &sql);
}

/* Without a list of the parts, any part of their partitions may have the rows. */
static void ask_about_parts(struct judging *judging, const struct table_window *window)
{
    const struct filled *filled = current(judging);
    const json_t *noted = filled_tables_noted(&judging->tables);
    json_t *listed = json_object_get(noted, "parts");
    json_decref(judging->parts);
    judging->parts = listed ? json_incref(listed) : json_array();
    for (size_t i = 0; listed == NULL && i < filled->n_partitions; i++)
        json_array_append_new(judging->parts, json_pack("[s, s]", filled->partitions[i], ""));
    judging->question = (struct fate_question){
        .database = filled->database,
        .table = filled->table,
        .parts = judging->parts,
        .blocks = json_object_get(noted, "blocks"),
        .since_s = listed ? (uint64_t)judging->tables.record.created_ms / 1000 : 0,
        .has_marks = *window->path != '\0',
        .may_cancel = uncombined_engine_cancels(window->engine),
    };
    judging->is_behind = judging->fetches = false;
    if (*window->path)
        read_tasks(judging, window->path);
    else
        part_fate_find(judging->tables.coord->client, &judging->question, fate_found, judging);
}

/* At another node, a table of that name may be that of another shard. */
static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct judging *judging = arg;
    if (has_failed(judging, code, error, REUSED_RETRY))
        return;
    const json_t *noted = filled_tables_noted(&judging->tables);
    const char *identity = member_text(noted, "identity");
    bool is_replica =
        *window->path &&
        (noted ? strcmp(window->path, member_text(noted, "path")) == 0 : judging->has_copy);
    judging->is_another = judging->is_ours && judging->tables.coord->caps.has_uuid && *identity &&
                          window->identity && strcmp(identity, window->identity) != 0;
    if (!judging->is_ours && !is_replica)
        table_judged(judging, REUSED_UNSEEN);
    else if (window->engine && judging->is_another && !is_replica && is_load(judging))
        count_rows(judging, REACH_TABLE);
    else if (window->engine == NULL || (judging->is_another && !is_replica))
        table_judged(judging, REUSED_NEW);
    else
        ask_about_parts(judging, window);
}

/* ---- a load's TTL ---- */

/* The parts knew when they expire, but only under the TTL that the table had then. */
static bool may_have_expired(const json_t *noted, const json_t *schema)
{
    const char *ttl = member_text(schema, "ttl");
    return strcmp(ttl, member_text(noted, "ttl")) != 0 ||
           (*ttl && member_number(noted, "expires_s") <= clock_wall_ms() / 1000);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct judging *judging = arg;
    const json_t *noted = filled_tables_noted(&judging->tables);
    json_t *schema = code ? NULL : json_loads(table->schema, 0, NULL);
    judging->is_altered = member_number(noted, "columns") != commit_note_columns(schema);
    if (code && chxa_error_retryable(code))
        judging_wait(judging, error_message(error));
    else if (code == 0 && may_have_expired(noted, schema))
        table_judged(judging, REUSED_RETRY);
    else
        filled_tables_load(&judging->tables, window_read);
    json_decref(schema);
}

static void judge_next_table(struct judging *judging)
{
    struct coord *coord = judging->tables.coord;
    if (judging->tables.at == judging->tables.n_filled)
        judging_end(judging, 0, NULL);
    else if (is_load(judging))
        table_cache_load(coord->tables, &coord->caps, TABLE_KNOWN, current(judging)->database,
                         current(judging)->table, NULL, table_loaded, judging);
    else
        filled_tables_load(&judging->tables, window_read);
}

/* The client knows that it has sent the same bytes. But a query may make other values of them, a shard
 * may get other rows, and some of the writes may not have been staged again. */
static bool has_same_data(struct coord *coord, const struct reused_id_question *question)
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

void reused_id_judge_here(struct coord *coord, const struct reused_id_question *question,
                          reused_id_cb *done, void *arg)
{
    const struct chxa_record *record = question->record;
    json_t *copy = chxa_copy_read(record);
    json_t *note = question->note && record->attached == NULL ? json_incref(question->note)
                                                              : commit_note_read(record);
    struct judging *judging = mem_alloc(sizeof *judging);
    *judging = (struct judging){
        .tables = {.coord = coord, .note = note},
        .repeat = question->repeat,
        .has_same_data = has_same_data(coord, question),
        .is_ours = strcmp(record->owner, coord->config->node) == 0 && record->picked == NULL,
        .has_copy = strcmp(member_text(copy, "node"), coord->config->node) == 0,
        .done = done,
        .arg = arg,
    };
    filled_tables_list(&judging->tables, record);
    if (is_load(judging))
        filled_tables_narrow(&judging->tables);
    bool has_oddity = record->heuristic || record->converted_to;
    judging->seen[REUSED_RETRY] = has_oddity || judging->tables.n_filled == 0;
    json_decref(copy);
    if (has_oddity)
        judging_end(judging, 0, NULL);
    else
        judge_next_table(judging);
}

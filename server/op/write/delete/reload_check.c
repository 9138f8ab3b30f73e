/* SPDX-License-Identifier: Apache-2.0
 *
 * See reload_check.h.
 */
#include "op/write/delete/reload_check.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/txn.h"
#include "op/write/batch.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "staging/delete/staging_delete.h"
#include "tables/delete/table_backlog.h"

#include <stdlib.h>
#include <string.h>

#define WAY_OUT                                                                                    \
    "If the source is meant to have no such rows, give allow_empty; in SQL, give the statement "   \
    "that removes them SETTINGS chxa_allow_empty = 1"

struct check {
    uv_work_t work;
    struct coord *coord;
    struct buf sql; /* each of its rows is a table and a partition, or "" for a DELETE */
    /* Copies of the DELETEs that must match no row, because the transaction may change meanwhile. */
    struct chxa_record deletes;
    json_t *tables; /* for each of these, [database, table] in which to look */
    size_t at;      /* the one whose replica is to catch up */
    struct ch_table table;
    struct table_backlog backlog;
    unsigned pauses;
    uv_timer_t timer;
    char *lagging; /* a table whose replica has not; or NULL */
    struct error error;
    access_cb *done;
    void *arg;
};

/* True if a client has sent the entry, and it still counts. */
static bool is_clients(const struct chxa_record *record, const struct chxa_write *entry)
{
    return !entry->dropped && entry->view == nullptr && !chxa_is_share(record, entry->write_id);
}

/* True if the entry removes rows from a table that no write allows to be left empty. */
static bool is_guarded(const struct chxa_record *record, const struct chxa_write *entry)
{
    if (!(entry->overwrite || entry->condition) || !is_clients(record, entry))
        return false;
    for (const struct chxa_write *other = record->writes; other < record->writes + record->n_writes;
         other++)
        if (other->allow_empty && !other->dropped && target_equal(&other->target, &entry->target))
            return false;
    return true;
}

/* ---- overwrites ---- */

/* Returns a condition on `p` for the partitions that must have no old rows; NULL if there is none. */
static char *condition_for(const char *overwrite, json_t *filled, bool every_partition)
{
    bool is_all = strcmp(overwrite, OVERWRITE_ALL) == 0;
    json_t *ids = is_all ? json_incref(filled) : mem_made(json_object());
    if (!is_all) {
        overwrite_ids_add(ids, overwrite);
        for (void *at = json_object_iter(filled); at; at = json_object_iter_next(filled, at))
            json_object_del(ids, json_object_iter_key(at));
    }
    char *list = overwrite_ids_text(ids), *condition = NULL;
    if (is_all ? every_partition || *list == '\0' : *list != '\0') {
        struct buf sql = {0};
        sql_put(&sql, "%shas(splitByChar(',', %q), p)", is_all ? "NOT " : "", list);
        condition = mem_strdup(buf_str(&sql));
        buf_clear(&sql);
    }
    free(list);
    json_decref(ids);
    return condition;
}

/* Appends a SELECT for the table's name, and one of its partitions with rows that meets the
 * condition. A replica that lags has some of its rows only in its queue. */
static void put_select(struct buf *sql, const struct chxa_write *entry, const char *condition)
{
    const char *database = entry->target.database, *table = entry->target.table;
    if (entry->sent.n == 0 && entry->target.n_roots == 0)
        return;
    sql_put(sql, "%sSELECT concat(%q, '.', %q), p FROM (", sql->len ? " UNION ALL " : "", database,
            table);
    if (entry->sent.n)
        sql_put(sql, "SELECT _partition_id AS p FROM %t", database, table);
    else
        sql_put(sql,
                "SELECT partition_id AS p FROM system.parts WHERE database = %q AND table = %q AND"
                " active AND rows > 0 UNION ALL SELECT splitByChar('_', new_part_name)[1] AS p FROM"
                " system.replication_queue WHERE database = %q AND table = %q AND type IN"
                " ('GET_PART', 'ATTACH_PART')",
                database, table, database, table);
    sql_put(sql, ") WHERE %s AND substring(p, 1, 6) != 'patch-' LIMIT 1", condition);
}

/* Appends the SELECTs for the overwrite that begins with this entry. Those of its views follow it. */
static void put_selects(struct buf *sql, const struct chxa_record *record,
                        const struct chxa_write *first, bool every_partition)
{
    const struct chxa_write *end = first;
    json_t *filled = mem_made(json_object());
    for (; end < record->writes + record->n_writes && strcmp(end->write_id, first->write_id) == 0;
         end++)
        if (end->overwrite)
            overwrite_add_filled(filled, record, &end->target);
    char *condition = condition_for(first->overwrite, filled, every_partition);
    for (const struct chxa_write *entry = first; condition && entry < end; entry++)
        if (entry->overwrite)
            put_select(sql, entry, condition);
    free(condition);
    json_decref(filled);
}

/* ---- DELETEs ---- */

/* Returns the set of the tables that get rows, as "database.table". */
static json_t *find_filled(const struct chxa_record *record)
{
    json_t *filled = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        const struct chxa_shares shares = chxa_shares_of(record, entry);
        if (entry->rows)
            delete_add_table(filled, &entry->target);
        for (const struct chxa_share *share = shares.items; share < shares.items + shares.n;
             share++) {
            if (share->table && (share->rows || share->parts))
                json_object_set_new(filled, share->table, json_true());
            json_object_update(filled, share->views);
        }
    }
    return filled;
}

static bool only_deletes(const struct chxa_record *record, const struct chxa_write *entry,
                         const json_t *filled)
{
    return entry->condition && is_guarded(record, entry) && !delete_names_table(filled, entry);
}

/* Keeps a copy of the DELETE. The condition of one on shards is in this node's share. Without such a
 * share, the copy has no condition, and any row counts as a match. */
static void add_delete(struct check *check, const struct chxa_record *record,
                       const struct chxa_write *entry)
{
    struct chxa_record *deletes = &check->deletes;
    struct chxa_write copy = {0};
    for (size_t i = 0; copy.condition == nullptr && i < record->n_writes; i++) {
        const struct chxa_write *holder = &record->writes[i];
        if (holder->condition && holder->target.n_roots &&
            strcmp(holder->condition, entry->condition) == 0) {
            copy.condition = mem_strdup(holder->condition);
            copy.condition_number = holder->condition_number;
            copy.target = (struct chxa_target){.database = mem_strdup(holder->target.database),
                                               .table = mem_strdup(holder->target.table),
                                               .roots = mem_array(1, sizeof(char *)),
                                               .n_roots = 1};
            copy.target.roots[0] = mem_strdup(holder->target.roots[0]);
        }
    }
    deletes->writes = mem_grow(deletes->writes, deletes->n_writes, sizeof copy);
    deletes->writes[deletes->n_writes++] = copy;
    json_array_append_new(check->tables,
                          json_pack("[s, s]", entry->target.database, entry->target.table));
}

/* If a source may have failed, adds the DELETEs of all tables that get no rows. The tables of its
 * views may be among them. */
static void add_deletes(struct check *check, const struct chxa_record *record,
                        struct reload_question question)
{
    json_t *filled = find_filled(record);
    bool has_failed = question.every_table || (question.inserts && json_object_size(filled) == 0);
    for (size_t i = 0; !has_failed && i < record->n_writes; i++)
        has_failed =
            record->writes[i].needs_rows && only_deletes(record, &record->writes[i], filled);
    for (size_t i = 0; has_failed && i < record->n_writes; i++)
        if (only_deletes(record, &record->writes[i], filled))
            add_delete(check, record, &record->writes[i]);
    json_decref(filled);
}

/* Appends a SELECT that has a row if a policy may hide rows of the table from the node's account. One for
 * other users can hide the whole table. */
static void put_unseen(struct buf *sql, const struct chxa_target *table)
{
    sql_put(sql,
            " UNION ALL WITH arrayPushBack(enabledRoles(), currentUser()) AS us"
            " SELECT 1 FROM system.row_policies WHERE database = %q AND table IN (%q, '')"
            " AND (hasAny(apply_to_list, us) OR (apply_to_all AND NOT hasAny(apply_to_except, us))"
            " OR (SELECT count() FROM (SELECT 1 FROM %t LIMIT 1)) = 0)",
            table->database, table->table, table->database, table->table);
}

/* Appends a SELECT for each DELETE, which has a row if that may match any. Worker thread. */
static void put_deletes(uv_work_t *work)
{
    struct check *check = work->data;
    struct joined_delete joined = {0};
    for (size_t i = 0; check->error.code == 0 && i < check->deletes.n_writes; i++) {
        struct chxa_write *entry = &check->deletes.writes[i];
        const struct chxa_record one = {.xid = check->deletes.xid, .writes = entry, .n_writes = 1};
        const char *database = member_at(json_array_get(check->tables, i), 0);
        const char *table = member_at(json_array_get(check->tables, i), 1);
        staged_delete_join(&one, &entry->target, &joined, &check->error);
        sql_put(&check->sql,
                "%sSELECT concat(%q, '.', %q), '' FROM (SELECT 1 FROM %t WHERE 1 AND (%s) LIMIT 1",
                check->sql.len ? " UNION ALL " : "", database, table, database, table,
                entry->condition ? buf_str(&joined.condition) : "1");
        if (entry->condition)
            put_unseen(&check->sql, &entry->target);
        buf_puts(&check->sql, ") LIMIT 1");
    }
    joined_delete_clear(&joined);
}

/* ---- the check ---- */

static void release(uv_handle_t *timer)
{
    struct check *check = timer->data;
    ch_table_clear(&check->table);
    free(check->lagging);
    buf_clear(&check->sql);
    chxa_record_clear(&check->deletes);
    json_decref(check->tables);
    error_clear(&check->error);
    free(check);
}

static void finish(struct check *check)
{
    check->done(check->arg, check->error.code, &check->error);
    uv_close((uv_handle_t *)&check->timer, release);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    struct error *error = &check->error;
    int code =
        answer->code == CHXA_E_CLICKHOUSE_UNKNOWN ? CHXA_E_CLICKHOUSE_UNAVAILABLE : answer->code;
    if (answer->ch_code && check->deletes.n_writes) { /* its text may quote a row */
        log_warn("cannot test a DELETE", "xid=%s error=\"%.2000s\"", check->deletes.xid,
                 error_message(answer->error));
        error_set(error, code,
                  "cannot tell whether a DELETE matches rows of a table that gets none: ClickHouse "
                  "answers with code %d, and the node's log has its message. " WAY_OUT,
                  answer->ch_code);
    } else if (code) {
        error_set(error, code,
                  "cannot tell whether a reload without rows removes any: %s. " WAY_OUT,
                  error_message(answer->error));
    } else if (ch_row_count(answer->rows) && *ch_text(answer->rows, 0, 1)) {
        error_set(
            error, CHXA_E_EMPTY_RELOAD,
            "the commit would empty partition %s of %s, which has rows and gets none. " WAY_OUT,
            ch_text(answer->rows, 0, 1), ch_text(answer->rows, 0, 0));
    } else if (ch_row_count(answer->rows)) {
        error_set(error, CHXA_E_EMPTY_RELOAD,
                  "the commit would only delete from %s, which gets no rows. " WAY_OUT,
                  ch_text(answer->rows, 0, 0));
    } else if (check->lagging) {
        error_set(error, CHXA_E_BUSY,
                  "%s gets no rows, and its replica here has not fetched all that the DELETE may "
                  "match: see system.replication_queue, and try again. " WAY_OUT,
                  check->lagging);
    }
    finish(check);
}

static void ask(uv_work_t *work, int)
{
    struct check *check = work->data;
    const struct ch_params *params = &check->coord->caps.delete_params;
    if (check->error.code || check->sql.len == 0) {
        finish(check);
        return;
    }
    char *sql = sql_text("SELECT * FROM (%b)", &check->sql);
    const struct ch_statement statement = {
        .sql = sql, .params = params->items, .n_params = params->n, .shape = CH_JSON_ROWS("tt")};
    ch_query(check->coord->client, &statement, answered, check);
    free(sql);
}

/* ---- a replica first fetches the rows that a DELETE may match ---- */

static void catch_up(struct check *check);
static void ask_backlog(uv_timer_t *timer);

static void backlog_known(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    if (answer->code) {
        answered(check, answer);
        return;
    }
    table_backlog_take(&check->backlog, answer->rows);
    if (check->backlog.lags && ++check->pauses < BACKLOG_TRIES_MAX && !check->coord->stopping) {
        uv_timer_start(&check->timer, ask_backlog, BACKLOG_PAUSE_MS, 0);
        return;
    }
    if (check->backlog.lags)
        check->lagging = mem_printf("%s.%s", check->table.database, check->table.table);
    catch_up(check);
}

static void ask_backlog(uv_timer_t *timer)
{
    struct check *check = timer->data;
    table_backlog_ask(check->coord->client, &check->coord->caps, &check->table, &check->backlog,
                      backlog_known, check);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct check *check = arg;
    if (code) {
        error_move(&check->error, error);
        finish(check);
    } else if (table->replicated) {
        ch_table_clear(&check->table);
        ch_table_copy(table, &check->table);
        check->backlog = (struct table_backlog){.is_rough = true};
        ask_backlog(&check->timer);
    } else {
        catch_up(check);
    }
}

static void catch_up(struct check *check)
{
    struct coord *coord = check->coord;
    while (check->at < check->deletes.n_writes && check->lagging == nullptr) {
        const struct chxa_target *table = &check->deletes.writes[check->at++].target;
        if (table->n_roots) {
            table_cache_load(coord->tables, &coord->caps, TABLE_KNOWN, table->database,
                             table->table, nullptr, table_loaded, check);
            return;
        }
    }
    uv_queue_work(coord->loop, &check->work, put_deletes, ask);
}

/* ---- the start ---- */

static void plan(struct check *check, struct txn *txn, struct reload_question question)
{
    const struct chxa_record *record = &txn->record;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->needs_rows && entry->overwrite &&
            strcmp(entry->overwrite, OVERWRITE_WRITTEN) != 0 && is_guarded(record, entry))
            put_selects(&check->sql, record, entry, question.every_partition);
    }
    add_deletes(check, record, question);
    if ((check->sql.len || check->deletes.n_writes) && batch_count(txn)) {
        batch_end(txn);
        error_set(&check->error, CHXA_E_BUSY, "batched writes are being staged: try again");
    } else {
        delete_check_views(record, &check->error);
    }
}

void reload_check(struct coord *coord, const char *xid, struct reload_question question,
                  access_cb *done, void *arg)
{
    struct txn *txn = txn_find(coord, xid);
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){.work.data = check,
                            .coord = coord,
                            .deletes.xid = mem_strdup(xid),
                            .tables = mem_made(json_array()),
                            .done = done,
                            .arg = arg};
    uv_timer_init(coord->loop, &check->timer);
    check->timer.data = check;
    if (txn)
        plan(check, txn, question);
    else
        error_set(&check->error, CHXA_E_NOT_READY, "the node has not taken up %s yet: try again",
                  xid);
    if (check->error.code == 0 && check->deletes.n_writes)
        catch_up(check);
    else
        ask(&check->work, 0);
}

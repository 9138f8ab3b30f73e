/* SPDX-License-Identifier: Apache-2.0
 *
 * See reload_check.h.
 */
#include "op/write/delete/reload_check.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/shards/peers.h"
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

constexpr uint64_t MEMBER_WAIT_MS = 60'000;

/* A *look* says which old rows must not be there: [the name for messages, partitions]. Those are ids with
 * commas between them, after ALL_BUT if all others are meant; "" for the rows that a DELETE matches. */
enum { LOOK_NAME, LOOK_PARTITIONS };
#define ALL_BUT "!"

struct check {
    uv_work_t work;
    struct coord *coord;
    json_t *overwrites; /* [name, partitions, database, table] for each look at partitions here */
    /* Copies of the DELETEs that must match no row, because the transaction may change meanwhile. */
    struct chxa_record deletes;
    json_t *names;   /* one for each of these */
    struct buf sql;  /* their SELECTs */
    json_t *members; /* {node: {share id: look}} */
    char *token;     /* in the xids of their branches */
    size_t n_asked;  /* of these, that have not answered */
    bool reads_rows; /* system.parts has listed some, which a lightweight DELETE may have removed */
    json_t *tables;  /* {name: [database, table]} whose replicas have yet to catch up */
    struct ch_table table;
    struct table_backlog backlog;
    bool may_wait; /* for a replica. A first look does not, so that a refusal comes at once */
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

/* ---- where to look ---- */

static void add_delete(struct check *check, const struct chxa_write *entry, const char *name)
{
    struct chxa_record *deletes = &check->deletes;
    const struct chxa_write copy = {.condition = mem_strdup(entry->condition),
                                    .condition_number = entry->condition_number,
                                    .target = {.database = mem_strdup(entry->target.database),
                                               .table = mem_strdup(entry->target.table),
                                               .roots = mem_array(1, sizeof(char *)),
                                               .n_roots = 1}};
    copy.target.roots[0] = mem_strdup(entry->target.roots[0]);
    deletes->writes = mem_grow(deletes->writes, deletes->n_writes, sizeof copy);
    deletes->writes[deletes->n_writes++] = copy;
    json_array_append_new(check->names, json_string(name));
}

/* Adds the tables of this server from which the write removes rows. An overwrite may have those of views. */
static void look_here(struct check *check, const struct chxa_record *record, const char *write_id,
                      const json_t *look)
{
    const char *partitions = member_at(look, LOOK_PARTITIONS);
    for (const struct chxa_write *entry = record->writes; entry < record->writes + record->n_writes;
         entry++) {
        const struct chxa_target *table = &entry->target;
        if (table->n_roots == 0 || !(*partitions ? entry->overwrite : entry->condition) ||
            strcmp(entry->write_id, write_id) != 0)
            continue;
        char *own = mem_printf("%s.%s", table->database, table->table);
        const char *name = entry->view ? own : member_at(look, LOOK_NAME);
        if (*partitions)
            json_array_append_new(check->overwrites, json_pack("[s, s, s, s]", name, partitions,
                                                               table->database, table->table));
        else
            add_delete(check, entry, name);
        json_object_set_new(check->tables, own, json_pack("[s, s]", table->database, table->table));
        free(own);
    }
}

/* Adds a client's write. Each shard's member looks for itself, because a Distributed table may ask a
 * replica that lags. */
static void add_look(struct check *check, const struct chxa_record *record,
                     const struct chxa_write *entry, const char *partitions)
{
    json_t *look = mem_made(json_pack(
        "[o, s]", json_sprintf("%s.%s", entry->target.database, entry->target.table), partitions));
    look_here(check, record, entry->write_id, look);
    for (const struct chxa_share *share = entry->sent.items;
         share < entry->sent.items + entry->sent.n; share++) {
        if (!share->overwrites && !share->deletes)
            continue;
        if (strcmp(share->node, record->owner) == 0)
            look_here(check, record, share->id, look);
        else
            json_object_set(member_object(check->members, share->node), share->id, look);
    }
    json_decref(look);
}

/* Returns the partitions that must have no old rows, as a look has them; NULL if there is none. */
static char *unfilled(const char *overwrite, json_t *filled, bool every_partition)
{
    bool is_all = strcmp(overwrite, OVERWRITE_ALL) == 0;
    json_t *ids = is_all ? json_incref(filled) : mem_made(json_object());
    if (!is_all) {
        overwrite_ids_add(ids, overwrite);
        for (void *at = json_object_iter(filled); at; at = json_object_iter_next(filled, at))
            json_object_del(ids, json_object_iter_key(at));
    }
    char *list = overwrite_ids_text(ids), *partitions = nullptr;
    if (is_all ? every_partition || *list == '\0' : *list != '\0')
        partitions = mem_printf("%s%s", is_all ? ALL_BUT : "", list);
    free(list);
    json_decref(ids);
    return partitions;
}

/* Adds the overwrite that begins with this entry. Those of its views follow it. */
static void add_overwrite(struct check *check, const struct chxa_record *record,
                          const struct chxa_write *first, bool every_partition)
{
    json_t *filled = mem_made(json_object());
    for (const struct chxa_write *entry = first;
         entry < record->writes + record->n_writes && strcmp(entry->write_id, first->write_id) == 0;
         entry++)
        if (entry->overwrite)
            overwrite_add_filled(filled, record, &entry->target);
    char *partitions = unfilled(first->overwrite, filled, every_partition);
    if (partitions)
        add_look(check, record, first, partitions);
    free(partitions);
    json_decref(filled);
}

/* Adds the tables to which the entry gives rows to a set of "database.table". */
static void add_filled(json_t *filled, const struct chxa_record *record,
                       const struct chxa_write *entry)
{
    const struct chxa_shares shares = chxa_shares_of(record, entry);
    if (entry->rows || entry->merged) /* a merge may have left none */
        delete_add_table(filled, &entry->target);
    for (const struct chxa_share *share = shares.items; share < shares.items + shares.n; share++) {
        if (share->table && (share->rows || share->parts))
            json_object_set_new(filled, share->table, json_true());
        json_object_update(filled, share->views);
    }
}

static bool only_deletes(const struct chxa_record *record, const struct chxa_write *entry,
                         const json_t *filled)
{
    return entry->condition && is_guarded(record, entry) && !delete_names_table(filled, entry);
}

/* If a source may have failed, adds the DELETEs of all tables that get no rows. The tables of its
 * views may be among them. */
static void add_deletes(struct check *check, const struct chxa_record *record,
                        struct reload_question question)
{
    json_t *filled = mem_made(json_object());
    bool *is_empty = mem_array(record->n_writes, sizeof *is_empty);
    bool has_failed = question.every_table;
    for (size_t i = record->n_writes; i-- > 0;) { /* earlier rows do not replace a reload's */
        add_filled(filled, record, &record->writes[i]);
        is_empty[i] =
            record->writes[i].needs_rows && only_deletes(record, &record->writes[i], filled);
        has_failed |= is_empty[i];
    }
    has_failed |= question.inserts && json_object_size(filled) == 0;
    for (size_t i = 0; has_failed && i < record->n_writes; i++)
        if (is_empty[i] || only_deletes(record, &record->writes[i], filled))
            add_look(check, record, &record->writes[i], "");
    free(is_empty);
    json_decref(filled);
}

static void plan(struct check *check, const struct chxa_record *record,
                 struct reload_question question)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->needs_rows && entry->overwrite &&
            strcmp(entry->overwrite, OVERWRITE_WRITTEN) != 0 && is_guarded(record, entry))
            add_overwrite(check, record, entry, question.every_partition);
    }
    add_deletes(check, record, question);
}

/* ---- the query: each of its rows is a name and a partition, or "" for a DELETE ---- */

/* Appends a SELECT that has a row if a policy may hide rows of the table from the node's account. One for
 * other users can hide the whole table. */
static void put_unseen(struct buf *sql, const char *database, const char *table)
{
    sql_put(sql,
            "WITH arrayPushBack(enabledRoles(), currentUser()) AS us"
            " SELECT 1 FROM system.row_policies WHERE database = %q AND table IN (%q, '')"
            " AND (hasAny(apply_to_list, us) OR (apply_to_all AND NOT hasAny(apply_to_except, us))"
            " OR (SELECT count() FROM (SELECT 1 FROM %t LIMIT 1)) = 0)",
            database, table, database, table);
}

/* Appends a SELECT for one of the look's partitions that has rows. A replica that lags has some of its
 * rows only in its queue. */
static void put_overwrite(struct buf *sql, const json_t *look, bool reads_rows)
{
    const char *ids = member_at(look, LOOK_PARTITIONS);
    const char *database = member_at(look, 2), *table = member_at(look, 3);
    bool is_all = *ids == *ALL_BUT;
    sql_put(sql,
            "%sSELECT %q, p FROM (SELECT splitByChar('_', new_part_name)[1] AS p FROM"
            " system.replication_queue WHERE database = %q AND table = %q AND type IN"
            " ('GET_PART', 'ATTACH_PART') UNION ALL SELECT partition_id AS p FROM system.parts"
            " WHERE database = %q AND table = %q AND active AND rows > 0",
            sql->len ? " UNION ALL " : "", member_at(look, LOOK_NAME), database, table, database,
            table);
    if (reads_rows) {
        buf_puts(sql, " AND (NOT has_lightweight_delete OR (SELECT count() FROM (");
        put_unseen(sql, database, table);
        sql_put(sql, ")) > 0) UNION ALL SELECT _partition_id AS p FROM %t", database, table);
    }
    sql_put(sql,
            ") WHERE %shas(splitByChar(',', %q), p) AND substring(p, 1, 6) != 'patch-' LIMIT 1",
            is_all ? "NOT " : "", is_all ? ids + 1 : ids);
}

/* Appends a SELECT for each DELETE, which has a row if that may match any. Worker thread. */
static void put_deletes(uv_work_t *work)
{
    struct check *check = work->data;
    struct joined_delete joined = {0};
    for (size_t i = 0; check->error.code == 0 && i < check->deletes.n_writes; i++) {
        struct chxa_write *entry = &check->deletes.writes[i];
        const struct chxa_record one = {.xid = check->deletes.xid, .writes = entry, .n_writes = 1};
        const char *database = entry->target.database, *table = entry->target.table;
        staged_delete_join(&one, &entry->target, &joined, &check->error);
        sql_put(&check->sql,
                "%sSELECT %q, '' FROM (SELECT 1 FROM %t WHERE 1 AND (%s) LIMIT 1 UNION ALL ",
                check->sql.len ? " UNION ALL " : "", member_at(check->names, i), database, table,
                buf_str(&joined.condition));
        put_unseen(&check->sql, database, table);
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
    json_decref(check->overwrites);
    json_decref(check->names);
    json_decref(check->members);
    json_decref(check->tables);
    free(check->token);
    error_clear(&check->error);
    free(check);
}

static void finish(struct check *check)
{
    check->done(check->arg, check->error.code, &check->error);
    uv_close((uv_handle_t *)&check->timer, release);
}

/* A branch that is gone can never commit, and its own prepare or check says why. */
static void member_answered(void *arg, const struct peer_answer *answer)
{
    struct check *check = arg;
    if (answer->code == CHXA_E_EMPTY_RELOAD ||
        (answer->code && answer->code != CHXA_E_TXN_NOT_FOUND && check->error.code == 0))
        error_set(&check->error, answer->code, "%s", error_message(answer->error));
    if (--check->n_asked == 0)
        finish(check);
}

static void ask_members(struct check *check)
{
    const char *node = nullptr;
    json_t *looks = nullptr;
    if (check->error.code || json_object_size(check->members) == 0) {
        finish(check);
        return;
    }
    json_object_foreach (check->members, node, looks) {
        char *xid = chxa_branch_xid(check->token, node);
        char *path = mem_printf("/v1/branches/%s/reload", xid);
        json_t *body = mem_made(json_pack("{s:O}", "writes", looks));
        const struct peer_request request = {.node = node,
                                             .method = "POST",
                                             .path = path,
                                             .body = body,
                                             .timeout_ms = MEMBER_WAIT_MS};
        check->n_asked++;
        peers_ask(check->coord->peers, &request, member_answered, check);
        json_decref(body);
        free(path);
        free(xid);
    }
}

static void ask(uv_work_t *work, int);
static void catch_up(struct check *check);

/* Starts over with the table whose replica lags. */
static void look_again(struct check *check)
{
    json_object_set_new(check->tables, check->lagging,
                        json_pack("[s, s]", check->table.database, check->table.table));
    free(check->lagging);
    check->lagging = nullptr;
    check->may_wait = true;
    check->reads_rows = false;
    buf_clear(&check->sql);
    catch_up(check);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    struct error *error = &check->error;
    if (answer->code && check->reads_rows) { /* the first answer stands */
        finish(check);
        return;
    }
    error_clear(error);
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
        if (!check->reads_rows) {
            check->reads_rows = true;
            ask(&check->work, 0);
            return;
        }
    } else if (ch_row_count(answer->rows)) {
        error_set(error, CHXA_E_EMPTY_RELOAD,
                  "the commit would only delete from %s, which gets no rows. " WAY_OUT,
                  ch_text(answer->rows, 0, 0));
    } else if (check->lagging && !check->may_wait) {
        look_again(check);
        return;
    } else if (check->lagging) {
        error_set(error, CHXA_E_BUSY,
                  "%s gets no rows, and its replica here has not fetched all that the reload may "
                  "remove: see system.replication_queue, and try again. " WAY_OUT,
                  check->lagging);
    }
    ask_members(check);
}

static void ask(uv_work_t *work, int)
{
    struct check *check = work->data;
    const struct ch_params *params = &check->coord->caps.delete_params;
    if (check->error.code && !check->reads_rows) {
        finish(check);
        return;
    }
    struct buf selects = {0};
    buf_puts(&selects, buf_str(&check->sql));
    for (size_t i = 0; i < json_array_size(check->overwrites); i++)
        put_overwrite(&selects, json_array_get(check->overwrites, i), check->reads_rows);
    char *sql = sql_text("SELECT * FROM (%b)", &selects);
    buf_clear(&selects);
    const struct ch_statement statement = {
        .sql = sql, .params = params->items, .n_params = params->n, .shape = CH_JSON_ROWS("tt")};
    ch_query(check->coord->client, &statement, answered, check);
    free(sql);
}

/* ---- a replica first fetches the rows that the reload may remove ---- */

static void ask_backlog(uv_timer_t *timer);

static void backlog_known(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    if (answer->code) {
        answered(check, answer);
        return;
    }
    table_backlog_take(&check->backlog, answer->rows);
    if (check->backlog.lags && check->may_wait && ++check->pauses < BACKLOG_TRIES_MAX &&
        !check->coord->stopping) {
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
    void *next = json_object_iter(check->tables);
    if (next == nullptr || check->lagging) {
        uv_queue_work(coord->loop, &check->work, put_deletes, ask);
        return;
    }
    json_t *table = json_incref(json_object_iter_value(next));
    json_object_del(check->tables, json_object_iter_key(next));
    table_cache_load(coord->tables, &coord->caps, TABLE_KNOWN, member_at(table, 0),
                     member_at(table, 1), nullptr, table_loaded, check);
    json_decref(table);
}

/* ---- the start ---- */

static struct check *check_new(struct coord *coord, const char *xid, access_cb *done, void *arg)
{
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){.work.data = check,
                            .coord = coord,
                            .overwrites = mem_made(json_array()),
                            .deletes.xid = mem_strdup(xid),
                            .names = mem_made(json_array()),
                            .members = mem_made(json_object()),
                            .tables = mem_made(json_object()),
                            .done = done,
                            .arg = arg};
    uv_timer_init(coord->loop, &check->timer);
    check->timer.data = check;
    return check;
}

static void refuse_unloaded(struct check *check)
{
    error_set(&check->error, CHXA_E_NOT_READY, "the node has not taken up %s yet: try again",
              check->deletes.xid);
}

static void start(struct check *check)
{
    if (check->error.code == 0 && json_object_size(check->tables))
        catch_up(check);
    else
        ask_members(check);
}

void reload_check(struct coord *coord, const char *xid, struct reload_question question,
                  access_cb *done, void *arg)
{
    struct txn *txn = txn_find(coord, xid);
    struct check *check = check_new(coord, xid, done, arg);
    if (txn) {
        check->token = mem_strdup(txn->record.token);
        plan(check, &txn->record, question);
    }
    bool has_members = json_object_size(check->members) > 0;
    if (txn == nullptr || (has_members && check->token == nullptr)) {
        refuse_unloaded(check);
    } else if ((has_members || json_object_size(check->tables)) && batch_count(txn)) {
        batch_end(txn);
        error_set(&check->error, CHXA_E_BUSY, "batched writes are being staged: try again");
    } else if (!question.is_repeated) {
        delete_check_views(&txn->record, &check->error);
    }
    start(check);
}

void reload_check_shares(struct coord *coord, const struct chxa_record *branch, json_t *looks,
                         access_cb *done, void *arg)
{
    struct check *check = check_new(coord, branch->xid, done, arg);
    const char *share = nullptr;
    const json_t *look = nullptr;
    json_object_foreach (looks, share, look)
        look_here(check, branch, share, look);
    if (branch->n_writes == 0 && (branch->has_writes || chxa_record_removes(branch)))
        refuse_unloaded(check);
    start(check);
}

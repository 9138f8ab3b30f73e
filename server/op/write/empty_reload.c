/* SPDX-License-Identifier: Apache-2.0
 *
 * See empty_reload.h.
 */
#include "op/write/empty_reload.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/txn.h"
#include "op/write/batch.h"
#include "record/record_branch.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

struct check {
    access_cb *done;
    void *arg;
};

static bool only_deletes(const struct chxa_record *record)
{
    bool deletes = false;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->rows)
            return false;
        deletes = deletes || entry->condition;
        for (size_t j = 0; j < entry->sent.n; j++)
            deletes = deletes || entry->sent.items[j].deletes;
    }
    return deletes;
}

static void add_name(json_t *set, const char *name)
{
    json_object_set_new(set, name, json_true());
}

/* Adds the entry's tables to two sets, as "database.table". Shares name the table of the shards. */
static void note_tables(const struct chxa_record *record, const struct chxa_write *entry,
                        json_t *deleted, json_t *filled)
{
    char *name = mem_printf("%s.%s", entry->target.database, entry->target.table);
    if (entry->condition && entry->sent.n == 0)
        add_name(deleted, name);
    if (entry->rows)
        add_name(filled, name);
    free(name);
    const struct chxa_shares shares = chxa_shares_of(record, entry);
    for (size_t i = 0; i < shares.n; i++) {
        const struct chxa_share *share = &shares.items[i];
        if (share->table && share->deletes)
            add_name(deleted, share->table);
        if (share->table && (share->rows || share->parts))
            add_name(filled, share->table);
        json_object_update(filled, share->views);
    }
}

/* Returns the name of a table that has a DELETE and gets no row, or NULL. The caller frees it. */
static char *find_only_deleted(const struct chxa_record *record)
{
    json_t *deleted = mem_made(json_object()), *filled = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++)
        note_tables(record, &record->writes[i], deleted, filled);
    for (void *at = json_object_iter(filled); at; at = json_object_iter_next(filled, at))
        json_object_del(deleted, json_object_iter_key(at));
    char *name = mem_strdup(json_object_iter_key(json_object_iter(deleted)));
    json_decref(deleted);
    json_decref(filled);
    return name;
}

/* True for the first entry of a client's overwrite that may replace partitions without new rows. */
static bool may_empty(const struct chxa_record *record, const struct chxa_write *entry)
{
    return entry->overwrite && entry->view == NULL && !entry->by_statement &&
           strcmp(entry->overwrite, OVERWRITE_WRITTEN) != 0 &&
           !chxa_is_share(record, entry->write_id);
}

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

static void answered(void *arg, const struct ch_answer *answer)
{
    const struct check check = *(struct check *)arg;
    struct error error = {0};
    free(arg);
    if (answer->code)
        error_set(&error,
                  answer->code == CHXA_E_CLICKHOUSE_UNKNOWN ? CHXA_E_CLICKHOUSE_UNAVAILABLE
                                                            : answer->code,
                  "cannot tell whether a partition that gets no rows has any: %s",
                  error_message(answer->error));
    else if (ch_row_count(answer->rows))
        error_set(&error, CHXA_E_EMPTY_RELOAD,
                  "the commit would empty partition %s of %s, which has rows and gets none",
                  ch_text(answer->rows, 0, 1), ch_text(answer->rows, 0, 0));
    check.done(check.arg, error.code, &error);
    error_clear(&error);
}

void empty_reload_check(struct coord *coord, const char *xid, struct empty_reload_question question,
                        access_cb *done, void *arg)
{
    struct txn *txn = txn_find(coord, xid);
    struct error error = {0};
    struct buf sql = {0};
    for (size_t i = 0; txn && i < txn->record.n_writes; i++)
        if (may_empty(&txn->record, &txn->record.writes[i]))
            put_selects(&sql, &txn->record, &txn->record.writes[i], question.every_partition);
    bool lacks_rows = txn && question.inserts && only_deletes(&txn->record);
    char *unfilled = txn && question.every_table ? find_only_deleted(&txn->record) : NULL;
    if (txn == NULL) {
        error_set(&error, CHXA_E_NOT_READY, "the node has not taken up %s yet: try again", xid);
    } else if ((sql.len || lacks_rows || unfilled) && batch_count(txn)) {
        batch_end(txn);
        error_set(&error, CHXA_E_BUSY, "batched writes are being staged: try again");
    } else if (lacks_rows) {
        error_set(&error, CHXA_E_EMPTY_RELOAD,
                  "the commit would only delete, because the inserts have no rows");
    } else if (unfilled) {
        error_set(&error, CHXA_E_EMPTY_RELOAD,
                  "the commit would only delete from %s, which gets no rows", unfilled);
    }
    free(unfilled);
    if (error.code || sql.len == 0) {
        done(arg, error.code, &error);
    } else {
        struct check *check = mem_alloc(sizeof *check);
        *check = (struct check){done, arg};
        ch_select(coord->client, CH_JSON_ROWS("tt"), answered, check, "SELECT * FROM (%b)", &sql);
    }
    buf_clear(&sql);
    error_clear(&error);
}

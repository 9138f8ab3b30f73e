/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of a write with `overwrite` (record/record_overwrite.h). They refuse whatever the
 * commit could not do or the caller may not, if possible before the body is read.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/shards/views/cluster_other_sources.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "staging/part_replaced.h"
#include "tables/table_replace.h"
#include "views/view_keys.h"

#include <stdlib.h>
#include <string.h>

static struct chxa_write *entry_at(struct coord_write *write, size_t i)
{
    return i ? &write->views[i - 1] : &write->write;
}

static bool loses_rows(const struct chxa_write *entry)
{
    return entry->overwrite && entry->target.n_roots;
}

/* ---- overwrite ---- */

static int check_source(const struct coord_write *write, struct error *error)
{
    const struct ch_table *table = &write->graph->tables[0];
    bool overwrites_views = write->overwrite.views == COORD_VIEWS_OVERWRITE;
    const char *why = NULL;
    if (table->n_views && write->overwrite.views == COORD_VIEWS_UNSAID)
        return error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                         "%s.%s has materialized views, so an overwrite must say what happens to "
                         "their tables. With views=overwrite they lose the same partitions, with "
                         "apply they only get the new rows, and with skip they stay as they are. "
                         "In SQL, give the statement SETTINGS chxa_views = 'overwrite'",
                         table->database, table->table);
    if (table->route && write->share.hop)
        why =
            "it is a Distributed table that gets its rows from another one. Overwrite it directly";
    else if (table->route && table->n_views && overwrites_views)
        why = "its own views fill other tables on each server that takes its rows. Use views=skip, "
              "and overwrite those with writes of their own";
    else if (table->route)
        return 0;
    else if (strcmp(table->engine, TABLE_ALIAS) == 0)
        why = "it is an Alias with views. Overwrite the table that it points to";
    else if (table->n_disks == 0 && !overwrites_views)
        why = "it keeps no rows. Use views=overwrite for the tables that its views fill";
    else if (table->n_disks == 0 && strcmp(write->overwrite.value, OVERWRITE_WRITTEN) == 0)
        why = "it has no partitions that could be written. Name those of its views' tables";
    for (size_t i = 1; why == NULL && i < n_filled(write); i++)
        if (write->graph->tables[i].old_syntax && write_must_not_combine(write))
            why = "its rows may cancel, and a view's table has the old MergeTree syntax. Name the "
                  "partitions by their ids";
    return why ? error_set(error, CHXA_E_TARGET_UNSUPPORTED, "%s.%s cannot be overwritten: %s",
                           table->database, table->table, why)
               : 0;
}

/* Notes the statement that the overwrite stands for. A share has been told. */
static void note_statement(struct coord_write *write)
{
    if (write->overwrite.by != COORD_BY_OPTION)
        overwrite_note_statement(&write->write);
    else if (write->write.truncates)
        write->overwrite.by = write->verb == HEAD_TRUNCATE ? COORD_BY_TRUNCATE : COORD_BY_DROP;
}

/* Gives the value to the entries that it applies to. */
static int mark_entries(struct coord_write *write, struct error *error)
{
    struct coord *coord = write->op.coord;
    size_t n = write->overwrite.views == COORD_VIEWS_OVERWRITE ? n_filled(write) : 1;
    int code = check_source(write, error);
    for (size_t i = 0; code == 0 && i < n; i++) {
        const struct ch_table *table = &write->graph->tables[i];
        struct chxa_write *entry = entry_at(write, i);
        if (i && table->route)
            return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                             "a view writes into the Distributed table %s.%s, which "
                             "views=overwrite cannot follow: use views=skip, and overwrite that "
                             "table with a write of its own",
                             table->database, table->table);
        if (i && table->n_disks == 0)
            continue;
        entry->overwrite = mem_strdup(write->overwrite.value);
        entry->overwrite_number = coord_number(coord);
        if (i == 0)
            note_statement(write);
        entry->by_statement = write->overwrite.by != COORD_BY_OPTION;
        code = table_replace_check(&coord->caps, table, error);
        code = code ? code : overwrite_check_entry(&write->op.txn->record, entry, error);
    }
    return code;
}

/* True if table i is the write's Distributed table, and the caller's right on it stands for that on
 * the members' tables. It does unless the members check the caller. */
static bool stands_in(const struct coord_write *write, size_t i)
{
    return i == 0 && write->graph->tables[0].route &&
           write->op.coord->config->shard_access == CONFIG_SHARD_ACCESS_NODE;
}

/* Compares the partition keys of the tables that lose rows. Sets op.error. */
static int check_keys(struct coord_write *write)
{
    const struct ch_table *table = &write->graph->tables[0];
    json_t *left_out = mem_made(json_object());
    char **named;
    size_t n_named;
    insert_head_columns(write->query, strlen(write->query), &write->head, &named, &n_named);
    for (size_t i = 0; n_named && i < table->n_columns; i++)
        json_object_set_new(left_out, table->columns[i], json_true());
    for (size_t i = 0; i < n_named; i++)
        json_object_del(left_out, named[i]);
    int code = view_keys_check(write->graph, write->keys, left_out, &write->op.error);
    mem_free_texts(named, n_named);
    json_decref(left_out);
    return code;
}

static void checked(void *arg, int code, struct error *error)
{
    struct coord_write *write = arg;
    if (!write_gave_up(write))
        op_next_or_end(&write->op, code, error);
}

/* Checks that the caller may delete from the next table that loses rows. After the last one, it
 * compares their partition keys. This and the next five steps run for each such table. */
void write_overwrite(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    size_t *at = &write->n_overwrites_checked;
    if (write_gave_up(write))
        return;
    if (write->write.overwrite == NULL && mark_entries(write, &op->error)) {
        op_end(op, op->error.code);
        return;
    }
    while (*at < n_filled(write) && !loses_rows(entry_at(write, *at)) && !stands_in(write, *at))
        ++*at;
    if (*at == n_filled(write)) {
        if (write->keys && check_keys(write))
            op_end(op, op->error.code);
        else
            op_goto(op, write_first_check(write));
        return;
    }
    const struct ch_table *table = &write->graph->tables[*at];
    if (access_delete(write->caller, table->database, table->table, checked, write))
        op_next(op);
}

/* ---- database, born, replicas, account ---- */

static const struct ch_table *checked_table(const struct coord_write *write)
{
    return &write->graph->tables[write->n_overwrites_checked];
}

static void database_known(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    const struct ch_table *table = checked_table(write);
    if (write_gave_up(write))
        return;
    if (ch_row_count(answer->rows))
        op_fail(&write->op, CHXA_E_TARGET_UNSUPPORTED, "%s.%s cannot be overwritten: %s",
                table->database, table->table, ch_text(answer->rows, 0, 0));
    else
        op_next_or_end(&write->op, answer->code, answer->error);
}

void write_database(struct op *op)
{
    table_replace_ask(op->coord->client, &op->coord->caps, checked_table((struct coord_write *)op),
                      database_known, op);
}

/* Notes the table's `born`, or 0 after an error: a replica without its ZooKeeper cannot tell. The
 * path alone decides then. */
static void lists_known(void *arg, int code, struct error *error, const struct replica_lists *lists)
{
    struct coord_write *write = arg;
    (void)error;
    if (write_gave_up(write))
        return;
    if (write->born == NULL)
        write->born = mem_array(write->graph->n_tables, sizeof *write->born);
    write->born[write->n_overwrites_checked] = code ? 0 : lists->born;
    op_next(&write->op);
}

static void replica_known(void *arg, int code, struct error *error, struct replica *replica)
{
    struct coord_write *write = arg;
    replica_free(write->replica);
    write->replica = replica;
    if (code)
        lists_known(write, code, error, NULL);
    else
        replica_lists_load(write->op.coord->client, replica, false, lists_known, write);
}

void write_born(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct ch_table *table = checked_table(write);
    if (write->share.hop && table->replicated && !table->is_stopped)
        replica_load(op->coord->client, &op->coord->caps, table->database, table->table,
                     replica_known, write);
    else
        op_next(op);
}

void write_replicas(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    bool is_lone =
        write->overwrite.views == COORD_VIEWS_OVERWRITE && checked_table(write)->replicated;
    for (size_t i = 1; i < n_filled(write); i++)
        is_lone = is_lone && !loses_rows(entry_at(write, i));
    if (is_lone)
        cluster_other_sources_check_lone(op->coord, &op->txn->record, &write->write.target, checked,
                                         write);
    else
        op_next(op);
}

/* Fails the write if chxad's account may not delete from the table. A server without CHECK GRANT
 * rejects the query, and the write goes on. There, a missing grant blocks the commit. */
static void account_known(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    const struct ch_table *table = checked_table(write);
    if (write_gave_up(write))
        return;
    if (answer->code && answer->code != CHXA_E_CLICKHOUSE_REJECTED) {
        op_next_or_end(op, answer->code, answer->error);
    } else if (answer->code == 0 && !ch_grants(answer)) {
        struct buf text = {0};
        sql_put(&text,
                "chxad's account may not overwrite %s.%s. To allow it: GRANT ALTER DELETE ON %t "
                "TO %i",
                table->database, table->table, table->database, table->table,
                op->coord->config->clickhouse_user);
        op_fail(op, CHXA_E_ACCESS_DENIED, "%s", buf_str(&text));
        buf_clear(&text);
    } else {
        op_next(op);
    }
}

void write_account(struct op *op)
{
    const struct ch_table *table = checked_table((struct coord_write *)op);
    ch_select_tables(op->coord->client, CH_UNREAD, account_known, op,
                     "CHECK GRANT ALTER DELETE ON %t", table->database, table->table);
}

/* ---- key ---- */

static void next_table(struct coord_write *write)
{
    write->n_overwrites_checked++;
    op_goto(&write->op, write_overwrite);
}

/* Returns a named id that the key cannot give, for the caller to free; or NULL. existing: those of the
 * table's partitions, with commas between them. A date in the place of a time passes beside a right
 * id, because such a job can store the right rows, and released versions accept it. So it always
 * passes in a DROP PARTITION, where the next statement may name that id. */
static char *find_odd_id(const struct coord_write *write, const char *existing)
{
    const struct partition_key *key = &write->keys[write->n_overwrites_checked];
    json_t *ids = mem_made(json_object());
    const char *odd = NULL, *date = NULL;
    bool has_right_id = false;
    if (strcmp(write->overwrite.value, OVERWRITE_WRITTEN) != 0)
        overwrite_ids_add(ids, write->overwrite.value);
    for (void *at = json_object_iter(ids); at && !odd; at = json_object_iter_next(ids, at)) {
        const char *id = json_object_iter_key(at);
        bool exists = chxa_has_word(existing, id, strncmp);
        if (!exists && !partition_key_may_give(key, id))
            odd = id;
        else if (!exists && partition_key_has_date_for_time(key, id))
            date = id;
        else
            has_right_id = true;
    }
    if (odd == NULL && !has_right_id && write->overwrite.by == COORD_BY_OPTION)
        odd = date;
    char *copy = mem_strdup(odd);
    json_decref(ids);
    return copy;
}

/* Returns true, and ends the step, if the write cannot go on. */
[[nodiscard]] static bool failure_ends_step(struct coord_write *write,
                                            const struct ch_answer *answer)
{
    if (write_gave_up(write))
        return true;
    if (answer->code)
        op_next_or_end(&write->op, answer->code, answer->error);
    return answer->code != 0;
}

/* Says how much time a partition of this key holds, if that is more than a day. */
static const char *span_of(const char *key)
{
    if (strstr(key, "toYYYYMM(") || strstr(key, "toStartOfMonth("))
        return ", here a whole month";
    if (strstr(key, "toMonday(") || strstr(key, "toStartOfWeek(") || strstr(key, "toYearWeek("))
        return ", here a whole week";
    return strstr(key, "toYear(") || strstr(key, "toStartOfYear(") ? ", here a whole year" : "";
}

/* Gives no id as an example, because whoever pastes that loses another partition. */
static void refuse_id(const struct ch_table *table, const char *key, const char *id,
                      struct error *error)
{
    struct buf query = {0};
    sql_put(&query,
            "SELECT DISTINCT partition, partition_id FROM system.parts WHERE database = %q AND "
            "table = %q",
            table->database, table->table);
    error_set(error, CHXA_E_OUTSIDE_OVERWRITE,
              "%s.%s has PARTITION BY %.200s, which never gives the id %s. An id has a Date as "
              "YYYYMMDD, a Date32 as days since 1970, and a DateTime as seconds since 1970. To "
              "list the ids: %s. An overwrite removes all rows of a partition%s. To keep some, see "
              "\"Replace a part of a partition\" in overwrite.md",
              table->database, table->table, key, id, buf_str(&query), span_of(key));
    buf_clear(&query);
}

static void partitions_known(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    if (failure_ends_step(write, answer))
        return;
    const struct partition_key *key = &write->keys[write->n_overwrites_checked];
    char *odd = find_odd_id(write, ch_text(answer->rows, 0, 0));
    bool is_date = odd && partition_key_may_give(key, odd);
    if (odd)
        refuse_id(checked_table(write), key->text, odd,
                  is_date ? &write->unless_rows : &write->op.error);
    if (odd && !is_date)
        op_end(&write->op, CHXA_E_OUTSIDE_OVERWRITE);
    else
        next_table(write);
    free(odd);
}

/* True if the table being checked is the first that has partitions. The named ids go by its key,
 * and view_keys_check compares the others with it. */
static bool is_first_key(const struct coord_write *write)
{
    return view_keys_first(write->keys) == write->n_overwrites_checked;
}

static void key_known(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    const struct ch_table *table = checked_table(write);
    if (failure_ends_step(write, answer))
        return;
    if (!partition_key_finish(&write->keys[write->n_overwrites_checked], answer->rows)) {
        op_fail(&write->op, CHXA_E_CLICKHOUSE_REJECTED,
                "cannot read the types of the partition key of %s.%s", table->database,
                table->table);
        return;
    }
    char *odd = is_first_key(write) ? find_odd_id(write, "") : NULL;
    if (odd)
        ch_select_tables(write->op.coord->client, CH_ROW("t"), partitions_known, write,
                         "SELECT arrayStringConcat(groupUniqArray(partition_id), ',')"
                         " FROM system.parts WHERE active AND database = %q AND table = %q",
                         table->database, table->table);
    else
        next_table(write);
    free(odd);
}

static bool needs_key(const struct coord_write *write)
{
    if (checked_table(write)->route || strcmp(write->overwrite.value, OVERWRITE_ALL) == 0)
        return false;
    return strcmp(write->overwrite.value, OVERWRITE_WRITTEN) != 0 || write->share.hop ||
           write->overwrite.views == COORD_VIEWS_OVERWRITE;
}

void write_key(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct buf sql = {0};
    if (!needs_key(write)) {
        next_table(write);
        return;
    }
    if (write->keys == NULL)
        write->keys = mem_array(n_filled(write), sizeof *write->keys);
    const struct ch_table *table = checked_table(write);
    partition_key_begin(&write->keys[write->n_overwrites_checked], table->database, table->table,
                        table->structure, &sql);
    ch_select_tables(op->coord->client, CH_JSON_ROWS("tt"), key_known, op, "%b", &sql);
}

void write_overwrite_clear(struct coord_write *write)
{
    for (size_t i = 0; write->keys && i < n_filled(write); i++)
        partition_key_clear(&write->keys[i]);
    free(write->keys);
    error_clear(&write->unless_rows);
    free(write->born);
    replica_free(write->replica);
    mem_free_text(write->overwrite.value);
}

/* ---- for "record" ---- */

/* A date in the place of a time may also be a moment of 1970. Rows settle that: they are either in
 * the named partitions, or refused as outside. */
static int check_dates(struct coord_write *write)
{
    for (size_t i = 0; i < n_filled(write); i++)
        if (loses_rows(entry_at(write, i)) && entry_at(write, i)->rows)
            return 0;
    return write->unless_rows.code ? error_copy(&write->op.error, &write->unless_rows) : 0;
}

int write_check_overwrites(struct coord_write *write)
{
    int code = check_dates(write);
    /* The client has its answer to a batched write, so the prepare must tell. */
    for (size_t i = 0; code == 0 && !write->batches && !write->share.batched && i < n_filled(write);
         i++)
        code = overwrite_check_entry(&write->op.txn->record, entry_at(write, i), &write->op.error);
    return code ? code : write_check_written(write, &write->op.error);
}

int write_begin_overwrites(struct coord_write *write, struct error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < n_filled(write); i++) {
        const struct chxa_write *entry = entry_at(write, i);
        if (loses_rows(entry))
            code = staged_overwrite_begin(entry->target.roots[0], write->op.xid,
                                          entry->overwrite_number, write->op.coord->config->fsync,
                                          error);
    }
    return code;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules for a write that removes rows, and for the writes after it. See write_delete.h.
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "scratch/outbox.h"
#include "sql/delete/condition.h"
#include "sql/sql.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>

/* ---- the statement ---- */

/* Gives the settings of a DELETE to the statements that run with the caller's login. */
static int take_settings(struct coord_write *write)
{
    for (size_t i = 0; i < write->head.n_settings; i++) {
        const struct insert_setting *setting = &write->head.settings[i];
        if (write_is_parameter(setting->name))
            return error_set(
                &write->op.error, CHXA_E_SETTING_REFUSED,
                "a DELETE in a transaction cannot have the setting %.100s: leave it out",
                setting->name);
        ch_params_add(&write->own.params, setting->name, setting->value);
    }
    return 0;
}

#define DELETE_SYNC "lightweight_deletes_sync"
static const char *const sync_settings[] = {DELETE_SYNC, "mutations_sync", "alter_sync",
                                            "replication_alter_partitions_sync", NULL};

static void add_unless_set(struct coord_write *write, const char *name, const char *value)
{
    if (ch_params_find(write->settings.items, write->settings.n, name) == NULL)
        ch_params_add(&write->settings, name, value);
}

void write_take_sync_settings(struct coord_write *write, const struct caller_profile *profile)
{
    if (!write_removes(write) || write->share.hop)
        return;
    for (const char *const *name = sync_settings; profile && *name; name++)
        add_unless_set(write, *name,
                       ch_params_find(profile->settings.items, profile->settings.n, *name));
    if (write->condition && !write->erases)
        add_unless_set(write, DELETE_SYNC, "2"); /* ClickHouse's default */
}

bool write_removes(const struct coord_write *write)
{
    return write->condition || write->overwrite.value || write->drops;
}

bool write_is_delete(const struct coord_write *write)
{
    if (write->condition == nullptr || write->share.hop)
        return write->condition && write->share.types == 0;
    return write->verb == HEAD_DELETE ||
           (write->skip_views && write->write.body_bytes == 0 && write->head.format &&
            strcmp(write->head.format, "TabSeparated") == 0 && coord_write_needs_body(write) &&
            write->own.filler == nullptr);
}

bool write_awaits_replicas(const struct coord_write *write)
{
    for (const char *const *name = sync_settings; write_removes(write) && *name; name++) {
        const char *value = ch_params_find(write->settings.items, write->settings.n, *name);
        if (value && strtoull(value, NULL, 10) >= 2)
            return true;
    }
    return false;
}

static void put_settings(const struct coord_write *write, struct buf *sql)
{
    const struct insert_head *head = &write->head;
    if (head->n_settings)
        buf_append(sql, write->query + head->settings[0].lead,
                   head->settings[head->n_settings - 1].end - head->settings[0].lead);
}

/* Puts this statement in the place of the write's, and clears `sql`. */
static int become(struct coord_write *write, struct buf *sql)
{
    free(write->query);
    write->query = buf_take(sql);
    write->own.filler = NULL;
    insert_head_clear(&write->head);
    return insert_head_parse(write->query, strlen(write->query), &write->head, &write->op.error);
}

/* Puts an INSERT without rows in the statement's place. That of an overwrite keeps the settings. */
static int become_insert(struct coord_write *write)
{
    struct buf sql = {0};
    sql_put(&sql, "INSERT INTO %t ", write->write.target.database, write->write.target.table);
    if (write->verb != HEAD_DELETE)
        put_settings(write, &sql);
    buf_puts(&sql, " FORMAT Native");
    return become(write, &sql);
}

/* Turns an INSERT without rows into the DELETE whose clauses its option has. */
static int become_delete(struct coord_write *write)
{
    if (write->own.filler || !coord_write_needs_body(write))
        return error_set(&write->op.error, CHXA_E_INVALID_QUERY,
                         "chxa_delete takes only a condition here: to reach all shards, insert "
                         "into the Distributed table, or send a DELETE first");
    struct buf sql = {0};
    sql_put(&sql, "DELETE FROM %t %s\n", write->write.target.database, write->write.target.table,
            write->condition);
    put_settings(write, &sql);
    mem_replace(&write->condition, NULL);
    return become(write, &sql);
}

int write_take_removal(struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    const char *value = write->overwrite.value;
    struct error *error = &write->op.error;
    if (write->condition && condition_has_clauses(write->condition) && become_delete(write))
        return error->code;
    write->verb = head->verb;
    write->erases = head->erases;
    write->spread.cluster = mem_strdup(head->cluster);
    bool is_truncated = head->verb == HEAD_TRUNCATE && value && strcmp(value, OVERWRITE_ALL) == 0;
    if ((head->verb != HEAD_INSERT) + (write->condition != NULL) + (value && !is_truncated) > 1)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "a write removes rows in one way only: use one of DELETE, TRUNCATE, "
                         "chxa_delete and chxa_overwrite");
    /* A native client's query parameters are not among those of its own statement yet. */
    if (write->own.filler && (write->condition || head->verb != HEAD_INSERT))
        ch_params_append(&write->own.params, &write->settings);
    if (head->verb == HEAD_DELETE) {
        write->condition = mem_strndup(write->query + head->source_begin,
                                       head->condition_end - head->source_begin);
        write->skip_views = true;
        if (head->partition_end)
            write->drops =
                mem_printf("IN PARTITION %.*s", (int)(head->partition_end - head->partition_begin),
                           write->query + head->partition_begin);
        if (take_settings(write))
            return error->code;
    } else if (head->verb == HEAD_TRUNCATE) {
        write->overwrite.value = value ? value : mem_strdup(OVERWRITE_ALL);
        write->write.truncates = true;
    } else if (head->verb == HEAD_DROP_PARTITION) {
        write->drops = mem_strndup(write->query + head->source_begin,
                                   head->condition_end - head->source_begin);
        write->write.truncates = true;
    }
    if (write->write.truncates && write->overwrite.views == COORD_VIEWS_UNSAID)
        write->overwrite.views = COORD_VIEWS_KEEP; /* as in ClickHouse */
    if (write->condition && condition_check(write->condition, error))
        return error->code;
    if (write->condition)
        write->write.condition_number = coord_number(write->op.coord);
    for (const char *const *name = sync_settings; write_removes(write) && *name; name++)
        ch_params_add(&write->settings, *name, insert_head_setting(head, *name));
    return head->verb == HEAD_INSERT ? 0 : become_insert(write);
}

/* ---- the table and the transaction ---- */

/* Refuses a DELETE on an unsuitable table. */
static int check_deleting(const struct coord_write *write, struct error *error)
{
    const struct ch_table *table = write_stored_table(write);
    const char *why = table->n_disks ? table_replace_obstacle(&write->op.coord->caps, table)
                      : table->route
                          ? "it is a Distributed table behind another one. Delete from it directly"
                          : "it keeps no rows itself. Name the table that does";
    if (why)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "a transaction cannot delete from %s.%s: %s", table->database,
                         table->table, why);
    return 0;
}

/* Checks the write's entries against the earlier ones. That of a Distributed table also stands for
 * the shards' table. */
static int check_entries(const struct coord_write *write, struct error *error)
{
    const struct chxa_record *record = &write->op.txn->record;
    const struct cluster_route *route = write->graph->tables[0].route;
    int code = 0;
    for (size_t i = 0; code == 0 && i < n_filled(write); i++)
        code = delete_check_entry(record, i ? &write->views[i - 1] : &write->write,
                                  write->share.hop > 0, error);
    if (code || route == NULL || !(write->condition || write->write.truncates))
        return code;
    struct chxa_write behind = write->write; /* shallow */
    behind.target = (struct chxa_target){.database = route->database, .table = route->table};
    return delete_check_entry(record, &behind, true, error);
}

int write_check_deletes(struct coord_write *write)
{
    struct error *error = &write->op.error;
    const struct cluster_route *route = write->graph->tables[0].route;
    int code = 0;
    if (write->condition) {
        code = check_deleting(write, error);
    } else if (write->verb == HEAD_TRUNCATE && route && write->spread.database == NULL) {
        char *statement = sql_text("TRUNCATE TABLE %t ON CLUSTER %q", route->database, route->table,
                                   route->cluster);
        code = error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "a TRUNCATE of a Distributed table does not reach its shards: to empty "
                         "them, send %s",
                         statement);
        free(statement);
    }
    if (code || check_entries(write, error) || write_check_reach(write, error))
        return error->code;
    return 0;
}

static bool has_share_for(const struct chxa_write *entry, const char *table)
{
    for (size_t i = 0; i < entry->sent.n; i++)
        if (entry->sent.items[i].table && strcmp(entry->sent.items[i].table, table) == 0)
            return true;
    return false;
}

/* Returns the write's `unfed`, or NULL. Those tables get no entry, and no share. */
static char *list_unfed(const struct coord_write *write)
{
    json_t *names = mem_made(json_array());
    for (size_t i = 1; i < n_filled(write); i++) {
        const struct ch_table *table = &write->graph->tables[i];
        const struct cluster_route *route = table->route;
        char *name = route ? mem_printf("%s.%s", route->database, route->table)
                           : mem_printf("%s.%s", table->database, table->table);
        if (route ? !has_share_for(&write->write, name)
                  : table->n_disks && !changes_table(&write->views[i - 1]))
            json_array_append_new(names, json_string(name));
        free(name);
    }
    char *text = json_array_size(names) ? mem_made(json_dumps(names, JSON_COMPACT)) : nullptr;
    json_decref(names);
    return text;
}

void write_note_reload(struct coord_write *write)
{
    const struct coord_reload *said = &write->reload;
    struct chxa_write *entry = &write->write;
    if (n_filled(write) > 1 && (write->condition || delete_in(&write->op.txn->record)))
        entry->unfed = list_unfed(write);
    if (!write_removes(write) || write->share.hop)
        return;
    bool is_reload = said->by_option || said->allows_empty || said->needs_rows;
    entry->allow_empty = said->allows_empty;
    entry->needs_rows =
        said->needs_rows || (said->by_option && !said->allows_empty && write->verb != HEAD_DELETE);
    entry->asks_views = write->condition && (is_reload || said->names_views) && !said->applies;
}

void write_plan_removal(struct coord_write *write)
{
    if (write_loads_stored(write))
        return;
    if (write->drops)
        op_goto(&write->op, write_drops);
    else if (write_check_deletes(write))
        op_end(&write->op, write->op.error.code);
    else
        op_goto(&write->op, write->overwrite.value ? write_overwrite : write_first_check(write));
}

/* ---- freeze ---- */

/* Stores the frozen condition's size and hash in the write's entry, and checks that against the
 * transaction again. */
static void condition_frozen(struct coord_write *write, int code, struct error *error)
{
    if (write_gave_up(write))
        return;
    if (code == 0 && write->partition) {
        char *whole = write->condition;
        write->condition = condition_in_partition(whole, write->partition);
        free(whole);
    }
    if (code == 0 && write->erases) {
        char *unmarked = write->condition;
        write->condition = condition_to_erase(unmarked);
        free(unmarked);
    }
    if (code == 0) {
        char hash[HASH_HEX_BYTES + 1];
        write->write.condition_bytes =
            delete_bytes_of(write->condition, write_stored_table(write)->replicated);
        hash_of(write->condition, strlen(write->condition), hash);
        write->write.condition = mem_strdup(hash);
        write->write.condition_shown = condition_abridge(write->condition);
        code = check_entries(write, error);
    }
    if (code == 0 && write->graph->tables[0].route)
        forward_add_delete(
            write->forward,
            &(struct share_delete){write->condition, write->write.condition, write->spread.zone});
    op_next_or_end(&write->op, code, error);
}

void write_freeze(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct error error = {0};
    if (write->share.hop &&
        write->caller == NULL) /* this node has just frozen it, for this table */
        condition_frozen(write, 0, &error);
    else
        freeze_start(write, condition_frozen);
}

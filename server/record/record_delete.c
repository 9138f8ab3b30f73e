/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_delete.h.
 */
#include "record/record_delete.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_overwrite.h"

#include <stdlib.h>
#include <string.h>

size_t delete_bytes_of(const char *condition, bool is_replicated)
{
    size_t bytes = strlen(condition);
    size_t escaped = bytes;
    for (const char *at = condition; is_replicated && *at; at++)
        escaped += *at == '\\' || *at == '\'';
    /* The limit is half of ZooKeeper's, and the mutation also lists the table's partitions. */
    size_t counted = escaped / 2 + escaped / 64;
    return counted > bytes ? counted : bytes;
}

bool delete_in(const struct chxa_record *record)
{
    bool any = record->deletes;
    for (size_t i = 0; !any && record->state == CHXA_INITIALIZED && i < record->n_writes; i++)
        any = record->writes[i].condition != NULL;
    return any;
}

bool removal_in(const struct chxa_record *record)
{
    return overwrite_in(record) || delete_in(record);
}

bool removal_forgoes_copy(const struct chxa_record *record)
{
    return record->copies && removal_in(record);
}

bool delete_is_for(const struct chxa_write *entry, const struct chxa_target *table)
{
    return entry->condition && target_equal(&entry->target, table);
}

const struct chxa_write *delete_find(const struct chxa_record *record,
                                     const struct chxa_target *table)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (delete_is_for(&record->writes[i], table))
            return &record->writes[i];
    return NULL;
}

static char *name_of(const struct chxa_target *table)
{
    return mem_printf("%s.%s", table->database, table->table);
}

void delete_add_table(json_t *set, const struct chxa_target *table)
{
    char *name = name_of(table);
    json_object_set_new(set, name, json_true());
    free(name);
}

bool delete_names_table(const json_t *set, const struct chxa_write *entry)
{
    char *name = name_of(&entry->target);
    bool has = json_object_get(set, name) != nullptr;
    for (size_t i = 0; !has && i < entry->sent.n; i++)
        has = entry->sent.items[i].table && json_object_get(set, entry->sent.items[i].table);
    free(name);
    return has;
}

static void add_names(json_t *set, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        json_object_set_new(set, member_at(names, i), json_true());
}

/* Adds a share's tables to two sets. One without rows of a client has those of a view. With a DELETE,
 * the prepare refuses a share that does not say where its rows are (op/shards/share_overwrite.h). */
static void note_share(const struct chxa_record *root, const struct chxa_share *share,
                       bool with_unfed, json_t *filled, json_t *deleted)
{
    if (share->table == NULL || share->partitions == NULL)
        return;
    if (share->deletes || share->overwrites)
        json_object_set_new(deleted, share->table, json_true());
    if (strcmp(share->node, root->owner) == 0)
        return;
    json_object_update(filled, share->views);
    if (with_unfed)
        add_names(filled, share->unfed);
    if (share->rows == 0 && *share->partitions)
        json_object_set_new(filled, share->table, json_true());
}

static json_t *missed_views(const struct chxa_record *root, bool with_unfed)
{
    json_t *filled = json_object();
    json_t *deleted = json_object();
    json_t *missed = json_array();
    for (size_t i = 0; i < root->n_writes; i++) {
        const struct chxa_shares shares = chxa_shares_of(root, &root->writes[i]);
        for (size_t j = 0; j < shares.n; j++)
            note_share(root, &shares.items[j], with_unfed, filled, deleted);
    }
    for (void *at = json_object_iter(filled); at; at = json_object_iter_next(filled, at))
        if (json_object_get(deleted, json_object_iter_key(at)) == NULL)
            json_array_append_new(missed, json_string(json_object_iter_key(at)));
    json_decref(filled);
    json_decref(deleted);
    return missed;
}

json_t *delete_missed_views(const struct chxa_record *root)
{
    return missed_views(root, false);
}

/* Adds the entry's table to a set, and those of its shares. */
static void add_tables(json_t *set, const struct chxa_write *entry)
{
    delete_add_table(set, &entry->target);
    for (size_t i = 0; i < entry->sent.n; i++)
        if (entry->sent.items[i].table)
            json_object_set_new(set, entry->sent.items[i].table, json_true());
}

/* Returns the set of the tables of the views of the write whose first entry this is. One that gets no rows
 * counts too, because it may have old ones. */
static json_t *fed_by(const struct chxa_record *root, const struct chxa_write *first)
{
    json_t *fed = mem_made(json_object()), *unfed = json_loads(first->unfed, 0, nullptr);
    add_names(fed, unfed);
    json_decref(unfed);
    for (const struct chxa_write *entry = first + 1;
         entry < root->writes + root->n_writes && strcmp(entry->write_id, first->write_id) == 0;
         entry++)
        if (entry->rows && entry->target.n_roots)
            delete_add_table(fed, &entry->target);
    for (const struct chxa_share *share = first->sent.items;
         share < first->sent.items + first->sent.n; share++) {
        json_object_update(fed, share->views);
        add_names(fed, share->unfed);
        if (share->rows == 0 && share->table && share->partitions && *share->partitions)
            json_object_set_new(fed, share->table, json_true());
    }
    return fed;
}

static bool have_common_key(json_t *one, const json_t *other)
{
    for (void *at = json_object_iter(one); at; at = json_object_iter_next(one, at))
        if (json_object_get(other, json_object_iter_key(at)))
            return true;
    return false;
}

bool delete_needs_write(const struct chxa_record *root, const struct chxa_write *first)
{
    const struct chxa_write *end = root->writes + root->n_writes;
    json_t *losing = mem_made(json_object());
    for (const struct chxa_write *entry = root->writes; entry < end; entry++)
        if (!entry->dropped && (entry->condition || entry->overwrite))
            add_tables(losing, entry);
    json_t *unfilled = mem_made(json_copy(losing));
    bool needs = (json_object_size(losing) && first->reads) || delete_names_table(losing, first);
    for (const struct chxa_write *entry = root->writes; json_object_size(losing) && entry < end;
         entry++) {
        if (!entry->rows || entry->dropped || entry->view || chxa_is_share(root, entry->write_id))
            continue;
        json_t *filled = fed_by(root, entry);
        add_tables(filled, entry);
        needs |= entry == first && have_common_key(filled, losing);
        for (void *at = json_object_iter(filled); at; at = json_object_iter_next(filled, at))
            json_object_del(unfilled, json_object_iter_key(at));
        json_decref(filled);
    }
    needs |= json_object_size(unfilled) != 0;
    json_decref(unfilled);
    json_decref(losing);
    return needs;
}

int delete_check_views(const struct chxa_record *root, struct error *error)
{
    json_t *asking = mem_made(json_object()), *losing = mem_made(json_object());
    json_t *fed = mem_made(json_object()), *far = missed_views(root, true);
    const struct chxa_write *end = root->writes + root->n_writes;
    for (const struct chxa_write *entry = root->writes; entry < end; entry++) {
        if (!entry->dropped && (entry->condition || entry->overwrite))
            add_tables(losing, entry);
        if (entry->condition && entry->asks_views)
            add_tables(asking, entry);
    }
    for (const struct chxa_write *entry = root->writes; json_object_size(asking) && entry < end;
         entry++) {
        if (entry->dropped || entry->view || chxa_is_share(root, entry->write_id))
            continue;
        json_t *its = fed_by(root, entry);
        if (delete_names_table(losing, entry) ? delete_names_table(asking, entry)
                                              : have_common_key(its, asking))
            json_object_update(fed, its);
        json_decref(its);
    }
    for (size_t i = 0; i < json_array_size(far); i++) /* a DELETE here does not reach them */
        json_object_del(losing, member_at(far, i));
    struct buf names = {0};
    for (void *at = json_object_iter(fed); at; at = json_object_iter_next(fed, at))
        if (json_object_get(losing, json_object_iter_key(at)) == nullptr)
            buf_printf(&names, "%s%s", names.len ? ", " : "", json_object_iter_key(at));
    int code = 0;
    if (names.len)
        code =
            error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                      "the reload would leave the old rows in the tables of materialized views: "
                      "%s. Delete from them too, on shards with ON CLUSTER. To only add rows "
                      "there, give the delete views=apply; in SQL, SETTINGS chxa_views = 'apply'",
                      buf_str(&names));
    buf_clear(&names);
    json_decref(asking);
    json_decref(losing);
    json_decref(fed);
    json_decref(far);
    return code;
}

int delete_refuse_size(const struct chxa_target *table, struct error *error)
{
    return error_set(
        error, CHXA_E_INVALID_QUERY,
        "the DELETEs for %s.%s exceed %zu KiB with the results of their subqueries, "
        "which is about 32000 keys of 8 bytes, or 16000 UUIDs. Delete by a range such as the day. "
        "Or run the job in slices, each in its own transaction: for 100000 UUIDs, add "
        "ifNull(cityHash64(toString(KEY)), 0) %% 8 = 0 to the WHERE of the DELETE, of its subquery "
        "and of the INSERT, and repeat that with = 1 to 7. See load-again.md",
        table->database, table->table, DELETE_BYTES_MAX / 1024);
}

/* True if the entry's removal may take rows of the earlier one. Each DELETE is checked when it is sent,
 * except in a share with rows (op/write/delete/late_delete.h). */
static bool takes_rows_of(const struct chxa_record *record, const struct chxa_write *entry,
                          const struct chxa_write *earlier)
{
    bool is_unchecked = entry->condition && !entry->is_delete && entry->write_id &&
                        chxa_is_share(record, entry->write_id);
    return (is_unchecked || entry->truncates) && earlier->rows &&
           (entry->drops == NULL || overwrite_has_rows_in(earlier, entry->drops));
}

/* Checks the entry against the first n entries of the record. with_shares: those too. */
static int check_after(const struct chxa_record *record, size_t n, const struct chxa_write *entry,
                       bool with_shares, struct error *error)
{
    const struct chxa_target *table = &entry->target;
    bool deletes = entry->condition_number != 0;
    uint64_t bytes = entry->condition_bytes;
    for (size_t i = 0; (deletes || entry->overwrite) && i < n; i++) {
        const struct chxa_write *earlier = &record->writes[i];
        if (earlier->dropped || !target_equal(&earlier->target, table) ||
            (!with_shares && chxa_is_share(record, earlier->write_id)))
            continue;
        if (deletes ? earlier->overwrite : earlier->condition)
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "a transaction cannot both delete from %s.%s and overwrite or "
                             "truncate it: use one of the two",
                             table->database, table->table);
        if (takes_rows_of(record, entry, earlier))
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "the transaction has rows for %s.%s already, which this statement "
                             "would not remove: send %s first, or after the commit",
                             table->database, table->table,
                             deletes        ? "all DELETEs"
                             : entry->drops ? "the DROP PARTITION"
                                            : "the TRUNCATE");
        bytes += earlier->condition_bytes;
    }
    return bytes > DELETE_BYTES_MAX ? delete_refuse_size(table, error) : 0;
}

int delete_check_entry(const struct chxa_record *record, const struct chxa_write *entry,
                       bool is_spread, struct error *error)
{
    return check_after(record, record->n_writes, entry, !is_spread, error);
}

int delete_check(const struct chxa_record *record, struct error *error)
{
    for (const struct chxa_write *it = record->writes; it < record->writes + record->n_writes; it++)
        if (it->repeats && !it->dropped && !chxa_write_was_emptied(it) &&
            delete_needs_write(record, it))
            return error_set(
                error, CHXA_E_REPEATED,
                "write %s looks like a repeat of a direct INSERT into %s.%s. It cannot be "
                "dropped, because the transaction also removes rows, which that write may have "
                "copied. Nothing was stored. Roll back, and leave it out, or give the job an id",
                it->write_id, it->target.database, it->target.table);
    bool deletes = delete_in(record);
    int code = 0;
    for (size_t i = 0; code == 0 && i < record->n_writes; i++)
        if ((deletes || record->writes[i].truncates) && !record->writes[i].dropped)
            code = check_after(record, i, &record->writes[i], true, error);
    return code;
}

int delete_check_kept(const struct chxa_record *record, const json_t *names, struct error *error)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if ((entry->condition || entry->drops) && !chxa_is_share(record, entry->write_id) &&
            json_object_get(names, entry->write_id) == NULL)
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "the list leaves out write %s, which deletes from %s.%s, so the old "
                             "rows would stay: list it too, or roll back",
                             entry->write_id, entry->target.database, entry->target.table);
    }
    return 0;
}

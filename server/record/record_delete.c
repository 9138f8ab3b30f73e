/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_delete.h.
 */
#include "record/record_delete.h"

#include "record/record_branch.h"
#include "record/record_overwrite.h"

#include <string.h>

static bool is_same_table(const struct chxa_target *a, const struct chxa_target *b)
{
    return strcmp(a->database, b->database) == 0 && strcmp(a->table, b->table) == 0;
}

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
    return entry->condition && is_same_table(&entry->target, table);
}

const struct chxa_write *delete_find(const struct chxa_record *record,
                                     const struct chxa_target *table)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (delete_is_for(&record->writes[i], table))
            return &record->writes[i];
    return NULL;
}

int delete_refuse_size(const struct chxa_target *table, struct error *error)
{
    return error_set(
        error, CHXA_E_INVALID_QUERY,
        "the DELETEs for %s.%s exceed %zu KiB with the results of their subqueries, "
        "which is about 32000 keys of 8 bytes, or 16000 UUIDs. Delete by a range such as the day, "
        "or use a ReplacingMergeTree or an overwrite: see load-again.md",
        table->database, table->table, DELETE_BYTES_MAX / 1024);
}

bool delete_meets_shards(const struct chxa_record *record)
{
    bool any = chxa_record_is_root(record) && !record->copies;
    for (size_t i = 0; !any && i < record->n_writes; i++)
        any = record->writes[i].shares != NULL;
    return any;
}

int delete_refuse_shards(struct error *error)
{
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                     "a transaction with a DELETE cannot reach shards through a Distributed table: "
                     "use an overwrite, or one transaction on each shard's local table");
}

/* Checks the entry against the first n entries of the record. */
static int check_after(const struct chxa_record *record, size_t n, const struct chxa_write *entry,
                       struct error *error)
{
    const struct chxa_target *table = &entry->target;
    bool deletes = entry->condition_number != 0;
    uint64_t bytes = entry->condition_bytes;
    for (size_t i = 0; (deletes || entry->overwrite) && i < n; i++) {
        const struct chxa_write *earlier = &record->writes[i];
        if (earlier->dropped || !is_same_table(&earlier->target, table))
            continue;
        if (deletes ? earlier->overwrite : earlier->condition)
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "a transaction cannot both delete from %s.%s and overwrite or "
                             "truncate it: use one of the two",
                             table->database, table->table);
        if ((deletes || entry->truncates) && earlier->rows &&
            (entry->drops == NULL || overwrite_has_rows_in(earlier, entry->drops)))
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "the transaction has rows for %s.%s already, which this statement "
                             "would not remove: send %s first",
                             table->database, table->table,
                             deletes        ? "all DELETEs"
                             : entry->drops ? "the DROP PARTITION"
                                            : "the TRUNCATE");
        bytes += earlier->condition_bytes;
    }
    return bytes > DELETE_BYTES_MAX ? delete_refuse_size(table, error) : 0;
}

int delete_check_entry(const struct chxa_record *record, const struct chxa_write *entry,
                       struct error *error)
{
    return check_after(record, record->n_writes, entry, error);
}

/* Refuses a transaction that would only remove rows from the entry's table, because its query could
 * not see those that were to replace them. */
static int check_missed(const struct chxa_record *record, const struct chxa_write *entry,
                        struct error *error)
{
    bool removes = false;
    for (const struct chxa_write *other = record->writes; other < record->writes + record->n_writes;
         other++) {
        if (other->dropped || !is_same_table(&other->target, &entry->target))
            continue;
        if (other->rows)
            return 0;
        removes |= other->condition ||
                   (other->overwrite && strcmp(other->overwrite, OVERWRITE_WRITTEN) != 0);
    }
    if (!removes)
        return 0;
    return error_set(
        error, CHXA_E_INVALID_REQUEST,
        "the commit would only remove rows from %s.%s: its INSERT gave no row, and has "
        "missed what this transaction has written into %s. " MISSED_ADVICE,
        entry->target.database, entry->target.table, entry->missed);
}

int delete_check(const struct chxa_record *record, struct error *error)
{
    bool deletes = delete_in(record);
    int code = deletes && delete_meets_shards(record) ? delete_refuse_shards(error) : 0;
    for (size_t i = 0; code == 0 && i < record->n_writes; i++)
        if ((deletes || record->writes[i].truncates) && !record->writes[i].dropped)
            code = check_after(record, i, &record->writes[i], error);
    for (size_t i = 0; code == 0 && i < record->n_writes; i++)
        if (record->writes[i].missed && !record->writes[i].dropped)
            code = check_missed(record, &record->writes[i], error);
    return code;
}

int delete_check_kept(const struct chxa_record *record, const json_t *names, struct error *error)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if ((entry->condition || entry->drops) && json_object_get(names, entry->write_id) == NULL)
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "the list leaves out write %s, which deletes from %s.%s, so the old "
                             "rows would stay: list it too, or roll back",
                             entry->write_id, entry->target.database, entry->target.table);
    }
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See uncombined.h.
 */
#include "op/txn/uncombined.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "sql/table_engine.h"
#include "tables/schema/table_schema.h"

#include <string.h>

static bool engine_combines(const char *engine)
{
    return strcmp(engine, "MergeTree") != 0;
}

/* Applies `test` to the table's engine, as the record has it. */
static bool has_engine(const struct chxa_record *record, const struct chxa_target *table,
                       bool (*test)(const char *engine))
{
    const char *schema = nullptr;
    for (size_t i = 0; schema == nullptr && i < record->n_writes; i++)
        if (target_equal(&record->writes[i].target, table))
            schema = record->writes[i].target.schema;
    const struct table_structure *staged = table_schema_parse(schema);
    bool has = test(staged->engine);
    table_structure_release(staged);
    return has;
}

/* Returns the first entry that gives the table overwrite=written directly, and not through a view;
 * or NULL. */
static const struct chxa_write *find_written(const struct chxa_record *record,
                                             const struct chxa_target *table)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->overwrite && strcmp(entry->overwrite, OVERWRITE_WRITTEN) == 0 && !entry->view &&
            !entry->dropped && target_equal(&entry->target, table))
            return entry;
    }
    return NULL;
}

bool uncombined_rows_decide(const struct chxa_record *record, const struct chxa_target *table)
{
    return find_written(record, table) != NULL;
}

/* True if an INSERT that has filled `other` has parts for the table, which were not merged since. */
static bool fills_both(const struct chxa_record *record, const struct chxa_target *table,
                       const struct chxa_target *other)
{
    json_t *inserts = mem_made(json_object());
    bool found = false;
    for (size_t i = 0; i < record->n_writes; i++)
        if (target_equal(&record->writes[i].target, other))
            json_object_set_new(inserts, record->writes[i].write_id, json_true());
    for (size_t i = 0; !found && i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        found = entry->n_parts && !entry->merged && target_equal(&entry->target, table) &&
                member_true(inserts, entry->write_id);
    }
    json_decref(inserts);
    return found;
}

bool uncombined_in(const struct chxa_record *record, const struct chxa_target *table)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->overwrite && entry == find_written(record, &entry->target) &&
            has_engine(record, &entry->target, table_engine_cancels) &&
            fills_both(record, table, &entry->target))
            return has_engine(record, table, engine_combines);
    }
    return false;
}

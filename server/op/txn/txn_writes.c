/* SPDX-License-Identifier: Apache-2.0
 *
 * See txn_writes.h.
 */
#include "op/txn/txn_writes.h"

#include "base/mem.h"
#include "op/txn/answered_writes.h"
#include "record/record_branch.h"
#include "staging/part_files.h"
#include "tables/schema/table_convert.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>
#include <string.h>

/* Adds those targets that are not there yet. */
static size_t add_targets(const struct chxa_record *record, bool of_views,
                          const struct chxa_target **targets, size_t n)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_target *target = &record->writes[i].target;
        size_t j = 0;
        while (j < n && !target_equal(targets[j], target))
            j++;
        if (j == n && (record->writes[i].view != NULL) == of_views)
            targets[n++] = target;
    }
    return n;
}

const struct chxa_target **txn_targets(const struct txn *txn, size_t *ret_n)
{
    const struct chxa_record *record = &txn->record;
    const struct chxa_target **targets = mem_array(record->n_writes, sizeof *targets);
    *ret_n = add_targets(record, false, targets, 0);
    *ret_n = add_targets(record, true, targets, *ret_n);
    return targets;
}

struct txn_target *txn_find_target(struct txn *txn, const struct chxa_target *named)
{
    struct txn_target *target;
    TAILQ_FOREACH (target, &txn->targets, link)
        if (strcmp(target->alone->tables[0].database, named->database) == 0 &&
            strcmp(target->alone->tables[0].table, named->table) == 0)
            return target;
    return NULL;
}

struct chxa_part *record_parts(const struct chxa_record *record, const struct chxa_target *target,
                               size_t *ret_n)
{
    struct chxa_part *parts = mem_array(chxa_record_totals(record).parts, sizeof *parts);
    size_t n = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (target && !target_equal(&write->target, target))
            continue;
        for (size_t j = 0; j < write->n_parts; j++)
            parts[n++] = write->parts[j];
    }
    *ret_n = n;
    return parts;
}

bool record_names_part(const struct chxa_record *record, uint64_t number, uint64_t inode)
{
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].n_parts; j++)
            if (record->writes[i].parts[j].number == number &&
                record->writes[i].parts[j].inode == inode)
                return true;
    return false;
}

bool record_views_hold(const struct chxa_record *record, const struct chxa_target *target,
                       const char *stamp)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_target *staged = &record->writes[i].target;
        if (staged->views && target_equal(staged, target) &&
            (stamp == NULL || strcmp(staged->views, stamp) != 0))
            return false;
    }
    return true;
}

/* Fails with SCHEMA_CHANGED if rows that were staged under `schema` do not fit the table now. A
 * NULL schema passes. */
static int check_schema(const struct txn *txn, const struct chxa_target *target, const char *schema,
                        const struct ch_table *now, struct error *error)
{
    if (schema == NULL)
        return 0;
    char *why = NULL;
    char *copied = txn->is_from_backup ? table_schema_take_folder(schema, now->schema) : NULL;
    bool fits = table_schema_compatible_on(txn->coord->caps.version, copied ? copied : schema,
                                           now->schema, &why);
    enum causes causes = CAUSE_TABLE_ALTERED;
    if (!fits && !table_schema_same_table(copied ? copied : schema, now->schema))
        causes |= CAUSE_TABLE_RECREATED;
    else if (!fits && table_schema_has_renames(schema, now->schema, &why))
        causes |= CAUSE_COLUMN_RENAMED;
    free(copied);
    if (fits)
        return 0;
    error_set_caused(error, CHXA_E_SCHEMA_CHANGED, causes,
                     "%s.%s was altered after rows were staged: %s", target->database,
                     target->table, why);
    free(why);
    return error->code;
}

/* Checks that every schema under which rows were staged for this target fits the current table. */
int txn_check_schema(const struct txn *txn, const struct chxa_target *target,
                     const struct ch_table *now, struct error *error)
{
    const struct chxa_record *record = &txn->record;
    if (now->moved_to)
        return error_set_caused(
            error, CHXA_E_SCHEMA_CHANGED, CAUSE_TABLE_ALTERED | CAUSE_TABLE_RECREATED,
            "the table %s.%s was renamed: it is now %s, and another table has its old name",
            target->database, target->table, now->moved_to);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (target_equal(&entry->target, target) &&
            (check_schema(txn, target, entry->target.schema, now, error) ||
             check_schema(txn, target, entry->merged_schema, now, error)))
            return error->code;
    }
    return 0;
}

bool txn_schemas_pass(const struct txn *txn, const struct chxa_target *target,
                      bool (*test)(const char *staged, const char *now), const char *now)
{
    for (size_t i = 0; i < 2 * txn->record.n_writes; i++) { /* an entry may have two schemas */
        const struct chxa_write *entry = &txn->record.writes[i / 2];
        const char *staged = i % 2 ? entry->merged_schema : entry->target.schema;
        if (staged && target_equal(&entry->target, target) && !test(staged, now))
            return false;
    }
    return true;
}

/* Returns the table's paths in the order of the target's roots, which part->disk indexes. An entry
 * is NULL if the table no longer uses that disk. */
char **table_paths_by_root(const struct ch_table *table, const struct chxa_target *target)
{
    char **paths = mem_array(target->n_roots, sizeof *paths);
    for (size_t i = 0; i < target->n_roots; i++)
        for (size_t j = 0; j < table->n_disks && paths[i] == NULL; j++)
            if (strcmp(target->roots[i], table->disks[j].root) == 0)
                paths[i] = mem_strdup(table->disks[j].table_path);
    return paths;
}

static void add_root(char **roots, size_t *n, const char *root)
{
    for (size_t i = 0; i < *n; i++)
        if (strcmp(roots[i], root) == 0)
            return;
    roots[(*n)++] = mem_strdup(root);
}

char **txn_roots(const struct txn *txn, bool with_node, size_t *ret_n)
{
    const struct coord *coord = txn->coord;
    const struct chxa_record *record = &txn->record;
    size_t most = coord->n_roots, n = 0;
    for (size_t i = 0; i < record->n_writes; i++)
        most += record->writes[i].target.n_roots;
    char **roots = mem_array(most + 1, sizeof *roots);
    if (txn->home)
        add_root(roots, &n, txn->home);
    for (size_t i = 0; with_node && i < coord->n_roots; i++)
        add_root(roots, &n, coord->roots[i]);
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].target.n_roots; j++)
            add_root(roots, &n, record->writes[i].target.roots[j]);
    *ret_n = n;
    return roots;
}

void txn_add_write(struct txn *txn, struct chxa_write *write)
{
    struct chxa_record *record = &txn->record;
    if (write->seq > txn->last_seq)
        txn->last_seq = write->seq;
    txn->n_parts += write->n_parts;
    if (write->view == NULL || chxa_is_share(record, write->write_id)) {
        struct batch_known known = {.write_id = write->write_id, .body_bytes = write->body_bytes};
        memcpy(known.query_hash, write->query_hash, sizeof known.query_hash);
        memcpy(known.body_hash, write->body_hash, sizeof known.body_hash);
        batch_remember(txn, &known);
    }
    record->writes = mem_realloc(record->writes, (record->n_writes + 1) * sizeof *record->writes);
    size_t at = record->n_writes++;
    for (; at && record->writes[at - 1].seq > write->seq; at--)
        record->writes[at] = record->writes[at - 1];
    record->writes[at] = *write;
    *write = (struct chxa_write){0};
}

char *txn_part_mark(const struct op *op, const struct ch_table *table, uint64_t number)
{
    const struct coord *coord = op->coord;
    if (!(table->replicated || table->tiered || table->n_disks > 1) ||
        !coord->caps.may_drop_repeats)
        return NULL;
    /* Include the process: nodes with separate stores may use the same xid and number. */
    return mem_printf("chxa %s %llu %s-%016llx\n", op->xid, (unsigned long long)number,
                      coord->config->node, (unsigned long long)coord->random_id);
}

/* Removes the parts and syncs their folders, because a part that came back after a power cut would
 * block the commit (commit_explain.c). */
int txn_remove_parts(const struct txn *txn, const struct chxa_target *target,
                     const struct chxa_part *parts, size_t n_parts, struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1];
    int code = 0;
    staging_dir_name(txn_xid(txn), name);
    for (size_t disk = 0; code == 0 && disk < target->n_roots; disk++) {
        const char *root = target->roots[disk];
        bool any = false;
        for (size_t i = 0; code == 0 && i < n_parts; i++)
            if (parts[i].disk == disk) {
                code = staged_remove_part(txn_xid(txn), root, parts[i].number, error);
                any = true;
            }
        if (code == 0 && any && txn->coord->config->fsync) {
            char *folder = mem_printf("%s/chxa/%s", root, name);
            code = dir_sync(folder, error);
            free(folder);
        }
    }
    return code;
}

void record_discard_all(struct chxa_record *next, const struct chxa_record *record)
{
    size_t n = 0;
    uint64_t *numbers = mem_array(chxa_record_totals(record).parts, sizeof *numbers);
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].n_parts; j++)
            numbers[n++] = record->writes[i].parts[j].number;
    chxa_record_set_discarded(next, record, numbers, n);
    free(numbers);
}

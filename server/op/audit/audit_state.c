/* SPDX-License-Identifier: Apache-2.0
 *
 * See audit_state.h.
 */
#include "op/audit/audit_state.h"

#include "base/mem.h"
#include "op/audit/audit.h"

#include <stdlib.h>
#include <string.h>

void audits_open(struct coord *coord)
{
    coord->audits = mem_alloc(sizeof *coord->audits);
    TAILQ_INIT(&coord->audits->auditors);
}

struct auditor *auditor_take(struct coord *coord, const char *database)
{
    struct auditor *auditor = TAILQ_FIRST(&coord->audits->auditors);
    while (auditor && strcmp(auditor->database, database) != 0)
        auditor = TAILQ_NEXT(auditor, link);
    if (auditor == NULL) {
        auditor = mem_alloc(sizeof *auditor);
        auditor->database = mem_strdup(database);
        TAILQ_INIT(&auditor->tables);
        TAILQ_INSERT_TAIL(&coord->audits->auditors, auditor, link);
    }
    if (auditor->is_busy)
        return NULL;
    auditor->is_busy = true;
    return auditor;
}

void auditor_leave(struct coord *coord, struct auditor *auditor)
{
    auditor->is_busy = false;
    if (!TAILQ_EMPTY(&auditor->tables))
        return;
    TAILQ_REMOVE(&coord->audits->auditors, auditor, link);
    free(auditor->database);
    free(auditor);
}

struct audit_table *auditor_find(const struct auditor *auditor, const char *name)
{
    struct audit_table *table = TAILQ_FIRST(&auditor->tables);
    while (table && strcmp(table->name, name) != 0)
        table = TAILQ_NEXT(table, link);
    return table;
}

struct audit_table *auditor_add(struct auditor *auditor, const char *name,
                                const struct chxa_record *record)
{
    struct audit_table *earlier = auditor_find(auditor, name);
    struct audit_table *table = mem_alloc(sizeof *table);
    table->name = mem_strdup(name);
    table->xid = mem_strdup(record->xid);
    table->created_ms = record->created_ms;
    TAILQ_INSERT_TAIL(&auditor->tables, table, link);
    if (earlier)
        auditor_remove(auditor, earlier);
    return table;
}

void auditor_remove(struct auditor *auditor, struct audit_table *table)
{
    TAILQ_REMOVE(&auditor->tables, table, link);
    free(table->name);
    free(table->xid);
    free(table);
}

const struct txn *audit_find_prepared(struct coord *coord, const char *xid, int64_t created_ms)
{
    const struct txn *txn = txn_find(coord, xid);
    bool is_prepared = txn && txn->record.state == CHXA_PREPARED &&
                       txn->record.created_ms == created_ms && txn_is_ours(txn);
    return is_prepared ? txn : NULL;
}

bool audit_table_is_needed(struct coord *coord, const struct audit_table *table)
{
    return table->is_shown && audit_find_prepared(coord, table->xid, table->created_ms);
}

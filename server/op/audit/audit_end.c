/* SPDX-License-Identifier: Apache-2.0
 *
 * Drops one user's audit tables that are no longer needed, and what a failed audit has left.
 *
 * After a crash, recovery finds some of these tables, and drops them (scratch/scratch.h).
 */
#include "op/audit/audit.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/audit/audit_state.h"

#include <stdlib.h>

#define RETRY_MS 2000U

struct audit_end {
    struct op op;
    struct auditor *auditor;
    struct audit_table *table; /* the next to drop */
};

static op_step_run audit_end_drop;

static const struct op_step audit_end_steps[] = {
    /* for each table: DROP TABLE, without waiting for its readers */
    {"drop", audit_end_drop, STEP_SENDS, FOR_AUDIT},
};

OP_KIND(audit_end);

/* Returns the first table from this one on that can be dropped, or NULL. */
static struct audit_table *find_unneeded(struct coord *coord, struct audit_table *table)
{
    while (table && audit_table_is_needed(coord, table))
        table = TAILQ_NEXT(table, link);
    return table;
}

void audits_sweep(struct coord *coord)
{
    struct auditor *auditor = NULL;
    TAILQ_FOREACH (auditor, &coord->audits->auditors, link) {
        struct audit_table *table = find_unneeded(coord, TAILQ_FIRST(&auditor->tables));
        if (table == NULL || auditor->is_busy || clock_monotonic_ms() < auditor->retry_ms)
            continue;
        struct audit_end *end = mem_alloc(sizeof *end);
        end->auditor = auditor_take(coord, auditor->database);
        end->table = table;
        op_start(&end->op, &audit_end_kind, coord, NULL, NULL);
    }
}

/* Goes on to the next table. One that ClickHouse refuses to drop must not keep the others. */
static void dropped(void *arg, const struct ch_answer *answer)
{
    struct audit_end *end = arg;
    struct audit_table *table = end->table;
    end->table = find_unneeded(end->op.coord, TAILQ_NEXT(table, link));
    if (answer->code && end->auditor->retry_ms == 0)
        log_warn("cannot drop an audit table; retrying", "xid=%s error=\"%s\"", table->xid,
                 error_message(answer->error));
    if (answer->code)
        end->auditor->retry_ms = clock_monotonic_ms() + RETRY_MS;
    else
        auditor_remove(end->auditor, table);
    if (end->table && (answer->code == 0 || answer->code == CHXA_E_CLICKHOUSE_REJECTED))
        op_goto(&end->op, audit_end_drop);
    else
        op_next(&end->op);
}

static void audit_end_drop(struct op *op)
{
    struct audit_end *end = (struct audit_end *)op;
    const struct coord *coord = op->coord;
    scratch_drop_in_use(coord->client, &coord->caps, end->auditor->database, end->table->name,
                        dropped, end);
    op_sent(op);
}

static void audit_end_finished(struct op *op, int code)
{
    (void)code; /* a later sweep finds what is left */
    auditor_leave(op->coord, ((struct audit_end *)op)->auditor);
}

static void audit_end_release(struct op *op)
{
    free(op);
}

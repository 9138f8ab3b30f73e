/* SPDX-License-Identifier: Apache-2.0
 *
 * The tables that audits have made, by user. A table is listed before the statement that makes it is
 * sent, and until its DROP has succeeded. So a lost answer leaves none behind.
 */
#ifndef CHXA_OP_AUDIT_AUDIT_STATE_H
#define CHXA_OP_AUDIT_AUDIT_STATE_H

#include "op/txn/txn.h"

struct audit_table {
    TAILQ_ENTRY(audit_table) link;
    char *name;
    bool is_shown; /* an audit has answered with it. All others are dropped */
    char *xid;
    int64_t created_ms; /* of the transaction, because an id can be used again */
};

struct auditor {
    TAILQ_ENTRY(auditor) link;
    char *database;
    /* A preview comes before its later name, so that no late RENAME can follow both DROPs. */
    TAILQ_HEAD(, audit_table) tables;
    bool is_busy;      /* an audit or a DROP is running; only that changes the tables */
    uint64_t retry_ms; /* monotonic: no DROP starts earlier */
};

struct coord_audits {
    TAILQ_HEAD(, auditor) auditors;
};

/* Returns the auditor with that database, and makes it busy. NULL if it is busy already. */
struct auditor *auditor_take(struct coord *coord, const char *database);
/* Marks the auditor as no longer busy, and frees it if it has no tables. */
void auditor_leave(struct coord *coord, struct auditor *auditor);

/* Returns the table of that name, or NULL. */
struct audit_table *auditor_find(const struct auditor *auditor, const char *name);
/* Lists a table last, in place of one with the same name. */
struct audit_table *auditor_add(struct auditor *auditor, const char *name,
                                const struct chxa_record *record);
void auditor_remove(struct auditor *auditor, struct audit_table *table);

/* Returns the transaction if this node has it, and it is still Prepared; else NULL. */
const struct txn *audit_find_prepared(struct coord *coord, const char *xid, int64_t created_ms);
/* True if the table is shown, and its transaction is still Prepared. */
bool audit_table_is_needed(struct coord *coord, const struct audit_table *table);

#endif

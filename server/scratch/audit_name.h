/* SPDX-License-Identifier: Apache-2.0
 *
 * The names of audit tables (op/audit/audit.h), which stand beside their user's inboxes.
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_AUDIT_NAME_H
#define CHXA_SCRATCH_AUDIT_NAME_H

#include <stdbool.h>
#include <stddef.h>

/* Returns <xid>__<database>__<table>, malloc'd. */
char *audit_name(const char *xid, const char *database, const char *table);
/* True if the name has that form. */
bool audit_name_matches(const char *name);
/* Returns by how many bytes the name is too long for a table of that database; 0 if it fits. */
size_t audit_name_excess(const char *database, const char *name);

#endif

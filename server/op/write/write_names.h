/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses a write's query id, and puts the real table names into its errors. A client knows its own
 * query id and its own tables, and has never heard of ours.
 */
#ifndef CHXA_OP_WRITE_WRITE_NAMES_H
#define CHXA_OP_WRITE_WRITE_NAMES_H

#include "op/coord.h"

/* Refuses a write whose rows would get our query id in place of the client's. */
int write_name_check(const struct coord_write *write, struct error *error);
/* Sets write->query_id for its next statement. has_own_login: that of the caller. */
void write_name_statement(struct coord_write *write, bool has_own_login);
/* Notes that the statement with the caller's login has ended. */
void write_name_ended(const struct coord_write *write);
/* Puts the real tables into ClickHouse's message, for the inbox, scratch tables and previews. */
void write_name_tables(const struct coord_write *write, struct error *error);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the tables and views that system.tables hides from the node's account, from ClickHouse's folder
 * `metadata`. Only an account without GRANT_SEE needs that. It costs a query and a read of each such file.
 *
 * The definitions have their secrets (table_file.h). Take only names from them.
 *
 * Threads: the loop's, and a worker that reads. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_TABLES_HIDDEN_TABLE_UNSEEN_H
#define CHXA_TABLES_HIDDEN_TABLE_UNSEEN_H

#include "tables/table.h"

/* A row of the list. CREATE has one line, as in system.tables. */
enum { UNSEEN_DATABASE, UNSEEN_NAME, UNSEEN_UUID, UNSEEN_CREATE };

/* False if the account is known to see every table. */
bool table_unseen_may_exist(const struct ch_caps *caps);

/* Only code, error and rows of the answer count. A table that is created meanwhile may be in the list.
 * Errors: as in ch_ask.h; ACCESS_DENIED, with the grant to give, if the folder cannot be read. */
void table_unseen_list(struct ch_client *client, const struct ch_caps *caps, ch_answer_cb *done,
                       void *arg);

#endif

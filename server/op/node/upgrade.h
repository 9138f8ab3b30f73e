/* SPDX-License-Identifier: Apache-2.0
 *
 * The operations that convert what older releases left. server/README.md has the table of formats.
 */
#ifndef CHXA_OP_UPGRADE_H
#define CHXA_OP_UPGRADE_H

#include "base/error.h"

#include <stdbool.h>

struct coord;

/* Converts the open transactions and the folders of revision 8f42924. Recovery calls it after it
 * has loaded the open transactions. reload: the records in memory are outdated now. After an error,
 * call it again. */
typedef void upgrade_node_cb(void *arg, int code, const struct error *error, bool reload);
void upgrade_node_start(struct coord *coord, upgrade_node_cb *done, void *arg);

/* Converts and indexes all nodes' records, in the background, if store_upgrade_due. It runs in
 * place of retention: coord->node->retention must be free. */
void upgrade_store_start(struct coord *coord);

#endif

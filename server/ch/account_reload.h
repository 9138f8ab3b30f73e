/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes the password of the node's account while the node runs.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_ACCOUNT_RELOAD_H
#define CHXA_CH_ACCOUNT_RELOAD_H

#include "base/config.h"
#include "ch/ch_http.h"

/* Reads clickhouse_password_file again. If ClickHouse accepts that password, the configuration and
 * the client get it. The log tells the result. False: there is no such file to read. */
bool account_reload(struct config *config, struct ch_client *client);

#endif

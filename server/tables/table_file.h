/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the definition of a table or view from ClickHouse's own file.
 *
 * System tables show '[HIDDEN]' in place of whatever may be a secret: the arguments of disk(), the
 * key of encrypt() or HMAC(), the password of a table function. A copy made from that text would
 * fail, or silently compute other values. The file has the real text.
 *
 * That text goes only back to ClickHouse. It must never reach a record, an error or the log.
 */
#ifndef CHXA_CH_TABLE_FILE_H
#define CHXA_CH_TABLE_FILE_H

#include <stdbool.h>

/* For errors: why the file is needed, and the way out. */
#define TABLE_FILE_NEEDED                                                                          \
    "ClickHouse hides a secret in its definition, and chxad cannot read the definition from "      \
    "ClickHouse's folder `metadata`. Run chxad as ClickHouse's operating-system user"

/* True if ClickHouse has hidden something in this text. Pure. */
bool table_file_is_needed(const char *shown);

/* Returns the file's ATTACH statement (malloc'd), or NULL if it cannot be read. server_path may be
 * NULL. Blocks: call it on a worker thread. */
char *table_file_read(const char *server_path, const char *database, const char *name);

#endif

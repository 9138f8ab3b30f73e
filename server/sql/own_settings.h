/* SPDX-License-Identifier: Apache-2.0
 *
 * Cuts chxad's own settings out of an INSERT's SETTINGS clauses, because ClickHouse does not know
 * them. They are for clients that can only send SQL. Pure; any thread.
 */
#ifndef CHXA_SQL_OWN_SETTINGS_H
#define CHXA_SQL_OWN_SETTINGS_H

#include "sql/insert_head.h"

/* Returns false if the setting must stay. The setting is valid during the call. */
typedef bool own_setting_taker(void *arg, const struct insert_setting *setting);

/* Returns the statement without the settings that were taken, malloc'd. NULL: none was, or the
 * statement cannot be parsed; its write then says what is wrong with it. */
char *own_settings_take(const char *statement, insert_parameter *parameter, void *parameter_arg,
                        own_setting_taker *take, void *arg);
/* Appends the statement from the offset `from` on, with each deduplication token emptied. The
 * coordinator refuses one in a statement. */
void own_settings_empty_token(const char *statement, size_t from, const struct insert_head *head,
                              struct buf *out);
/* True if the INSERT's SETTINGS remove rows, so that it asks for a transaction of its own. */
bool own_settings_remove_rows(const struct insert_head *head);

#endif

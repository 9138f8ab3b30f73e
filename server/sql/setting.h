/* SPDX-License-Identifier: Apache-2.0
 *
 * Helps to compare two values of a setting of ClickHouse's. Pure; any thread.
 */
#ifndef CHXA_SQL_SETTING_H
#define CHXA_SQL_SETTING_H

#include <stdbool.h>

/* A URL can only make a custom setting a string. So one of another type gets a second setting beside it,
 * whose name ends like this, and which travels wherever the first one does (op/write/job/typed_settings.h). */
#define SETTING_TYPED "__chxa_typed"

/* True for settings that cannot change the rows: limits on resources, priorities, logging. */
bool setting_is_about_resources(const char *name);
/* Returns the value, with true and false as system.settings shows them. */
const char *setting_normal(const char *value);
/* True for 0 and false. value may be NULL. */
bool setting_is_off(const char *value);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * See setting.h.
 */
#include "sql/setting.h"

#include "proto/text.h"

#include <string.h>
#include <strings.h>

bool setting_is_about_resources(const char *name)
{
    return (chxa_has_prefix(name, "max_") &&
            strcmp(name, "max_partitions_per_insert_block") != 0) ||
           chxa_has_prefix(name, "min_") || chxa_has_prefix(name, "log_") ||
           strstr(name, "timeout") || strstr(name, "priority") || strcmp(name, "workload") == 0;
}

const char *setting_normal(const char *value)
{
    return strcasecmp(value, "true") == 0 ? "1" : strcasecmp(value, "false") == 0 ? "0" : value;
}

bool setting_is_off(const char *value)
{
    return value && strcmp(setting_normal(value), "0") == 0;
}

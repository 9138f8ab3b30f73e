/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_definer.h. A user's settings are an object. Each value is a row of RULES_SETTINGS, merged
 * from all rows that apply.
 */
#include "scratch/view_definer.h"

#include "base/mem.h"
#include "proto/member.h"
#include "sql/no_effect.h"
#include "sql/setting.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

/* These decide how fast a view runs, or whether it may, but not which rows it makes. */
static const char *const harmless[] = {
    "max_partitions_per_insert_block",
    "readonly",
    "force_*",
    "*_cache*",
    "*profiler*",
    "memory_*",
    "load_balancing",
    "input_format_*",
    "insert_quorum*",
    "*_sync",
    "allow_suspicious_*",
    "allow_introspection_functions",
    "distributed_ddl_*",
    "output_format_pretty_*",
    "queue_max_wait_ms",
    "parallel_view_processing",
    "opentelemetry_*",
    "default_table_engine",
};

/* These change no expression of a table, unless it has a subquery. */
static const char *const for_queries[] = {
    "*distributed*", "*replica*", "*shard*", "*group_by*", "*aggregation*", "final",
};

static bool matters(const char *name, const char *select)
{
    for (size_t i = 0; i < sizeof harmless / sizeof *harmless; i++)
        if (fnmatch(harmless[i], name, 0) == 0)
            return false;
    for (size_t i = 0; select && i < sizeof for_queries / sizeof *for_queries; i++)
        if (fnmatch(for_queries[i], name, 0) == 0 && !strcasestr(select, "select"))
            return false;
    if (setting_is_about_resources(name) || no_effect(NO_EFFECT_SETTING, name) ||
        no_effect(NO_EFFECT_PROFILE, name))
        return false;
    return !(select && strstr(name, "join") && !strcasestr(select, "join"));
}

/* ---- a user's settings ---- */

struct gathering {
    const json_t *rows;
    json_t *settings;
    json_t *entered; /* the profiles so far; they may inherit in a circle */
};

/* A later row wins. So we go backwards, and only fill gaps.
 * NOLINTNEXTLINE(misc-no-recursion): each profile is entered once */
static void gather(struct gathering *gathering, size_t column, const char *holder)
{
    if (column == SETTING_OF_PROFILE) {
        if (*holder == '\0' || json_object_get(gathering->entered, holder))
            return;
        json_object_set_new(gathering->entered, holder, json_true());
    }
    for (size_t i = json_array_size(gathering->rows); i-- > 0;) {
        json_t *row = json_array_get(gathering->rows, i);
        if (strcmp(member_at(row, column), holder) != 0)
            continue;
        const char *name = member_at(row, SETTING_NAME);
        json_t *merged = json_object_get(gathering->settings, name);
        if (merged == NULL && *name)
            json_object_set_new(gathering->settings, name, json_copy(row));
        for (size_t j = SETTING_VALUE; j <= SETTING_WRITABILITY; j++)
            if (json_is_null(json_array_get(merged, j)))
                json_array_set(merged, j, json_array_get(row, j));
        gather(gathering, SETTING_OF_PROFILE, member_at(row, SETTING_INHERITS));
    }
}

/* ClickHouse has no fixed order among a user's roles, nor among the profiles that name the user. */
static void gather_each(struct gathering *gathering, size_t column, const json_t *holders,
                        bool backwards)
{
    size_t n = json_array_size(holders);
    for (size_t i = 0; i < n; i++)
        gather(gathering, column, member_at(holders, backwards ? n - 1 - i : i));
}

static json_t *settings_of(const json_t *rules, const struct view_user *user, bool backwards)
{
    struct gathering gathering = {json_array_get(rules, RULES_SETTINGS), mem_made(json_object()),
                                  mem_made(json_object())};
    json_t *roles = view_rules_roles(rules, user), *names = mem_made(json_array()), *item;
    const char *role;
    size_t i;
    gather(&gathering, SETTING_OF_USER, user->name);
    json_object_foreach (roles, role, item)
        json_array_append_new(names, json_string(role));
    gather_each(&gathering, SETTING_OF_ROLE, names, backwards);
    json_array_clear(names);
    json_array_foreach (json_array_get(rules, RULES_PROFILES), i, item)
        if (view_rule_applies(item, user->name, roles))
            json_array_append(names, json_array_get(item, RULE_NAME));
    gather_each(&gathering, SETTING_OF_PROFILE, names, backwards);
    gather(&gathering, SETTING_OF_PROFILE, "default");
    json_decref(gathering.entered);
    json_decref(names);
    json_decref(roles);
    return gathering.settings;
}

/* ---- comparing ---- */

static const char *value_in(const json_t *row)
{
    return json_string_value(json_array_get(row, SETTING_VALUE));
}

/* Returns the value that the view has in a direct INSERT. */
static const char *direct_value(const json_t *of_definer, const char *written, bool is_changed)
{
    const char *min = member_at(of_definer, SETTING_MIN), *max = member_at(of_definer, SETTING_MAX);
    if (!is_changed || strcmp(member_at(of_definer, SETTING_WRITABILITY), "CONST") == 0)
        return value_in(of_definer) ? value_in(of_definer) : member_at(of_definer, SETTING_DEFAULT);
    if (*min && strtod(written, NULL) < strtod(min, NULL))
        return min;
    return *max && strtod(written, NULL) > strtod(max, NULL) ? max : written;
}

static char *compare(const struct view_writer *writer, const char *definer, const char *select,
                     bool backwards)
{
    json_t *own = settings_of(writer->rules, &writer->user, backwards), *row;
    json_t *theirs = settings_of(writer->rules, &(struct view_user){.name = definer}, backwards);
    const char *name;
    char *found = NULL;
    json_object_foreach (theirs, name, row) {
        if (found || !matters(name, select))
            continue;
        const char *usual = member_at(row, SETTING_DEFAULT);
        const char *profiled = value_in(json_object_get(own, name));
        const char *written = writer->setting(writer->arg, name);
        written = setting_normal(written ? written : profiled ? profiled : usual);
        /* ClickHouse drops a value that the user has anyway. */
        const char *direct = direct_value(row, written, profiled || strcmp(written, usual) != 0);
        if (strcmp(setting_normal(direct), written) != 0)
            found = mem_strdup(name);
    }
    json_decref(own);
    json_decref(theirs);
    return found;
}

char *view_definer_differs(const struct view_writer *writer, const char *definer,
                           const char *select)
{
    char *found = compare(writer, definer, select, false);
    return found ? found : compare(writer, definer, select, true);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See profile_compare.h. An answer has the fields of struct row for each setting, sorted by name,
 * with a NUL after each field. An empty name ends it.
 */
#include "callers/profile_compare.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/insert_head.h"
#include "sql/no_effect.h"
#include "sql/setting.h"
#include "sql/sql.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>

#define PARTITIONS_MAX "max_partitions_per_insert_block"
#define NULL_FOR_EMPTY "aggregate_functions_null_for_empty"

char *profile_sql(const char *first, bool is_old, enum profile_lifts lifts)
{
    struct buf sql = {0};
    /* With this setting, groupArray fails. It changes the rows of views, so we put it back. */
    bool nests = lifts >= PROFILE_LIFTS_RESULT && !is_old;
    if (nests)
        buf_puts(&sql, "SELECT replaceOne(answer, '" NULL_FOR_EMPTY "\\x000', "
                       "concat('" NULL_FOR_EMPTY "\\0', "
                       "toString(toUInt8(getSetting('" NULL_FOR_EMPTY "'))))) FROM (");
    buf_printf(&sql, "SELECT concat(%s", first);
    buf_puts(&sql, "arrayStringConcat(arraySort(groupArray(concat("
                   "name, '\\0', value, '\\0', toString(changed), '\\0', ");
    buf_puts(&sql, is_old ? "'\\0\\0\\0\\0'"
                          : "type, '\\0', toString(readonly), '\\0', ifNull(min, ''), '\\0', "
                            "ifNull(max, ''), '\\0'");
    buf_puts(&sql, ")))), '\\0') AS answer FROM system.settings");
    if (nests)
        buf_puts(&sql, " SETTINGS " NULL_FOR_EMPTY " = 0)");
    /* Not in the URL: ClickHouse drops a value that the account has, before a named profile. */
    if (lifts >= PROFILE_LIFTS_RESULT)
        buf_puts(&sql, " SETTINGS max_result_bytes = 0");
    if (lifts >= PROFILE_LIFTS_RESULT && !is_old)
        buf_puts(&sql, ", offset = 0, use_query_cache = 0, additional_result_filter = '', "
                       "implicit_transaction = 0");
    if (lifts == PROFILE_LIFTS_ALL)
        buf_puts(&sql, ", max_rows_to_read = 0, max_bytes_to_read = 0, max_columns_to_read = 0, "
                       "max_temporary_columns = 0, max_temporary_non_const_columns = 0");
    if (lifts == PROFILE_LIFTS_ALL && !is_old)
        buf_puts(&sql, ", max_rows_to_read_leaf = 0, max_bytes_to_read_leaf = 0");
    buf_puts(&sql, " FORMAT TabSeparatedRaw");
    return buf_take(&sql);
}

/* ---- an answer ---- */

struct row {
    const char *name, *value, *changed, *type;
    const char *fixed, *min, *max; /* the constraints */
};

/* Reads the row at *at, and advances. False at the end of the list, or of a cut answer. */
static bool next_row(const struct buf *answer, size_t *at, struct row *ret_row)
{
    const char **fields[] = {&ret_row->name,  &ret_row->value, &ret_row->changed, &ret_row->type,
                             &ret_row->fixed, &ret_row->min,   &ret_row->max};
    if (*at >= answer->len || answer->data[*at] == '\0')
        return false;
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        if (*at >= answer->len)
            return false;
        *fields[i] = answer->data + *at;
        *at += strlen(*fields[i]) + 1;
    }
    return true;
}

bool profile_is_whole(const struct buf *answer)
{
    size_t at = 0;
    struct row row;
    /* A profile can also compress the answer, or choose another format. */
    while (next_row(answer, &at, &row))
        if (chxa_choice(row.changed, "0|1") < 0)
            return false;
    if (at == 0 || at >= answer->len)
        return false;
    /* Only over HTTP does a line break follow. */
    return at + 1 == answer->len || answer->data[at + 1] == '\n' || answer->data[at + 1] == '\r';
}

/* Finds a setting; the names must be asked for in order. Custom settings may be missing. */
static bool find_row(const struct buf *answer, size_t *at, const char *name, struct row *ret_row)
{
    for (size_t next = *at; next_row(answer, &next, ret_row); *at = next) {
        int order = strcmp(ret_row->name, name);
        if (order >= 0)
            return order == 0;
    }
    return false;
}

/* Returns the value as a URL must have it, for the caller to free. */
static char *url_value(const struct row *row)
{
    const char *value = row->value;
    if (strncmp(value + (*value == '\''), "auto(", strlen("auto(")) == 0)
        return mem_strdup("0"); /* a number of threads */
    if (strcmp(row->type, "Custom") != 0)
        return mem_strdup(value);
    /* A custom setting is shown as 'text' or Type_value. A URL can only make it a text. */
    const char *behind_type = strchr(value, '_');
    if (*value != '\'' || strlen(value) < 2)
        return mem_strdup(behind_type ? behind_type + 1 : value);
    char *text = mem_strndup(value + 1, strlen(value) - 2);
    sql_tsv_unescape(text);
    return text;
}

/* ---- which settings apply ---- */

/* True for settings that stay the node's, whatever the caller's profile says. */
static bool stays(const struct row *row)
{
    const char *name = row->name;
    /* A caller without a quorum gets that of the node's account. */
    if (strcmp(name, "insert_quorum") == 0)
        return strcmp(row->value, "0") == 0;
    return insert_setting_refused(name) || no_effect(NO_EFFECT_PROFILE, name) ||
           strcmp(name, "readonly") == 0;
}

/* True if the row's constraints allow another value. */
static bool allows(const struct row *row, const char *value)
{
    double number = strtod(value, NULL);
    return *row->fixed != '1' && !(*row->min && number < strtod(row->min, NULL)) &&
           !(*row->max && number > strtod(row->max, NULL));
}

/* ---- comparing ---- */

void profile_mark_typed(struct ch_params *params, const char *name, const char *value)
{
    char *mark = mem_printf("%s" SETTING_TYPED, name);
    ch_params_add(params, mark, value);
    free(mark);
}

bool profile_is_custom(const struct buf *answer, const char *name)
{
    struct row row;
    return !find_row(answer, &(size_t){0}, name, &row) || strcmp(row.type, "Custom") == 0;
}

static void add(struct ch_params *params, const struct row *row)
{
    char *value = url_value(row);
    ch_params_add(params, row->name, value);
    if (strcmp(row->type, "Custom") == 0 && *row->value != '\'')
        profile_mark_typed(params, row->name, value);
    free(value);
}

/* Compares the two accounts' values of one setting, and adds the result to the profile.
 * node: NULL if the node's account lacks the setting. */
static int compare_rows(const struct row *caller, const struct row *node, const char *user,
                        struct caller_profile *profile, struct error *error)
{
    bool differs = node == NULL || strcmp(caller->value, node->value) != 0;
    if (strcmp(caller->name, "readonly") == 0 && strcmp(caller->value, "0") != 0)
        return error_set(error, CHXA_E_ACCESS_DENIED,
                         "user %s may not insert with this profile: it sets readonly", user);
    if (node && *node->changed == '1')
        add(&profile->of_account, node);
    if (strstr(caller->name, "deduplicate") || strcmp(caller->name, "async_insert") == 0 ||
        strcmp(caller->name, "wait_for_async_insert") == 0)
        add(&profile->deduplication, caller);
    if (strcmp(caller->name, TABLE_DROP_LIMIT) == 0 ||
        strcmp(caller->name, TABLE_TRUNCATE_LIMIT) == 0) {
        if (*caller->changed == '1') /* unset, it shows a value that does not apply */
            add(&profile->drop_limits, caller);
        return 0;
    }
    if (stays(caller))
        return 0;
    if (strcmp(caller->name, PARTITIONS_MAX) == 0) {
        profile->partitions_max = strtoull(caller->value, NULL, 10);
        profile->may_lift_partitions = node && allows(node, "0");
    }
    if (strcmp(caller->name, INSERT_THREADS) == 0)
        profile->may_drop_threads = allows(caller, "1");
    if (differs && node && !allows(node, caller->value)) {
        if (!setting_is_about_resources(caller->name))
            return error_set(error, CHXA_E_SETTING_REFUSED,
                             "the profile of user %s has %s = '%.200s', and a constraint forbids "
                             "chxad's account that value: remove the constraint from the "
                             "profile of chxad's account",
                             user, caller->name, caller->value);
        add(&profile->settings, node);
        return 0;
    }
    if (differs)
        add(&profile->differences, caller);
    if (differs || *caller->changed == '1')
        add(&profile->settings, caller);
    return 0;
}

int profile_compare(const struct buf *of_caller, const struct buf *of_node, const char *user,
                    struct caller_profile *ret_profile, struct error *error)
{
    size_t at_caller = 0, at_node = 0;
    struct row caller, node;
    int code = 0;
    *ret_profile = (struct caller_profile){0};
    while (code == 0 && next_row(of_caller, &at_caller, &caller)) {
        bool shared = find_row(of_node, &at_node, caller.name, &node);
        code = compare_rows(&caller, shared ? &node : NULL, user, ret_profile, error);
    }
    return code;
}

void profile_changes(const struct buf *answer, const struct buf *before, struct ch_params *params)
{
    size_t at = 0, at_before = 0;
    struct row row, old;
    while (next_row(answer, &at, &row))
        if (!find_row(before, &at_before, row.name, &old) || strcmp(row.value, old.value) != 0)
            add(params, &row);
}

void profile_clear(struct caller_profile *profile)
{
    ch_params_clear(&profile->differences);
    ch_params_clear(&profile->settings);
    ch_params_clear(&profile->of_account);
    ch_params_clear(&profile->deduplication);
    ch_params_clear(&profile->drop_limits);
    *profile = (struct caller_profile){0};
}

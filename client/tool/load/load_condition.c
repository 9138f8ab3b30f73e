/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa load --delete and --delete-from: the writes with the DELETEs.
 *
 * These writes come first, and have fixed ids. So a resumed load is compared with them, and the replay
 * of a committed load deletes nothing.
 */
#include "client/tool/ask.h"
#include "load.h"
#include "proto/text.h"

const char *load_condition_check(const struct tool_options *options, const struct load_plan *plan)
{
    const char *condition = options->delete_where;
    if (condition == NULL)
        return options->delete_from.n ? "load: --delete-from needs --delete" : NULL;
    if (condition[strspn(condition, " \t\r\n")] == '\0')
        return "load: --delete is empty: give a condition, as after WHERE";
    if (options->overwrite)
        return "load: give either --delete or --overwrite";
    if (load_query_target(plan->files[0].query) == NULL)
        return "load: --delete needs --table, or a query that begins with INSERT INTO and a "
               "table's name";
    for (size_t i = 0; i < options->delete_from.n; i++) {
        const char *table, *cluster, *own;
        if (!load_query_split_where(options->delete_from.items[i], &table, &cluster, &own))
            return "load: --delete-from takes DB.TABLE, or 'DB.TABLE WHERE condition'";
    }
    return NULL;
}

/* Gives the write the settings that say which rows are meant. Others may change when a load is resumed. */
static int choose_settings(struct load *load, bool is_own, struct chxa_error *error)
{
    const struct tool_list *given = &load->tool->options->setting;
    struct tool_list chosen = {0};
    for (size_t i = 0; i < given->n; i++) {
        const char *setting = given->items[i];
        if (chxa_has_prefix(setting, "database=") || chxa_has_prefix(setting, "role=") ||
            chxa_has_prefix(setting, "param_") || chxa_has_prefix(setting, "session_timezone="))
            tool_list_add(&chosen, setting);
    }
    if (is_own)
        tool_list_add(&chosen, load_count_setting(load));
    if (is_own && load->tool->options->views_apply)
        tool_list_add(&chosen, "views=apply");
    return chxa_txn_set_settings(load->txn, chosen.items, chosen.n, error);
}

/* Sends one DELETE. `option` names it in an error. */
static int send_delete(struct load *load, const char *table, const char *condition,
                       const char *write_id, const char *option)
{
    struct chxa_error error;
    const char *statement = tool_printf("DELETE FROM %s WHERE %s", table, condition);
    int code = choose_settings(load, strcmp(write_id, LOAD_DELETE_ID) == 0, &error);
    if (code == CHXA_OK)
        code = chxa_write(load->txn, statement, NULL, 0, write_id, false, NULL, &error);
    if (code == CHXA_ERR_WRITE_ID_REUSED)
        return load_resume_refuse(
            load,
            tool_printf("%s was begun with another table, --delete or --delete-from", load->xid));
    return code == CHXA_OK ? TOOL_OK : ask_failed(load->tool, option, &error);
}

int load_condition_write(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    if (options->delete_where == NULL)
        return TOOL_OK;
    /* The load's own table comes last, because no subquery may read a table after its DELETE. */
    for (size_t i = 0; i < options->delete_from.n; i++) {
        const char *table = "", *cluster = "", *own = NULL;
        load_query_split_where(options->delete_from.items[i], &table, &cluster, &own);
        int rc = send_delete(load, tool_printf("%s%s", load_table_in_sql(table), cluster),
                             own ? own : options->delete_where,
                             tool_printf(LOAD_DELETE_ID ":%zu", i + 1),
                             tool_printf("--delete-from %s", table));
        if (rc != TOOL_OK)
            return rc;
    }
    return send_delete(load, load_query_target(load->plan.files[0].query), options->delete_where,
                       LOAD_DELETE_ID, "--delete");
}

const char *load_condition_differs(const struct load *load, const json_t *record)
{
    const struct tool_options *options = load->tool->options;
    const json_t *write = NULL;
    size_t i = 0, n_others = 0;
    bool has_last = false;
    json_array_foreach (json_object_get(record, "writes"), i, write) {
        const char *id = member_text(write, "write_id");
        has_last = has_last || strcmp(id, LOAD_DELETE_ID) == 0;
        n_others += chxa_has_prefix(id, LOAD_DELETE_ID ":");
    }
    bool deletes = has_last || n_others > 0;
    if (deletes != (options->delete_where != NULL))
        return deletes ? "was begun with --delete" : "was begun without --delete";
    if (n_others > options->delete_from.n || (has_last && n_others < options->delete_from.n))
        return "was begun with other --delete-from options";
    return NULL;
}

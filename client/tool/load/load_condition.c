/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa load --delete: the write with the DELETE.
 *
 * It comes first, and has a fixed write id. So a resumed load is compared with it, and the replay of a
 * committed load deletes nothing. A node before 0.5.0 refuses it, because it is no INSERT.
 */
#include "client/tool/ask.h"
#include "load.h"
#include "proto/text.h"

const char *load_condition_check(const struct tool_options *options, const struct load_plan *plan)
{
    const char *condition = options->delete_where;
    if (condition == NULL)
        return NULL;
    if (condition[strspn(condition, " \t\r\n")] == '\0')
        return "load: --delete is empty: give a condition, as after WHERE";
    if (options->overwrite)
        return "load: give either --delete or --overwrite";
    if (load_query_target(plan->files[0].query) == NULL)
        return "load: --delete needs --table, or a query that begins with INSERT INTO and a "
               "table's "
               "name";
    return NULL;
}

/* Gives the write the settings that say which rows are meant. Others may change when a load is resumed. */
static int choose_settings(struct load *load, struct chxa_error *error)
{
    const struct tool_list *given = &load->tool->options->setting;
    struct tool_list chosen = {0};
    for (size_t i = 0; i < given->n; i++) {
        const char *setting = given->items[i];
        if (chxa_has_prefix(setting, "database=") || chxa_has_prefix(setting, "role=") ||
            chxa_has_prefix(setting, "param_") || chxa_has_prefix(setting, "session_timezone="))
            tool_list_add(&chosen, setting);
    }
    return chxa_txn_set_settings(load->txn, chosen.items, chosen.n, error);
}

int load_condition_write(struct load *load)
{
    const char *condition = load->tool->options->delete_where;
    struct chxa_error error;
    if (condition == NULL)
        return TOOL_OK;
    const char *statement = tool_printf("DELETE FROM %s WHERE %s",
                                        load_query_target(load->plan.files[0].query), condition);
    int code = choose_settings(load, &error);
    if (code == CHXA_OK)
        code = chxa_write(load->txn, statement, NULL, 0, LOAD_DELETE_ID, false, NULL, &error);
    if (code == CHXA_ERR_WRITE_ID_REUSED)
        return load_resume_refuse(
            load, tool_printf("%s was begun with another table or --delete", load->xid));
    return code == CHXA_OK ? TOOL_OK : ask_failed(load->tool, "--delete", &error);
}

const char *load_condition_differs(const struct load *load, const json_t *record)
{
    const json_t *write = NULL;
    size_t i = 0;
    bool deletes = false;
    json_array_foreach (json_object_get(record, "writes"), i, write)
        deletes = deletes || strcmp(member_text(write, "write_id"), LOAD_DELETE_ID) == 0;
    if (deletes == (load->tool->options->delete_where != NULL))
        return NULL;
    return deletes ? "was begun with --delete" : "was begun without --delete";
}

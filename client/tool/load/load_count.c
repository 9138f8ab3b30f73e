/* SPDX-License-Identifier: Apache-2.0
 *
 * A load with too few rows, as from a pipe whose first command has failed: --min-rows refuses it, and
 * with --overwrite or --delete, a load without any row gets a warning.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "load.h"
#include "proto/text.h"

/* Says what the commit of a load without rows would remove; NULL: nothing. */
static const char *loss_of(const struct tool_options *options)
{
    const char *partitions = options->overwrite;
    if (options->delete_where)
        return "only deletes (in the tables of views, only with --delete-from)";
    if (partitions == NULL || strcmp(partitions, "written") == 0)
        return NULL;
    if (strcmp(partitions, "all") == 0)
        return "empties the whole table";
    return tool_printf("empties partition%s %s", strchr(partitions, ',') ? "s" : "", partitions);
}

static void warn_if_emptying(const struct load *load)
{
    const char *loss = loss_of(load->tool->options);
    if (loss && load->rows_read == 0 && !load->tool->options->min_rows.given)
        tool_complain("warning: the load has no rows, so its commit %s. --min-rows 1 refuses "
                      "such a load; --min-rows 0 allows it without this warning",
                      loss);
}

int load_count_check(struct load *load)
{
    uint64_t least = load->tool->options->min_rows.value;
    if (chxa_has_prefix(load->state, "Commit")) /* an earlier run has decided */
        return TOOL_OK;
    warn_if_emptying(load);
    if (load->rows_read >= least)
        return TOOL_OK;
    load->must_start_over = true;
    struct chxa_error error = {.code = CHXA_ERR_CLICKHOUSE_REJECTED}; /* as for all bad input */
    snprintf(error.message, sizeof error.message, "the load has %s row%s, but --min-rows is %s",
             text_count(load->rows_read), load->rows_read == 1 ? "" : "s", text_count(least));
    if (load->tool->document)
        json_object_set_new(load->tool->document, "error", ask_error_json(&error));
    tool_complain("%s", error.message);
    if (*load->past)
        tool_complain("%s stays prepared: chxa rollback %s%s ends it", load->xid,
                      chxa_dashes(load->xid), load->xid);
    return TOOL_FAILED;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a load with too few rows, as from a pipe whose first command has failed: fewer than
 * --min-rows, or none in the place of rows that --overwrite or --delete removes.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "load.h"
#include "proto/text.h"

static const char way_out[] = "if the source is meant to have no such rows, give --min-rows 0";

static bool may_be_empty(const struct tool_options *options)
{
    return options->min_rows.given && options->min_rows.value == 0;
}

static int refuse(struct load *load, const struct chxa_error *error)
{
    load->must_start_over = true;
    if (load->tool->document)
        json_object_set_new(load->tool->document, "error", ask_error_json(error));
    tool_complain("%s", error->message);
    if (error->code == CHXA_ERR_EMPTY_RELOAD)
        tool_complain("%s", way_out);
    if (*load->past)
        tool_complain("%s stays prepared: chxa rollback %s%s ends it", load->xid,
                      chxa_dashes(load->xid), load->xid);
    return TOOL_FAILED;
}

int load_count_check(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    uint64_t least = options->min_rows.value;
    struct chxa_error error = {.code = CHXA_ERR_CLICKHOUSE_REJECTED}; /* as for all bad input */
    if (chxa_has_prefix(load->state, "Commit")) /* an earlier run has decided */
        return TOOL_OK;
    if (load->rows_read < least) {
        snprintf(error.message, sizeof error.message, "the load has %s row%s, but --min-rows is %s",
                 text_count(load->rows_read), load->rows_read == 1 ? "" : "s", text_count(least));
        return refuse(load, &error);
    }
    if (load->rows_read || options->delete_where == NULL || may_be_empty(options))
        return TOOL_OK;
    error = (struct chxa_error){.code = CHXA_ERR_EMPTY_RELOAD,
                                .message = "the load has no rows, so its commit would only delete"};
    return refuse(load, &error);
}

int load_count_check_emptied(struct load *load)
{
    struct chxa_error error;
    json_t *answer = NULL;
    if (may_be_empty(load->tool->options) ||
        ask(load->tool, load->owner_url, "POST", ask_txn_path(load->xid, "/check-reload"),
            tool_keep_json(json_object()), &answer, &error) == TOOL_OK)
        return TOOL_OK;
    if (error.code == CHXA_ERR_EMPTY_RELOAD)
        return refuse(load, &error);
    tool_complain("a partition gets no rows, and chxad does not say whether it has any; %s",
                  way_out);
    return ask_failed(load->tool, load->xid, &error);
}

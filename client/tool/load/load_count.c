/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a load with fewer rows than --min-rows, as from a pipe whose first command has failed. The
 * node checks a reload, and this file puts its refusals into the tool's words.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "load.h"
#include "proto/text.h"

const char *load_count_setting(const struct load *load)
{
    const struct tool_number least = load->tool->options->min_rows;
    return least.given && least.value == 0 ? "allow_empty=1" : "allow_empty=0";
}

static int refuse(struct load *load, const struct chxa_error *error)
{
    load->must_start_over = true;
    if (load->tool->document)
        json_object_set_new(load->tool->document, "error", ask_error_json(error));
    tool_complain("%s", error->message);
    if (error->code == CHXA_ERR_EMPTY_RELOAD)
        tool_complain("with chxa load, give --min-rows 0 to allow that");
    if (error->code == CHXA_ERR_TARGET_HAS_VIEWS)
        tool_complain(
            "with chxa load, give --delete-from DB.TABLE for each table, or --delete-from "
            "'DB.TABLE WHERE condition'. On shards, write 'DB.TABLE ON CLUSTER name'. "
            "Or give --views-apply to only add rows there, or --views-skip to bypass all views");
    if (*load->past)
        tool_complain("%s stays prepared: chxa rollback %s%s ends it", load->xid,
                      chxa_dashes(load->xid), load->xid);
    return TOOL_FAILED;
}

int load_count_check(struct load *load)
{
    uint64_t least = load->tool->options->min_rows.value;
    struct chxa_error error = {.code = CHXA_ERR_CLICKHOUSE_REJECTED}; /* as for all bad input */
    if (chxa_has_prefix(load->state, "Commit")) /* an earlier run has decided */
        return TOOL_OK;
    if (load->rows_read < least) {
        snprintf(error.message, sizeof error.message, "the load has %s row%s, but --min-rows is %s",
                 text_count(load->rows_read), load->rows_read == 1 ? "" : "s", text_count(least));
        return refuse(load, &error);
    }
    return TOOL_OK;
}

int load_count_failed(struct load *load, const struct chxa_error *error)
{
    bool is_refused =
        error->code == CHXA_ERR_EMPTY_RELOAD || error->code == CHXA_ERR_TARGET_HAS_VIEWS;
    return is_refused ? refuse(load, error) : ask_failed(load->tool, load->xid, error);
}

int load_count_try(struct load *load)
{
    struct chxa_error error;
    json_t *answer = nullptr;
    int rc = ask(load->tool, load->owner_url, "POST", ask_txn_path(load->xid, "/check-reload"),
                 tool_keep_json(json_object()), &answer, &error);
    return rc == TOOL_OK ? rc : load_count_failed(load, &error);
}

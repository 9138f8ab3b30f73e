/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses the replay of a committed load whose rows may have been deleted since: it would succeed,
 * and leave the table without them.
 *
 * After a DELETE or a copy, the node may need the rows themselves to tell. The files are then read once more,
 * into a transaction that is rolled back.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "client/tool/waiting.h"
#include "load.h"
#include "proto/text.h"

#include <errno.h>
#include <unistd.h>

static const char hint[] = "--accept-deleted skips the check for deleted rows";

/* Sets *ret_rows to the node's word for them. repeat: NULL, or the load that has staged them again. */
static int ask_rows(struct load *load, const struct load *repeat, const char **ret_rows)
{
    struct chxa_error error;
    json_t *answer = NULL;
    json_t *body = tool_keep_json(
        repeat ? json_pack("{s:s, s:b}", "repeats", load->xid, "same_bytes", true) : json_object());
    waiting_explain(
        tool_printf("still checking whether the rows of %s are in their table. This "
                    "waits for any running DELETE that may take them: see system.mutations. %s",
                    load->xid, hint));
    int rc =
        ask(load->tool, repeat ? repeat->owner_url : NULL, "POST",
            ask_txn_path(repeat ? repeat->xid : load->xid, "/check-rows"), body, &answer, &error);
    *ret_rows = member_text(answer, "rows");
    if (rc == TOOL_OK)
        return TOOL_OK;
    if (error.code == CHXA_ERR_LOST)
        error.outcome = CHXA_OUTCOME_KNOWN; /* the check stores nothing */
    rc = ask_failed(load->tool, load->xid, &error);
    if (error.code == CHXA_ERR_LOST)
        tool_complain("nothing was loaded: run the same command again");
    tool_complain("%s", hint);
    return rc;
}

static int conclude(struct load *load, const char *rows)
{
    struct chxa_error error = {.code = CHXA_ERR_WRITE_ID_REUSED};
    bool are_gone = strcmp(rows, "gone") == 0;
    if (strcmp(rows, "kept") == 0)
        return TOOL_OK;
    snprintf(error.message, sizeof error.message, "%s %s, but %s", load->xid, load->past,
             are_gone ? "its rows have been deleted, dropped or truncated since"
                      : "some or all of its rows may have been deleted since. chxad cannot tell, "
                        "so look at the table");
    if (load->tool->document)
        json_object_set_new(load->tool->document, "error", ask_error_json(&error));
    tool_complain("%s. Nothing was loaded", error.message);
    tool_complain("to load them again, %sfree the id: chxa forget %s%s. The table's views then get "
                  "them again too. To leave the table as it is, give --accept-deleted",
                  are_gone ? "" : "delete those that are left, and ", chxa_dashes(load->xid),
                  load->xid);
    return TOOL_REFUSED;
}

/* ---- reading twice ---- */

static bool reads_standard_input(const struct load *load)
{
    for (size_t i = 0; i < load->plan.n_files && !load->plan.is_select; i++)
        if (strcmp(load->plan.files[i].path, "-") == 0)
            return true;
    return false;
}

static bool has_named_pipe(const struct load *load)
{
    for (size_t i = 0; i < load->plan.n_files && !load->plan.is_select; i++)
        if (!load->plan.files[i].is_regular && strcmp(load->plan.files[i].path, "-") != 0)
            return true;
    return false;
}

/* Replaces standard input by a temporary copy of it. False, with errno, if that fails. */
static bool keep_standard_input(void)
{
    char buffer[1U << 16U];
    int fd = load_temporary_file();
    if (fd < 0)
        return false;
    ssize_t n = read(STDIN_FILENO, buffer, sizeof buffer);
    while (n > 0 && load_write_all(fd, buffer, (size_t)n))
        n = read(STDIN_FILENO, buffer, sizeof buffer);
    bool is_kept = n == 0 && lseek(fd, 0, SEEK_SET) == 0 && dup2(fd, STDIN_FILENO) == STDIN_FILENO;
    close(fd);
    return is_kept;
}

static int stage_again(struct load *repeat)
{
    json_t *document = repeat->tool->document;
    for (size_t i = 0; i < repeat->plan.n_files; i++)
        repeat->plan.files[i].is_staged = false;
    if (reads_standard_input(repeat))
        (void)lseek(STDIN_FILENO, 0, SEEK_SET);
    repeat->tool->document = NULL; /* it lists the files already */
    int rc = repeat->plan.is_select ? load_select(repeat) : load_write_files(repeat);
    repeat->tool->document = document;
    if (rc != TOOL_OK)
        tool_complain("%s", hint);
    return rc;
}

/* ---- the check ---- */

int load_deleted_look(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    const char *rows = "";
    if (strcmp(load->state, "Committed") != 0 || options->accept_deleted || options->sink ||
        options->delete_where)
        return TOOL_OK;
    int rc = ask_rows(load, NULL, &rows);
    load->needs_rows = strcmp(rows, "unstaged") == 0 && !has_named_pipe(load);
    if (!load->needs_rows)
        return rc == TOOL_OK ? conclude(load, rows) : rc;
    if (!reads_standard_input(load) || keep_standard_input())
        return TOOL_OK;
    tool_complain("cannot copy standard input to a temporary file: %s; %s", strerror(errno), hint);
    return TOOL_FAILED;
}

int load_deleted_compare(struct load *load, const char *xid)
{
    struct chxa_client *client = load->tool->client;
    struct chxa_error error;
    const char *rows = "";
    struct load repeat = *load;
    repeat.xid = xid;
    repeat.state = repeat.past = "";
    repeat.notes = NULL;
    repeat.headers = tool_keep_json(json_array());
    if (chxa_start(client, xid, &(struct chxa_start_options){.copies = 1}, &repeat.txn, &error))
        return ask_failed(load->tool, xid, &error);
    int rc = stage_again(&repeat);
    repeat.owner_url = chxa_txn_owner_url(repeat.txn);
    if (rc == TOOL_OK)
        rc = ask_rows(load, &repeat, &rows);
    /* On failure, it times out. */
    (void)!chxa_rollback(client, xid, repeat.owner_url, "it only served a comparison", 0, &error);
    chxa_txn_free(repeat.txn);
    return rc == TOOL_OK ? conclude(load, rows) : rc;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether an existing transaction is this load's, and how files share writes.
 *
 * A file's write id comes from its name. A shared write has the id
 *
 *     files:<hash of the names of all files that share>:<files per write>:<number of its first>
 *
 * so only the same files in the same order can resume it, and they are divided as before. No file's
 * own id has that form.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "load.h"
#include "proto/advice.h"
#include "proto/text.h"

#include <inttypes.h>
#include <stdlib.h>

/* Large files and views need parts too, so shared writes take a tenth of the node's limit. */
#define SHARE_OF_LIMIT 10U

static int refuse(struct load *load, const char *why, const char *advice)
{
    struct chxa_error error = {.code = CHXA_ERR_WRONG_STATE};
    snprintf(error.message, sizeof error.message, "%s", why);
    if (load->tool->document)
        json_object_set_new(load->tool->document, "error", ask_error_json(&error));
    tool_complain("%s. Nothing was loaded: %s", error.message, advice);
    if (load->is_spent)
        tool_complain(
            "%s has put no rows into a table. To use this id again, free it: chxa forget %s%s",
            load->xid, chxa_dashes(load->xid), load->xid);
    return TOOL_REFUSED;
}

int load_resume_refuse(struct load *load, const char *why)
{
    return refuse(load, why, "give each load a --txn of its own");
}

/* Refuses a file that differs from what was loaded. The statement for a file depends on the table's
 * columns, so the file itself may be the same. */
int load_resume_refuse_changed(struct load *load, const char *name)
{
    load->differs = true;
    if (load->has_other_columns && strcmp(load->state, "Prepared") == 0)
        return refuse(
            load,
            tool_printf("%s %s, and the table's columns have changed since", load->xid, load->past),
            tool_printf("%s cannot be compared with it", name));
    return refuse(
        load,
        tool_printf("%s %s; %s differs from what was loaded then (rows, table or format), "
                    "or the table's columns have changed since",
                    load->xid, load->past, name),
        "if these are the same rows, do not load them again. Only other rows need another --txn");
}

/* ---- shared writes ---- */

uint64_t load_hash(uint64_t hash, const char *text)
{
    for (size_t i = 0, n = strlen(text); i <= n; i++)
        hash = (hash ^ (unsigned char)text[i]) * UINT64_C(0x100000001b3);
    return hash;
}

/* Returns "files:<hash>:", with the hash of the ids of all files that may share a write. */
static const char *shared_prefix(const struct load_plan *plan)
{
    uint64_t hash = LOAD_HASH_START;
    for (size_t i = 0; i < plan->n_files; i++)
        if (load_file_may_share(&plan->files[i]))
            hash = load_hash(hash, plan->files[i].write_id);
    return tool_printf("files:%016" PRIx64 ":", hash);
}

const char *load_resume_shared_id(const struct load *load, size_t first)
{
    size_t number = 0;
    for (size_t i = 0; i <= first; i++)
        number += load_file_may_share(&load->plan.files[i]);
    return tool_printf("%s%zu:%zu", shared_prefix(&load->plan), load->files_per_write, number);
}

bool load_resume_has_many_files(const struct load *load)
{
    return load->writes_max && load->plan.n_files > load->writes_max / 2;
}

void load_resume_plan(struct load *load)
{
    size_t n = 0, writes = (size_t)(load->writes_max / SHARE_OF_LIMIT);
    for (size_t i = 0; i < load->plan.n_files; i++)
        n += load_file_may_share(&load->plan.files[i]);
    writes = writes ? writes : 1;
    if (load->files_per_write == 0 && n > 1 && load_resume_has_many_files(load) &&
        !load->keeps_files_apart)
        load->files_per_write = (n + writes - 1) / writes;
}

/* ---- the transaction ---- */

/* Marks the files that are staged. Returns a write that is none of this load's, or NULL. */
static const json_t *find_writes(struct load *load, const json_t *record)
{
    json_t *writes = load->unmatched, *write;
    size_t i;
    json_array_foreach (json_object_get(record, "writes"), i, write)
        if (*member_text(write, "view") == '\0' && /* not written by a materialized view */
            strcmp(member_text(write, "write_id"), LOAD_OVERWRITE_ID) != 0 &&
            !chxa_has_prefix(member_text(write, "write_id"), LOAD_DELETE_ID))
            json_object_set(writes, member_text(write, "write_id"), write);
    for (i = 0; i < load->plan.n_files; i++) {
        struct load_file *file = &load->plan.files[i];
        file->is_staged = json_object_del(writes, file->write_id) == 0;
    }
    const char *prefix = shared_prefix(&load->plan), *id;
    json_object_foreach (writes, id, write) {
        if (strncmp(id, prefix, strlen(prefix)) != 0)
            return write;
        load->files_per_write = strtoul(id + strlen(prefix), NULL, 10);
    }
    return NULL;
}

/* Returns a phrase such as "was committed at 2026-11-30 03:04:05 UTC"; "" for a transaction that is
 * open for writes. */
static const char *past_of(const json_t *record)
{
    const char *at = text_time(member_number(record, "changed_ms"));
    return advice_is(record, "Prepared")     ? tool_printf("was prepared at %s", at)
           : advice_is(record, "Committing") ? tool_printf("has been committing since %s", at)
           : advice_is(record, "Committed")  ? tool_printf("was committed at %s", at)
           : strncmp(advice_state(record), "Abort", 5) == 0
               ? tool_printf("was rolled back at %s", at)
               : "";
}

/* Returns NULL, or why the transaction belongs to another load or client. */
static const char *judge(struct load *load, const json_t *record)
{
    const char *sink = load->tool->options->sink ? load->tool->options->sink : "";
    if (member_true(record, "batch"))
        return "was begun with batch, which keeps no record of single files";
    if (strcmp(member_text(record, "sink"), sink) != 0)
        return tool_printf("belongs to sink '%s'", member_text(record, "sink"));
    if (strncmp(load->state, "Abort", 5) == 0)
        return load_anew_is_due(load, record) ? NULL : load->past;
    if (load->tool->options->compact && !member_true(record, "compact") &&
        (*load->past == '\0' || advice_is(record, "Prepared")))
        return "was begun without --compact";
    if (load->tool->options->copies.value > 1 && member_number(record, "copies") < 2 &&
        (*load->past == '\0' || advice_is(record, "Prepared")))
        return "was begun without --copies";
    bool overwrites = member_true(record, "overwrites");
    bool is_new = *load->past == '\0' && json_array_size(json_object_get(record, "writes")) == 0;
    if (overwrites != (load->tool->options->overwrite != NULL) && !is_new)
        return overwrites ? "was begun with --overwrite" : "was begun without --overwrite";
    const char *difference = is_new ? NULL : load_condition_differs(load, record);
    if (difference)
        return difference;
    const json_t *other = find_writes(load, record);
    if (other && strncmp(member_text(other, "write_id"), "files:", 6) == 0)
        return "was begun with other files, or with these in another order";
    if (other)
        return tool_printf("has a write %s into %s.%s; none of these files has that name",
                           member_text(other, "write_id"), member_text(other, "database"),
                           member_text(other, "table"));
    for (size_t i = 0; i < load->plan.n_files && *load->past; i++) {
        const struct load_file *file = &load->plan.files[i];
        if (!file->is_staged && !(load->files_per_write && load_file_may_share(file)))
            return tool_printf("%s, without %s", load->past, load_name_of(file));
    }
    return NULL;
}

static bool has_other_columns(const json_t *stamp, const json_t *meta)
{
    return stamp && strcmp(member_text(meta, "table"), member_text(stamp, "table")) == 0 &&
           strcmp(member_text(meta, "database"), member_text(stamp, "database")) == 0 &&
           strcmp(member_text(meta, "columns"), member_text(stamp, "columns")) != 0;
}

/* Sets *ret_record if the transaction exists. */
static int look(struct load *load, json_t **ret_record)
{
    struct chxa_error error;
    json_t *record;
    const char *path = ask_txn_path(load->xid, "");
    int rc = ask(load->tool, NULL, "GET", path, NULL, &record, &error);
    enum load_owner owner = rc == TOOL_OK ? load_owner_settle(load, record) : LOAD_OWNER_KEPT;
    if (owner == LOAD_OWNER_LOST) {
        tool_complain("%s is %s, and node %s, which could compare the files with it, is down. Do "
                      "not load them again: chxa commit %s%s publishes its copy",
                      load->xid, advice_state(record), member_text(record, "owner"),
                      chxa_dashes(load->xid), load->xid);
        return TOOL_UNREACHABLE;
    }
    if (owner == LOAD_OWNER_ROLLED_BACK)
        rc = ask(load->tool, NULL, "GET", path, NULL, &record, &error);
    if (rc == TOOL_OK && advice_is(record, "Initialized")) /* only its owner knows the writes */
        rc = ask(load->tool, member_text(record, "owner_url"), "GET", path, NULL, &record, &error);
    const struct tool_options *options = load->tool->options;
    /* A sink's meta is its checkpoint. */
    if ((rc == TOOL_OK || rc == TOOL_NOT_FOUND) && !options->meta && !options->sink)
        load_target_stamp(load);
    if (rc == TOOL_NOT_FOUND)
        return TOOL_OK;
    if (rc != TOOL_OK)
        return ask_failed(load->tool, load->xid, &error);
    *ret_record = record;
    load->has_other_columns = has_other_columns(load->stamp, json_object_get(record, "meta"));
    load->state = advice_state(record);
    load->past = past_of(record);
    load->owner_url = member_text(record, "owner_url");
    bool is_empty = member_number(record, "rows") == 0 && member_number(record, "bytes") == 0 &&
                    !member_true(record, "overwrites") && !member_true(record, "deletes");
    load->is_spent = *member_text(record, "heuristic") == '\0' &&
                     (advice_is(record, "Aborted") || (advice_is(record, "Committed") && is_empty));
    const char *why = judge(load, record);
    return why ? load_resume_refuse(load, tool_printf("%s %s", load->xid, why)) : TOOL_OK;
}

int load_resume_look(struct load *load)
{
    const struct load fresh = *load;
    json_t *record = NULL;
    int rc = look(load, &record);
    if (rc != TOOL_OK || record == NULL || load->tool->options->dry_run ||
        !load_anew_is_due(load, record))
        return rc;
    rc = load_anew_clear(load, record);
    *load = fresh;
    json_object_clear(load->unmatched);
    for (size_t i = 0; i < load->plan.n_files; i++)
        load->plan.files[i].is_staged = false;
    return rc == TOOL_OK ? look(load, &record) : rc;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Names the files that the node has dropped as repeats, and takes their rows out of the totals. Only a load
 * without a name can have any.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "load.h"

void load_repeats_note(struct load *load, const char *write_id, const struct load_file *file,
                       uint64_t body_bytes, bool has_rows)
{
    json_t *files = json_object_get(load->sent, write_id);
    if (files == nullptr)
        json_object_set_new(load->sent, write_id, files = json_array());
    json_array_append_new(files, json_pack("[s, I, b]", text_safe(load_name_of(file)),
                                           (json_int_t)body_bytes, has_rows));
}

bool load_repeats_include(struct load *load, const char *write_id)
{
    struct chxa_error error;
    json_t *record = nullptr;
    if (ask(load->tool, load->owner_url, "GET", ask_txn_path(load->xid, ""), nullptr, &record,
            &error) != TOOL_OK)
        return false;
    const json_t *repeats = json_object_get(record, "repeats"),
                 *listed = json_object_get(repeats, "writes"),
                 *writes = json_object_get(record, "writes");
    for (size_t i = 0; i < json_array_size(listed); i++)
        if (strcmp(member_text(json_array_get(listed, i), "write_id"), write_id) == 0)
            return true;
    /* Only the first ones are listed. But each write without rows may be counted. */
    int64_t n_empty = 0;
    for (size_t i = 0; i < json_array_size(writes); i++)
        n_empty += *member_text(json_array_get(writes, i), "view") == '\0' &&
                   member_number(json_array_get(writes, i), "rows") == 0;
    return n_empty && n_empty == member_number(repeats, "count");
}

/* The record lists only the first repeats, but each has become a write without rows. */
static void report_write(struct load *load, const json_t *write, const json_t *listed)
{
    const char *write_id = member_text(write, "write_id"), *earlier = "";
    const json_t *files = json_object_get(load->sent, write_id);
    for (size_t i = 0; i < json_array_size(listed); i++)
        if (strcmp(member_text(json_array_get(listed, i), "write_id"), write_id) == 0)
            earlier = member_text(json_array_get(listed, i), "earlier");
    bool is_repeat = *earlier;
    for (size_t i = 0; i < json_array_size(files); i++)
        is_repeat |= json_is_true(json_array_get(json_array_get(files, i), 2));
    if (!is_repeat)
        return;
    const char *why = strcmp(earlier, load->xid) == 0 ? "another file has the same rows"
                                                      : "the table has its rows already";
    for (size_t i = 0; i < json_array_size(files); i++) {
        const json_t *file = json_array_get(files, i);
        load->body_bytes -= (uint64_t)json_integer_value(json_array_get(file, 1));
        if (load->tool->document == nullptr)
            tool_complain("%s is skipped: %s", member_at(file, 0), why);
    }
    const json_t *shown = json_object_get(load->tool->document, "files");
    for (size_t i = 0; i < json_array_size(shown); i++)
        if (strcmp(member_text(json_array_get(shown, i), "write_id"), write_id) == 0)
            json_object_update_new(json_array_get(shown, i),
                                   json_pack("{s:b, s:i, s:i, s:i}", "repeat", true, "rows", 0,
                                             "bytes", 0, "parts", 0));
}

void load_repeats_report(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    struct chxa_error error;
    json_t *record = nullptr;
    if (options->txn || options->sink)
        return;
    if (ask(load->tool, load->owner_url, "GET", ask_txn_path(load->xid, ""), nullptr, &record,
            &error) != TOOL_OK) {
        tool_complain("cannot tell whether files were skipped as repeats: see chxa show %s",
                      load->xid);
        return;
    }
    const json_t *repeats = json_object_get(record, "repeats"),
                 *writes = json_object_get(record, "writes");
    if (repeats == nullptr)
        return;
    for (size_t i = 0; i < json_array_size(writes); i++) {
        const json_t *write = json_array_get(writes, i);
        if (*member_text(write, "view") == '\0' && member_number(write, "rows") == 0)
            report_write(load, write, json_object_get(repeats, "writes"));
    }
    if (load->plan.is_select && load->tool->document == nullptr)
        tool_complain("the statement's rows are stored already, so they are skipped");
    load->rows = (uint64_t)member_number(record, "rows");
    load->bytes = (uint64_t)member_number(record, "bytes");
    load->parts = (uint64_t)member_number(record, "parts");
}

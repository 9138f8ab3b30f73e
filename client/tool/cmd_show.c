/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa show: everything about a transaction.
 */
#include "ask.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_shards.h"
#include "table.h"
#include "text.h"
#include "view.h"

#include <inttypes.h>
#include <stdlib.h>

static const struct table_column write_columns[] = {
    {"WRITE", false, 0, 0}, {"TABLE", false, 1, 0}, {"ROWS", true, 0, 0},
    {"BYTES", true, 3, 0},  {"PARTS", true, 2, 0},  {"AT", false, 4, 0},
};
static const struct table_column shard_columns[] = {
    {"SHARD", false, 0, 0}, {"NODE", false, 0, 0}, {"STATE", false, 0, 0},
    {"ROWS", true, 0, 0},   {"BYTES", true, 1, 0}, {"XID", false, 2, 0},
};
static const struct table_column part_columns[] = {
    {"PART", false, 0, 0}, {"PARTITION", false, 2, 24}, {"ROWS", true, 0, 0},
    {"BYTES", true, 3, 0}, {"", false, 1, 0},
};

static void put_field(const struct tool *tool, const char *label, const char *text)
{
    if (*text)
        text_wrap(stdout, tool_printf("%-10s", label), text, tool->width);
}

static void put_when(const struct tool *tool, const char *label, int64_t unix_ms, int64_t ago_ms)
{
    put_field(tool, label, tool_printf("%s (%s ago)", text_time(unix_ms), text_duration(ago_ms)));
}

static const char *rows_cell(const json_t *object)
{
    return text_count(member_number(object, "rows"));
}

static const char *bytes_cell(const json_t *object)
{
    return text_bytes(member_number(object, "bytes"));
}

static void put_table(const struct tool *tool, struct table *table)
{
    if (table->n_rows > 0)
        putchar('\n');
    table_flush(table, stdout, tool->width, tool->colour);
}

static void put_shards(const struct tool *tool, const json_t *record)
{
    struct table table;
    size_t i;
    const json_t *line;
    table_init(&table, shard_columns, sizeof shard_columns / sizeof shard_columns[0]);
    json_array_foreach (json_object_get(record, "branches"), i, line) {
        struct table_row *row = table_add(&table);
        const char *reason = member_text(line, "reason");
        char shards[ADVICE_SHARDS_BYTES], *state = advice_line_state(line);
        row->cells[0] = text_safe(advice_shards(shards, line));
        const char *copy = advice_copies_node(line);
        row->cells[1] = text_safe(
            tool_printf("%s%s%s", member_text(line, "node"), *copy ? ", copy " : "", copy));
        row->cells[2] = text_safe(state);
        row->cells[3] = rows_cell(line);
        row->cells[4] = bytes_cell(line);
        row->cells[5] = text_safe(member_text(line, "xid"));
        row->colour = advice_line_alarms(line) ? "31" : NULL;
        row->notes[0] = *reason ? tool_printf("why:  %s", reason) : NULL;
        free(state);
    }
    put_table(tool, &table);
}

static void put_writes(const struct tool *tool, const json_t *record)
{
    struct table table;
    size_t i;
    const json_t *write;
    table_init(&table, write_columns, sizeof write_columns / sizeof write_columns[0]);
    json_array_foreach (json_object_get(record, "writes"), i, write) {
        if (advice_is_share(record, write))
            continue;
        struct table_row *row = table_add(&table);
        const char *by = member_text(write, "view"); /* a view fed by the write above */
        row->cells[0] =
            text_safe(*by ? tool_printf("  by %s", by) : member_text(write, "write_id"));
        row->cells[1] = text_safe(
            tool_printf("%s.%s", member_text(write, "database"), member_text(write, "table")));
        row->cells[2] = rows_cell(write);
        row->cells[3] = bytes_cell(write);
        row->cells[4] = json_object_get(write, "part_count")
                            ? tool_printf("%" PRId64, member_number(write, "part_count"))
                            : tool_printf("%zu", json_array_size(json_object_get(write, "parts")));
        if (advice_is_spread(record, write))
            row->cells[3] = row->cells[4] = "-";
        row->cells[5] = text_time(member_number(write, "time_ms"));
    }
    put_table(tool, &table);
}

static void put_parts(const struct tool *tool, const json_t *record)
{
    struct table table;
    size_t i, j;
    const json_t *write, *part;
    bool converted = *member_text(record, "converted_to") != '\0';
    table_init(&table, part_columns, sizeof part_columns / sizeof part_columns[0]);
    json_array_foreach (json_object_get(record, "writes"), i, write) {
        json_array_foreach (json_object_get(write, "parts"), j, part) {
            struct table_row *row = table_add(&table);
            bool discarded = member_true(part, "discarded");
            row->cells[0] = text_safe(member_text(part, "name"));
            row->cells[1] = text_safe(member_text(part, "partition_id"));
            row->cells[2] = rows_cell(part);
            row->cells[3] = bytes_cell(part);
            row->cells[4] = !discarded ? "" : converted ? "converted" : "given up";
            row->colour = discarded && !converted ? "31" : NULL;
        }
    }
    put_table(tool, &table);
}

static void put_sums(const struct tool *tool, const json_t *record)
{
    const json_t *writes = json_object_get(record, "writes");
    if (writes == NULL) {
        put_field(
            tool, "rows",
            tool_printf(
                "until the prepare only its owner knows them, and that node (%s) does not answer",
                member_text(record, *member_text(record, "owner_url") ? "owner_url" : "owner")));
        return;
    }
    size_t i, n_writes = 0;
    const json_t *write;
    json_array_foreach (writes, i, write)
        n_writes += *member_text(write, "view") == '\0';
    int64_t n_parts = member_number(record, "parts");
    put_field(tool, "rows",
              tool_printf("%s in %zu write%s, %" PRId64 " part%s, %s", rows_cell(record), n_writes,
                          n_writes == 1 ? "" : "s", n_parts, n_parts == 1 ? "" : "s",
                          bytes_cell(record)));
    int64_t lost_rows = member_number(record, "discarded_rows");
    int64_t lost_parts = member_number(record, "discarded_parts");
    if (lost_rows > 0 || lost_parts > 0)
        put_field(tool, *member_text(record, "converted_to") ? "converted" : "given up",
                  tool_printf("%" PRId64 " row%s in %" PRId64 " part%s", lost_rows,
                              lost_rows == 1 ? "" : "s", lost_parts, lost_parts == 1 ? "" : "s"));
}

static void put_who(const struct tool *tool, const char *what, const char *user,
                    const char *address)
{
    if (*user || *address)
        put_field(tool, what,
                  tool_printf("%s%s%s", user, *address ? *user ? ", from " : "a client at " : "",
                              address));
}

static void put_record(const struct tool *tool, const json_t *record)
{
    const json_t *meta = json_object_get(record, "meta");
    bool is_down = json_is_false(json_object_get(record, "owner_live"));
    put_field(tool, "xid", member_text(record, "xid"));
    put_field(tool, *member_text(record, "copy_of") ? "copy of" : "branch of",
              member_text(record, "parent"));
    put_field(tool, "state", tool_printf("%s%s", advice_state(record), advice_state_tail(record)));
    put_field(tool, "since",
              tool_printf("%s (%s for %s)", text_time(member_number(record, "changed_ms")),
                          advice_state(record),
                          text_duration(member_number(record, "in_state_ms"))));
    put_when(tool, "begun", member_number(record, "created_ms"), member_number(record, "age_ms"));
    if (member_number(record, "prepared_ms") > 0)
        put_when(tool, "prepared", member_number(record, "prepared_ms"),
                 tool->now_ms - member_number(record, "prepared_ms"));
    if (member_number(record, "tries") > 0)
        put_field(tool, "tries",
                  tool_printf("%" PRId64 ", the next in %s", member_number(record, "tries"),
                              text_duration(member_number(record, "next_try_ms") - tool->now_ms)));
    put_who(tool, "begun by", member_text(record, "user"), member_text(record, "address"));
    const char *url = member_text(record, "owner_url"); /* none behind a load balancer */
    put_field(tool, "owner",
              tool_printf("%s%s%s%s", member_text(record, "owner"), *url ? ", " : "", url,
                          is_down ? ", DOWN" : ""));
    put_field(tool, "copy", tool_keep(advice_copies_place(record)));
    put_field(tool, "takeover", tool_keep(advice_copies_takeover(record)));
    if (*member_text(record, "sink"))
        put_field(tool, "sink",
                  tool_printf("%s, epoch %" PRId64, member_text(record, "sink"),
                              member_number(record, "epoch")));
    if (meta && !json_is_null(meta))
        put_field(tool, "meta", tool_json_text(meta, JSON_COMPACT));
    if (member_true(record, "batch") && advice_is(record, "Initialized"))
        put_field(tool, "batches",
                  "small writes; their rows are counted when their INSERT has ended");
    if (member_true(record, "compact"))
        put_field(tool, "compact", "each partition appears in one step");
    int64_t quorum = member_number(record, "quorum");
    if (quorum > 0)
        put_field(tool, "quorum",
                  tool_printf("%" PRId64 " replica%s", quorum, quorum == 1 ? "" : "s"));
    put_sums(tool, record);
    put_field(tool, advice_finished(record) ? "removal" : "removes",
              member_text(record, "removes"));
    if (!advice_is_converting(record))
        put_field(tool, "running", member_text(record, "progress"));
    put_who(tool, "ended by", member_text(record, "ended_by"), member_text(record, "ended_from"));
    put_field(tool, "reason", member_text(record, "given_reason"));
    put_field(tool, "heuristic", member_text(record, "heuristic"));
    put_field(tool, "abandoned", member_text(record, "abandoned_by"));
    put_field(tool, "became", member_text(record, "converted_to"));
    put_field(tool, "why", member_text(record, "why"));
    put_field(tool, "next", member_text(record, "next"));
    put_shards(tool, record);
    put_writes(tool, record);
    if (tool->options->parts)
        put_parts(tool, record);
}

/* Any node can read a branch from the store, also while the branch's own node is down. */
static void complete_shards(struct tool *tool, const json_t *record)
{
    json_t *line;
    size_t i;
    json_array_foreach (json_object_get(record, "branches"), i, line) {
        struct chxa_error error;
        json_t *branch = NULL;
        if (!advice_line_is_root(record, line) &&
            ask(tool, NULL, "GET", ask_txn_path(member_text(line, "xid"), ""), NULL, &branch,
                &error) != TOOL_OK)
            branch = NULL;
        advice_line_add(record, line, branch);
    }
}

static int show(struct tool *tool, struct view *view, const char *xid, bool is_first)
{
    json_t *record, *whole;
    struct chxa_error error;
    const char *path = ask_txn_path(xid, "");
    int rc = ask_get(tool, xid, path, &record);
    if (rc != TOOL_OK)
        return rc;
    if (json_object_get(record, "writes") == NULL) { /* another node answered */
        struct tool quick = *tool;
        quick.client = ask_quick(tool);
        if (ask(&quick, member_text(record, "owner_url"), "GET", path, NULL, &whole, &error) ==
            TOOL_OK)
            record = whole;
    }
    complete_shards(tool, record);
    view_complete(view, record);
    if (tool->document) {
        json_array_append(json_object_get(tool->document, "transactions"), record);
        return TOOL_OK;
    }
    if (!is_first)
        putchar('\n');
    put_record(tool, record);
    return TOOL_OK;
}

int tool_cmd_show(struct tool *tool)
{
    struct tool_list ids;
    int rc = ask_ids(tool, &ids);
    if (rc != TOOL_OK)
        return rc;
    struct view view;
    view_init(&view, tool);
    if (tool->document)
        json_object_set_new(tool->document, "transactions", json_array());
    for (size_t i = 0; i < ids.n; i++) {
        size_t mark = tool_mark();
        rc = tool_exit_worse(rc, show(tool, &view, ids.items[i], i == 0));
        tool_release(mark);
    }
    view_clear(&view);
    return rc;
}

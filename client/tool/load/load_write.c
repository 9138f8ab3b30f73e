/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the files of a load: one write for each, or one for several if there are very many.
 *
 * A fault in a file cancels the upload, so the node keeps none of that write's rows. The library
 * repeats a write that the node could not take; the body then starts again at its first file.
 *
 * chxad, ClickHouse and proxies all end an upload that pauses. So the last bytes from a pipe are held
 * back, and go out one by one while the pipe is silent. The body stays the same.
 */
#include "client/tool/ask.h"
#include "client/tool/load/csv/load_siblings.h"
#include "client/tool/text.h"
#include "load.h"
#include "load_rejection.h"

#include <inttypes.h>

#define RESERVE_BYTES ((size_t)16 << 10) /* lasts for over four hours */
#define TRICKLE_MS    1000

/* One file's part of a write. */
struct share {
    uint64_t rows_before; /* in the write */
    uint64_t bytes;       /* read from the file */
    const char *detected;
    uint64_t skipped;  /* bad rows */
    const char *skips; /* about those */
};

struct body {
    struct load *load;
    const struct load_reading *reading; /* the load's, or that with had_other_width */
    const struct load_file *files;      /* those that it may take, in a row */
    size_t n_most;
    size_t n; /* those that it has taken; the last one is being read */
    struct share *shares;
    const char *write_id;
    bool is_counted;   /* the tool knows its rows */
    const char *shape; /* the statement and the settings, which all files must have in common */
    struct load_input input;
    struct load_rows rows;
    size_t handed; /* bytes of rows.out that the library has */
    uint64_t sent; /* bytes in all */
    bool ended;
    struct load_fault fault; /* of the last file */
};

/* ---- the body ---- */

static const char *shape_of(const struct load_input *input)
{
    return tool_printf("%s %s", input->statement, load_quote_list(&input->settings, '\''));
}

static bool start_file(struct body *body, size_t i)
{
    const struct load_file *file = &body->files[i];
    const char *slash = strrchr(file->path, '/');
    body->n = i + 1;
    body->shares[i] = (struct share){.rows_before = body->rows.n};
    if (body->input.file != file) {
        load_input_close(&body->input);
        if (!load_input_open(&body->input, body->reading, file, &body->fault))
            return false;
    }
    body->input.reading = body->reading;
    bool is_started =
        load_input_start(&body->input, &body->fault) &&
        load_siblings_check(body->load->headers, (size_t)(file - body->load->plan.files),
                            &body->input, &body->fault);
    progress_start(&body->load->progress, text_safe(slash ? slash + 1 : load_name_of(file)),
                   body->input.source.size);
    return is_started;
}

/* Starts at the first byte of the first file. False without a fault: it cannot be read again. */
static bool start_body(struct body *body)
{
    if (body->input.file == &body->files[0] && !load_input_rewind(&body->input))
        return false;
    load_rows_free(&body->rows);
    body->handed = 0;
    body->sent = 0;
    body->ended = false;
    body->fault = (struct load_fault){0};
    bool is_started = start_file(body, 0);
    body->is_counted = body->input.family != LOAD_AS_IS && body->input.family != LOAD_PARQUET;
    return is_started;
}

static int rewind_body(void *context)
{
    struct body *body = context;
    bool is_same = body->fault.code == 0 && start_body(body) &&
                   strcmp(shape_of(&body->input), body->shape) == 0;
    return is_same ? 0 : -1;
}

/* Goes on with the next file if it can share the write. Otherwise the body ends. */
static bool end_file(struct body *body)
{
    size_t n = body->n;
    uint64_t most = body->load->body_bytes_max;
    body->shares[n - 1].bytes = body->input.source.at;
    body->shares[n - 1].detected = load_input_describe(&body->input);
    body->shares[n - 1].skipped = load_input_skips(&body->input)->n;
    body->shares[n - 1].skips = load_skips_describe(load_input_skips(&body->input));
    body->ended = n == body->n_most || !body->is_counted;
    if (body->ended)
        return true;
    if (!start_file(body, n))
        return false;
    body->ended = strcmp(shape_of(&body->input), body->shape) != 0 ||
                  (most && body->sent + body->input.source.size > most / 2);
    body->n = body->ended ? n : n + 1;
    return true;
}

/* Makes rows.out longer than the reserve, or ends the body. Returns how many of its bytes may go out
 * now, or -1. */
static ptrdiff_t fill_body(struct body *body)
{
    struct load_bytes *out = &body->rows.out;
    struct load_input *input = &body->input;
    size_t reserve = input->source.is_file ? 0 : RESERVE_BYTES;
    int64_t since_ms = tool_clock_ms(CLOCK_MONOTONIC);
    while (out->len - body->handed <= reserve && !body->ended) {
        out->len -= body->handed;
        if (out->len)
            memmove(out->data, out->data + body->handed, out->len);
        body->handed = 0;
        if (load_interrupted || body->fault.code)
            return -1;
        input->source.patience_ms = out->len ? TRICKLE_MS : 0;
        bool is_read =
            input->ended ? end_file(body) : load_input_read(input, &body->rows, &body->fault);
        input->source.patience_ms = 0;
        if (body->fault.code == CHXA_ERR_PENDING) {
            body->fault = (struct load_fault){0};
            return 1;
        }
        if (!is_read)
            return -1;
        progress_set(&body->load->progress, input->source.at);
        if (reserve && out->len && tool_clock_ms(CLOCK_MONOTONIC) - since_ms >= TRICKLE_MS)
            return 1; /* it is slow, but never silent */
    }
    return (ptrdiff_t)(out->len - body->handed - (body->ended ? 0 : reserve));
}

static ptrdiff_t read_body(void *context, void *buffer, size_t room)
{
    struct body *body = context;
    const struct load_bytes *out = &body->rows.out;
    ptrdiff_t ready = fill_body(body);
    if (ready < 0)
        return -1;
    size_t n = (size_t)ready < room ? (size_t)ready : room;
    if (n)
        load_copy(buffer, out->data + body->handed, n);
    else
        progress_say(&body->load->progress, "sent; waiting for ClickHouse");
    body->handed += n;
    body->sent += n;
    return (ptrdiff_t)n;
}

static int send_body(struct body *body, struct chxa_written *ret_written, struct chxa_error *error)
{
    struct load *load = body->load;
    const struct load_input *input = &body->input;
    if (!start_body(body)) {
        /* A long pipe was read already, and the answer to that stands. */
        error->code = body->fault.code ? body->fault.code : error->code;
        return error->code;
    }
    body->shape = shape_of(input);
    bool can_rewind = input->source.is_file || input->source.copy >= 0;
    int code = chxa_txn_set_settings(load->txn, input->settings.items, input->settings.n, error);
    if (code == CHXA_OK)
        code = chxa_write_from(load->txn, input->statement, read_body,
                               can_rewind ? rewind_body : NULL, body, input->compression,
                               body->write_id, load->tool->options->views_skip, ret_written, error);
    return code;
}

/* ---- results ---- */

static void add_results(struct body *body, const struct chxa_written *written)
{
    struct load *load = body->load;
    bool took_all = body->is_counted && !load_reading_allows_errors(&load->reading);
    load->rows_read += took_all ? body->rows.n : written->rows;
    load->rows += written->rows;
    load->bytes += written->bytes;
    load->parts += written->parts;
    json_object_del(load->unmatched, body->write_id);
    for (size_t i = 0; i < body->n; i++) {
        const struct share *share = &body->shares[i];
        uint64_t read =
            (i + 1 < body->n ? share[1].rows_before : body->rows.n) - share->rows_before;
        bool has_rows = body->is_counted ? read > 0 : written->rows > 0 || written->replay;
        load->body_bytes += share->bytes;
        load_repeats_note(load, body->write_id, &body->files[i], share->bytes, has_rows);
        load_report_note(load, &body->files[i], share->detected, has_rows);
        if (share->skips)
            load_report_loss(load, load_name_of(&body->files[i]), share->skips);
        if (load->tool->document == NULL)
            continue;
        json_array_append_new(json_object_get(load->tool->document, "files"),
                              json_pack("{s:s, s:s, s:I, s:I, s:I, s:b, s:I, s:s?}", "file",
                                        text_safe(body->files[i].path), "write_id", body->write_id,
                                        "rows", (json_int_t)(body->n > 1 ? read : written->rows),
                                        "bytes", (json_int_t)(i ? 0 : written->bytes), "parts",
                                        (json_int_t)(i ? 0 : written->parts), "replay",
                                        written->replay, "skipped", (json_int_t)share->skipped,
                                        "detected",
                                        share->detected ? text_safe(share->detected) : NULL));
    }
    if (written->replay && *load->past == '\0' && load->tool->document == NULL)
        tool_complain("%s%s is staged already; skipped", load_name_of(&body->files[0]),
                      body->n > 1 ? tool_printf(", with %zu more files,", body->n - 1) : "");
}

/* Returns the body's name for a message: "a.csv", or "one of the 11 files from a.csv on". */
static const char *name_of(const struct body *body, size_t n)
{
    const char *name = load_name_of(&body->files[0]);
    return n > 1 ? tool_printf("one of the %zu files from %s on", n, name) : name;
}

/* Refuses the load, because the node has another body, or another statement, under this write
 * id. */
static int refuse_changed(struct body *body)
{
    struct load *load = body->load;
    const char *name = name_of(body, body->n_most);
    if (*load->past)
        return load_resume_refuse_changed(load, name);
    return load_resume_refuse(
        load, tool_printf("%s differs from what %s has staged of it (rows, table or format)", name,
                          load->xid));
}

static int report_rejection(struct body *body, const struct chxa_error *error)
{
    struct load_fault fault = {0};
    uint64_t row = load_rejection_read(error->message, &fault);
    size_t i = body->n - 1;
    while (i > 0 && body->shares[i].rows_before >= row)
        i--;
    fault.line = body->is_counted && row ? load_rows_line(&body->rows, row) : 0;
    if (row && fault.line == 0)
        snprintf(
            fault.cause, sizeof fault.cause, "%s",
            tool_printf("row %" PRIu64 ": %s", row - body->shares[i].rows_before, fault.cause));
    struct load_file file = body->files[i];
    file.path = row || body->n == 1 ? file.path : name_of(body, body->n);
    int rc = load_report_fault(body->load, &file, &fault, NULL);
    if (body->load->tool->document) /* with all of ClickHouse's words */
        json_object_set_new(body->load->tool->document, "error", ask_error_json(error));
    return rc;
}

static int report_failure(struct body *body, const struct chxa_error *error)
{
    struct load *load = body->load;
    bool is_bad_rows = body->fault.code == CHXA_ERR_CLICKHOUSE_REJECTED;
    if (load_interrupted && !is_bad_rows)
        return TOOL_INTERRUPTED;
    if (body->fault.code)
        return load_report_fault(load, &body->files[body->n - 1], &body->fault,
                                 body->input.statement ? load_input_describe(&body->input) : NULL);
    if (error->code == CHXA_ERR_WRITE_ID_REUSED ||
        (error->code == CHXA_ERR_WRONG_STATE && *load->past))
        return refuse_changed(body);
    if (error->code == CHXA_ERR_CLICKHOUSE_REJECTED)
        return report_rejection(body, error);
    load->is_over_limit = error->code == CHXA_ERR_TOO_MANY_PARTS;
    return ask_failed(load->tool, load_name_of(&body->files[0]), error);
}

/* Warns if ClickHouse stored fewer rows than we sent, and fails if a new write stored none. With
 * input_format_allow_errors_…, it skips the bad rows that only it can find, and does not say so. */
static int check_stored(struct body *body, const struct chxa_written *written)
{
    struct load *load = body->load;
    const char *name = name_of(body, body->n);
    if (!load_reading_allows_errors(&load->reading) || !body->is_counted ||
        written->rows >= body->rows.n ||
        (written->rows == 0 && load_repeats_include(load, body->write_id)))
        return TOOL_OK;
    if (written->rows > 0 || *load->past) {
        load_report_loss(
            load, name,
            tool_printf("ClickHouse kept %" PRIu64 " of %" PRIu64
                        " rows; it skipped the others as bad, or the table's engine merged them",
                        written->rows, body->rows.n));
        return TOOL_OK;
    }
    struct load_fault fault = {0};
    load_refuse(&fault, 0,
                "a new load without input_format_allow_errors_… names the line and the cause",
                "ClickHouse skipped every row as bad");
    load_report_fault(load, &(struct load_file){.path = name}, &fault, NULL);
    return TOOL_FAILED;
}

/* ---- a write ---- */

/* Has the node compare a staged write with the statement from before an ADD or DROP COLUMN. */
static int send_with_other_width(struct body *body, struct chxa_written *ret_written,
                                 struct chxa_error *error)
{
    struct load_reading *other = tool_alloc(sizeof *other);
    *other = body->load->reading;
    other->had_other_width = true;
    body->reading = other;
    int code = send_body(body, ret_written, error);
    if (body->fault.code != CHXA_ERR_CLICKHOUSE_REJECTED)
        return code;
    body->fault = (struct load_fault){0}; /* the earlier run would not have staged it */
    return error->code = CHXA_ERR_WRITE_ID_REUSED;
}

static int write_body(struct body *body)
{
    struct chxa_written written = {0};
    struct chxa_error error = {.code = CHXA_ERR_WRITE_ID_REUSED};
    int code = send_body(body, &written, &error);
    if (code == CHXA_ERR_WRITE_ID_REUSED && body->input.csv.n_sent)
        code = send_with_other_width(body, &written, &error);
    progress_end(&body->load->progress);
    if (code != CHXA_OK)
        return report_failure(body, &error);
    int rc = check_stored(body, &written);
    if (rc == TOOL_OK)
        add_results(body, &written);
    return rc;
}

int load_write_files(struct load *load)
{
    const struct load_plan *plan = &load->plan;
    int rc = TOOL_OK;
    load_resume_plan(load);
    for (size_t i = 0; i < plan->n_files && rc == TOOL_OK;) {
        size_t mark = tool_mark(), n = 0;
        while (n < load->files_per_write && i + n < plan->n_files &&
               load_file_may_share(&plan->files[i + n]))
            n++;
        load->reading.is_joining = n > 0;
        struct body body = {.load = load,
                            .reading = &load->reading,
                            .files = &plan->files[i],
                            .n_most = n ? n : 1,
                            .shares = tool_alloc((n + 1) * sizeof *body.shares),
                            .write_id =
                                n ? load_resume_shared_id(load, i) : plan->files[i].write_id};
        rc = write_body(&body);
        i += body.n;
        load_input_close(&body.input);
        load_rows_free(&body.rows);
        load->progress.label = load->xid;
        tool_release(mark);
    }
    if (rc == TOOL_OK && json_object_size(load->unmatched) > 0)
        return load_resume_refuse(
            load, tool_printf("%s has rows that none of these files has any more", load->xid));
    if (rc == TOOL_OK)
        load_report_notes(load);
    return rc;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a plain inbox part by part, and gives its rows to the write as a client would. The SELECTs
 * have none of the caller's settings: `offset` would apply twice, and a filter would run with the
 * node's rights. It reads only while the write takes rows, so it holds one buffer at most.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"

#include <stdlib.h>

struct inbox_read {
    struct coord_write *write; /* NULL: it has ended */
    struct ch_request *download;
    size_t at;           /* the part that is being read */
    uint64_t part_bytes; /* of that part, so far */
    uint64_t rows;       /* of the parts before, as ClickHouse says */
    bool is_wanted;
};

static bool rows_came(void *arg, const void *data, size_t len)
{
    struct inbox_read *reader = arg;
    reader->part_bytes += len;
    if (reader->write)
        write_send(reader->write, data, len); /* may call flow */
    return reader->is_wanted;
}

/* A row policy or a limit of the node's account can shorten a SELECT without an error. */
static int check_part(struct inbox_read *reader, const struct ch_answer *answer,
                      struct error *error)
{
    const struct write_inbox *inbox = reader->write->inbox;
    const struct scratch *table = inbox->table;
    const char *text = answer->code ? error_message(answer->error) : "";
    uint64_t n = 0;
    if (answer->code && ch_is_overloaded(answer->ch_code, text))
        return error_set(error, CHXA_E_BUSY, "ClickHouse is overloaded: try again. %s", text);
    if (answer->code)
        return error_set(error,
                         answer->code == CHXA_E_CLICKHOUSE_REJECTED &&
                                 !scratch_is_missing(table, answer)
                             ? CHXA_E_CLICKHOUSE_REJECTED
                             : CHXA_E_CLICKHOUSE_UNAVAILABLE,
                         "cannot read the rows from the scratch table %s.%s: %s", table->database,
                         table->name, text);
    bool is_told = ch_answer_count(answer, "result_rows", &n);
    bool is_last = reader->at + 1 == inbox->parts.n_entries;
    reader->rows += n;
    if (reader->part_bytes == 0 && n) /* ClickHouse could not buffer its answer */
        return error_set(error, CHXA_E_BUSY,
                         "ClickHouse sent none of %llu rows: try again, and check that its "
                         "tmp_path has room",
                         (unsigned long long)n);
    if (reader->part_bytes == 0 || (is_told && is_last && reader->rows != reader->write->rows_sent))
        return error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
                         "chxad's account sees only some of the %llu rows in the scratch table "
                         "%s.%s: exempt it from row policies and limits on that database",
                         (unsigned long long)reader->write->rows_sent, table->database,
                         table->name);
    return 0;
}

static void read_on(struct inbox_read *reader);

static void part_read(void *arg, const struct ch_answer *answer)
{
    struct inbox_read *reader = arg;
    struct error error = {0};
    reader->download = NULL;
    if (reader->write == NULL) {
        free(reader);
    } else if (check_part(reader, answer, &error)) {
        coord_write_fail(reader->write, error.code, error_message(&error));
    } else {
        reader->at++;
        write_watch_copied(reader->write->watch, reader->rows, reader->write->rows_sent);
        read_on(reader);
    }
    error_clear(&error);
}

static void read_on(struct inbox_read *reader)
{
    struct coord_write *write = reader->write;
    const struct write_inbox *inbox = write->inbox;
    if (write->abort.code || write->body_ended || write->upload == NULL)
        return;
    if (reader->at == inbox->parts.n_entries) {
        coord_write_end(write);
    } else if (reader->is_wanted && reader->download) {
        ch_download_resume(reader->download);
    } else if (reader->is_wanted) {
        struct buf sql = {0};
        inbox_put_select(inbox->table, &inbox->listed, inbox->parts.entries[reader->at].name,
                         inbox->format, &sql);
        const struct ch_statement statement = {.sql = buf_str(&sql), .timeout_ms = CH_NO_TIMEOUT};
        reader->part_bytes = 0;
        reader->download =
            ch_download(write->op.coord->client, &statement, rows_came, part_read, reader);
        buf_clear(&sql);
    }
}

static void flow(void *arg, bool want)
{
    struct inbox_read *reader = arg;
    reader->is_wanted = want;
    if (want)
        read_on(reader);
}

struct inbox_read *inbox_read_start(struct coord_write *write)
{
    struct inbox_read *reader = mem_alloc(sizeof *reader);
    reader->write = write;
    write->flow = flow;
    write->flow_arg = reader;
    write->body_ended = false;
    write_watch_copied(write->watch, 0, write->rows_sent);
    return reader;
}

void inbox_read_end(struct inbox_read *reader)
{
    reader->write = NULL;
    if (reader->download)
        ch_request_cancel(reader->download);
    else
        free(reader);
}

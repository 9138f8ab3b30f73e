/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of what ClickHouse answers: a whole response as it was left in a socket; the same as curl hands it over, the head
 * by lines and the body in pieces, which must read the same; rows; a field of a TSV; an engine's clause. The first byte chooses how much
 * of a body is kept.
 */
#include "ch/ch_response.h"
#include "ch/ch_rows.h"
#include "fuzz/target.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "tables/table.h"

#define PIECE_BYTES 7u

static const size_t kept[] = {1, 16, 64, 4096, 100000};

static void check_exception(const struct ch_response *response)
{
    int code;
    const char *text;
    if (!ch_response_exception(response, &code, &text))
        return;
    const char *body = buf_str(&response->body);
    assert(text >= body && text <= body + response->body.len);
    assert(ch_response_trimmed(text) <= strlen(text));
}

static void read_as_curl(const char *at, const char *end, struct ch_response *response)
{
    while (!response->head_done && at < end) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        size_t len = newline ? (size_t)(newline + 1 - at) : (size_t)(end - at);
        char *line = fuzz_text((const uint8_t *)at, len);
        ch_response_line(response, line, len);
        free(line);
        at += len;
    }
    while (at < end) {
        size_t len = (size_t)(end - at) < PIECE_BYTES ? (size_t)(end - at) : PIECE_BYTES;
        ch_response_body(response, at, len);
        at += len;
    }
}

static void read_engine(const char *engine_full)
{
    char *name, *arguments;
    if (table_engine_split(engine_full, &name, &arguments)) {
        free(name);
        free(arguments);
    }
    if (table_engine_alias(engine_full, "own", &name, &arguments)) {
        free(name);
        free(arguments);
    }
    free(table_engine_of(engine_full));
    free(table_engine_columns_of(engine_full));
    char *plain = table_engine_plain(engine_full);
    if (plain) {
        uint64_t number;
        (void)table_engine_number(plain, "index_granularity", &number);
        free(table_engine_on_disk(plain, "hot"));
        (void)table_engine_is_old_syntax(plain);
        free(table_engine_with_settings(plain, "index_granularity = 5", "storage_policy = 0"));
    }
    free(plain);
}

static void read_rows(struct ch_shape shape, const char *body, size_t body_bytes)
{
    json_t *rows = NULL;
    struct error error = {0};
    int code = ch_rows_read(shape, body, body_bytes, &rows, &error);
    assert((code == 0) == (rows != NULL));
    for (size_t i = 0; i < ch_row_count(rows); i++) { /* they assert the cells' types */
        (void)ch_text(rows, i, 0);
        (void)ch_number(rows, i, 1);
    }
    json_decref(rows);
    error_clear(&error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    size_t bytes_max = kept[data[0] % (sizeof kept / sizeof *kept)];
    char *text = fuzz_text(data + 1, size - 1);
    struct ch_response raw = {.body.bytes_max = bytes_max}, lines = raw;
    bool whole = ch_response_raw(&raw, text, size - 1);
    check_exception(&raw);
    read_as_curl(text, text + size - 1, &lines);
    check_exception(&lines);
    assert(!whole || raw.status == lines.status);
    ch_response_clear(&raw);
    ch_response_clear(&lines);
    read_engine(text);
    read_rows(CH_ROWS("tn"), text, size - 1);
    read_rows(CH_JSON_ROWS("ti"), text, size - 1);
    size_t len = strlen(text);
    assert(sql_tsv_unescape(text) <= len);
    free(text);
    return 0;
}

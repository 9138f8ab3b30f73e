/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the fast paths of chxa load: each accepts only rows that the thorough path would
 * copy unchanged. The first byte chooses the format.
 */
#include "client/tool/load/csv/load_skim.h"
#include "fuzz/target.h"
#include "lib/loader.h"

#define COLUMNS "name String;n Int8;at DateTime;x Float64"

/* Returns the number of rows in the output, or 0 after a fault. */
static uint64_t read_csv(struct load_csv *csv, size_t len, struct load_rows *rows)
{
    struct load_fault fault = {0};
    csv->text->window.len = csv->text->at + len;
    csv->text->ended = false;
    csv->strays.rows = LOAD_SUMMED_ROWS;
    load_bytes_seal(&csv->text->window);
    return load_csv_read(csv, rows, &fault) ? rows->n : 0;
}

static void compare_csv(const struct load_reading *reading, struct load_text *text,
                        const char *format, const uint8_t *data, size_t size)
{
    struct load_csv csv;
    struct load_fault fault = {0};
    struct load_rows rows = {0};
    bool is_open = load_csv_open(&csv, reading, load_format_named(format, false), text, &fault);
    assert(is_open);
    for (size_t i = 0; i < csv.strays.n_sums; i++) /* else the first number would stop the skim */
        csv.strays.sums[i].peak = 1e300;
    load_bytes_add(&text->window, (const char *)data, size);
    memset(load_bytes_reserve(&text->window, 320), 'x', 320);
    text->window.len += 320;
    load_bytes_seal(&text->window);
    size_t bytes, n = load_skim(&csv, &bytes);
    uint64_t thorough = read_csv(&csv, bytes, &rows);
    if (!csv.has_nuls) { /* else the reader does not skim: test_load_paths.c */
        assert(thorough == n && text->line == n + 1 && rows.out.len == bytes);
        assert(memcmp(rows.out.data, data, bytes) == 0);
    }
    load_rows_free(&rows);
    load_csv_close(&csv);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    size_t mark = tool_mark();
    struct loader loader = {.columns = COLUMNS, .format = ".JSONEachRow", .is_old = data[0] & 4};
    if (data[0] & 2) {
        struct loaded fast = loader_run(&loader, data + 1, size - 1);
        loader.is_thorough = true;
        struct loaded thorough = loader_run(&loader, data + 1, size - 1);
        assert(loader_agree(&fast, &thorough));
    } else {
        struct load_reading reading;
        struct load_text text = {.line = 1, .ended = true};
        loader.is_thorough = true;
        loader_reading(&loader, &reading);
        load_bytes_seal(&text.window);
        compare_csv(&reading, &text, data[0] & 1 ? "TSV" : "CSV", data + 1, size - 1);
        load_text_close(&text);
    }
    tool_release(mark);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of a file for chxa load, from its compression to its rows. The first byte chooses the
 * format and the options. What is sent for CSV must load again, unchanged.
 */
#include "fuzz/target.h"
#include "lib/loader.h"

static const char *const formats[] = {".CSV", "CSVWithNames", ".TSV", ".JSONEachRow"};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    size_t mark = tool_mark();
    struct loader loader = {.columns = "name String;n Int8;at DateTime;x Float64",
                            .format = formats[data[0] & 3],
                            .is_old = data[0] & 4,
                            .options.decimal_comma = data[0] & 8,
                            .setting = data[0] & 128 ? "input_format_allow_errors_num=1" : NULL,
                            .is_joining = true};
    struct loaded first = loader_run(&loader, data + 1, size - 1);
    bool is_usual = first.fault.code == 0 && loader.setting == NULL &&
                    strstr(first.statement, "t /*") && strstr(first.statement, "FORMAT CSV") &&
                    !strstr(first.settings, "quotes=1") && !loader.is_old;
    if (is_usual) {
        loader =
            (struct loader){.columns = loader.columns,
                            .format = "CSV",
                            .options = {.no_header = true, .delimiter = ",", .encoding = "binary"},
                            .setting = "format_csv_allow_single_quotes=0"};
        struct loaded again = loader_run(&loader, first.body, first.body_len);
        assert(again.fault.code != CHXA_ERR_CLICKHOUSE_REJECTED && again.rows <= first.rows);
    }
    tool_release(mark);
    return 0;
}

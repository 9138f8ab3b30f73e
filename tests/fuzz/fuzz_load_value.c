/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of times, gaps and nested values in a file for chxa load. The first byte chooses the
 * format and the server. A value that was spelled anew needs no further change.
 */
#include "fuzz/target.h"
#include "lib/loader.h"

#define COLUMNS                                                                                    \
    "at Nullable(DateTime64(3));e Enum8('a' = 1, 'b\\'' = 2);n Int128;id UUID;"                    \
    "u Array(Tuple(name String, age UInt8, at DateTime));m Map(Date, Bool);g.x Array(UInt8)"

static const char *const formats[] = {"CSV", "TSV", "JSONEachRow", "Parquet"};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    size_t mark = tool_mark();
    struct loader loader = {.columns = COLUMNS,
                            .format = formats[data[0] & 3],
                            .setting = data[0] & 4 ? "date_time_input_format=basic" : NULL};
    struct loaded first = loader_run(&loader, data + 1, size - 1);
    if (first.fault.code == 0 && strcmp(loader.format, "JSONEachRow") == 0) {
        loader.is_thorough = true;
        struct loaded again = loader_run(&loader, first.body, first.body_len);
        assert(again.fault.code == 0 && strcmp(again.body, first.body) == 0);
    }
    tool_release(mark);
    return 0;
}

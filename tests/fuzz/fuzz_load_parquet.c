/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the footer of a Parquet file: the names come from within it.
 */
#include "client/tool/load_parquet.h"
#include "fuzz/target.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t mark = tool_mark();
    char *footer = fuzz_text(data, size);
    struct tool_list names = {0};
    load_parquet_names((const unsigned char *)footer, size, &names);
    assert(names.n <= size + 1);
    for (size_t i = 0; i < names.n; i++)
        assert(memmem(footer, size, names.items[i], strlen(names.items[i])));
    free(footer);
    tool_release(mark);
    return 0;
}

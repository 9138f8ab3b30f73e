/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the texts that chxa load takes apart: its --query, and ClickHouse's errors. A
 * statement that it puts together has the same table and columns.
 */
#include "client/tool/load/load_query.h"
#include "client/tool/load/load_rejection.h"
#include "fuzz/target.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t mark = tool_mark();
    char *text = fuzz_text(data, size);
    struct load_query query, again;
    struct load_fault fault = {0};
    load_rejection_read(text, &fault);
    assert(strchr(fault.cause, '\n') == NULL);
    if (load_query_parse(text, &query)) {
        char *made = load_query_make(&query, &query.columns, "CSV");
        char *comment =
            made + strlen(made) - strlen("/* chxa load of  */ FORMAT CSV") - strlen(query.format);
        bool is_parsed =
            load_query_parse(tool_printf("%.*sFORMAT CSV", (int)(comment - made), made), &again);
        assert(is_parsed && strcmp(again.table, query.table) == 0);
        assert(strcmp(load_quote_list(&again.columns, '`'), load_quote_list(&query.columns, '`')) ==
               0);
    }
    free(text);
    tool_release(mark);
    return 0;
}

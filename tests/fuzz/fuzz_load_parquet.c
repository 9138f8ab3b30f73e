/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the footer of a Parquet file: the names come from within it.
 */
#include "client/tool/load/parquet/load_footer.h"
#include "client/tool/tool.h"
#include "fuzz/target.h"

static bool visit(void *context, const struct load_extreme *extreme)
{
    const struct load_footer *footer = context;
    assert(extreme->field < footer->n_fields && extreme->first_row <= extreme->last_row);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t mark = tool_mark();
    char *footer = fuzz_text(data, size);
    struct load_footer read;
    if (load_footer_read((const unsigned char *)footer, size, &read))
        load_footer_visit(&read, visit, &read);
    assert(read.n_fields <= size + 1);
    for (size_t i = 0; i < read.n_fields; i++) {
        const struct load_field *field = &read.fields[i];
        assert(field->name_at + field->name_bytes <= size);
        assert(
            memmem(footer + field->name_at, field->name_bytes, field->name, strlen(field->name)));
    }
    free(footer);
    tool_release(mark);
    return 0;
}

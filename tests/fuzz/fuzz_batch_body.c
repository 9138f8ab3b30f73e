/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the bodies that are put one behind the other: where two may each be joined, the two together may, too. The first
 * byte chooses the format; the input is cut in half at the first NUL.
 */
#include "base/buf.h"
#include "format/batch_body.h"
#include "format/batch_values.h"
#include "fuzz/target.h"

static const char *const formats[] = {"TSV",
                                      "TSKV",
                                      "CSV",
                                      "JSONEachRow",
                                      "RowBinary",
                                      "Values",
                                      "CSVWithNames",
                                      "TSVWithNamesAndTypes",
                                      "JSONCompactEachRow",
                                      "JSONCompactEachRowWithNames"};

/* The columns. VALUES lacks the last one. */
static const char *const types[] = {"Nullable(Int16)", "Decimal(9, 2)", "Float64",
                                    "String",          "DateTime64(3)", "Array(Date)"};
#define N_TYPES (sizeof types / sizeof *types)

/* Two bodies in one: where a text or a number is open at the end, the next one would go on with it. */
static bool joins(const char *format, const char *data, size_t len, struct batch_header *ret_header)
{
    struct values_type values[N_TYPES];
    struct batch_column columns[N_TYPES];
    for (size_t i = 0; i < N_TYPES; i++) {
        values[i] = values_type_of(types[i], strlen(types[i]));
        columns[i] = (struct batch_column){&"abcdef"[i], types[i], strlen(types[i])};
    }
    if (strcmp(format, "Values") == 0)
        return values_join(values, N_TYPES - 1, data, len);
    const struct batch_body body = {format, columns, N_TYPES, data, len, false};
    if (!batch_body_joins(&body, ret_header))
        return false;
    batch_body_fills(&body, ret_header,
                     columns[4].name); /* it trusts a body that joins, and must stay within it */
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    const char *format = formats[data[0] % (sizeof formats / sizeof *formats)];
    char *first = fuzz_text(data + 1, size - 1);
    size_t len = strlen(first);
    size_t second_len = size - 1 > len ? size - 2 - len : 0;
    char *second = fuzz_text(data + size - second_len, second_len);
    struct batch_header header = {0}, later = {0};
    if (joins(format, first, len, &header) && joins(format, second, second_len, &later) &&
        strcmp(later.key, header.key) == 0) {
        struct buf both = {0};
        buf_append(&both, first, len);
        buf_append(&both, second + later.bytes, second_len - later.bytes);
        assert(joins(format, both.data, both.len, &later) && strcmp(later.key, header.key) == 0);
        buf_clear(&both);
    }
    free(first);
    free(second);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_skim.h. Each step lowers the number of rows that are still taken for clean.
 */
#include "load_skim.h"

#include "load_index.h"

/* Totals stand in the last line, and a search may look a few bytes ahead. */
#define TAIL_BYTES 256U

struct skim {
    struct load_csv *csv;
    const char *text;
    const uint16_t *ends;
    size_t width;
};

/* Where a field lies, without its quotes and without the CR of a line end. */
static inline const char *field_at(const struct skim *skim, size_t number, size_t *ret_len)
{
    const char *at = skim->text + (number ? skim->ends[number - 1] + 1 : 0);
    size_t len = (size_t)(skim->text + skim->ends[number] - at);
    if (len && at[len - 1] == '\r')
        len--;
    if (*at == '"') { /* regular TSV has no field that starts so */
        at++;
        len -= 2;
    }
    *ret_len = len;
    return at;
}

/* True if the row is blank, or begins with a byte order mark. */
static bool starts_oddly(const struct skim *skim, size_t row)
{
    const char *at = skim->text + (row ? skim->ends[row * skim->width - 1] + 1 : 0);
    if ((unsigned char)*at > '"' && *at != '\xef' && *at != skim->csv->delimiter)
        return false;
    if (memcmp(at, "\xef\xbb\xbf", 3) == 0)
        return true;
    while (*at == ' ' || *at == '\t' || *at == '"' || *at == skim->csv->delimiter)
        at++;
    return *at == '\n' || *at == '\r';
}

static size_t check_widths(const struct skim *skim, const struct load_index *index)
{
    size_t n = index->n / skim->width, lines = index->lines;
    for (size_t i = n * skim->width; i < index->n; i++)
        lines -= skim->text[skim->ends[i]] == '\n';
    /* If every row ends with a line feed and there are no others, all have the right width. */
    size_t row = 0;
    while (row < n && skim->text[skim->ends[(row + 1) * skim->width - 1]] == '\n' &&
           !starts_oddly(skim, row))
        row++;
    if (row == n && lines == n)
        return n;
    for (size_t i = 0; i < row * skim->width; i++)
        if (skim->text[skim->ends[i]] == '\n' && (i + 1) % skim->width)
            return i / skim->width;
    return row;
}

/* Returns how many of the first n rows precede a value in this field that is not clean. It is
 * inlined with a constant `kind`, so that each loop holds only its own test. */
static inline __attribute__((always_inline)) size_t check_values(const struct skim *skim,
                                                                 size_t field, size_t n,
                                                                 enum load_kind kind)
{
    /* A copy, which the compiler can keep in registers. */
    const struct skim own = *skim;
    const struct load_notation *notation = &skim->csv->notation;
    const struct load_column *column = &skim->csv->fields[field].column;
    for (size_t row = 0, number = field; row < n; row++, number += own.width) {
        struct load_value value;
        size_t len;
        const char *at = field_at(&own, number, &len);
        if (!load_kind_is_plain(kind, notation, column, at, len) &&
            load_nested_check(&skim->csv->nested, notation, column, at, len,
                              at[len] == '"' ? LOAD_QUOTED : LOAD_BARE, NULL,
                              &value) != LOAD_VALUE_GOOD)
            return row;
    }
    return n;
}

static size_t check_column(const struct skim *skim, size_t field, size_t n)
{
    switch (skim->csv->fields[field].column.kind) {
    case LOAD_INTEGER:
        return check_values(skim, field, n, LOAD_INTEGER);
    case LOAD_REAL:
        return check_values(skim, field, n, LOAD_REAL);
    case LOAD_DATE:
        return check_values(skim, field, n, LOAD_DATE);
    case LOAD_TIME:
        return check_values(skim, field, n, LOAD_TIME);
    case LOAD_UUID:
        return check_values(skim, field, n, LOAD_UUID);
    case LOAD_ENUM:
        return check_values(skim, field, n, LOAD_ENUM);
    case LOAD_BOOL:
        return check_values(skim, field, n, LOAD_BOOL);
    case LOAD_NESTED:
    case LOAD_OTHER:
        return check_values(skim, field, n, LOAD_OTHER);
    default:
        return n;
    }
}

/* True if a header among the rows would fail the check of a value. */
static bool refuses_names(const struct load_csv *csv)
{
    for (size_t i = 0; i < csv->layout.width; i++)
        if (load_kind_is_telling(csv->fields[i].column.kind) &&
            !load_is_digit(*csv->fields[i].column.name))
            return true;
    return false;
}

static size_t check_headers(const struct skim *skim, size_t n)
{
    for (size_t row = 0; row < n; row++) {
        size_t len;
        const char *at = field_at(skim, row * skim->width, &len);
        if (load_strays_suspect(&skim->csv->strays, at, len) &&
            load_strays_is_name(&skim->csv->strays,
                                &(struct load_field){.at = at, .len = (uint32_t)len}, 0))
            return row;
    }
    return n;
}

/* Adds up the rows before the first that may be totals. */
static size_t add_rows(const struct skim *skim, size_t n)
{
    const struct load_strays *strays = &skim->csv->strays;
    for (size_t row = 0; row < n; row++) {
        for (size_t i = 0; i < strays->n_sums; i++) {
            struct load_sum *sum = &strays->sums[i];
            size_t len;
            const char *at = field_at(skim, row * skim->width + sum->field, &len);
            if (!load_sum_read(sum, at, len))
                load_strays_read(strays, sum, at, len);
            if (load_sum_stands_out(sum))
                return row;
        }
        for (size_t i = 0; i < strays->n_sums; i++)
            load_sum_add(&strays->sums[i]);
    }
    return n;
}

size_t load_skim(struct load_csv *csv, size_t *ret_bytes)
{
    const struct load_text *text = csv->text;
    size_t left = text->window.len - text->at;
    struct load_index index;
    load_index_make(&index, &csv->layout.dialect, load_text_begin(text),
                    left > TAIL_BYTES ? left - TAIL_BYTES : 0);
    const struct skim skim = {csv, load_text_begin(text), index.ends, csv->layout.width};
    size_t n = check_widths(&skim, &index);
    if (!refuses_names(csv))
        n = check_headers(&skim, n);
    for (size_t field = 0; field < skim.width; field++)
        n = check_column(&skim, field, n);
    n = add_rows(&skim, n);
    *ret_bytes = n ? index.ends[n * skim.width - 1] + 1U : 0;
    return n;
}

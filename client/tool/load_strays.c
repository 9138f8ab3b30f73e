/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_strays.h.
 */
#include "load_strays.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

static const char *const labels[] = {"total",  "totals", "grand total", "sum",    "summe",
                                     "gesamt", "totale", "totaal",      "total:", "sum:"};
#define LABELS_COUNT (sizeof labels / sizeof labels[0])

static void suspect(struct load_strays *strays, const char *word)
{
    size_t len = strlen(word);
    uint32_t length = UINT32_C(1) << (len < 31 ? len : 31);
    strays->suspects[tolower((unsigned char)*word)] |= length;
    strays->suspects[toupper((unsigned char)*word)] |= length;
}

void load_strays_init(struct load_strays *strays, const struct load_reading *reading,
                      const struct load_layout *layout)
{
    *strays = (struct load_strays){.reading = reading,
                                   .layout = layout,
                                   .sums = tool_alloc(layout->width * sizeof *strays->sums)};
    for (size_t i = 0; i < LABELS_COUNT; i++)
        suspect(strays, labels[i]);
    for (size_t i = 0; i < reading->table.n_columns; i++)
        suspect(strays, reading->table.columns[i].name);
    for (size_t i = 0; i < layout->names.n; i++)
        suspect(strays, layout->names.items[i]);
}

static bool is_word(const struct load_field *field, const char *word)
{
    const char *at = field->at;
    size_t len = field->len;
    load_trim(&at, &len);
    return len == strlen(word) && strncasecmp(at, word, len) == 0;
}

bool load_strays_is_name(const struct load_strays *strays, const struct load_field *field, size_t i)
{
    const struct load_table *table = &strays->reading->table;
    if (i < strays->layout->names.n && is_word(field, strays->layout->names.items[i]))
        return true;
    for (size_t j = 0; j < table->n_columns; j++)
        if (is_word(field, table->columns[j].name))
            return true;
    return false;
}

static bool is_header(const struct load_strays *strays, const struct load_record *record)
{
    size_t width = strays->layout->width;
    for (size_t i = 0; i < width; i++)
        if (!load_strays_is_name(strays, &record->fields[i], i))
            return false;
    return width > 1 && load_record_names(&strays->reading->table, record) > 1;
}

static bool is_label(const struct load_field *field)
{
    for (size_t i = 0; i < LABELS_COUNT; i++)
        if (is_word(field, labels[i]))
            return true;
    return false;
}

/* Only the comparison with a sum uses this number. The tool does not set LC_NUMERIC. */
static double number_of(const struct load_field *field)
{
    char text[40] = "";
    memcpy(text, field->at, field->len < sizeof text ? field->len : 0);
    char *comma = strchr(text, ',');
    if (comma)
        *comma = '.';
    return strtod(text, NULL);
}

/* Totals have numbers, and no text but a label. A sum, or a label beside gaps, gives them away. */
static bool is_totals(struct load_strays *strays, const struct load_record *record)
{
    size_t numbers = 0, sums = 0, labelled = 0, gaps = 0, texts = 0;
    for (size_t i = 0; i < strays->layout->width; i++) {
        const struct load_field *field = &record->fields[i];
        size_t column = strays->layout->columns[i];
        if (column == LOAD_NO_COLUMN) {
            labelled += is_label(field);
            continue;
        }
        enum load_kind kind = strays->reading->table.columns[column].kind;
        bool is_number = kind == LOAD_INTEGER || kind == LOAD_REAL;
        if (load_field_is_blank(field)) {
            gaps += !is_number;
        } else if (is_label(field)) {
            labelled++;
        } else if (!is_number) {
            texts++;
        } else if (numbers++, strays->rows <= LOAD_SUMMED_ROWS) {
            double number = number_of(field), off = number - strays->sums[i];
            sums += number != 0 && off < 0.011 && off > -0.011;
            strays->sums[i] += number;
        }
    }
    if (texts || numbers == 0 || strays->rows < 2)
        return false;
    return labelled ? sums || gaps : sums && gaps && strays->rows > 3;
}

bool load_strays_inspect(struct load_strays *strays, const struct load_record *record,
                         uint64_t line, struct load_fault *fault)
{
    if (strays->reading->no_header)
        return true;
    if (is_header(strays, record))
        return load_refuse(fault, line,
                           "name the files one by one, instead of joining them. If every line is "
                           "a row, say --no-header",
                           "this line is a header, in the middle of the rows");
    if (is_totals(strays, record)) {
        strays->totals_row = strays->rows;
        strays->totals_line = line;
    }
    return true;
}

bool load_strays_end(const struct load_strays *strays, struct load_fault *fault)
{
    return strays->rows == 0 || strays->totals_row != strays->rows ||
           load_refuse(fault, strays->totals_line,
                       "remove the line. If every line is a row, say --no-header, and pass over "
                       "the header with --skip-lines",
                       "the last line looks like totals, not like a row");
}

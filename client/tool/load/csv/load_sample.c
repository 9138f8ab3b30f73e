/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_sample.h.
 */
#include "load_sample.h"

#include <stdlib.h>

struct load_sample load_sample_start(const struct load_text *text, struct load_dialect dialect)
{
    return (struct load_sample){.text = text, .dialect = dialect, .next = load_text_begin(text)};
}

bool load_sample_next(struct load_sample *sample, size_t most)
{
    const char *end = load_text_end(sample->text);
    while (sample->n < most && sample->broken < 100 && sample->next < end) {
        sample->begin = sample->next;
        enum load_split result =
            load_split(&sample->dialect, sample->begin, end, sample->text->ended, &sample->record);
        if (result == LOAD_SPLIT_MORE)
            return false;
        if (result != LOAD_SPLIT_DONE) {
            bool high = false;
            sample->next = load_find(sample->begin, '\n', '\n', &high) + 1;
            sample->broken++;
            continue;
        }
        sample->next = sample->record.next;
        if (load_record_width(&sample->record) > 0) {
            sample->n++;
            return true;
        }
    }
    return false;
}

void load_sample_end(struct load_sample *sample)
{
    free(sample->record.fields);
}

static bool value_fits(struct load_notation notation, const struct load_column *column,
                       const struct load_field *field)
{
    struct load_value value;
    notation.date_order = LOAD_DAY_FIRST;
    if (load_value_check(&notation, column, field->at, field->len, LOAD_BARE, &value) !=
        LOAD_VALUE_BAD)
        return true;
    notation.date_order = LOAD_MONTH_FIRST;
    notation.decimal_comma = !notation.decimal_comma;
    return load_value_check(&notation, column, field->at, field->len, LOAD_BARE, &value) !=
           LOAD_VALUE_BAD;
}

enum load_fit load_record_fit(const struct load_reading *reading, const struct load_record *record,
                              const size_t *columns, size_t width)
{
    enum load_fit fit = LOAD_FITS_TEXT;
    if (record->n < width || load_record_width(record) > width)
        return LOAD_MISFIT;
    for (size_t i = 0; i < width; i++) {
        size_t index = columns ? columns[i] : i;
        const struct load_field *field = &record->fields[i];
        if (index == LOAD_NO_COLUMN || load_field_is_blank(field))
            continue;
        const struct load_column *column = &reading->table.columns[index];
        if (!load_kind_is_telling(column->kind))
            continue;
        if (!value_fits(reading->notation, column, field))
            return LOAD_MISFIT;
        fit = LOAD_FITS_TYPES;
    }
    return fit;
}

/* Where the name begins, after its table and its opening bracket. */
static size_t qualifier_len(const char *name)
{
    size_t len = strlen(name);
    while (len > 0 && strchr("]`\"", name[len - 1]))
        len--;
    while (len > 0 && strchr(".[`\"", name[len - 1]) == NULL)
        len--;
    return len;
}

const char *load_field_meaning(const struct load_field *field, bool is_qualified)
{
    char *name = load_field_name(field);
    if (!is_qualified)
        return name;
    name += qualifier_len(name);
    name[strcspn(name, "]`\"")] = '\0';
    return name;
}

static size_t count_names(const struct load_table *table, const struct load_record *record,
                          bool is_qualified)
{
    size_t mark = tool_mark(), n = 0;
    bool *seen = tool_alloc(table->n_columns);
    for (size_t i = 0; i < record->n; i++) {
        enum load_match match;
        size_t column =
            load_table_find(table, load_field_meaning(&record->fields[i], is_qualified), &match);
        if (column != LOAD_NO_COLUMN && !seen[column]) {
            seen[column] = true;
            n++;
        }
    }
    tool_release(mark);
    return n;
}

/* True if the record names columns only once qualifiers such as "p." are removed. If the qualifiers
 * differ, two names must match, because one match alone may be a row: index.html,example.org for
 * the columns url and html. */
bool load_record_is_qualified(const struct load_reading *reading, const struct load_record *record)
{
    size_t mark = tool_mark();
    const char *first = NULL;
    bool are_all = true, are_alike = true;
    for (size_t i = 0; i < record->n && are_all; i++) {
        const char *name = load_field_name(&record->fields[i]);
        size_t len = qualifier_len(name);
        first = first || *name == '\0' ? first : name;
        are_all = (len || *name == '\0') && strpbrk(name, "/@:") == NULL;
        if (*name)
            are_alike = are_alike && len == qualifier_len(first) && strncmp(name, first, len) == 0;
    }
    tool_release(mark);
    size_t names = are_all ? count_names(&reading->table, record, true) : 0;
    return names > (are_alike ? 0 : 1) && count_names(&reading->table, record, false) == 0;
}

size_t load_record_names(const struct load_reading *reading, const struct load_record *record)
{
    return count_names(&reading->table, record, load_record_is_qualified(reading, record));
}

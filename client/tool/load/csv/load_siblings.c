/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_siblings.h.
 */
#include "load_siblings.h"

#define ROWS_COMPARED 100U

static const json_t *last_header(const json_t *headers)
{
    return json_array_get(headers, json_array_size(headers) - 1);
}

static void remember(json_t *headers, size_t number, const struct load_input *input)
{
    const struct load_layout *layout = &input->csv.layout;
    json_t *columns = json_array();
    for (size_t i = 0; i < layout->width && layout->is_reordered; i++)
        json_array_append_new(columns, json_integer((json_int_t)layout->columns[i]));
    json_array_append_new(headers,
                          json_pack("{s:I, s:o, s:o}", "number", (json_int_t)number, "path",
                                    json_string_nocheck(input->file->path), "columns", columns));
}

/* True if the header has an order of its own, and the first rows fit that, too. */
static bool fits_order(const struct load_input *input, const json_t *header)
{
    const json_t *list = json_object_get(header, "columns");
    size_t width = json_array_size(list), *columns = tool_alloc((width + 1) * sizeof *columns);
    for (size_t i = 0; i < width; i++)
        columns[i] = (size_t)json_integer_value(json_array_get(list, i));
    struct load_sample sample = load_sample_start(&input->text, input->csv.layout.dialect);
    bool fits = width == input->csv.layout.width;
    while (fits && load_sample_next(&sample, ROWS_COMPARED))
        fits = load_record_fit(input->reading, &sample.record, columns, width) != LOAD_MISFIT;
    load_sample_end(&sample);
    return fits;
}

static bool compare(const struct load_input *input, const json_t *header, struct load_fault *fault)
{
    const struct load_layout *layout = &input->csv.layout;
    const char *other = member_text(header, "path");
    struct load_sample sample = load_sample_start(&input->text, layout->dialect);
    bool has_rows = load_sample_next(&sample, 1);
    bool is_text = has_rows && load_record_fit(input->reading, &sample.record, NULL,
                                               layout->width) == LOAD_FITS_TEXT;
    load_sample_end(&sample);
    if (!has_rows)
        return true;
    uint64_t line = load_text_line_of(&input->text, sample.begin);
    if (fits_order(input, header))
        return load_refuse(
            fault, line,
            tool_printf("give it a header like that of %.200s. If it has the "
                        "table's order, load it by itself",
                        other),
            "it has no header, and an earlier file has another order than the table");
    if (!is_text || input->reading->all_rows)
        return true;
    return load_refuse(fault, line,
                       tool_printf("%.200s has one. If this is a header, use the table's names. If "
                                   "it is a row, say --all-rows",
                                   other),
                       "\"%s\" names no column, but could be a header",
                       load_excerpt(sample.begin, strcspn(sample.begin, "\r\n")));
}

bool load_siblings_check(json_t *headers, size_t number, const struct load_input *input,
                         struct load_fault *fault)
{
    if (input->csv.reading == NULL)
        return true;
    /* A write that is repeated goes back to its first file. */
    while (last_header(headers) && (size_t)member_number(last_header(headers), "number") >= number)
        json_array_remove(headers, json_array_size(headers) - 1);
    if (input->csv.layout.header_line) {
        remember(headers, number, input);
        return true;
    }
    return last_header(headers) == NULL || compare(input, last_header(headers), fault);
}

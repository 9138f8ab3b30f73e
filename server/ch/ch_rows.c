/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_rows.h.
 */
#include "ch/ch_rows.h"

#include "base/mem.h"
#include "sql/sql.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

const char *ch_shape_format(struct ch_shape shape)
{
    if (shape.columns == NULL)
        return "";
    return shape.is_json ? " FORMAT JSONCompact" : " FORMAT TSV";
}

/* Splits one line of TSV into a new array of unescaped cells. It changes the line. */
static json_t *read_line(char *line)
{
    json_t *row = mem_made(json_array());
    while (line) {
        char *field = strsep(&line, "\t");
        json_t *cell = strcmp(field, "\\N") == 0
                           ? json_null()
                           : json_stringn_nocheck(field, sql_tsv_unescape(field));
        if (json_array_append_new(row, cell) != 0)
            abort(); /* out of memory, as in base/mem.h */
    }
    return row;
}

/* Parses TSV into a new array of rows. Returns NULL if the body is not complete TSV, which escapes
 * NUL and carriage return, and ends each row with a newline. */
static json_t *read_tsv(const char *body, size_t body_bytes)
{
    if (memchr(body, '\0', body_bytes) || memchr(body, '\r', body_bytes) ||
        (body_bytes && body[body_bytes - 1] != '\n'))
        return NULL;
    json_t *rows = mem_made(json_array());
    char *text = mem_strndup(body, body_bytes);
    for (char *rest = text; *rest;)
        if (json_array_append_new(rows, read_line(strsep(&rest, "\n"))) != 0)
            abort(); /* out of memory, as in base/mem.h */
    free(text);
    return rows;
}

/* Returns the rows of a JSONCompact body, or NULL if it is malformed or has an exception. A query
 * that fails late can end its JSON properly, with some rows and an exception. */
static json_t *read_json(const char *body, size_t body_bytes)
{
    json_t *root = json_loadb(body, body_bytes, JSON_ALLOW_NUL, NULL);
    json_t *rows =
        json_object_get(root, "exception") ? NULL : json_incref(json_object_get(root, "data"));
    json_decref(root);
    return rows;
}

/* Reads an integer from a cell, with or without quotes, and returns false if it is none. Whether
 * JSON has the quotes depends on the number's width, and on the server. */
static bool read_number(const json_t *cell, bool is_signed, uint64_t *ret_number)
{
    const char *text = json_string_value(cell);
    if (text == NULL) {
        *ret_number = (uint64_t)json_integer_value(cell);
        return json_is_integer(cell) && (is_signed || json_integer_value(cell) >= 0);
    }
    size_t sign = is_signed && *text == '-';
    size_t digits = strspn(text + sign, "0123456789");
    errno = 0;
    *ret_number = strtoull(text, NULL, 10);
    return errno == 0 && digits && sign + digits == json_string_length(cell);
}

/* True if the cell has the type that this letter of ch_shape.columns stands for. */
static bool has_type(const json_t *cell, char letter)
{
    uint64_t number = 0;
    if (letter == 't')
        return json_is_string(cell);
    if (letter == 'a')
        return json_is_array(cell);
    assert(letter == 'n' || letter == 'i');
    return read_number(cell, letter == 'i', &number);
}

/* Returns a text (malloc'd) that says how the rows differ from the shape, or NULL. It quotes no
 * cell, because one may have secrets. */
static char *find_fault(struct ch_shape shape, const json_t *rows)
{
    size_t width = strlen(shape.columns);
    if (!json_is_array(rows))
        return mem_printf("it is not complete %s", shape.is_json ? "JSON" : "TSV");
    if (shape.is_one_row && json_array_size(rows) != 1)
        return mem_printf("it has %zu rows instead of one", json_array_size(rows));
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        size_t n = json_array_size(row);
        if (n < width || (n > width && !shape.is_json))
            return mem_printf("row %zu has %zu columns instead of %zu", i + 1, n, width);
        for (size_t j = 0; j < width; j++)
            if (!has_type(json_array_get(row, j), shape.columns[j]))
                return mem_printf("column %zu of row %zu has the wrong type", j + 1, i + 1);
    }
    return NULL;
}

int ch_rows_read(struct ch_shape shape, const char *body, size_t body_bytes, json_t **ret_rows,
                 struct error *error)
{
    json_t *rows = shape.is_json ? read_json(body, body_bytes) : read_tsv(body, body_bytes);
    char *fault = find_fault(shape, rows);
    if (fault == NULL) {
        *ret_rows = rows;
        return 0;
    }
    error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "ClickHouse's answer cannot be read: %s",
              fault);
    free(fault);
    json_decref(rows);
    return error->code;
}

size_t ch_row_count(const json_t *rows)
{
    return json_array_size(rows);
}

const char *ch_text(const json_t *rows, size_t row, size_t column)
{
    const char *text = json_string_value(json_array_get(json_array_get(rows, row), column));
    assert(text);
    return text;
}

uint64_t ch_number(const json_t *rows, size_t row, size_t column)
{
    uint64_t number = 0;
    bool is_number = read_number(json_array_get(json_array_get(rows, row), column), true, &number);
    assert(is_number);
    return number;
}

json_t *ch_numbers_by_name(const json_t *rows)
{
    json_t *numbers = mem_made(json_object());
    for (size_t i = 0; i < ch_row_count(rows); i++)
        json_object_set_new_nocheck(numbers, ch_text(rows, i, 0),
                                    json_integer((json_int_t)ch_number(rows, i, 1)));
    return numbers;
}

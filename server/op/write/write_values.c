/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_values.h.
 */
#include "op/write/write_values.h"

#include "base/mem.h"
#include "sql/values_guard.h"

#include <stdlib.h>
#include <string.h>

/* How much of the rows is kept, to find the value that ClickHouse complains about. */
#define BEGINNING_BYTES ((size_t)16 * 1024)
#define QUOTE_BYTES_MAX 40
#define FIND_BYTES      ((size_t)64 * 1024)

struct write_values {
    struct write_insert insert;
    const struct access_caller *caller;
    struct values_guard guard;
    struct buf out;
    struct buf beginning;
    char **listed; /* the statement's columns */
    char **columns;
    size_t n_listed, n_columns; /* n_columns 0: they are not known */
};

struct write_values *write_values_new(const struct write_insert *insert,
                                      const struct access_caller *caller)
{
    if (caller == NULL || (caller->is_node && !caller->has_temporary_tables) ||
        !insert_head_has_values(insert->head))
        return NULL;
    const struct ch_table *table = &insert->graph->tables[0];
    struct write_values *values = mem_alloc(sizeof *values);
    values->insert = *insert;
    values->caller = caller;
    values->guard.refuses_only_queries = caller->is_node;
    if (insert_head_columns(insert->query, strlen(insert->query), insert->head, &values->listed,
                            &values->n_listed)) {
        values->columns = values->listed ? values->listed : table->columns;
        values->n_columns = values->listed ? values->n_listed : table->n_columns;
    }
    return values;
}

void write_values_free(struct write_values *values)
{
    if (values == NULL)
        return;
    buf_clear(&values->out);
    buf_clear(&values->beginning);
    mem_free_texts(values->listed, values->n_listed);
    free(values);
}

static void put_place(const struct write_values *values, const struct values_guard *at,
                      struct buf *text)
{
    if (at->row == 0)
        buf_puts(text, "before the first row");
    else if (at->column < values->n_columns)
        buf_printf(text, "in row %llu, column %s", (unsigned long long)at->row,
                   values->columns[at->column]);
    else
        buf_printf(text, "in row %llu, value %zu", (unsigned long long)at->row, at->column + 1);
}

static void put_refused(const struct write_values *values, struct buf *text)
{
    const struct values_guard *guard = &values->guard;
    if (*guard->word > ' ' && *guard->word <= '~')
        buf_printf(text, "VALUES has %.*s ", QUOTE_BYTES_MAX, guard->word);
    else
        buf_printf(text, "VALUES has the byte 0x%02X ", (unsigned char)*guard->word);
    put_place(values, guard, text);
}

static int refuse(const struct write_values *values, struct error *error)
{
    const struct values_guard *guard = &values->guard;
    struct buf text = {0};
    put_refused(values, &text);
    if (guard->refuses_only_queries)
        buf_puts(&text, ". A transaction cannot see the temporary tables of this session, so its "
                        "VALUES may have no subquery. Send the value itself");
    else if (values->caller->has_temporary_tables)
        buf_puts(&text, ". That is a typo, or an expression where a constant is expected. Such a "
                        "statement must run in its session: leave out close_session, and send it "
                        "to the node that owns the transaction");
    else
        buf_printf(&text,
                   ". That is a typo, or an expression where a constant is expected, and chxad "
                   "looks for expressions only at the start of a long body. Set "
                   "input_format_values_interpret_expressions=1, so that the statement runs as "
                   "user %s. That needs the user's grant on its inbox",
                   values->caller->user);
    error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
              "Code: 344. DB::Exception: %s. (SUPPORT_IS_DISABLED)", buf_str(&text));
    buf_clear(&text);
    return error->code;
}

int write_values_put(struct write_values *values, const void **data, size_t *len, bool is_last,
                     struct error *error)
{
    size_t room = BEGINNING_BYTES - values->beginning.len;
    if (*len && room)
        buf_append(&values->beginning, *data, *len < room ? *len : room);
    buf_clear(&values->out);
    if (!values_guard_put(&values->guard, *data, *len, &values->out) ||
        (is_last && !values_guard_end(&values->guard, &values->out)))
        return refuse(values, error);
    if (!values->guard.refuses_only_queries) {
        *data = buf_str(&values->out);
        *len = values->out.len;
    }
    return 0;
}

int write_values_begin(struct write_values *values, struct buf *sql, struct error *error)
{
    const struct insert_head *head = values->insert.head;
    /* ClickHouse joins the statement and the body with a line end. */
    char *rows = mem_printf("%.*s\n", (int)(head->end - head->data_begin),
                            values->insert.query + head->data_begin);
    const void *data = rows;
    size_t len = strlen(rows);
    int code = write_values_put(values, &data, &len, false, error);
    if (code == 0 && len)
        buf_append(sql, data, len - (((const char *)data)[len - 1] == '\n'));
    free(rows);
    return code;
}

char *write_values_find(const struct write_insert *insert, const struct access_caller *caller,
                        const struct buf *body, bool is_whole)
{
    struct write_values *values = write_values_new(insert, caller);
    struct buf text = {0};
    struct error error = {0};
    int code = write_values_begin(values, &text, &error);
    for (size_t at = 0; code == 0 && at <= body->len; at += FIND_BYTES) {
        const void *data = buf_str(body) + at;
        bool is_last = body->len - at < FIND_BYTES;
        size_t len = is_last ? body->len - at : FIND_BYTES;
        code = write_values_put(values, &data, &len, is_last && is_whole, &error);
    }
    buf_clear(&text);
    if (code)
        put_refused(values, &text);
    error_clear(&error);
    write_values_free(values);
    return code ? buf_take(&text) : NULL;
}

/* ---- ClickHouse's refusals ---- */

/* True if the message says that a value does not fit this column's type. */
static bool names_type(const struct write_values *values, size_t column, const char *message)
{
    static const char *const around[][2] = {
        {"of type ", " here"}, {"Expected: ", "."}, {", '", "')"}, {" as ", ":"}};
    size_t len;
    const char *type =
        ch_table_type(&values->insert.graph->tables[0], values->columns[column], &len);
    bool named = false;
    for (size_t i = 0; type && !named && i < sizeof around / sizeof around[0]; i++) {
        char *phrase = mem_printf("%s%.*s%s", around[i][0], (int)len, type, around[i][1]);
        named = strstr(message, phrase) != NULL;
        free(phrase);
    }
    return named;
}

/* Finds the string that the message quotes, in a column of the type that it names. */
static bool find_quoted(const struct write_values *values, const char *message, struct buf *text)
{
    static const char before[] = "Cannot parse string ";
    const char *quoted = strstr(message, before);
    const char *end = quoted ? strstr(quoted, "' as ") : NULL;
    if (end == NULL)
        return false;
    quoted += strlen(before);
    const char *rows = buf_str(&values->beginning), *last = rows + values->beginning.len,
               *at = rows;
    struct values_guard guard = {.refuses_only_queries = true};
    struct buf ignored = {0};
    bool found = false;
    while (!found && end > quoted &&
           (at = memmem(at, (size_t)(last - at), quoted, (size_t)(end - quoted) + 1))) {
        values_guard_put(&guard, rows, (size_t)(at - rows), &ignored);
        found = guard.column < values->n_columns && names_type(values, guard.column, message);
        rows = at++;
    }
    buf_clear(&ignored);
    if (found)
        put_place(values, &guard, text);
    return found;
}

void write_values_explain(const struct write_values *values, struct error *error)
{
    const char *message = error_message(error);
    struct buf text = {0};
    bool found = find_quoted(values, message, &text);
    for (size_t i = 0; !found && i < values->n_columns; i++)
        if (names_type(values, i, message))
            buf_printf(&text, "%s%s", text.len ? " or " : "in column ", values->columns[i]);
    if (text.len)
        write_settings_advise(error, "The value is %s", buf_str(&text));
    buf_clear(&text);
}

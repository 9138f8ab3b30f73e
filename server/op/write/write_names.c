/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_names.h.
 */
#include "op/write/write_names.h"

#include "base/mem.h"
#include "callers/named_query.h"
#include "op/write/job/own_rows.h"
#include "op/write/write_private.h"

#include <stdlib.h>
#include <string.h>

/* Returns the query that the client has given an id, or NULL. Shares and batched writes have
 * none. */
static struct named_query *query_of(const struct coord_write *write)
{
    return write->caller && write->share.hop == 0 && !write->batches ? write->caller->query : NULL;
}

int write_name_check(const struct coord_write *write, struct error *error)
{
    const struct named_query *query = query_of(write);
    const struct write_insert insert = insert_of(write);
    if (query == NULL || !write->reads_id)
        return 0;
    if (!query->lends_id || scratch_awaits(write->op.coord->pool, query->id))
        return error_set(error, CHXA_E_BUSY,
                         "a default or a view reads the query id, but the id %.200s is in use: try "
                         "again, or give the INSERT another one",
                         query->id);
    if (write_setting(&insert, NULL, "replace_running_query") &&
        !(write->inbox && write->inbox->is_full))
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "a default or a view reads the query id, and with replace_running_query "
                         "it would see one of chxad's: leave that setting out");
    return 0;
}

void write_name_statement(struct coord_write *write, bool has_own_login)
{
    struct coord *coord = write->op.coord;
    struct named_query *query = query_of(write);
    const struct write_insert insert = insert_of(write);
    if (query) {
        query->has_own_login = has_own_login;
        /* A retry must not fail because its cancelled first try is still ending. And nobody may
         * replace a statement of the node's account. */
        query->lends_id &=
            !scratch_awaits(coord->pool, query->id) &&
            (has_own_login || write_setting(&insert, NULL, "replace_running_query") == NULL);
    }
    free(write->query_id);
    write->query_id = query && query->lends_id ? mem_strdup(query->id)
                                               : coord_query_id(coord, write->op.xid, "write");
}

void write_name_ended(const struct coord_write *write)
{
    if (query_of(write))
        query_of(write)->has_own_login = false;
}

static void replace_text(const char *name, const char *real, struct error *error)
{
    struct buf text = {0};
    const char *at = error_message(error), *found;
    for (; (found = strstr(at, name)) != NULL; at = found + strlen(name))
        buf_printf(&text, "%.*s%s", (int)(found - at), at, real);
    buf_puts(&text, at);
    error_set(error, error->code, "%s", buf_str(&text));
    buf_clear(&text);
}

/* Replaces a scratch table's name by the real table's, throughout the error's message. */
static void replace_table_name(const struct scratch *copy, const struct ch_table *table,
                               struct error *error)
{
    char *name = mem_printf("%s.%s", copy->database, copy->name);
    char *real = mem_printf("%s.%s", table->database, table->table);
    replace_text(name, real, error);
    free(real);
    free(name);
}

/* The same for its funnel, whose view the client need not hear of. */
static void replace_funnel(const struct scratch *copy, const struct ch_table *table,
                           struct error *error)
{
    char *view = mem_printf(": while pushing to view %s.%s", copy->database, copy->funnel.view);
    replace_text(view, "", error);
    free(view);
    replace_table_name(&(struct scratch){.database = copy->database, .name = copy->funnel.table},
                       table, error);
}

/* The same for previews. ClickHouse prints their names without quotes. */
static void replace_previews(const struct own_rows *rows, struct error *error)
{
    const char *quoted;
    const json_t *real;
    json_object_foreach (rows->tables, quoted, real) {
        struct buf name = {0};
        for (const char *at = quoted; *at; at++)
            buf_append(&name, at, *at != '`');
        replace_text(buf_str(&name), json_string_value(real), error);
        buf_clear(&name);
    }
}

void write_name_tables(const struct coord_write *write, struct error *error)
{
    const struct write_inbox *inbox = write->inbox;
    for (size_t i = inbox && inbox->is_full ? n_filled(write) : 1;
         inbox && inbox->table && i-- > 0;)
        replace_table_name(&inbox->table[i], &write->graph->tables[i], error);
    for (size_t i = 0; i < TEXT_COUNT; i++)
        if (write->renamed[i])
            replace_previews(write->renamed[i], error);
    if (write->funnel.state == FUNNEL_TAKEN)
        replace_funnel(write->scratch, &write->graph->tables[0], error);
    /* Backwards, because a name with a number may begin with an earlier one. */
    for (size_t i = n_filled(write); write->scratch && i-- > 0;)
        replace_table_name(&write->scratch[i], &write->graph->tables[i], error);
}

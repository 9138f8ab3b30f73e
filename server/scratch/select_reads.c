/* SPDX-License-Identifier: Apache-2.0
 *
 * See select_reads.h. Each query fetches the definitions that the last search has lacked.
 */
#include "scratch/select_reads.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define OWN_CLUSTERS "" /* they are listed like the tables of a database with this name */

struct reads_load {
    struct ch_client *client;
    char *select;
    select_reads_cb *done;
    void *arg;
    json_t *definitions;          /* {database: {table: its CREATE, or ""}} */
    struct buf databases, tables; /* to ask for; a comma stands before each */
};

static void define(struct reads_load *load, const char *database, const char *table,
                   const char *create)
{
    if (json_object_get(load->definitions, database) == NULL)
        json_object_set_new_nocheck(load->definitions, database, json_object());
    json_object_set_new_nocheck(json_object_get(load->definitions, database), table,
                                json_string(create));
}

static const char *find_or_want(void *arg, const char *database, const char *table)
{
    struct reads_load *load = arg;
    const json_t *create = json_object_get(json_object_get(load->definitions, database), table);
    if (create)
        return json_string_value(create);
    define(load, database, table, "");
    sql_put(&load->databases, ", %q", database);
    sql_put(&load->tables, ", %q", table);
    return "";
}

static void load_end(struct reads_load *load, struct error *error, const struct view_reads *reads)
{
    load->done(load->arg, error->code, error, reads);
    json_decref(load->definitions);
    free(load->select);
    free(load);
}

static ch_answer_cb answered;

static void ask(struct reads_load *load)
{
    ch_select_tables(load->client, CH_JSON_ROWS("ttt"), answered, load,
                     "SELECT database, name, create_table_query FROM system.tables"
                     " WHERE database IN (''%s) AND name IN (''%s) UNION ALL"
                     " SELECT %q, cluster, 'own' FROM system.clusters WHERE is_local",
                     buf_str(&load->databases), buf_str(&load->tables), OWN_CLUSTERS);
    buf_clear(&load->databases);
    buf_clear(&load->tables);
}

static void search(struct reads_load *load)
{
    struct view_reads reads = view_reads_find(load->select, NULL, NULL, find_or_want, load);
    for (size_t i = 0; i < reads.n; i++) {
        const char *cluster = reads.items[i].cluster;
        if (cluster && !strchr(cluster, '{')) /* a macro names the server's own cluster */
            reads.items[i].is_missing = *find_or_want(load, OWN_CLUSTERS, cluster) == '\0';
    }
    if (load->tables.len)
        ask(load);
    else
        load_end(load, &(struct error){0}, &reads);
    view_reads_clear(&reads);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct reads_load *load = arg;
    const json_t *rows = answer->rows;
    for (size_t i = 0; i < ch_row_count(rows); i++)
        define(load, ch_text(rows, i, 0), ch_text(rows, i, 1), ch_text(rows, i, 2));
    if (answer->code)
        load_end(load, answer->error, NULL);
    else
        search(load);
}

void select_reads_load(struct ch_client *client, const char *select, select_reads_cb *done,
                       void *arg)
{
    struct reads_load *load = mem_alloc(sizeof *load);
    *load = (struct reads_load){.client = client,
                                .select = mem_strdup(select),
                                .done = done,
                                .arg = arg,
                                .definitions = mem_made(json_object())};
    search(load);
}

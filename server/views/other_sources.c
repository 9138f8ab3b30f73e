/* SPDX-License-Identifier: Apache-2.0
 *
 * See other_sources.h. A flow leads from a table to each view that it fires, and from a view or a
 * passing table to its target. We follow the flows down from the overwritten sources, and then up
 * from the table that loses rows. Every view on the way up must have been met on the way down.
 */
#include "views/other_sources.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_overwrite.h"
#include "sql/select_text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"

#include <stdlib.h>
#include <string.h>

/* A row of the answer. TEXT is the beginning of a view's CREATE, an engine's clause, or for the
 * KIND "fires" the view's name. */
enum listed { KIND, DATABASE, NAME, UUID, TEXT };

/* Names are "database.table", and a set has them as its keys. */
struct flows {
    json_t *down, *up; /* {name: {name: whether a view is involved}} */
};

void other_sources_list(struct ch_client *client, const char *own, ch_answer_cb *done, void *arg)
{
    struct buf databases = {0}; /* those that can have a user's views */
    sql_put(&databases,
            "database IN (SELECT name FROM system.databases WHERE engine IN ('Atomic', 'Ordinary',"
            " 'Replicated', 'Memory') AND lower(name) != 'information_schema' AND name != %q AND"
            " NOT startsWith(name, concat(%q, '_s_')))",
            own, own);
    ch_select_tables(
        client, CH_JSON_ROWS("ttttt"), done, arg,
        "SELECT engine, database, name, toString(uuid), if(engine = 'MaterializedView',"
        " create_table_query, engine_full) FROM system.tables"
        " WHERE engine IN ('MaterializedView', 'Alias', 'Buffer', 'Distributed') AND %s"
        " UNION ALL SELECT 'fires', database, name, '', arrayJoin(arrayMap((d, t) ->"
        " concat(d, '.', t), dependencies_database, dependencies_table))"
        " FROM system.tables WHERE %s",
        buf_str(&databases), buf_str(&databases));
    buf_clear(&databases);
}

/* ---- the flows ---- */

/* Returns the "database.table" that a materialized view fills (malloc'd). That is the name after
 * TO, which may follow a REFRESH clause. Without a TO before the columns, it is the view's inner
 * table. */
static char *view_target(const json_t *row)
{
    struct insert_lexer lexer = select_lexer(member_at(row, TEXT));
    const char *uuid = member_at(row, UUID);
    bool found = false;
    char *head = select_until(&lexer, "(", &found);
    lexer = select_lexer(head);
    free(select_until(&lexer, "TO", &found));
    char *target = found ? select_path(&lexer) : NULL;
    free(head);
    if (target)
        return target;
    return uuid[strspn(uuid, "0-")]
               ? mem_printf("%s..inner_id.%s", member_at(row, DATABASE), uuid)
               : mem_printf("%s..inner.%s", member_at(row, DATABASE), member_at(row, NAME));
}

/* Removes the quotes and escapes of an engine's argument, in place. Returns where the name
 * starts. */
static const char *unquote(char *argument)
{
    size_t len = strlen(argument);
    if (len < 2 || strchr("'`", *argument) == NULL)
        return argument;
    argument[len - 1] = '\0';
    sql_tsv_unescape(argument + 1);
    return argument + 1;
}

/* Returns the "database.table" to which an Alias, Buffer or Distributed table passes its rows
 * (malloc'd), or NULL. A Distributed table counts, whatever its cluster is. */
static char *passing_target(const json_t *row)
{
    const char *own = member_at(row, DATABASE);
    char *first = NULL;
    char *second = NULL;
    char *target = NULL;
    if (table_engine_alias(member_at(row, TEXT), own, &first, &second)) {
        target = mem_printf("%s.%s", first, second);
    } else if (table_engine_split(member_at(row, TEXT), &first, &second)) {
        size_t at = strcmp(member_at(row, KIND), "Distributed") == 0;
        size_t n = 0;
        char **arguments = select_split(second, &n);
        if (at + 1 < n) {
            const char *database = unquote(arguments[at]);
            target = mem_printf("%s.%s", *database ? database : own, unquote(arguments[at + 1]));
        }
        mem_free_texts(arguments, n);
    }
    free(first);
    free(second);
    return target;
}

/* Adds an edge from `name` to `neighbour`. */
static void add_flow(json_t *flows, const char *name, const char *neighbour, bool by_view)
{
    if (json_object_get(flows, name) == NULL)
        json_object_set_new(flows, name, json_object());
    json_object_set_new(json_object_get(flows, name), neighbour, json_boolean(by_view));
}

/* Builds the graph of which table or view passes rows to which, in both directions. */
static struct flows flows_read(const json_t *rows)
{
    const struct flows flows = {mem_made(json_object()), mem_made(json_object())};
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        bool fires = strcmp(member_at(row, KIND), "fires") == 0;
        bool is_view = strcmp(member_at(row, KIND), "MaterializedView") == 0;
        char *from = mem_printf("%s.%s", member_at(row, DATABASE), member_at(row, NAME));
        char *to = NULL;
        if (fires)
            to = mem_strdup(member_at(row, TEXT));
        else
            to = is_view ? view_target(row) : passing_target(row);
        if (to) {
            add_flow(flows.down, from, to, fires || is_view);
            add_flow(flows.up, to, from, fires || is_view);
        }
        free(from);
        free(to);
    }
    return flows;
}

/* Adds to the set all names that the flows lead to from it, but stops before those in `ends`, which
 * may be NULL. A new key comes last, so the loop reaches it. */
static void add_reachable(json_t *set, const json_t *flows, const json_t *ends)
{
    for (void *at = json_object_iter(set); at; at = json_object_iter_next(set, at)) {
        const char *next = NULL;
        const json_t *unused = NULL;
        json_object_foreach (json_object_get(flows, json_object_iter_key(at)), next, unused)
            if (json_object_get(ends, next) == NULL)
                json_object_set_new(set, next, json_true());
    }
}

/* ---- the record ---- */

/* Returns a new object that maps each overwritten table to a set: the tables named by the INSERTs
 * that overwrite it. A table that is overwritten directly is in its own set. */
static json_t *list_overwritten(const struct chxa_record *record)
{
    json_t *overwritten = mem_made(json_object());
    const struct chxa_write *first = record->writes; /* of the entry's INSERT */
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (strcmp(entry->write_id, first->write_id) != 0)
            first = entry;
        if (entry->overwrite == NULL || entry->dropped)
            continue;
        char *table = mem_printf("%s.%s", entry->target.database, entry->target.table);
        char *source = mem_printf("%s.%s", first->target.database, first->target.table);
        add_flow(overwritten, table, source, true);
        free(table);
        free(source);
    }
    return overwritten;
}

bool other_sources_matter(const struct chxa_record *record)
{
    if (!overwrite_in(record))
        return false;
    json_t *overwritten = list_overwritten(record);
    const char *table = NULL;
    const json_t *sources = NULL;
    bool matter = false;
    json_object_foreach (overwritten, table, sources)
        matter = matter || !member_true(sources, table);
    json_decref(overwritten);
    return matter;
}

/* Sets the error for a table that also gets rows from `feeder`, which the overwrite does not
 * cover. */
static int refuse_other_source(const struct flows *flows, const char *table, const char *feeder,
                               struct error *error)
{
    const char *source = json_object_iter_key(json_object_iter(json_object_get(flows->up, feeder)));
    return error_set(error, CHXA_E_OUTSIDE_OVERWRITE,
                     "%s also gets rows from %s%s%s, and views=overwrite would delete those too. "
                     "Overwrite all its sources in one transaction, with views=overwrite and the "
                     "same partitions. Or use views=skip, and overwrite %s with a write of its own",
                     table, source ? source : "", source ? " through " : "", feeder, table);
}

/* Refuses if a view brings the table rows from a source that is not overwritten with it. The search
 * upstream ends at each table that loses rows, because that has its own check. */
static int check_table(const struct flows *flows, const json_t *overwritten, const char *table,
                       struct error *error)
{
    json_t *renewed = mem_made(json_copy(json_object_get(overwritten, table)));
    json_t *above = mem_made(json_pack("{s:b}", table, true));
    int code = 0;
    add_reachable(renewed, flows->down, NULL);
    add_reachable(above, flows->up, overwritten);
    for (void *at = json_object_iter(above); at; at = json_object_iter_next(above, at)) {
        const char *feeder = NULL;
        const json_t *by_view = NULL;
        json_object_foreach (json_object_get(flows->up, json_object_iter_key(at)), feeder, by_view)
            if (code == 0 && json_is_true(by_view) && !member_true(renewed, feeder))
                code = refuse_other_source(flows, table, feeder, error);
    }
    json_decref(renewed);
    json_decref(above);
    return code;
}

int other_sources_check(const struct chxa_record *record, const json_t *rows, struct error *error)
{
    const struct flows flows = flows_read(rows);
    json_t *overwritten = list_overwritten(record);
    const char *table = NULL;
    const json_t *sources = NULL;
    int code = 0;
    json_object_foreach (overwritten, table, sources)
        if (code == 0 && !member_true(sources, table))
            code = check_table(&flows, overwritten, table, error);
    json_decref(overwritten);
    json_decref(flows.down);
    json_decref(flows.up);
    return code;
}

/* ---- other servers ---- */

json_t *other_sources_tables(const struct chxa_record *record, const json_t *rows)
{
    const struct flows flows = flows_read(rows);
    json_t *overwritten = list_overwritten(record);
    json_t *tables = mem_made(json_object());
    for (const struct chxa_write *entry = record->writes; entry < record->writes + record->n_writes;
         entry++) {
        if (entry->overwrite == NULL || entry->dropped)
            continue;
        char *name = mem_printf("%s.%s", entry->target.database, entry->target.table);
        bool is_inner = chxa_has_prefix(entry->target.table, ".inner");
        const char *view = json_object_iter_key(json_object_iter(json_object_get(flows.up, name)));
        if (json_object_get(tables, name) == NULL)
            json_object_set_new(
                tables, name,
                json_pack("{s:O*, s:o*, s:s*, s:b}", "sources", json_object_get(overwritten, name),
                          "partitions", overwrite_partitions(record, entry), "view",
                          is_inner ? view : NULL, "keeps_rows", entry->target.n_roots > 0));
        free(name);
    }
    json_decref(overwritten);
    json_decref(flows.down);
    json_decref(flows.up);
    return tables;
}

json_t *other_sources_lone_source(const struct chxa_target *source)
{
    char *name = mem_printf("%s.%s", source->database, source->table);
    json_t *tables = json_pack("{s:{s:{s:b}, s:b}}", name, "sources", name, true, "is_lone", true);
    free(name);
    return tables;
}

/* Returns the name that one of the asking node's tables has on this server (malloc'd): that of its
 * replica, that of the same view's inner table, or else the same name. */
static char *name_here(const json_t *tables, const char *name, const json_t *rows)
{
    const json_t *table = json_object_get(tables, name);
    char *found = mem_strdup(json_string_value(json_object_get(table, "local_replica")));
    for (size_t i = 0; !found && *member_text(table, "view") && i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        char *view = mem_printf("%s.%s", member_at(row, DATABASE), member_at(row, NAME));
        if (strcmp(member_at(row, KIND), "MaterializedView") == 0 &&
            strcmp(view, member_text(table, "view")) == 0)
            found = view_target(row);
        free(view);
    }
    return found ? found : mem_strdup(name);
}

/* Returns a new object with the tables under their names on this server. Fills `overwritten` as
 * list_overwritten does. */
static json_t *tables_here(json_t *tables, const json_t *rows, json_t *overwritten)
{
    json_t *renamed = mem_made(json_object());
    const char *name = NULL;
    json_t *table = NULL;
    json_object_foreach (tables, name, table) {
        char *own = name_here(tables, name, rows);
        json_t *sources = json_object_get(table, "sources");
        json_object_set(renamed, own, table);
        for (void *at = json_object_iter(sources); at; at = json_object_iter_next(sources, at)) {
            char *source = name_here(tables, json_object_iter_key(at), rows);
            add_flow(overwritten, own, source, true);
            free(source);
        }
        free(own);
    }
    return renamed;
}

/* Adds to `apart` the tables that only this server's views fill from a replica. Their keys were not
 * compared with the source's, so all their partitions count. */
static void add_tables_only_here(const struct flows *flows, json_t *own, json_t *overwritten,
                                 json_t *apart)
{
    json_t *viewed = mem_made(json_object()); /* the tables of the writes with views=overwrite */
    json_t *below = mem_made(json_object());
    const char *name = NULL;
    json_t *sources = NULL;
    json_object_foreach (overwritten, name, sources)
        if (!member_true(sources, name) || member_true(json_object_get(own, name), "is_lone")) {
            json_object_update(viewed, sources);
            json_object_set_new(viewed, name, json_true());
        }
    json_object_foreach (viewed, name, sources)
        if (json_object_get(json_object_get(own, name), "local_replica"))
            json_object_set_new(below, name, json_true());
    json_decref(viewed);
    add_reachable(below, flows->down, NULL);
    json_object_foreach (below, name, sources)
        if (json_object_get(own, name) == NULL)
            json_object_set_new(apart, name, json_pack("{s:b}", "is_stale", true));
    json_decref(below);
}

int other_sources_check_far(json_t *tables, const json_t *rows, json_t *apart, struct error *error)
{
    const struct flows flows = flows_read(rows);
    json_t *overwritten = mem_made(json_object());
    json_t *own = tables_here(tables, rows, overwritten);
    json_t *below = mem_made(json_object());
    json_t *above = mem_made(json_object());
    const char *name = NULL;
    json_t *table = NULL;
    int code = 0;
    json_object_foreach (own, name, table) {
        if (json_object_get(table, "local_replica") == NULL)
            continue;
        json_object_set_new(below, name, json_true());
        if (code == 0 && !member_true(json_object_get(overwritten, name), name)) {
            json_object_set_new(above, name, json_true());
            code = check_table(&flows, overwritten, name, error);
        }
    }
    add_reachable(below, flows.down, NULL);
    add_reachable(above, flows.up, NULL);
    json_object_foreach (own, name, table) {
        bool is_written = member_true(json_object_get(overwritten, name), name);
        bool is_stale = member_true(below, name) && !is_written;
        if (json_object_get(table, "local_replica") == NULL &&
            (is_stale || member_true(above, name)))
            json_object_set_new(apart, name,
                                json_pack("{s:b, s:O*}", "is_stale", is_stale, "partitions",
                                          json_object_get(table, "partitions")));
    }
    add_tables_only_here(&flows, own, overwritten, apart);
    json_decref(above);
    json_decref(below);
    json_decref(own);
    json_decref(overwritten);
    json_decref(flows.down);
    json_decref(flows.up);
    return code;
}

int other_sources_check_apart(const json_t *apart, const char *table, const char *partition_id,
                              struct error *error)
{
    const json_t *found = json_object_get(apart, table);
    const json_t *partitions = json_object_get(found, "partitions");
    if (found == NULL || (partitions && json_object_get(partitions, partition_id) == NULL))
        return 0;
    return error_set(error, CHXA_E_OUTSIDE_OVERWRITE,
                     "%s has rows in the partition %s on this node's server, and is no replica of "
                     "the overwritten table. %s. Use views=skip, and overwrite the views' tables "
                     "with writes of their own",
                     table, partition_id,
                     member_true(found, "is_stale")
                         ? "So views=overwrite would leave them, though their source loses its rows"
                         : "So they would stay, though views=overwrite deletes what their view has "
                           "put into a replicated table");
}

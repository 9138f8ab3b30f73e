/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows a write's views what its transaction has staged. In the place of such a table they read a
 * *preview* (views/view_swaps.h): the table as it would be if the transaction committed now. It is part
 * of the mirror, and preview/fill.h brings it up to date before each INSERT.
 *
 * write_unseen.c says which tables need one. If one of them cannot have it, the write does without
 * all, and write_unseen.c decides again.
 *
 * The parts stay staged. After a crash, recovery finds a mirror, and drops it.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "op/write/preview/fill.h"
#include "record/record_overwrite.h"
#include "sql/setting.h"
#include "views/readers/view_policies.h"
#include "views/view_swaps.h"

#include <stdlib.h>
#include <string.h>

#define ON_FLY "apply_mutations_on_fly"

struct write_previews {
    struct ch_table *tables; /* only their names, until they are loaded */
    size_t n_tables, n_loading;
    struct error trouble;     /* code: they cannot be had */
    struct view_graph *graph; /* a counted reference: the write's, with them; or NULL */
    size_t n_filled;
};

static bool is_table(const struct ch_table *table, const char *database, const char *name)
{
    return strcmp(table->table, name) == 0 && strcmp(table->database, database) == 0;
}

void write_previews_free(struct write_previews *previews)
{
    if (previews == NULL)
        return;
    for (size_t i = 0; i < previews->n_tables; i++)
        ch_table_clear(&previews->tables[i]);
    free(previews->tables);
    view_graph_release(previews->graph);
    error_clear(&previews->trouble);
    free(previews);
}

const char *write_preview_want(struct coord_write *write, const char *database, const char *table)
{
    if (write->previews == NULL)
        write->previews = mem_alloc(sizeof *write->previews);
    struct write_previews *previews = write->previews;
    if (previews->trouble.code)
        return error_message(&previews->trouble);
    size_t i = 0;
    while (i < previews->n_tables && !is_table(&previews->tables[i], database, table))
        i++;
    /* Once the mirror is chosen, a new table is one of a write that ran beside this one. */
    if (i == previews->n_tables && previews->graph == NULL) {
        previews->tables = mem_grow(previews->tables, i, sizeof *previews->tables);
        previews->tables[previews->n_tables++] =
            (struct ch_table){.database = mem_strdup(database), .table = mem_strdup(table)};
    }
    return NULL;
}

bool write_has_previews(const struct coord_write *write)
{
    return write->previews && write->previews->trouble.code == 0;
}

/* ---- what stands in the way ---- */

/* Discards the mirror, and checks the write's reads again without previews. Goes back to the step
 * "scratch" if they pass, and else fails the write. `trouble` must be set. */
static void give_up_previews(struct coord_write *write)
{
    if (write->scratch)
        scratch_retire(write->op.coord->pool, write->scratch, NULL);
    write->scratch = NULL;
    write->retire = false;
    if (write_check_reads(write))
        op_end(&write->op, write->op.error.code);
    else
        op_retry(&write->op, write_scratch, 0);
}

/* Returns the write's own entry for the table, or NULL if it does not fill that. */
static const struct chxa_write *own_entry(const struct coord_write *write,
                                          const struct ch_table *table)
{
    for (size_t i = 0; i < n_filled(write); i++)
        if (is_table(&write->graph->tables[i], table->database, table->table))
            return i ? &write->views[i - 1] : &write->write;
    return NULL;
}

/* Returns the entry that says which partitions the table loses, or NULL. */
static const struct chxa_write *overwrite_of(const struct coord_write *write,
                                             const struct ch_table *table)
{
    const struct chxa_target target = {.database = table->database, .table = table->table};
    const struct chxa_write *own = own_entry(write, table);
    return own && own->overwrite ? own : overwrite_find(&write->op.txn->record, &target);
}

/* True if a view also reads the swapped table through a cluster or remote(). The swap would wrongly
 * rename it there too. */
static bool is_also_read_elsewhere(const struct view_graph *graph, const struct view_swap *swap)
{
    for (size_t i = 0; i < graph->n_views; i++)
        for (size_t j = 0; j < graph->views[i].reads.n; j++) {
            const struct view_read *read = &graph->views[i].reads.items[j];
            if (read->cluster && view_read_names(read, swap->database, swap->name))
                return true;
        }
    return false;
}

/* Returns a row policy that may hide rows of the swapped table from this user, or NULL. */
static const char *policy_for(const struct coord_write *write, const struct view_swap *swap,
                              const struct view_user *user)
{
    const struct view_read read = {.database = (char *)swap->database, .table = (char *)swap->name};
    const struct view_user nobody = {.name = VIEW_NOBODY};
    return view_policies_differ(&(struct view_sight){write->rules, &read, user, &nobody, false});
}

/* Returns a row policy that limits the mirror's reads of the original. A swap has none; it only gets the
 * filters that the write adds (view_filters.h). */
static const char *policy_on(const struct coord_write *write, const struct view_swap *swap)
{
    const struct view_user account = {.name = write->op.coord->config->clickhouse_user};
    const char *policy = policy_for(write, swap, &account);
    for (size_t i = 0; i < write->graph->n_views; i++) {
        const struct view *view = &write->graph->views[i];
        for (size_t j = 0; policy == NULL && j < view->reads.n; j++) {
            const char *definer = view->reads.items[j].definer;
            if (definer)
                policy = policy_for(write, swap, &(struct view_user){.name = definer});
        }
    }
    return policy;
}

/* True if the write or one of its views sets additional_table_filters. Such a filter names the
 * original table, so it would miss the preview. */
static bool has_table_filters(const struct coord_write *write)
{
    static const char name[] = "additional_table_filters";
    const struct write_insert insert = insert_of(write);
    const char *value = write_setting(&insert, NULL, name);
    bool has = value && strcmp(value, "{}") != 0;
    for (size_t i = 0; i < write->graph->n_views; i++)
        has = has || strstr(write->graph->views[i].definition, name) ||
              strstr(write->graph->views[i].reached, name);
    return has;
}

/* Sets `trouble` if reading this swap could give other rows than the real table would have. */
static int check_swap(const struct coord_write *write, const struct view_swap *swap,
                      struct error *trouble)
{
    const struct chxa_write *entry = swap->view ? NULL : overwrite_of(write, &swap->table);
    const char *policy = policy_on(write, swap);
    const int code = CHXA_E_TARGET_HAS_VIEWS;
    if (policy)
        return error_set(trouble, code, "the row policy %s limits %s.%s", policy, swap->database,
                         swap->name);
    if (is_also_read_elsewhere(write->graph, swap))
        return error_set(trouble, code, "a view also reads %s.%s through a cluster or remote()",
                         swap->database, swap->name);
    if (entry && strcmp(entry->overwrite, OVERWRITE_WRITTEN) == 0 && own_entry(write, &swap->table))
        return error_set(trouble, code,
                         "overwrite=written does not tell in advance which partitions %s.%s loses",
                         swap->database, swap->name);
    return 0;
}

/* Checks that all previews can replace their tables. If not, sets previews->trouble and returns its
 * code. */
static int check_swaps(const struct coord_write *write)
{
    struct write_previews *previews = write->previews;
    if (has_table_filters(write))
        error_set(&previews->trouble, CHXA_E_TARGET_HAS_VIEWS,
                  "the write or a view has additional_table_filters");
    for (size_t i = 0; previews->trouble.code == 0 && i < previews->graph->n_swaps; i++)
        check_swap(write, &previews->graph->swaps[i], &previews->trouble);
    return previews->trouble.code;
}

int write_previews_check_again(struct coord_write *write)
{
    if (!write_has_previews(write) || check_swaps(write) == 0)
        return 0;
    return error_set(&write->op.error, CHXA_E_TARGET_HAS_VIEWS,
                     "views have read this transaction's staged rows, but now %s",
                     error_message(&write->previews->trouble));
}

bool write_preview_failure_ends_step(struct coord_write *write, int code, struct error *error)
{
    bool lasts = code == CHXA_E_CLICKHOUSE_REJECTED || code == CHXA_E_TARGET_HAS_VIEWS ||
                 code == CHXA_E_TARGET_UNSUPPORTED || code == CHXA_E_TARGET_NOT_FOUND;
    if (!lasts || !write_has_previews(write))
        return false;
    error_move(&write->previews->trouble, error);
    give_up_previews(write);
    return true;
}

/* ---- scratch ---- */

/* Builds the graph with previews once all their tables are loaded, and runs the step again. If that
 * is not possible, tries without previews or fails the write. */
static void tables_loaded(struct coord_write *write)
{
    struct write_previews *previews = write->previews;
    struct error error = {0};
    error_move(&error, &previews->trouble);
    if (error.code == 0) {
        previews->graph = view_swaps_make(write->graph, previews->tables, previews->n_tables);
        if (check_swaps(write))
            give_up_previews(write);
        else
            op_retry(&write->op, NULL, 0);
    } else if (!write_preview_failure_ends_step(write, error.code, &error)) {
        op_next_or_end(&write->op, error.code, &error);
    }
    error_clear(&error);
}

/* Keeps one table's definition, or the first error. Goes on after the last table. */
static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct coord_write *write = arg;
    struct write_previews *previews = write->previews;
    if (code && previews->trouble.code == 0)
        error_move(&previews->trouble, error);
    for (size_t i = 0; code == 0 && i < previews->n_tables; i++)
        if (is_table(&previews->tables[i], table->database, table->table)) {
            ch_table_clear(&previews->tables[i]);
            ch_table_copy(table, &previews->tables[i]);
        }
    if (--previews->n_loading == 0)
        tables_loaded(write);
}

struct view_graph *write_graph_to_mirror(struct coord_write *write)
{
    struct write_previews *previews = write->previews;
    struct coord *coord = write->op.coord;
    if (!write_has_previews(write))
        return write->graph;
    previews->n_filled = 0;
    if (previews->graph)
        return previews->graph;
    struct ch_table_wanted *wanted = mem_array(previews->n_tables, sizeof *wanted);
    for (size_t i = 0; i < previews->n_tables; i++)
        wanted[i] = (struct ch_table_wanted){previews->tables[i].database,
                                             previews->tables[i].table, NULL, write};
    previews->n_loading = previews->n_tables;
    table_cache_load_several(coord->tables, &coord->caps, TABLE_KNOWN, wanted, previews->n_tables,
                             table_loaded);
    free(wanted);
    return NULL;
}

/* ---- preview ---- */

/* Returns a condition in SQL that holds if the write's views may read with ON_FLY. */
static const char *reads_on_fly(const struct coord_write *write)
{
    const struct write_insert insert = insert_of(write);
    const char *value = write_setting(&insert, NULL, ON_FLY);
    for (size_t i = 0; i < write->graph->n_views; i++)
        if (view_text_has_name(write->graph->views[i].definition, ON_FLY) ||
            view_text_has_name(write->graph->views[i].reached, ON_FLY))
            return "1";
    if (value)
        return setting_is_off(value) ? "0" : "1";
    return ch_version_compare(write->op.coord->caps.version, "24.10") < 0 ? "0"
                                                                          : "getSetting('" ON_FLY
                                                                            "')";
}

static bool is_wanted(const void *arg)
{
    return ((const struct coord_write *)arg)->abort.code == 0;
}

/* A failed statement may still be running, so the mirror is not reused after an error. */
static void filled(void *arg, int code, struct error *error)
{
    struct coord_write *write = arg;
    write->retire |= code != 0;
    if (write_gave_up(write))
        return;
    if (code == 0 && ++write->previews->n_filled < write->previews->n_tables)
        op_goto(&write->op, write_preview);
    else if (!write_preview_failure_ends_step(write, code, error))
        op_next_or_end(&write->op, code, error);
}

/* Fills the next preview. They follow the scratch tables that the write fills. */
void write_preview(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    size_t i = write->previews->n_filled;
    const struct ch_table *table = &write->previews->tables[i];
    const struct fill_plan plan = {
        .record = &op->txn->record,
        .table = table,
        .preview = &write->scratch[n_filled(write) + i],
        .overwrite = overwrite_of(write, table),
        .on_fly = reads_on_fly(write),
        .is_wanted = is_wanted,
    };
    fill_start(op->coord, &plan, filled, write);
}

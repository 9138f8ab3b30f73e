/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the tables in which a write's views, defaults or constraints would miss rows that they see in a direct
 * INSERT, because the real tables lack all that is staged. A table that a view names gets a preview
 * (write_preview.c). For any other, the write is refused, unless committed_reads allows it.
 *
 * Only the root knows what its transaction has written, and where. So a member checks a share against
 * itself alone, and lists its *reads* in the answer. Each is an object:
 *   view, rule      one of them: who reads
 *   node            whose staged rows it would miss; without it, those of every node
 *   database        without it, any
 *   table, pattern  one of them
 *   named           a preview can serve it; never in an answer
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

#define OPTION_ADVICE "If committed rows are enough for it, "
#define WRITER_ADVICE "write with committed_reads=1 (SETTINGS chxa_committed_reads = 1), or "
#define NODE_ADVICE   "set committed_reads = true in chxad.conf"

/* ---- reads ---- */

/* A graph, and where its INSERT runs. */
struct place {
    const struct view_graph *graph;
    const char *node;
    const char *current; /* database; NULL: unknown */
    bool has_previews;   /* its views can get some */
};

/* Returns a new array that describes the reads of stored rows, in the form shown above. `kind` is
 * "view" or "rule", and `who` is its name, which this frees. */
static json_t *list_reads(const struct place *place, const struct view_reads *reads,
                          const char *kind, char *who)
{
    json_t *list = mem_made(json_array());
    for (size_t i = 0; i < reads->n; i++) {
        const struct view_read *read = &reads->items[i];
        if (read->is_source || read->is_missing || !(read->table || read->pattern) ||
            !view_read_gets_rows(read, place->current))
            continue;
        bool is_local = read->cluster == NULL && !read->is_on_all_shards;
        bool is_named = read->is_named && place->has_previews && strcmp(kind, "view") == 0;
        json_array_append_new(list,
                              json_pack("{s:o*, s:s*, s:s*, s:s*, s:s*, s:o*}", kind,
                                        json_string(who), "node", is_local ? place->node : NULL,
                                        "database", read->database, "table", read->table, "pattern",
                                        read->pattern, "named", is_named ? json_true() : NULL));
    }
    free(who);
    return list;
}

/* Returns the words that come before the reader's name in a message. */
static const char *kind_of(const json_t *read)
{
    return json_object_get(read, "rule") ? "rule of" : "materialized view";
}

/* Returns the name of the view, or of the table's expression, that reads. */
static const char *reader_of(const json_t *read)
{
    return member_text(read, json_object_get(read, "rule") ? "rule" : "view");
}

/* True if the read has this value under `key`, or lacks the key, which means any value. */
static bool member_matches(const json_t *read, const char *key, const char *value)
{
    return json_object_get(read, key) == NULL || strcmp(member_text(read, key), value) == 0;
}

static bool may_read_table(const json_t *read, const char *database, const char *table)
{
    const char *pattern = json_string_value(json_object_get(read, "pattern"));
    return member_matches(read, "database", database) && member_matches(read, "table", table) &&
           (pattern == NULL || view_read_matches(pattern, table));
}

/* Requests a preview of the table, if one can serve this read. Returns NULL on success, and else a
 * reason for the error message, which may be "". */
static const char *lacks_preview(struct coord_write *write, const json_t *read,
                                 const char *database, const char *table)
{
    return member_true(read, "named") ? write_preview_want(write, database, table) : "";
}

/* ---- the write's own rows ---- */

static bool is_source(const struct view *view, const char *database, const char *table)
{
    return strcmp(view->from_table, table) == 0 && strcmp(view->from_database, database) == 0;
}

/* True if the rows pass through this table on their way to the view. */
static bool is_before(const struct view_graph *graph, size_t table, const struct view *view)
{
    size_t *reached = mem_array(graph->n_views + 1, sizeof *reached), n = 0;
    bool *is_fed = mem_array(graph->n_views, sizeof *is_fed);
    reached[n++] = table;
    for (size_t i = 0; i < n; i++)
        for (size_t j = 0; j < graph->n_views; j++) {
            const struct ch_table *from = &graph->tables[reached[i]];
            if (!is_fed[j] && is_source(&graph->views[j], from->database, from->table)) {
                is_fed[j] = true;
                reached[n++] = graph->views[j].target;
            }
        }
    bool feeds = is_fed[view - graph->views];
    free(is_fed);
    free(reached);
    return feeds;
}

/* Refuses the write if the read would miss what this same write changes: rows that a direct INSERT
 * stores before they reach `view`, or partitions that it overwrites. For the latter, a preview may
 * help. */
static int check_own_rows(struct coord_write *write, const struct view_graph *graph,
                          const struct view *view, const json_t *read)
{
    bool replaces = write->overwrite.value && write->overwrite.views == COORD_VIEWS_OVERWRITE;
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        if (table->n_disks == 0 || !may_read_table(read, table->database, table->table))
            continue;
        const char *why = is_before(graph, i, view) ? ""
                          : replaces ? lacks_preview(write, read, table->database, table->table)
                                     : NULL;
        if (why && !write->committed_reads)
            return error_set(
                &write->op.error, CHXA_E_TARGET_HAS_VIEWS,
                "the %s %s reads the stored rows of %s.%s, and would miss what this "
                "write changes there%s%s: rewrite it, or write with views=skip. %s" NODE_ADVICE,
                kind_of(read), reader_of(read), table->database, table->table,
                *why ? ", because " : "", why,
                write->share.hop ? OPTION_ADVICE : OPTION_ADVICE WRITER_ADVICE);
    }
    return 0;
}

/* Adds the graph's reads to the write's, and checks them against its own rows. */
static int add_reads(struct coord_write *write, const struct place *place)
{
    const struct view_graph *graph = place->graph;
    int code = 0;
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++) {
        json_t *list = list_reads(place, &view->reads, "view",
                                  mem_printf("%s.%s", view->database, view->name));
        for (size_t i = 0; code == 0 && i < json_array_size(list); i++)
            code = check_own_rows(write, graph, view, json_array_get(list, i));
        json_array_extend(write->reads, list);
        json_decref(list);
    }
    for (size_t at = 0; at < graph->n_lookups; at++) {
        const struct lookup *lookup = &graph->lookups[at];
        const struct ch_table *table = &graph->tables[lookup->table];
        if (!write_runs_lookup(write, lookup))
            continue;
        json_t *list =
            list_reads(place, &lookup->reads, "rule",
                       mem_printf("%s in %s.%s", lookup->name, table->database, table->table));
        for (size_t i = 0; i < json_array_size(list); i++)
            for (size_t j = 0; code == 0 && j < graph->n_views; j++)
                if (graph->views[j].target == lookup->table)
                    code = check_own_rows(write, graph, &graph->views[j], json_array_get(list, i));
        json_array_extend(write->reads, list);
        json_decref(list);
    }
    return code;
}

/* ---- earlier writes ---- */

/* Refuses a write whose read would miss staged rows, unless committed_reads allows that. */
static int report_missed_rows(struct coord_write *write, const json_t *read, const char *database,
                              const char *table, const char *why)
{
    if (write->committed_reads)
        return 0;
    return error_set(&write->op.error, CHXA_E_TARGET_HAS_VIEWS,
                     "the %s %s reads %s.%s, and would miss what this "
                     "transaction has written there%s%s: commit that first, and send this "
                     "write in another transaction. " OPTION_ADVICE WRITER_ADVICE NODE_ADVICE,
                     kind_of(read), reader_of(read), database, table, *why ? ", because " : "",
                     why);
}

/* Reports missed rows if the read may be of a share's "database.table". Both names may contain
 * dots, so each split is tried. */
static int check_path(struct coord_write *write, const json_t *read, const char *path)
{
    int code = 0;
    if (strstr(path, member_text(read, "table")) == NULL) /* spares most shares the splitting */
        return 0;
    for (const char *dot = strchr(path, '.'); code == 0 && dot; dot = strchr(dot + 1, '.')) {
        char *database = mem_strndup(path, (size_t)(dot - path));
        if (may_read_table(read, database, dot + 1))
            code = report_missed_rows(write, read, database, dot + 1, "");
        free(database);
    }
    return code;
}

/* Reports missed rows if the read may be of a table that a write has filled on a shard, directly or
 * through views. */
static int check_shares(struct coord_write *write, const json_t *read,
                        const struct chxa_shares *shares)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < shares->n; i++) {
        const struct chxa_share *share = &shares->items[i];
        const char *path;
        json_t *partitions;
        if (!member_matches(read, "node", share->node))
            continue;
        code = share->table ? check_path(write, read, share->table)
                            : report_missed_rows(write, read, member_text(read, "database"),
                                                 member_text(read, "table"),
                                                 "an older release has not noted the table");
        json_object_foreach (share->views, path, partitions)
            code = code ? code : check_path(write, read, path);
    }
    return code;
}

/* Checks one read against one entry of the record, and its shares. If the entry has changed the
 * table that is read, requests a preview or reports the missed rows. */
static int check_entry(struct coord_write *write, const json_t *read,
                       const struct chxa_write *entry)
{
    const struct chxa_target *target = &entry->target;
    const char *why = NULL;
    if ((entry->rows || changes_table(entry)) &&
        member_matches(read, "node", write->op.coord->config->node) &&
        may_read_table(read, target->database, target->table))
        why = target->n_roots ? lacks_preview(write, read, target->database, target->table) : "";
    if (why && report_missed_rows(write, read, target->database, target->table, why))
        return write->op.error.code;
    return check_shares(write, read, &entry->sent);
}

/* Checks each of the write's reads against all earlier writes. Only the root does that, and a share
 * counts only through the write that names it. */
static int check_earlier_writes(struct coord_write *write)
{
    const struct chxa_record *record = &write->op.txn->record;
    for (size_t i = 0; write->share.hop == 0 && i < json_array_size(write->reads); i++)
        for (size_t j = 0; j < record->n_writes; j++)
            if (!chxa_is_share(record, record->writes[j].write_id) &&
                check_entry(write, json_array_get(write->reads, i), &record->writes[j]))
                return write->op.error.code;
    return 0;
}

/* Adds the reads of the shards' views, and checks them against the earlier writes. A batch is also
 * checked against itself, because its writes would miss each other's rows. */
int write_check_unseen_on_shards(struct coord_write *write)
{
    json_array_extend(write->reads, forward_reads(write->forward));
    for (size_t i = 0; forward_is_joined(write->forward) && i < json_array_size(write->reads); i++)
        for (size_t j = 0; j < n_filled(write); j++)
            if (check_entry(write, json_array_get(write->reads, i), filled_at(write, j).entry))
                return write->op.error.code;
    return check_earlier_writes(write);
}

/* Adds the tables that the views' row filters read. Batches do not wait for these, so open ones count. */
static int add_filter_reads(struct coord_write *write)
{
    const char *table;
    json_t *view;
    int code = 0;
    json_object_foreach (write->plan.filters.reads, table, view) {
        json_t *read = json_pack("{s:O, s:s}", "view", view, "table", table);
        const struct ch_table *filled = batch_filled(write->op.txn, table);
        if (code == 0 && filled && follows_batches(write))
            code = report_missed_rows(write, read, filled->database, table, "");
        json_array_append_new(write->reads, read);
    }
    return code;
}

int write_check_reads(struct coord_write *write)
{
    const struct place place = {write->graph, write->op.coord->config->node,
                                write_current_database(write), write->share.hop == 0};
    json_decref(write->reads);
    write->reads = mem_made(json_array());
    if (add_reads(write, &place) || add_filter_reads(write))
        return write->op.error.code;
    return check_earlier_writes(write);
}

void write_find_reads(struct coord_write *write)
{
    if (write_check_reads(write))
        op_end(&write->op, write->op.error.code);
    else
        op_next(&write->op);
}

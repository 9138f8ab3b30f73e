/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows a write's views what its transaction has staged. In the place of such a table they read a
 * *preview* (views/view_swaps.h): the table as it would be if the transaction committed now.
 *
 * A preview has the table's engine. It gets hard links of the committed parts, without the
 * partitions that the transaction overwrites, and then of the staged parts in the order of the
 * writes. So ClickHouse reads it as it would read the table after direct INSERTs, also with FINAL.
 *
 * It keeps them for the next write, which adds only what was staged since. If anything else has
 * changed, or its rows do not add up, it is emptied first.
 *
 * write_unseen.c says which tables need one. If one of them cannot have it, the write does without
 * all, and write_unseen.c decides again.
 *
 * The parts stay staged. After a crash, recovery finds a mirror, and drops it.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/txn/txn_writes.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "sql/setting.h"
#include "sql/sql.h"
#include "tables/table_window.h"
#include "views/readers/view_policies.h"
#include "views/view_swaps.h"

#include <stdlib.h>
#include <string.h>

#define ALTER_BYTES_MAX 100000U /* well below max_query_size */
#define ON_FLY          "apply_mutations_on_fly"
#define TRUNCATE        "TRUNCATE TABLE "

/* A staged part on its way into a preview. */
struct lent_part {
    struct chxa_part part; /* with only the name, the number and the inode */
    char *root;
    const char *folder; /* of the preview */
};

struct write_previews {
    struct ch_table *tables; /* only their names, until they are loaded */
    size_t n_tables, n_loading;
    struct error trouble;     /* code: they cannot be had */
    struct view_graph *graph; /* a counted reference: the write's, with them; or NULL */
    struct lent_part *parts;
    size_t n_parts;
    char **statements; /* that fill them */
    size_t n_statements, n_sent;
};

static struct write_previews *previews_of(struct op *op)
{
    return ((struct coord_write *)op)->previews;
}

static bool is_table(const struct ch_table *table, const char *database, const char *name)
{
    return strcmp(table->table, name) == 0 && strcmp(table->database, database) == 0;
}

void write_previews_free(struct write_previews *previews)
{
    if (previews == NULL)
        return;
    for (size_t i = 0; i < previews->n_parts; i++) {
        chxa_part_clear(&previews->parts[i].part);
        free(previews->parts[i].root);
    }
    free(previews->parts);
    mem_free_texts(previews->statements, previews->n_statements);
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
    if (delete_find(
            &write->op.txn->record,
            &(struct chxa_target){.database = (char *)swap->database, .table = (char *)swap->name}))
        return error_set(trouble, code, "the DELETE for %s.%s runs only at the commit",
                         swap->database, swap->name);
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

/* Ends the step and returns true if the statement has failed, or the write was aborted. A failed
 * statement may still be running, so the mirror is not reused. */
[[nodiscard]] static bool failure_ends_step(struct coord_write *write,
                                            const struct ch_answer *answer)
{
    int code = answer->code;
    write->retire |= code != 0;
    if (write_gave_up(write))
        return true;
    if (code == CHXA_E_CLICKHOUSE_UNKNOWN || scratch_is_missing(write->scratch, answer) ||
        (code == CHXA_E_CLICKHOUSE_REJECTED && ch_refusal_passes(answer->ch_code)))
        op_fail(&write->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    else if (code && !write_preview_failure_ends_step(write, code, answer->error))
        op_next_or_end(&write->op, code, answer->error);
    return code != 0;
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

/* ---- partitions ---- */

/* The kinds of rows are "kept" for a partition, "held" for the preview, and the obstacles. */
enum found_cell { FOUND_TABLE, FOUND_KIND, FOUND_PARTITION, FOUND_HASH, FOUND_ROWS };

/* Returns the scratch table of the i-th preview. Previews follow the tables that the write
 * fills. */
static struct scratch *preview_at(const struct coord_write *write, size_t i)
{
    return &write->scratch[n_filled(write) + i];
}

/* A committed partition or a staged part. */
struct piece {
    char *command; /* of the ALTER that attaches it */
    uint64_t rows;
    size_t end;                   /* of its line in `lines` */
    const struct chxa_part *part; /* or NULL */
    const char *root, *folder;    /* of a part, as in struct lent_part */
};

/* What a preview must hold, in the order in which it gets them. */
struct pieces {
    struct piece *items;
    size_t n;
    struct buf lines; /* as in scratch.holds */
};

/* Appends a piece, and its line in `lines`. Takes over `command`. `identity` is a number that
 * changes whenever the attached data does. */
static struct piece *add_piece(struct pieces *pieces, struct buf *command, uint64_t identity,
                               uint64_t rows)
{
    buf_printf(&pieces->lines, "%s %llu\n", buf_str(command), (unsigned long long)identity);
    pieces->items = mem_grow(pieces->items, pieces->n, sizeof *pieces->items);
    pieces->items[pieces->n] =
        (struct piece){.command = buf_take(command), .rows = rows, .end = pieces->lines.len};
    return &pieces->items[pieces->n++];
}

/* Adds a piece for each committed partition of the i-th table that the transaction does not
 * overwrite. Sets `trouble` if hard links to a partition would not give its rows. */
static int add_committed(const struct coord_write *write, size_t i, const json_t *rows,
                         struct pieces *pieces)
{
    const struct ch_table *table = &write->previews->tables[i];
    const struct chxa_write *overwrite = overwrite_of(write, table);
    json_t *lost = overwrite ? overwrite_partitions(&write->op.txn->record, overwrite) : NULL;
    const char *why = NULL;
    for (size_t row = 0; row < ch_row_count(rows); row++) {
        const char *kind = ch_text(rows, row, FOUND_KIND);
        const char *id = ch_text(rows, row, FOUND_PARTITION);
        struct buf command = {0};
        if (ch_number(rows, row, FOUND_TABLE) != i || strcmp(kind, "held") == 0 ||
            (overwrite && (lost == NULL || json_object_get(lost, id))))
            continue;
        if (strcmp(kind, "cold") == 0) {
            why = "has parts on another disk than its first, which would have to be copied";
        } else if (strcmp(kind, "altered") == 0) {
            why = "has parts that an ALTER has yet to change";
        } else if (strcmp(kind, "unlisted") == 0) {
            why = "has parts that ClickHouse does not list, because of lazy_load_tables";
        } else if (chxa_has_prefix(id, "patch-")) {
            why = "has a lightweight UPDATE that is not yet merged";
        } else {
            sql_put(&command, "ATTACH PARTITION ID %q FROM %t", id, table->database, table->table);
            add_piece(pieces, &command, ch_number(rows, row, FOUND_HASH),
                      ch_number(rows, row, FOUND_ROWS));
        }
    }
    json_decref(lost);
    return why ? error_set(&write->previews->trouble, CHXA_E_TARGET_HAS_VIEWS, "%s.%s %s",
                           table->database, table->table, why)
               : 0;
}

/* Returns the preview's folder on that disk, or NULL. */
static const char *folder_on(const struct ch_table *table, const struct scratch *preview,
                             const char *root)
{
    for (size_t i = 0; i < table->n_disks && i < preview->n_paths; i++)
        if (strcmp(table->disks[i].root, root) == 0)
            return preview->paths[i];
    return NULL;
}

/* Adds a piece for each part that the transaction has staged for the i-th table, in the order of
 * the writes. Sets `trouble` if the preview has no folder on a part's disk. */
static int add_staged(const struct coord_write *write, size_t i, struct pieces *pieces)
{
    const struct chxa_record *record = &write->op.txn->record;
    const struct ch_table *table = &write->previews->tables[i];
    for (size_t j = 0; j < record->n_writes; j++) {
        const struct chxa_write *entry = &record->writes[j];
        if (!is_table(table, entry->target.database, entry->target.table) || entry->dropped ||
            chxa_is_share(record, entry->write_id))
            continue;
        for (size_t k = 0; k < entry->n_parts; k++) {
            const struct chxa_part *part = &entry->parts[k];
            struct buf command = {0};
            sql_put(&command, "ATTACH PART %q", part->name);
            struct piece *piece = add_piece(pieces, &command, part->inode, part->rows);
            piece->part = part;
            piece->root = entry->target.roots[part->disk];
            piece->folder = folder_on(table, preview_at(write, i), piece->root);
            if (piece->folder == NULL)
                return error_set(&write->previews->trouble, CHXA_E_TARGET_HAS_VIEWS,
                                 "the rows for %s.%s are staged on another disk than its first",
                                 table->database, table->table);
        }
    }
    return 0;
}

/* Returns how many of the first pieces the preview holds. 0 if it has anything else. */
static size_t count_held(const struct scratch *preview, uint64_t rows, struct pieces *pieces)
{
    if (preview->holds == NULL || !chxa_has_prefix(buf_str(&pieces->lines), preview->holds))
        return 0;
    size_t n = 0, len = strlen(preview->holds);
    for (; n < pieces->n && pieces->items[n].end <= len; n++)
        rows -= pieces->items[n].rows;
    return rows == 0 ? n : 0;
}

static void add_statement(struct write_previews *previews, struct buf *sql)
{
    previews->statements =
        mem_grow(previews->statements, previews->n_statements, sizeof *previews->statements);
    previews->statements[previews->n_statements++] = buf_take(sql);
}

/* Notes a staged part that must be linked into the preview's folder before its ATTACH. */
static void add_lent_part(struct write_previews *previews, const struct piece *piece)
{
    const struct chxa_part *part = piece->part;
    previews->parts = mem_grow(previews->parts, previews->n_parts, sizeof *previews->parts);
    previews->parts[previews->n_parts++] = (struct lent_part){
        {.name = mem_strdup(part->name), .number = part->number, .inode = part->inode},
        mem_strdup(piece->root),
        piece->folder};
}

/* Queues the ALTERs that attach the pieces which the preview lacks, after a TRUNCATE if it holds
 * anything else. `rows` is how many it has now. */
static void plan_pieces(const struct coord_write *write, struct scratch *preview, uint64_t rows,
                        struct pieces *pieces)
{
    struct write_previews *previews = write->previews;
    size_t at = count_held(preview, rows, pieces);
    struct buf sql = {0};
    if (at == 0 && (rows || preview->holds)) {
        sql_put(&sql, TRUNCATE "%t", preview->database, preview->name);
        add_statement(previews, &sql);
    }
    while (at < pieces->n) {
        size_t first = at, most = write->op.coord->config->attach_parts_max;
        sql_put(&sql, "ALTER TABLE %t ", preview->database, preview->name);
        for (; at < pieces->n && at - first < most && sql.len < ALTER_BYTES_MAX; at++) {
            buf_printf(&sql, "%s%s", at > first ? ", " : "", pieces->items[at].command);
            if (pieces->items[at].part)
                add_lent_part(previews, &pieces->items[at]);
        }
        add_statement(previews, &sql);
    }
    /* If the plan fails, the mirror is retired. */
    mem_replace(&preview->holds, buf_str(&pieces->lines));
}

/* Works out what the i-th preview must hold, and queues the statements that bring it up to date. */
static void plan_preview(const struct coord_write *write, size_t i, const json_t *rows)
{
    struct pieces pieces = {0};
    uint64_t held = 0;
    for (size_t row = 0; row < ch_row_count(rows); row++)
        if (ch_number(rows, row, FOUND_TABLE) == i &&
            strcmp(ch_text(rows, row, FOUND_KIND), "held") == 0)
            held = ch_number(rows, row, FOUND_ROWS);
    if (add_committed(write, i, rows, &pieces) == 0 && add_staged(write, i, &pieces) == 0)
        plan_pieces(write, preview_at(write, i), held, &pieces);
    for (size_t j = 0; j < pieces.n; j++)
        free(pieces.items[j].command);
    free(pieces.items);
    buf_clear(&pieces.lines);
}

/* Plans all previews from the answer. Goes straight to the INSERT if they are up to date. */
static void partitions_found(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    struct write_previews *previews = write->previews;
    if (failure_ends_step(write, answer))
        return;
    for (size_t i = 0; previews->trouble.code == 0 && i < previews->n_tables; i++)
        plan_preview(write, i, answer->rows);
    write->retire = previews->n_statements > 0; /* until they have run */
    if (previews->trouble.code)
        give_up_previews(write);
    else
        op_goto(&write->op, write->retire ? write_preview_lend : write_insert);
}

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

/* Appends the query for the i-th table's partitions, the rows in its preview, and any unfinished
 * RENAME or DROP COLUMN; with ON_FLY, also UPDATE or DELETE. A table applies those as it reads its
 * parts, which a preview would not do. */
static void put_partitions_query(const struct coord_write *write, size_t i, struct buf *sql)
{
    const struct ch_table *table = &write->previews->tables[i];
    const struct scratch *preview = preview_at(write, i);
    char number[24];
    snprintf(number, sizeof number, "%zu", i);
    sql_put(sql, "SELECT %s AS place, ", number);
    if (table->tiered && table->hot_disk)
        sql_put(sql, "if(min(disk_name = %q), 'kept', 'cold')", table->hot_disk);
    else
        buf_puts(sql, "'kept'");
    sql_put(sql,
            " AS kind, partition_id AS id,"
            " sum(bitShiftRight(cityHash64(path, modification_time), 20)) AS hash,"
            " sum(rows) AS total FROM system.parts"
            " WHERE active AND rows > 0 AND database = %q AND table = %q GROUP BY partition_id"
            " UNION ALL SELECT %s, 'held', '', 0, sum(rows) FROM system.parts"
            " WHERE active AND database = %q AND table = %q",
            table->database, table->table, number, preview->database, preview->name);
    if (write->op.coord->caps.has_lazy_tables) /* it has no parts until a query names it */
        sql_put(sql, " UNION ALL SELECT %s, '', '', 0, 0 FROM %t LIMIT 0", number, table->database,
                table->table);
    if (table_window_may_be_unlisted(&write->op.coord->caps))
        sql_put(
            sql,
            " UNION ALL SELECT %s, 'unlisted', '', 0, 0 FROM system.tables WHERE database = %q"
            " AND name = %q AND total_rows > 0"
            " AND name NOT IN (SELECT table FROM system.parts WHERE database = %q AND table = %q)"
            " AND database IN (SELECT name FROM system.databases"
            " WHERE match(engine_full, 'lazy_load_tables = (1|true)'))",
            number, table->database, table->table, table->database, table->table);
    if (write->op.coord->caps.has_mutations)
        sql_put(sql,
                " UNION ALL SELECT %s, 'altered', '', 0, 0 FROM system.mutations WHERE NOT is_done"
                " AND database = %q AND table = %q AND (match(command, '(RENAME|DROP) COLUMN')"
                " OR %s AND match(command, '^[(]?(UPDATE|DELETE) '))",
                number, table->database, table->table, reads_on_fly(write));
}

/* Asks in one query what the tables and their previews hold. */
void write_preview_partitions(struct op *op)
{
    struct buf sql = {0};
    for (size_t i = 0; i < previews_of(op)->n_tables; i++) {
        buf_puts(&sql, i ? " UNION ALL " : "");
        put_partitions_query((struct coord_write *)op, i, &sql);
    }
    ch_select_tables(op->coord->client, CH_ROWS("nttnn"), partitions_found, op,
                     "SELECT place, kind, id, hash, total FROM (%b) ORDER BY id", &sql);
}

/* ---- lend, preview ---- */

/* Hard-links the staged parts into the previews' folders, on a worker thread. */
static void lend_work(struct op *op)
{
    const struct write_previews *previews = previews_of(op);
    for (size_t i = 0; op->work_code == 0 && i < previews->n_parts; i++) {
        const struct lent_part *lent = &previews->parts[i];
        op->work_code =
            staged_link_out(lent->root, op->xid, &lent->part, lent->folder, &op->work_error);
    }
}

void write_preview_lend(struct op *op)
{
    op_blocking(op, lend_work, op_worked);
    op_sent(op);
}

static void attached(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    if (!failure_ends_step(write, answer))
        op_goto(&write->op, write_preview_fill);
}

/* Sends the next queued TRUNCATE or ALTER. The step repeats until all have run. */
void write_preview_fill(struct op *op)
{
    struct write_previews *previews = previews_of(op);
    if (previews->n_sent == previews->n_statements) {
        ((struct coord_write *)op)->retire = false;
        op_next(op);
        return;
    }
    /* ClickHouse parses the parts' types, so an ATTACH needs all that a CREATE needs. */
    const struct ch_caps *caps = &op->coord->caps;
    const char *sql = previews->statements[previews->n_sent++];
    ch_run(op->coord->client,
           chxa_has_prefix(sql, TRUNCATE) ? &caps->drop_params : &caps->create_params, attached, op,
           "%s", sql);
    op_sent(op);
}

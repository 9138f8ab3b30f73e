/* SPDX-License-Identifier: Apache-2.0
 *
 * See fill.h. scratch.holds says what the last fill has left:
 *
 *   partitions   {id: the keys of its parts, in order}
 *   counts, rows {id: its rows}, and their sum, as ClickHouse has counted them
 *   deletes      the hashes of the conditions that have run there
 *
 * A mutation costs many times as much for each part of its table as the links do. So the parts come
 * in rounds, and a DELETE follows each round of committed parts in which it has a match.
 */
#include "op/write/preview/fill.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/copies/copies.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "staging/delete/staging_delete.h"
#include "staging/part_dirs.h"
#include "staging/part_verify.h"
#include "tables/schema/table_schema.h"
#include "tables/table_window.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t ALTER_BYTES_MAX = 100'000; /* well below max_query_size */
constexpr unsigned LOOKS_MAX = 5;
constexpr size_t FEW_PARTS = 16; /* to mutate more in vain costs more than a query, or new links */
constexpr uint64_t POLL_MS_MIN = 10;
constexpr uint64_t POLL_MS_MAX = 500;

enum round {
    ROUND_HIT,   /* committed, in a partition of the table where the DELETE has a match */
    ROUND_OTHER, /* the other committed parts */
    ROUND_STAGED,
    ROUND_NONE, /* the preview has it already */
};

/* A part that the preview must hold. */
struct piece {
    struct chxa_part part; /* a committed one has only its name, partition and rows */
    char *key;             /* changes whenever its data does */
    const char *from;      /* the table's folder, or the root of a staged part */
    const char *folder;    /* the preview's, on that disk */
    enum round round;
};

struct fill {
    struct op op; /* it has an xid, but no txn */
    struct fill_plan plan;
    /* What the transaction does to the table */
    struct piece *staged;
    size_t n_staged;
    json_t *lost;               /* a set of partitions; NULL: all */
    struct chxa_record deletes; /* only the xid, and what finds their conditions */
    struct buf delete_hashes;
    struct joined_delete joined;
    bool verifies; /* the staged parts, before it links them */
    /* The plan */
    unsigned n_looks;
    struct piece *pieces; /* the committed ones, and then borrowed copies of `staged` */
    size_t n_committed, n_pieces;
    json_t *partitions; /* as in scratch.holds */
    json_t *stale;      /* an array of the partitions that it must lose */
    bool is_dirty;      /* it must lose all */
    size_t n_kept;      /* of the pieces */
    bool lacks_part;    /* ClickHouse has removed a committed one since the look */
    /* Its progress */
    enum round round;
    size_t at;        /* the next piece to attach */
    uint64_t rows;    /* that the preview must have */
    bool has_deleted; /* in this round, so `rows` is only an upper limit */
    fill_cb *done;
    void *arg;
};

static op_step_run fill_look, fill_conditions, fill_match, fill_link, fill_clear, fill_attach,
    fill_count, fill_find, fill_delete, fill_await, fill_check;

static const struct op_step fill_steps[] = {
    /* list the committed parts, and compare them with what the preview holds */
    {"look", fill_look, STEP_READS, FOR_PREVIEW},
    /* with a DELETE: read its conditions, */
    {"conditions", fill_conditions, STEP_READS, FOR_PREVIEW},
    /* and ask the table in which partitions they have a match */
    {"match", fill_match, STEP_READS, FOR_PREVIEW},
    /* link the parts that the preview lacks into its detached/ */
    {"link", fill_link, STEP_SENDS, FOR_PREVIEW},
    /* drop the partitions in which it has other parts */
    {"clear", fill_clear, STEP_SENDS, FOR_PREVIEW},
    /* for each round: ALTER TABLE … ATTACH PART … */
    {"attach", fill_attach, STEP_SENDS, FOR_PREVIEW},
    /* check that it has all rows */
    {"count", fill_count, STEP_READS, FOR_PREVIEW},
    /* with a DELETE: look for a match in the round's partitions, */
    {"find", fill_find, STEP_READS, FOR_PREVIEW},
    /* send the mutation, */
    {"delete", fill_delete, STEP_SENDS, FOR_PREVIEW},
    /* and wait for it */
    {"await", fill_await, STEP_READS, FOR_PREVIEW},
    /* check that the table was not altered meanwhile */
    {"check", fill_check, STEP_LEADS | STEP_CACHED, FOR_PREVIEW},
};

OP_KIND(fill);

/* Ends the operation, because no preview can show the table. */
static void refuse(struct fill *fill, const char *why)
{
    op_fail(&fill->op, CHXA_E_TARGET_UNSUPPORTED, "%s.%s %s", fill->plan.table->database,
            fill->plan.table->table, why);
}

/* Ends the operation, and returns true, if the statement has failed or nobody waits any more. */
[[nodiscard]] static bool failure_ends_step(struct fill *fill, const struct ch_answer *answer)
{
    int code = answer->code;
    if (code == CHXA_E_CLICKHOUSE_UNKNOWN || scratch_is_missing(fill->plan.preview, answer) ||
        (code == CHXA_E_CLICKHOUSE_REJECTED && ch_refusal_passes(answer->ch_code)))
        op_fail(&fill->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    else if (code)
        op_next_or_end(&fill->op, code, answer->error);
    else if (fill->op.coord->stopping || (fill->plan.is_wanted && !fill->plan.is_wanted(fill->arg)))
        op_fail(&fill->op, CHXA_E_CANCELLED, "the request has ended before its preview was ready");
    else
        return false;
    return true;
}

/* ---- what the transaction does to the table ---- */

/* Returns the index of the table's disk with that root, or n_disks. */
static size_t disk_with_root(const struct ch_table *table, const char *root)
{
    size_t i = 0;
    while (i < table->n_disks && strcmp(table->disks[i].root, root) != 0)
        i++;
    return i;
}

/* Returns the preview's folder on that disk of the table, or NULL. */
static const char *folder_on(const struct fill_plan *plan, size_t disk)
{
    return disk < plan->table->n_disks && disk < plan->preview->n_paths ? plan->preview->paths[disk]
                                                                        : nullptr;
}

static void add_staged(struct fill *fill, const struct chxa_write *entry)
{
    const struct fill_plan *plan = &fill->plan;
    for (const struct chxa_part *part = entry->parts; part < entry->parts + entry->n_parts;
         part++) {
        size_t disk = disk_with_root(plan->table, entry->target.roots[part->disk]);
        fill->staged = mem_grow(fill->staged, fill->n_staged, sizeof *fill->staged);
        struct piece *piece = &fill->staged[fill->n_staged++];
        *piece = (struct piece){
            .part = *part,
            .key = mem_printf("%s %" PRIu64, part->name, part->inode),
            .folder = folder_on(plan, disk),
            .round = ROUND_STAGED,
        };
        piece->part.name = mem_strdup(part->name);
        piece->part.partition_id = mem_strdup(part->partition_id);
        piece->from = piece->folder ? plan->table->disks[disk].root : nullptr;
    }
}

/* Copies what staged_delete_join needs of the entry. */
static void add_delete(struct fill *fill, const struct chxa_write *entry)
{
    struct chxa_record *deletes = &fill->deletes;
    char **roots = mem_array(1, sizeof *roots);
    roots[0] = mem_strdup(entry->target.roots[0]);
    deletes->writes = mem_grow(deletes->writes, deletes->n_writes, sizeof *deletes->writes);
    deletes->writes[deletes->n_writes++] = (struct chxa_write){
        .condition = mem_strdup(entry->condition),
        .condition_number = entry->condition_number,
        .target = {.database = mem_strdup(entry->target.database),
                   .table = mem_strdup(entry->target.table),
                   .roots = roots,
                   .n_roots = 1},
    };
    buf_puts(&fill->delete_hashes, entry->condition);
}

void fill_start(struct coord *coord, const struct fill_plan *plan, fill_cb *done, void *arg)
{
    const struct chxa_record *record = plan->record;
    const struct chxa_target target = {.database = plan->table->database,
                                       .table = plan->table->table};
    struct fill *fill = mem_alloc(sizeof *fill);
    *fill = (struct fill){.plan = *plan,
                          .deletes.xid = mem_strdup(record->xid),
                          .verifies = plan->is_staged_only && copies_verify(record),
                          .done = done,
                          .arg = arg};
    if (!plan->is_staged_only)
        fill->lost = plan->overwrite ? overwrite_partitions(record, plan->overwrite)
                                     : mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        /* Only a prepare tells which shares count. */
        bool is_unsure =
            record->state == CHXA_INITIALIZED && chxa_is_share(record, entry->write_id);
        if (!target_equal(&entry->target, &target) || entry->dropped || is_unsure ||
            json_object_get(plan->repeats, entry->write_id))
            continue;
        add_staged(fill, entry);
        if (entry->condition && fill->lost)
            add_delete(fill, entry);
    }
    fill->plan.record = nullptr;
    fill->plan.overwrite = nullptr;
    fill->op.xid = mem_strdup(record->xid);
    op_start(&fill->op, &fill_kind, coord, nullptr, nullptr);
}

/* ---- look ---- */

/* The kinds of rows are "part", "held" for the preview, and the obstacles. */
enum found_cell { FOUND_KIND, FOUND_PARTITION, FOUND_NAME, FOUND_PATH, FOUND_TIME, FOUND_ROWS };

static void clear_pieces(struct piece *pieces, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        chxa_part_clear(&pieces[i].part);
        free(pieces[i].key);
    }
    free(pieces);
}

/* Forgets the last look. */
static void clear_plan(struct fill *fill)
{
    clear_pieces(fill->pieces, fill->n_committed);
    json_decref(fill->partitions);
    json_decref(fill->stale);
    fill->pieces = nullptr;
    fill->partitions = fill->stale = nullptr;
    fill->n_committed = fill->n_pieces = fill->n_kept = 0;
}

static void add_piece(struct fill *fill, const struct piece *piece)
{
    const char *id = piece->part.partition_id;
    fill->pieces = mem_grow(fill->pieces, fill->n_pieces, sizeof *fill->pieces);
    fill->pieces[fill->n_pieces++] = *piece;
    if (json_object_get(fill->partitions, id) == nullptr)
        json_object_set_new_nocheck(fill->partitions, id, json_array());
    json_array_append_new(json_object_get(fill->partitions, id), json_string_nocheck(piece->key));
}

/* Adds the part in that row of the answer. Returns false if the preview has no folder on its disk. */
static bool add_committed(struct fill *fill, const json_t *rows, size_t row)
{
    const struct ch_table *table = fill->plan.table;
    char *path = ch_path_clean(ch_text(rows, row, FOUND_PATH));
    struct piece piece = {
        .part = {.name = mem_strdup(ch_text(rows, row, FOUND_NAME)),
                 .partition_id = mem_strdup(ch_text(rows, row, FOUND_PARTITION)),
                 .rows = ch_number(rows, row, FOUND_ROWS)},
        .key = mem_printf("%s %" PRIu64, path, ch_number(rows, row, FOUND_TIME)),
        .round = ROUND_OTHER,
    };
    for (size_t i = 0; i < table->n_disks; i++)
        if (chxa_has_prefix(path, table->disks[i].table_path) &&
            path[strlen(table->disks[i].table_path)] == '/') {
            piece.from = table->disks[i].table_path;
            piece.folder = folder_on(&fill->plan, i);
        }
    free(path);
    add_piece(fill, &piece);
    fill->n_committed++;
    return piece.folder != nullptr;
}

/* Lists all pieces. Returns NULL, or why hard links would not give the table's rows. */
static const char *list_pieces(struct fill *fill, const json_t *rows)
{
    fill->partitions = mem_made(json_object());
    for (size_t row = 0; row < ch_row_count(rows); row++) {
        const char *kind = ch_text(rows, row, FOUND_KIND);
        const char *id = ch_text(rows, row, FOUND_PARTITION);
        if (strcmp(kind, "held") == 0)
            fill->rows = ch_number(rows, row, FOUND_ROWS);
        else if (strcmp(kind, "altered") == 0)
            return "has parts that an ALTER has yet to change";
        else if (strcmp(kind, "unlisted") == 0)
            return "has parts that ClickHouse does not list, because of lazy_load_tables";
        else if (chxa_has_prefix(id, "patch-"))
            return "has a lightweight UPDATE that is not yet merged";
        else if (json_object_get(fill->lost, id) == nullptr && !add_committed(fill, rows, row))
            return "has parts on another disk than its first, which would have to be copied";
    }
    for (size_t i = 0; i < fill->n_staged; i++) {
        if (fill->staged[i].folder == nullptr)
            return "has rows staged on another disk than its first";
        add_piece(fill, &fill->staged[i]);
    }
    return nullptr;
}

static bool begins_with(const json_t *keys, const json_t *first)
{
    for (size_t i = 0; i < json_array_size(first); i++)
        if (!json_equal(json_array_get(keys, i), json_array_get(first, i)))
            return false;
    return true;
}

/* Finds what the preview must lose, and marks the pieces that it can keep. */
static void compare_with_held(struct fill *fill)
{
    const json_t *holds = fill->plan.preview->holds;
    bool is_known = holds && (uint64_t)member_number(holds, "rows") == fill->rows &&
                    strcmp(member_text(holds, "deletes"), buf_str(&fill->delete_hashes)) == 0;
    json_t *held = is_known ? json_object_get(holds, "partitions") : nullptr;
    json_t *kept = mem_made(json_object()), *keys = nullptr;
    const char *id = nullptr;
    fill->is_dirty = !is_known && fill->rows;
    fill->stale = mem_made(json_array());
    json_object_foreach (held, id, keys)
        if (begins_with(json_object_get(fill->partitions, id), keys))
            json_object_set_new_nocheck(kept, id, json_integer((json_int_t)json_array_size(keys)));
        else
            json_array_append_new(fill->stale, json_string_nocheck(id));
    for (struct piece *piece = fill->pieces; piece < fill->pieces + fill->n_pieces; piece++) {
        json_t *left = json_object_get(kept, piece->part.partition_id);
        if (json_integer_value(left) == 0)
            continue;
        json_integer_set(left, json_integer_value(left) - 1);
        piece->round = ROUND_NONE;
        fill->n_kept++;
    }
    json_decref(kept);
}

/* Appends the ids of the partitions that have pieces in this round, with commas. Returns their number. */
static size_t put_partitions(const struct fill *fill, enum round round, struct buf *sql)
{
    const char *last = "";
    size_t n = 0;
    for (const struct piece *piece = fill->pieces; piece < fill->pieces + fill->n_pieces; piece++)
        if (piece->round == round && strcmp(piece->part.partition_id, last) != 0) {
            last = piece->part.partition_id;
            sql_put(sql, n++ ? ", %q" : "%q", last);
        }
    return n;
}

static size_t count_pieces(const struct fill *fill, enum round round)
{
    size_t n = 0;
    for (size_t i = 0; i < fill->n_pieces; i++)
        n += fill->pieces[i].round == round;
    return n;
}

static void looked(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    if (failure_ends_step(fill, answer))
        return;
    const char *obstacle = list_pieces(fill, answer->rows);
    if (obstacle) {
        refuse(fill, obstacle);
        return;
    }
    compare_with_held(fill);
    bool deletes = fill->deletes.n_writes && count_pieces(fill, ROUND_OTHER);
    if (deletes && fill->plan.table->old_syntax)
        refuse(fill, "has the old syntax of MergeTree, in which a DELETE runs only at the commit");
    else if (deletes)
        op_next(&fill->op);
    else if (fill->is_dirty || json_array_size(fill->stale) || fill->n_kept < fill->n_pieces)
        op_goto(&fill->op, fill_link);
    else
        op_end(&fill->op, 0);
}

/* Appends a condition for the committed parts that are needed. Each partition that the preview gets
 * or holds is whole, even if this reader does not need it. */
static void put_needed(const struct fill *fill, struct buf *sql)
{
    json_t *sets[] = {(json_t *)fill->plan.partitions,
                      json_object_get(fill->plan.preview->holds, "partitions")};
    struct buf ids = {};
    for (size_t i = 0; sets[0] && i < sizeof sets / sizeof *sets; i++)
        for (void *at = json_object_iter(sets[i]); at; at = json_object_iter_next(sets[i], at))
            sql_put(&ids, ", %q", json_object_iter_key(at));
    for (size_t i = 0; sets[0] && i < fill->n_staged; i++)
        sql_put(&ids, ", %q", fill->staged[i].part.partition_id);
    if (sets[0] && ids.len < ALTER_BYTES_MAX)
        sql_put(sql, " AND (partition_id IN (''%s) OR startsWith(partition_id, 'patch-'))",
                buf_str(&ids));
    buf_clear(&ids);
}

/* Appends the query for the table's parts, and for any unfinished RENAME, DROP or CLEAR COLUMN; with
 * on_fly, also UPDATE or DELETE. A table applies those as it reads its parts, which a preview would not
 * do. */
static void put_committed(const struct fill *fill, struct buf *sql)
{
    const struct ch_caps *caps = &fill->op.coord->caps;
    const char *database = fill->plan.table->database, *table = fill->plan.table->table;
    sql_put(sql,
            " UNION ALL SELECT 'part', partition_id, name, path, toUInt32(modification_time), rows,"
            " min_block_number FROM system.parts"
            " WHERE active AND rows > 0 AND database = %q AND table = %q",
            database, table);
    put_needed(fill, sql);
    if (caps->has_lazy_tables) /* it has no parts until a query names it */
        sql_put(sql, " UNION ALL SELECT '', '', '', '', 0, 0, 0 FROM %t LIMIT 0", database, table);
    if (table_window_may_be_unlisted(caps))
        sql_put(
            sql,
            " UNION ALL SELECT 'unlisted', '', '', '', 0, 0, 0 FROM system.tables WHERE database = "
            "%q"
            " AND name = %q AND total_rows > 0"
            " AND name NOT IN (SELECT table FROM system.parts WHERE database = %q AND table = %q)"
            " AND database IN (SELECT name FROM system.databases"
            " WHERE match(engine_full, 'lazy_load_tables = (1|true)'))",
            database, table, database, table);
    if (caps->has_mutations)
        sql_put(sql,
                " UNION ALL SELECT 'altered', '', '', '', 0, 0, 0 FROM system.mutations"
                " WHERE NOT is_done AND database = %q AND table = %q"
                " AND (match(command, '(RENAME|DROP|CLEAR) COLUMN')"
                " OR %s AND match(command, '^[(]?(UPDATE|DELETE) '))",
                database, table, fill->plan.on_fly ? fill->plan.on_fly : "0");
}

static void fill_look(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    const struct scratch *preview = fill->plan.preview;
    struct buf sql = {};
    clear_plan(fill);
    fill->n_looks++;
    sql_put(&sql,
            "SELECT kind, id, part, place, changed, total FROM (SELECT 'held' AS kind, '' AS id,"
            " '' AS part, '' AS place, toUInt32(0) AS changed, sum(rows) AS total,"
            " toInt64(0) AS block FROM system.parts WHERE active AND database = %q AND table = %q",
            preview->database, preview->name);
    if (fill->lost)
        put_committed(fill, &sql);
    buf_puts(&sql, ") ORDER BY id, block");
    ch_caps_put_cheaper(&op->coord->caps, &sql);
    ch_select_tables(op->coord->client, CH_ROWS("ttttnn"), looked, fill, "%b", &sql);
}

/* ---- conditions, match ---- */

static void conditions_work(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    op->work_code = staged_delete_join(&fill->deletes, &fill->deletes.writes->target, &fill->joined,
                                       &op->work_error);
}

static void fill_conditions(struct op *op)
{
    op_blocking(op, conditions_work, op_worked);
}

/* Asks in which partitions of the round that table has rows for the DELETE. */
static void ask_matches(struct fill *fill, const char *database, const char *table,
                        enum round round, ch_answer_cb *done)
{
    const struct ch_params *settings = &fill->op.coord->caps.delete_params;
    struct buf sql = {};
    sql_put(&sql, "SELECT DISTINCT _partition_id FROM %t WHERE _partition_id IN (", database,
            table);
    put_partitions(fill, round, &sql);
    sql_put(&sql, ") AND (%s)", buf_str(&fill->joined.condition));
    const struct ch_statement statement = {.sql = buf_str(&sql),
                                           .params = settings->items,
                                           .n_params = settings->n,
                                           .shape = CH_ROWS("t")};
    ch_query(fill->op.coord->client, &statement, done, fill);
    buf_clear(&sql);
}

/* The answer is only a hint, because the table may have changed since the look. */
static void matched(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    if (failure_ends_step(fill, answer))
        return;
    if (ch_row_count(answer->rows) && fill->n_kept > FEW_PARTS) {
        json_object_clear(fill->plan.preview->holds); /* so it begins empty */
        op_goto(&fill->op, fill_look);
        return;
    }
    json_t *hit = mem_made(json_object());
    for (size_t row = 0; row < ch_row_count(answer->rows); row++)
        json_object_set_new_nocheck(hit, ch_text(answer->rows, row, 0), json_true());
    for (struct piece *piece = fill->pieces; piece < fill->pieces + fill->n_pieces; piece++)
        if (piece->round == ROUND_OTHER && json_object_get(hit, piece->part.partition_id))
            piece->round = ROUND_HIT;
    json_decref(hit);
    op_next(&fill->op);
}

static void fill_match(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    if (fill->n_committed > FEW_PARTS)
        ask_matches(fill, fill->plan.table->database, fill->plan.table->table, ROUND_OTHER,
                    matched);
    else
        op_next(op);
}

/* ---- link, clear ---- */

static int count_file(void *arg, int, const struct dirent64 *)
{
    ++*(uint64_t *)arg;
    return 0;
}

/* Counts the files of the committed parts that the preview lacks, but not far beyond the limit. */
static bool has_too_many_files(const struct fill *fill)
{
    uint64_t n = 0, most = fill->plan.files_max;
    for (size_t i = 0; most && n <= most && i < fill->n_committed; i++) {
        const struct piece *piece = &fill->pieces[i];
        int dir = piece->round == ROUND_NONE ? -1 : dirs_open_below(piece->from, piece->part.name);
        if (dir >= 0)
            dirs_each(dir, count_file, &n);
    }
    return n > most;
}

static int link_piece(struct fill *fill, const struct piece *piece, struct error *error)
{
    const char *xid = fill->op.xid;
    bool is_found = true;
    int code = 0;
    if (piece->round == ROUND_STAGED && fill->verifies)
        code = staged_verify(piece->from, xid, &piece->part, VERIFY_CONTENT, error);
    if (piece->round == ROUND_STAGED && code == 0)
        code = staged_link_out(piece->from, xid, &piece->part, piece->folder, error);
    if (piece->round < ROUND_STAGED)
        code = table_part_link_out(piece->from, piece->part.name, piece->folder, &is_found, error);
    fill->lacks_part = !is_found;
    return code;
}

static void link_work(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    const struct ch_table *table = fill->plan.table;
    fill->lacks_part = false;
    if (has_too_many_files(fill))
        op->work_code = error_set(&op->work_error, CHXA_E_TARGET_UNSUPPORTED,
                                  "%s.%s has over %" PRIu64 " files in the partitions that are "
                                  "needed. A simple SELECT of some partitions needs only those",
                                  table->database, table->table, fill->plan.files_max);
    for (size_t i = 0; op->work_code == 0 && !fill->lacks_part && i < fill->n_pieces; i++)
        op->work_code = link_piece(fill, &fill->pieces[i], &op->work_error);
}

static void linked(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    if (op->work_code || !fill->lacks_part)
        op_worked(op);
    else if (fill->n_looks < LOOKS_MAX)
        op_goto(op, fill_look);
    else
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s.%s keeps losing parts: try again",
                fill->plan.table->database, fill->plan.table->table);
}

static void fill_link(struct op *op)
{
    op_blocking(op, link_work, linked);
    op_sent(op);
}

static void cleared(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    if (!failure_ends_step(fill, answer))
        op_goto(&fill->op, fill_clear);
}

/* Sends the next TRUNCATE or DROP PARTITION. The step repeats until none is left. */
static void fill_clear(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    const struct scratch *preview = fill->plan.preview;
    const json_t *counts = json_object_get(preview->holds, "counts");
    struct buf sql = {};
    if (fill->is_dirty || (fill->n_kept == 0 && json_array_size(fill->stale))) {
        sql_put(&sql, "TRUNCATE TABLE %t", preview->database, preview->name);
        json_array_clear(fill->stale);
        fill->is_dirty = false;
        fill->rows = 0;
    }
    for (size_t n = json_array_size(fill->stale); n-- > 0 && sql.len < ALTER_BYTES_MAX;) {
        const char *id = member_at(fill->stale, n);
        if (sql.len)
            buf_puts(&sql, ",");
        else
            sql_put(&sql, "ALTER TABLE %t", preview->database, preview->name);
        sql_put(&sql, " DROP PARTITION ID %q", id);
        fill->rows -= (uint64_t)member_number(counts, id);
        json_array_remove(fill->stale, n);
    }
    if (sql.len == 0) {
        op_next(op);
        return;
    }
    ch_run(op->coord->client, &op->coord->caps.drop_params, cleared, fill, "%b", &sql);
    op_sent(op);
}

/* ---- attach, count ---- */

/* True if a DELETE may follow the current round. */
static bool round_may_lose_rows(const struct fill *fill)
{
    return fill->round < ROUND_STAGED && fill->deletes.n_writes && count_pieces(fill, fill->round);
}

static void begin_next_round(struct fill *fill)
{
    fill->round++;
    fill->at = 0;
    op_goto(&fill->op, fill_attach);
}

static void attached(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    if (!failure_ends_step(fill, answer))
        op_goto(&fill->op, fill_attach);
}

/* Attaches the next parts. The step repeats, up to the end or to a round that a DELETE may follow. */
static void fill_attach(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    const struct scratch *preview = fill->plan.preview;
    struct buf commands = {};
    size_t n = 0;
    while (n < op->coord->config->attach_parts_max && commands.len < ALTER_BYTES_MAX) {
        if (fill->at < fill->n_pieces) {
            const struct piece *piece = &fill->pieces[fill->at++];
            if (piece->round != fill->round)
                continue;
            sql_put(&commands, n++ ? ", ATTACH PART %q" : "ATTACH PART %q", piece->part.name);
            fill->rows += piece->part.rows;
        } else if (fill->round == ROUND_STAGED || round_may_lose_rows(fill)) {
            break;
        } else {
            fill->round++;
            fill->at = 0;
        }
    }
    if (n == 0) {
        op_next(op);
        return;
    }
    /* ClickHouse parses the parts' types, so an ATTACH needs all that a CREATE needs. */
    ch_run(op->coord->client, &op->coord->caps.create_params, attached, fill, "ALTER TABLE %t %b",
           preview->database, preview->name, &commands);
    op_sent(op);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    struct scratch *preview = fill->plan.preview;
    if (failure_ends_step(fill, answer))
        return;
    uint64_t rows = 0;
    for (size_t row = 0; row < ch_row_count(answer->rows); row++)
        rows += ch_number(answer->rows, row, 1);
    if (fill->has_deleted ? rows > fill->rows : rows != fill->rows) {
        op_fail(&fill->op, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                "the preview of %s.%s has %" PRIu64 " rows in place of %" PRIu64
                ": try again, and see ClickHouse's log",
                fill->plan.table->database, fill->plan.table->table, rows, fill->rows);
    } else if (fill->has_deleted) {
        fill->has_deleted = false;
        fill->rows = rows;
        begin_next_round(fill);
    } else if (fill->round < ROUND_STAGED) {
        op_goto(&fill->op, fill->round == ROUND_HIT ? fill_delete : fill_find);
    } else {
        json_decref(preview->holds);
        preview->holds =
            mem_made(json_pack("{s:O, s:o, s:I, s:s}", "partitions", fill->partitions, "counts",
                               ch_numbers_by_name(answer->rows), "rows", (json_int_t)rows,
                               "deletes", buf_str(&fill->delete_hashes)));
        op_goto(&fill->op, fill_check);
    }
}

static void fill_count(struct op *op)
{
    const struct scratch *preview = ((struct fill *)op)->plan.preview;
    ch_select_tables(op->coord->client, CH_ROWS("tn"), counted, op,
                     "SELECT partition_id, sum(rows) FROM system.parts"
                     " WHERE active AND database = %q AND table = %q GROUP BY partition_id",
                     preview->database, preview->name);
}

/* ---- find, delete, await ---- */

static void found(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    if (failure_ends_step(fill, answer))
        return;
    if (ch_row_count(answer->rows))
        op_next(&fill->op);
    else
        begin_next_round(fill);
}

static void fill_find(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    ask_matches(fill, fill->plan.preview->database, fill->plan.preview->name, fill->round, found);
}

static void delete_sent(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    fill->has_deleted = true;
    if (!failure_ends_step(fill, answer))
        op_next(&fill->op);
}

/* Other partitions may have staged rows already, which the DELETE must spare. A projection can forbid a
 * lightweight one, although a later ALTER … DELETE would let the commit pass. */
static void send_delete(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    const struct scratch *preview = fill->plan.preview;
    bool erases = fill->joined.erases || table_schema_has_projection(fill->plan.table->schema);
    struct buf ids = {};
    if (failure_ends_step(fill, answer))
        return;
    put_partitions(fill, fill->round, &ids);
    ch_run(fill->op.coord->client, &fill->op.coord->caps.delete_params, delete_sent, fill,
           erases ? "ALTER TABLE %t DELETE WHERE _partition_id IN (%b) AND (%s)"
                  : "DELETE FROM %t WHERE _partition_id IN (%b) AND (%s)",
           preview->database, preview->name, &ids, buf_str(&fill->joined.condition));
    op_sent(&fill->op);
}

/* Without this setting, a mutation waits until most of ClickHouse's threads for merges are free. */
static void fill_delete(struct op *op)
{
    const struct scratch *preview = ((struct fill *)op)->plan.preview;
    ch_run(op->coord->client, &op->coord->caps.create_params, send_delete, op,
           "ALTER TABLE %t MODIFY SETTING number_of_free_entries_in_pool_to_execute_mutation = 0",
           preview->database, preview->name);
}

static void awaited(void *arg, const struct ch_answer *answer)
{
    struct fill *fill = arg;
    struct op *op = &fill->op;
    if (failure_ends_step(fill, answer))
        return;
    if (ch_number(answer->rows, 0, 0) == 0)
        op_goto(op, fill_count);
    else if (*ch_text(answer->rows, 0, 1))
        op_fail(op, CHXA_E_CLICKHOUSE_REJECTED, "the DELETE fails on the preview of %s.%s: %s",
                fill->plan.table->database, fill->plan.table->table, ch_text(answer->rows, 0, 1));
    else if (op->tries * POLL_MS_MAX > op->coord->config->clickhouse_timeout_ms + 10 * POLL_MS_MAX)
        refuse(fill, "needs longer than clickhouse_timeout_ms for the DELETE in its preview");
    else
        op_retry(op, nullptr, op_backoff_ms(op->tries, POLL_MS_MIN, POLL_MS_MAX));
}

static void fill_await(struct op *op)
{
    const struct scratch *preview = ((struct fill *)op)->plan.preview;
    ch_select_tables(op->coord->client, CH_ROW("nt"), awaited, op,
                     "SELECT count(), max(latest_fail_reason) FROM system.mutations"
                     " WHERE NOT is_done AND database = %q AND table = %q",
                     preview->database, preview->name);
}

/* ---- check ---- */

/* Nothing else compares the parts with the preview's columns. */
static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct fill *fill = arg;
    if (code == 0 && strcmp(table->shape, fill->plan.table->shape) != 0)
        code =
            error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                      "%s.%s was altered at this moment: try again", table->database, table->table);
    op_next_or_end(&fill->op, code, error);
}

static void fill_check(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    const struct ch_table *table = fill->plan.table;
    if (fill->n_committed)
        table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, table->database,
                         table->table, nullptr, table_loaded, fill);
    else
        op_next(op);
}

static void fill_finished(struct op *op, int code)
{
    struct fill *fill = (struct fill *)op;
    fill->done(fill->arg, code, &op->error);
}

static void fill_release(struct op *op)
{
    struct fill *fill = (struct fill *)op;
    clear_plan(fill);
    clear_pieces(fill->staged, fill->n_staged);
    json_decref(fill->lost);
    chxa_record_clear(&fill->deletes);
    buf_clear(&fill->delete_hashes);
    joined_delete_clear(&fill->joined);
    free(fill);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See rows_left.h. If a crash or an error leaves the carrier behind, the next start drops it.
 */
#include "op/dedup/rows_left.h"

#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/dedup/dedup_step.h"
#include "op/txn/txn_writes.h"
#include "op/write/preview/carrier.h"
#include "sql/select_text.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

struct search {
    struct op op;
    char *carrier;
    /* Copies, because the transaction may be rolled back meanwhile */
    struct chxa_target target; /* only its names and roots */
    struct chxa_part *parts;
    size_t n_parts;
    struct rows_leeway leeway;
    struct buf create, sql; /* the carrier's CREATE TABLE, and the comparison */
    enum rows_left left;
    rows_left_cb *done;
    void *arg;
};

static op_step_run load_table, make_carrier, compare, drop_carrier;

static const struct op_step rows_left_steps[] = {
    /* load the table's definition, and write the statements */
    {"table", load_table, STEP_READS | STEP_CACHED, FOR_DEDUP},
    /* put the staged parts into a carrier, so that a query can read them */
    {"carrier", make_carrier, STEP_LEADS, FOR_DEDUP},
    /* look for the carrier's rows in the table */
    {"compare", compare, STEP_READS, FOR_DEDUP},
    /* drop the carrier, even after an error */
    {"drop", drop_carrier, STEP_SENDS, FOR_DEDUP},
};

OP_KIND(rows_left);

void rows_left_find_like(struct coord *coord, const char *xid, const char *database,
                         const char *table, const struct rows_leeway *leeway, rows_left_cb *done,
                         void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.op.xid = mem_strdup(xid),
                              .target.database = mem_strdup(database),
                              .target.table = mem_strdup(table),
                              .leeway = *leeway,
                              .left = LEFT_SOME,
                              .done = done,
                              .arg = arg};
    op_start(&search->op, &rows_left_kind, coord, NULL, NULL);
}

/* ---- the query ---- */

/* True if this key of the table has the same value in the batch and in the earlier rows: it uses no
 * column whose default may differ. */
static bool is_steady(const struct search *search, const struct table_structure *structure,
                      const char *key)
{
    struct insert_lexer lexer = select_lexer(key);
    bool is = true;
    while (is && search->leeway.has_defaults) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_END;
        if (token.kind != TOKEN_WORD && token.kind != TOKEN_QUOTED)
            continue;
        char *name = token_name(&lexer, &token);
        is = name && *structure_column(structure, name).rule == '\0';
        free(name);
    }
    return is;
}

/* Returns an expression for the keys of a row, which no UPDATE or merge changes. It leaves out a
 * Graphite table's sorting key, because merges round the times in it. */
static char *key_of(const struct search *search, const struct ch_table *table)
{
    const struct table_structure *structure = table->structure;
    bool has_key =
        !strstr(table->engine, "Graphite") && is_steady(search, structure, structure->sorting_key);
    const char *key = has_key ? structure->sorting_key : "";
    bool has_partition = is_steady(search, structure, structure->partition_key);
    return mem_printf("toString(tuple(%s%s%s))", has_partition ? "_partition_id" : "0",
                      *key ? ", " : "", key);
}

/* Returns an expression for a hash of the values that are compared. */
static char *row_of(const struct search *search, const struct table_structure *structure)
{
    struct buf sql = {0};
    if (!search->leeway.has_defaults)
        return mem_strdup("sipHash128(toString(tuple(*)))");
    buf_puts(&sql, "sipHash128(toString(tuple(0");
    structure_foreach (structure, column)
        if (*column->rule == '\0')
            sql_put(&sql, ", %i", column->name);
    buf_puts(&sql, ")))");
    return buf_take(&sql);
}

/* True if a merge may change the values of a row, because of the engine or a TTL. */
static bool merges_change_rows(const struct ch_table *table)
{
    return strcmp(table->engine, "MergeTree") != 0 || strstr(table->engine_plain, " GROUP BY ") ||
           table->column_list == NULL || strstr(table->column_list, " TTL ");
}

/* Appends a WITH clause that counts the reasons to distrust the comparison: row policies, which may
 * hide rows from us; running mutations, which may yet delete some; and whatever may change
 * values. */
static void put_doubts(struct buf *sql, const struct ch_table *table, bool is_remade)
{
    struct buf where = {0};
    sql_put(&where, "WHERE database = %q AND table IN (%q, '')", table->database, table->table);
    buf_printf(
        sql,
        "WITH (SELECT count() FROM system.row_policies %s) AS _chxa_hides,"
        " (SELECT countIf(NOT is_done) FROM system.mutations %s) AS _chxa_mutates,"
        " %d + (SELECT countIf(NOT match(command, '^[(]?(DELETE|UPDATE .?_row_exists)'))"
        " FROM system.mutations %s) + (SELECT count() FROM system.parts_columns %s"
        " AND column = '_block_number') AS _chxa_changes", /* a lightweight UPDATE needs it */
        buf_str(&where), buf_str(&where), is_remade || merges_change_rows(table), buf_str(&where),
        buf_str(&where));
    buf_clear(&where);
}

/* Appends the condition for the partitions to scan. A default may have sent the earlier rows to
 * other partitions than the batch's. If the table was also created again, they may be in any. */
static void put_partitions(struct search *search, const struct table_structure *structure,
                           const char *batch)
{
    const struct rows_leeway *leeway = &search->leeway;
    if (is_steady(search, structure, structure->partition_key)) {
        buf_printf(&search->sql, "_partition_id IN (SELECT _partition_id FROM %s)", batch);
    } else if (leeway->is_remade) {
        buf_puts(&search->sql, "1");
    } else {
        buf_puts(&search->sql, "_partition_id IN (''");
        for (size_t i = 0; i < leeway->n_partitions; i++)
            sql_put(&search->sql, ", %q", leeway->partitions[i]);
        buf_puts(&search->sql, ")");
    }
}

/* Writes the query, which returns 'none', 'some' or 'all'. It never returns 'all' if the keys
 * cannot be compared, because an otherwise equal row may then be that of another day. */
static void make_query(struct search *search, const struct ch_table *table)
{
    struct buf *sql = &search->sql, name = {0};
    const struct table_structure *structure = table->structure;
    bool has_keys = is_steady(search, structure, structure->partition_key) &&
                    is_steady(search, structure, structure->sorting_key);
    unsigned long long rows = 0;
    for (size_t i = 0; i < search->n_parts; i++)
        rows += search->parts[i].rows;
    sql_table(&name, search->op.coord->config->database, search->carrier);
    char *batch = buf_take(&name), *key = key_of(search, table);
    char *row = row_of(search, structure);
    put_doubts(sql, table, search->leeway.is_remade);
    buf_printf(
        sql,
        " SELECT multiIf(_chxa_hides > 0 OR (SELECT count() FROM %s) != %llu, 'some',"
        " countIf(_chxa_equal OR _chxa_changes > 0) = 0, 'none',"
        " (%d OR _chxa_mutates = 0) AND countIf(_chxa_equal) >= %llu AND uniqExactIf(_chxa_row, "
        "_chxa_equal) = (SELECT uniqExact(%s) FROM %s), '%s', 'some')",
        batch, rows, search->leeway.looks_ahead, rows, row, batch, has_keys ? "all" : "some");
    sql_put(sql,
            " FROM (SELECT %s AS _chxa_row, _chxa_row IN (SELECT %s FROM %s) AS _chxa_equal"
            " FROM %t WHERE ",
            row, row, batch, table->database, table->table);
    put_partitions(search, structure, batch);
    buf_printf(sql, " AND %s IN (SELECT %s FROM %s))", key, key, batch);
    if (search->leeway.looks_ahead)
        buf_puts(sql, ROWS_AHEAD);
    free(row);
    free(key);
    free(batch);
}

/* ---- the steps ---- */

/* Copies the list of the parts that the transaction has staged for the table, and their disks. */
static void copy_parts(struct search *search, const struct ch_table *table)
{
    const struct txn *txn = txn_find(search->op.coord, search->op.xid);
    const struct chxa_target named = {.database = table->database, .table = table->table},
                             *target = NULL;
    for (size_t i = 0; txn && i < txn->record.n_writes; i++)
        if (target_equal(&txn->record.writes[i].target, &named))
            target = &txn->record.writes[i].target;
    const struct chxa_write *entry = search->leeway.entry;
    target = txn && entry ? &entry->target : target;
    if (target == NULL)
        return;
    search->target.roots = mem_array(target->n_roots, sizeof *target->roots);
    for (size_t i = 0; i < target->n_roots; i++)
        search->target.roots[search->target.n_roots++] = mem_strdup(target->roots[i]);
    const json_t *writes = search->leeway.writes;
    struct chxa_record batch = txn->record;
    batch.writes = mem_array(batch.n_writes + 1, sizeof *batch.writes);
    batch.n_writes = 0;
    if (entry)
        batch.writes[batch.n_writes++] = *entry;
    for (size_t i = 0; entry == NULL && i < txn->record.n_writes; i++)
        if (writes == NULL || json_object_get(writes, txn->record.writes[i].write_id))
            batch.writes[batch.n_writes++] = txn->record.writes[i];
    search->parts = record_parts(&batch, target, &search->n_parts);
    free(batch.writes);
    for (size_t i = 0; i < search->n_parts; i++) {
        search->parts[i].name = mem_strdup(search->parts[i].name);
        search->parts[i].partition_id = mem_strdup(search->parts[i].partition_id);
    }
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct search *search = arg;
    struct coord *coord = search->op.coord;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    copy_parts(search, table);
    if (search->n_parts == 0) {
        op_end(&search->op, 0);
        return;
    }
    if (coord->pool == NULL) {
        op_fail(&search->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "the node is stopping");
        return;
    }
    search->carrier = scratch_pool_name(coord->pool);
    make_query(search, table);
    ch_table_scratch_ddl(table, coord->config->database, search->carrier, &search->create);
    op_next(&search->op);
}

static void load_table(struct op *op)
{
    struct search *search = (struct search *)op;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, search->target.database,
                     search->target.table, NULL, table_loaded, search);
}

static void carrier_made(void *arg, int code, struct error *error)
{
    struct op *op = arg;
    if (code)
        error_move(&op->error, error);
    op_goto(op, code ? drop_carrier : compare);
}

static void make_carrier(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct carrier_plan plan = {.name = search->carrier,
                                      .create = buf_str(&search->create),
                                      .target = &search->target,
                                      .parts = search->parts,
                                      .n_parts = search->n_parts};
    carrier_make(op, &plan, carrier_made, op);
}

static void compared(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    if (answer->code)
        error_move(&search->op.error, answer->error);
    else if (strcmp(ch_text(answer->rows, 0, 0), "none") == 0)
        search->left = LEFT_NONE;
    else if (strcmp(ch_text(answer->rows, 0, 0), "all") == 0)
        search->left = LEFT_ALL;
    op_next(&search->op);
}

static void compare(struct op *op)
{
    struct search *search = (struct search *)op;
    ch_select_tables(op->coord->client, CH_ROW("t"), compared, search, "%s", buf_str(&search->sql));
}

/* Ends with the error of an earlier step, if any. A failed DROP does not change the result. */
static void carrier_dropped(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    (void)answer;
    op_next_or_end(op, op->error.code, &op->error);
}

static void drop_carrier(struct op *op)
{
    carrier_drop(op->coord, ((struct search *)op)->carrier, carrier_dropped, op);
    op_sent(op);
}

/* Reports the result. An error that a retry would not cure is only logged, and gives LEFT_SOME. */
static void rows_left_finished(struct op *op, int code)
{
    struct search *search = (struct search *)op;
    if (code)
        log_warn("cannot compare a repeated batch with its table", "xid=%s error=\"%s\"", op->xid,
                 error_message(&op->error));
    search->done(search->arg, code && chxa_error_retryable(code) ? code : 0, &op->error,
                 search->left);
}

static void rows_left_release(struct op *op)
{
    struct search *search = (struct search *)op;
    for (size_t i = 0; i < search->n_parts; i++) {
        free(search->parts[i].name);
        free(search->parts[i].partition_id);
    }
    free(search->parts);
    chxa_target_clear(&search->target);
    buf_clear(&search->create);
    buf_clear(&search->sql);
    free(search->carrier);
    free(search);
}

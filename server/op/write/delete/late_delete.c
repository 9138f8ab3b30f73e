/* SPDX-License-Identifier: Apache-2.0
 *
 * See late_delete.h.
 */
#include "op/write/delete/late_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/txn_writes.h"
#include "op/write/preview/carrier.h"
#include "record/record_branch.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define WAY_OUT "Send the DELETE before the INSERTs into that table"

struct late_delete {
    struct op op; /* its error waits for the end of "drop" */
    struct coord_write *write;
    const struct chxa_target *target;
    struct chxa_part *parts; /* copies, because other writes change the record meanwhile */
    size_t n_parts;
    uint64_t rows;
    char *carrier;
};

static op_step_run late_carry, late_match, late_drop;

static const struct op_step late_delete_steps[] = {
    /* put the staged parts into a carrier */
    {"carry", late_carry, STEP_LEADS, FOR_DELETE},
    /* check that it shows all their rows, and that none matches */
    {"match", late_match, STEP_READS, FOR_DELETE},
    /* drop it, also after an error */
    {"drop", late_drop, STEP_SENDS, FOR_DELETE},
};
OP_KIND(late_delete);

/* ---- rows at other nodes ---- */

/* True if the write deletes from "database.table", and does not check the parts that the node has for it. */
static bool misses(const struct coord_write *write, const char *table, const char *node)
{
    const struct chxa_write *entry = &write->write;
    bool deletes = false;
    bool checks = false;
    if (entry->target.n_roots) {
        char *own = mem_printf("%s.%s", entry->target.database, entry->target.table);
        deletes = table == nullptr || strcmp(own, table) == 0;
        checks = strcmp(node, write->op.coord->config->node) == 0;
        free(own);
    }
    for (size_t i = 0; i < entry->sent.n; i++) {
        const struct chxa_share *share = &entry->sent.items[i];
        if (share->deletes && (!table || !share->table || strcmp(share->table, table) == 0)) {
            deletes = true;
            checks |= entry->is_delete && strcmp(share->node, node) == 0;
        }
    }
    return deletes && !checks;
}

/* Returns a node with rows of the earlier entry that the write leaves unchecked, or NULL. */
static const char *unchecked_node(const struct coord_write *write, const struct chxa_write *earlier)
{
    const struct chxa_record *record = &write->op.txn->record;
    if (earlier->dropped || chxa_is_share(record, earlier->write_id))
        return nullptr;
    char *name = mem_printf("%s.%s", earlier->target.database, earlier->target.table);
    const char *here = write->op.coord->config->node;
    const char *node = earlier->n_parts && misses(write, name, here) ? here : nullptr;
    free(name);
    for (size_t i = 0; node == nullptr && i < earlier->sent.n; i++) {
        const struct chxa_share *share = &earlier->sent.items[i];
        bool is_missed = share->parts && misses(write, share->table, share->node);
        for (void *at = json_object_iter(share->views); at;
             at = json_object_iter_next(share->views, at))
            is_missed |= misses(write, json_object_iter_key(at), share->node);
        node = is_missed ? share->node : nullptr;
    }
    return node;
}

static const char *find_unchecked_node(const struct coord_write *write)
{
    const struct chxa_record *record = &write->op.txn->record;
    const char *node = nullptr;
    for (size_t i = 0; write->share.hop == 0 && node == nullptr && i < record->n_writes; i++)
        node = unchecked_node(write, &record->writes[i]);
    return node;
}

/* ---- rows at this node ---- */

static bool may_match(const struct coord_write *write, const struct chxa_write *earlier,
                      const struct chxa_part *part)
{
    return !earlier->dropped && target_equal(&earlier->target, &write->write.target) &&
           (write->partition == nullptr || strcmp(write->partition, part->partition_id) == 0);
}

bool write_may_be_late(const struct coord_write *write)
{
    const struct chxa_record *record = &write->op.txn->record;
    if (write->condition == nullptr || write->is_late ||
        (write->share.hop && !write->write.is_delete))
        return false;
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].n_parts; j++)
            if (may_match(write, &record->writes[i], &record->writes[i].parts[j]))
                return true;
    return find_unchecked_node(write) != nullptr;
}

/* Returns false if the table no longer has the part's disk. */
static bool add_part(struct late_delete *late, const struct chxa_write *earlier,
                     const struct chxa_part *part)
{
    const struct chxa_target *target = late->target;
    unsigned disk = 0;
    while (disk < target->n_roots &&
           strcmp(target->roots[disk], earlier->target.roots[part->disk]) != 0)
        disk++;
    late->parts = mem_grow(late->parts, late->n_parts, sizeof *late->parts);
    late->parts[late->n_parts++] = (struct chxa_part){
        .name = mem_strdup(part->name), .number = part->number, .inode = part->inode, .disk = disk};
    late->rows += part->rows;
    return disk < target->n_roots;
}

static int list_parts(struct late_delete *late, struct error *error)
{
    const struct coord_write *write = late->write;
    const struct chxa_record *record = &write->op.txn->record;
    for (const struct chxa_write *earlier = record->writes;
         earlier < record->writes + record->n_writes; earlier++)
        for (size_t i = 0; i < earlier->n_parts; i++)
            if (may_match(write, earlier, &earlier->parts[i]) &&
                !add_part(late, earlier, &earlier->parts[i]))
                return error_set(error, CHXA_E_SCHEMA_CHANGED,
                                 "the disks of %s.%s have changed since its rows were staged",
                                 late->target->database, late->target->table);
    return txn_check_schema(write->op.txn, late->target, &write->graph->tables[0], error);
}

void write_late(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct chxa_target *target = &write->write.target;
    const char *node = find_unchecked_node(write);
    write->is_late = true;
    if (node) {
        error_set(&op->error, CHXA_E_INVALID_REQUEST,
                  "node %s has rows of this transaction that the DELETE from %s.%s may match, and "
                  "cannot remove. " WAY_OUT "%s",
                  node, target->database, target->table,
                  write->write.is_delete
                      ? ", or to all shards with ON CLUSTER"
                      : ", or as a statement of its own in the place of chxa_delete");
        write_unstage(write);
        return;
    }
    struct late_delete *late = mem_alloc(sizeof *late);
    *late = (struct late_delete){.op.xid = mem_strdup(op->xid), .write = write, .target = target};
    op_start(&late->op, &late_delete_kind, op->coord, nullptr, nullptr);
}

/* ---- carry, match, drop ---- */

/* ClickHouse's message may quote a value that a view has made, and that the caller may not read. */
static void give_up(struct late_delete *late, int code, int ch_code)
{
    bool lasts = code == CHXA_E_BLOCKED ||
                 (code == CHXA_E_CLICKHOUSE_REJECTED && !ch_refusal_passes(ch_code));
    char *why =
        ch_code ? mem_printf("ClickHouse's error %d", ch_code) : mem_strdup(chxa_error_name(code));
    error_set(&late->op.error, lasts ? CHXA_E_INVALID_REQUEST : CHXA_E_CLICKHOUSE_UNAVAILABLE,
              "chxad cannot tell whether this DELETE matches rows that its transaction has "
              "inserted into %s.%s (%s). %s",
              late->target->database, late->target->table, why, lasts ? WAY_OUT : "Try again");
    free(why);
    op_goto(&late->op, late_drop);
}

static void carried(void *arg, int code, struct error *)
{
    if (code)
        give_up(arg, code, 0);
    else
        op_next(arg);
}

static void late_carry(struct op *op)
{
    struct late_delete *late = (struct late_delete *)op;
    if (op->coord->pool == nullptr) {
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "the node is stopping");
        return;
    }
    if (list_parts(late, &op->error) || late->n_parts == 0) {
        op_end(op, op->error.code);
        return;
    }
    struct ch_table like = late->write->graph->tables[0];
    struct buf create = {};
    like.hot_disk = carrier_disk(&like, late->target, late->parts);
    late->carrier = scratch_pool_name(op->coord->pool);
    ch_table_scratch_ddl(&like, op->coord->config->database, late->carrier, &create);
    const struct carrier_plan plan = {.name = late->carrier,
                                      .create = buf_str(&create),
                                      .target = late->target,
                                      .parts = late->parts,
                                      .n_parts = late->n_parts};
    carrier_make(op, &plan, carried, op);
    buf_clear(&create);
}

static void matched(void *arg, const struct ch_answer *answer)
{
    struct late_delete *late = arg;
    if (answer->code) {
        give_up(late, answer->code, answer->ch_code);
    } else if (ch_number(answer->rows, 0, 1)) {
        error_set(&late->op.error, CHXA_E_INVALID_REQUEST,
                  "this DELETE matches rows that its transaction has inserted into %s.%s, and "
                  "cannot remove them. Leave those rows out of the INSERT. If they are meant to "
                  "stay, send the DELETE first",
                  late->target->database, late->target->table);
        op_goto(&late->op, late_drop);
    } else if (ch_number(answer->rows, 0, 0) != late->rows) {
        give_up(late, CHXA_E_BLOCKED, 0);
    } else {
        op_next(&late->op);
    }
}

/* Like a mutation, it tests the rows as they are stored, and not as FINAL shows them. */
static void late_match(struct op *op)
{
    const struct late_delete *late = (struct late_delete *)op;
    const struct ch_params *params = &op->coord->caps.delete_params;
    const char *database = op->coord->config->database;
    char *sql = sql_text("SELECT count(), assumeNotNull((SELECT count() FROM (SELECT 1 FROM %t"
                         " WHERE 1 AND (%s) LIMIT 1))) FROM %t",
                         database, late->carrier, late->write->condition, database, late->carrier);
    const struct ch_statement statement = {
        .sql = sql, .params = params->items, .n_params = params->n, .shape = CH_ROW("nn")};
    ch_query(op->coord->client, &statement, matched, op);
    free(sql);
}

/* A carrier that stays is dropped at the next start. */
static void dropped(void *arg, const struct ch_answer *answer)
{
    constexpr unsigned tries_max = 3;
    constexpr unsigned pause_ms = 100;
    struct op *op = arg;
    if (answer->code && op->tries < tries_max)
        op_retry(op, nullptr, pause_ms);
    else if (op->error.code)
        op_end(op, op->error.code);
    else
        op_next(op);
}

static void late_drop(struct op *op)
{
    carrier_drop(op->coord, ((struct late_delete *)op)->carrier, dropped, op);
    op_sent(op);
}

static void late_delete_finished(struct op *op, int code)
{
    struct coord_write *write = ((struct late_delete *)op)->write;
    if (code)
        error_move(&write->op.error, &op->error);
    if (code || write->abort.code)
        write_unstage(write);
    else
        write_go_to_record(write);
}

static void late_delete_release(struct op *op)
{
    struct late_delete *late = (struct late_delete *)op;
    for (size_t i = 0; i < late->n_parts; i++)
        chxa_part_clear(&late->parts[i]);
    free(late->parts);
    free(late->carrier);
    free(late);
}

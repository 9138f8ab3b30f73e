/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_parts.h.
 *
 * The loop fills one buffer while a worker stages the other. The body pauses while the first is full.
 */
#include "op/write/write_parts.h"

#include "base/budget.h"
#include "base/clock.h"
#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "op/write/write_private.h"
#include "staging/stream/part_stream.h"
#include "tables/replica.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>
#include <string.h>

#define WORTH_BYTES  ((size_t)128 * 1024) /* a worker is not woken for less */
#define FULL_BYTES   ((size_t)256 * 1024)
#define MEMORY_BYTES (4 * FULL_BYTES) /* one more read may come into each buffer */

struct write_parts {
    struct buf filling, staging;
    size_t held;         /* of the memory budget */
    bool wanted;         /* the body flows */
    op_step_run *resume; /* while the step waits for the body: what to do when more has come */
    struct part_stream_head head;
    size_t head_bytes;
    unsigned n_loading; /* questions to ClickHouse */
    struct replica *replica;
    struct part_unpack *unpack;
    struct chxa_write *entries; /* [0] is a shallow copy of the write's own; NULL before "record" */
};

struct write_parts *write_parts_new(void)
{
    return mem_alloc(sizeof(struct write_parts));
}

void write_parts_free(struct coord *coord, struct write_parts *parts)
{
    if (parts == NULL)
        return;
    for (size_t i = 1; parts->entries && i < parts->head.n_schemas; i++)
        chxa_write_clear(&parts->entries[i]);
    free(parts->entries);
    part_unpack_free(parts->unpack);
    replica_free(parts->replica);
    part_stream_head_clear(&parts->head);
    buf_clear(&parts->filling);
    buf_clear(&parts->staging);
    budget_hold(coord->memory, &parts->held, 0);
    free(parts);
}

json_t *write_parts_answer(const struct write_parts *parts)
{
    const struct part_stream_head *head = &parts->head;
    return mem_made(json_pack("{s:I, s:I, s:I}", "parts", (json_int_t)head->n_parts, "rows",
                              (json_int_t)head->rows, "bytes", (json_int_t)head->bytes));
}

/* ---- the body ---- */

static void want(struct coord_write *write, bool wanted)
{
    if (write->parts->wanted == wanted)
        return;
    write->parts->wanted = wanted;
    write->flow(write->flow_arg, wanted);
}

/* Resumes the step if it waits for the body. The caller goes on using the write, so `resume` must
 * not end it within this call. */
void write_parts_wake(struct coord_write *write)
{
    op_step_run *resume = write->parts->resume;
    write->parts->resume = NULL;
    if (resume)
        resume(&write->op);
}

void write_parts_put(struct coord_write *write, const void *data, size_t len)
{
    write->write.body_bytes += len;
    buf_append(&write->parts->filling, data, len);
    write_parts_wake(write);
    if (write->parts->filling.len >= FULL_BYTES)
        want(write, false);
}

/* ---- head ---- */

/* 0 if the transaction takes streams of parts. */
static int check_taker(const struct chxa_record *record, struct error *error)
{
    if (record->copy_of == NULL)
        return error_set(error, CHXA_E_WRONG_STATE,
                         "transaction %s is not a copy, so it takes no parts", record->xid);
    if (record->compact)
        return error_set(error, CHXA_E_WRONG_STATE,
                         "copy %s was begun with compact, so its prepare would change the parts",
                         record->xid);
    return 0;
}

/* Checks that n_parts more fit parts_per_transaction_max. The limit for a partition was the
 * sender's to check, when it could still refuse a write. */
static int check_room(const struct txn *txn, uint64_t n_parts, struct error *error)
{
    size_t most = txn->coord->config->parts_per_transaction_max;
    if (n_parts <= most && txn->n_parts + n_parts <= most)
        return 0;
    return error_set(error, CHXA_E_TOO_MANY_PARTS,
                     "copy %s would have %llu parts, and parts_per_transaction_max is %zu: set "
                     "it to the same value on all nodes",
                     txn_xid(txn), (unsigned long long)txn->n_parts + n_parts, most);
}

static void read_head_again(struct op *op)
{
    op_retry(op, NULL, 0);
}

void write_parts_head(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct write_parts *parts = write->parts;
    struct buf *body = &parts->filling;
    if (write_gave_up(write))
        return;
    if (check_taker(&op->txn->record, &op->error) ||
        part_stream_read_head(buf_str(body), body->len, &parts->head, &parts->head_bytes,
                              &op->error) ||
        check_room(op->txn, parts->head.n_parts, &op->error)) {
        op_end(op, op->error.code);
    } else if (!budget_hold(op->coord->memory, &parts->held, MEMORY_BYTES + 2 * body->len)) {
        op_fail(op, CHXA_E_BUSY, "running requests use all of body_memory_bytes_max: try again");
    } else if (parts->head_bytes) {
        op_next(op);
    } else if (write->body_ended) {
        op_fail(op, CHXA_E_BODY_TRUNCATED, "the stream of parts was cut short");
    } else {
        parts->resume = read_head_again;
        want(write, true);
    }
}

/* ---- table ---- */

static const char *or_default(const char *zookeeper)
{
    return zookeeper ? zookeeper : "default";
}

static int check_replica(const struct part_stream_head *head, const struct replica *replica,
                         struct error *error)
{
    if (replica == NULL)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "%s.%s is not a replicated table here, so it cannot keep a copy",
                         head->database, head->table);
    if (strcmp(or_default(replica->zookeeper), or_default(head->zookeeper)) != 0 ||
        strcmp(replica->path, head->path) != 0)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "%s.%s is another table here, so it cannot keep a copy: its path in "
                         "ZooKeeper is %s:%s, and the sender's is %s:%s",
                         head->database, head->table, or_default(replica->zookeeper), replica->path,
                         or_default(head->zookeeper), head->path);
    if (strcmp(replica->own_path, head->own_path) == 0)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "%s.%s is the sender's own replica here (%s), so it cannot keep a copy",
                         head->database, head->table, head->own_path);
    return 0;
}

static int check_version(const struct part_stream_head *head, const struct ch_table *table,
                         struct error *error)
{
    if (table->metadata_version == TABLE_VERSION_UNREAD)
        return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s.%s is read-only here: try again",
                         head->database, head->table);
    if (table->metadata_version >= 0 && table->metadata_version < head->metadata_version)
        return error_set(error, CHXA_E_MEMBER_UNAVAILABLE,
                         "%s.%s has not got the last ALTER here (metadata version %lld of %lld): "
                         "try again. If that lasts, see system.replication_queue",
                         head->database, head->table, (long long)table->metadata_version,
                         (long long)head->metadata_version);
    return 0;
}

/* Turns the sender's fingerprints into those of this replica. */
static int take_schemas(struct coord_write *write, const struct ch_table *table)
{
    struct part_stream_head *head = &write->parts->head;
    struct op *op = &write->op;
    char *why = NULL;
    for (size_t i = 0; why == NULL && i < head->n_schemas; i++) {
        char *own = table_schema_at_replica(head->schemas[i], table->schema);
        free(head->schemas[i]);
        head->schemas[i] = own;
        table_schema_compatible_on(op->coord->caps.version, own, table->schema, &why);
    }
    if (why)
        error_set(&op->error, CHXA_E_SCHEMA_CHANGED, "%s.%s does not fit the staged rows here: %s",
                  head->database, head->table, why);
    free(why);
    return op->error.code;
}

static void name_target(struct chxa_target *target, const struct ch_table *table)
{
    target->database = mem_strdup(table->database);
    target->table = mem_strdup(table->table);
    target->roots = mem_array(table->n_disks, sizeof *target->roots);
    for (size_t i = 0; i < table->n_disks; i++)
        target->roots[target->n_roots++] = mem_strdup(table->disks[i].root);
}

static void loaded(struct coord_write *write)
{
    struct write_parts *parts = write->parts;
    struct op *op = &write->op;
    if (--parts->n_loading || write_gave_up(write))
        return;
    const struct ch_table *table = write->graph ? &write->graph->tables[0] : NULL;
    if (table == NULL || op->error.code || ch_table_check_writable(table, &op->error) ||
        check_replica(&parts->head, table->replicated ? parts->replica : NULL, &op->error) ||
        check_version(&parts->head, table, &op->error) || take_schemas(write, table)) {
        op_end(op, op->error.code);
    } else {
        name_target(&write->write.target, table);
        op_next(op);
    }
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct coord_write *write = arg;
    if (code == CHXA_E_TARGET_NOT_FOUND && error->grant)
        error_set(&write->op.error, CHXA_E_TARGET_UNSUPPORTED, "%s", error_message(error));
    else if (code == CHXA_E_TARGET_NOT_FOUND)
        error_set(&write->op.error, CHXA_E_TARGET_UNSUPPORTED,
                  "%s.%s does not exist here, so it cannot keep a copy",
                  write->parts->head.database, write->parts->head.table);
    else if (code)
        error_move(&write->op.error, error);
    else
        write->graph = view_graph_alone(table);
    loaded(write);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct coord_write *write = arg;
    write->parts->replica = replica;
    if (code && code != CHXA_E_BLOCKED && write->op.error.code == 0)
        error_move(&write->op.error, error);
    loaded(write);
}

void write_parts_table(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct part_stream_head *head = &write->parts->head;
    struct coord *coord = op->coord;
    write->parts->n_loading = 2;
    table_cache_load(coord->tables, &coord->caps, TABLE_ANEW, head->database, head->table, NULL,
                     table_loaded, write);
    replica_load(coord->client, &coord->caps, head->database, head->table, replica_loaded, write);
}

/* ---- unpack ---- */

static void discard_work(struct op *op)
{
    part_unpack_discard(((struct coord_write *)op)->parts->unpack);
}

static void discarded(struct op *op)
{
    if (!write_gave_up((struct coord_write *)op))
        op_end(op, op->error.code);
}

/* Ends the write with its abort, or else with op->error. */
static void discard(struct op *op)
{
    op_blocking(op, discard_work, discarded);
}

static op_step_run pump;

static void unpack_work(struct op *op)
{
    struct write_parts *parts = ((struct coord_write *)op)->parts;
    op->work_code = part_unpack_put(parts->unpack, buf_str(&parts->staging), parts->staging.len,
                                    &op->work_error);
}

static void unpacked(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct write_parts *parts = write->parts;
    buf_consume(&parts->staging, parts->staging.len);
    if (op->work_code) {
        error_move(&op->error, &op->work_error);
        discard(op);
    } else if (!write->body_ended || parts->filling.len || write->abort.code) {
        pump(op);
    } else if (part_unpack_end(parts->unpack, &op->error)) {
        discard(op);
    } else {
        op_next(op);
    }
}

static void pump(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct write_parts *parts = write->parts;
    if (write->abort.code) {
        discard(op);
        return;
    }
    if (write->body_ended || parts->filling.len >= WORTH_BYTES) {
        struct buf filled = parts->filling;
        parts->filling = parts->staging;
        parts->staging = filled;
        op_blocking(op, unpack_work, unpacked);
    } else {
        parts->resume = pump;
    }
    want(write, true);
}

static uint64_t new_number(void *coord)
{
    return coord_number(coord);
}

void write_parts_unpack(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct write_parts *parts = write->parts;
    const struct part_destination destination = {
        .xid = op->xid,
        .entry = &write->write,
        .old_syntax = write->graph->tables[0].old_syntax,
        .starts_writing = op->coord->config->fsync,
        .number = new_number,
        .arg = op->coord,
    };
    hash_of(parts->filling.data, parts->head_bytes, write->write.query_hash);
    parts->unpack =
        part_unpack_new(&parts->head, parts->filling.data, parts->head_bytes, &destination);
    buf_consume(&parts->filling, parts->head_bytes);
    pump(op);
    op_sent(op);
}

/* ---- record ---- */

static void record_work(struct op *op)
{
    const struct write_parts *parts = ((struct coord_write *)op)->parts;
    op->work_code = staged_writes_add(op->txn->home, op->xid, parts->entries, parts->head.n_schemas,
                                      &op->work_error);
}

/* Adds the further entries to the record and ends the write, or discards its parts after an error.
 * The write's own entry is added when it has ended, like that of any write. */
static void recorded(struct op *op)
{
    struct write_parts *parts = ((struct coord_write *)op)->parts;
    if (op->work_code == CHXA_E_ROLLBACK_ONLY && op->txn->lost == NULL)
        op->txn->lost = mem_strdup(error_message(&op->work_error));
    if (op->work_code) {
        error_move(&op->error, &op->work_error);
        discard(op);
        return;
    }
    for (size_t i = 1; i < parts->head.n_schemas; i++)
        txn_add_write(op->txn, &parts->entries[i]);
    op_end(op, 0);
}

void write_parts_record(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct write_parts *parts = write->parts;
    struct chxa_write *own = &write->write;
    if (check_room(op->txn, own->n_parts, &op->error)) { /* other streams may have ended */
        discard(op);
        return;
    }
    parts->entries = mem_array(parts->head.n_schemas, sizeof *parts->entries);
    for (size_t i = 0; i < parts->head.n_schemas; i++) {
        struct chxa_write *entry = i ? &parts->entries[i] : own;
        if (i) {
            name_target(&entry->target, &write->graph->tables[0]);
            memcpy(entry->query_hash, own->query_hash, sizeof entry->query_hash);
            memcpy(entry->body_hash, own->body_hash, sizeof entry->body_hash);
        }
        entry->target.schema = mem_strdup(parts->head.schemas[i]);
        entry->write_id = mem_strdup(write->write_id);
        entry->view = mem_strdup(parts->head.view);
        entry->quorum = parts->head.quorum;
        entry->seq = ++op->txn->last_seq;
        entry->time_ms = clock_wall_ms();
    }
    parts->entries[0] = *own;
    op_blocking(op, record_work, recorded);
    op_sent(op);
}

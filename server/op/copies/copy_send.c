/* SPDX-License-Identifier: Apache-2.0
 *
 * See copy_send.h. After a crash, recovery finds at most a copy with some of the tables.
 *
 * A worker reads the next piece while the upload sends the last one, so a stream holds two buffers.
 */
#include "op/copies/copy_send.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "staging/stream/part_stream.h"
#include "tables/replica.h"

#include <stdlib.h>
#include <string.h>

#define PIECE_BYTES ((size_t)256 * 1024)

/* The parts of one table, on their way. */
struct transfer {
    struct part_stream_head head;
    struct part_source *sources;
    unsigned n_loading; /* questions to ClickHouse */
    struct part_pack *pack;
    struct ch_request *upload;
    size_t piece_len;
    enum { PIECE_NONE, PIECE_READING, PIECE_READ, PIECE_LAST_SENT } piece;
    bool wanted; /* the upload takes a piece now */
};

struct copy_send {
    struct op op;
    char *node, *xid;
    copy_sent_cb *done;
    void *arg;
    const struct chxa_target **targets;
    size_t n_targets, at;
    struct transfer transfer;
    char *piece;
    struct error failure; /* the first */
};

static op_step_run copy_send_table, copy_send_stream;

static const struct op_step copy_send_steps[] = {
    /* per table: load it and its replica, for the stream's head */
    {"table", copy_send_table, STEP_READS, FOR_COPIES},
    /* per table: send the parts; back to table */
    {"stream", copy_send_stream, STEP_SENDS, FOR_COPIES},
};

OP_KIND(copy_send);

/* ---- what is sent ---- */

static bool is_sent(const struct chxa_write *entry, const struct chxa_target *target)
{
    return !entry->dropped && entry->n_parts && target_equal(&entry->target, target);
}

/* Returns those of txn_targets that have parts to send. The caller frees the array. */
static const struct chxa_target **sent_targets(const struct txn *txn, size_t *ret_n)
{
    const struct chxa_record *record = &txn->record;
    size_t n;
    const struct chxa_target **targets = txn_targets(txn, &n);
    *ret_n = 0;
    for (size_t i = 0; i < n; i++) {
        size_t at = 0;
        while (at < record->n_writes && !is_sent(&record->writes[at], targets[i]))
            at++;
        if (at < record->n_writes)
            targets[(*ret_n)++] = targets[i];
    }
    return targets;
}

static char *write_id_of(const struct txn *txn, size_t target)
{
    char *prefix = chxa_share_prefix(txn->record.token);
    char *id = mem_printf("%sparts.%zu", prefix, target + 1);
    free(prefix);
    return id;
}

json_t *copy_send_ids(const struct txn *txn)
{
    json_t *ids = mem_made(json_array());
    size_t n;
    free(sent_targets(txn, &n));
    for (size_t i = 0; i < n; i++) {
        char *id = write_id_of(txn, i);
        json_array_append_new(ids, json_string(id));
        free(id);
    }
    return ids;
}

/* Adds the schema to the head, unless it is NULL or there already. */
static void add_schema(struct part_stream_head *head, const char *schema)
{
    size_t at = 0;
    while (schema && at < head->n_schemas && strcmp(head->schemas[at], schema) != 0)
        at++;
    if (schema == NULL || at < head->n_schemas)
        return;
    head->schemas = mem_grow(head->schemas, head->n_schemas, sizeof *head->schemas);
    head->schemas[head->n_schemas++] = mem_strdup(schema);
}

/* Fills the transfer's head and sources with the record's parts for one table. The schemas are
 * those of txn_check_schema, so that both nodes refuse the same ALTERs. */
static void gather(struct transfer *transfer, const struct chxa_record *record,
                   const struct chxa_target *target)
{
    struct part_stream_head *head = &transfer->head;
    bool by_client = false;
    head->database = mem_strdup(target->database);
    head->table = mem_strdup(target->table);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (!target_equal(&entry->target, target))
            continue;
        add_schema(head, entry->target.schema);
        add_schema(head, entry->merged_schema);
        if (entry->dropped)
            continue;
        by_client = by_client || entry->view == NULL;
        mem_replace(&head->view, by_client ? NULL : entry->view);
        if (entry->quorum > head->quorum)
            head->quorum = entry->quorum;
        for (size_t j = 0; j < entry->n_parts; j++) {
            const struct chxa_part *part = &entry->parts[j];
            transfer->sources =
                mem_grow(transfer->sources, (size_t)head->n_parts, sizeof *transfer->sources);
            transfer->sources[head->n_parts++] =
                (struct part_source){entry->target.roots[part->disk], part};
            head->rows += part->rows;
            head->bytes += part->bytes;
        }
    }
}

static void transfer_clear(struct transfer *transfer)
{
    part_pack_free(transfer->pack);
    part_stream_head_clear(&transfer->head);
    free(transfer->sources);
    *transfer = (struct transfer){0};
}

/* ---- start and stop ---- */

struct copy_send *copy_send(struct txn *txn, const char *node, const char *xid, copy_sent_cb *done,
                            void *arg)
{
    struct copy_send *send = mem_alloc(sizeof *send);
    send->node = mem_strdup(node);
    send->xid = mem_strdup(xid);
    send->done = done;
    send->arg = arg;
    send->targets = sent_targets(txn, &send->n_targets);
    for (size_t i = 0; i < txn->record.n_writes; i++)
        if (txn->record.writes[i].overwrite && !txn->record.writes[i].dropped)
            error_set(&send->failure, CHXA_E_TARGET_UNSUPPORTED,
                      "an overwrite cannot be copied to another node");
    op_start(&send->op, &copy_send_kind, txn->coord, txn, NULL);
    return send;
}

/* Keeps the first failure. The callbacks of what is running then end the step. */
static void stop(struct copy_send *send, struct error *why)
{
    if (send->failure.code == 0)
        error_move(&send->failure, why);
    error_clear(why);
    if (send->transfer.upload)
        ch_request_cancel(send->transfer.upload);
}

void copy_send_cancel(struct copy_send *send)
{
    stop(send, &(struct error){.code = CHXA_E_CANCELLED});
}

/* Returns true, and ends the operation, if it has failed. */
[[nodiscard]] static bool failure_ends_step(struct copy_send *send)
{
    int code = send->failure.code;
    if (code)
        op_next_or_end(&send->op, code, &send->failure);
    return code != 0;
}

/* ---- table ---- */

static void loaded(struct copy_send *send)
{
    if (--send->transfer.n_loading == 0)
        op_next(&send->op);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct copy_send *send = arg;
    if (code == CHXA_E_TARGET_NOT_FOUND)
        error_set(error, CHXA_E_SCHEMA_CHANGED, "%s", error_message(error));
    else if (code == 0 && table->metadata_version == TABLE_VERSION_UNREAD)
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s.%s is read-only: try again",
                  table->database, table->table);
    else if (code == 0 && !txn_check_schema(send->op.txn, send->targets[send->at], table, error))
        send->transfer.head.metadata_version = table->metadata_version;
    if (error->code)
        stop(send, error);
    loaded(send);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct copy_send *send = arg;
    struct part_stream_head *head = &send->transfer.head;
    if (code == 0) {
        head->zookeeper = mem_strdup(replica->zookeeper);
        head->path = mem_strdup(replica->path);
        head->own_path = mem_strdup(replica->own_path);
    } else if (code != CHXA_E_BLOCKED) { /* else the table's own error may say more */
        stop(send, error);
    }
    replica_free(replica);
    loaded(send);
}

static void copy_send_table(struct op *op)
{
    struct copy_send *send = (struct copy_send *)op;
    struct coord *coord = op->coord;
    if (failure_ends_step(send))
        return;
    if (send->at == send->n_targets) {
        op_end(op, 0);
        return;
    }
    const struct chxa_target *target = send->targets[send->at];
    gather(&send->transfer, &op->txn->record, target);
    send->transfer.n_loading = 2;
    table_cache_load(coord->tables, &coord->caps, TABLE_KNOWN, target->database, target->table,
                     target->schema, table_loaded, send);
    replica_load(coord->client, &coord->caps, target->database, target->table, replica_loaded,
                 send);
}

/* ---- stream ---- */

static void pump(struct copy_send *send);

static void read_work(struct op *op)
{
    struct copy_send *send = (struct copy_send *)op;
    op->work_code = part_pack_read(send->transfer.pack, send->piece, PIECE_BYTES,
                                   &send->transfer.piece_len, &op->work_error);
}

static void piece_read(struct op *op)
{
    struct copy_send *send = (struct copy_send *)op;
    send->transfer.piece = PIECE_READ;
    if (op->work_code)
        stop(send, &op->work_error);
    pump(send);
}

static void send_piece(struct copy_send *send)
{
    struct transfer *transfer = &send->transfer;
    transfer->wanted = ch_upload_write(transfer->upload, send->piece, transfer->piece_len);
    transfer->piece = transfer->piece_len < PIECE_BYTES ? PIECE_LAST_SENT : PIECE_NONE;
    if (transfer->piece == PIECE_LAST_SENT)
        ch_upload_end(transfer->upload);
}

/* Ends the step once the upload and the worker have both ended. */
static void pump(struct copy_send *send)
{
    struct transfer *transfer = &send->transfer;
    if (transfer->upload && send->failure.code == 0) {
        if (transfer->piece == PIECE_READ && transfer->wanted)
            send_piece(send);
        if (transfer->piece == PIECE_NONE) {
            transfer->piece = PIECE_READING;
            op_blocking(&send->op, read_work, piece_read);
        }
    } else if (transfer->upload == NULL && transfer->piece != PIECE_READING &&
               !failure_ends_step(send)) {
        transfer_clear(transfer);
        send->at++;
        op_goto(&send->op, copy_send_table);
    }
}

static void drained(void *arg)
{
    struct copy_send *send = arg;
    send->transfer.wanted = true;
    pump(send);
}

/* Returns MEMBER_UNAVAILABLE in place of a code that would tell the client something about its own
 * transaction, body or ClickHouse. Such a code only means that this copy is of no use. */
static int code_for_client(int code)
{
    switch (code) {
    case CHXA_E_INVALID_REQUEST:
    case CHXA_E_BODY_TRUNCATED:
    case CHXA_E_REQUEST_TIMEOUT:
    case CHXA_E_ROUTE_NOT_FOUND:
    case CHXA_E_TXN_NOT_FOUND:
    case CHXA_E_NOT_OWNER:
    case CHXA_E_WRONG_STATE:
    case CHXA_E_WRITE_ID_REUSED:
    case CHXA_E_ROLLBACK_ONLY:
    case CHXA_E_CLICKHOUSE_UNAVAILABLE:
    case CHXA_E_CLICKHOUSE_UNKNOWN:
        return CHXA_E_MEMBER_UNAVAILABLE;
    default:
        return code;
    }
}

static void answered(void *arg, const struct peer_answer *answer)
{
    struct copy_send *send = arg;
    struct transfer *transfer = &send->transfer;
    struct error error = {0};
    transfer->upload = NULL;
    if (answer->code)
        error_set(&error, code_for_client(answer->code), "%s", error_message(answer->error));
    else if (transfer->piece != PIECE_LAST_SENT ||
             (uint64_t)member_number(answer->body, "parts") != transfer->head.n_parts ||
             (uint64_t)member_number(answer->body, "bytes") != transfer->head.bytes)
        error_set(&error, CHXA_E_MEMBER_UNAVAILABLE, "node %s did not confirm the parts",
                  send->node);
    if (error.code)
        stop(send, &error);
    pump(send);
}

static void copy_send_stream(struct op *op)
{
    struct copy_send *send = (struct copy_send *)op;
    struct transfer *transfer = &send->transfer;
    if (failure_ends_step(send))
        return;
    if (transfer->head.path == NULL) {
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "%s.%s is not a replicated table, so no other node can keep its rows",
                transfer->head.database, transfer->head.table);
        return;
    }
    char *path = mem_printf("/v1/branches/%s/parts", send->xid);
    char *write_id = write_id_of(op->txn, send->at);
    const struct peer_request request = {
        .node = send->node,
        .method = "PUT",
        .path = path,
        .params = &(struct ch_param){"write_id", write_id},
        .n_params = 1,
        .timeout_ms = op->coord->config->session_timeout_ms, /* without progress */
    };
    if (send->piece == NULL)
        send->piece = mem_realloc(NULL, PIECE_BYTES);
    transfer->pack = part_pack_new(&transfer->head, op->xid, transfer->sources);
    transfer->upload = peers_upload(op->coord->peers, &request, drained, answered, send);
    transfer->wanted = ch_upload_takes(transfer->upload);
    op_sent(op);
    pump(send);
    free(write_id);
    free(path);
}

/* ---- the end ---- */

static void copy_send_finished(struct op *op, int code)
{
    struct copy_send *send = (struct copy_send *)op;
    send->done(send->arg, code, &op->error);
}

static void copy_send_release(struct op *op)
{
    struct copy_send *send = (struct copy_send *)op;
    transfer_clear(&send->transfer);
    error_clear(&send->failure);
    free(send->piece);
    free(send->targets);
    free(send->node);
    free(send->xid);
    free(send);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See share.h. After a crash, recovery finds at most a branch, and a share that no write names.
 *
 * A share reads the outbox only while the member takes rows, so it holds two buffers at most.
 */
#include "op/shards/share.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "op/shards/share_access.h"
#include "op/shards/share_member.h"
#include "op/shards/slot.h"
#include "op/txn/upward.h"
#include "proto/member.h"
#include "scratch/outbox.h"
#include "sql/setting.h"
#include "sql/sql.h"
#include "tables/hosts/replica_hosts.h"
#include "views/readers/view_readers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* One try at one member. */
struct attempt {
    char *node, *write_id;
    struct coord_write *write; /* at this node, or */
    struct ch_request *upload; /* at another */
    struct ch_request *download;
    size_t at;           /* the part that is being read */
    uint64_t part_bytes; /* of that part, so far */
    uint64_t rows_read;  /* of the parts before, as ClickHouse says */
    bool wanted;         /* the member takes rows now */
    bool ended;          /* it has got them all */
    size_t n_allowed;    /* of the tables that it overwrites: the caller may */
    json_t *answer;
    struct error failure; /* the first */
};

struct share {
    struct op op;
    const struct share_origin *origin;
    const struct share_rows *rows;
    const struct cluster_replica *replica;
    share_cb *done;
    void *arg;
    struct attempt attempt;
    struct slot slot;
    json_t *failed; /* the nodes of earlier attempts, as keys; or NULL */
    bool cancelled, spoiled, needs_all;
    bool passed_read_only, takes_read_only; /* such a replica is the last choice */
};

static op_step_run share_choose, share_grant, share_branch, share_turn, share_send;

static const struct op_step share_steps[] = {
    /* find the member */
    {"choose", share_choose, STEP_LEADS, FOR_SHARDS},
    /* check that the caller may insert into the member's table */
    {"grant", share_grant, STEP_LEADS, FOR_SHARDS},
    /* another node: begin its branch */
    {"branch", share_branch, STEP_READS, FOR_SHARDS},
    /* wait while too many shares are under way */
    {"turn", share_turn, STEP_LEADS, FOR_SHARDS},
    /* stream the rows from the outbox into a write at the member */
    {"send", share_send, STEP_SENDS, FOR_SHARDS},
};

OP_KIND(share);

struct share *share_start(const struct share_origin *origin, const struct share_rows *rows,
                          const struct cluster_replica *replica, share_cb *done, void *arg)
{
    struct share *share = mem_alloc(sizeof *share);
    share->origin = origin;
    share->rows = rows;
    share->replica = replica;
    share->done = done;
    share->arg = arg;
    op_start(&share->op, &share_kind, origin->txn->coord, origin->txn, NULL);
    return share;
}

static void attempt_clear(struct attempt *attempt)
{
    free(attempt->node);
    free(attempt->write_id);
    json_decref(attempt->answer);
    error_clear(&attempt->failure);
    *attempt = (struct attempt){0};
}

/* Ends the transfer early. Its callbacks then end the step. */
static void attempt_stop(struct attempt *attempt, struct error *why)
{
    if (attempt->failure.code == 0)
        error_move(&attempt->failure, why);
    if (attempt->download)
        ch_request_cancel(attempt->download);
    if (attempt->upload)
        ch_request_cancel(attempt->upload);
    if (attempt->write)
        write_cancel(attempt->write, CHXA_E_CANCELLED,
                     "the write that sends this share has failed");
}

void share_cancel(struct share *share)
{
    share->cancelled = true;
    attempt_stop(&share->attempt, &(struct error){.code = CHXA_E_CANCELLED});
    op_wake(&share->op);
}

/* Returns true, and ends the step, if the share was cancelled. */
[[nodiscard]] static bool cancel_ends_step(struct share *share)
{
    if (share->cancelled)
        op_fail(&share->op, CHXA_E_CANCELLED, "%s", chxa_error_text(CHXA_E_CANCELLED));
    return share->cancelled;
}

static bool is_own(const struct share *share)
{
    return strcmp(share->attempt.node, share->op.coord->config->node) == 0;
}

/* True if the fault is that of one server, so that another replica may take the rows. */
static bool is_members_fault(const struct error *error)
{
    return error->code == CHXA_E_MEMBER_UNAVAILABLE ||
           error->code == CHXA_E_CLICKHOUSE_UNAVAILABLE || error->code == CHXA_E_TARGET_NOT_FOUND ||
           (error->code == CHXA_E_CLICKHOUSE_REJECTED &&
            strstr(error_message(error), "(TABLE_IS_READ_ONLY)"));
}

static void try_other_member(struct share *share)
{
    if (share->failed == NULL)
        share->failed = mem_made(json_object());
    json_object_set_new(share->failed, share->attempt.node, json_true());
    op_retry(&share->op, share_choose, 0);
}

static void choose_again(struct share *share)
{
    json_decref(share->failed);
    share->failed = NULL;
    op_retry(&share->op, share_choose, 0);
}

/* Ends the step, or tries another replica. */
static void attempt_failed(struct share *share, struct error *error)
{
    struct op *op = &share->op;
    int code = error->code;
    bool blames_member = is_members_fault(error);
    error_move(&op->error, error);
    slot_leave(&share->slot);
    if (!blames_member || share->replica || share->spoiled)
        op_end(op, code);
    else
        try_other_member(share);
}

/* ---- choose, grant, branch, turn ---- */

static void share_choose(struct op *op)
{
    struct share *share = (struct share *)op;
    const struct share_rows *rows = share->rows;
    struct error error = {0};
    if (cancel_ends_step(share))
        return;
    if (share->origin->as_share.hop == COORD_HOPS_MAX) {
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "the rows have passed %u Distributed tables already: look for a loop of views",
                COORD_HOPS_MAX);
        return;
    }
    attempt_clear(&share->attempt);
    char **node = &share->attempt.node;
    int code = share->replica ? member_at_replica(op->coord, share->replica, node, &error)
                              : member_choose(op->txn, rows->table->route, rows->shard,
                                              share->failed, node, &error);
    if (code && share->passed_read_only && !share->takes_read_only) {
        share->takes_read_only = true;
        choose_again(share);
    } else if (code && share->failed && op->error.code) { /* the last attempt's error says more */
        op_end(op, op->error.code);
    } else {
        op_next_or_end(op, code, &error);
    }
    error_clear(&error);
}

static void member_asked(void *arg, int code, struct error *error)
{
    struct share *share = arg;
    if (code)
        attempt_failed(share, error);
    else
        op_next(&share->op);
}

/* Checks that the caller may insert into the member's table, or delete from it. As in ClickHouse,
 * nobody needs a grant on the target of a view. */
static void share_grant(struct op *op)
{
    struct share *share = (struct share *)op;
    const struct cluster_route *route = share->rows->table->route;
    if (share->origin->only_removes
            ? share_access_delete(op->coord, share->origin->caller, route->database, route->table,
                                  share->attempt.node, member_asked, share)
            : share->rows->view ||
                  share_access(op->coord, share->origin->caller, share->rows->table,
                               share->attempt.node, member_asked, share))
        op_next(op);
}

static void share_branch(struct op *op)
{
    struct share *share = (struct share *)op;
    if (cancel_ends_step(share))
        return;
    if (is_own(share) || branch_begin(op->txn, share->attempt.node, member_asked, share))
        op_next(op);
}

static void share_turn(struct op *op)
{
    struct share *share = (struct share *)op;
    if (!cancel_ends_step(share) &&
        !slot_wait_ends_step(&share->slot, op, SLOT_SHARE, share->origin->as_share.hop))
        op_next(op);
}

/* ---- send ---- */

/* Refuses a share that would not reach a server to which a direct INSERT sends its rows. */
static int check_hosts(const struct share *share, struct error *error)
{
    const char *table = NULL;
    const json_t *hosts = NULL;
    json_object_foreach (json_object_get(share->attempt.answer, "hosts"), table, hosts) {
        const char *address = replica_hosts_lack(hosts, share->rows->shard, 1);
        if (address)
            return error_set_caused(
                error, CHXA_E_TARGET_UNSUPPORTED, CAUSE_REPLICAS_LACKING,
                "the shard lists %s without internal_replication, but ZooKeeper shows no replica "
                "of %s there: give the table the same path on all of the shard's servers. If it "
                "has that, set internal_replication",
                address, table);
    }
    return 0;
}

static void share_staged(struct share *share)
{
    struct op *op = &share->op;
    const struct share_rows *rows = share->rows;
    const struct cluster_route *route = rows->table->route;
    bool replicated = member_true(share->attempt.answer, "replicated");
    slot_leave(&share->slot);
    error_clear(&op->error);
    int code = share->replica ? 0
                              : cluster_shard_needs_all(route, rows->shard, replicated,
                                                        &share->needs_all, &op->error);
    if (code || check_hosts(share, &op->error)) {
        op_end(op, op->error.code);
    } else if (member_true(share->attempt.answer, "read_only") && !share->takes_read_only &&
               !share->replica && !share->needs_all && rows->shard->n_replicas > 1) {
        share->passed_read_only = true; /* its prepare would fail */
        try_other_member(share);
    } else if (share->replica || share->needs_all ||
               member_keep(op->txn, route, rows->shard, share->attempt.node)) {
        op_next(op);
    } else { /* a concurrent write has made another replica the member */
        choose_again(share);
    }
}

static void check_overwritten(struct share *share);

static void right_known(void *arg, int code, struct error *error)
{
    struct share *share = arg;
    if (code) {
        attempt_failed(share, error);
        return;
    }
    share->attempt.n_allowed++;
    check_overwritten(share);
}

/* Checks each table that loses rows at the member: the caller may delete its rows, and no
 * server of the shard keeps the old ones. Only the member knows these tables, so this comes after
 * the send. That is safe, because the share does not count until the write names it. */
static void check_overwritten(struct share *share)
{
    struct op *op = &share->op;
    struct attempt *attempt = &share->attempt;
    const struct cluster_shard *shard = share->rows->shard;
    const json_t *tables = json_object_get(attempt->answer, "overwritten");
    bool gets_all = shard->n_replicas == 1 || (shard->replication == CLUSTER_NOT_INTERNAL &&
                                               !member_true(attempt->answer, "replicated"));
    const char *hash = share->origin->deletion.hash;
    if (json_array_size(tables) == 0 ||
        (hash && strcmp(hash, member_text(attempt->answer, "condition")) != 0)) {
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED, "node %s did not confirm the %s", attempt->node,
                hash ? "DELETE" : "overwrite");
        return;
    }
    for (; attempt->n_allowed < json_array_size(tables); attempt->n_allowed++) {
        const json_t *table = json_array_get(tables, attempt->n_allowed);
        if (!gets_all && !json_is_true(json_array_get(table, 2))) {
            op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                    "%s.%s is not replicated, and only one of the shard's %zu servers gets the "
                    "rows, so the others would keep their old ones",
                    member_at(table, 0), member_at(table, 1), shard->n_replicas);
            return;
        }
        if (!share_access_delete(op->coord, share->origin->caller, member_at(table, 0),
                                 member_at(table, 1), attempt->node, right_known, share))
            return;
    }
    share_staged(share);
}

/* Ends the step once both ends of the transfer have ended. */
static void send_settle(struct share *share)
{
    struct attempt *attempt = &share->attempt;
    if (attempt->write || attempt->upload || attempt->download)
        return;
    if (attempt->failure.code)
        attempt_failed(share, &attempt->failure);
    else if (share_overwrite(share->origin, share->rows) ||
             share_condition(share->origin, share->rows))
        check_overwritten(share);
    else
        share_staged(share);
}

static bool rows_came(void *arg, const void *data, size_t len)
{
    struct attempt *attempt = &((struct share *)arg)->attempt;
    attempt->part_bytes += len;
    if (attempt->failure.code)
        return false;
    if (attempt->write)
        coord_write_data(attempt->write, data, len); /* may call member_wants */
    else
        attempt->wanted = ch_upload_write(attempt->upload, data, len);
    return attempt->wanted;
}

static void read_on(struct share *share);

/* Counts the rows of a part that was read, and fails if rows are missing. A row policy or a limit
 * of the node's account can shorten a SELECT without an error. */
static int count_part(struct share *share, const struct ch_answer *answer, struct error *error)
{
    struct attempt *attempt = &share->attempt;
    const struct share_rows *rows = share->rows;
    uint64_t n = 0;
    bool is_told = ch_answer_count(answer, "result_rows", &n);
    attempt->rows_read += n;
    bool is_last = attempt->at + 1 == rows->n_parts;
    if (attempt->part_bytes == 0 && n) /* ClickHouse could not buffer its answer */
        return error_set(error, CHXA_E_BUSY,
                         "ClickHouse sent none of %llu rows: try again, and check that its "
                         "tmp_path has room",
                         (unsigned long long)n);
    if (attempt->part_bytes && !(is_told && is_last && attempt->rows_read != rows->rows))
        return 0;
    if (!is_told)
        return scratch_tampered(rows->outbox, "removed parts of", error);
    return error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
                     "chxad's account sees only some of the %llu rows in the scratch table %s.%s: "
                     "exempt it from row policies and limits on that database",
                     (unsigned long long)rows->rows, rows->outbox->database, rows->outbox->name);
}

static int check_part(struct share *share, const struct ch_answer *answer, struct error *error)
{
    const struct scratch *outbox = share->rows->outbox;
    const char *text = error_message(answer->error);
    if (answer->code == 0)
        return count_part(share, answer, error);
    if (ch_is_overloaded(answer->ch_code, text))
        return error_set(error, CHXA_E_BUSY, "ClickHouse is overloaded: try again. %s", text);
    bool refused =
        answer->code == CHXA_E_CLICKHOUSE_REJECTED && !scratch_is_missing(outbox, answer);
    return error_set(error, refused ? CHXA_E_CLICKHOUSE_REJECTED : CHXA_E_CLICKHOUSE_UNAVAILABLE,
                     "cannot read the rows from the scratch table %s.%s: %s", outbox->database,
                     outbox->name, text);
}

static void end_rows(struct attempt *attempt)
{
    attempt->ended = true;
    if (attempt->write)
        coord_write_end(attempt->write);
    else
        ch_upload_end(attempt->upload);
}

static void part_read(void *arg, const struct ch_answer *answer)
{
    struct share *share = arg;
    struct attempt *attempt = &share->attempt;
    struct error error = {0};
    attempt->download = NULL;
    if (attempt->failure.code == 0 && check_part(share, answer, &error)) {
        share->spoiled = true;
        attempt_stop(attempt, &error);
    }
    if (attempt->failure.code)
        send_settle(share);
    else if (++attempt->at < share->rows->n_parts)
        read_on(share);
    else
        end_rows(attempt);
}

static void read_on(struct share *share)
{
    struct attempt *attempt = &share->attempt;
    const struct share_rows *rows = share->rows;
    struct coord *coord = share->op.coord;
    if (!attempt->wanted || attempt->failure.code || attempt->ended)
        return;
    if (rows->n_parts == 0) {
        end_rows(attempt);
        return;
    }
    if (attempt->download) {
        ch_download_resume(attempt->download);
        return;
    }
    struct buf sql = {0};
    outbox_put_select(rows->table, &coord->caps, rows->outbox, rows->parts[attempt->at],
                      share->origin->has_settings, &sql);
    /* The SELECT names types, as the outbox's CREATE does. */
    size_t n = outbox_wraps(rows->table) ? coord->caps.create_params.n : 0;
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .params = coord->caps.create_params.items, .n_params = n};
    attempt->part_bytes = 0;
    attempt->download = ch_download(coord->client, &statement, rows_came, part_read, share);
    buf_clear(&sql);
}

static void member_wants(void *arg, bool want)
{
    struct share *share = arg;
    share->attempt.wanted = want;
    read_on(share);
}

static void upload_drained(void *arg)
{
    member_wants(arg, true);
}

/* Returns the code that the client gets for a member's error. Some codes would tell the client
 * something about its own transaction or body. */
static int code_for_client(int code)
{
    switch (code) {
    case CHXA_E_TXN_NOT_FOUND:
    case CHXA_E_NOT_OWNER:
        return CHXA_E_ROLLBACK_ONLY;
    case CHXA_E_BODY_TRUNCATED:
        return CHXA_E_MEMBER_UNAVAILABLE;
    default:
        return code;
    }
}

static void check_count(const struct share *share, const json_t *answer, struct error *error)
{
    uint64_t sent = share->rows->rows, least = (uint64_t)member_number(answer, "rows_least"),
             most = (uint64_t)member_number(answer, "rows_most");
    if (sent < least || sent > most)
        error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
                  "node %s has read %llu rows, but %llu were sent: look for a full disk, and for "
                  "limits in the profile of chxad's account",
                  share->attempt.node, (unsigned long long)(sent < least ? least : most),
                  (unsigned long long)sent);
}

static void member_answered(struct share *share, struct error *error, json_t *answer)
{
    struct attempt *attempt = &share->attempt;
    attempt->write = NULL;
    attempt->upload = NULL;
    bool is_whole =
        attempt->at == share->rows->n_parts && json_is_array(json_object_get(answer, "shares"));
    if (error->code == 0 && !is_whole)
        error_set(error, CHXA_E_MEMBER_UNAVAILABLE, "node %s did not confirm the rows",
                  attempt->node);
    if (error->code == 0)
        check_count(share, answer, error);
    if (error->code)
        attempt_stop(attempt, error);
    else
        attempt->answer = json_incref(answer);
    error_clear(error);
    send_settle(share);
}

static void written_here(void *arg, const struct coord_reply *reply)
{
    struct share *share = arg;
    struct error error = {0};
    if (reply->code)
        error_set_caused(&error, reply->code, reply->error->causes & CAUSES_OF_SHARES,
                         "node %s: %s", share->attempt.node, error_message(reply->error));
    member_answered(share, &error, reply->share);
}

static void written_there(void *arg, const struct peer_answer *answer)
{
    struct error error = {0};
    if (answer->code)
        error_set_caused(&error, code_for_client(answer->code),
                         answer->error->causes & CAUSES_OF_SHARES, "%s",
                         error_message(answer->error));
    member_answered(arg, &error, answer->body);
}

static const char *views_of(const struct coord_write_params *write)
{
    if (write->skip_views)
        return "skip";
    if (write->overwrite.value == NULL || write->overwrite.views == COORD_VIEWS_UNSAID)
        return NULL;
    return write->overwrite.views == COORD_VIEWS_OVERWRITE ? "overwrite" : "apply";
}

static const char *statement_of(const struct coord_write_params *write)
{
    if (write->overwrite.value == NULL || write->overwrite.by == COORD_BY_OPTION)
        return NULL;
    return write->overwrite.by == COORD_BY_DROP ? "drop" : "truncate";
}

static void write_there(struct share *share, const struct coord_write_params *write)
{
    char hop[16], types[24], copies[24], condition[24];
    snprintf(condition, sizeof condition, "%zu", write->condition ? strlen(write->condition) : 0);
    snprintf(hop, sizeof hop, "%u", write->share.hop);
    snprintf(types, sizeof types, "%llu", (unsigned long long)write->share.types);
    snprintf(copies, sizeof copies, "%zu", write->share.n_replicas);
    const struct ch_param own[] = {
        {"query", write->query},
        {"write_id", write->write_id},
        {"views", views_of(write)},
        {"overwrite", write->overwrite.value},
        {"share_hop", hop},
        {"share_copies", copies},
        {"share_types", types},
        {"share_view", write->share.view},
        {"share_user", write->share.user},
        {"share_secret", write->share.is_foreign ? NULL : "1"},
        {"share_definers", write->share.definers},
        {"share_writer", write->share.writer},
        {"share_condition", write->condition ? condition : NULL},
        {"share_zone", write->condition ? share->origin->deletion.zone : NULL},
        {"share_statement", statement_of(write)},
        {"share_batched", write->share.batched ? "1" : NULL},
        {"share_merges", write->share.may_merge ? "1" : NULL},
        /* A node of 0.9.0 ignores these, but would refuse a parameter that it does not know. */
        {"insert_deduplicate", write->share.wants_claims ? "1" : NULL},
        {INSERT_TOKEN, write->token},
    };
    struct ch_params params = {0};
    ch_params_add_all(&params, own, sizeof own / sizeof own[0]);
    ch_params_add_all(&params, write->settings, write->n_settings);
    struct coord *coord = share->op.coord;
    char *xid = branch_xid(share->op.txn, share->attempt.node);
    char *path = mem_printf("/v1/transactions/%s/writes", xid);
    const struct peer_request request = {
        .node = share->attempt.node,
        .method = "POST",
        .path = path,
        .params = params.items,
        .n_params = params.n,
        .timeout_ms = coord->config->clickhouse_timeout_ms,
    };
    share->attempt.upload =
        peers_upload(coord->peers, &request, upload_drained, written_there, share);
    free(path);
    free(xid);
    ch_params_clear(&params);
    struct ch_request *upload = share->attempt.upload;
    member_wants(share, write->condition
                            ? ch_upload_write(upload, write->condition, strlen(write->condition))
                            : ch_upload_takes(upload));
}

static char *new_write_id(struct coord *coord, const char *token)
{
    char *prefix = chxa_share_prefix(token);
    char *id = mem_printf("%s%llx.%llu", prefix, (unsigned long long)coord->random_id,
                          (unsigned long long)++coord->op_counter);
    free(prefix);
    return id;
}

/* Returns the writer of struct coord_share as it is behind a connection (malloc'd), or NULL. */
static char *writer_behind_connection(const char *writer)
{
    json_t *parsed = json_loads(writer, 0, NULL);
    json_object_set_new(parsed, "has_left", json_true());
    char *text = json_dumps(parsed, JSON_COMPACT);
    json_decref(parsed);
    return text;
}

static void share_send(struct op *op)
{
    struct share *share = (struct share *)op;
    const struct share_origin *origin = share->origin;
    if (cancel_ends_step(share))
        return;
    struct buf insert = {0};
    const struct cluster_route *route = share->rows->table->route;
    if (origin->only_removes) /* the Distributed table's columns need not fit */
        sql_put(&insert, "INSERT INTO %t FORMAT Native", route->database, route->table);
    else
        outbox_put_insert(share->rows->table, &insert);
    share->attempt.write_id = new_write_id(op->coord, op->txn->record.token);
    const char *prefers = ch_params_find(origin->settings, origin->n_settings, PREFERS_LOCAL);
    bool is_direct = member_is_local(op->coord, share->rows->shard, share->attempt.node) &&
                     !setting_is_off(prefers);
    bool is_foreign = is_direct ? origin->as_share.is_foreign : !share->rows->has_secret;
    const char *user = is_direct ? origin->as_share.user
                                 : member_user(op->coord, share->rows->shard, share->attempt.node);
    char *writer = is_direct ? mem_strdup(origin->as_share.writer)
                             : writer_behind_connection(origin->as_share.writer);
    bool wants_claims = origin->wants_claims && share->rows->view == NULL;
    const struct coord_write_params write = {
        .xid = op->xid,
        .token = wants_claims ? origin->token : NULL,
        .query = buf_str(&insert),
        .write_id = share->attempt.write_id,
        .skip_views = origin->skip_views,
        .overwrite = {share_overwrite(origin, share->rows), origin->overwrite.views,
                      origin->overwrite.by},
        .condition = share_condition(origin, share->rows),
        .settings = origin->settings,
        .n_settings = origin->n_settings,
        .share = {.hop = origin->as_share.hop + 1,
                  .n_replicas = cluster_shard_n_replicas(share->rows->shard),
                  .types = origin->only_removes ? 0 : outbox_types(share->rows->table),
                  .view = share->rows->view,
                  .user = is_foreign ? user : NULL,
                  .batched = origin->as_share.batched,
                  .may_merge = origin->as_share.may_merge || op->txn->record.batch,
                  .wants_claims = wants_claims,
                  .is_foreign = is_foreign,
                  .writer = writer,
                  .definers = share->rows->definers},
        .flow = member_wants,
    };
    if (is_own(share))
        share->attempt.write = coord_write_start(op->coord, &write, written_here, share);
    else
        write_there(share, &write);
    op_sent(op);
    free(writer);
    buf_clear(&insert);
}

/* ---- the end ---- */

static void share_finished(struct op *op, int code)
{
    struct share *share = (struct share *)op;
    const struct share_result result = {
        .share = share,
        .rows = share->rows,
        .code = code,
        .error = &op->error,
        .spoiled = share->spoiled,
        .node = share->attempt.node,
        .write_id = share->attempt.write_id,
        .answer = share->attempt.answer,
        .needs_all = share->needs_all,
    };
    slot_leave(&share->slot);
    share->done(share->arg, &result);
}

static void share_release(struct op *op)
{
    struct share *share = (struct share *)op;
    attempt_clear(&share->attempt);
    json_decref(share->failed);
    free(share);
}

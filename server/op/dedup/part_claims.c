/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_claims.h. Reading and taking are two operations. Each goes through the claims one by
 * one.
 *
 * A crash may leave a claim open. It counts like a committed one, and whoever replaces it closes
 * it.
 */
#include "op/dedup/part_claims.h"

#include "base/mem.h"
#include "op/commit/commit_note.h"
#include "op/dedup/dedup_step.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

struct claim {
    const char *key;
    char *xid;
    enum { CLAIM_NONE, CLAIM_FOUND, CLAIM_FORGED /* a user has begun this xid */ } state;
};

struct part_claims {
    struct coord *coord;
    struct claim *all;
    size_t n;
    char *xid;  /* of the transaction that has staged the parts */
    char *root; /* the xid of its root */
    char *meta; /* for each claim that it takes */
};

/* One run of either operation. */
struct cursor {
    struct op op;
    struct part_claims *claims;
    size_t at;
    json_t *found; /* the meta of the claim that was read last */
    part_claimed_cb *each;
    part_claims_cb *done;
    void *arg;
};

static op_step_run read_claim, read_claimant, choose_claim, close_old, forget_old, begin_claim,
    commit_claim;

static const struct op_step part_claims_read_steps[] = {
    /* for each part: read its claim */
    {"claim", read_claim, STEP_LEADS, FOR_DEDUP},
    /* if that names another transaction: read it, and report it unless it was rolled back */
    {"claimant", read_claimant, STEP_LEADS, FOR_DEDUP},
};

static const struct op_step part_claims_take_steps[] = {
    /* go to the next part whose claim is not forged, or end */
    {"next", choose_claim, STEP_LEADS, FOR_DEDUP},
    /* if it has an old claim: commit that, because a crash may have left it open */
    {"close", close_old, STEP_LEADS, FOR_DEDUP},
    /* … and remove it */
    {"forget", forget_old, STEP_LEADS, FOR_DEDUP},
    /* begin the new claim; fail with BUSY if another INSERT was faster */
    {"begin", begin_claim, STEP_LEADS, FOR_DEDUP},
    /* commit it */
    {"commit", commit_claim, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(part_claims_read);
OP_KIND(part_claims_take);

void part_claims_window_name(const struct coord *coord, const struct table_window *window,
                             const char *database, const char *table,
                             char ret_name[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    bool has_uuid = window->identity[strspn(window->identity, "0-")] != '\0';
    hash_text(hash, window->path);
    if (*window->path == '\0') {
        hash_text(hash, coord->config->node);
        hash_text(hash, window->identity);
        hash_text(hash, has_uuid ? "" : database);
        hash_text(hash, has_uuid ? "" : table);
    }
    hash_final(hash, ret_name);
}

/* Returns the meta of a claim, malloc'd. It has created_ms because an xid can be used again. */
static char *make_meta(const struct chxa_record *own, const char *root, const char *database,
                       const char *table)
{
    struct buf key = {0};
    sql_table(&key, database, table);
    json_t *meta =
        mem_made(json_pack("{s:s, s:I, s:s, s:s*}", "xid", own->xid, "created_ms",
                           (json_int_t)own->created_ms, "table", buf_str(&key), "root", root));
    char *text = mem_made(json_dumps(meta, JSON_COMPACT));
    json_decref(meta);
    buf_clear(&key);
    return text;
}

struct part_claims *part_claims_new(struct coord *coord, const struct chxa_record *own,
                                    const char *window_name, const struct chxa_target *target,
                                    json_t *keys)
{
    const char *root = own->parent ? own->parent : own->xid;
    struct part_claims *claims = mem_alloc(sizeof *claims);
    *claims = (struct part_claims){
        .coord = coord,
        .all = mem_array(json_object_size(keys) + 1, sizeof *claims->all),
        .xid = mem_strdup(own->xid),
        .root = mem_strdup(root),
        .meta = make_meta(own, root, target->database, target->table),
    };
    const char *key;
    json_t *unused;
    json_object_foreach (keys, key, unused) {
        char digest[HASH_HEX_BYTES + 1];
        struct hash *hash = hash_new();
        hash_text(hash, window_name);
        hash_text(hash, key);
        hash_final(hash, digest);
        claims->all[claims->n++] =
            (struct claim){key, mem_printf(CHXA_CLAIM_PREFIX "%s", digest), CLAIM_NONE};
    }
    return claims;
}

void part_claims_free(struct part_claims *claims)
{
    for (size_t i = 0; i < claims->n; i++)
        free(claims->all[i].xid);
    free(claims->all);
    free(claims->xid);
    free(claims->root);
    free(claims->meta);
    free(claims);
}

static struct claim *current(const struct cursor *cursor)
{
    return &cursor->claims->all[cursor->at];
}

/* ---- reading ---- */

void part_claims_read(struct part_claims *claims, part_claimed_cb *each, part_claims_cb *done,
                      void *arg)
{
    struct cursor *cursor = mem_alloc(sizeof *cursor);
    *cursor = (struct cursor){.op.xid = mem_strdup(claims->xid),
                              .claims = claims,
                              .each = each,
                              .done = done,
                              .arg = arg};
    op_start(&cursor->op, &part_claims_read_kind, claims->coord, NULL, NULL);
}

static void read_next(struct cursor *cursor)
{
    cursor->at++;
    op_goto(&cursor->op, read_claim);
}

/* True if the reply has no record. It has then gone on to the next part, or ended with the
 * error. */
[[nodiscard]] static bool missing_record_ends_step(struct cursor *cursor,
                                                   const struct coord_reply *reply)
{
    if (reply->code != CHXA_E_TXN_NOT_FOUND)
        return dedup_failure_ends_step(&cursor->op, reply->code, reply->error);
    read_next(cursor);
    return true;
}

static void claim_read(void *arg, const struct coord_reply *reply)
{
    struct cursor *cursor = arg;
    const struct part_claims *claims = cursor->claims;
    const struct chxa_record *record = reply->record;
    if (missing_record_ends_step(cursor, reply))
        return;
    current(cursor)->state = record->user ? CLAIM_FORGED : CLAIM_FOUND;
    json_decref(cursor->found);
    cursor->found = record->meta && !record->user ? json_loads(record->meta, 0, NULL) : NULL;
    const char *xid = member_text(cursor->found, "xid");
    bool has_our_root = strcmp(member_text(cursor->found, "root"), claims->root) == 0;
    if (chxa_xid_valid(xid) && strcmp(xid, claims->xid) != 0 && !has_our_root)
        op_next(&cursor->op);
    else
        read_next(cursor);
}

static void read_claim(struct op *op)
{
    struct cursor *cursor = (struct cursor *)op;
    if (cursor->at < cursor->claims->n)
        coord_get(op->coord, current(cursor)->xid, claim_read, cursor);
    else
        op_end(op, 0);
}

/* Returns the highest block number of the parts in this partition, or INT64_MAX if it is
 * unknown. */
static uint64_t last_block(const json_t *parts, const char *partition)
{
    json_int_t last = -1;
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i), *block = json_array_get(part, 2);
        json_int_t own = json_is_integer(block) ? json_integer_value(block) : INT64_MAX;
        if (strcmp(member_at(part, 0), partition) == 0 && own > last)
            last = own;
    }
    return last < 0 ? INT64_MAX : (uint64_t)last;
}

/* Reports the current part to the caller, with the block number that its commit has noted. */
static void report_committed(const struct cursor *cursor, const struct chxa_record *record)
{
    const char *key = current(cursor)->key;
    json_t *meta = record->meta ? json_loads(record->meta, 0, NULL) : NULL;
    const json_t *noted = json_object_get(json_object_get(meta, COMMIT_NOTE_KEY),
                                          member_text(cursor->found, "table"));
    const struct part_claimed claimed = {
        .is_ours = strcmp(record->owner, cursor->op.coord->config->node) == 0,
        .block = last_block(json_object_get(noted, "parts"), strchr(key, ' ') + 1),
        .since_s = (uint64_t)record->created_ms / 1000,
        .until_s = (uint64_t)record->changed_ms / 1000};
    cursor->each(cursor->arg, key, &claimed);
    json_decref(meta);
}

static void claimant_read(void *arg, const struct coord_reply *reply)
{
    struct cursor *cursor = arg;
    const struct chxa_record *record = reply->record;
    if (missing_record_ends_step(cursor, reply))
        return;
    bool counts = record->created_ms == member_number(cursor->found, "created_ms") &&
                  record->state != CHXA_ABORTING && record->state != CHXA_ABORTED &&
                  record->heuristic != CHXA_HEURISTIC_ROLLED_BACK;
    if (counts && record->state == CHXA_COMMITTED)
        report_committed(cursor, record);
    else if (counts)
        cursor->each(cursor->arg, current(cursor)->key,
                     &(struct part_claimed){.is_undecided = true});
    read_next(cursor);
}

static void read_claimant(struct op *op)
{
    struct cursor *cursor = (struct cursor *)op;
    coord_get(op->coord, member_text(cursor->found, "xid"), claimant_read, cursor);
}

static void part_claims_read_finished(struct op *op, int code)
{
    struct cursor *cursor = (struct cursor *)op;
    cursor->done(cursor->arg, code, &op->error);
}

static void part_claims_read_release(struct op *op)
{
    struct cursor *cursor = (struct cursor *)op;
    json_decref(cursor->found);
    free(cursor);
}

/* ---- taking ---- */

void part_claims_take(struct part_claims *claims, part_claims_cb *done, void *arg)
{
    struct cursor *cursor = mem_alloc(sizeof *cursor);
    *cursor = (struct cursor){
        .op.xid = mem_strdup(claims->xid), .claims = claims, .done = done, .arg = arg};
    op_start(&cursor->op, &part_claims_take_kind, claims->coord, NULL, NULL);
}

static void choose_claim(struct op *op)
{
    struct cursor *cursor = (struct cursor *)op;
    while (cursor->at < cursor->claims->n && current(cursor)->state == CLAIM_FORGED)
        cursor->at++;
    if (cursor->at == cursor->claims->n)
        op_end(op, 0);
    else
        op_goto(op, current(cursor)->state == CLAIM_FOUND ? close_old : begin_claim);
}

/* Goes on even after an error. If the old claim has stayed, the begin will find it. */
static void old_handled(void *arg, const struct coord_reply *reply)
{
    (void)reply;
    op_next(arg);
}

static void close_old(struct op *op)
{
    coord_finish(op->coord, NULL, current((struct cursor *)op)->xid, TXN_COMMIT, NULL, NULL,
                 op->coord->config->wait_ms_default, old_handled, op);
}

static void forget_old(struct op *op)
{
    coord_forget(op->coord, NULL, current((struct cursor *)op)->xid, old_handled, op);
}

/* Checks that the claim is ours, because a begin also succeeds if its xid exists. */
static void claim_begun(void *arg, const struct coord_reply *reply)
{
    struct cursor *cursor = arg;
    if (dedup_failure_ends_step(&cursor->op, reply->code, reply->error))
        return;
    if (reply->record->meta && strcmp(reply->record->meta, cursor->claims->meta) == 0)
        op_next(&cursor->op);
    else
        op_fail(&cursor->op, CHXA_E_BUSY, "Another INSERT is storing an equal part");
}

static void begin_claim(struct op *op)
{
    struct cursor *cursor = (struct cursor *)op;
    const struct coord_begin params = {.meta = cursor->claims->meta, .options.copies = 1};
    coord_begin(op->coord, current(cursor)->xid, &params, claim_begun, cursor);
}

static void claim_committed(void *arg, const struct coord_reply *reply)
{
    struct cursor *cursor = arg;
    if (dedup_failure_ends_step(&cursor->op, reply->code, reply->error))
        return;
    cursor->at++;
    op_goto(&cursor->op, choose_claim);
}

static void commit_claim(struct op *op)
{
    coord_finish(op->coord, NULL, current((struct cursor *)op)->xid, TXN_COMMIT, NULL, NULL,
                 op->coord->config->wait_ms_default, claim_committed, op);
}

static void part_claims_take_finished(struct op *op, int code)
{
    struct cursor *cursor = (struct cursor *)op;
    cursor->done(cursor->arg, code, &op->error);
}

static void part_claims_take_release(struct op *op)
{
    free(op);
}

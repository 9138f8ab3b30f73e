/* SPDX-License-Identifier: Apache-2.0
 *
 * See token_claim.h.
 *
 * After a crash in any step, the write has no answer, and its transaction is rolled back. Its claim may be
 * left, open or committed, and the next one replaces it.
 */
#include "op/write/job/token_claim.h"

#include "base/hash.h"
#include "base/mem.h"
#include "proto/member.h"
#include "sql/insert_head.h"

#include <stdlib.h>
#include <string.h>

/* Each one follows the rollback of another transaction with these rows. */
#define BEGINS_MAX 4U

struct token_claim {
    struct op op; /* op.xid is the transaction with the rows */
    struct access_caller *caller;
    char *claim;
    char *claimant;     /* as the claim names it */
    int64_t created_ms; /* of that claim */
    unsigned n_begins;
    access_cb *done;
    void *arg;
};

static op_step_run begin_claim, read_claimant, commit_claim, forget_claim;

static const struct op_step token_claim_steps[] = {
    /* begin the claim; if it is ours, go on at "commit" */
    {"begin", begin_claim, STEP_LEADS, FOR_SQL},
    /* check that the transaction which it names is rolled back */
    {"read", read_claimant, STEP_LEADS, FOR_SQL},
    /* commit the claim; if it is ours, end */
    {"commit", commit_claim, STEP_LEADS, FOR_SQL},
    /* remove the other's claim; back to "begin" */
    {"forget", forget_claim, STEP_LEADS, FOR_SQL},
};

OP_KIND(token_claim);

void token_claim(const struct txn *txn, struct access_caller *caller, const char *digest,
                 access_cb *done, void *arg)
{
    char name[HASH_HEX_BYTES + 1];
    struct hash *hash = hash_new();
    hash_text(hash, txn->record.user ? txn->record.user : "");
    hash_text(hash, digest);
    hash_final(hash, name);
    struct token_claim *claim = mem_alloc(sizeof *claim);
    *claim = (struct token_claim){.op.xid = mem_strdup(txn_xid(txn)),
                                  .caller = caller,
                                  .claim = mem_printf("rows:%s", name),
                                  .done = done,
                                  .arg = arg};
    op_start(&claim->op, &token_claim_kind, txn->coord, NULL, NULL);
}

static bool is_ours(const struct token_claim *claim)
{
    return strcmp(claim->claimant, claim->op.xid) == 0;
}

static void end_busy(struct op *op, const struct coord_reply *reply)
{
    op_fail(op, CHXA_E_BUSY,
            "chxad cannot tell yet whether this " INSERT_TOKEN " was used before: try again. %s",
            reply->code ? error_message(reply->error) : "The store is busy");
}

static void begun(void *arg, const struct coord_reply *reply)
{
    struct token_claim *claim = arg;
    const struct chxa_record *record = reply->record;
    bool exists = record && record->meta && (reply->code == 0 || reply->code == CHXA_E_WRONG_STATE);
    json_t *meta = exists ? json_loads(record->meta, 0, NULL) : NULL;
    mem_replace(&claim->claimant, member_text(meta, "xid"));
    json_decref(meta);
    if (!exists || !chxa_xid_valid(claim->claimant) || ++claim->n_begins > BEGINS_MAX) {
        end_busy(&claim->op, reply);
        return;
    }
    claim->created_ms = record->created_ms;
    op_goto(&claim->op, is_ours(claim) ? commit_claim : read_claimant);
}

static void begin_claim(struct op *op)
{
    struct token_claim *claim = (struct token_claim *)op;
    char *meta = mem_printf("{\"xid\":\"%s\"}", op->xid);
    const struct coord_begin params = {.caller = claim->caller, .meta = meta, .options.copies = 1};
    coord_begin(op->coord, claim->claim, &params, begun, claim);
    free(meta);
}

/* A transaction outlasts its claim, so one that is gone was forgotten on purpose. */
static void claimant_read(void *arg, const struct coord_reply *reply)
{
    struct token_claim *claim = arg;
    enum chxa_state state = reply->code ? CHXA_UNKNOWN : reply->record->state;
    if (reply->code == CHXA_E_TXN_NOT_FOUND || state == CHXA_ABORTING || state == CHXA_ABORTED)
        op_next(&claim->op);
    else if (reply->code)
        end_busy(&claim->op, reply);
    else
        op_fail(&claim->op, CHXA_E_SETTING_REFUSED,
                "transaction %s has these rows with the same " INSERT_TOKEN ", and is %s. %s",
                claim->claimant, chxa_state_name(state),
                state == CHXA_INITIALIZED
                    ? "If its job has failed, end it with chxa rollback, and run the job again"
                    : "So the job has run already. To store them again, use another token");
}

static void read_claimant(struct op *op)
{
    coord_get(op->coord, ((struct token_claim *)op)->claimant, claimant_read, op);
}

static void committed(void *arg, const struct coord_reply *reply)
{
    struct token_claim *claim = arg;
    if (!is_ours(claim)) /* it need only have ended, which "forget" finds out */
        op_next(&claim->op);
    else if (reply->code || reply->pending)
        end_busy(&claim->op, reply);
    else
        op_end(&claim->op, 0);
}

static void commit_claim(struct op *op)
{
    struct token_claim *claim = (struct token_claim *)op;
    coord_finish(op->coord, claim->caller, claim->claim, TXN_COMMIT, NULL, NULL,
                 op->coord->config->wait_ms_default, committed, claim);
}

static void forgotten(void *arg, const struct coord_reply *reply)
{
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND)
        end_busy(arg, reply);
    else
        op_goto(arg, begin_claim);
}

static void forget_claim(struct op *op)
{
    struct token_claim *claim = (struct token_claim *)op;
    coord_forget_seen(op->coord, claim->caller, claim->claim, claim->created_ms, forgotten, claim);
}

static void token_claim_finished(struct op *op, int code)
{
    struct token_claim *claim = (struct token_claim *)op;
    claim->done(claim->arg, code, &op->error);
}

static void token_claim_release(struct op *op)
{
    struct token_claim *claim = (struct token_claim *)op;
    free(claim->claim);
    free(claim->claimant);
    free(claim);
}

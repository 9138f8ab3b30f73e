/* SPDX-License-Identifier: Apache-2.0
 *
 * See kept_rows.h. This file goes through the root and its branches, and has each judged by the
 * first node whose server has its tables. Any step that gets a verdict goes on at "branch".
 */
#include "op/dedup/kept_rows.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/shards/peers.h"
#include "op/txn/txn.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

/* The verdicts as nodes send them. */
static const char *const verdict_names[KEPT_N_VERDICTS] = {
    [KEPT_ALL] = "retry",         [KEPT_NONE] = "new",      [KEPT_SOME] = "split",
    [KEPT_UNSTAGED] = "unstaged", [KEPT_UNSEEN] = "unseen", [KEPT_ABSENT] = "absent",
};

const char *kept_rows_verdict_name(enum kept_rows_verdict verdict)
{
    return verdict_names[verdict];
}

struct round {
    struct op op;
    const char *repeat;
    json_t *only;
    struct remembered *remembered;
    json_t *branches; /* those that are not judged yet */
    bool seen[KEPT_N_VERDICTS];
    bool has_parts, overwrites, deletes, is_load, has_same_bytes;
    /* About the current root or branch */
    struct chxa_record record; /* without its writes */
    json_t *note;
    struct kept_rows_check *check; /* until "here" runs it; NULL: there is nothing to judge */
    json_t *others;                /* the nodes that are left to ask */
    struct error owner_error;
    kept_rows_cb *done;
    void *arg;
};

static op_step_run judge_here, ask_owner, list_nodes, ask_other, next_branch;

static const struct op_step kept_rows_nodes_steps[] = {
    /* judge the root or branch on this node's server */
    {"here", judge_here, STEP_LEADS, FOR_DEDUP},
    /* if that lacks its tables: ask its owner */
    {"owner", ask_owner, STEP_LEADS, FOR_DEDUP},
    /* if the owner cannot tell: list the other live nodes */
    {"nodes", list_nodes, STEP_READS, FOR_DEDUP},
    /* … and ask them one by one */
    {"other", ask_other, STEP_LEADS, FOR_DEDUP},
    /* read the record of the next branch and go back to "here", or end */
    {"branch", next_branch, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(kept_rows_nodes);

/* Makes this root or branch the current one, and copies what the steps need of its record. */
static void set_current(struct coord *coord, struct round *round, const struct chxa_record *record,
                        json_t *note)
{
    const struct kept_rows_question question = {
        record, note, round->repeat, round->has_same_bytes, round->only, round->remembered};
    round->overwrites |= chxa_record_removes(record);
    round->deletes |= record->deletes;
    round->has_parts |= record->total_parts != 0;
    chxa_record_copy(record, &round->record);
    round->note = json_incref(note);
    if (record->total_parts || record->heuristic || record->converted_to)
        round->check = kept_rows_check_new(coord, &question);
}

static void clear_current(struct round *round)
{
    chxa_record_clear(&round->record);
    json_decref(round->note);
    json_decref(round->others);
    round->note = round->others = NULL;
    error_clear(&round->owner_error);
}

void kept_rows_judge(struct coord *coord, const struct kept_rows_question *question,
                     kept_rows_cb *done, void *arg)
{
    const struct chxa_record *root = question->record;
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){
        .op.xid = mem_strdup(root->xid),
        .repeat = question->repeat,
        .has_same_bytes = question->has_same_bytes,
        .only = json_incref(question->only),
        .remembered = question->remembered,
        .is_load = root->attached && !question->only,
        .branches = root->heuristic || member_true(question->only, "is_local")
                        ? json_array()
                        : chxa_branches_elsewhere(root),
        .done = done,
        .arg = arg,
    };
    set_current(coord, round, root, question->note);
    op_start(&round->op, &kept_rows_nodes_kind, coord, NULL, NULL);
}

static void judged(struct round *round, enum kept_rows_verdict verdict)
{
    round->seen[verdict] = true;
    op_goto(&round->op, next_branch);
}

/* Ends with BUSY, which tells the client to try again. */
static void end_busy(struct round *round, const char *cause)
{
    op_end(&round->op, kept_rows_wait(cause, &round->op.error));
}

/* ---- this node ---- */

static void judged_here(void *arg, int code, struct error *error, enum kept_rows_verdict verdict)
{
    struct round *round = arg;
    bool is_owner = strcmp(round->record.owner, round->op.coord->config->node) == 0;
    if (dedup_failure_ends_step(&round->op, code, error))
        return;
    if (verdict != KEPT_UNSEEN)
        judged(round, verdict);
    else
        op_goto(&round->op, is_owner ? list_nodes : ask_owner);
}

static void judge_here(struct op *op)
{
    struct round *round = (struct round *)op;
    struct kept_rows_check *check = round->check;
    round->check = NULL;
    if (check)
        kept_rows_check_run(op->coord, check, judged_here, round);
    else
        op_goto(op, next_branch);
}

/* ---- other nodes ---- */

/* Asks a node for its verdict. It is told the xid that the repeat's branch has there. */
static void ask(struct round *round, const char *node, peer_answer_cb *answered)
{
    const struct txn *repeat = round->repeat ? txn_find(round->op.coord, round->repeat) : NULL;
    char *branch = repeat && repeat->record.token ? chxa_branch_xid(repeat->record.token, node)
                                                  : mem_strdup(round->repeat);
    char *path = mem_printf("/v1/branches/%s/judge", round->record.xid);
    json_t *body = mem_made(json_pack("{s:I, s:O*, s:s*, s:O*}", "created_ms",
                                      (json_int_t)round->record.created_ms, "note", round->note,
                                      "repeat", branch, "only", round->only));
    const struct peer_request request = {.node = node,
                                         .method = "POST",
                                         .path = path,
                                         .body = body,
                                         .timeout_ms =
                                             round->op.coord->config->clickhouse_timeout_ms};
    peers_ask(round->op.coord->peers, &request, answered, round);
    json_decref(body);
    free(path);
    free(branch);
}

/* Returns the verdict in a node's response, or KEPT_UNSEEN if there is none. */
static enum kept_rows_verdict verdict_in(const struct peer_answer *answer)
{
    for (int i = 0; answer->code == 0 && i < KEPT_N_VERDICTS; i++)
        if (strcmp(member_text(answer->body, "verdict"), verdict_names[i]) == 0)
            return (enum kept_rows_verdict)i;
    return KEPT_UNSEEN;
}

/* Takes the owner's verdict, or keeps its error. */
static void owner_answered(void *arg, const struct peer_answer *answer)
{
    struct round *round = arg;
    enum kept_rows_verdict verdict = verdict_in(answer);
    if (verdict != KEPT_UNSEEN) {
        judged(round, verdict);
    } else {
        if (answer->code)
            error_move(&round->owner_error, answer->error);
        op_next(&round->op);
    }
}

static void ask_owner(struct op *op)
{
    struct round *round = (struct round *)op;
    ask(round, round->record.owner, owner_answered);
}

static void nodes_listed(void *arg, const struct store_result *result)
{
    struct round *round = arg;
    round->others = json_array();
    for (size_t i = 0; result->code == 0 && i < result->n_nodes; i++) {
        const struct store_node *node = &result->nodes[i];
        if (node->live && strcmp(node->name, round->record.owner) != 0 &&
            strcmp(node->name, round->op.coord->config->node) != 0)
            json_array_append_new(round->others, json_string(node->name));
    }
    op_next(&round->op);
}

static void list_nodes(struct op *op)
{
    store_nodes(op->coord->store, nodes_listed, op);
}

static void other_answered(void *arg, const struct peer_answer *answer)
{
    struct round *round = arg;
    enum kept_rows_verdict verdict = verdict_in(answer);
    json_array_remove(round->others, 0);
    if (verdict != KEPT_UNSEEN)
        judged(round, verdict);
    else
        op_goto(&round->op, ask_other);
}

/* Asks the next node. If none is left, a load's rows count as kept, and an INSERT must wait. */
static void ask_other(struct op *op)
{
    struct round *round = (struct round *)op;
    const struct error *error = &round->owner_error;
    if (json_array_size(round->others))
        ask(round, member_at(round->others, 0), other_answered);
    else if (error->code == CHXA_E_BUSY) /* the owner has said what to wait for */
        op_end(op, error_copy(&op->error, error));
    else if (round->is_load)
        judged(round, KEPT_ALL);
    else
        end_busy(round, error->code ? error_message(error)
                                    : "No running node has a replica of their tables");
}

/* ---- the next branch, and the end ---- */

/* Goes on to judge the branch. If its record is gone, its rows count as kept: its node may just
 * have a shorter retention. So do those of a branch that has yet to follow its root's commit. Neither is proof
 * enough for a claim. */
static void branch_read(void *arg, const struct coord_reply *reply)
{
    struct round *round = arg;
    json_array_remove(round->branches, 0);
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND) {
        end_busy(round, error_message(reply->error));
    } else if (round->only && !reply->code && reply->record->state != CHXA_COMMITTED) {
        end_busy(round, "A branch has not ended");
    } else if (reply->code || reply->record->state != CHXA_COMMITTED) {
        judged(round, round->only ? KEPT_SOME : KEPT_ALL);
    } else {
        set_current(round->op.coord, round, reply->record, NULL);
        op_goto(&round->op, judge_here);
    }
}

static void next_branch(struct op *op)
{
    struct round *round = (struct round *)op;
    const json_t *branch = json_array_get(round->branches, 0);
    clear_current(round);
    if (branch)
        coord_get(op->coord, member_text(branch, "xid"), branch_read, round);
    else
        op_end(op, 0);
}

/* Reports the verdict on all rows. An INSERT that only removed rows is never a new run, and neither
 * is a load that has a DELETE or stored none. */
static void kept_rows_nodes_finished(struct op *op, int code)
{
    struct round *round = (struct round *)op;
    if (round->only) /* if no node has found the table, that proves nothing */
        round->seen[KEPT_SOME] |= !round->seen[KEPT_ALL] && !round->seen[KEPT_NONE];
    else
        round->seen[KEPT_ALL] |= round->is_load ? round->deletes || !round->has_parts
                                                : round->overwrites && !round->has_parts;
    round->done(round->arg, code, &op->error, kept_rows_sum(round->seen));
}

static void kept_rows_nodes_release(struct op *op)
{
    struct round *round = (struct round *)op;
    clear_current(round);
    json_decref(round->branches);
    json_decref(round->only);
    free(round);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See reused_id.h. The root and each of its branches are judged by the first node that sees their tables:
 *
 *   this node ──> their owner ──> each other live node
 *
 * The functions stand in the reverse order of their calls.
 */
#include "op/dedup/reused_id.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/txn/txn.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

/* As nodes send them. */
static const char *const verdict_names[REUSED_N_VERDICTS] = {
    [REUSED_RETRY] = "retry",       [REUSED_NEW] = "new",       [REUSED_SPLIT] = "split",
    [REUSED_UNSTAGED] = "unstaged", [REUSED_UNSEEN] = "unseen",
};

const char *reused_id_verdict_name(enum reused_id_verdict verdict)
{
    return verdict_names[verdict];
}

struct round {
    struct coord *coord;
    const char *repeat;
    json_t *branches; /* those that are left */
    bool seen[REUSED_N_VERDICTS];
    bool has_parts, overwrites, is_load, has_same_bytes;
    /* Of the current root or branch */
    struct chxa_record record; /* without its writes */
    json_t *note;
    json_t *others;     /* the nodes that are left to ask; NULL: the owner is being asked */
    struct error error; /* the first */
    reused_id_cb *done;
    void *arg;
};

static void clear_current(struct round *round)
{
    chxa_record_clear(&round->record);
    json_decref(round->note);
    json_decref(round->others);
    round->note = round->others = NULL;
    error_clear(&round->error);
}

static void round_end(struct round *round, int code, struct error *error)
{
    round->seen[REUSED_RETRY] |= round->is_load ? round->overwrites || !round->has_parts
                                                : round->overwrites && !round->has_parts;
    round->done(round->arg, code, error, reused_id_sum(round->seen));
    clear_current(round);
    json_decref(round->branches);
    free(round);
}

static void round_wait(struct round *round, const char *cause)
{
    struct error error = {0};
    round_end(round, reused_id_wait(cause, &error), &error);
    error_clear(&error);
}

static coord_cb branch_read;

static void judge_next(struct round *round)
{
    clear_current(round);
    json_t *branch = json_incref(json_array_get(round->branches, 0));
    json_array_remove(round->branches, 0);
    if (branch)
        coord_get(round->coord, member_text(branch, "xid"), branch_read, round);
    else
        round_end(round, 0, NULL);
    json_decref(branch);
}

static void judged(struct round *round, enum reused_id_verdict verdict)
{
    round->seen[verdict] = true;
    judge_next(round);
}

/* ---- other nodes ---- */

static peer_answer_cb answered;

static void ask(struct round *round, const char *node)
{
    const struct txn *repeat = round->repeat ? txn_find(round->coord, round->repeat) : NULL;
    char *branch = repeat && repeat->record.token ? chxa_branch_xid(repeat->record.token, node)
                                                  : mem_strdup(round->repeat);
    char *path = mem_printf("/v1/branches/%s/judge", round->record.xid);
    json_t *body =
        mem_made(json_pack("{s:I, s:O*, s:s*}", "created_ms", (json_int_t)round->record.created_ms,
                           "note", round->note, "repeat", branch));
    const struct peer_request request = {.node = node,
                                         .method = "POST",
                                         .path = path,
                                         .body = body,
                                         .timeout_ms = round->coord->config->clickhouse_timeout_ms};
    peers_ask(round->coord->peers, &request, answered, round);
    json_decref(body);
    free(path);
    free(branch);
}

static void ask_another(struct round *round)
{
    if (json_array_size(round->others)) {
        ask(round, member_at(round->others, 0));
        json_array_remove(round->others, 0);
    } else if (round->error.code == CHXA_E_BUSY) { /* the owner has said why */
        round_end(round, round->error.code, &round->error);
    } else if (round->is_load) {
        judged(round, REUSED_RETRY);
    } else {
        round_wait(round, round->error.code ? error_message(&round->error)
                                            : "No running node has a replica of their tables");
    }
}

static void nodes_listed(void *arg, const struct store_result *result)
{
    struct round *round = arg;
    round->others = json_array();
    for (size_t i = 0; result->code == 0 && i < result->n_nodes; i++) {
        const struct store_node *node = &result->nodes[i];
        if (node->live && strcmp(node->name, round->record.owner) != 0 &&
            strcmp(node->name, round->coord->config->node) != 0)
            json_array_append_new(round->others, json_string(node->name));
    }
    ask_another(round);
}

static enum reused_id_verdict verdict_in(const struct peer_answer *answer)
{
    for (int i = 0; answer->code == 0 && i < REUSED_N_VERDICTS; i++)
        if (strcmp(member_text(answer->body, "verdict"), verdict_names[i]) == 0)
            return (enum reused_id_verdict)i;
    return REUSED_UNSEEN;
}

/* A node of 0.3.0 has no such route. Its rows count as kept, as they do for that release. */
static void answered(void *arg, const struct peer_answer *answer)
{
    struct round *round = arg;
    enum reused_id_verdict verdict = verdict_in(answer);
    if (verdict != REUSED_UNSEEN) {
        judged(round, verdict);
    } else if (round->others) {
        ask_another(round);
    } else if (answer->code == CHXA_E_ROUTE_NOT_FOUND) {
        judged(round, REUSED_RETRY);
    } else {
        if (answer->code)
            error_move(&round->error, answer->error);
        store_nodes(round->coord->store, nodes_listed, round);
    }
}

/* ---- this node ---- */

static void judged_here(void *arg, int code, struct error *error, enum reused_id_verdict verdict)
{
    struct round *round = arg;
    if (code)
        round_end(round, code, error);
    else if (verdict != REUSED_UNSEEN)
        judged(round, verdict);
    else if (strcmp(round->record.owner, round->coord->config->node) != 0)
        ask(round, round->record.owner);
    else
        store_nodes(round->coord->store, nodes_listed, round);
}

static void judge(struct round *round, const struct chxa_record *record, json_t *note)
{
    const struct reused_id_question question = {record, note, round->repeat, round->has_same_bytes};
    round->overwrites |= chxa_record_removes(record);
    round->has_parts |= record->total_parts != 0;
    chxa_record_copy(record, &round->record);
    round->note = json_incref(note);
    if (record->total_parts || record->heuristic || record->converted_to)
        reused_id_judge_here(round->coord, &question, judged_here, round);
    else
        judge_next(round);
}

/* Its node may have a shorter retention. */
static void branch_read(void *arg, const struct coord_reply *reply)
{
    struct round *round = arg;
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND)
        round_wait(round, error_message(reply->error));
    else if (reply->code || reply->record->state != CHXA_COMMITTED)
        judged(round, REUSED_RETRY);
    else
        judge(round, reply->record, NULL);
}

void reused_id_judge(struct coord *coord, const struct reused_id_question *question,
                     reused_id_cb *done, void *arg)
{
    const struct chxa_record *root = question->record;
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){
        .coord = coord,
        .repeat = question->repeat,
        .has_same_bytes = question->has_same_bytes,
        .is_load = root->attached != NULL,
        .branches = root->heuristic ? json_array() : chxa_branches_elsewhere(root),
        .done = done,
        .arg = arg,
    };
    judge(round, root, question->note);
}

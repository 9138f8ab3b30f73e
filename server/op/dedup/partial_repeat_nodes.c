/* SPDX-License-Identifier: Apache-2.0
 *
 * See partial_repeat.h. This file has both ends of the request with which a root's node asks the
 * nodes of its branches. A token may have any bytes, so it travels in hex.
 */
#include "op/dedup/partial_repeat.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/shards/peers.h"
#include "op/txn/txn.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

/* The results as nodes send them. These words and the route are released, so they stay. */
static const char *const names[REPEAT_N_KINDS] = {
    [REPEAT_NONE] = "none",
    [REPEAT_ALL] = "all",
    [REPEAT_SOME] = "some",
    [REPEAT_EQUAL_PART] = "twin",
};

const char *partial_repeat_name(enum partial_repeat found)
{
    return names[found];
}

/* ---- the root's node ---- */

struct round {
    struct op op;
    struct partial_repeat_question question;
    json_t *branches, *body;
    size_t n_asked;
    enum partial_repeat found;
    partial_repeat_cb *done;
    void *arg;
};

static op_step_run check_here, ask_branch;

static const struct op_step partial_repeat_nodes_steps[] = {
    /* check the root's own tables */
    {"here", check_here, STEP_LEADS, FOR_DEDUP},
    /* for each branch, until a repeat is found: ask its node */
    {"branch", ask_branch, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(partial_repeat_nodes);

void partial_repeat_find(struct coord *coord, const struct partial_repeat_question *question,
                         partial_repeat_cb *done, void *arg)
{
    const struct txn *txn = txn_find(coord, question->xid);
    struct buf token = {0};
    for (const char *at = question->token; at && *at; at++)
        buf_printf(&token, "%02x", (unsigned char)*at);
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){
        .op.xid = mem_strdup(question->xid),
        .question = *question,
        .branches = txn ? chxa_branches_elsewhere(&txn->record) : NULL,
        .body = mem_made(json_pack("{s:s, s:b, s:b}", "token", buf_str(&token), "async",
                                   question->is_async, "views", question->with_views)),
        .done = done,
        .arg = arg,
    };
    buf_clear(&token);
    op_start(&round->op, &partial_repeat_nodes_kind, coord, NULL, NULL);
}

/* Takes the result of one node, and ends or goes on to the next branch. */
static void checked(void *arg, int code, const struct error *error, enum partial_repeat found)
{
    struct round *round = arg;
    if (dedup_failure_ends_step(&round->op, code, error))
        return;
    round->found = found;
    if (found != REPEAT_NONE || round->n_asked == json_array_size(round->branches))
        op_end(&round->op, 0);
    else
        op_goto(&round->op, ask_branch);
}

static void check_here(struct op *op)
{
    struct round *round = (struct round *)op;
    partial_repeat_find_here(op->coord, &round->question, checked, round);
}

/* Reads a node's response. A result that only a later release knows is REPEAT_SOME. */
static void answered(void *arg, const struct peer_answer *answer)
{
    enum partial_repeat found = answer->code ? REPEAT_NONE : REPEAT_SOME;
    for (int i = 0; answer->code == 0 && i < REPEAT_N_KINDS; i++)
        if (strcmp(member_text(answer->body, "found"), names[i]) == 0)
            found = (enum partial_repeat)i;
    checked(arg, answer->code, answer->error, found);
}

static void ask_branch(struct op *op)
{
    struct round *round = (struct round *)op;
    const json_t *branch = json_array_get(round->branches, round->n_asked++);
    char *path = mem_printf("/v1/branches/%s/overlap", member_text(branch, "xid"));
    const struct peer_request request = {.node = member_text(branch, "node"),
                                         .method = "POST",
                                         .path = path,
                                         .body = round->body,
                                         .timeout_ms = op->coord->config->clickhouse_timeout_ms};
    peers_ask(op->coord->peers, &request, answered, round);
    free(path);
}

static void partial_repeat_nodes_finished(struct op *op, int code)
{
    struct round *round = (struct round *)op;
    round->done(round->arg, code, &op->error, round->found);
}

static void partial_repeat_nodes_release(struct op *op)
{
    struct round *round = (struct round *)op;
    json_decref(round->branches);
    json_decref(round->body);
    free(round);
}

/* ---- a branch's node ---- */

/* Keeps the decoded token until the check has ended. */
struct asked {
    char *token;
    partial_repeat_cb *done;
    void *arg;
};

static void asked_end(void *arg, int code, const struct error *error, enum partial_repeat found)
{
    struct asked *asked = arg;
    asked->done(asked->arg, code, error, found);
    free(asked->token);
    free(asked);
}

void partial_repeat_answer(struct coord *coord, const char *xid, const json_t *body,
                           partial_repeat_cb *done, void *arg)
{
    const char *hex = member_text(body, "token");
    struct asked *asked = mem_alloc(sizeof *asked);
    *asked = (struct asked){mem_array(strlen(hex) / 2 + 1, 1), done, arg};
    for (char *at = asked->token; hex[0] && hex[1]; hex += 2)
        *at++ = (char)(chxa_hex_value(hex[0]) * 16 + chxa_hex_value(hex[1]));
    const struct partial_repeat_question question = {.xid = xid,
                                                     .token = *asked->token ? asked->token : NULL,
                                                     .is_async = member_true(body, "async"),
                                                     .with_views = member_true(body, "views")};
    partial_repeat_find_here(coord, &question, asked_end, asked);
}

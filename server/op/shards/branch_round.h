/* SPDX-License-Identifier: Apache-2.0
 *
 * A round: the same request to every branch of a root, in parallel. Private to server/op.
 *
 * An operation sends a round, may do other work, and then awaits it. It marks the replies that it is
 * content with as settled, and sends the round again to the other branches.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_BRANCH_ROUND_H
#define CHXA_OP_BRANCH_ROUND_H

#include "op/shards/branch.h"

/* How long a branch may work before it answers 202, with the reason. */
#define BRANCH_PREPARE_WAIT_MS 5000u
#define BRANCH_COMMIT_WAIT_MS  1000u

struct branch_reply {
    struct branch_round *round;
    char *xid, *node;
    char *name; /* for messages: "shard 2 (node n2)" */
    char *keep; /* sent as the field "keep"; owned; or NULL */
    bool is_copy;
    bool settled;
    char *unconverted; /* why it could not convert its rows when it was asked to; or NULL */
    /* The answer to the last request */
    bool running;       /* there is none yet */
    bool pending;       /* it was 202 */
    struct error error; /* code 0: it was 2xx */
    bool missing;       /* the store has no such record */
    /* The branch's record, if the answer or the store has shown it; else the state is UNKNOWN */
    enum chxa_state state;
    enum chxa_heuristic heuristic;
    bool blocked, placed;
    char *reason;
    enum causes causes;
    char *cover; /* of a copy; or NULL */
};

struct branch_round {
    struct branch_reply *replies;
    size_t n_replies;
    size_t n_running;
    bool converts; /* the caller's note: the last request was to convert */
    /* private to branch_round.c */
    TAILQ_ENTRY(branch_round) link;
    struct coord *coord;
    const char *action;
    uint64_t wait_ms, quorum;
    char *waiver;
    bool reads, tries_copies, freed;
    struct op *sleeper;
    uint64_t started_ms;
};

struct branch_request {
    const char *action; /* POST /v1/branches/{xid}/<action>; a literal */
    bool ordinary;      /* … or /v1/transactions/{xid}/<action> */
    uint64_t wait_ms;
    uint64_t quorum;    /* or 0 */
    const json_t *body; /* or NULL */
    bool reads;         /* after an error, read the branch's record from the store */
    bool tries_copies;  /* a check: if a node cannot attach its parts, its copy may say yes */
};

/* Returns a new round, or NULL if `branches` is empty. Its entries are as in a root's `branches`.
 * The round takes the reference. */
struct branch_round *branch_round_new(struct coord *coord, json_t *branches);
/* Frees the round. Running requests go on, and their answers are dropped. NULL is fine. */
void branch_round_free(struct branch_round *round);

/* Sends the request to the branches that are not settled. None may be running. */
void branch_round_send(struct branch_round *round, const struct branch_request *request);
/* The same with an operator's waiver of the quorum. For a branch that has picked its copy, it goes on
 * to that copy, because the branch's node may be gone. */
void branch_round_waive(struct branch_round *round, const char *reason);
/* Reads the records of all branches from the store, and asks no node. None may be running. */
void branch_round_read(struct branch_round *round);
/* Turns the refusal of a branch that is Committing or Committed into a yes, and then returns true.
 * Such a branch refuses a prepare and a check, which it gets only if the store has forgotten the
 * root's decision. */
bool branch_reply_pass_committed(struct branch_reply *reply);
/* Adds the outcomes of the finished branches to the record's own. counts: it has one. */
void branch_round_outcome(const struct branch_round *round, bool counts,
                          struct chxa_record *record);
/* True if some answer so far is an error. NULL is fine. */
bool branch_round_has_failed(const struct branch_round *round);
/* Returns false if all have answered. Otherwise it ends the step, which runs again when they have,
 * or earlier. The operation sleeps meanwhile, so a rollback can overtake it. */
[[nodiscard]] bool branch_round_ends_step(struct branch_round *round, struct op *op);
/* Names the branches that are not settled, each with its error or reason. The caller frees it. */
char *branch_round_explain(const struct branch_round *round);
/* Returns the causes that go with that text. */
enum causes branch_round_causes(const struct branch_round *round);

#endif

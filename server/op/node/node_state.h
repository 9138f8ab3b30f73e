/* SPDX-License-Identifier: Apache-2.0
 *
 * What only node/ knows of the node and of a transaction.
 */
#ifndef CHXA_OP_NODE_NODE_STATE_H
#define CHXA_OP_NODE_NODE_STATE_H

#include "op/txn/txn.h"
#include "op/txn/upward.h"

/* See growth/store_budget.c. */
struct store_budget {
    struct store_size size;  /* at the last count */
    uint64_t finished_bytes; /* store_finished_bytes then */
    uint64_t quiet_until_ms; /* monotonic: the log has had its warning */
    bool was_full;           /* at that warning */
};

/* See growth/early_removal.c. */
struct early_removal_state {
    bool runs;
    uint64_t age_ms; /* of the store, when the last complete pass began; 0: there was none */
};

/* See rule_changes.c. */
struct rule_watch {
    struct rule_folder *folders; /* a list; empty until the watch starts */
    bool has_new_config;         /* which may name another folder */
    uint64_t obeyed_ms;          /* monotonic: when the last change counts again; or 0 */
};

struct coord_node {
    struct store_budget budget;
    struct early_removal_state early;
    struct rule_watch rules;
    uint64_t setbacks;         /* store_setbacks, as recovery last saw it */
    uint64_t losses;           /* store_losses, likewise */
    uv_timer_t sweep_timer;    /* time-outs of batches and of Initialized transactions */
    bool recover_again;        /* rerun recovery when it ends: its inputs have changed */
    struct op *retention;      /* running, or NULL */
    uint64_t retention_due_ms; /* monotonic: start of the next round */
    char *waits_for;           /* why the node is not ready, apart from coord->silence; or NULL */
    bool awaits_clickhouse;    /* … and that is ClickHouse */
    /* The health checks of ClickHouse (health.c). Times are monotonic. */
    uint64_t seen_ms;      /* the last success; 0: recovery waits for the first answer */
    uint64_t asked_ms;     /* the end of the last check */
    bool asking;           /* one is in flight */
    bool asks_sight;       /* so is the question whether the account still sees all tables */
    char *missed;          /* why the last one failed, or NULL */
    uint64_t answers;      /* ch_client_answers at the last sweep */
    uint64_t silent_ms;    /* for how long a check has waited while that number stood still */
    uint64_t silenced_ms;  /* when coord->silence last changed */
    char *clickhouse_down; /* the message after clickhouse_down_ms without an answer; or NULL */
    /* Monotonic: since when recovery waits for ClickHouse or a disk; or 0. See resign.c. */
    uint64_t waiting_since_ms;
    enum { RESIGN_NONE, RESIGN_LISTS, RESIGN_NEEDLESS, RESIGN_DONE } resignation;
    uint64_t resigned_ms; /* monotonic: when that became RESIGN_DONE */
    void (*on_ready)(void *arg);
    void (*on_outdated)(void *arg);
    void *on_ready_arg;
    void (*on_stopped)(void *arg);
    void *on_stopped_arg;
    uv_timer_t stop_timer;
    uint64_t stop_deadline_ms;
};

struct txn_node {
    bool obey; /* another node recorded Committed: dispose of the staged parts, attach nothing */
};

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver of multi-step operations. An operation is a table of named steps.
 *
 * A step
 *   - has one external effect, and checks before it acts, so that running it again is harmless;
 *   - ends with exactly one of op_next, op_goto, op_retry or op_end, directly or from a callback;
 *   - hands blocking work to a worker thread with op_blocking.
 * The driver counts tries, and times and traces each step. It also visits three fault points
 * (base/fault.h) per "<operation>.<step>": before (nothing done yet), sent (op_sent), and after
 * (op_next, op_goto).
 *
 * Threads: the loop's, except for the `work` of op_blocking. op_start itself runs no step.
 * kind->finished is called exactly once, on a later turn.
 */
#ifndef CHXA_OP_STEP_H
#define CHXA_OP_STEP_H

#include "base/error.h"
#include "base/fault.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct op;

/* Runs a step. The function also identifies the step in op_goto and op_retry. */
typedef void op_step_run(struct op *op);

/* What a step does outside the process. The crash tests compare this with what they observe. */
enum op_effect {
    STEP_LEADS = 1,   /* nothing of its own: it decides, waits, or runs another operation */
    STEP_READS = 2,   /* it asks ClickHouse, the store or the disk */
    STEP_SENDS = 4,   /* it starts an effect, and calls op_sent once that is under way */
    STEP_CHANGES = 8, /* it has an effect without op_sent, so faults come before and after it */
    STEP_CACHED = 16, /* added to one of those: it asks only about a new or changed table */
};

/* Which runs of an operation need a step. From FOR_INBOX on, each has crash tests of its own. */
enum op_scope {
    FOR_ALL,
    FOR_SOME, /* its comment says which */
    FOR_INBOX,
    FOR_SHARDS,
    FOR_OVERWRITE,
    FOR_DELETE,
    FOR_COMPACT,
    FOR_PREVIEW,
    FOR_AUDIT,
    FOR_COPIES,
    FOR_SQL,
    FOR_DEDUP,
    FOR_UPGRADE,
    FOR_RETENTION,
};

struct op_step {
    const char *name; /* for the log, the metrics and the fault points */
    op_step_run *run;
    unsigned effect; /* enum op_effect */
    enum op_scope scope;
};

struct op_kind {
    const char *name;
    const struct op_step *steps;
    size_t n_steps;
    /* Called when the operation ends, with 0 or an error (op->error). The op stays valid until
     * release, which is called on a later turn. */
    void (*finished)(struct op *op, int code);
    /* Frees the object that embeds the op. */
    void (*release)(struct op *op);
};

/* Defines NAME_kind from NAME_steps (above the macro), NAME_finished and NAME_release (below). */
#define OP_KIND(name)                                                                              \
    static void name##_finished(struct op *op, int code);                                          \
    static op_step_run name##_release;                                                             \
    static const struct op_kind name##_kind = {#name, name##_steps,                                \
                                               sizeof name##_steps / sizeof name##_steps[0],       \
                                               name##_finished, name##_release}

enum op_held { OP_NOT_HELD, OP_HELD_BEFORE, OP_HELD_BEHIND };

struct op {
    const struct op_kind *kind;
    struct coord *coord;
    struct txn *txn;         /* or NULL */
    char *xid;               /* a copy that outlives txn; or NULL */
    size_t at;               /* index of the current step */
    unsigned tries;          /* runs of the current step, from 1 */
    uint64_t started_us;     /* start of the operation */
    uint64_t step_us;        /* start of the current step */
    struct error error;      /* the last failure; kept across retries */
    struct error work_error; /* set by `work` */
    int work_code;
    op_step_run *guard; /* asserts, before each step, that it may run; or NULL */
    /* private to step.c */
    bool in_run, moved, over;
    enum op_held held;      /* delayed by an injected fault */
    op_step_run *held_next; /* where to continue after OP_HELD_BEHIND; see step_done */
    enum fault_end end;     /* the fault injected into `work` */
    uint64_t slow_ms;
    uv_timer_t timer;
    uv_work_t request;
    void (*work)(struct op *op);
    void (*worked)(struct op *op);
};

/* Starts at step `first` (NULL: the first in the table) on a later turn. The op must be zeroed. txn
 * may be NULL; the caller may then set op->xid. It may also set op->guard. */
void op_start(struct op *op, const struct op_kind *kind, struct coord *coord, struct txn *txn,
              op_step_run *first);

/* Continues with the next step. After the last step, ends the operation with code 0. */
void op_next(struct op *op);
/* Continues with the given step. */
void op_goto(struct op *op, op_step_run *step);
/* Runs that step after a delay (NULL: this one again). */
void op_retry(struct op *op, op_step_run *step, uint64_t delay_ms);
/* Ends the operation. code != 0: op->error must be set. */
void op_end(struct op *op, int code);
/* Sets op->error and ends with it. */
void op_fail(struct op *op, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Calls op_next if code is 0. Otherwise takes over the error and ends the operation. */
void op_next_or_end(struct op *op, int code, struct error *error);

/* Fault point: the step's effect is under way. */
void op_sent(struct op *op);
/* True between op_retry and the step's next run. */
bool op_sleeps(const struct op *op);
/* Wakes an op that sleeps in op_retry: its step runs on the next turn. */
void op_wake(struct op *op);

/*
 * Runs work(op) on a worker thread, then worked(op) on the loop. work may only read data that
 * cannot change meanwhile. It may only write op->work_code, op->work_error and the operation's own
 * fields.
 */
void op_blocking(struct op *op, void (*work)(struct op *op), void (*worked)(struct op *op));
/* op_next_or_end with the result of op_blocking's `work`. */
void op_worked(struct op *op);

/* Delay before try number `tries` + 1: doubling from first_ms up to max_ms, with ±25 % jitter. */
uint64_t op_backoff_ms(unsigned tries, uint64_t first_ms, uint64_t max_ms);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of a commit. Private to commit.c (the main path), the commit_*.c files with its other
 * steps, and convert.c.
 */
#ifndef CHXA_OP_COMMIT_PRIVATE_H
#define CHXA_OP_COMMIT_PRIVATE_H

#include "op/txn/txn.h"
#include "op/txn/txn_store.h"

#include "op/commit/changed/changed_views.h"
#include "op/copies/replica_proof.h"
#include "staging/part_attached.h"

/* What we know about a part besides its location. */
enum part_fate {
    FATE_OPEN,
    FATE_SURE,     /* attached, as the ATTACH's answer, ZooKeeper or the table's folder showed */
    FATE_AGAIN,    /* the table does not have it: send another clone */
    FATE_ANEW,     /* the same, but an identical clone would be dropped as a duplicate */
    FATE_GIVEN_UP, /* by an operator */
};

struct commit_part {
    struct chxa_part part; /* shallow */
    struct part_place place;
    enum part_todo todo;
    enum part_fate fate;
    struct replica_trace trace; /* read before the lists; kept if the part is attached */
    enum replica_proof proof;   /* also read before them, for a published part not in its place */
    struct part_room room;      /* where a plain table may have it by now */
    bool shared;                /* after a reboot: its files have other links */
    bool is_covered;            /* 18.16: its clone is in the table, hidden by a merged part */
    bool is_from_backup;        /* it was restored from files; part.inode is the new one */
    bool damaged;               /* its staged files differ from their checksums */
    bool hopeless;              /* this attempt showed that the part cannot be attached */
};

struct commit_table {
    const struct chxa_target *target;
    struct commit_overwrite *overwrite; /* NULL: its parts are attached to what it has */
    struct commit_delete *deletion;     /* NULL: it gets no DELETE */
    struct commit_part *parts;          /* in write order */
    size_t n_parts;
    char **paths; /* the table's folder on each root */
    size_t n_paths;
    struct ch_table now;     /* as of the last check */
    struct ch_table ahead;   /* loaded for the first check (commit_ahead.c); no name: it was not */
    bool was_checked;        /* in this pass, so another check needs signs of its own */
    bool altered;            /* the table was altered after that check */
    bool was_altered;        /* the same since any check, also if it catches up */
    bool catches_up;         /* a replica that applies later ALTERs to the parts that it attaches */
    bool rewrites_columns;   /* its ATTACH does: see attached_mend */
    struct replica *replica; /* NULL: not loaded yet */
    struct part_list listed; /* a read-only replica's parts, while ZooKeeper is asked */
    char *hashes;            /* at "confirm", see commit_moved.h */
    struct replica_counts counts; /* ZooKeeper's list lengths before this attempt's ALTERs */
    uint64_t verify_ms;           /* monotonic: when its parts are read again; 0: they were not */
    bool vetted;                  /* since the last check: see commit_copy.c */
    bool unsure;                  /* one of our ALTERs may still be running: start at "quiet" */
    bool unsent;                  /* no part has left the staging area, whatever the disk says */
    bool unasked;         /* no ATTACH of its parts has gone out, whatever the journal says */
    bool looked;          /* the parts' locations are up to date */
    bool refused;         /* the table's schema does not fit the parts */
    bool done;            /* every part is attached or given up */
    bool suspect;         /* at "record": another table may have its name by now */
    uint64_t upset_s;     /* … as in replica_view */
    bool unproven;        /* … its replica may have lost attached parts since */
    bool given_up;        /* its overwrite or DELETE is given up, or it is retired */
    struct error trouble; /* why the table is blocked; code 0: it is not */
};

struct commit {
    struct op op;
    bool obey;      /* another node has ended it: attach nothing, and set the parts aside */
    bool is_spare;  /* … or delete them, because a copy has taken their place */
    bool one_phase; /* it has started from Initialized */
    bool checks;    /* for a branch's root: run the first pass only, and change nothing */
    uint64_t epoch; /* the node's epoch when the record was read; reread it if that changes */
    struct commit_table *tables;
    size_t n_tables, at;
    struct commit_table *renamed; /* the one that commit_renamed.c asks about */
    struct table_freshness fresh; /* for the first check of each table in this pass */
    size_t *chunk; /* the parts of the current ALTER, as indexes into the table's parts */
    size_t n_chunk;
    struct error rejection;     /* ClickHouse's error for that ALTER */
    struct error doubt;         /* why clones are still in doubt after "confirm" */
    bool passing;               /* the rejection is transient: ClickHouse lost its ZooKeeper */
    bool one_by_one;            /* attach parts singly, to find out which one to discard */
    bool copy_known, is_copy;   /* this attempt has looked whether the staged parts are copies */
    bool forgotten;             /* at "record": the journal lacks parts that it had as done */
    bool recheck;               /* after "settle", check the table before the next ALTER */
    bool knows_changes;         /* "views" and "columns" have run in this attempt */
    struct changed_views views; /* what the first has found */
    struct error outdated;      /* why the staged rows are outdated; code 0: they are not */
    bool needs_operator;        /* … and the commit may not convert them by itself */
    bool explained;             /* "explain" has run */
    bool checked_added;         /* "added" has, or is running */
    char *unexplained;          /* what it found, or NULL */
    struct error trouble;       /* why the commit is blocked, besides its tables' reasons */
    bool overtaken;   /* the table was altered between the last check and the end of the ATTACH */
    char *remark;     /* stored with the outcome if that ALTER does not fit the parts */
    unsigned blocks;  /* failed attempts in a row */
    uint64_t next_ms; /* monotonic: time of the next retry */
    char *block;      /* the reason that was last reported */
    enum causes block_causes, outcome_causes;
    bool converts; /* it has started txn->convert, and waits for that in "quiet" */
    /* <xid>:converted may be unfinished, is committed, or was rolled back */
    enum { FOLLOW_DUE, FOLLOW_DONE, FOLLOW_LOST } follow;
    uint64_t *lost; /* numbers of the given-up parts, across all tables */
    size_t n_lost;
    size_t n_retired; /* so many of them were for retired tables (commit_views.c) */
    bool hazard;      /* a given-up part may be in its table */
    char **roots;     /* disks with staged parts */
    size_t n_roots;
    uint64_t spent;       /* at "clear": the number that its folder gets (spent.h); or 0 */
    json_t *carriers;     /* the names of those that may exist, as keys; or NULL */
    bool was_held;        /* it has waited for another commit since its tables were checked */
    int64_t serial;       /* the store's, which "rivals" got for the decision; or 0 */
    char *removals;       /* … and what the decision stores with it; or NULL */
    bool has_waited;      /* for another commit, ever */
    uint64_t given_up_ms; /* monotonic: then a superseded run stops waiting for its client; or 0 */
    /* A holder's copy (commit_copy.c) */
    op_step_run *or_else; /* where to continue if "yield" changes nothing; or NULL */
    uint64_t away_ms;     /* monotonic: since when it waits for ClickHouse; or 0 */
    struct cover *cover;  /* for "outlast"; or NULL */
    /* A root's branches (commit_branches.c) */
    struct branch_round *round;                        /* the last requests to them; or NULL */
    enum { SENT_NOTHING, SENT_CHECK, SENT_LOOK } sent; /* … if their answers are not judged yet */
    uint64_t check_wait_ms;                            /* for the next request of "ask" */
    bool asked;                                        /* "ask" has run in this attempt */
    bool tells;                                        /* the round is the one after the decision */
    bool branches_attached; /* with a removal: all only await mutations or replicas */
    bool gathered;          /* all have finished */
    bool only_branches;     /* none of its own tables blocked the last attempt */
};

/* Before the decision, the commit changes neither disks nor tables. */
static inline bool commit_is_decided(const struct commit *commit)
{
    enum chxa_state state = commit->op.txn->record.state;
    return state == CHXA_COMMITTING || state == CHXA_COMMITTED;
}

static inline struct commit_table *commit_table(const struct commit *commit)
{
    return &commit->tables[commit->at];
}

static inline bool commit_is_in_doubt(const struct commit_part *part)
{
    return part->fate == FATE_OPEN && part->todo == PART_DOUBTED;
}

/* ---- commit.c ---- */

op_step_run commit_attach, commit_check, commit_clear, commit_clone, commit_decide, commit_look,
    commit_move, commit_record, commit_send;

/* Continues with the first unfinished table from `at` on, or ends the pass. */
void commit_continue_pass(struct commit *commit);
/* The same from the next table on. */
void commit_next_table(struct commit *commit);
/* Chooses the next step for the current table. The parts' locations must be up to date. */
void commit_plan(struct commit *commit);
/* Locates all parts of the current table. Runs on a worker thread, like every *_work. */
void commit_look_work(struct op *op);
/* Frees the tables, which point into the record. Call it whenever the record is reread. */
void commit_forget_tables(struct commit *commit);
bool commit_chunk_has(const struct commit *commit, enum part_todo todo);
/* Sets table->altered after an ALTER since "check". Worker thread. */
void commit_look_at_definition(struct commit_table *table);
/* True if ClickHouse's refusal of an ALTER is transient, and says nothing about the parts. */
bool commit_refusal_passes(int ch_code, const char *message);
/* Ends the step "record". */
void commit_store_outcome(struct op *op);
/* Sets commit->roots, as txn_roots finds them. */
void commit_find_roots(struct commit *commit, bool with_node);

/* ---- commit_ahead.c ---- */

/* Call it in "check", with the tables just read. Returns false if there is nothing to gain.
 * Otherwise it loads what the first pass needs, and runs the step again. */
[[nodiscard]] bool commit_ahead_ends_step(struct commit *commit);

/* Returns the transaction's running commit, or NULL. In commit.c. */
const struct commit *commit_of(const struct txn *txn);
/* Returns a blocked commit of this node that has yet to remove rows where `txn` changes the table, or NULL.
 * In commit_hold.c. */
const struct txn *commit_find_blocked_removal(const struct txn *txn,
                                              const struct chxa_target *target);
/* Keep a check of the rows that go (delete/added_rows.h) apart from this node's other commits. Also there. */
void commit_begin_check(struct commit *commit);
void commit_end_check(struct commit *commit);
/* Call it before the decision. */
void commit_outdate_checks(const struct txn *txn);

/* ---- delete/commit_added.c ---- */

op_step_run commit_added, commit_recheck;
/* True if "added" is due. */
bool commit_must_check_added(const struct commit *commit);

/* ---- commit_convert.c ---- */

op_step_run commit_follow;

/* Call it in "block". Returns true if it has ended the step, because the rows can be converted.
 * Otherwise it may add why they cannot to commit->trouble. */
[[nodiscard]] bool commit_convert_ends_step(struct commit *commit);
/* Marks the table's converted parts as given up, so that they are never attached. */
void commit_take_converted(struct commit *commit, struct commit_table *table);
/* Like txn_check_schema, before the current table loses rows. Sets op.error. */
int commit_check_removal(struct commit *commit);
/* True if the transaction has the converted rows of a decided commit that removes rows. It then acts
 * in that commit's turn, and nothing may refuse it that could not refuse a decided one. */
bool commit_completes_removal(const struct txn *txn);
/* Goes to "arm", unless an operator has ended the transaction with the converted rows. The DELETE would then
 * take the new rows too, or leave the table with neither old nor new ones. */
void commit_arm_unless_orphaned(struct commit *commit);

/* True until the converted rows, if any, are in their tables. */
static inline bool commit_must_follow(const struct commit *commit)
{
    return commit->op.txn->record.converted_to && commit->follow == FOLLOW_DUE;
}

/* ---- commit_damage.c ---- */

/* Sets `damaged` for the current table's parts, once they are located. Worker thread. */
int commit_find_damage(struct commit *commit, struct error *error);
/* Those of them that would be attached next become PART_VANISHED. */
void commit_hold_back_damaged(struct commit_table *table);
/* Like commit_tell_vanished, for parts that may be damaged instead. */
void commit_tell_unusable(struct commit *commit, size_t n, size_t first);

/* ---- commit_explain.c ---- */

op_step_run commit_explain;

/* ---- commit_guard.c ---- */

/* Asserts what allows the step that is about to run. */
op_step_run commit_guard;

/* ---- commit_identity.c ---- */

/* True if a check has found another table, or another structure, than the parts were staged for. */
bool commit_saw_other_table(const struct commit *commit);
/* Finds the tables that are `suspect` or `unproven`. Worker thread. */
void commit_suspect_tables(struct commit *commit);
/* Clears the replicas that show no change, many with one query, and calls commit_identify_tables. */
void commit_sift_tables(struct commit *commit);
/* Asks ClickHouse about the rest, gives up the parts of those that are gone, and stores the outcome. */
void commit_identify_tables(struct commit *commit);
/* Makes the outcome say that a RENAME COLUMN has missed parts of the table. */
void commit_tell_renamed(struct commit *commit, const struct chxa_target *target);
/* The same for another ALTER that rewrites parts. */
void commit_tell_missed(struct commit *commit, const struct chxa_target *target);

/* ---- commit_note.c ---- */

/* Gives the record its note, if it wants one. */
void commit_note_outcome(const struct commit *commit, struct chxa_record *record);

/* ---- commit_outdated.c ---- */

op_step_run commit_views, commit_columns;
/* True if those steps are due. */
bool commit_must_find_changes(const struct commit *commit);
/* True if what they found stands in the way. commit->outdated then says so. */
bool commit_is_outdated(const struct commit *commit);
/* The same for a decided commit, whose tables must then get no more rows. Sets op.error. */
bool commit_refuses_outdated(struct commit *commit);

/* ---- commit_renamed.c ---- */

/* True if parts that the table's ALTERs have missed read rightly in its definition `now`. */
bool commit_reads_missed(const struct commit *commit, const struct commit_table *table,
                         const struct ch_table *now);
/* False if the table fits its parts, and never had a column renamed. Otherwise it gives up the parts
 * that an ALTER has missed, and goes on with commit_identify_tables. */
bool commit_checks_renames(struct commit *commit, struct commit_table *table,
                           const struct ch_table *now);

/* ---- commit_views.c ---- */

/* Finds out whether a table that ClickHouse does not list is retired. `missing` has the error for
 * that table, and may get a better message. */
typedef void commit_retired_cb(struct op *op, bool is_retired);
void commit_ask_retired(struct op *op, const struct chxa_target *target, struct error *missing,
                        commit_retired_cb *done);
/* Gives up the current table, which is retired. */
void commit_retire_table(struct commit *commit);

/* ---- commit_branches.c ---- */

op_step_run commit_ask, commit_gather;
/* True if ClickHouse must answer before the decision, in "quiet". A table's check may need no query,
 * and a shard whose server is down would then be missing while the others show their rows. */
bool commit_needs_clickhouse(const struct commit *commit, const struct txn *txn);
/* True if the step "ask" is due. */
bool commit_must_ask(const struct commit *commit);
/* Tells the branches of the decision. "gather" collects their answers. */
void commit_tell_branches(struct commit *commit);
/* True for a root with a DELETE, until "gather" has seen that its branches have attached their parts. */
bool commit_awaits_attaching(const struct commit *commit);
/* True if "gather" has seen each branch `placed` or finished, or if there are none. */
bool commit_branches_are_placed(const struct commit *commit);
/* Adds the outcomes of the gathered branches to the root's own. */
void commit_outcome_of_branches(const struct commit *commit, struct chxa_record *record);

/* ---- commit_copy.c ---- */

op_step_run commit_vet, commit_part, commit_yield, commit_outlast;
/* True if the step "vet" is due before the current table gets a part. */
bool commit_must_vet(const struct commit *commit);
/* True if tables are blocked for reasons that another replica may not have. */
bool commit_is_unable(const struct commit *commit);
/* Returns true if it has ended the step with "yield". or_else: commit_block, whose next call
 * returns false; or commit_quiet, after a pause. */
[[nodiscard]] bool commit_yield_ends_step(struct commit *commit, op_step_run *or_else);

/* ---- commit_quorum.c ---- */

/* True if the commit attaches parts that other replicas must have. */
bool commit_parts_need_quorum(const struct commit *commit);

/* ---- commit_settle.c ---- */

/* What "confirm" finds out about a part in doubt. commit_replica.c explains BOTH and STRAY. */
enum verdict {
    VERDICT_ATTACHED,
    VERDICT_AGAIN, /* not attached, and never will be */
    VERDICT_ANEW,  /* published, but ClickHouse has since replaced it with an empty part */
    VERDICT_BOTH,
    VERDICT_STRAY,
    VERDICT_UNKNOWN,
    VERDICT_COUNT
};

/* The number of parts with one verdict, and the first of them. */
struct tally {
    size_t n;
    const struct commit_part *first;
};

op_step_run commit_sync, commit_settle;
/* Sets the part's fate, and counts it in tallies[verdict]. */
void commit_give_verdict(struct commit_part *part, enum verdict verdict, struct tally *tallies);
/* Sets commit->doubt if parts must wait for ClickHouse or for an operator. */
void commit_tell_doubts(struct commit *commit, const struct tally *tallies);
/* Makes sure that these attached parts of the current table outlast a restart. Worker thread. */
int commit_keep_attached(const struct commit *commit, size_t disk,
                         const struct attached_part *parts, size_t n, struct error *error);
/* True if the steps "sync" and "settle" have work to do. */
bool commit_is_unsettled(const struct commit_table *table);

/* ---- commit_plain.c ---- */

/* Runs the step "confirm" for a table that is not replicated. */
void commit_confirm_plain(struct commit *commit);

/* ---- commit_replica.c ---- */

op_step_run commit_replica, commit_confirm;
/* Keeps what the table's journal needs of ZooKeeper's lists. */
void commit_take_lists(struct commit_table *table, const struct replica_lists *lists);
/* Writes the clones' names in the table to the journal, so that we can ask ZooKeeper about them
 * after they are gone. Best effort. Worker thread. */
void commit_note_seen(const struct commit *commit);

/* ---- commit_blocked.c ---- */

op_step_run commit_quiet, commit_mend, commit_retreat, commit_block, commit_resolve, commit_discard;

/* Call before handing parts to ClickHouse. Returns false, and takes over ending the step, if the
 * node lock is not held or the record may be outdated (another process may have replaced us). */
bool commit_may_act(struct commit *commit);
/* Starts over after the record was reread. */
void commit_restart(struct commit *commit);
/* Runs the step (NULL: the current one) later, with backoff. */
void commit_wait(struct commit *commit, op_step_run *step);
/* Retries from "quiet" because ClickHouse is unavailable. Does not mark the commit as blocked. */
void commit_wait_for_clickhouse(struct commit *commit, const struct error *error);
/* Blocks the current table until the next attempt and moves on, or goes to "discard" if an operator
 * asked for that. Takes ownership of the error's text. */
void commit_trouble(struct commit *commit, struct error *error);
/* The same for an overwrite or a DELETE that no retry may mend. If an operator has asked to discard, it gives up
 * the whole table. */
void commit_cannot_overwrite(struct commit *commit, struct error *error);
/* Gives up the current table, whose journal has forgotten work of a commit that is `placed`. */
void commit_give_up_placed(struct commit *commit);
/* Sets op->error: n parts of the table are missing. `first` is the index of the first one. */
void commit_tell_vanished(struct commit *commit, size_t n, size_t first);
/* Adds op->error to the outcome as a warning: the table was altered during the ATTACH, which cannot
 * be undone. */
void commit_tell_overtaken(struct commit *commit);
/* Clears the tables' errors and rewinds to the first unfinished table, for another attempt. */
void commit_forget_troubles(struct commit *commit);
/* The same, and forgets what the last attempt has found. */
void commit_begin_attempt(struct commit *commit);
/* If the worker thread failed, passes its error to commit_trouble and returns true. */
bool commit_work_failed(struct op *op);
/* Adds the operator's discard request to the record. */
txn_amend commit_amend_discarding;
/* Adds the part to those that the outcome lists as discarded. */
void commit_lose(struct commit *commit, struct commit_part *part);
/* Adds the given-up parts and the heuristic outcome, if any, to the record. */
txn_amend commit_outcome;
/* Moves the given-up parts to lost/. Worker thread. */
int commit_set_aside(struct commit *commit, struct error *error);

#endif

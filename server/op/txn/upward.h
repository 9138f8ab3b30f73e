/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls that go up to a higher folder. tests/lint/layers has the exact list.
 */
#ifndef CHXA_OP_TXN_UPWARD_H
#define CHXA_OP_TXN_UPWARD_H

#include "op/txn/claim.h"
#include "op/txn/txn.h"

/* ---- from txn/ to node/ ---- */

/* Gives a new transaction the states of the folders above, and frees them. */
void requests_txn_new(struct txn *txn);
void requests_txn_free(struct txn *txn);
/* Resets what shards/ knows of the xid, which now stands for another transaction. */
void requests_txn_reused(struct txn *txn);
/* Clears what the folders above kept for the transaction's exclusive operation, which has ended. */
void requests_op_ended(struct txn *txn);
/* Loads the transaction if need be, and serves its waiters. May free it. */
void requests_serve(struct txn *txn);
/* Starts recovery now, or after the running one has ended. */
void recover_again(struct coord *coord);

/* ---- from commit/ to repair/ ---- */

enum conversion {
    CONVERSION_RUNS,  /* it is txn->convert, and wakes the commit at its end */
    CONVERSION_WORKS, /* the dry run has passed */
    CONVERSION_FAILS, /* it has failed, and it is too early for the next try */
};

/* Converts the rows of a commit that only lossless ALTERs hold up. schemas: any text that changes with
 * its tables' definitions. tries: a dry run. Sets the error if it FAILS. */
enum conversion convert_by_itself(struct txn *txn, const char *schemas, bool tries,
                                  struct error *error);

/* ---- from shards/ to write/: a share for this node is a write (coord_write_start) ---- */

/* Fails the write like coord_write_fail. If it has shares, it does so even after the body's end. */
void write_cancel(struct coord_write *write, int code, const char *message);

/* ---- from write/ to dedup/ ---- */

/* Where an INSERT's settings allow deduplication. */
enum dedup_scope { DEDUP_NOWHERE, DEDUP_TABLE, DEDUP_VIEWS_TOO };
/* What a server compares that would queue the INSERT, and has no unified ids. */
enum dedup_queue {
    DEDUP_UNQUEUED,
    DEDUP_BY_INSERT, /* with async_insert_deduplicate */
    DEDUP_BY_FLUSH,  /* all that it flushes together, so equal INSERTs may both be stored */
};
typedef void dedup_scope_cb(void *arg, int code, struct error *error, enum dedup_scope scope,
                            enum dedup_queue queue);
/* Finds the scope in the INSERT's settings and its user's profile. If the profile is cached, the
 * callback comes before this function returns. */
void dedup_find_scope(struct coord *coord, const struct dedup_insert *insert, dedup_scope_cb *done,
                      void *arg);

/* What it points to must live until the callback. */
struct direct_question {
    const char *xid;
    const struct ch_table *table;
    const struct chxa_write *entry; /* staged for that table, but not yet recorded */
    const struct claims *claims;    /* with ClickHouse's ids; or NULL */
    const char *token;              /* or NULL */
    bool is_queued;                 /* DEDUP_BY_INSERT */
    bool asks_old_token;            /* see op/dedup/token_upgrade.h */
};
enum direct_verdict {
    DIRECT_NEW,
    DIRECT_STORED, /* the table knows each block, and has all the rows */
    DIRECT_UNSURE, /* anything between */
};
/* After an error, a later try may succeed. */
typedef void direct_cb(void *arg, int code, struct error *error, enum direct_verdict verdict);
/* Tells whether the write repeats an INSERT that has left no claim. */
void direct_insert_find(struct coord *coord, const struct direct_question *question,
                        direct_cb *done, void *arg);

/* repeats: a set of write ids, valid during the call. Errors as for claims_judged_cb. */
typedef void repeats_found_cb(void *arg, int code, struct error *error, json_t *repeats);
/* Finds the writes that a commit would now drop, among those that fill these tables (a set of
 * "database.table"). It changes nothing, and other writes may run meanwhile. Returns true, without
 * calling done, if none of them can be a repeat. */
bool taken_claims_foresee(const struct txn *txn, const json_t *tables, repeats_found_cb *done,
                          void *arg);

/* ---- from commit/ to dedup/ ---- */

enum claims_occasion {
    CLAIMS_REFUSED, /* the store has refused a prepare or a decision for a claim (txn_claims.h) */
    CLAIMS_AHEAD,   /* the prepare is about to do what would keep a repeat from being dropped */
    CLAIMS_OWN,     /* it begins: compare the writes only with each other */
};
/* Code 0: go on, or try again. If it has dropped writes, the prepare must start over. REPEATED: a write
 * can be neither stored nor dropped. BUSY: that is not known yet. */
typedef void claims_judged_cb(void *arg, int code, struct error *error, bool has_dropped);
void taken_claims_judge(struct txn *txn, enum claims_occasion occasion, claims_judged_cb *done,
                        void *arg);

/* ---- from dedup/ to node/ ---- */

/* True while the store is over store_bytes_max. */
bool store_budget_is_full(const struct coord *coord);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Forwards the rows that a write has left in its outboxes (scratch/outbox.h): each shard's as a
 * share (share.h), all shards at once. Private to server/op.
 *
 * The result lists every share, those of later hops too. The write records that list in its line of
 * the journal, and only then do the shares count. So a write that fails on one shard leaves no row
 * on any, and its retry starts anew, even if the sharding key is random. The first failure cancels
 * the other shares.
 *
 * Threads: the loop's, except for forward_list. Callbacks come exactly once, on a later turn.
 */
#ifndef CHXA_OP_WRITE_FORWARD_H
#define CHXA_OP_WRITE_FORWARD_H

#include "op/shards/share.h"
#include "op/txn/claim.h"
#include "sql/insert_head.h"

struct forward;

/* Returns the state for forwarding one write. origin has the write's settings from the URL; head
 * has its statement's. The settings are copied. All else must live as long as the result. */
struct forward *forward_new(const struct share_origin *origin, const struct insert_head *head,
                            const struct view_graph *graph, struct txn_target *target);
/* Frees that state. No callback may be pending. NULL is fine. */
void forward_free(struct forward *forward);

/* Gives every shard this DELETE. Its texts must live as long as `forward`. */
void forward_add_delete(struct forward *forward, const struct share_delete *deletion);
/* Tells the members that the write has turned out to be no INSERT. */
void forward_only_remove(struct forward *forward);
/* Refuses a member whose partition key is not that of this table, for which ids were worked out. */
void forward_expect_key(struct forward *forward, const struct table_structure *structure);

/* Checks the INSERT's settings: see outbox_check_setting. */
int forward_check(const struct forward *forward, struct error *error);

/* Finds out whether every shard has a member that lets the caller insert, and whether a recent
 * write has shown that the members' views allow batches. It is for a write that would be answered
 * before it is forwarded. Returns true, with *ret_obstacle, if that is known at once. Otherwise
 * done is called. obstacle: a static text that says why the write is not batched; or NULL. */
typedef void forward_ready_cb(void *arg, const char *obstacle);
bool forward_is_ready(struct forward *forward, const char **ret_obstacle, forward_ready_cb *done,
                      void *arg);

/* Notes that the write is the INSERT of a batch of n_writes writes. Each may fill partitions_max
 * partitions; 0: the INSERT's own setting holds. sent: its keys are columns that each row has. */
void forward_note_batch(struct forward *forward, size_t n_writes, uint64_t partitions_max,
                        json_t *sent);
/* True if that batch has several writes. */
bool forward_is_joined(const struct forward *forward);
/* Returns the `reads` of all members' answers (share.h). */
json_t *forward_reads(const struct forward *forward);
/* Returns an object whose keys are the columns that a batched write must send, so that no now() of
 * a default reaches a key (views/clock_keys.h). It includes the members' columns, as far as
 * forward_is_ready or their answers have shown them. NULL: a member allows no batches. */
json_t *forward_clock_defaults(const struct forward *forward);
/* True if a member has answered with `reads_id`. NULL is fine. */
bool forward_reads_id(const struct forward *forward);
/* Returns the `key_sources` of all members' answers, or NULL. `forward` may be NULL. */
json_t *forward_key_sources(const struct forward *forward);

/* Notes the parts that the INSERT has left in the outbox of the graph's table i, and counts their
 * rows. view: what wrote to that table, or NULL. Errors as of scratch_list. Worker thread. */
int forward_list(struct forward *forward, size_t i, struct scratch *outbox, const char *view,
                 uint64_t *ret_rows, struct error *error);
/* Returns a hash of the values and shards of all those parts. */
uint64_t forward_content(const struct forward *forward);
/* Asks the members for the claims of the INSERT's own table. The token must live as long as `forward`. */
void forward_want_claims(struct forward *forward, const char *token, bool views_too);
/* Appends those claims, once the shares have ended, as the blocks of one INSERT. Returns false if there
 * are none. like: has the write's id, and whether it can be sure. */
bool forward_take_claims(const struct forward *forward, const struct claim *like,
                         struct claims *claims);

/* The error names shard and node, and may be moved out. spoiled: retire the outboxes. shares: an
 * array as in record/record_share.h; valid during the call. */
typedef void forward_cb(void *arg, struct error *error, bool spoiled, const json_t *shares);
/* Sends all shares. Returns false, without calling done, if the outboxes got no rows. */
bool forward_start(struct forward *forward, forward_cb *done, void *arg);
/* Cancels the running shares. The callback still comes. Does nothing before the start, or after the
 * callback. */
void forward_cancel(struct forward *forward);

/* For the client's answer: adds the bytes and parts that its rows take on their shards to a shallow
 * copy of the write's entry. Pure. */
void forward_add_totals(struct chxa_write *shown);

#endif

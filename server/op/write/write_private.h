/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of a write. Private to write.c and the files with its steps.
 */
#ifndef CHXA_OP_WRITE_WRITE_PRIVATE_H
#define CHXA_OP_WRITE_WRITE_PRIVATE_H

#include "base/buf.h"
#include "base/hash.h"
#include "op/shards/slot.h"
#include "op/shards/write_forward.h"
#include "op/txn/upward.h"
#include "op/txn/write_count.h"
#include "op/write/batch.h"
#include "op/write/write_inbox.h"
#include "op/write/write_parts.h"
#include "op/write/write_settings.h"
#include "op/write/write_values.h"
#include "op/write/write_watch.h"
#include "sql/insert_head.h"
#include "views/readers/view_readers.h"

/* See job/write_claims.h and job/write_repeat.c. */
struct write_repeat {
    const struct dedup_insert *insert; /* NULL: no client has sent the write */
    char *token;                       /* or NULL */
    bool has_write_id;
    enum dedup_scope scope; /* DEDUP_NOWHERE also if no table would know the rows */
    enum dedup_queue queue;
    enum scratch_use use;
    struct hash *body; /* its fingerprint, until that gives body_digest; or NULL */
    char body_digest[HASH_HEX_BYTES + 1];
    struct write_block *blocks;
    size_t n_blocks;
    size_t witness; /* the first table of the graph that may deduplicate the rows */
    struct claims claims;
    struct claim key; /* with a token: what its transaction knows it by */
    bool is_first;    /* no earlier write of its transaction counts */
};

/* See job/write_join.c. */
struct write_join {
    bool is_due;  /* it joins a batch if it can, although nobody has asked for one */
    json_t *sent; /* the columns that each row must have; NULL until they are known */
};

/* See delete/on_shards.c. */
struct write_spread {
    char *cluster;          /* of its ON CLUSTER; or NULL */
    char *database;         /* of the table that it has named, if that is not its target; or NULL */
    struct ch_table stored; /* the table behind its Distributed target, once it is loaded */
    char *zone;             /* of this server, once "freeze" has asked */
    struct buf arriving;    /* a share's condition, as far as it has come */
};

/* ClickHouse gains nothing by splitting such a body among threads, and little by a funnel. */
#define SMALL_BODY_BYTES (1u << 20)

/* See write_funnel.c. */
struct write_funnel {
    enum funnel_state {
        FUNNEL_UNSEEN,   /* not decided yet, or of no use */
        FUNNEL_COLLECTS, /* the start of the body decides, and then the settings */
        FUNNEL_BYPASSED,
        FUNNEL_AWAITED, /* its statements are running */
        FUNNEL_TAKEN,
        FUNNEL_MISCOUNTED,
    } state;
    char *obstacle;          /* why a large body has to bypass it; or NULL */
    uint64_t rows_read;      /* by the INSERT, as ClickHouse says */
    struct ch_params params; /* for the INSERT, if it takes the funnel */
};

/* The parts of a write that may read tables. TEXT_VALUES are those of its body. */
enum write_text { TEXT_CONDITION, TEXT_QUERY, TEXT_VALUES, TEXT_COUNT };

struct coord_write {
    struct op op;
    TAILQ_ENTRY(coord_write) link; /* in txn->write->writes while it counts as in flight */
    coord_cb *done;
    void *arg;
    void (*probe)(void *arg);
    void (*flow)(void *arg, bool want); /* of whoever sends the body now */
    void *flow_arg;
    /* what the client asked for */
    char *query, *write_id, *client_database;
    struct txn_options needs;
    int64_t created_ms; /* as in struct coord_write_params */
    struct write_repeat repeat;
    struct write_join join;
    bool names_epoch; /* the client gave an epoch: the next two fields apply */
    char *sink;       /* or NULL: the transaction's */
    uint64_t epoch;
    uint64_t body_bytes_told; /* declared by the client; 0: unknown */
    bool skip_views, committed_reads, is_trial, only_plans;
    bool asks_committed; /* committed_reads is its own option, so its query may read old rows too */
    struct coord_overwrite overwrite; /* its value is owned, and as overwrite_parse returns it */
    struct coord_reload reload;
    struct ch_params settings; /* after "profile", also those of the caller's profile */
    struct {
        struct ch_params params;
        bool reads;
        const struct coord_filler *filler;
        coord_ask *ask;
        bool has_tables;
        json_t *temporary; /* an array */
    } own;                 /* as struct coord_own */
    enum head_verb verb;   /* of the statement as it was sent: see delete/write_delete.h */
    bool erases;           /* that was an ALTER TABLE … DELETE */
    char *condition;       /* of its DELETE, or NULL; after "freeze", the frozen one */
    char *drops; /* its DROP PARTITIONs or its IN PARTITION, until their ids are known; or NULL */
    char
        *partition; /* the id for its IN PARTITION, which "freeze" adds to the condition; or NULL */
    bool is_late;   /* the step "late" has checked its DELETE: see delete/late_delete.h */
    json_t *sight;  /* see delete/sight.h; or NULL */
    struct write_spread spread;
    struct write_funnel funnel;
    json_t *names;                        /* see job/write_names.c; or NULL */
    struct own_rows *renamed[TEXT_COUNT]; /* see job/own_rows.h; each may be NULL */
    unsigned n_renamed;
    struct insert_head head;
    struct access_caller *caller; /* a counted reference; NULL: the node itself */
    struct coord_share share;     /* its view is owned */
    /* progress */
    bool batches;      /* it is the INSERT of a batch */
    bool reads_id;     /* its defaults or views read the query id */
    bool may_batch;    /* its statement, settings and tables allow batching */
    char *not_batched; /* with `batch`: why it runs by itself; else NULL */
    bool collects;     /* its body is kept in `kept` */
    bool kept_is_full; /* the body goes on beyond it */
    bool batched;      /* a batch has taken the body */
    struct buf kept;   /* body bytes buffered until their destination is known */
    size_t kept_held;  /* bytes charged to the memory budget */
    uint64_t behind;   /* it waits for earlier batches up to this one; 0: not yet known */
    struct batch_item item;
    struct error abort; /* code: the body will not come, or the transaction is being rolled back */
    struct error unwritable; /* code: ClickHouse refused the caller's INSERT for the table's sake */
    struct txn_target *target;
    struct view_graph *seen;     /* a counted reference: the definitions that it goes by */
    bool is_outdated;            /* one of them may have changed since it was loaded */
    size_t n_overwrites_checked; /* of the graph's tables */
    struct partition_key *keys;  /* one for each of them, if an overwrite needs any; or NULL */
    uint64_t *born;              /* likewise, for op/shards/share_replicas.h */
    struct replica *replica;     /* of the last table that "born" has asked for */
    struct error unless_rows;    /* refuses an overwrite that turns out to have no rows */
    uint64_t drop_bytes_max;     /* the caller's limit for an overwrite; 0: none */
    unsigned n_aliases;          /* that it has followed to its target */
    struct view_graph *graph;    /* a counted reference: the target and its views' targets */
    json_t *hosts;          /* {"database.table": its replicas}, see job/write_hosts.c; or NULL */
    bool may_lack_replicas; /* one of these has fewer than the shard has servers */
    json_t *rules;          /* of that graph: views/readers/view_rules.h; or NULL */
    bool has_old_rules;     /* they were loaded for an earlier write */
    struct view_plan plan;  /* what its views need under these rules */
    json_t *reads;          /* see write_unseen.c; or NULL */
    struct write_previews *previews; /* of tables that it reads; or NULL */
    struct scratch *scratch; /* a scratch table for each table of the graph, then the previews */
    bool retire;             /* the scratch tables' contents are unknown: do not reuse them */
    char *query_id;          /* of the INSERT */
    struct ch_request *freezing; /* a statement of job/as_caller.h; or NULL */
    struct ch_request *upload;
    bool is_filling;             /* own.filler runs the statement, in the place of an upload */
    bool is_long;                /* its statement reads, so only the transaction limits its time */
    struct write_watch *watch;   /* once such a statement is sent; else NULL */
    struct write_inbox *inbox;   /* or NULL */
    struct write_parts *parts;   /* NULL: the body has rows */
    struct write_values *values; /* guards the uploaded rows; or NULL */
    struct values_guard *unread; /* see job/unread_values.h; or NULL */
    bool is_uncombined;          /* its INSERT got WRITE_COMBINES = 0 */
    /* Its own answers hold for it, even if the rules have changed again meanwhile. */
    bool has_asked_sight, has_asked_readers, has_asked_mutators;
    bool body_ended, held_back;
    bool is_over; /* already failed; now checking whether the writer is fenced */
    struct hash *hash;
    struct hash *as_sent;     /* of the encoded body, only if it repeats a write of 8f42924 */
    bool is_encoded;          /* as_sent has been fed */
    struct chxa_write write;  /* what will be recorded */
    struct chxa_write *views; /* the same for the views' targets: graph->tables[1…] */
    bool replaying;           /* the write_id is known: only compare */
    bool recording;           /* it has passed the limits, and counts against them */
    uint64_t rows_written;    /* as ClickHouse says; or WRITE_COUNT_UNKNOWN */
    uint64_t rows_sent;       /* from an inbox; or WRITE_COUNT_UNKNOWN */
    struct write_count rows_read;
    struct forward *forward; /* NULL: the graph has no outbox */
    struct slot slot;        /* for the outboxes */
};

/* Returns how many tables the INSERT writes to. */
static inline size_t n_filled(const struct coord_write *write)
{
    return write->graph ? write->graph->n_tables : 1;
}

/* True for a repeat whose client sends its rows only to a statement. They go into an inbox, are
 * compared, and dropped. */
static inline bool repeats_into_inbox(const struct coord_write *write)
{
    return write->replaying && write->own.filler && coord_write_needs_body(write);
}

/* Returns the INSERT that fills the scratch tables: the client's, or the one that copies a plain
 * inbox. */
static inline struct write_insert insert_of(const struct coord_write *write)
{
    const struct write_inbox *inbox = write->inbox;
    bool copies = inbox && inbox->query && !inbox->is_full;
    return (struct write_insert){copies ? inbox->query : write->query,
                                 copies ? &inbox->head : &write->head,
                                 write->graph,
                                 write->settings.items,
                                 write->settings.n,
                                 write->share.hop || inbox};
}

/* Returns the INSERT of a batch that the write joins. */
static inline struct write_insert insert_for_batch(const struct coord_write *write)
{
    struct write_insert insert = insert_of(write);
    if (write->inbox && write->inbox->columns) {
        insert.query = write->inbox->query;
        insert.head = &write->inbox->head;
    }
    return insert;
}

/* True for a client's write in a transaction that has `batch`, or may get it now. */
static inline bool follows_batches(const struct coord_write *write)
{
    return (write->op.txn->record.batch || write->join.is_due) && !write->batches &&
           write->share.hop == 0;
}

/* Returns the columns that a batched write must send (views/clock_keys.h). NULL: none would
 * help. */
static inline json_t *clock_defaults_of(const struct coord_write *write)
{
    if (write->join.sent)
        return write->join.sent;
    return write->forward ? forward_clock_defaults(write->forward) : write->graph->clock_defaults;
}

/* Returns the database in which the write's views look for a name without one. */
static inline const char *write_current_database(const struct coord_write *write)
{
    return write->client_database ? write->client_database : write->op.coord->caps.default_database;
}

static inline bool write_runs_lookup(const struct coord_write *write, const struct lookup *lookup)
{
    const struct write_insert insert = insert_of(write);
    return lookup->table || !lookup->is_column || !write_settings_sends(&insert, lookup->name);
}

/* True if the entry adds or removes rows. A view's entry is recorded only then. */
static inline bool changes_table(const struct chxa_write *entry)
{
    return entry->n_parts || entry->overwrite || entry->condition;
}

/* A table that the INSERT wrote to, and its entry. Index 0 is the target; views' targets follow. */
struct filled {
    struct scratch *scratch;
    const struct ch_table *table;
    struct chxa_write *entry;
};

static inline struct filled filled_at(struct coord_write *write, size_t i)
{
    return (struct filled){&write->scratch[i], &write->graph->tables[i],
                           i ? &write->views[i - 1] : &write->write};
}

/* ---- write.c ---- */

/* Returns true, and ends the step, if the write was aborted. */
bool write_gave_up(struct coord_write *write);
/* Calls unfit_ends_step for a client's own write. False for a batch, a share or a trial. */
bool write_finds_unfit(struct coord_write *write, const char *database, const char *table);

/* ---- write_admit.c ---- */

op_step_run write_fence, write_admit, write_compare, write_access;
/* Finds the INSERT's own entry, not its views'. */
const struct chxa_write *write_find(const struct txn *txn, const char *write_id);

/* ---- write_readers.c ---- */

/* Each returns true, and ends the step "source" or "inbox", unless the write is known to show nobody
 * too much. */
bool write_readers_end_step(struct coord_write *write);
bool write_mutators_end_step(struct coord_write *write);

/* ---- write_plan.c ---- */

op_step_run write_target, write_views, write_profile, write_quorum, write_shards;
/* Returns true, and loads the rules again, if the write went by old ones. The step then fails, or
 * runs again. Call it after the INSERT. */
bool write_reloads_rules(struct coord_write *write);

/* ---- write_source.c, write_inbox.c ---- */

op_step_run write_source, write_grant, write_inbox_kind;
op_step_run write_inbox, write_fill, write_count_inbox;
/* True for a name that ClickHouse would not take for a setting in a URL. */
bool write_is_parameter(const char *name);
/* Returns the URL's parameters for a statement with the caller's login. The caller clears them. */
struct ch_params write_caller_params(const struct coord_write *write, const char *database);

/* ---- job/ ---- */

op_step_run write_names, write_query, write_rename, write_scope, write_repeat, write_direct;
/* Returns the first of "names", "cluster" and "target" that the write needs. */
op_step_run *write_after_access(const struct coord_write *write);
/* Returns true if the session must first tell which tables the text's query parameters name. The write
 * then goes to `next`, or fails. */
[[nodiscard]] bool write_names_ends_step(struct coord_write *write, const char *text, size_t len,
                                         op_step_run *next);
/* Returns the value of such a parameter, from the session or the request. arg is the write. */
insert_parameter write_find_name;
op_step_run write_note_reads;
/* Fills write->hosts. True: the step "quorum" runs again when more are known, or fails. */
[[nodiscard]] bool write_hosts_ends_step(struct coord_write *write);

/* True if the tables that it reads must be noted (job/noted_reads.h). */
bool write_notes_reads(const struct coord_write *write);
/* Returns the first of "query", "blind" and "source" that the write needs. */
op_step_run *write_first_check(const struct coord_write *write);
/* True if the write may need claims. Its graph must be loaded. */
bool write_may_repeat(const struct coord_write *write);
/* Takes a piece of the body, before it is counted. */
void write_repeat_put(struct coord_write *write, const void *data, size_t len);
void write_repeat_clear(struct write_repeat *repeat);
/* True if the write, whose body has ended, must run by itself because of its token. */
bool write_repeat_bars_batch(struct coord_write *write);
/* Notes the rows of a write that has succeeded, after the transaction has taken its entry. */
void write_repeat_remember(struct coord_write *write);

op_step_run write_quota, write_join_scope, write_note_joining, write_join;
/* Sets join.is_due, once the target is known. */
void write_join_plan(struct coord_write *write);
/* Returns why such a write cannot join, or NULL. batch_rules_check must have passed. */
char *write_join_check(struct coord_write *write, const struct caller_profile *profile);
/* Counts a write that has succeeded. */
void write_join_count(struct coord_write *write);

/* ---- write_blocks.c ---- */

/* True if the client sends blocks that are the rows of named columns, and nothing else. */
bool write_blocks_are_plain(const struct coord_write *write);
/* Sets inbox->columns for such a write, unless its rows travel in another format. */
void write_blocks_expect(struct coord_write *write);
/* True if a write with an inbox may join a batch; batch_rules_check must pass too. user: NULL for
 * the node's account. */
bool write_blocks_may_join(const struct coord_write *write, const struct caller_profile *profile,
                           const char *user);
/* Has the filler collect the client's blocks, and returns as write_collect does. Afterwards
 * body_ended says whether `kept` has the rows. */
bool write_blocks_collect(struct coord_write *write);
/* Drops the collected rows, because they go into the inbox after all. The filler still has them. */
void write_blocks_drop(struct coord_write *write);

/* ---- write_overwrite.c ---- */

op_step_run write_overwrite, write_database, write_born, write_replicas, write_account, write_key;
void write_overwrite_clear(struct coord_write *write);
/* For "profile": finds drop_bytes_max. profile may be NULL. Sets op.error. */
int write_take_drop_limit(struct coord_write *write, const struct caller_profile *profile);
/* Checks the staged entries against the transaction's overwrites and its own. Sets op.error. */
int write_check_overwrites(struct coord_write *write);
/* Notes its overwrites in the journals, durably. Worker thread. */
int write_begin_overwrites(struct coord_write *write, struct error *error);

/* ---- write_written.c ---- */

#define WRITE_COMBINES "optimize_on_insert"
/* True if the engines must leave the INSERT's rows as they are. */
bool write_must_not_combine(const struct coord_write *write);
/* For "record": refuses the write if overwrite=written could miss a partition. */
int write_check_written(struct coord_write *write, struct error *error);

/* ---- write_grants.c ---- */

/* `error` is NULL if no grant is missing. It may come at once, and does not if the write gives up. */
typedef void write_grants_cb(struct coord_write *write, struct error *error);
/* Checks the grants of those who read for the write. user: NULL for the node's account. */
void write_check_grants(struct coord_write *write, const char *user, write_grants_cb *done);

/* ---- write_unseen.c ---- */

/* Ends the step "profile": lists what the write reads, and checks that. */
void write_find_reads(struct coord_write *write);
/* Checks it again, after a wait for earlier batches, or without previews. Sets op.error. */
int write_check_reads(struct coord_write *write);
/* Checks the write's reads once its shares are staged, with what their views have read. */
int write_check_unseen_on_shards(struct coord_write *write);

/* ---- write_preview.c ---- */

op_step_run write_preview;
/* Asks for a preview of the table. Returns NULL, or why the write has to do without. */
const char *write_preview_want(struct coord_write *write, const char *database, const char *table);
bool write_has_previews(const struct coord_write *write);
/* For "scratch": returns the write's graph, with its previews. NULL: the step has ended. */
struct view_graph *write_graph_to_mirror(struct coord_write *write);
/* If the error may be due to the previews, takes it, ends the step, and returns true. */
[[nodiscard]] bool write_preview_failure_ends_step(struct coord_write *write, int code,
                                                   struct error *error);
/* Checks that the views may still read the previews. Call it after the INSERT, if the row policies
 * have changed. Sets op.error. */
int write_previews_check_again(struct coord_write *write);
void write_previews_free(struct write_previews *previews);

/* ---- write_funnel.c ---- */

/* True for the body of a client or a batch, if it may be large and is parsed into LowCardinality columns. */
bool write_funnel_may_gain(const struct coord_write *write, const struct view_graph *graph);
/* Settles whether the body takes the funnel. False: the step runs again when that is done, or fails. */
bool write_funnel_decide(struct coord_write *write);
/* Checks that the funnel has passed on all rows, and takes its share out of rows_written. rows: those
 * in the parts of each table. Worker thread. */
int write_funnel_count(struct coord_write *write, const uint64_t *rows, struct error *error);

/* ---- write_body.c ---- */

op_step_run write_batch, write_insert;
/* Gathers the body in `kept`, as far as it fits. False: the step runs again when that is done. */
bool write_collect(struct coord_write *write);
/* Sends the statement, and then the body. This sets its id and its time limit. done must first call
 * write_upload_ended. */
void write_upload(struct coord_write *write, struct ch_statement *statement, ch_answer_cb *done);
void write_upload_ended(struct coord_write *write, const struct ch_answer *answer);
/* Passes on bytes that are not the client's. */
void write_send(struct coord_write *write, const void *data, size_t len);
/* Appends to `kept`. Returns false if the body is now too large to batch, or memory is short. */
bool write_keep(struct coord_write *write, const void *data, size_t len);
/* Frees the buffered bytes of the body. */
void write_drop_kept(struct coord_write *write);
/* Passes the facts of a batch to forward_note_batch, if its INSERT has shares. Call it before the
 * body ends. */
void write_note_batch(struct coord_write *write, size_t n_writes, uint64_t partitions_max,
                      json_t *sent);
/* Ends the step: puts the collected body into a batch, or goes on without one if may_batch is off. */
void write_batch_or_not(struct coord_write *write);
/* Replaces all but printable ASCII in a text for a header, and returns it. NULL is fine. */
char *write_printable(char *text);
/* Notes why the write runs by itself, and takes that text. NULL changes nothing. */
void write_keep_apart(struct coord_write *write, char *reason);
/* The reason for a body beyond batch_body_bytes_max. */
#define WRITE_TOO_LARGE_TO_BATCH "its body is larger than batch_body_bytes_max, or memory is short"

/* ---- write_stage.c ---- */

op_step_run write_journal, write_announce, write_turn, write_scratch, write_link, write_empty,
    write_forward, write_record;
/* Ends a step with the first of "late", "sight", "repeat" and "record" that the write still needs. */
void write_go_to_record(struct coord_write *write);
/* Removes the parts that the write has linked, and ends it with op.error, which may be none. */
void write_unstage(struct coord_write *write);
/* Removes them, and goes on to record the write without rows. */
void write_drop_rows(struct coord_write *write);

#endif

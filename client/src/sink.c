/* SPDX-License-Identifier: Apache-2.0
 *
 * The checkpointing sink: open, write, snapshot, notify, close.
 *
 * Phases of the transaction that takes the rows. Only a snapshot leads out of OPEN, and a snapshot
 * that failed halfway resumes where it stopped:
 *
 *   NONE   no transaction: no rows came since the last snapshot
 *     v  begin, with the first batch
 *   OPEN   takes rows
 *     v  flush, end
 *   ENDED  every row is staged; no more are taken
 *     v  prepare                     -> becomes an entry of `state`: waits for its checkpoint
 *   NONE
 *
 * Any phase can go to FAILED. The rows since the last snapshot are then lost to this handle. It can
 * still commit, but not write.
 *
 * Exactly-once depends on three rules. An entry is added before the state is returned, and is
 * committed only after the caller confirms that state. The next open rolls back every transaction
 * that the state does not list. Commits run in order and stop at the first unfinished one, so the
 * sink's last commit proves that all earlier ones are committed.
 *
 * An open sink begins its transactions one after another, at the same node; if that is down, at
 * another node of the same store. So the store's counter shows which was last.
 *
 * Two writers that are given the same epoch do not fence each other. Such a sink therefore does not
 * rest in NONE: it always has a transaction, which a later writer finds and rolls back. That
 * writer would miss one that is moving to another node, so these do not move.
 */
#include "client/src/internal.h"
#include "client/src/sink_state.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ROLLBACK_DEADLINE_MS 10000u
#define EPOCHS               (1u << 20) /* an open raises the epoch by a random 1…EPOCHS */

enum phase { NONE, OPEN, ENDED, FAILED };

struct chxa_sink {
    struct chxa_client *client; /* the caller's */
    enum phase phase;
    struct cx_sink_state state;             /* name, epoch, last prepared seq, pending entries */
    size_t entries_max;                     /* room in state.entries */
    bool has_checkpoint;                    /* state.checkpoint comes from this handle's snapshot */
    bool has_rows;                          /* the open transaction has got a batch */
    char start[9];                          /* random; part of every xid */
    uint64_t begun;                         /* seq of the transaction begun last */
    struct chxa_txn *txn;                   /* set in OPEN and ENDED; may remain in FAILED */
    struct chxa_stream *stream;             /* set in OPEN; may remain in FAILED */
    char owner_url[CHXA_URL_BYTES_MAX + 1]; /* of its last transaction; "" before the first */
    char why[CHXA_MESSAGE_BYTES_MAX + 64];  /* FAILED: the first failure */
    /* options */
    struct chxa_stream_options stream_options; /* query: the copy below */
    char *query;
    uint64_t timeout_ms, commit_deadline_ms;
    size_t pending_max;
    unsigned quorum, copies, copies_min;
    uint64_t given_epoch; /* or 0 */
};

/* ---- the transaction that takes the rows ---- */

static int fail_for_good(struct chxa_sink *sink, struct chxa_error *error)
{
    sink->phase = FAILED;
    snprintf(sink->why, sizeof sink->why, "%s: %s", chxa_error_name(error->code), error->message);
    return error->code;
}

static int failed_before(const struct chxa_sink *sink, struct chxa_error *error)
{
    return cx_fail(error, CHXA_ERR_FAILED_BEFORE, "the sink has failed: restart it. The cause: %s",
                   sink->why);
}

/* Whether the same call may be repeated on this handle. */
static bool may_pass(const struct chxa_error *error)
{
    return error->retryable || error->outcome == CHXA_OUTCOME_UNKNOWN ||
           error->code == CHXA_ERR_UNREACHABLE || error->code == CHXA_ERR_NO_MEMORY;
}

/* NONE -> OPEN, at owner_url if set. A failure changes only `begun`. */
static int begin(struct chxa_sink *sink, struct chxa_error *error)
{
    const struct chxa_start_options options = {.sink = sink->state.name,
                                               .epoch = sink->state.epoch,
                                               .timeout_ms = sink->timeout_ms,
                                               .quorum = sink->quorum,
                                               .copies = sink->copies,
                                               .copies_min = sink->copies_min};
    char xid[CHXA_XID_BYTES_MAX + 1];
    assert(sink->txn == NULL && sink->stream == NULL);
    memset(error, 0, sizeof *error);
    cx_sink_xid(sink->state.name, sink->state.epoch, ++sink->begun, sink->start, xid);
    int code = cx_start(sink->client, sink->owner_url[0] ? sink->owner_url : NULL, true, xid,
                        &options, &sink->txn, error);
    if (code == 0)
        code = chxa_stream_open(sink->txn, &sink->stream_options, &sink->stream, error);
    if (code) {
        chxa_txn_free(sink->txn);
        sink->txn = NULL;
        return code;
    }
    snprintf(sink->owner_url, sizeof sink->owner_url, "%s", chxa_txn_owner_url(sink->txn));
    sink->txn->stays = sink->given_epoch != 0;
    sink->phase = OPEN;
    sink->has_rows = false;
    return cx_done(error);
}

/* Drops the stream and the handle without ending the transaction. */
static void let_go(struct chxa_sink *sink)
{
    chxa_stream_abort(sink->stream);
    chxa_txn_free(sink->txn);
    sink->stream = NULL;
    sink->txn = NULL;
}

static int roll_back(struct chxa_sink *sink, const char *reason, struct chxa_error *error)
{
    char xid[CHXA_XID_BYTES_MAX + 1];
    if (sink->txn == NULL)
        return cx_done(error);
    snprintf(xid, sizeof xid, "%s", chxa_txn_xid(sink->txn));
    let_go(sink);
    return chxa_rollback(sink->client, xid, sink->owner_url, reason, ROLLBACK_DEADLINE_MS, error);
}

int chxa_sink_write(struct chxa_sink *sink, const void *batch, size_t batch_bytes, uint64_t rows,
                    struct chxa_error *error)
{
    error = cx_error_start(error);
    if (sink->phase == FAILED)
        return failed_before(sink, error);
    if (sink->phase == ENDED)
        return cx_fail(error, CHXA_ERR_MISUSE, "the last snapshot has failed: repeat it first");
    if (batch_bytes == 0)
        return cx_done(error);
    int code = sink->phase == NONE ? begin(sink, error) : 0;
    if (code == 0)
        code = chxa_stream_append(sink->stream, batch, batch_bytes, rows, error);
    sink->has_rows = true;
    return code ? fail_for_good(sink, error) : 0; /* or a snapshot could miss this batch */
}

/* ---- snapshot ---- */

static int reserve_entry(struct chxa_sink *sink, struct chxa_error *error)
{
    struct cx_sink_state *state = &sink->state;
    if (state->n_entries >= sink->pending_max)
        return cx_fail(error, CHXA_ERR_BUSY,
                       "%zu transactions wait for their checkpoints to complete (pending_max)",
                       state->n_entries);
    if (state->n_entries < sink->entries_max)
        return 0;
    size_t room = sink->entries_max ? sink->entries_max * 2 : 4;
    struct cx_sink_entry *entries = cx_realloc(state->entries, room * sizeof *entries);
    if (entries == NULL)
        return cx_no_memory(error);
    state->entries = entries;
    sink->entries_max = room;
    return 0;
}

/* OPEN -> ENDED */
static int end_writing(struct chxa_sink *sink, struct chxa_error *error)
{
    int code = chxa_stream_flush(sink->stream, error);
    if (code)
        return may_pass(error) ? code : fail_for_good(sink, error);
    code = chxa_stream_close(sink->stream, error);
    sink->stream = NULL;
    if (code == 0)
        code = chxa_end(sink->txn, error);
    if (code)
        return fail_for_good(sink, error);
    snprintf(sink->owner_url, sizeof sink->owner_url, "%s", chxa_txn_owner_url(sink->txn));
    sink->phase = ENDED;
    return 0;
}

/* ENDED -> NONE */
static int prepare(struct chxa_sink *sink, uint64_t checkpoint, const char *meta,
                   struct chxa_error *error)
{
    struct cx_sink_state *state = &sink->state;
    const char *xid = chxa_txn_xid(sink->txn);
    int code = chxa_prepare(sink->client, xid, sink->owner_url, meta, 0, error);
    if (code)
        return may_pass(error) ? code : fail_for_good(sink, error);
    assert(state->n_entries < sink->entries_max);
    struct cx_sink_entry *entry = &state->entries[state->n_entries++];
    entry->checkpoint = checkpoint;
    entry->seq = state->seq = sink->begun;
    snprintf(entry->xid, sizeof entry->xid, "%s", xid);
    let_go(sink);
    sink->phase = NONE;
    return 0;
}

/* Runs the snapshot's remaining steps, starting from the current phase. */
static int move_on(struct chxa_sink *sink, uint64_t checkpoint, const char *meta,
                   struct chxa_error *error)
{
    int code = 0;
    if (sink->phase == OPEN && sink->has_rows) {
        code = reserve_entry(sink, error);
        if (code == 0)
            code = end_writing(sink, error);
    }
    if (code == 0 && sink->phase == ENDED)
        code = prepare(sink, checkpoint, meta, error);
    if (code == 0 && sink->phase == NONE && sink->given_epoch && begin(sink, error))
        code = may_pass(error) ? error->code : fail_for_good(sink, error);
    return code;
}

int chxa_sink_snapshot(struct chxa_sink *sink, uint64_t checkpoint, const char *meta,
                       void **ret_state, size_t *ret_state_bytes, struct chxa_error *error)
{
    error = cx_error_start(error);
    struct cx_sink_state *state = &sink->state;
    uint64_t newest = state->n_entries ? state->entries[state->n_entries - 1].checkpoint : 0;
    if (sink->phase == FAILED)
        return failed_before(sink, error);
    if ((sink->has_checkpoint && checkpoint <= state->checkpoint) || checkpoint < newest)
        return cx_fail(
            error, CHXA_ERR_INVALID_REQUEST, "checkpoint %llu must be newer than %llu",
            (unsigned long long)checkpoint,
            (unsigned long long)(newest > state->checkpoint ? newest : state->checkpoint));
    int code = meta ? cx_json_check_meta(meta, error) : 0;
    if (code == 0)
        code = move_on(sink, checkpoint, meta, error);
    if (code)
        return code;
    struct cx_sink_state given = *state;
    given.checkpoint = checkpoint;
    code = cx_sink_state_encode(&given, ret_state, ret_state_bytes);
    if (code)
        return cx_no_memory(error);
    state->checkpoint = checkpoint;
    sink->has_checkpoint = true;
    return cx_done(error);
}

/* ---- notify ---- */

/* For an entry that no node knows: true if the sink's last commit is this entry or a later one. */
static bool is_committed(const struct cx_sink_state *state, const struct cx_sink_entry *entry,
                         const char *last_xid)
{
    uint64_t epoch, last_epoch, last_seq, seq;
    return cx_sink_xid_read(state->name, entry->xid, &epoch, &seq) &&
           cx_sink_xid_read(state->name, last_xid, &last_epoch, &last_seq) &&
           (last_epoch > epoch || (last_epoch == epoch && last_seq >= seq));
}

static int commit_one(struct chxa_sink *sink, const struct cx_sink_entry *entry, uint64_t deadline,
                      struct chxa_error *error)
{
    uint64_t now = cx_now_ms();
    /* Never one-phase: a machine restored to a point before the prepare may be missing rows. */
    int code = chxa_commit(sink->client, entry->xid, sink->owner_url, false,
                           deadline > now ? deadline - now : 1, error);
    if (code != CHXA_ERR_TXN_NOT_FOUND)
        return code;
    struct chxa_checkpoint last;
    struct chxa_error asked;
    if (chxa_sink_last_committed(sink->client, sink->state.name, &last, &asked) != 0)
        return code;
    chxa_free(last.meta);
    return is_committed(&sink->state, entry, last.xid) ? cx_done(error) : code;
}

int chxa_sink_notify_complete(struct chxa_sink *sink, uint64_t checkpoint, struct chxa_error *error)
{
    struct chxa_error gave_up = {0};
    error = cx_error_start(error);
    struct cx_sink_state *state = &sink->state;
    uint64_t deadline = cx_deadline(cx_now_ms(), sink->commit_deadline_ms);
    size_t n = 0;
    int code = 0;
    for (; n < state->n_entries && state->entries[n].checkpoint <= checkpoint; n++) {
        code = commit_one(sink, &state->entries[n], deadline, error);
        if (code == CHXA_ERR_HEURISTIC)
            gave_up = *error; /* it has ended: report it once, and commit the later ones */
        else if (code)
            break;
        code = 0;
    }
    state->n_entries -= n;
    if (n)
        memmove(state->entries, state->entries + n, state->n_entries * sizeof *state->entries);
    if (gave_up.code) /* a later entry that failed stays pending, and is reported next time */
        *error = gave_up;
    return code || gave_up.code ? error->code : cx_done(error);
}

size_t chxa_sink_pending(const struct chxa_sink *sink)
{
    return sink->state.n_entries;
}

uint64_t chxa_sink_epoch(const struct chxa_sink *sink)
{
    return sink->state.epoch;
}

/* ---- close ---- */

static void sink_free(struct chxa_sink *sink)
{
    let_go(sink);
    cx_sink_state_clear(&sink->state);
    free(sink->query);
    free(sink);
}

int chxa_sink_close(struct chxa_sink *sink, struct chxa_error *error)
{
    error = cx_error_start(error);
    if (sink == NULL)
        return cx_done(error);
    int code = roll_back(sink, "its sink was closed before a snapshot", error);
    sink_free(sink);
    return code;
}

/* ---- open ---- */

/* Opening a sink restores it:
 *
 * 1. Read the state and the sink's last commit, and check that the state is up to date.
 * 2. Fence older writers. Then, at every node, commit what the state lists and roll back the rest.
 * 3. Check the last commit again, now that no older writer can commit.
 *
 * After a failure at any point, the same call can be retried. */

static int check_options(const struct chxa_sink_options *options, struct chxa_error *error)
{
    if (!cx_sink_name_valid(options->name))
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "name is not 1-%u of A-Z a-z 0-9 . _ : -",
                       CX_SINK_NAME_BYTES_MAX);
    if (options->epoch > INT64_MAX || options->timeout_ms > INT64_MAX)
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                       "epoch and timeout_ms must be at most 2^63-1");
    if (options->pending_max < 1 || options->pending_max > CX_SINK_PENDING_MAX)
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "pending_max is 1-%u", CX_SINK_PENDING_MAX);
    return cx_stream_check(&options->stream, error);
}

static struct chxa_sink *sink_new(struct chxa_client *client,
                                  const struct chxa_sink_options *options)
{
    struct chxa_sink *sink = cx_alloc(sizeof *sink);
    uint32_t chance;
    if (sink == NULL)
        return NULL;
    cx_random(&chance, sizeof chance);
    snprintf(sink->start, sizeof sink->start, "%08" PRIx32, chance);
    sink->client = client;
    sink->query = cx_strdup(options->stream.query);
    sink->stream_options = options->stream;
    sink->stream_options.query = sink->query;
    sink->timeout_ms = options->timeout_ms;
    sink->commit_deadline_ms = options->commit_deadline_ms ? options->commit_deadline_ms : 120000;
    sink->pending_max = options->pending_max;
    sink->quorum = options->quorum;
    sink->copies = options->copies;
    sink->copies_min = options->copies_min;
    sink->given_epoch = options->epoch;
    if (sink->query == NULL) {
        sink_free(sink);
        return NULL;
    }
    return sink;
}

static int read_state(struct chxa_sink *sink, const char *name, const void *bytes, size_t len,
                      struct chxa_error *error)
{
    const char *why = "";
    if (len == 0) {
        snprintf(sink->state.name, sizeof sink->state.name, "%s", name);
        return 0;
    }
    int code = cx_sink_state_decode(name, bytes, len, &sink->state, &why);
    sink->entries_max = sink->state.n_entries;
    if (code == CHXA_ERR_NO_MEMORY)
        return cx_no_memory(error);
    return code ? cx_fail(error, code, "the saved state of sink %s cannot be used: %s", name, why)
                : 0;
}

/* Refuses a state older than the last commit: the source would replay committed rows. */
static int check_newest(const struct cx_sink_state *state, const char *last_xid,
                        struct chxa_error *error)
{
    uint64_t epoch, seq;
    if (!cx_sink_xid_read(state->name, last_xid, &epoch, &seq) || epoch < state->epoch ||
        (epoch == state->epoch && seq <= state->seq))
        return 0;
    return cx_fail(
        error, CHXA_ERR_STATE_REFUSED,
        "the saved state of sink %s is too old: %s was committed after it, and its rows would be "
        "written twice. Restore the last completed checkpoint, or start without a state",
        state->name, last_xid);
}

/* Gets the sink's last commit, without meta. With has_state, checks that the state covers it. */
static int look(struct chxa_sink *sink, bool has_state, struct chxa_checkpoint *ret_last,
                struct chxa_error *error)
{
    int code = chxa_sink_last_committed(sink->client, sink->state.name, ret_last, error);
    if (code)
        return code;
    chxa_free(ret_last->meta);
    ret_last->meta = NULL;
    return has_state ? check_newest(&sink->state, ret_last->xid, error) : 0;
}

/* ---- recover ---- */

/* Called when a listed transaction is unknown. Drops entries that were committed and forgotten. */
static int drop_forgotten(struct chxa_sink *sink, struct chxa_error *error)
{
    struct cx_sink_state *state = &sink->state;
    struct chxa_checkpoint last;
    int code = look(sink, false, &last, error);
    if (code)
        return code;
    size_t kept = 0;
    for (size_t i = 0; i < state->n_entries; i++) {
        struct cx_sink_entry *entry = &state->entries[i];
        struct chxa_txn_record *record;
        code = chxa_get(sink->client, entry->xid, &record, error);
        if (code == 0)
            chxa_record_free(record);
        else if (code != CHXA_ERR_TXN_NOT_FOUND)
            return code;
        else if (is_committed(state, entry, last.xid))
            continue;
        else
            return cx_fail(error, CHXA_ERR_TXN_NOT_FOUND,
                           "transaction %s was prepared, but no node knows it now, and the last "
                           "commit of sink %s is %s: check whether its rows are in the table",
                           entry->xid, state->name, last.xid[0] ? last.xid : "nothing");
        state->entries[kept++] = *entry;
    }
    state->n_entries = kept;
    return 0;
}

static int recover_listed(struct chxa_sink *sink, uint64_t epoch, uint64_t deadline,
                          struct chxa_error *error)
{
    const struct cx_sink_state *state = &sink->state;
    uint64_t now = cx_now_ms();
    const char **xids = state->n_entries ? cx_alloc(state->n_entries * sizeof *xids) : NULL;
    if (state->n_entries && xids == NULL)
        return cx_no_memory(error);
    for (size_t i = 0; i < state->n_entries; i++)
        xids[i] = state->entries[i].xid;
    int code = chxa_sink_recover(sink->client, state->name, epoch, xids, state->n_entries, NULL,
                                 CHXA_ALL_OTHERS, deadline > now ? deadline - now : 1, error);
    free(xids);
    return code;
}

static int recover(struct chxa_sink *sink, uint64_t epoch, struct chxa_error *error)
{
    uint64_t deadline = cx_deadline(cx_now_ms(), sink->commit_deadline_ms);
    size_t before = sink->state.n_entries;
    /* Only fence at first. This request may arrive late, after another writer that drew a lower
     * epoch has prepared rows for its checkpoint. A late request may fence that writer, but must
     * not roll back those rows. */
    int code = chxa_sink_recover(sink->client, sink->state.name, epoch, NULL, 0, NULL, 0,
                                 sink->commit_deadline_ms, error);
    if (code == 0)
        code = recover_listed(sink, epoch, deadline, error);
    if (code == CHXA_ERR_TXN_NOT_FOUND) {
        code = drop_forgotten(sink, error);
        if (code == 0 && sink->state.n_entries == before)
            return cx_fail(error, CHXA_ERR_PENDING,
                           "a listed transaction is known again; try again");
        if (code == 0)
            code = recover_listed(sink, epoch, deadline, error);
    }
    return code;
}

/* For a given epoch. Each writer looks after its own begin, so of two that start together, at least
 * one sees the other. A twin fails at its next request, unless it has committed already. */
static int end_twins(struct chxa_sink *sink, const char *last_xid, struct chxa_error *error)
{
    struct chxa_checkpoint now;
    int code = begin(sink, error);
    if (code == 0)
        code = cx_roll_back_twins(sink->txn, error);
    if (code == 0)
        code = look(sink, false, &now, error);
    if (code == 0 && strcmp(now.xid, last_xid) != 0)
        code = cx_fail(error, CHXA_ERR_FENCED, "another writer of sink %s has just committed %s",
                       sink->state.name, now.xid);
    if (code) {
        struct chxa_error ignored = {0}; /* it has no rows, and a time-out ends it at the latest */
        roll_back(sink, "its sink could not be opened", &ignored);
    }
    return code;
}

static int open_sink(struct chxa_sink *sink, const char *name, const void *bytes, size_t len,
                     struct chxa_error *error)
{
    struct cx_sink_state *state = &sink->state;
    struct chxa_checkpoint last;
    uint32_t chance;
    int code = read_state(sink, name, bytes, len, error);
    if (code == 0)
        code = look(sink, len != 0, &last, error);
    if (code)
        return code;
    if (sink->given_epoch && sink->given_epoch <= state->epoch)
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                       "epoch must be above %" PRIu64 ", which made the state", state->epoch);
    /* Add a random step: two writers that start together read the same epoch, and only one may
     * continue. */
    cx_random(&chance, sizeof chance);
    uint64_t epoch = (last.epoch > state->epoch ? last.epoch : state->epoch) + 1 + chance % EPOCHS;
    epoch = sink->given_epoch ? sink->given_epoch : epoch;
    code = recover(sink, epoch, error);
    if (code == 0 && (len || sink->given_epoch))
        code = look(sink, len != 0, &last, error);
    state->epoch = epoch;
    state->seq = state->checkpoint = 0;
    state->n_entries = 0;
    return code == 0 && sink->given_epoch ? end_twins(sink, last.xid, error) : code;
}

int cx_sink_open(struct chxa_client *client, const struct chxa_sink_options *options,
                 const void *state, size_t state_bytes, struct chxa_sink **ret_sink,
                 struct chxa_error *error)
{
    int code = check_options(options, error);
    if (code)
        return code;
    if ((state == NULL) != (state_bytes == 0))
        return cx_fail(error, CHXA_ERR_STATE_REFUSED, "the state is empty");
    struct chxa_sink *sink = sink_new(client, options);
    if (sink == NULL)
        return cx_no_memory(error);
    code = open_sink(sink, options->name, state, state_bytes, error);
    if (code) {
        sink_free(sink);
        return code;
    }
    *ret_sink = sink;
    return cx_done(error);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The switch: the ten entries of X/Open XA over libchxa.
 *
 * The nodes hold the branches: only they know what all threads of all processes have done with one.
 * A thread keeps only its association, and hints that save requests. So xa_start(TMJOIN) and
 * xa_start(TMRESUME) are the same, and an association may migrate to any thread of any process.
 *
 * Threads. Everything here belongs to one thread, with a client of its own; nothing is shared or
 *          locked. When a thread ends without xa_close, the branch that it is associated with is
 *          rolled back, because some of its work may be missing.
 */
#include "client/include/chxa/xa_switch.h"
#include "client/src/internal.h"
#include "client/src/xa_info.h"
#include "client/src/xa_table.h"

#include <jansson.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A resource manager that this thread has opened. */
struct open {
    struct open *next;
    pid_t process;
    int rmid;
    struct chxa_client *client;
    uint64_t deadline_ms, nowait_ms, timeout_ms;
    bool batch, scan_all;
    unsigned quorum, copies, copies_min;
    struct chxa_txn *txn;                   /* the association; NULL: none */
    char ended[CHXA_XID_BYTES_MAX + 1];     /* the branch whose association ended last */
    char owner_url[CHXA_URL_BYTES_MAX + 1]; /* of that branch */
    bool prepared;                          /* that branch was prepared here */
    char mark[40];                          /* of the next branch: see begun_here */
    struct {
        bool open;
        XID *xids;
        size_t n, at;
    } scan; /* xa_recover's cursor */
};

static _Thread_local struct open *opens;
static _Thread_local struct chxa_error last_error;
/* Holds each thread's `opens`, so that thread_ends runs. The value is NULL once all are closed, so
 * the library can then be unloaded. */
static pthread_key_t key;
static int key_rc;

/* ---- open, close ---- */

static struct open **open_find(int rmid)
{
    struct open **at = &opens;
    while (*at && (*at)->rmid != rmid)
        at = &(*at)->next;
    return at;
}

static void scan_clear(struct open *open)
{
    free(open->scan.xids);
    memset(&open->scan, 0, sizeof open->scan);
}

static void open_remove(struct open **at)
{
    struct open *open = *at;
    *at = open->next;
    (void)pthread_setspecific(key, opens); /* cannot fail: the slot already exists */
    scan_clear(open);
    chxa_txn_free(open->txn);
    chxa_client_close(open->client);
    free(open);
}

static bool is_in_state(struct open *open, const char *id, enum chxa_txn_state state,
                        uint64_t deadline_ms)
{
    struct cx_call got;
    bool is = cx_call_get_txn(open->client, id, deadline_ms, &got, &last_error) == CHXA_OK &&
              last_error.state == state;
    cx_call_clear(&got);
    return is;
}

static void thread_ends(void *arg)
{
    (void)arg;
    /* In a forked child, everything belongs to the parent, including the connections. */
    while (opens && opens->process == getpid()) {
        struct chxa_txn *txn = opens->txn;
        /* Keep a prepared branch: the TM considers it complete, and may have decided to commit. */
        if (txn && is_in_state(opens, txn->xid, CHXA_STATE_INITIALIZED, opens->nowait_ms))
            (void)!chxa_rollback(opens->client, txn->xid, txn->owner_url, NULL, opens->nowait_ms,
                                 NULL);
        if (txn && txn->streams)
            opens = opens->next; /* leak it: its stream is running, and nobody can stop it */
        else
            open_remove(&opens);
    }
}

static pthread_once_t key_once = PTHREAD_ONCE_INIT;

static void key_make(void)
{
    key_rc = pthread_key_create(&key, thread_ends);
}

static int open_add(const char *text, int rmid)
{
    const char *why = "out of memory";
    struct xa_info *info = cx_alloc(sizeof *info);
    struct open *open = cx_alloc(sizeof *open);
    pthread_once(&key_once, key_make);
    int code = XAER_RMERR;
    if (info && open && key_rc == 0)
        code = cx_xa_info_parse(text, info, &why);
    if (code)
        cx_fail(&last_error, code == XAER_INVAL ? CHXA_ERR_INVALID_REQUEST : CHXA_ERR_NO_MEMORY,
                "%s", why);
    else if (chxa_client_open(&info->options, &open->client, &last_error))
        code = last_error.code == CHXA_ERR_NO_MEMORY ? XAER_RMERR : XAER_INVAL;
    else if (pthread_setspecific(key, open)) {
        chxa_client_close(open->client);
        cx_no_memory(&last_error);
        code = XAER_RMERR;
    }
    if (code) {
        free(open);
        last_error.xa_code = code;
    } else {
        open->process = getpid();
        open->rmid = rmid;
        open->deadline_ms = info->options.deadline_ms;
        open->nowait_ms = info->nowait_ms;
        open->timeout_ms = info->timeout_ms;
        open->batch = info->batch != 0;
        open->quorum = info->quorum;
        open->copies = info->copies;
        open->copies_min = info->copies_min;
        open->scan_all = info->scan_all != 0;
        open->next = opens;
        opens = open;
    }
    if (info)
        cx_xa_info_wipe(info);
    free(info);
    return code;
}

/* XAER_INVAL for a flag that is not allowed; XAER_ASYNC for TMASYNC, which no call supports. */
static int check_flags(long flags, long allowed)
{
    if (flags & ~(allowed | TMASYNC))
        return XAER_INVAL;
    return flags & TMASYNC ? XAER_ASYNC : XA_OK;
}

static int entry_open(char *xa_info, int rmid, long flags)
{
    int code = check_flags(flags, TMNOFLAGS);
    if (code)
        return code;
    memset(&last_error, 0, sizeof last_error);
    if (!xa_info)
        return XAER_INVAL;
    return *open_find(rmid) ? XA_OK : open_add(xa_info, rmid);
}

static int entry_close(char *xa_info, int rmid, long flags)
{
    (void)xa_info;
    int code = check_flags(flags, TMNOFLAGS);
    struct open **at = open_find(rmid);
    if (code || !*at)
        return code;
    if ((*at)->txn)
        return XAER_PROTO;
    open_remove(at);
    return XA_OK;
}

/* ---- calls with a branch ---- */

struct call {
    enum xa_event event;
    bool nowait;
    struct open *open;
    bool active;           /* this thread is associated with the branch */
    bool ended;            /* it is the last branch that this thread ended */
    const char *owner_url; /* NULL: ask any node */
    struct chxa_error *error;
    char id[CHXA_XID_BYTES_MAX + 1];
};

static int call_begin(enum xa_event event, const XID *xid, int rmid, long flags, long allowed,
                      struct call *ret_call)
{
    struct call *call = ret_call;
    int code = check_flags(flags, allowed);
    if (code == XA_OK)
        code = chxa_xa_id_from_xid(xid, call->id);
    if (code)
        return code;
    struct open *open = *open_find(rmid);
    if (!open)
        return XAER_PROTO;
    call->event = event;
    call->nowait = (flags & TMNOWAIT) != 0;
    call->open = open;
    call->active = open->txn && strcmp(open->txn->xid, call->id) == 0;
    call->ended = !call->active && strcmp(open->ended, call->id) == 0;
    call->owner_url = call->ended ? open->owner_url : NULL;
    call->error = &last_error;
    memset(call->error, 0, sizeof *call->error);
    return event >= XA_EVENT_PREPARE && call->active ? XAER_PROTO : XA_OK;
}

/* Maps the answer to an XA code, reading the record if needed. Leaves call->error unchanged. */
static int call_code(const struct call *call)
{
    if (!cx_xa_answer_wants_record(call->event, call->error))
        return cx_xa_answer_code(call->event, call->error, XA_OK, false, call->nowait);
    struct cx_call got;
    struct chxa_error error = {0};
    int code = XAER_RMFAIL;
    if (cx_call_get_txn(call->open->client, call->id, 0, &got, &error) == CHXA_OK) {
        code = cx_xa_answer_code(call->event, call->error,
                                 cx_heuristic_code(cx_json_text(got.json, "heuristic")),
                                 chxa_has_cause(got.json, CAUSE_TIMED_OUT), call->nowait);
    }
    cx_call_clear(&got);
    return code;
}

/* ---- start, end ---- */

/* XA requires XAER_DUPID if somebody else began the branch. But a begin also succeeds for an
 * existing transaction, which may be ours if an answer was lost. So each begin stores a mark, which
 * changes after every successful xa_start. Returns XA_OK, XAER_DUPID, or XAER_RMFAIL if we cannot
 * tell. */
static int begun_here(struct call *call)
{
    struct cx_call got;
    int code = XAER_RMFAIL;
    if (cx_call_get_txn(call->open->client, call->id, 0, &got, call->error) == CHXA_OK) {
        const char *mark = cx_json_text(json_object_get(got.json, "meta"), "xa_start");
        code = mark && strcmp(mark, call->open->mark) == 0 ? XA_OK : XAER_DUPID;
    }
    cx_call_clear(&got);
    return code;
}

static int start_new(struct call *call)
{
    struct open *open = call->open;
    struct chxa_txn *txn;
    char meta[64];
    const struct chxa_start_options options = {.timeout_ms = open->timeout_ms,
                                               .batch = open->batch,
                                               .quorum = open->quorum,
                                               .copies = open->copies,
                                               .copies_min = open->copies_min,
                                               .meta = meta};
    if (!open->mark[0])
        cx_random_id(open->mark, sizeof open->mark);
    snprintf(meta, sizeof meta, "{\"xa_start\": \"%s\"}", open->mark);
    if (chxa_start(open->client, call->id, &options, &txn, call->error))
        return call_code(call);
    int code = call->error->http_status == 201 ? XA_OK : begun_here(call);
    if (code) {
        chxa_txn_free(txn);
        return code;
    }
    open->txn = txn;
    open->mark[0] = '\0';
    return XA_OK;
}

static int entry_start(XID *xid, int rmid, long flags)
{
    struct call call;
    bool joins = (flags & (TMJOIN | TMRESUME)) != 0;
    if ((flags & TMJOIN) && (flags & TMRESUME))
        return XAER_INVAL;
    int code = call_begin(joins ? XA_EVENT_JOIN : XA_EVENT_START, xid, rmid, flags,
                          TMJOIN | TMRESUME | TMNOWAIT, &call);
    if (code)
        return code;
    if (call.open->txn)
        return XAER_PROTO;
    if (!joins)
        return start_new(&call);
    return chxa_join(call.open->client, call.id, &call.open->txn, call.error) ? call_code(&call)
                                                                              : XA_OK;
}

/* Returns false if the branch still has an open stream. */
static bool dissociate(struct call *call)
{
    struct open *open = call->open;
    if (chxa_end(open->txn, call->error))
        return false;
    snprintf(open->ended, sizeof open->ended, "%s", open->txn->xid);
    snprintf(open->owner_url, sizeof open->owner_url, "%s", open->txn->owner_url);
    open->prepared = false;
    call->owner_url = open->owner_url;
    chxa_txn_free(open->txn);
    open->txn = NULL;
    return true;
}

/* Checks that the branch exists and still accepts writes. */
static int look(const struct call *call)
{
    struct chxa_txn *txn;
    if (chxa_join(call->open->client, call->id, &txn, call->error))
        return call_code(call);
    chxa_txn_free(txn);
    return XA_OK;
}

static int entry_end(XID *xid, int rmid, long flags)
{
    struct call call;
    long how = flags & ~TMASYNC;
    bool suspends = how == TMSUSPEND || how == (TMSUSPEND | TMMIGRATE);
    if (!suspends && how != TMSUCCESS && how != TMFAIL)
        return XAER_INVAL;
    int code = call_begin(XA_EVENT_JOIN, xid, rmid, flags, how, &call);
    if (code)
        return code;
    if (call.active ? !dissociate(&call) : suspends)
        return XAER_PROTO;
    /* A branch that is not active here was suspended, possibly by another thread. */
    if (how == TMFAIL || !(call.active || call.ended))
        code = look(&call);
    if (code || how != TMFAIL)
        return code;
    /* Roll back now, so nobody can commit it. If this fails, the TM must still call xa_rollback. */
    (void)!chxa_rollback(call.open->client, call.id, call.owner_url, NULL, call.open->nowait_ms,
                         call.error);
    return XA_RBROLLBACK;
}

/* ---- prepare, commit, rollback, forget ---- */

/* Returns the XA code for a refusal. If xa_prepare or a one-phase xa_commit reports a rollback,
 * rolls back now to free the parts. If that fails, the branch times out, since it is not
 * prepared. */
static int refused(const struct call *call)
{
    int code = call_code(call);
    if (code >= XA_RBBASE && code <= XA_RBEND)
        (void)!chxa_rollback(call->open->client, call->id, call->owner_url, NULL,
                             call->open->nowait_ms, NULL);
    return code;
}

static int entry_prepare(XID *xid, int rmid, long flags)
{
    struct call call;
    int code = call_begin(XA_EVENT_PREPARE, xid, rmid, flags, TMNOFLAGS, &call);
    if (code)
        return code;
    struct open *open = call.open;
    bool is_empty;
    if (cx_prepare(open->client, call.id, call.owner_url, NULL, open->deadline_ms, &is_empty,
                   call.error))
        return refused(&call);
    open->prepared = open->prepared || call.ended;
    if (!is_empty)
        return XA_OK;
    /* An empty branch has no second phase. If it may be rolled back, the TM must not commit. */
    if (chxa_rollback(open->client, call.id, call.owner_url, NULL, open->deadline_ms, call.error))
        return XAER_RMFAIL;
    (void)!chxa_forget(open->client, call.id, NULL); /* on failure, retention removes it */
    return XA_RDONLY;
}

/* After XAER_RMFAIL the TM would repeat the commit for ever, though its request or the branch's
 * rows are at fault. Only a rollback that succeeds proves that nothing is committed. */
static bool is_given_up(const struct call *call)
{
    const struct chxa_error *error = call->error;
    return !error->retryable && error->outcome == CHXA_OUTCOME_KNOWN &&
           (error->xa_code == XAER_RMERR || error->xa_code == XAER_INVAL) &&
           chxa_rollback(call->open->client, call->id, call->owner_url, NULL,
                         call->open->deadline_ms, NULL) == CHXA_OK;
}

static int entry_commit(XID *xid, int rmid, long flags)
{
    struct call call;
    bool one_phase = (flags & TMONEPHASE) != 0;
    int code = call_begin(one_phase ? XA_EVENT_COMMIT_ONE : XA_EVENT_COMMIT, xid, rmid, flags,
                          TMONEPHASE | TMNOWAIT, &call);
    if (code)
        return code;
    struct open *open = call.open;
    /* XA forbids a one-phase commit of a prepared branch, but a node would accept it. Another
     * thread may have prepared the branch. */
    if (one_phase &&
        (call.ended ? open->prepared : is_in_state(open, call.id, CHXA_STATE_PREPARED, 0)))
        return XAER_PROTO;
    /* Keep the two-phase check even if we prepared the branch: a machine restored to an earlier
     * point may be missing rows. */
    if (chxa_commit(open->client, call.id, call.owner_url, one_phase,
                    call.nowait ? open->nowait_ms : open->deadline_ms, call.error) == CHXA_OK)
        return XA_OK;
    /* A restored machine is not the TM's fault. The TM retries until an operator commits or rolls
     * back the branch. */
    if (!one_phase && call.ended && open->prepared && call.error->state == CHXA_STATE_INITIALIZED)
        return XAER_RMFAIL;
    return one_phase && is_given_up(&call) ? XA_RBROLLBACK : refused(&call);
}

static int entry_rollback(XID *xid, int rmid, long flags)
{
    struct call call;
    int code = call_begin(XA_EVENT_ROLLBACK, xid, rmid, flags, TMNOFLAGS, &call);
    if (code)
        return code;
    return chxa_rollback(call.open->client, call.id, call.owner_url, NULL, call.open->deadline_ms,
                         call.error)
               ? call_code(&call)
               : XA_OK;
}

static int entry_forget(XID *xid, int rmid, long flags)
{
    struct call call;
    int code = call_begin(XA_EVENT_FORGET, xid, rmid, flags, TMNOFLAGS, &call);
    if (code)
        return code;
    if (chxa_forget(call.open->client, call.id, call.error))
        return call_code(&call);
    /* If a retry finds nothing, the first attempt may have removed the record. */
    return call.error->http_status == 404 && call.error->attempts <= 1 ? XAER_NOTA : XA_OK;
}

/* ---- recover, complete ---- */

/* xa_recover lists every branch with an XA id, whoever began it. The TM recognizes its own by
 * format id and gtrid.
 *
 * Prepared, Committing and Aborting are in doubt: a TM may still have to finish them. A branch that
 * an operator ended counts as finished, so finding it means reading every finished record still
 * retained. We only do that if xa_info has scan=all. */

/* Adds the XA branches among the transactions that the query selects. */
static int scan_add(struct open *open, const char *query, cx_wants_function *wants)
{
    struct chxa_txn_record *records = NULL;
    size_t n = 0;
    int code = cx_records_list(open->client, query, wants, &records, &n, &last_error);
    XID *xids = code ? NULL : cx_realloc(open->scan.xids, (open->scan.n + n + 1) * sizeof *xids);
    if (xids)
        open->scan.xids = xids;
    else if (code == 0)
        code = cx_no_memory(&last_error);
    for (size_t i = 0; code == 0 && i < n; i++)
        open->scan.n += chxa_xa_id_to_xid(records[i].xid, &xids[open->scan.n]) == XA_OK;
    chxa_records_free(records, n);
    return code;
}

/* True if an operator ended it: the outcome is heuristic, or has a reason (a TM gives none). */
static bool by_operator(const json_t *record)
{
    return cx_json_text(record, "heuristic") || cx_json_text(record, "given_reason");
}

static int scan_start(struct open *open)
{
    scan_clear(open);
    memset(&last_error, 0, sizeof last_error);
    int code = scan_add(open, "prefix=xa&in_doubt=1", NULL);
    if (code == 0 && open->scan_all)
        code = scan_add(open, "prefix=xa&state=Committed,Aborted", by_operator);
    if (code) {
        scan_clear(open);
        return last_error.xa_code == XAER_RMFAIL ? XAER_RMFAIL : XAER_RMERR;
    }
    open->scan.open = true;
    return XA_OK;
}

static int entry_recover(XID *xids, long count, int rmid, long flags)
{
    if ((flags & ~(TMSTARTRSCAN | TMENDRSCAN)) || count < 0 || (!xids && count > 0))
        return XAER_INVAL;
    struct open *open = *open_find(rmid);
    if (!open)
        return XAER_PROTO;
    int code = flags & TMSTARTRSCAN ? scan_start(open) : open->scan.open ? XA_OK : XAER_INVAL;
    if (code)
        return code;
    size_t n = open->scan.n - open->scan.at;
    if (n > (size_t)count)
        n = (size_t)count;
    if (n > 0)
        memcpy(xids, open->scan.xids + open->scan.at, n * sizeof *xids);
    open->scan.at += n;
    if (flags & TMENDRSCAN)
        scan_clear(open);
    return (int)n; /* fits: two lists of at most 1 000 000 each */
}

/* No operation is ever outstanding, because TMASYNC is refused. */
static int entry_complete(int *handle, int *retval, int rmid, long flags)
{
    (void)rmid;
    if ((flags & ~(TMMULTIPLE | TMNOWAIT)) || !handle || !retval)
        return XAER_INVAL;
    return XAER_PROTO;
}

struct xa_switch_t chxa_xa_switch = {
    .name = "chxa",
    .flags = TMNOFLAGS,
    .version = 0,
    .xa_open_entry = entry_open,
    .xa_close_entry = entry_close,
    .xa_start_entry = entry_start,
    .xa_end_entry = entry_end,
    .xa_rollback_entry = entry_rollback,
    .xa_prepare_entry = entry_prepare,
    .xa_commit_entry = entry_commit,
    .xa_recover_entry = entry_recover,
    .xa_forget_entry = entry_forget,
    .xa_complete_entry = entry_complete,
};

/* ---- called by the application ---- */

int chxa_xa_txn(int rmid, struct chxa_txn **ret_txn)
{
    struct open *open = *open_find(rmid);
    if (!open || !open->txn)
        return XAER_PROTO;
    *ret_txn = open->txn;
    return XA_OK;
}

const struct chxa_error *chxa_xa_last_error(void)
{
    return &last_error;
}

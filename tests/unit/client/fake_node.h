/* SPDX-License-Identifier: Apache-2.0
 *
 * A node for test_xa.c, made of the functions of chxa.h, which stand in for the library's own: transactions with a state, answers that are
 * lost or refused. For one including file only.
 */
#ifndef CHXA_TESTS_UNIT_CLIENT_FAKE_NODE_H
#define CHXA_TESTS_UNIT_CLIENT_FAKE_NODE_H

#include "client/include/chxa/chxa.h"
#include "client/src/internal.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- the node --------------------------------------------------------------------------------------------------- */

struct fake {
    char id[CHXA_XID_BYTES_MAX + 1];
    enum chxa_txn_state state;
    char meta[128];
    const char *heuristic, *given_reason;
    bool timed_out;
    uint64_t writes;
};

static struct fake fakes[200];
static size_t n_fakes;
static unsigned long requests;

/* The next request of that name answers so; done: and yet it happened. */
static struct {
    const char *name;
    int code, xa_code;
    bool unknown, done;
} trouble;

static struct fake *fake_find(const char *id)
{
    for (size_t i = n_fakes; i-- > 0;)
        if (fakes[i].state != CHXA_STATE_UNKNOWN && strcmp(fakes[i].id, id) == 0)
            return &fakes[i];
    return NULL;
}

static struct fake *fake_add(const char *id, enum chxa_txn_state state)
{
    ck_assert_uint_lt(n_fakes, sizeof fakes / sizeof *fakes);
    struct fake *fake = &fakes[n_fakes++];
    *fake = (struct fake){.state = state};
    snprintf(fake->id, sizeof fake->id, "%s", id);
    return fake;
}

static int answer(struct chxa_error *error, int code, int xa_code, enum chxa_txn_state state,
                  int status)
{
    if (error) {
        memset(error, 0, sizeof *error);
        error->code = code;
        error->xa_code = xa_code;
        error->state = state;
        error->http_status = status;
        error->attempts = 1;
    }
    return code;
}

static int not_found(struct chxa_error *error)
{
    return answer(error, CHXA_ERR_TXN_NOT_FOUND, XAER_NOTA, CHXA_STATE_UNKNOWN, 404);
}

static int wrong_state(struct chxa_error *error, enum chxa_txn_state state)
{
    return answer(error, CHXA_ERR_WRONG_STATE, XAER_PROTO, state, 409);
}

/* True: the request fails (*ret_code), and *ret_done says whether it happens. */
static bool node_enter(const char *name, struct chxa_error *error, int *ret_code, bool *ret_done)
{
    requests++;
    *ret_done = true;
    if (!trouble.name || strcmp(trouble.name, name) != 0)
        return false;
    *ret_done = trouble.done;
    *ret_code = answer(error, trouble.code, trouble.xa_code, CHXA_STATE_UNKNOWN, 0);
    if (error && trouble.unknown)
        error->outcome = CHXA_OUTCOME_UNKNOWN;
    trouble.name = NULL;
    return true;
}

static void lose(const char *name, bool done)
{
    trouble.name = name;
    trouble.code = CHXA_ERR_LOST;
    trouble.xa_code = XAER_RMFAIL;
    trouble.unknown = true;
    trouble.done = done;
}

static void refuse(const char *name, int code, int xa_code)
{
    lose(name, false);
    trouble.code = code;
    trouble.xa_code = xa_code;
    trouble.unknown = false;
}

/* ---- the library's functions ------------------------------------------------------------------------------------ */

static char client_storage;
static unsigned clients_open, txns_open;

void chxa_client_options_init_sized(struct chxa_client_options *options, size_t size)
{
    ck_assert_uint_eq(size, sizeof *options);
    *options = (struct chxa_client_options){.deadline_ms = 120000};
}

int chxa_client_open_sized(const struct chxa_client_options *options, size_t size,
                           struct chxa_client **ret_client, struct chxa_error *error)
{
    ck_assert_uint_eq(size, sizeof *options);
    if (strncmp(options->urls[0], "http", 4) != 0)
        return answer(error, CHXA_ERR_INVALID_REQUEST, XAER_INVAL, CHXA_STATE_UNKNOWN, 0);
    clients_open++;
    *ret_client = (struct chxa_client *)&client_storage;
    return answer(error, CHXA_OK, XA_OK, CHXA_STATE_UNKNOWN, 0);
}

void chxa_client_close(struct chxa_client *client)
{
    ck_assert_ptr_nonnull(client);
    ck_assert_uint_gt(clients_open, 0);
    clients_open--;
}

static int txn_new(const char *id, struct chxa_txn **ret_txn)
{
    struct chxa_txn *txn = calloc(1, sizeof *txn);
    ck_assert_ptr_nonnull(txn);
    snprintf(txn->xid, sizeof txn->xid, "%s", id);
    snprintf(txn->owner_url, sizeof txn->owner_url, "http://owner:1");
    txns_open++;
    *ret_txn = txn;
    return CHXA_OK;
}

int chxa_start_sized(struct chxa_client *client, const char *xid,
                     const struct chxa_start_options *options, size_t size,
                     struct chxa_txn **ret_txn, struct chxa_error *error)
{
    ck_assert_uint_eq(size, sizeof *options);
    int code;
    bool done;
    (void)client;
    bool fails = node_enter("start", error, &code, &done);
    struct fake *fake = fake_find(xid);
    bool there = fake != NULL;
    if (done && !there) {
        fake = fake_add(xid, CHXA_STATE_INITIALIZED);
        snprintf(fake->meta, sizeof fake->meta, "%s", options->meta);
    }
    if (fails)
        return code;
    if (fake->state != CHXA_STATE_INITIALIZED)
        return wrong_state(error, fake->state);
    txn_new(xid, ret_txn);
    return answer(error, CHXA_OK, XA_OK, fake->state, there ? 200 : 201);
}

int chxa_join(struct chxa_client *client, const char *xid, struct chxa_txn **ret_txn,
              struct chxa_error *error)
{
    int code;
    bool done;
    (void)client;
    if (node_enter("join", error, &code, &done))
        return code;
    struct fake *fake = fake_find(xid);
    if (!fake)
        return not_found(error);
    if (fake->state != CHXA_STATE_INITIALIZED)
        return wrong_state(error, fake->state);
    txn_new(xid, ret_txn);
    return answer(error, CHXA_OK, XA_OK, fake->state, 200);
}

int chxa_end(struct chxa_txn *txn, struct chxa_error *error)
{
    if (txn->streams)
        return answer(error, CHXA_ERR_MISUSE, XAER_PROTO, CHXA_STATE_UNKNOWN, 0);
    ck_assert(!txn->ended);
    txn->ended = true;
    return answer(error, CHXA_OK, XA_OK, CHXA_STATE_UNKNOWN, 0);
}

void chxa_txn_free(struct chxa_txn *txn)
{
    if (txn) {
        ck_assert_uint_gt(txns_open, 0);
        txns_open--;
    }
    free(txn);
}

int cx_prepare(struct chxa_client *client, const char *xid, const char *owner_url, const char *meta,
               uint64_t deadline_ms, bool *ret_is_empty, struct chxa_error *error)
{
    int code;
    bool done;
    (void)client, (void)owner_url, (void)meta, (void)deadline_ms;
    bool fails = node_enter("prepare", error, &code, &done);
    struct fake *fake = fake_find(xid);
    if (done && fake && fake->state == CHXA_STATE_INITIALIZED)
        fake->state = CHXA_STATE_PREPARED;
    if (fails)
        return code;
    if (!fake)
        return not_found(error);
    if (fake->state != CHXA_STATE_PREPARED)
        return wrong_state(error, fake->state);
    *ret_is_empty = fake->writes == 0;
    return answer(error, CHXA_OK, XA_OK, fake->state, 200);
}

int chxa_commit(struct chxa_client *client, const char *xid, const char *owner_url, bool one_phase,
                uint64_t deadline_ms, struct chxa_error *error)
{
    int code;
    bool done;
    (void)client, (void)owner_url, (void)deadline_ms;
    bool fails = node_enter("commit", error, &code, &done);
    struct fake *fake = fake_find(xid);
    bool may = fake && (fake->state == CHXA_STATE_PREPARED ||
                        (fake->state == CHXA_STATE_INITIALIZED && one_phase));
    if (done && may)
        fake->state = CHXA_STATE_COMMITTED;
    if (fails)
        return code;
    if (!fake)
        return not_found(error);
    if (fake->state == CHXA_STATE_ABORTED || fake->state == CHXA_STATE_ABORTING)
        return answer(error, CHXA_ERR_ROLLED_BACK, XA_HEURRB, fake->state, 409);
    if (fake->state != CHXA_STATE_COMMITTED)
        return wrong_state(error, fake->state);
    if (fake->heuristic)
        return answer(error, CHXA_ERR_HEURISTIC,
                      strcmp(fake->heuristic, "mixed") == 0 ? XA_HEURMIX : XA_HEURRB, fake->state,
                      200);
    return answer(error, CHXA_OK, XA_OK, fake->state, 200);
}

int chxa_rollback(struct chxa_client *client, const char *xid, const char *owner_url,
                  const char *reason, uint64_t deadline_ms, struct chxa_error *error)
{
    int code;
    bool done;
    (void)client, (void)owner_url, (void)reason, (void)deadline_ms;
    bool fails = node_enter("rollback", error, &code, &done);
    struct fake *fake = fake_find(xid);
    if (done && fake &&
        (fake->state == CHXA_STATE_INITIALIZED || fake->state == CHXA_STATE_PREPARED))
        fake->state = CHXA_STATE_ABORTED;
    if (fails)
        return code;
    if (!fake)
        return answer(error, CHXA_OK, XA_OK, CHXA_STATE_UNKNOWN, 404);
    if (fake->state != CHXA_STATE_ABORTED)
        return wrong_state(error, fake->state);
    return answer(error, CHXA_OK, XA_OK, fake->state, 200);
}

int chxa_forget(struct chxa_client *client, const char *xid, struct chxa_error *error)
{
    int code;
    bool done;
    (void)client;
    bool fails = node_enter("forget", error, &code, &done);
    struct fake *fake = fake_find(xid);
    enum chxa_txn_state state = fake ? fake->state : CHXA_STATE_UNKNOWN;
    bool may = state == CHXA_STATE_COMMITTED || state == CHXA_STATE_ABORTED;
    if (done && may)
        fake->state = CHXA_STATE_UNKNOWN;
    if (fails)
        return code;
    if (!fake)
        return answer(error, CHXA_OK, XA_OK, state, 404);
    return may ? answer(error, CHXA_OK, XA_OK, state, 200) : wrong_state(error, state);
}

/* What XA looks at: a record of which only these members are there. */
static json_t *fake_json(const struct fake *fake)
{
    json_t *json =
        json_pack("{s:s?, s:s?, s:[s*], s:s?, s:o?}", "state",
                  fake->state == CHXA_STATE_ABORTED ? "Aborted" : NULL, "heuristic",
                  fake->heuristic, "causes", fake->timed_out ? "timed_out" : NULL, "given_reason",
                  fake->given_reason, "meta", json_loads(fake->meta, 0, NULL));
    ck_assert_ptr_nonnull(json);
    return json;
}

int cx_records_list(struct chxa_client *client, const char *query, cx_wants_function *wants,
                    struct chxa_txn_record **ret_records, size_t *ret_n, struct chxa_error *error)
{
    int code;
    bool done;
    (void)client;
    if (node_enter(wants ? "request" : "recover", error, &code, &done))
        return code;
    struct chxa_txn_record *records = calloc(n_fakes + 1, sizeof *records);
    ck_assert_ptr_nonnull(records);
    size_t n = 0;
    const char *states = strstr(query, "in_doubt=1") ? "Prepared,Committing,Aborting" : query;
    ck_assert_ptr_nonnull(strstr(query, "prefix=xa&"));
    for (size_t i = 0; i < n_fakes; i++) {
        json_t *json = fake_json(&fakes[i]);
        if (fakes[i].state != CHXA_STATE_UNKNOWN &&
            strstr(states, chxa_state_name(fakes[i].state)) && (!wants || wants(json)) &&
            strncmp(fakes[i].id, "xa", 2) == 0)
            records[n++].xid = strdup(fakes[i].id);
        json_decref(json);
    }
    *ret_records = records;
    *ret_n = n;
    return answer(error, CHXA_OK, XA_OK, CHXA_STATE_UNKNOWN, 200);
}

void chxa_records_free(struct chxa_txn_record *records, size_t n)
{
    for (size_t i = 0; i < n; i++)
        free(records[i].xid);
    free(records);
}

int cx_call_get_txn(struct chxa_client *client, const char *xid, uint64_t deadline_ms,
                    struct cx_call *ret_call, struct chxa_error *error)
{
    int code;
    bool done;
    (void)deadline_ms;
    *ret_call = (struct cx_call){.client = client};
    if (node_enter("request", error, &code, &done))
        return code;
    struct fake *fake = fake_find(xid);
    if (!fake)
        return not_found(error);
    ret_call->json = fake_json(fake);
    return answer(error, CHXA_OK, XA_OK, fake->state, 200);
}

void cx_call_clear(struct cx_call *call)
{
    json_decref(call->json);
}

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * See checked.h.
 */
#include "api/checked.h"

#include "base/mem.h"
#include "proto/advice.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

static void put_files(json_t *json, enum coord_files files)
{
    static const char *const names[] = {[COORD_FILES_UNCHECKED] = "unchecked",
                                        [COORD_FILES_PRESENT] = "present",
                                        [COORD_FILES_MISSING] = "missing"};
    json_object_set_new(json, "files", json_string(names[files]));
}

/* Adds what the last check of the copies has stored: whether the files are there, and whether a
 * copy is stuck. */
static void put_findings(const struct api_call *call, const struct chxa_record *stored,
                         json_t *json)
{
    if (stored->state == CHXA_PREPARED && (stored->copies || stored->copy_of))
        put_files(json, coord_files(call->api->coord, stored));
    if (coord_copy_is_stuck(stored))
        json_object_set_new(json, "cover", json_string(CHXA_COVER_STUCK));
}

json_t *checked_json(const struct api_call *call, struct chxa_record *stored, enum chxa_shown shown)
{
    json_t *findings = mem_made(json_object());
    put_findings(call, stored, findings);
    coord_tell_reason(call->api->coord, stored);
    json_t *json = api_record_json(call, stored, shown);
    json_object_update(json, findings);
    json_decref(findings);
    return json;
}

/* ---- copies ---- */

struct round {
    const struct api_call *call;
    size_t n_running;
    void (*done)(void *arg);
    void *arg;
};

struct question {
    struct round *round;
    json_t *holder;
};

/* Counts one read as ended. After the last, calls back and frees the round. */
static void one_ended(struct round *round)
{
    if (--round->n_running)
        return;
    round->done(round->arg);
    free(round);
}

/* Adds to a committed transaction's JSON that its copy waits for an operator, or has ended without
 * proof. A finished record never changes, so it cannot say this by itself. */
static void put_trouble(json_t *holder, const struct chxa_record *copy)
{
    bool waits = coord_copy_is_stuck(copy) || copy->blocked;
    const char *why = waits ? copy->reason : copy->given_reason;
    if (!advice_is(holder, "Committed") || !(waits || copy->n_discarded) || why == NULL)
        return;
    const char *before = advice_obstacle(holder);
    json_object_set_new(json_object_get(holder, "copy"), "unproven", json_true());
    json_object_set_new(
        holder, "reason",
        json_sprintf("%s%sits copy on node %s %s: %s", before, *before ? "; " : "", copy->owner,
                     waits ? "waits for an operator"
                           : "has ended without proof that the replica there has the rows",
                     why));
}

/* Adds the copy's state to its holder's JSON: its files while the holder is unfinished, and else
 * its trouble. */
static void copy_read(void *arg, const struct store_result *result)
{
    struct question *question = arg;
    const struct chxa_record *copy = result->record;
    if (!advice_finished(question->holder))
        put_files(json_object_get(question->holder, "copy"),
                  copy ? coord_files(question->round->call->api->coord, copy)
                  : result->code == CHXA_E_TXN_NOT_FOUND ? COORD_FILES_MISSING
                                                         : COORD_FILES_UNCHECKED);
    else if (copy)
        put_trouble(question->holder, copy);
    one_ended(question->round);
    free(question);
}

/* Starts reading the record of the transaction's copy, if it has one. */
static void read_copy(struct round *round, json_t *holder)
{
    const char *xid = member_text(json_object_get(holder, "copy"), "id");
    if (*xid == '\0')
        return;
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){round, holder};
    round->n_running++;
    store_get(coord_store(round->call->api->coord), xid, copy_read, question);
}

void checked_add_copies(const struct api_call *call, const json_t *transactions,
                        void (*done)(void *arg), void *arg)
{
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){call, 1, done, arg};
    for (size_t i = 0; i < json_array_size(transactions); i++) {
        json_t *json = json_array_get(transactions, i);
        const json_t *lines = json_object_get(json, "branches");
        if (advice_finished(json) && json_array_size(transactions) > 1)
            continue;
        read_copy(round, json);
        for (size_t j = 0; j < json_array_size(lines); j++)
            read_copy(round, json_array_get(lines, j));
    }
    one_ended(round);
}

/* ---- one transaction ---- */

struct get {
    const struct api_call *call;
    json_t *json;
    int64_t version;
    checked_cb *done;
    void *arg;
};

static void get_ends(struct get *get, const struct coord_reply *reply)
{
    get->done(get->arg, reply->code ? NULL : json_incref(get->json), reply);
    json_decref(get->json);
    free(get);
}

/* Answers with the store's findings. If another node has ended the transaction, the stored record
 * replaces the one from memory. */
static void stored_read(void *arg, const struct store_result *result)
{
    struct get *get = arg;
    const struct chxa_record *stored = result->record;
    struct error error = {0};
    if (stored == NULL && result->code != CHXA_E_TXN_NOT_FOUND)
        error_set(&error, result->code, "%s", chxa_error_text(result->code));
    if (stored && result->version > get->version &&
        (stored->ended_by_node || stored->abandoned_by)) {
        json_decref(get->json);
        get->json = api_record_json(get->call, stored, CHXA_SHOWN_WHOLE);
    }
    if (stored)
        put_findings(get->call, stored, get->json);
    get_ends(get, &(struct coord_reply){.code = error.code, .error = &error});
    error_clear(&error);
}

/* True if the store may know more than our memory: the transaction is ours and unfinished, and
 * there are other nodes. An owner that was frozen or cut off learns only later that another node
 * has stood in. */
static bool must_read(const struct api *api, const struct chxa_record *record)
{
    size_t n_nodes;
    store_directory(coord_store(api->coord), &n_nodes);
    return n_nodes > 1 && chxa_state_kind(record->state) != CHXA_KIND_FINAL &&
           strcmp(record->owner, api->config->node) == 0;
}

/* Answers with the coordinator's record, or first reads the store if that may be newer. */
static void record_loaded(void *arg, const struct coord_reply *reply)
{
    struct get *get = arg;
    const struct api *api = get->call->api;
    const struct chxa_record *record = reply->record;
    if (reply->code) {
        get_ends(get, reply);
        return;
    }
    get->json = api_record_json(get->call, record, api_shown(api, record));
    get->version = record->version;
    if (must_read(api, record)) {
        store_get(coord_store(api->coord), record->xid, stored_read, get);
        return;
    }
    put_findings(get->call, record, get->json);
    get_ends(get, reply);
}

void checked_get(const struct api_call *call, const char *xid, checked_cb *done, void *arg)
{
    struct get *get = mem_alloc(sizeof *get);
    *get = (struct get){.call = call, .done = done, .arg = arg};
    coord_get(call->api->coord, xid, record_loaded, get);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes this node's records that no repeat can need, after sink_retention_ms. See growth.h. They
 * have ended normally, and have an id that chxad made:
 *
 *   the record of            goes
 *   a BEGIN, an INSERT or    if it has no claims, or has left its tables' windows; but not while its
 *   an unnamed transaction   session is bound
 *   a claim                  if its INSERT has left them, or was not stored
 *   a branch or copy         after the transaction that it belongs to
 *
 * The node's last commit stays, because recovery would take its absence for a restored store. So does
 * a root that a branch needs (coord_forget_seen). The start of history does not move.
 *
 * A pass does not read again all that the last one has kept. It looks at a record when that is 1, 2,
 * 4, 8, … times sink_retention_ms old, so it lists one short range of ages for each of these delays.
 * The first pass of a process lists everything.
 *
 * Each removal is right by itself, so a pass may stop at any point. The next one repeats its ranges.
 */
#include "op/node/growth/growth.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/commit/commit_note.h"
#include "op/dedup/remembered.h"
#include "op/node/node_state.h"
#include "op/session/session.h"
#include "op/txn/claim.h"
#include "proto/member.h"
#include "record/record_summary.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define PAGE 96U

struct early_removal {
    struct op op;
    uint64_t age_ms; /* of the store, at the start */
    struct staging_commit last_commit;
    json_t *bound; /* from bindings_xids */
    struct remembered *remembered;
    size_t n_removed;
    /* The range */
    uint64_t delay_ms, since_ms, before_ms;
    /* The page */
    uint64_t page_ms; /* monotonic: when it was asked for */
    char *next;
    struct chxa_record *records;
    size_t n_records, at;
    size_t in_flight; /* removals */
    bool awaits_removals;
    /* The transaction on which the current record depends; it may be that one itself */
    struct chxa_record subject;  /* only xid and created_ms, which is 0 for a root */
    json_t *claim;               /* the meta, if the current record is a claim */
    struct filled_tables tables; /* those of the subject's that matter */
};

static op_step_run read_last_commit, choose_range, list_page, judge_record, read_subject,
    remove_record, end_page;

static const struct op_step early_removal_steps[] = {
    /* read which commit recovery would look for */
    {"last", read_last_commit, STEP_READS, FOR_RETENTION},
    /* go to the next range of ages, or end */
    {"range", choose_range, STEP_LEADS, FOR_RETENTION},
    /* list a page of it */
    {"list", list_page, STEP_READS, FOR_RETENTION},
    /* for each record: keep it, go on at "remove", or name the transaction on which it depends */
    {"judge", judge_record, STEP_LEADS, FOR_RETENTION},
    /* check that it is gone, or has left its windows */
    {"subject", read_subject, STEP_READS, FOR_RETENTION},
    /* start to remove the record; back to "judge" */
    {"remove", remove_record, STEP_CHANGES, FOR_RETENTION},
    /* pause for as long as the page took; back to "list" or "range" */
    {"pause", end_page, STEP_LEADS, FOR_RETENTION},
};

OP_KIND(early_removal);

void early_removal_start(struct coord *coord)
{
    struct early_removal_state *state = &coord->node->early;
    if (state->runs || !store_is_upgraded(coord->store)) /* only the index lists in order of age */
        return;
    struct early_removal *pass = mem_alloc(sizeof *pass);
    pass->age_ms = pass->since_ms = store_age_ms(coord->store);
    pass->bound = bindings_xids(coord);
    pass->remembered = remembered_new(coord);
    state->runs = true;
    op_start(&pass->op, &early_removal_kind, coord, NULL, NULL);
}

static void last_commit_work(struct op *op)
{
    op->work_code = staging_lock_last_commit(
        op->coord->roots[0], &((struct early_removal *)op)->last_commit, &op->work_error);
}

static void read_last_commit(struct op *op)
{
    op_blocking(op, last_commit_work, op_worked);
}

/* ---- ranges and pages ---- */

static uint64_t earlier_by(uint64_t age_ms, uint64_t delay_ms)
{
    return age_ms > delay_ms ? age_ms - delay_ms : 0;
}

static void choose_range(struct op *op)
{
    struct early_removal *pass = (struct early_removal *)op;
    const struct config *config = op->coord->config;
    struct early_removal_state *state = &op->coord->node->early;
    pass->delay_ms = pass->delay_ms ? 2 * pass->delay_ms : config->sink_retention_ms;
    /* A record gets its age before it is stored, so the last pass may have missed the latest ones. */
    uint64_t stored_ms = 2 * config->store_timeout_ms;
    uint64_t due_ms = earlier_by(pass->age_ms, pass->delay_ms);
    pass->before_ms = due_ms < pass->since_ms ? due_ms : pass->since_ms;
    pass->since_ms =
        earlier_by(state->age_ms, pass->delay_ms > stored_ms ? pass->delay_ms : stored_ms);
    if (pass->before_ms && pass->delay_ms < config->retention_ms) {
        op_goto(op, pass->since_ms < pass->before_ms ? list_page : choose_range);
        return;
    }
    state->age_ms = pass->age_ms;
    op_end(op, 0);
}

static bool has_own_form(const char *xid)
{
    return own_id_kind(xid) != OWN_NONE;
}

static void listed(void *arg, const struct store_result *result)
{
    struct early_removal *pass = arg;
    if (result->code || pass->op.coord->stopping || !store_is_upgraded(pass->op.coord->store)) {
        op_end(&pass->op, 0);
        return;
    }
    mem_replace(&pass->next, result->next);
    pass->records = mem_array(result->n_records, sizeof *pass->records);
    pass->n_records = result->n_records;
    pass->at = 0;
    pass->awaits_removals = false;
    for (size_t i = 0; i < result->n_records; i++)
        chxa_record_copy(&result->records[i], &pass->records[i]);
    op_next(&pass->op);
}

static void list_page(struct op *op)
{
    struct early_removal *pass = (struct early_removal *)op;
    const struct store_filter filter = {.finished_since_age_ms = pass->since_ms,
                                        .finished_before_age_ms = pass->before_ms,
                                        .owner = op->coord->config->node,
                                        .wants = has_own_form,
                                        .skip_unreadable = true,
                                        .after = pass->next,
                                        .limit = PAGE};
    pass->page_ms = clock_monotonic_ms();
    store_list(op->coord->store, &filter, listed, pass);
}

static void end_page(struct op *op)
{
    struct early_removal *pass = (struct early_removal *)op;
    for (size_t i = 0; i < pass->n_records; i++)
        chxa_record_clear(&pass->records[i]);
    free(pass->records);
    pass->records = NULL;
    op_retry(op, pass->next ? list_page : choose_range, clock_monotonic_ms() - pass->page_ms);
}

/* ---- one record ---- */

static const struct chxa_record *current(const struct early_removal *pass)
{
    return &pass->records[pass->at];
}

static void decide(void *arg, bool goes)
{
    struct early_removal *pass = arg;
    pass->at += !goes;
    op_goto(&pass->op, goes ? remove_record : judge_record);
}

/* Ends the page once no removal is in flight. */
static void await_removals(struct early_removal *pass)
{
    if (pass->in_flight == 0)
        op_goto(&pass->op, end_page);
    else
        pass->awaits_removals = true;
}

static void set_subject(struct early_removal *pass, const char *xid, int64_t created_ms)
{
    mem_replace(&pass->subject.xid, xid);
    json_decref(pass->claim);
    pass->claim = NULL;
    pass->subject.created_ms = created_ms;
}

/* Makes the claimant the subject. */
static void read_claim(struct early_removal *pass, const struct chxa_record *claim)
{
    json_t *meta = json_loads(claim->meta, 0, NULL);
    set_subject(pass, member_text(meta, "xid"), member_number(meta, "created_ms"));
    pass->claim = meta;
}

/* True if the record must stay, whatever has become of other transactions and of the tables. */
static bool is_held(const struct early_removal *pass, const struct chxa_record *record)
{
    return own_id_of(record) == OWN_NONE || !chxa_record_ended_normally(record) ||
           strcmp(record->xid, pass->last_commit.xid) == 0 ||
           json_object_get(pass->bound, record->xid) ||
           (record->parent && !has_own_form(record->parent));
}

static void judge_record(struct op *op)
{
    struct early_removal *pass = (struct early_removal *)op;
    if (pass->at == pass->n_records) {
        await_removals(pass);
        return;
    }
    const struct chxa_record *record = current(pass);
    enum own_id kind = own_id_of(record);
    bool may_have_claims = commit_note_has_claims(record) || (kind == OWN_INSERT && record->meta);
    set_subject(pass, record->xid, record->created_ms);
    if (kind == OWN_CLAIM)
        read_claim(pass, record);
    if (is_held(pass, record) || pass->subject.created_ms == 0) {
        decide(pass, false);
    } else if ((kind == OWN_SQL || kind == OWN_UNNAMED || kind == OWN_INSERT) && !may_have_claims) {
        decide(pass, true);
    } else if (kind == OWN_BRANCH) {
        set_subject(pass, record->parent, 0);
        op_goto(op, read_subject);
    } else {
        op_next(op);
    }
}

static void memory_known(void *arg, int code, struct error *)
{
    struct early_removal *pass = arg;
    bool has_left = code == 0 && remembered_by_none(&pass->tables);
    filled_tables_clear(&pass->tables);
    decide(pass, has_left);
}

/* Asks the tables of the subject, or only of a claim's INSERT. This node cannot see those of shards. */
static void ask_tables(struct early_removal *pass, const struct chxa_record *subject)
{
    const struct claim claim = claim_of_meta(pass->claim);
    if (subject->parent || (pass->claim ? claim.on_shards : subject->branches != NULL) ||
        strcmp(subject->owner, pass->op.coord->config->node) != 0) {
        decide(pass, false);
        return;
    }
    struct filled_tables all = {.note = commit_note_read(subject)};
    json_t *only = json_pack("{s:b}", "with_views", true);
    if (*claim.write_id && !member_true(pass->claim, "is_mixed"))
        json_object_set_new(member_object(only, "writes"), claim.write_id, json_true());
    filled_tables_list(&all, subject);
    filled_tables_select(&all, only, &pass->tables);
    filled_tables_clear(&all);
    json_decref(only);
    remembered_ask(pass->remembered, &pass->tables, memory_known, pass);
}

static void subject_read(void *arg, const struct store_result *result)
{
    struct early_removal *pass = arg;
    const struct chxa_record *subject = result->record;
    enum own_id kind = own_id_of(current(pass));
    if (result->code) {
        decide(pass, result->code == CHXA_E_TXN_NOT_FOUND);
        return;
    }
    bool is_another = kind != OWN_BRANCH && subject->created_ms != pass->subject.created_ms;
    if (is_another || kind == OWN_BRANCH || !chxa_record_ended_normally(subject))
        decide(pass, is_another);
    else if (subject->state == CHXA_ABORTED)
        decide(pass, true);
    else
        ask_tables(pass, subject);
}

static void read_subject(struct op *op)
{
    store_get(op->coord->store, ((struct early_removal *)op)->subject.xid, subject_read, op);
}

/* After a failure, the record gets its next look when it is twice as old. */
static void removed(void *arg, const struct coord_reply *reply)
{
    struct early_removal *pass = arg;
    pass->n_removed += reply->code == 0;
    if (--pass->in_flight == 0 && pass->awaits_removals)
        await_removals(pass);
}

/* Removes the record by its created_ms, because a repeat may have taken its id since the list. */
static void remove_record(struct op *op)
{
    struct early_removal *pass = (struct early_removal *)op;
    const struct chxa_record *record = &pass->records[pass->at++];
    assert(!is_held(pass, record));
    pass->in_flight++;
    coord_forget_seen(op->coord, NULL, record->xid, record->created_ms, removed, pass);
    op_goto(op, judge_record);
}

/* ---- the end ---- */

static void early_removal_finished(struct op *op, int code)
{
    const struct early_removal *pass = (struct early_removal *)op;
    op->coord->node->early.runs = false;
    if (code)
        log_warn("cannot remove records early", "error=\"%s\"", error_message(&op->error));
    if (pass->n_removed)
        log_info("records that no retry can need removed early", "count=%zu", pass->n_removed);
}

static void early_removal_release(struct op *op)
{
    struct early_removal *pass = (struct early_removal *)op;
    remembered_free(pass->remembered);
    json_decref(pass->claim);
    json_decref(pass->bound);
    chxa_record_clear(&pass->subject);
    free(pass->next);
    free(pass);
}

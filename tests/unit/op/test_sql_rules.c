/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of transactions in SQL: a table of events, and seeded scripts against the invariants.
 */
#include "op/session/sql_rules.h"

#include "core/txn_state.h"
#include "lib/suite.h"

#include <stdlib.h>

#define OPEN_RECORD     .record = CHXA_INITIALIZED
#define RESTORED(state) .is_restored = true, .record = CHXA_##state
#define ROW(from, to, action, refusal, ...)                                                        \
    {                                                                                              \
        SQL_##from, {.has_session = true, __VA_ARGS__},                                            \
        {                                                                                          \
            SQL_##to, SQL_##action, SQL_##refusal                                                  \
        }                                                                                          \
    }

static const struct {
    enum sql_state state;
    struct sql_facts facts;
    struct sql_ruling ruling;
} events[] = {
    /* without a transaction */
    ROW(FREE, FREE, PASS, ACCEPTED, .verb = VERB_INSERT),
    ROW(COMMITTED, FREE, PASS, ACCEPTED, .verb = VERB_READ),
    ROW(FREE, FREE, ANSWER, NO_TRANSACTION, .verb = VERB_COMMIT),
    ROW(COMMITTED, COMMITTED, ANSWER, ACCEPTED, .verb = VERB_COMMIT),
    ROW(COMMITTED, FREE, ANSWER, ACCEPTED, .verb = VERB_ROLLBACK),
    ROW(FREE, FREE, ANSWER, NAMES_OTHER, .verb = VERB_ROLLBACK, .names_other = true),
    ROW(FREE, FREE, PASS, ACCEPTED, .verb = VERB_BEGIN, .is_clickhouses = true),
    ROW(FREE, FREE, PASS, ACCEPTED, .verb = VERB_ROLLBACK, .is_clickhouses = true),
    /* BEGIN */
    ROW(FREE, REFUSED, BEGIN, ACCEPTED, .verb = VERB_BEGIN),
    ROW(REFUSED, REFUSED, BEGIN, ACCEPTED, .verb = VERB_BEGIN),
    {SQL_FREE, {.verb = VERB_BEGIN}, {SQL_FREE, SQL_ANSWER, SQL_NO_SESSION}},
    ROW(FREE, REFUSED, ANSWER, MAY_STRAY, .verb = VERB_BEGIN, .may_stray = true),
    ROW(FREE, REFUSED, ANSWER, MALFORMED, .verb = VERB_BEGIN, .is_malformed = true),
    ROW(FREE, REFUSED, ANSWER, CAUSE, .verb = VERB_BEGIN, .is_unread = true),
    ROW(REFUSED, REFUSED, ANSWER, NOT_OPEN, .verb = VERB_INSERT),
    ROW(REFUSED, FREE, ANSWER, NOT_OPEN, .verb = VERB_PREPARE, .record = CHXA_PREPARED),
    ROW(REFUSED, FREE, ANSWER, ACCEPTED, .verb = VERB_ROLLBACK),
    /* inside */
    ROW(OPEN, OPEN, STAGE, ACCEPTED, .verb = VERB_INSERT, OPEN_RECORD),
    ROW(OPEN, OPEN, PASS, ACCEPTED, .verb = VERB_READ),
    ROW(FAILED, FAILED, PASS, ACCEPTED, .verb = VERB_SET),
    ROW(OPEN, FAILED, ROLLBACK, CAUSE, .has_failed = true, OPEN_RECORD),
    ROW(OPEN, FAILED, ROLLBACK, NESTED, .verb = VERB_BEGIN, OPEN_RECORD),
    ROW(OPEN, FAILED, ROLLBACK, IRREVERSIBLE, .verb = VERB_OTHER, OPEN_RECORD),
    ROW(OPEN, FAILED, ROLLBACK, IRREVERSIBLE, .verb = VERB_COMMIT_PREPARED, OPEN_RECORD),
    ROW(OPEN, FAILED, ROLLBACK, NAMES_OTHER, .verb = VERB_READ, .names_other = true, OPEN_RECORD),
    ROW(OPEN, FAILED, ANSWER, CAUSE, .verb = VERB_INSERT, .is_unread = true),
    ROW(OPEN, OPEN, ANSWER, LOCKED, .verb = VERB_COMMIT, .is_second = true, OPEN_RECORD),
    ROW(COMMITTED, COMMITTED, ANSWER, TOO_LATE, .verb = VERB_ROLLBACK, .has_waited = true),
    ROW(OPEN, FAILED, ROLLBACK, LOCKED, .verb = VERB_INSERT, .is_second = true, OPEN_RECORD),
    /* after a failure, a time-out or a restart */
    ROW(FAILED, FAILED, ANSWER, NOT_OPEN, .verb = VERB_INSERT, .record = CHXA_ABORTED),
    ROW(FAILED, FAILED, ROLLBACK, ACCEPTED, .verb = VERB_ROLLBACK, .record = CHXA_ABORTED),
    ROW(FAILED, FREE, ROLLBACK, NOT_OPEN, .verb = VERB_COMMIT, OPEN_RECORD),
    ROW(FAILED, FREE, ANSWER, NOT_OPEN, .verb = VERB_COMMIT, .record = CHXA_COMMITTED),
    ROW(OPEN, FAILED, ANSWER, NOT_OPEN, .verb = VERB_INSERT, .record = CHXA_ABORTED),
    ROW(OPEN, FREE, ANSWER, NOT_OPEN, .verb = VERB_COMMIT, .record = CHXA_ABORTED),
    ROW(RESTORED, RESTORED, ROLLBACK, NOT_OPEN, .verb = VERB_INSERT, OPEN_RECORD),
    ROW(RESTORED, FREE, ROLLBACK, NOT_OPEN, .verb = VERB_COMMIT, OPEN_RECORD),
    ROW(RESTORED, RESTORED, COMMIT, ACCEPTED, .verb = VERB_COMMIT, .record = CHXA_COMMITTING),
    ROW(RESTORED, FREE, ANSWER, ACCEPTED, .verb = VERB_ROLLBACK),
    /* a BEGIN of a session that comes back from another node */
    ROW(RESTORED, REFUSED, BEGIN, ACCEPTED, .verb = VERB_BEGIN, RESTORED(ABORTED)),
    ROW(RESTORED, REFUSED, BEGIN, ACCEPTED, .verb = VERB_BEGIN, RESTORED(UNKNOWN)),
    ROW(FAILED, REFUSED, BEGIN, ACCEPTED, .verb = VERB_BEGIN, RESTORED(ABORTING)),
    ROW(FAILED, REFUSED, BEGIN, ACCEPTED, .verb = VERB_BEGIN, .has_moved = true,
        .record = CHXA_ABORTED),
    ROW(FAILED, FAILED, ANSWER, NESTED, .verb = VERB_BEGIN, .record = CHXA_ABORTED),
    ROW(RESTORED, FAILED, ANSWER, NESTED, .verb = VERB_BEGIN, RESTORED(PREPARED)),
    ROW(RESTORED, FAILED, ANSWER, NESTED, .verb = VERB_BEGIN, RESTORED(COMMITTED)),
    ROW(RESTORED, FAILED, ANSWER, CAUSE, .verb = VERB_BEGIN, RESTORED(UNKNOWN), .is_unread = true),
    ROW(RESTORED, RESTORED, ANSWER, NOT_OPEN, .verb = VERB_INSERT, RESTORED(ABORTED)),
    /* an audit */
    ROW(FREE, FREE, AUDIT, ACCEPTED, .verb = VERB_AUDIT, .record = CHXA_PREPARED),
    ROW(OPEN, OPEN, ANSWER, AUDIT_INSIDE, .verb = VERB_AUDIT, OPEN_RECORD),
    ROW(REFUSED, REFUSED, ANSWER, AUDIT_INSIDE, .verb = VERB_AUDIT),
    /* the end */
    ROW(OPEN, ENDING, COMMIT, ACCEPTED, .verb = VERB_COMMIT, OPEN_RECORD),
    ROW(OPEN, ENDING, PREPARE, ACCEPTED, .verb = VERB_PREPARE, .names_own = true, OPEN_RECORD),
    ROW(OPEN, FREE, ROLLBACK, CHANGED, .verb = VERB_COMMIT, .has_changed = true, OPEN_RECORD),
    ROW(ENDING, FREE, ROLLBACK, CHANGED, .verb = VERB_PREPARE, .has_changed = true, OPEN_RECORD),
    ROW(OPEN, FREE, ROLLBACK, ONLY_APPENDS, .verb = VERB_COMMIT, .only_appends = true, OPEN_RECORD),
    ROW(OPEN, OPEN, ANSWER, OTHER_ID, .verb = VERB_PREPARE, OPEN_RECORD),
    ROW(ENDING, ENDING, COMMIT, ACCEPTED, .verb = VERB_COMMIT, .record = CHXA_COMMITTING),
    ROW(ENDING, ENDING, ANSWER, NOT_OPEN, .verb = VERB_INSERT, OPEN_RECORD),
    ROW(ENDING, FAILED, ANSWER, NESTED, .verb = VERB_BEGIN, .record = CHXA_COMMITTED),
    ROW(ENDING, FREE, ANSWER, NOT_OPEN, .verb = VERB_ROLLBACK),
    ROW(FREE, FREE, COMMIT, ACCEPTED, .verb = VERB_COMMIT_PREPARED, .record = CHXA_PREPARED),
    ROW(FREE, FREE, ANSWER, NOT_PREPARED, .verb = VERB_COMMIT_PREPARED, OPEN_RECORD),
    ROW(FREE, FREE, ROLLBACK, ACCEPTED, .verb = VERB_ROLLBACK_PREPARED, .record = CHXA_PREPARED),
    ROW(FREE, FREE, PREPARE, ACCEPTED, .verb = VERB_PREPARE, .record = CHXA_PREPARED),
    ROW(FREE, FREE, ANSWER, NO_TRANSACTION, .verb = VERB_PREPARE, OPEN_RECORD),
};

static void assert_ruling(struct sql_ruling got, struct sql_ruling expected)
{
    ck_assert_int_eq(got.state, expected.state);
    ck_assert_int_eq(got.action, expected.action);
    ck_assert_int_eq(got.refusal, expected.refusal);
}

START_TEST(each_event_has_its_ruling)
{
    assert_ruling(sql_rules_decide(events[_i].state, &events[_i].facts), events[_i].ruling);
}

#define RULING(state, action, refusal) {SQL_##state, SQL_##action, SQL_##refusal}

static const struct {
    struct sql_ruling done;
    enum sql_outcome outcome;
    struct sql_ruling next;
} outcomes[] = {
    {RULING(REFUSED, BEGIN, ACCEPTED), SQL_DONE, RULING(OPEN, ANSWER, ACCEPTED)},
    {RULING(REFUSED, BEGIN, ACCEPTED), SQL_NOT_DONE, RULING(REFUSED, ANSWER, CAUSE)},
    {RULING(ENDING, COMMIT, ACCEPTED), SQL_DONE, RULING(COMMITTED, ANSWER, ACCEPTED)},
    {RULING(ENDING, COMMIT, ACCEPTED), SQL_UNSURE, RULING(ENDING, ANSWER, CAUSE)},
    {RULING(ENDING, COMMIT, ACCEPTED), SQL_NOT_DONE, RULING(FREE, ROLLBACK, CAUSE)},
    {RULING(ENDING, PREPARE, ACCEPTED), SQL_DONE, RULING(FREE, ANSWER, ACCEPTED)},
    {RULING(FAILED, ROLLBACK, ACCEPTED), SQL_DONE, RULING(FREE, ANSWER, ACCEPTED)},
    {RULING(FAILED, ROLLBACK, ACCEPTED), SQL_UNSURE, RULING(FAILED, ANSWER, CAUSE)},
    {RULING(FAILED, ROLLBACK, NESTED), SQL_DONE, RULING(FAILED, ANSWER, NESTED)},
    {RULING(FREE, COMMIT, ACCEPTED), SQL_DONE, RULING(FREE, ANSWER, ACCEPTED)},
    {RULING(FREE, COMMIT, ACCEPTED), SQL_NOT_DONE, RULING(FREE, ANSWER, CAUSE)},
};

START_TEST(each_outcome_has_its_ruling)
{
    assert_ruling(sql_rules_conclude(outcomes[_i].done, outcomes[_i].outcome, CHXA_INITIALIZED),
                  outcomes[_i].next);
}

START_TEST(a_closed_connection_rolls_back_what_is_not_promised)
{
    ck_assert(sql_rules_close(SQL_OPEN, CHXA_INITIALIZED));
    ck_assert(sql_rules_close(SQL_FAILED, CHXA_INITIALIZED));
    ck_assert(!sql_rules_close(SQL_OPEN, CHXA_PREPARED));
    ck_assert(!sql_rules_close(SQL_ENDING, CHXA_INITIALIZED));
    ck_assert(!sql_rules_close(SQL_REFUSED, CHXA_INITIALIZED));
}

/* ---- seeded scripts ---- */

#define SEEDS      20
#define STATEMENTS 20000

struct world {
    unsigned seed;
    enum sql_state state;
    enum chxa_state record;
    bool is_restored;
    /* As the client sees it: */
    bool is_inside;  /* it has sent BEGIN, and no statement that ends a transaction since */
    bool is_asked;   /* it has asked to commit or prepare this transaction */
    bool lacks_rows; /* a change before that was refused */
    size_t n_commits;
};

static bool one_in(struct world *world, int n)
{
    return rand_r(&world->seed) % n == 0;
}

static struct sql_facts make_facts(struct world *world)
{
    static const enum txn_verb verbs[] = {VERB_BEGIN,
                                          VERB_BEGIN,
                                          VERB_INSERT,
                                          VERB_INSERT,
                                          VERB_INSERT,
                                          VERB_COMMIT,
                                          VERB_COMMIT,
                                          VERB_ROLLBACK,
                                          VERB_READ,
                                          VERB_SET,
                                          VERB_OTHER,
                                          VERB_PREPARE,
                                          VERB_COMMIT_PREPARED,
                                          VERB_ROLLBACK_PREPARED};
    struct sql_facts facts = {.verb = verbs[rand_r(&world->seed) % ROWS(verbs)],
                              .has_session = true};
    bool is_own = sql_rules_subject(world->state, facts.verb) == SQL_ABOUT_OWN;
    facts.is_malformed = txn_verb_controls(facts.verb) && one_in(world, 20);
    facts.is_second = sql_state_is_bound(world->state) && one_in(world, 20);
    facts.names_other = is_own && one_in(world, 20);
    facts.names_own = is_own && facts.verb >= VERB_PREPARE && !one_in(world, 4);
    facts.is_restored = is_own && world->is_restored;
    facts.may_stray = one_in(world, 30);
    facts.is_unread = one_in(world, 20);
    facts.record = is_own && !facts.is_unread ? world->record : CHXA_UNKNOWN;
    return facts;
}

/* The coordinator, by its own table. */
static enum sql_outcome carry_out(struct world *world, enum sql_action action)
{
    if (one_in(world, 8))
        return one_in(world, 2) ? SQL_UNSURE : SQL_NOT_DONE;
    if (action == SQL_BEGIN) {
        world->record = CHXA_INITIALIZED;
        world->is_asked = world->lacks_rows = world->is_restored = false;
        return SQL_DONE;
    }
    enum txn_event event = action == SQL_PREPARE  ? TXN_PREPARE
                           : action == SQL_COMMIT ? TXN_COMMIT
                                                  : TXN_ROLLBACK;
    struct txn_cell cell = txn_next(world->record, event);
    world->record = cell.next;
    if (cell.verdict == TXN_REFUSE)
        return SQL_NOT_DONE;
    if (one_in(world, 6))
        return SQL_UNSURE;
    world->record = txn_next(world->record, TXN_FINISH).next;
    return SQL_DONE;
}

static void check_ruling(const struct world *world, const struct sql_facts *facts,
                         struct sql_ruling ruling)
{
    bool changes = facts->verb != VERB_READ && facts->verb != VERB_SET;
    bool promises = ruling.action == SQL_COMMIT || ruling.action == SQL_PREPARE;
    if ((world->is_inside && changes && ruling.action == SQL_PASS) ||
        (world->is_inside && !sql_state_is_bound(ruling.state)))
        ck_abort_msg("the script goes straight into the table");
    if (promises && world->lacks_rows && world->record == CHXA_INITIALIZED)
        ck_abort_msg("a part of a script is promised");
    if (ruling.action == SQL_STAGE && (world->lacks_rows || world->record != CHXA_INITIALIZED))
        ck_abort_msg("rows are staged in a transaction that is over");
    if (ruling.action == SQL_ROLLBACK && ruling.refusal && world->record != CHXA_INITIALIZED)
        ck_abort_msg("a promise is broken unasked");
}

static void run_statement(struct world *world)
{
    struct sql_facts facts = make_facts(world);
    enum txn_verb verb = facts.verb;
    if (verb >= VERB_BEGIN && !facts.is_second && (verb == VERB_BEGIN || !facts.is_malformed))
        world->is_inside =
            verb == VERB_BEGIN || (world->is_inside && verb > VERB_PREPARE && !facts.names_own);
    struct sql_ruling ruling = sql_rules_decide(world->state, &facts);
    check_ruling(world, &facts, ruling);
    if (ruling.action == SQL_STAGE && one_in(world, 6)) {
        facts.has_failed = true;
        ruling = sql_rules_decide(ruling.state, &facts);
    }
    world->is_asked = world->is_asked || ruling.state == SQL_ENDING;
    if (ruling.refusal && (verb == VERB_INSERT || verb == VERB_OTHER) && !world->is_asked)
        world->lacks_rows = true;
    for (int round = 0; ruling.action >= SQL_BEGIN; round++) {
        enum sql_outcome outcome = carry_out(world, ruling.action);
        ruling = sql_rules_conclude(ruling, outcome, world->record);
        check_ruling(world, &facts, ruling);
        if (round > 1)
            ck_abort_msg("the rulings do not end");
    }
    world->state = ruling.state;
    if (verb == VERB_COMMIT && ruling.refusal == SQL_ACCEPTED) {
        ck_assert(world->record == CHXA_COMMITTED && !world->lacks_rows);
        world->n_commits++;
    }
}

static void meanwhile(struct world *world)
{
    bool has_one = sql_rules_subject(world->state, VERB_READ) == SQL_ABOUT_OWN;
    if (one_in(world, 30)) /* a time-out */
        world->record = txn_next(world->record, TXN_EXPIRE).next;
    if (one_in(world, 3))
        world->record = txn_next(world->record, TXN_FINISH).next;
    if (one_in(world, 30) && world->state != SQL_REFUSED) { /* a restart */
        world->state = has_one ? SQL_RESTORED : SQL_FREE;
        world->is_restored = has_one;
    }
}

START_TEST(no_script_breaks_an_invariant)
{
    struct world world = {.seed = (unsigned)_i};
    for (int i = 0; i < STATEMENTS; i++) {
        run_statement(&world);
        meanwhile(&world);
    }
    ck_assert_uint_gt(world.n_commits, STATEMENTS / 200);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {each_event_has_its_ruling, ROWS(events)},
                      {each_outcome_has_its_ruling, ROWS(outcomes)},
                      {a_closed_connection_rolls_back_what_is_not_promised, 1},
                      {no_script_breaks_an_invariant, SEEDS});
}

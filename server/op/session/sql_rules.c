/* SPDX-License-Identifier: Apache-2.0
 *
 * See sql_rules.h.
 */
#include "op/session/sql_rules.h"

#include <assert.h>

bool sql_state_is_bound(enum sql_state state)
{
    return state != SQL_FREE && state != SQL_COMMITTED;
}

static bool has_transaction(enum sql_state state)
{
    return sql_state_is_bound(state) && state != SQL_REFUSED;
}

enum sql_subject sql_rules_subject(enum sql_state state, enum txn_verb verb)
{
    if (has_transaction(state))
        return SQL_ABOUT_OWN;
    bool names = verb == VERB_PREPARE || verb == VERB_AUDIT || verb == VERB_COMMIT_PREPARED ||
                 verb == VERB_ROLLBACK_PREPARED;
    return names ? SQL_ABOUT_NAMED : SQL_ABOUT_NONE;
}

bool sql_rules_may_repeat(enum sql_state state, const struct sql_facts *facts)
{
    return !sql_state_is_bound(state) && facts->names_other && !facts->is_malformed &&
           (facts->verb == VERB_COMMIT || facts->verb == VERB_ROLLBACK);
}

bool sql_rules_interrupts(const struct sql_facts *facts)
{
    return !facts->is_malformed && !facts->names_other &&
           (facts->verb == VERB_ROLLBACK ||
            (facts->verb == VERB_ROLLBACK_PREPARED && facts->names_own));
}

bool sql_rules_close(enum sql_state state, enum chxa_state record)
{
    return has_transaction(state) && state != SQL_ENDING && record == CHXA_INITIALIZED;
}

static struct sql_ruling act(enum sql_state state, enum sql_action action)
{
    return (struct sql_ruling){state, action, SQL_ACCEPTED};
}

static struct sql_ruling refuse(enum sql_state state, enum sql_refusal refusal)
{
    return (struct sql_ruling){state, SQL_ANSWER, refusal};
}

/* Refuses the statement, and first rolls back the transaction if that is still open. */
static struct sql_ruling undo(enum sql_state state, enum chxa_state record,
                              enum sql_refusal refusal)
{
    return (struct sql_ruling){state, record == CHXA_INITIALIZED ? SQL_ROLLBACK : SQL_ANSWER,
                               refusal};
}

/* Refuses the statement, and fails the session's transaction, which now lacks it. One that has got
 * its COMMIT is whole already, and stays. */
static struct sql_ruling fail(enum sql_state state, const struct sql_facts *facts,
                              enum sql_refusal refusal)
{
    if (!has_transaction(state) || state == SQL_ENDING)
        return refuse(state, refusal);
    return undo(state == SQL_OPEN ? SQL_FAILED : state, facts->record, refusal);
}

static enum sql_refusal not_open(const struct sql_facts *facts)
{
    return facts->is_unread ? SQL_CAUSE : SQL_NOT_OPEN;
}

/* ---- FREE and REFUSED ---- */

/* Rules on a BEGIN. It binds the session even if it fails, because a script must not go on without
 * its transaction. */
static struct sql_ruling decide_begin(const struct sql_facts *facts)
{
    enum sql_state state = facts->has_session ? SQL_REFUSED : SQL_FREE;
    if (facts->is_malformed)
        return refuse(state, SQL_MALFORMED);
    if (!facts->has_session)
        return refuse(state, SQL_NO_SESSION);
    if (facts->may_stray)
        return refuse(state, SQL_MAY_STRAY);
    return facts->is_unread ? refuse(state, SQL_CAUSE) : act(state, SQL_BEGIN);
}

/* Rules on an audit, COMMIT PREPARED and ROLLBACK PREPARED, which leave the session as it is. */
static struct sql_ruling decide_named(enum sql_state state, const struct sql_facts *facts)
{
    if (facts->is_unread)
        return refuse(state, SQL_CAUSE);
    if (facts->verb == VERB_AUDIT)
        return act(state, SQL_AUDIT);
    if (facts->verb == VERB_ROLLBACK_PREPARED && facts->record != CHXA_UNKNOWN && !facts->is_rerun)
        return act(state, SQL_ROLLBACK);
    if (facts->record == CHXA_UNKNOWN || facts->record == CHXA_INITIALIZED)
        return refuse(state, SQL_NOT_PREPARED);
    return act(state, SQL_COMMIT);
}

/* Rules on a statement that names a transaction in a free session. A COMMIT or ROLLBACK that is
 * sent again may reach a node that never knew its session. */
static struct sql_ruling decide_ended(const struct sql_facts *facts)
{
    bool is_aborted = facts->record == CHXA_ABORTING || facts->record == CHXA_ABORTED;
    if (!sql_rules_may_repeat(SQL_FREE, facts))
        return refuse(SQL_FREE, SQL_NAMES_OTHER);
    if (facts->is_unread)
        return refuse(SQL_FREE, SQL_CAUSE);
    if (!is_aborted && facts->record != CHXA_COMMITTED)
        return refuse(SQL_FREE, SQL_NAMES_OTHER);
    if (is_aborted != (facts->verb == VERB_ROLLBACK))
        return refuse(SQL_FREE, SQL_NOT_OPEN);
    return act(SQL_FREE, is_aborted ? SQL_ANSWER : SQL_COMMIT);
}

static struct sql_ruling decide_free(enum sql_state state, const struct sql_facts *facts)
{
    enum txn_verb verb = facts->verb;
    if (verb == VERB_COMMIT && state == SQL_COMMITTED && !facts->is_malformed &&
        !facts->names_other && !facts->has_moved)
        return act(state, SQL_ANSWER);
    if (verb == VERB_ROLLBACK && state == SQL_COMMITTED && facts->has_waited)
        return refuse(state, SQL_TOO_LATE);
    if (!txn_verb_controls(verb) || facts->is_clickhouses)
        return act(SQL_FREE, SQL_PASS);
    if (facts->names_other)
        return decide_ended(facts);
    if (verb == VERB_BEGIN)
        return decide_begin(facts);
    if (facts->is_malformed)
        return refuse(SQL_FREE, SQL_MALFORMED);
    if (verb == VERB_ROLLBACK)
        return act(SQL_FREE, SQL_ANSWER);
    if (verb == VERB_PREPARE && facts->is_unread)
        return refuse(SQL_FREE, SQL_CAUSE);
    if (verb == VERB_PREPARE && facts->record == CHXA_PREPARED) /* its answer was lost */
        return act(SQL_FREE, SQL_PREPARE);
    if (verb == VERB_PREPARE || verb == VERB_COMMIT)
        return refuse(SQL_FREE, SQL_NO_TRANSACTION);
    return decide_named(SQL_FREE, facts);
}

static struct sql_ruling decide_refused(const struct sql_facts *facts)
{
    enum txn_verb verb = facts->verb;
    if (verb == VERB_BEGIN)
        return decide_begin(facts);
    if (facts->is_malformed)
        return refuse(SQL_REFUSED, SQL_MALFORMED);
    if (verb == VERB_COMMIT_PREPARED || verb == VERB_ROLLBACK_PREPARED)
        return decide_named(SQL_REFUSED, facts);
    if (!txn_verb_controls(verb) || facts->is_unread)
        return refuse(SQL_REFUSED, not_open(facts));
    return verb == VERB_ROLLBACK ? act(SQL_FREE, SQL_ANSWER) : refuse(SQL_FREE, SQL_NOT_OPEN);
}

/* ---- a session with a transaction ---- */

/* Rules on a COMMIT or PREPARE of the session's transaction. action: SQL_COMMIT or SQL_PREPARE. */
static struct sql_ruling decide_promise(enum sql_state state, const struct sql_facts *facts,
                                        enum sql_action action)
{
    enum chxa_state record = facts->record;
    enum sql_state asked = state == SQL_OPEN ? SQL_ENDING : state;
    bool is_whole = state != SQL_FAILED && !(state == SQL_RESTORED && record == CHXA_INITIALIZED);
    bool is_there = record != CHXA_UNKNOWN && record != CHXA_ABORTING && record != CHXA_ABORTED;
    if (facts->is_unread)
        return refuse(asked, SQL_CAUSE);
    if (!is_whole || !is_there)
        return undo(SQL_FREE, record, SQL_NOT_OPEN);
    if (facts->has_changed && record == CHXA_INITIALIZED)
        return undo(SQL_FREE, record, SQL_CHANGED);
    if (facts->only_appends && record == CHXA_INITIALIZED)
        return undo(SQL_FREE, record, SQL_ONLY_APPENDS);
    if (action == SQL_PREPARE && !facts->names_own)
        return refuse(state, SQL_OTHER_ID);
    return act(asked, action);
}

static struct sql_ruling decide_rollback(enum sql_state state, const struct sql_facts *facts)
{
    enum sql_state asked = state == SQL_OPEN ? SQL_FAILED : state;
    if (facts->is_unread)
        return refuse(asked, SQL_CAUSE);
    if (facts->record != CHXA_UNKNOWN)
        return act(asked, SQL_ROLLBACK);
    /* A transaction that is forgotten may have been committed, if that was asked for. */
    return state == SQL_ENDING ? refuse(SQL_FREE, SQL_NOT_OPEN) : act(SQL_FREE, SQL_ANSWER);
}

/* True if nothing is left of the transaction, and the client's ROLLBACK may have gone elsewhere. */
static bool is_left_behind(const struct sql_facts *facts)
{
    enum chxa_state record = facts->record;
    return (facts->is_restored || facts->has_moved) && !facts->is_unread &&
           (record == CHXA_ABORTING || record == CHXA_ABORTED || record == CHXA_UNKNOWN);
}

static struct sql_ruling decide_inside(enum sql_state state, const struct sql_facts *facts)
{
    enum txn_verb verb = facts->verb;
    bool is_open = state == SQL_OPEN && facts->record == CHXA_INITIALIZED;
    if (verb == VERB_BEGIN && is_left_behind(facts))
        return decide_begin(facts);
    if (verb == VERB_BEGIN || (facts->has_moved && (verb == VERB_INSERT || verb == VERB_COMMIT))) {
        /* The COMMIT of the new script must not get the answer for the old one. */
        enum sql_refusal refusal = verb == VERB_BEGIN ? SQL_NESTED : SQL_MOVED;
        struct sql_ruling ruling = fail(state, facts, facts->is_unread ? SQL_CAUSE : refusal);
        ruling.state = SQL_FAILED;
        return ruling;
    }
    if (facts->is_malformed)
        return fail(state, facts, SQL_MALFORMED);
    if (verb == VERB_INSERT && is_open)
        return act(state, SQL_STAGE);
    if (verb == VERB_PREPARE)
        return decide_promise(state, facts, SQL_PREPARE);
    if (verb == VERB_ROLLBACK || (verb == VERB_ROLLBACK_PREPARED && facts->names_own))
        return decide_rollback(state, facts);
    if (verb == VERB_COMMIT_PREPARED && facts->names_own && facts->record == CHXA_INITIALIZED)
        return fail(state, facts, SQL_NOT_PREPARED);
    if (verb == VERB_COMMIT || (verb == VERB_COMMIT_PREPARED && facts->names_own))
        return decide_promise(state, facts, SQL_COMMIT);
    return fail(state, facts, is_open ? SQL_IRREVERSIBLE : not_open(facts));
}

struct sql_ruling sql_rules_decide(enum sql_state state, const struct sql_facts *facts)
{
    enum txn_verb verb = facts->verb;
    assert(verb != VERB_UNDECIDED || facts->has_failed);
    assert(!facts->is_unread || facts->record == CHXA_UNKNOWN);
    if (facts->has_failed)
        return fail(state, facts, SQL_CAUSE);
    if (facts->is_second && (verb == VERB_INSERT || verb == VERB_OTHER))
        return fail(state, facts, SQL_LOCKED);
    if (facts->is_second)
        return refuse(state, SQL_LOCKED);
    if (!sql_state_is_bound(state))
        return decide_free(state, facts);
    if (facts->names_other)
        return fail(state, facts, SQL_NAMES_OTHER);
    if (verb == VERB_READ || verb == VERB_SET)
        return act(state, SQL_PASS);
    if (verb == VERB_AUDIT)
        return refuse(state, SQL_AUDIT_INSIDE);
    return state == SQL_REFUSED ? decide_refused(facts) : decide_inside(state, facts);
}

struct sql_ruling sql_rules_conclude(struct sql_ruling done, enum sql_outcome outcome,
                                     enum chxa_state record)
{
    enum sql_refusal refusal = outcome == SQL_DONE ? SQL_ACCEPTED : SQL_CAUSE;
    assert(done.action >= SQL_BEGIN);
    if (done.refusal)
        return refuse(done.state, done.refusal);
    if (done.action == SQL_BEGIN && outcome == SQL_DONE)
        return act(SQL_OPEN, SQL_ANSWER);
    if (!has_transaction(done.state) || outcome == SQL_UNSURE)
        return refuse(done.state, refusal);
    if (outcome == SQL_DONE)
        return act(done.action == SQL_COMMIT ? SQL_COMMITTED : SQL_FREE, SQL_ANSWER);
    return done.action == SQL_ROLLBACK ? refuse(SQL_FREE, refusal)
                                       : undo(SQL_FREE, record, refusal);
}

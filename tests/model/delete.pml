/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit of a DELETE (server/op/commit/delete/), for the model checker spin: one plain table, from Prepared on. The
 * condition matches the old rows and the new ones. commit.pml has the ATTACH, which is one durable step here.
 *
 * Each attempt has a number, and its fence, request and mutation are that bit of a set. A request is on the wire, then
 * passes its fence and runs, and then becomes a mutation of the rows that the table has at that moment.
 *
 * What may go wrong, FAULTS times in all:
 *   - chxad dies, or loses an answer; ClickHouse dies; the power fails, and takes what was not synced;
 *   - an operator kills the mutations.
 * A request may arrive at any later time, and more than once. A lossless ALTER may come at any time after the decision.
 * The parts then no longer fit, and are converted. Anybody may ask for the commit of the converted rows.
 *
 * What is checked:
 *   - No mutation comes before the decision, or after the new rows.
 *   - From Committed on, the table has the new rows. Unless the outcome is `hazard`, it has no old row.
 *   - The outcome is `hazard` only after a KILL MUTATION.
 *   - The new rows come once, and before the next run gets its turn.
 *   - The commit never gets stuck.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   UNFENCED      the statement names no fence
 *   FENCE_STAYS   the fence stays after an answer that says yes
 *   NO_HUSH       nobody waits for a statement that has passed its fence
 *   LOOSE_FILE    the mutation's file is not synced
 *   NO_ENTER      the journal does not say that the mutation is queued
 *   NO_AWAIT      a mutation that is gone counts as finished
 *   NO_PERSIST    the mutated parts are not synced
 *   ALTER_BLOCKS  a commit with a DELETE is not converted
 *   EARLY_FOLLOW  the converted rows do not wait for the DELETE
 */
#define FAULTS 3
#define BIT(n) (1 << (n))

mtype = { Prepared, Committing, Committed, look, bar, hush, find, arm, fence, queue, answer, enter, attach, convert, follow,
          await, persist, record };

mtype state = Prepared;
mtype step = look;
byte attempt;            /* on chxad's disk: the last fence */
bool is_queued, is_gone; /* in the journal */
byte fences, wire, running, mutations, synced;
bool has_old = true, disk_has_old = true, has_new;
bool is_altered;
bool is_converted, is_followed; /* in the store: converted_to, and the commit of that one */
bool hazard, was_killed;
byte faults;

#define HAS_MUTATION (mutations & BIT(attempt))
#define MISFITS (is_altered && !is_converted && !has_new)

active proctype chxad()
{
    do
    :: atomic { state == Prepared -> state = Committing }
    :: atomic { state == Committing && step == look -> hazard = false; step = (MISFITS -> convert : (is_queued -> attach : bar)) }
#ifndef ALTER_BLOCKS
    :: atomic { step == convert -> is_converted = true; step = look }
#endif
    :: atomic { step == bar -> fences = fences & ~BIT(attempt); step = hush }
#ifdef NO_HUSH
    :: atomic { step == hush -> step = find }
#else
    :: atomic { step == hush && running == 0 -> step = find }
#endif
    :: atomic { step == find ->
#ifndef LOOSE_FILE
        synced = synced | HAS_MUTATION;
#endif
        step = (HAS_MUTATION -> enter : arm) }
    :: atomic { step == arm -> attempt++; step = fence }
    :: atomic { step == fence -> fences = fences | BIT(attempt); step = queue }
    :: atomic { step == queue -> wire = wire | BIT(attempt); step = answer }
#ifdef FENCE_STAYS
    :: atomic { step == answer && HAS_MUTATION -> step = hush }
#else
    :: atomic { step == answer && HAS_MUTATION -> step = bar }
#endif
    :: atomic { step == enter ->
#ifndef NO_ENTER
        is_queued = true;
#endif
        step = attach }
    :: atomic { step == attach && MISFITS -> step = look }
    :: atomic { step == attach && !MISFITS -> has_new = has_new || !is_converted; step = follow }
    :: atomic { step == follow && is_followed == is_converted -> step = (is_gone -> record : await) }
    :: atomic { step == await && HAS_MUTATION && !has_old -> step = persist }
    :: atomic { step == await && !HAS_MUTATION ->
#ifndef NO_AWAIT
        hazard = true;
#endif
        step = record }
    :: atomic { step == persist ->
#ifndef NO_PERSIST
        disk_has_old = has_old;
#endif
        is_gone = true; step = record }
    :: atomic { step == record -> state = Committed; break }
    od
}

/* One for each attempt, whose number is its _pid. */
active [FAULTS + 1] proctype request()
{
end:
    do
#ifdef UNFENCED
    :: atomic { wire & ~running & BIT(_pid) -> running = running | BIT(_pid) }
#else
    :: atomic { wire & ~running & fences & BIT(_pid) -> running = running | BIT(_pid) }
#endif
    :: atomic { running & BIT(_pid) ->
        assert(state != Prepared && !has_new);
        running = running & ~BIT(_pid); mutations = mutations | BIT(_pid) }
    od
}

active proctype world()
{
end:
    do
    :: atomic { mutations && has_old -> has_old = false }
    :: atomic { state == Committing && !is_altered -> is_altered = true }
#ifdef EARLY_FOLLOW
    :: atomic { is_converted && !is_followed ->
#else
    :: atomic { is_converted && !is_followed && step == follow ->
#endif
        assert(!has_new); has_new = true; is_followed = true }
    :: atomic { timeout && state != Committed -> assert(state == Committed) }
    :: atomic { step == await && !has_new -> assert(has_new) } /* the next run may go */
    :: atomic { faults < FAULTS -> faults++;
        if
        :: step = look
        :: running = 0; step = look
        :: running = 0; mutations = synced; has_old = disk_has_old; step = look
        :: mutations = 0; synced = 0; was_killed = true
        fi }
    :: atomic { state == Committed && (!has_new || (has_old && !hazard)) -> assert(has_new && !has_old) }
    :: atomic { hazard && !was_killed -> assert(!hazard) }
    od
}

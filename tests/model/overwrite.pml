/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit of an overwrite (server/op/commit/commit_overwrite.c), for the model checker spin: one partition of a plain
 * table, from Prepared on. commit.pml has the store, the client and a second process. tests/model/run checks it.
 *
 * The partition is a set of generations: 0 has the old rows, and each REPLACE that ClickHouse runs makes the next one.
 * A generation may be served (active), have its folders on the disk, and have them there after a power cut.
 *
 * What may go wrong, FAULTS times in all:
 *   - chxad dies; ClickHouse dies, also within a REPLACE; the power fails;
 *   - the answer to a REPLACE is lost, and the request arrives at any later time;
 *   - a carrier gets only some of its parts.
 * ClickHouse is one before 26.6: when it starts, every generation that has folders is active. A reader may hold the
 * folders of replaced ones for any time. chxad may shed them by what it saw before ClickHouse restarted.
 *
 * A lossless ALTER may come after the decision. ClickHouse may then refuse a carrier of the old structure, or take it.
 * The commit is converted, and drops its carriers. The transaction with the converted rows then runs the same steps.
 *
 * What is checked:
 *   - The old rows stay until the decision.
 *   - While nothing fails, a reader sees exactly one generation. It never sees one that lacks rows.
 *   - From Committed on, the partition has our rows once and no old row, whatever fails.
 *   - Rows that are inserted after Committed stay. So do those of this node's commits that follow the decision.
 *   - The commit comes to its end.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   EARLY_REPLACE  the REPLACE is sent before the decision
 *   NO_COUNT       nobody compares the carrier with the record
 *   KEEP_CARRIER   a carrier stays after a lost answer
 *   NO_OUTLIVE     nobody waits for the old folders to go
 *   ONLY_WAIT      old parts that are active again are not replaced again
 *   NO_FLUSH       the journal says done before the table's folder is synced
 *   NO_SEAL        recovery repeats the REPLACE although the journal says done
 *   NO_HOLD        this node's other commits do not wait
 *   NO_CONVERT     an overwrite is not converted
 *   OLD_CARRIER    the converted commit keeps its carriers
 */
#define FAULTS 2
#define BIT(n) (1 << (n))

mtype = { Prepared, Committing, Committed, Aborted,
          unload, carry, count, decide, mark, replace, await, outlive, shed, flush, seal, record, convert, over };

mtype state = Prepared;
mtype step = unload;
byte faults;

/* ClickHouse */
byte served = 1, folders = 1, durable = 1; /* a bit for each generation */
byte partial;                              /* those that lack rows */
byte made;                                 /* the last generation */
byte carriers, lacking, requests;          /* a bit for each carrier: it exists, lacks rows, a REPLACE from it is under way */
bool must_stay;                            /* the partition has rows of others that no REPLACE may remove */

/* chxad: in memory, and in the journal */
byte carrier, named; /* the current one (0: none), and the last name that was used */
byte above, stale;
bool answered, replaced;
bool done;

bool is_altered, is_converted;
byte kept; /* the carriers of the converted commit that it has not dropped */
#define MISFITS (is_altered && !is_converted)

inline check()
{
    assert((served & partial) == 0);
    assert(faults > 0 || served == BIT(made));
    assert(state == Committing || state == Committed || served == 1);
    assert(state != Committed || (made > 0 && served == BIT(made)))
}

inline add_generation(from)
{
    made++;
    folders = folders | BIT(made);
    partial = partial | ((lacking & BIT(from)) -> BIT(made) : 0)
}

inline run_replace(from)
{
    requests = requests & ~BIT(from);
    if
    :: carriers & BIT(from) ->
        assert(!must_stay);
        add_generation(from);
        served = BIT(made);
        answered = (answered || (from == carrier && step == await))
    :: else
    fi;
    check()
}

/* The start drops all carriers, and the journal says where to go on. */
inline restart_node()
{
    carriers = 0;
    kept = 0;
    carrier = 0;
    answered = false;
    replaced = false;
#ifdef NO_SEAL
    step = (state == Committed || state == Aborted -> over : unload)
#else
    step = (state == Committed || state == Aborted -> over : (done -> record : unload))
#endif
}

inline lose_answer()
{
#ifdef KEEP_CARRIER
    step = count
#else
    carrier = 0;
    step = unload
#endif
}

inline restart_clickhouse()
{
    served = folders;
    requests = 0;
    if
    :: step == await && !answered -> lose_answer()
    :: else
    fi
}

active proctype All()
{
    byte i;
    do
    /* ---- the steps ---- */
    :: d_step { step == unload && (replaced || !MISFITS) -> carriers = kept; carrier = 0; step = (replaced -> outlive : carry) }
    :: d_step { MISFITS && ((step == unload && !replaced) || step == mark) -> step = convert }
    :: d_step { MISFITS && step == await && (requests & BIT(carrier)) -> requests = requests & ~BIT(carrier); step = convert }
#ifndef NO_CONVERT
    :: d_step { step == convert ->
#ifdef OLD_CARRIER
        kept = carriers;
#endif
        is_converted = true; step = unload }
#endif
    :: d_step { step == carry -> named++; carrier = named; carriers = carriers | BIT(carrier); step = count }
    :: d_step { step == count ->
#ifdef NO_COUNT
        step = (state == Prepared -> decide : mark)
#else
#ifdef EARLY_REPLACE
        step = mark
#else
        step = ((lacking & BIT(carrier)) -> unload : (state == Prepared -> decide : mark))
#endif
#endif
       }
    :: d_step { step == decide -> state = Committing; step = count }
    :: d_step { step == decide -> state = Aborted; step = over; check() }
    :: d_step { step == mark && !MISFITS -> above = made; step = replace }
    :: d_step { step == replace -> requests = requests | BIT(carrier); answered = false; step = await }
    :: d_step { step == await && answered -> replaced = true; step = unload }
#ifdef NO_OUTLIVE
    :: d_step { step == outlive -> step = flush }
#else
    :: d_step { step == outlive && (folders & (BIT(above + 1) - 1)) == 0 && folders == served -> step = flush }
    :: d_step { step == outlive && (folders & ~served & (BIT(above + 1) - 1)) ->
        stale = folders & ~served & (BIT(above + 1) - 1); step = shed }
    :: d_step { step == shed -> folders = folders & ~stale; stale = 0; step = outlive }
#ifdef ONLY_WAIT
    :: d_step { step == outlive && (folders & ~served) == 0 -> step = flush }
#else
    :: d_step { step == outlive && (served & (BIT(above + 1) - 1)) -> replaced = false; step = unload }
#endif
#endif
#ifdef NO_FLUSH
    :: d_step { step == flush -> step = seal }
#else
    :: d_step { step == flush -> durable = folders; step = seal }
#endif
    :: d_step { step == seal -> done = true; step = record }
    :: d_step { step == record -> state = Committed; step = over; check() }

    /* ---- ClickHouse and the other writers ---- */
    :: atomic { requests -> select(i : 1 .. 5); if :: requests & BIT(i) -> run_replace(i) :: else fi; i = 0 }
    :: d_step { state == Committing && !is_altered -> is_altered = true }
    :: d_step { folders & ~served -> folders = folders & served }
#ifdef NO_HOLD
    :: d_step { state == Committing && !must_stay -> must_stay = true }
#endif
    :: d_step { (done || state == Committed) && !must_stay -> must_stay = true }

    /* ---- faults ---- */
    :: d_step { faults < FAULTS && step == count && state == Prepared -> faults++; lacking = lacking | BIT(carrier) }
    :: d_step { faults < FAULTS && step == await -> faults++; lose_answer() }
    :: d_step { faults < FAULTS -> faults++; restart_node() }
    :: d_step { faults < FAULTS -> faults++; restart_clickhouse(); check() }
    :: d_step { faults < FAULTS && step == await && (requests & BIT(carrier)) ->
        faults++; add_generation(carrier); restart_clickhouse(); check() }
    :: d_step { faults < FAULTS -> faults++; folders = durable; restart_clickhouse(); restart_node(); check() }
    :: d_step { faults < FAULTS -> faults++; durable = folders; restart_clickhouse(); restart_node(); check() }

    :: timeout -> assert(step == over)
    :: step == over && requests == 0 -> break
    od
}

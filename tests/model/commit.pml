/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit protocol of chxa, for the model checker spin: one transaction of two parts, its client, two
 * processes of its node (the second one starts while the first still lives, cut off from the store or only
 * asleep), the store, the disk, and ClickHouse. tests/model/run checks it.
 *
 * How to read it: every step of the code is one option of the `do` loop in Node, guarded by the step's name
 * and made in one go (d_step); the comment behind it names the source. All else that can happen is in
 * ClickHouse, World and Client. Between any two steps anything may happen, as often as it likes:
 *   - a process of the node dies, sleeps (is just not run) or loses its session with the store;
 *   - a change in the store loses its answer, is not made, or is made late;
 *   - the table is altered, so that it does not suit the parts for a while;
 *   - ClickHouse dies, refuses an ATTACH, forgets to answer; a replicated table swallows a part as a duplicate;
 *   - the client stops waiting, asks again, dies and comes back to resolve what it prepared.
 * At some moment World may say `calm`: from then on nothing goes wrong any more (who died is started again). Then
 * all that is left must run to an end without being asked, and the end must be right (see World).
 *
 * What is checked, by asserts where it would happen:
 *   set_record   no commit after an abort nor the reverse; nothing is decided that nobody asked for, so a Prepared
 *                transaction is never ended by a timer, and "known: not done" is never a lie; nothing is decided while
 *                the table does not suit;
 *   committed    Committed, recorded or answered: every part is in its table, or was and is merged; every write is
 *                there exactly once, an acknowledged one in any case;
 *   aborted      nothing of it can be seen;
 *   ClickHouse   a part becomes visible only after Committing was recorded, and its rows only once;
 *   tell         what the client is told agrees with the store;
 *   plan         no part is ever taken for vanished;
 *   World        after `calm` everything comes to its end by itself, nobody waits for ever, nothing is left over;
 *   ends         … and nobody runs in circles instead (only with LIVENESS, it takes twice the time).
 * ClickHouse is given clones: each is one directory with one inode, and all that chxa and ClickHouse do with it are renames.
 * What could double rows is a second clone of an attached part, or the same write recorded twice; that is why writes are
 * retried here.
 *
 * A commit that finds the table unsuitable before it is decided is blocked: it is tried again, also by a process that was
 * started since, and gives way to a rollback. So is one that was answered 202.
 *
 * A replicated target (REPLICATED), op/commit/commit_replica.c: when its ZooKeeper fails it within an ATTACH, the part
 * may be attached all the same, stand in the table's folder unknown to ZooKeeper (319), or be taken out and deleted (244).
 * Newer servers (MARKED) delete nothing, but may put the clone back into detached/ though it is published ("both"). They miss
 * its files later, and fetch them, or put an empty part in their place. While they remember a clone's hash, which its mark
 * makes unique, they swallow the same one sent again.
 *
 * An owner that is taken for lost (OWNER_LOST) only slept or was cut off: an operator ends its transaction at another node.
 *
 * Left out, and why: a second transaction (transactions share no part, no record and no ALTER); begin (one creation
 * in the store; the model starts behind it); several targets (they are done one after the other, like chunks); a
 * table altered after the decision (it leads into the same retreat as a refused ATTACH); what a power cut does
 * to our own files (tests/fault/test_power.py); forget and purge (no xid is used again); what else a stranger does to detached/ or to the
 * table; ZooKeeper's lists when they were cut short since, and a plain table's part that is gone without a power cut (then nobody
 * can tell, and the commit asks an operator, who is right); staged parts that are lost or that nothing explains (the commit is blocked).
 *
 * Abstractions: a record's version is its state (a state never comes back); the epoch
 * is "is it still the newest"; the server sees the end of a session at once, the process that had it any time later.
 *
 * Somebody may tidy up a table's detached/ at any time (STRANGER), and a power cut may destroy an attached part that is not
 * synced yet (POWER). The commit then sends another clone.
 *
 * How large: SMALL is without a second process and without lost answers of the store; CHUNKS adds an ALTER for each part. `run`
 * checks the whole without it, and SMALL with it.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   EARLY_ATTACH      parts are attached before the decision is recorded
 *   EARLY_DECIDE      the decision is recorded without a look at the table
 *   FORGET_BLOCKED    a commit that was blocked before its decision is not tried again by a process started since
 *   NO_EPOCH          a change in the store does not check the node's epoch
 *   TRUST_GONE        STRANGER: a part that was sent and is nowhere is taken for attached and merged
 *   NO_SYNC           POWER: the journal says done of a part that is not synced
 *   LATE_SENT         MARKED: the journal says sent once the ALTER was answered, not before it goes out
 *   NO_LOOK           recovery attaches without looking, and takes "no such part" for "attached already"
 *   EARLY_ANSWER      the client hears Committed before it is recorded
 *   ROLLBACK_DECIDED  a rollback is let through in Committing
 *   TIMEOUT_PREPARED  the timer ends Prepared as it ends Initialized
 *   NO_QUIET          recovery does not wait until no ALTER of ours runs
 *   NO_FLOCK          the staging area is not locked against a second process
 *   UNKNOWN_FAILED    a lost answer of the store is taken for "not done"
 *   NO_IGNORED        a part that ClickHouse renamed to ignored_… is not searched for
 *   BLIND_RETRY       a write is admitted before the record in doubt was read again
 *   LATE_LINE         a write is acknowledged before its line is in the journal
 *   LEAVE_UNNAMED     after Committed, what no record names (of a write that failed) stays in the folder for ever
 *   TRUST_TABLE       REPLICATED: a part in the table's folder is taken for attached, without asking ZooKeeper
 *   NO_CLONE          REPLICATED: the replica is given the staged part itself
 *   EARLY_LET_GO      REPLICATED: the journal says done before the clone is attached for sure
 *   BLIND_REDO        REPLICATED: a clone unknown to ZooKeeper is replaced without looking where it is by now
 *   TRUST_DETACHED    MARKED: a clone in detached/ is taken for not attached
 *   TRUST_ANSWER      MARKED: ClickHouse's OK is taken for the proof that a clone is attached, though it is not in the table
 *   TRUST_SERVED      MARKED: what queries see is taken for published
 *   TRUST_LISTED      MARKED: a published clone that is not in detached/ is taken for attached, though its files are missed
 *   SLEEPY_OWNER      OWNER_LOST: an owner that wakes goes on attaching without asking whether it still is the owner
 *   ABANDON_ALIVE     OWNER_LOST: an operator ends it though the owner holds its lock
 *
 * Assumptions, which `run` drops one at a time: each is needed, so it had better be true.
 *   QUEUED_ALTER      what was sent to ClickHouse is in system.processes, or will never run. (It may wait for a
 *                     thread while another connection is answered.)
 *   STRANDED          a process whose node lock another one has got while it lived ends itself. (It keeps the staged
 *                     area's lock, for which the other one waits: op/node/coord.c, STORE_REFUSED.)
 */

#ifdef MARKED
#define REPLICATED
#endif

/* ---- the store ---- */

#define INITIALIZED 1
#define PREPARED    2
#define COMMITTING  3
#define COMMITTED   4
#define ABORTING    5
#define ABORTED     6

#define NOBODY      2

byte state = INITIALIZED; /* the record's */
byte writer = NOBODY;     /* whose change made it: the operation id in the record */
bool recorded[2];         /* the write that has this part is in the store: from Prepared (or Committing) on */
bool blocked;             /* Prepared, and its commit was blocked or got 202: it goes on by itself */

/* A change under way that its sender does not wait for any more (connection lost). */
byte late_change, late_from, late_by = NOBODY;
bool late_writes[2];      /* … that came with it */
bool late_valid;          /* its epoch still is the newest */

byte lock = NOBODY;       /* the node's ephemeral lock */
byte flock = NOBODY;      /* <root>/chxa/owner: staging/staging_lock.c */

/* ---- the disk ---- */

#define NOWHERE   0 /* not staged, or removed */
#define STAGED      1 /* in the staging area */
#define DETACHED  2 /* detached/N */
#define ATTACHING 3 /* detached/attaching_N: ClickHouse 26 while it attaches, and after it died then */
#define IGNORED   4 /* detached/ignored_…: a replicated table found it without its entry in ZooKeeper */
#define RENAMED   5 /* in the table's folder, visible, but a replicated table has not yet committed it */
#define ACTIVE    6
#define MERGED    7 /* was active; the directory is gone */
/* The place is that of the clone, once there is one. */
#define DOUBTFUL  8 /* REPLICATED: visible, but ZooKeeper does not know it: will be IGNORED */
#define OUT       9 /* the clone is made and in the journal, still in the staging area */
#define GONE     10 /* ClickHouse deleted it, or somebody did */

byte place[2];
#define NOW    1
byte asked[2];     /* the journal says "sent": ClickHouse may have been asked for the part */
bool kept[2];      /* the journal has a clone, and does not say "done" yet */
byte n_staged;     /* parts linked so far */
bool line[2];      /* the journal names the write that has this part; of interest while it is Initialized */
bool same_write;   /* part 1 is a second try of part 0's write: both together would be doubled rows */

/* MARKED: a clone that is not in the table, but ZooKeeper has published it */
#define BOTH    1 /* its files are back in detached/ */
#define FETCHED 2 /* … ClickHouse has missed them, and got them from another replica */
#define EMPTIED 3 /* … and no other had them: an empty part stands in their place */
byte published[2];

/* ---- ClickHouse ---- */

bool suits = true; /* the table, the parts: looked at before the decision */

#if defined(NO_QUIET) || defined(NO_FLOCK) || defined(QUEUED_ALTER)
#define ALTERS 2
#else
#define ALTERS 1 /* quiet sees to it */
#endif

bool clickhouse_up = true;
typedef alter {
    bool runs;
    bool left[2];  /* parts still to attach */
    bool begun;    /* it has taken the first of them */
    bool queued;   /* QUEUED_ALTER: not yet in system.processes */
    byte client;   /* who waits for its answer; NOBODY: gone away, the ALTER goes on */
};
alter alters[ALTERS];

/* ---- the node's processes ---- */

mtype = {
    DOWN, LOAD, IDLE,
    WRITE_LINK, WRITE_RECORD,
    PREPARE_RECORD,
    CHECK, DECIDE, QUIET, LOOK, LOOK_TABLE, LOOK_DETACHED,
    MEND, CLONE, MOVE, SEND, ATTACH, ATTACH_WAIT, CONFIRM, SETTLE, ANEW, RETREAT, BACK, RECORD, RELOAD, CLEAR,
    ABORT_DECIDE, ABORT_CLEAR, ABORT_RECORD, ABORT_RELOAD
};

/* staging/part_files.h */
#define TODO_RENAME 1
#define TODO_ATTACH 2
#define TODO_DONE   3
#define TODO_MOVE   4

typedef process {
    mtype at;         /* the step that is next */
    byte state;       /* the record in memory */
    bool recorded[2];
    bool stale;       /* … may be older than the store's */
    bool sent;        /* the step's change had no answer: reading back */
    byte serves;      /* the request that the running operation answers */
    byte k;           /* part at which the step is */
    byte todo[2];
    bool chunk[2];    /* parts of the ALTER */
    bool unsure, verifying, rejected;
    bool sure[2];     /* ClickHouse's OK or `confirm` says that it is attached */
    bool displaced;   /* the lock was lost since the record was read: another may have ended it */
    byte answer;      /* of ClickHouse to its ALTER: OK or REFUSED */
};
process node[2];

/* scratch for a single step */
hidden byte i, change, moved;

#define N node[me] /* in Node, and in what it calls */

/* ---- the client ---- */

#define NONE     0
#define WRITE    1
#define PREPARE  2
#define COMMIT   3
#define ROLLBACK 4

#define OK       1 /* done, or done before */
#define REFUSED  2 /* 409: the state does not allow it */
#define NOT_DONE 3 /* outcome known: it did not happen */
#define UNKNOWN  4 /* outcome unknown: lost, 202, BLOCKED */

byte request;     /* not yet taken by a process */
bool second;      /* a WRITE is of the second write id */
byte answer;
bool client_done;

/* ---- what must hold ---- */

bool calm, over;
byte decision;              /* COMMITTING or ABORTING, once recorded */
bool acknowledged[2];       /* the client was told that this write is in */
bool may_commit, may_abort; /* the client asked for it, and was not told that it did not happen */
bool loose;                 /* … nor can it be told any more: an earlier request has no answer */
bool abandoned;             /* by an operator, at another node: decided to commit, it is a heuristic outcome */

#define in_detached(i) (place[i] == DETACHED || place[i] == ATTACHING || place[i] == IGNORED)
#define attached(i) (place[i] == ACTIVE || place[i] == MERGED)
#define visible(i)  (place[i] >= RENAMED && place[i] <= DOUBTFUL)
#define decided_to_commit (state == COMMITTING || state == COMMITTED)
#define decided_to_abort  (state == ABORTING || state == ABORTED)

inline committed()
{
    assert(abandoned || !recorded[0] || attached(0));
    assert(abandoned || !recorded[1] || attached(1));
    assert(recorded[0] || !visible(0));
    assert(recorded[1] || !visible(1));
    assert(!acknowledged[0] || recorded[0] || (same_write && recorded[1]));
    assert(!acknowledged[1] || (recorded[1] && !same_write));
    assert(!(same_write && visible(0) && visible(1)))
}

inline aborted()
{
    assert(!visible(0) && !visible(1))
}

#ifdef LIVENESS
/* Whoever asks, in whatever order: when nothing goes wrong any more, it ends (and ends well: World). */
ltl ends { [] (calm -> <> over) }
#endif

/* The one place where the record changes. */
inline set_record(change, who)
{
    if
    :: change == COMMITTING ->
        assert(decision != ABORTING && may_commit && suits);
        decision = COMMITTING
    :: change == ABORTING ->
        /* the client wants it; or the timer, which may end Initialized only */
        assert(decision != COMMITTING && (may_abort || state == INITIALIZED));
        decision = ABORTING
    :: change == COMMITTED -> assert(decision == COMMITTING); committed()
    :: change == ABORTED -> assert(decision == ABORTING); aborted()
    :: else -> skip
    fi;
    state = change;
    writer = who; /* of interest only while somebody reads back */
    /* What does not matter any more is forgotten: fewer states. */
    line[0] = false;
    line[1] = false;
    if
    :: decision != 0 -> may_commit = false; may_abort = false; n_staged = 2; blocked = false; suits = true
    :: else -> skip
    fi;
    if
    :: state >= COMMITTED -> acknowledged[0] = false; acknowledged[1] = false
    :: else -> skip
    fi
}

/* Right before it: the writes that come with the change that ends Initialized. */
inline bring_writes(first, other)
{
    if
    :: state == INITIALIZED -> recorded[0] = first; recorded[1] = other
    :: else -> skip
    fi
}

/* The operation's answer, if a client still waits for it. */
inline tell(me, what)
{
    if
    :: N.serves == NONE -> skip
    :: else ->
        if
        :: what == OK && N.serves == WRITE -> acknowledged[second] = true
        :: what == OK && N.serves == PREPARE ->
            /* (an owner that does not yet know that it was taken for lost repeats what was so) */
            assert(state != INITIALIZED && (!decided_to_abort || abandoned))
        :: what == OK && N.serves == COMMIT -> assert(state == COMMITTED); committed()
        :: what == OK && N.serves == ROLLBACK -> assert(state == ABORTED); aborted()
        :: what == REFUSED && N.serves == COMMIT -> assert(decided_to_abort)
        :: what == REFUSED && N.serves == ROLLBACK -> assert(decided_to_commit)
        :: what == NOT_DONE && N.serves == COMMIT && !loose ->
            assert(!decided_to_commit);
            may_commit = false
        :: what == NOT_DONE && N.serves == ROLLBACK && !loose -> may_abort = false
        :: else -> skip
        fi;
        answer = what;
        N.serves = NONE
    fi
}

/* ---- changes in the store: store/store_settle.c, op/node/coord.c (txn_store_state) ---- */

#define DONE        1
#define CONFLICT    2
#define UNAVAILABLE 3 /* known: not done */
#define LOST        4 /* unknown, and the deadline has passed */

inline change_wanted(me)
{
    if
    :: N.at == PREPARE_RECORD -> change = PREPARED
    :: N.at == DECIDE -> change = COMMITTING
    :: N.at == RECORD -> change = COMMITTED
    :: N.at == ABORT_DECIDE -> change = ABORTING
    :: N.at == ABORT_RECORD -> change = ABORTED
    fi
}

/* The end of an operation that did not get its change. */
inline not_stored(me, result)
{
    N.stale = (result != UNAVAILABLE);
    N.at = IDLE;
    if
    :: result == LOST -> tell(me, UNKNOWN)
    :: else -> tell(me, NOT_DONE)
    fi
}

inline stored(me, result)
{
    N.sent = false;
    writer = (writer == me -> NOBODY : writer);
    if
    :: N.at == PREPARE_RECORD && result == DONE -> /* prepare_recorded */
        N.state = PREPARED;
        N.at = IDLE;
        tell(me, OK)
    :: N.at == DECIDE && result == DONE -> /* commit_decided */
        N.state = COMMITTING;
#ifdef EARLY_ATTACH
        N.at = RECORD
#else
        N.at = QUIET
#endif
    :: N.at == ABORT_DECIDE && result == DONE -> /* rollback_decided */
        N.state = ABORTING;
        N.at = ABORT_CLEAR
    :: (N.at == PREPARE_RECORD || N.at == DECIDE || N.at == ABORT_DECIDE) && result != DONE ->
        not_stored(me, result)
    :: N.at == RECORD && result == DONE -> /* commit_recorded */
        N.state = COMMITTED;
        N.at = CLEAR
    :: N.at == RECORD && result != DONE -> N.at = RELOAD
    :: N.at == ABORT_RECORD && result == DONE -> /* rollback_recorded */
        N.state = ABORTED;
        N.at = IDLE;
        tell(me, OK)
    :: N.at == ABORT_RECORD && result != DONE -> N.at = ABORT_RELOAD
    fi
}

#define changes_store(p) \
    (p.at == PREPARE_RECORD || p.at == DECIDE || p.at == RECORD || p.at == ABORT_DECIDE || p.at == ABORT_RECORD)
/* A read of the store is preceded by a sync in the same session, so it sees what became of an earlier change of
 * that session; and what an earlier session sent can not happen any more: the epoch. */
#define reads_store(me) (lock == me && (late_change == 0 || !late_valid))

inline take_record(me) /* txn_take_record; recover.c journals */
{
    N.state = state;
    N.recorded[0] = (state == INITIALIZED -> line[0] : recorded[0]);
    N.recorded[1] = (state == INITIALIZED -> line[1] : recorded[1]);
    N.displaced = false;
    N.stale = false
}

inline all_staged(me) /* op/commit/prepare.c: drain, limits, check, sync */
{
    assert(!N.recorded[0] || place[0] == STAGED);
    assert(!N.recorded[1] || place[1] == STAGED)
}

/* ---- what is left to do: part_todo in staging/part_places.c ---- */

#define to_do(i) (N.todo[i] != 0 && N.todo[i] != TODO_DONE)
#define may_be_attached(i) (asked[i] != 0 || kept[i]) /* what became of a clone, `confirm` asks */
#if defined(MARKED) && !defined(TRUST_DETACHED)
#define may_be_both(i) (kept[i] && asked[i] != 0 && place[i] != IGNORED)
#else
#define may_be_both(i) false
#endif
#define to_rename(i) (N.chunk[i] && N.todo[i] == TODO_RENAME)
#define to_move(i) (N.chunk[i] && N.todo[i] == TODO_MOVE)
#define chunk_left ((N.chunk[0] && to_do(0)) || (N.chunk[1] && to_do(1)))

inline forget_look(me)
{
    N.todo[0] = 0;
    N.todo[1] = 0;
    N.chunk[0] = false;
    N.chunk[1] = false;
    N.verifying = false;
    N.rejected = false;
    N.k = 0
}

inline look_again(me, unsure_)
{
    forget_look(me);
    N.unsure = unsure_;
    N.at = QUIET
}

/* commit_block: tell who waits, try again later */
inline block(me)
{
    tell(me, UNKNOWN);
    look_again(me, true)
}

inline commit_attached_all(me)
{
    forget_look(me);
#ifdef EARLY_ATTACH
    N.at = (N.state == COMMITTING -> RECORD : DECIDE)
#elif defined(TRUST_TABLE) || defined(NO_CLONE)
    N.at = RECORD
#else
    N.at = CONFIRM
#endif
}

#ifdef NO_IGNORED
#define displaced(i) (place[i] == ATTACHING)
#else
#define displaced(i) (place[i] == ATTACHING || place[i] == IGNORED)
#endif
#define waits(i) (place[i] == DETACHED || displaced(i))

/* What ZooKeeper tells of a clone: op/commit/commit_replica.c judge_by_name, judge_by_hash; or a plain table's folder, or its operator:
 * op/commit/commit_plain.c */
#ifdef TRUST_SERVED
#define seems_published(i) (place[i] == DOUBTFUL)
#elif defined(TRUST_GONE)
#define seems_published(i) (place[i] == GONE && asked[i] != 0)
#elif defined(TRUST_LISTED)
#define seems_published(i) (published[i] == BOTH && !waits(i))
#else
#define seems_published(i) false
#endif
#define is_published(i) (attached(i) || published[i] == FETCHED || seems_published(i))
#define will_change(i) (!is_published(i) && (place[i] == DOUBTFUL || published[i] == BOTH))

#ifdef SMALL
#define second_process false
#define may_lose_answers false
#else
#define second_process (node[0].at != DOWN)
#define may_lose_answers !calm
#endif

/* Otherwise it makes no difference: fewer states. */
#ifdef OWNER_LOST
#define is_abandonable true
#else
#define is_abandonable false
#endif
/* commit_may_act: this process is the owner still, and the record was read since it became it. */
#ifdef SLEEPY_OWNER
#define may_act(me) true
#else
#define may_act(me) (lock == me && !N.displaced)
#endif
#ifdef NO_CLONE
#define clones false
#else
#define clones true
#endif
#define shows(a) (alters[a].runs && !alters[a].queued) /* in system.processes */
#ifdef NO_QUIET
#define is_quiet true
#else
#define is_quiet (!shows(0) && !shows(ALTERS - 1))
#endif

#ifdef NO_FLOCK
#define may_take_flock true
#else
#define may_take_flock (flock == NOBODY)
#endif

inline plan(me, i)
{
    if
    :: !N.recorded[i] || N.todo[i] != 0 -> skip
    :: N.recorded[i] && N.todo[i] == 0 ->
        if
        :: waits(i) && may_be_both(i) -> N.todo[i] = TODO_DONE /* that too is for `confirm` to say */
        :: waits(i) && !may_be_both(i) -> N.todo[i] = (place[i] == DETACHED -> TODO_ATTACH : TODO_RENAME)
        /* nowhere: attached and merged since, or lost */
        :: !waits(i) && may_be_attached(i) -> N.todo[i] = TODO_DONE
        :: else -> assert(false) /* vanished: a false alarm */
        fi
    fi
}

/* ClickHouse says that it attached the chunk: trust_answer */
#if defined(MARKED) && !defined(TRUST_ANSWER)
#define is_told_attached(i) (N.verifying && N.chunk[i] && !N.rejected && place[i] == ACTIVE)
#else
#define is_told_attached(i) (N.verifying && N.chunk[i] && !N.rejected)
#endif

inline note_sent(me) /* staged_note_sent */
{
    asked[0] = (N.chunk[0] -> NOW : asked[0]);
    asked[1] = (N.chunk[1] -> NOW : asked[1])
}

inline move_out(me, i) /* staged_move_out, part_move */
{
    if
    :: N.chunk[i] && N.todo[i] == TODO_MOVE ->
        if
        :: place[i] == STAGED || place[i] == OUT -> place[i] = DETACHED; moved = true
        :: place[i] == DETACHED -> moved = true
        :: else -> moved = false
        fi
    :: else -> moved = true
    fi
}

#define waits_for_alter(me) \
    ((alters[0].runs && alters[0].client == me) || (alters[ALTERS - 1].runs && alters[ALTERS - 1].client == me))

inline rename(to, from)
{
    lock = (lock == from -> to : lock);
    flock = (flock == from -> to : flock);
    writer = (writer == from -> to : writer);
    late_by = (late_by == from -> to : late_by);
    for (i : 0 .. ALTERS - 1) {
        alters[i].client = (alters[i].client == from -> to : alters[i].client)
    }
    i = 0
}

inline leave(me)
{
    forget_look(me);
    N.at = DOWN;
    N.state = 0;
    N.recorded[0] = false;
    N.recorded[1] = false;
    N.stale = false;
    N.sent = false;
    N.serves = NONE;
    N.unsure = false;
    N.sure[0] = false;
    N.sure[1] = false;
    N.displaced = false;
    N.answer = NONE
}

#define copied(field) node[to].field = node[from].field

inline copy(to, from)
{
    copied(at); copied(state); copied(recorded[0]); copied(recorded[1]); copied(stale); copied(sent);
    copied(serves); copied(k); copied(todo[0]); copied(todo[1]); copied(chunk[0]); copied(chunk[1]);
    copied(unsure); copied(verifying); copied(rejected); copied(answer);
    copied(sure[0]); copied(sure[1]); copied(displaced)
}

/* The folder goes, with what is in it. Of an abandoned transaction what stands in detached/ goes too. */
inline set_aside(i)
{
    place[i] = (place[i] == STAGED || place[i] == OUT || (abandoned && in_detached(i)) -> NOWHERE : place[i]);
    asked[i] = 0;
    kept[i] = false
}

/* ---- a process of the node ---- */

proctype Node(byte me)
{
end:
    do
    /* -- start: store_open, then op/node/recover.c -- */

    /* store_zookeeper.c lock_take: lock and epoch in one multi. The second process is started while the first one
     * still lives, but has lost its session. */
    :: d_step { N.at == DOWN && lock == NOBODY && (me == 0 || (second_process && !calm)) ->
        lock = me; late_valid = false; N.at = LOAD }
    /* … and again, after the session was lost; then recovery from "list" on, and take_loaded */
    :: d_step { N.at != DOWN && N.at != LOAD && lock == NOBODY ->
        lock = me; late_valid = false;
        if
        :: N.at == IDLE ->
            take_record(me);
            if
            :: state == COMMITTED && abandoned -> N.at = CLEAR /* must_obey */
            :: state == ABORTED -> set_aside(0); set_aside(1) /* judge, clean */
            :: else -> skip
            fi
        :: else -> N.displaced = is_abandonable
        fi }
    /* recover.c: probe, disks, lock, pool; list, load, folders, judge, clean; resume */
    :: d_step { N.at == LOAD && clickhouse_up && may_take_flock && reads_store(me) ->
        flock = me;
        take_record(me);
        N.at = IDLE;
        if
        :: state == COMMITTED && abandoned -> N.at = CLEAR /* must_obey */
        :: state == ABORTED ->
            for (i : 0 .. 1) {
                set_aside(i)
            }
#ifndef LEAVE_UNNAMED
        :: state == COMMITTED && !abandoned ->
            for (i : 0 .. 1) {
                assert(!(recorded[i] && (place[i] == STAGED || place[i] == OUT || kept[i])));
                set_aside(i)
            }
#else
        :: state == COMMITTED && !abandoned ->
            /* only_empty: a part that the record names would be a hazard */
            assert(!(recorded[0] && place[0] == STAGED) && !(recorded[1] && place[1] == STAGED));
            if
            :: place[0] != STAGED && place[1] != STAGED -> asked[0] = 0; asked[1] = 0
            :: else -> skip
            fi
#endif
        :: else -> skip
        fi;
        i = 0 }

    /* -- between operations: op/txn/txn.c -- */

    /* pump_one: a record in doubt is read before anything else */
    :: d_step { N.at == IDLE && N.stale && reads_store(me) -> take_record(me) }
    /* resume_decided */
    :: d_step { N.at == IDLE && !N.stale && N.state == COMMITTING -> N.unsure = true; N.at = QUIET }
#ifndef FORGET_BLOCKED
    :: d_step { N.at == IDLE && !N.stale && N.state == PREPARED && blocked && request != ROLLBACK -> N.at = CHECK }
#endif
    :: d_step { N.at == IDLE && !N.stale && N.state == ABORTING -> N.at = ABORT_CLEAR }
    /* answer_waiter, core/txn_state.c */
#ifdef BLIND_RETRY
    :: d_step { N.at == IDLE && (!N.stale || request == WRITE) && request != NONE &&
#else
    :: d_step { N.at == IDLE && !N.stale && request != NONE &&
#endif
                N.state != COMMITTING && N.state != ABORTING ->
        N.serves = request;
        request = NONE;
        if
        :: N.serves == WRITE && N.state == INITIALIZED ->
            /* op/write/write.c admit, compare: is the write id known? */
            if
            :: (!second && (N.recorded[0] || (same_write && N.recorded[1]))) ||
               (second && !same_write && N.recorded[1]) -> tell(me, OK)
            :: n_staged == 2 -> tell(me, NOT_DONE) /* the model has no more parts */
            :: else -> N.at = WRITE_LINK
            fi
        :: N.serves == PREPARE && N.state == INITIALIZED -> all_staged(me); N.at = PREPARE_RECORD
        :: N.serves == PREPARE && N.state == PREPARED -> tell(me, OK)
        :: N.serves == COMMIT && (N.state == INITIALIZED || N.state == PREPARED) ->
            all_staged(me);
#ifdef EARLY_ATTACH
            N.at = QUIET
#elif defined(EARLY_DECIDE)
            N.at = DECIDE
#else
            N.at = CHECK
#endif
        :: N.serves == COMMIT && N.state == COMMITTED -> tell(me, OK)
        :: N.serves == ROLLBACK && (N.state == INITIALIZED || N.state == PREPARED) ->
            N.at = ABORT_DECIDE
        :: N.serves == ROLLBACK && N.state == ABORTED -> tell(me, OK)
        :: else -> tell(me, REFUSED)
        fi }
    /* … and a request that finds the decided operation running: it joins, or is refused */
    :: d_step { N.at != IDLE && request != NONE && (N.state == COMMITTING || N.state == ABORTING) ->
        N.serves = request;
        request = NONE;
        if
        :: N.serves == COMMIT && N.state == COMMITTING -> skip
        :: N.serves == ROLLBACK && N.state == ABORTING -> skip
#ifdef ROLLBACK_DECIDED
        :: N.serves == ROLLBACK && N.state == COMMITTING -> forget_look(me); N.at = ABORT_DECIDE
#endif
        :: else -> tell(me, REFUSED)
        fi }
    /* … or a commit that is blocked before its decision: answer_beside_blocked, txn_give_way */
    :: d_step { N.at == CHECK && blocked && request == COMMIT -> N.serves = COMMIT; request = NONE }
    :: d_step { N.at == CHECK && blocked && request == ROLLBACK -> N.at = IDLE }
    /* op/node/coord.c sweep: idle or total time-out */
#ifdef TIMEOUT_PREPARED
    :: d_step { N.at == IDLE && !N.stale && (N.state == INITIALIZED || N.state == PREPARED) ->
#else
    :: d_step { N.at == IDLE && !N.stale && N.state == INITIALIZED ->
#endif
        N.at = ABORT_DECIDE }

    /* -- op/write/write.c -- */

    /* link: rows are in a scratch table only, until here */
    :: d_step { N.at == WRITE_LINK ->
        if
        :: n_staged == 2 -> N.at = IDLE; tell(me, NOT_DONE) /* only when a mistake was switched on */
        :: else ->
            same_write = (n_staged == 1 && !second);
            N.k = n_staged;
            place[N.k] = STAGED;
            n_staged++;
            N.at = WRITE_RECORD
        fi }
    /* record: a line in the journal, which needs no store; or the disk is full */
    :: d_step { N.at == WRITE_RECORD ->
#ifndef LATE_LINE
        line[N.k] = (state == INITIALIZED);
#endif
        N.recorded[N.k] = true;
        N.at = IDLE;
        tell(me, OK) }
#ifdef LATE_LINE
    :: d_step { N.at == IDLE && state == INITIALIZED && (line[0] != N.recorded[0] || line[1] != N.recorded[1]) ->
        line[0] = N.recorded[0];
        line[1] = N.recorded[1] }
#endif
    :: d_step { N.at == WRITE_RECORD && !calm ->
        place[N.k] = NOWHERE;
        N.at = IDLE;
        tell(me, NOT_DONE) }

    /* -- a change in the store, whatever the step: outcomes see stored() -- */

    /* made or refused, and answered */
    :: d_step { changes_store(N) && !N.sent && lock == me ->
        if
        :: N.state == state ->
            change_wanted(me);
            bring_writes(N.recorded[0], N.recorded[1]);
            set_record(change, NOBODY);
            stored(me, DONE)
        :: else -> stored(me, CONFLICT)
        fi;
        change = 0 }
    /* sent, and the answer is lost: World decides what becomes of it */
    :: d_step { changes_store(N) && !N.sent && lock == me && late_change == 0 && may_lose_answers ->
        change_wanted(me);
        late_change = change; late_from = N.state; late_by = me; late_valid = true;
        late_writes[0] = N.recorded[0] && N.state == INITIALIZED;
        late_writes[1] = N.recorded[1] && N.state == INITIALIZED;
        N.sent = true;
        change = 0 }
    /* read back: compare() of store_settle.c */
    :: d_step { changes_store(N) && N.sent && reads_store(me) ->
        change_wanted(me);
        if
        :: state == change && writer == me -> stored(me, DONE)
        :: else ->
            if
            :: state == N.state -> N.sent = false /* not there, and nobody else was: again */
            :: else -> stored(me, CONFLICT)
            fi
        fi;
        change = 0 }
    /* the deadline has passed */
    :: d_step { changes_store(N) && !calm ->
        if
#ifndef UNKNOWN_FAILED
        :: N.sent -> stored(me, LOST)
#endif
        :: else -> /* record: "wait_and_retry" */
            if
            :: N.at == RECORD || N.at == ABORT_RECORD -> N.sent = false
            :: else -> stored(me, UNAVAILABLE)
            fi
        fi }

    /* -- op/commit/commit.c; decide and record are changes in the store, see above -- */

    /* check, look: nothing is decided before every table and part was looked at */
    :: d_step { N.at == CHECK && clickhouse_up && suits -> all_staged(me); N.at = DECIDE }
    /* op/txn/promise.c: the request is on the disk before its 202 */
    :: d_step { N.at == CHECK && N.serves == COMMIT && state == PREPARED && !calm -> blocked = true; tell(me, UNKNOWN) }
    /* … block: of one phase nothing was promised (refuse_one_phase) */
    :: d_step { N.at == CHECK && !suits ->
        if
        :: N.state == INITIALIZED -> N.at = IDLE; tell(me, NOT_DONE)
        :: else -> blocked = blocked || (lock == me && state == PREPARED); tell(me, UNKNOWN)
        fi }
    /* quiet, check: needs ClickHouse; if unsure, wait until no ALTER of ours runs */
    :: d_step { (N.at == QUIET || N.at == CLONE || N.at == MOVE || N.at == SEND || N.at == ATTACH) &&
                lock == me && N.displaced && !may_act(me) ->
        forget_look(me);
        N.unsure = true;
        N.at = RELOAD }
    :: d_step { N.at == QUIET && may_act(me) && clickhouse_up && (!N.unsure || is_quiet) ->
#ifdef NO_LOOK
        if
        :: N.unsure ->
            for (i : 0 .. 1) {
                N.todo[i] = (N.recorded[i] -> TODO_MOVE : 0);
                N.chunk[i] = N.recorded[i]
            }
            N.at = CLONE
        :: else -> N.at = LOOK
        fi;
#else
        N.at = LOOK;
#endif
        i = 0;
        N.unsure = false }
    /* look, verify: staging/part_places.c asks for the staged part and the journal, then lists the table's folder, then detached/:
     * while no ALTER of ours runs, a part can only go from the one to the other */
    :: d_step { N.at == LOOK ->
        for (i : 0 .. 1) {
            N.todo[i] = (N.recorded[i] && (place[i] == STAGED || place[i] == OUT) -> TODO_MOVE : 0)
        }
        i = 0;
        N.at = LOOK_TABLE }
    :: d_step { N.at == LOOK_TABLE ->
        for (i : 0 .. 1) {
            N.todo[i] = (N.recorded[i] && visible(i) && place[i] != MERGED -> TODO_DONE : N.todo[i])
        }
        i = 0;
        N.at = LOOK_DETACHED }
    :: d_step { N.at == LOOK_DETACHED ->
        i = 0;
        plan(me, 0);
        plan(me, 1);
        if
        :: !to_do(0) && !to_do(1) ->
            for (i : 0 .. 1) {
                N.sure[i] = N.sure[i] || is_told_attached(i)
            }
            i = 0;
            commit_attached_all(me)
        :: else ->
            if
            :: !N.verifying -> /* commit_looked: the next chunk, all that is left (or one part only) */
                N.chunk[0] = to_do(0);
                N.chunk[1] = to_do(1);
                N.at = (to_rename(0) || to_rename(1) -> MEND : (to_move(0) || to_move(1) -> CLONE : SEND))
            :: N.verifying && !chunk_left -> /* commit_verified: sync, settle, the next chunk */
                for (i : 0 .. 1) {
                    N.sure[i] = N.sure[i] || is_told_attached(i);
                    kept[i] = kept[i] && !N.sure[i]
                }
                i = 0;
                look_again(me, false)
            :: else -> N.k = 0; N.at = RETREAT
            fi
        fi }
#ifdef CHUNKS /* attach_parts_max = 1 */
    :: d_step { (N.at == MEND || N.at == CLONE) && N.chunk[0] && N.chunk[1] ->
        N.chunk[1] = false;
        N.at = (to_rename(0) -> MEND : (to_move(0) -> CLONE : SEND)) }
#endif
    /* mend: attaching_N and ignored_… back to N */
    :: d_step { N.at == MEND ->
        moved = true;
        for (i : 0 .. 1) {
            if
            :: N.chunk[i] && N.todo[i] == TODO_RENAME && in_detached(i) -> place[i] = DETACHED
            :: N.chunk[i] && N.todo[i] == TODO_RENAME && !in_detached(i) -> moved = false
            :: else -> skip
            fi
        }
        i = 0;
        if
        :: moved -> N.at = (to_move(0) || to_move(1) -> CLONE : SEND)
        :: else -> block(me)
        fi;
        moved = false }
    /* clone: the line of a new clone says that it was not sent */
    :: d_step { N.at == CLONE && may_act(me) ->
        for (i : 0 .. 1) {
            if
            :: to_move(i) && clones && place[i] == STAGED -> /* staged_clone: the clone, then the line that names it */
                asked[i] = 0;
                kept[i] = true;
                N.sure[i] = false;
                place[i] = OUT
            :: to_move(i) && !clones -> asked[i] = 0
            :: else -> skip
            fi
        }
        i = 0;
#ifdef EARLY_LET_GO
        kept[0] = false;
        kept[1] = false;
#endif
        N.k = (to_move(0) -> 0 : 1);
        N.at = MOVE }
    :: d_step { N.at == MOVE && may_act(me) ->
        move_out(me, N.k);
#ifdef NO_LOOK
        moved = true;
#endif
        if
        :: !moved -> block(me)
        :: moved && N.k == 0 && to_move(1) -> N.k = 1
        :: else -> N.k = 0; N.at = SEND
        fi;
        moved = false }
    /* send: the journal says so */
#ifdef LATE_SENT
    :: d_step { N.at == SEND && may_act(me) -> N.at = ATTACH }
#else
    :: d_step { N.at == SEND && may_act(me) -> note_sent(me); N.at = ATTACH }
#endif
    /* attach: ALTER TABLE … ATTACH PART …, ATTACH PART … */
    :: d_step { N.at == ATTACH && !clickhouse_up -> look_again(me, true) }
    :: d_step { N.at == ATTACH && may_act(me) && clickhouse_up && (!alters[0].runs || !alters[ALTERS - 1].runs) ->
        assert(!abandoned);
        i = (alters[0].runs -> ALTERS - 1 : 0);
        alters[i].runs = true;
        alters[i].left[0] = N.chunk[0];
        alters[i].left[1] = N.chunk[1];
        alters[i].client = me;
#ifdef QUEUED_ALTER
        alters[i].queued = true;
#endif
        i = 0;
        N.at = ATTACH_WAIT }
    /* … the answer, whatever it says: verify */
    :: d_step { N.at == ATTACH_WAIT && N.answer != NONE ->
        N.rejected = (N.answer == REFUSED);
        N.answer = NONE;
#ifdef LATE_SENT
        note_sent(me);
#endif
#ifdef NO_LOOK
        /* "no such part": it was attached before */
        commit_attached_all(me);
#else
        N.verifying = true;
        N.at = LOOK;
#endif
        N.todo[0] = 0;
        N.todo[1] = 0 }
    /* … connection lost, ClickHouse dead */
    :: d_step { N.at == ATTACH_WAIT && N.answer == NONE && !waits_for_alter(me) -> look_again(me, true) }
    /* … deadline: the ALTER goes on */
    :: d_step { N.at == ATTACH_WAIT && N.answer == NONE && waits_for_alter(me) && !calm ->
        for (i : 0 .. ALTERS - 1) {
            alters[i].client = (alters[i].client == me -> NOBODY : alters[i].client)
        }
        i = 0;
        look_again(me, true) }
    /* confirm: needs ClickHouse, and for a replica ZooKeeper behind it; what ClickHouse repairs is waited for. What
     * ZooKeeper does not have is lost, and so is what it has replaced by nothing */
    :: d_step { N.at == CONFIRM && clickhouse_up && !will_change(0) && !will_change(1) ->
        for (i : 0 .. 1) {
            N.sure[i] = N.sure[i] || is_published(i);
            N.chunk[i] = N.recorded[i] && kept[i] && !N.sure[i] /* to be redone */
        }
        i = 0;
        N.at = SETTLE }
    /* op/commit/commit_settle.c sync, settle: the journal says done; or the clone's line is void, so that another is made */
    :: d_step { N.at == SETTLE ->
        moved = false; /* look again? */
        for (i : 0 .. 1) {
            if
#if defined(BLIND_REDO) || defined(NO_IGNORED)
            :: N.chunk[i] ->
#else
            :: N.chunk[i] && place[i] == IGNORED -> moved = true /* since it was looked for: it can be attached */
            :: N.chunk[i] && place[i] != IGNORED ->
#endif
                /* If that clone is not dead, its rows will be there twice. */
                assert(place[i] == GONE || may_be_both(i));
                place[i] = STAGED;
                asked[i] = 0;
                kept[i] = false;
                moved = true
            :: N.sure[i] && kept[i] ->
                kept[i] = false;
                place[i] = (published[i] == FETCHED -> MERGED : place[i]); /* the clone is removed */
                published[i] = 0
            :: else -> skip
            fi
        }
        i = 0;
        if
        :: moved -> N.at = ANEW
        :: else -> forget_look(me); N.at = RECORD
        fi;
        moved = false }
    /* … with another mark, hence another hash, where ClickHouse would take it for a repeat */
    :: d_step { N.at == ANEW ->
        for (i : 0 .. 1) {
            published[i] = (N.chunk[i] && published[i] == EMPTIED -> 0 : published[i])
        }
        i = 0;
        look_again(me, true) }
    /* retreat: what is not attached goes back into the staging area; then the journal says so */
    :: d_step { N.at == RETREAT ->
        if
        :: N.k == 2 -> block(me)
        :: N.k < 2 && (N.todo[N.k] == TODO_RENAME || N.todo[N.k] == TODO_ATTACH) && in_detached(N.k) ->
            place[N.k] = (kept[N.k] -> OUT : STAGED);
            N.at = BACK
        :: else -> N.k++
        fi }
    :: d_step { N.at == BACK ->
        place[N.k] = STAGED;
        asked[N.k] = 0;
        kept[N.k] = false;
        N.k++;
        N.at = RETREAT }
#ifdef EARLY_ANSWER
    :: d_step { N.at == RECORD && N.serves == COMMIT -> tell(me, OK) }
#endif
    /* commit_restart: all from the beginning, with what the store has now */
    :: d_step { N.at == RELOAD && reads_store(me) ->
        take_record(me);
        N.at = (state == COMMITTED -> CLEAR : (state == ABORTED -> ABORT_CLEAR : QUIET)) }
    /* clear: the folder with the journal, and with parts that no record names; then the answer. (Abandoned: `obey`: quiet,
     * look, retreat, and what is staged is set aside.) */
    :: d_step { N.at == CLEAR && (!abandoned || (clickhouse_up && is_quiet)) ->
        for (i : 0 .. 1) {
            assert(abandoned || !((place[i] == STAGED || place[i] == OUT || kept[i]) && recorded[i]));
            set_aside(i)
        }
        i = 0;
        N.at = IDLE;
        tell(me, OK) }

    /* -- op/commit/rollback.c; decide and record are changes in the store, see above -- */

    :: d_step { N.at == ABORT_CLEAR ->
        for (i : 0 .. 1) {
            set_aside(i)
        }
        i = 0;
        N.at = ABORT_RECORD }
    :: d_step { N.at == ABORT_RELOAD && reads_store(me) ->
        take_record(me);
        if
        :: state == ABORTED -> N.at = IDLE; tell(me, OK)
        :: else -> N.at = ABORT_RECORD
        fi }

    /* -- the process dies -- */

    /* (`calm`: somebody ends the one that was replaced) */
#ifdef STRANDED
    :: d_step { N.at != DOWN && !calm ->
#else
    :: d_step { N.at != DOWN && (!calm || lock == 1 - me) ->
#endif
        answer = (N.serves != NONE -> UNKNOWN : answer); /* connection reset */
        leave(me);
        rename(NOBODY, me);
        /* The survivor is called 0: half as many states. */
        if
        :: me == 0 && node[1].at != DOWN -> copy(0, 1); leave(1); rename(0, 1)
        :: else -> skip
        fi }
    od
}

/* ---- ClickHouse: one ALTER … ATTACH PART, part after part ---- */

inline alter_ends(a, how)
{
    if
    :: alters[a].client != NOBODY -> node[alters[a].client].answer = how
    :: else -> skip
    fi;
    alters[a].runs = false;
    alters[a].left[0] = false;
    alters[a].left[1] = false;
    alters[a].begun = false;
    alters[a].queued = false;
    alters[a].client = NOBODY
}

#define runs(a) (clickhouse_up && alters[a].runs)
#define first(a) (alters[a].left[0] -> 0 : 1)
#define has_more(a) (alters[a].left[0] || alters[a].left[1])

proctype ClickHouse(byte a)
{
end:
    do
    :: d_step { runs(a) && !has_more(a) -> alter_ends(a, OK) }
    :: d_step { runs(a) && has_more(a) && !alters[a].begun ->
        alters[a].queued = false;
        if
        :: place[first(a)] == DETACHED -> place[first(a)] = ATTACHING; alters[a].begun = true
        :: else -> alter_ends(a, REFUSED) /* no such part */
        fi }
    :: d_step { runs(a) && alters[a].begun && place[first(a)] != RENAMED ->
        if
        :: place[first(a)] == ATTACHING ->
            assert(decision == COMMITTING);
            assert(published[first(a)] != BOTH && published[first(a)] != FETCHED); /* doubled rows */
            published[first(a)] = 0;
            place[first(a)] = RENAMED
        :: else -> alter_ends(a, REFUSED) /* renamed under its feet */
        fi }
    :: d_step { runs(a) && alters[a].begun && place[first(a)] == RENAMED ->
        place[first(a)] = ACTIVE;
        alters[a].begun = false;
        alters[a].left[first(a)] = false }
    /* it refuses a part (damaged, too many parts, out of memory …) and puts it back */
    :: d_step { runs(a) && has_more(a) && !calm && (!alters[a].begun || place[first(a)] == ATTACHING) ->
        place[first(a)] = (alters[a].begun -> DETACHED : place[first(a)]);
        alter_ends(a, REFUSED) }
#ifdef MARKED
    /* while it knows that hash, it takes the part for a repeat, puts it back, and says nothing */
    :: d_step { runs(a) && alters[a].begun && place[first(a)] == ATTACHING && published[first(a)] != 0 ->
        place[first(a)] = DETACHED;
        alters[a].begun = false;
        alters[a].left[first(a)] = false }
#endif
#ifdef REPLICATED
    /* ZooKeeper is lost between the rename and the commit there; the answer is an exception, in any case */
    :: d_step { runs(a) && !calm && alters[a].begun && place[first(a)] == RENAMED ->
        place[first(a)] = DOUBTFUL; /* 319 */
        alter_ends(a, REFUSED) }
    :: d_step { runs(a) && !calm && alters[a].begun && place[first(a)] == RENAMED ->
#ifdef MARKED
        place[first(a)] = DETACHED; /* 319, before that was mended */
#else
        place[first(a)] = GONE; /* 244 */
#endif
        alter_ends(a, REFUSED) }
    :: d_step { runs(a) && !calm && alters[a].begun && place[first(a)] == RENAMED ->
        place[first(a)] = ACTIVE; /* only the answer was lost */
        alter_ends(a, REFUSED) }
#ifdef MARKED
    :: d_step { runs(a) && !calm && alters[a].begun && place[first(a)] == RENAMED ->
        place[first(a)] = DETACHED;
        published[first(a)] = BOTH;
        alter_ends(a, REFUSED) }
#endif
#endif
    od
}

inline clickhouse_dies(renamed_becomes)
{
    clickhouse_up = false;
    for (i : 0 .. ALTERS - 1) {
        alter_ends(i, NONE)
    }
    for (i : 0 .. 1) {
        place[i] = (place[i] == RENAMED -> renamed_becomes : place[i])
    }
    i = 0
}

#define clean \
    (asked[0] == 0 && asked[1] == 0 && !kept[0] && !kept[1] && place[0] != STAGED && place[1] != STAGED && place[0] != OUT && \
     place[1] != OUT)
#ifdef NO_SYNC
#define is_unsynced(i) (place[i] == ACTIVE)
#else
#define is_unsynced(i) (place[i] == ACTIVE && kept[i])
#endif
#define machine_is_off (!clickhouse_up && node[0].at == DOWN && node[1].at == DOWN && !calm)
proctype World()
{
    do
    /* ClickHouse dies: a part it had renamed is there (plain), or was not committed (replicated) */
    :: d_step { clickhouse_up && !calm -> clickhouse_dies(ACTIVE) }
    :: d_step { clickhouse_up && !calm && (place[0] == RENAMED || place[1] == RENAMED) ->
        clickhouse_dies(IGNORED) }
    :: d_step { !clickhouse_up -> clickhouse_up = true }
    :: d_step { place[0] == ACTIVE -> place[0] = MERGED }
    :: d_step { place[1] == ACTIVE -> place[1] = MERGED }
#ifdef STRANGER
    /* somebody tidies up detached/ */
    :: d_step { place[0] == DETACHED && !calm -> place[0] = GONE }
    :: d_step { place[1] == DETACHED && !calm -> place[1] = GONE }
#endif
#ifdef POWER
    /* the cut has broken a part: 18.16 deletes it, newer servers move it to detached/ */
    :: d_step { machine_is_off && is_unsynced(0) -> place[0] = GONE }
    :: d_step { machine_is_off && is_unsynced(1) -> place[1] = GONE }
    :: d_step { machine_is_off && is_unsynced(0) -> place[0] = IGNORED }
    :: d_step { machine_is_off && is_unsynced(1) -> place[1] = IGNORED }
#endif
#ifdef MARKED
    /* a clone is taken away; and the files of a published part are missed, by the check after some minutes or at a start */
    :: d_step { place[0] == DETACHED && published[0] != 0 && !calm -> place[0] = GONE }
    :: d_step { place[1] == DETACHED && published[1] != 0 && !calm -> place[1] = GONE }
    :: d_step { published[0] == BOTH -> published[0] = FETCHED }
    :: d_step { published[0] == BOTH -> published[0] = EMPTIED }
    :: d_step { published[1] == BOTH -> published[1] = FETCHED }
    :: d_step { published[1] == BOTH -> published[1] = EMPTIED }
#endif
#ifdef REPLICATED
    /* the table is loaded anew: what ZooKeeper does not know is set aside */
    :: d_step { place[0] == DOUBTFUL -> assert(state != COMMITTED); place[0] = IGNORED }
    :: d_step { place[1] == DOUBTFUL -> assert(state != COMMITTED); place[1] = IGNORED }
#endif
#ifdef OWNER_LOST
    /* op/repair/abandon.c, at another node: one change that proves that the lock is free, and raises the owner's epoch */
#ifdef ABANDON_ALIVE
    :: d_step { !abandoned && !calm && state < COMMITTED ->
#else
    :: d_step { lock == NOBODY && !abandoned && !calm && state != COMMITTED && state != ABORTED ->
#endif
        late_valid = false;
        abandoned = true;
        if
        :: state == COMMITTING -> set_record(COMMITTED, NOBODY)
        :: else ->
            may_abort = true;
            decision = ABORTING;
            set_record(ABORTED, NOBODY)
        fi }
#endif
    /* a change whose answer was lost: made now, unless its session and epoch are gone, or never */
    :: d_step { late_change != 0 ->
        if
#ifdef NO_EPOCH
        :: state == late_from ->
#else
        :: late_valid && state == late_from ->
#endif
            bring_writes(late_writes[0], late_writes[1]);
            set_record(late_change, late_by)
        :: else -> skip
        fi;
        late_change = 0; late_from = 0; late_by = NOBODY; late_valid = false;
        late_writes[0] = false; late_writes[1] = false }
    :: d_step { late_change != 0 ->
        late_change = 0; late_from = 0; late_by = NOBODY; late_valid = false;
        late_writes[0] = false; late_writes[1] = false }
    /* the session of the lock's holder expires; it need not notice */
    :: d_step { lock != NOBODY && !calm ->
        if
        :: node[lock].at == LOAD -> leave(lock) /* it has done nothing yet: as good as never started */
        :: else -> skip
        fi;
        lock = NOBODY }
    /* the table is altered, and put right again */
    :: d_step { suits && !calm && decision == 0 && late_change != COMMITTING && node[0].at != DECIDE && node[1].at != DECIDE ->
        suits = false }
    :: d_step { !suits -> suits = true }
    :: d_step { !calm -> calm = true; suits = true }
    /* nothing can happen any more */
    :: timeout ->
        assert(calm && client_done);
        assert(state == COMMITTED || state == ABORTED);
        if
        :: state == COMMITTED -> committed()
        :: state == ABORTED -> aborted()
        :: else -> skip
        fi;
        /* An operation that was under way when its transaction was abandoned leaves the folder to the next start. */
        assert(clean || abandoned);
        assert(!in_detached(0) && !in_detached(1));
        assert(!alters[0].runs && !alters[ALTERS - 1].runs);
        assert(lock != NOBODY && request == NONE);
        assert(node[lock].at == IDLE);
        over = true;
        break
    od
}

/* ---- the client: a sink, or a transaction manager ---- */

inline ask(what)
{
    d_step {
        request = what;
        may_commit = may_commit || (what == COMMIT && decision == 0);
        may_abort = may_abort || (what == ROLLBACK && decision == 0)
    };
    if
    :: d_step { answer != NONE ->
        got = answer;
        answer = NONE;
        loose = loose || (got == UNKNOWN && decision == 0 && what >= COMMIT) }
    /* it stops waiting, or dies and comes back; what it asked for may still be done */
    :: d_step { !calm ->
        request = NONE;
        answer = NONE;
        node[0].serves = NONE;
        node[1].serves = NONE;
        loose = loose || (decision == 0 && what >= COMMIT);
        got = UNKNOWN }
    fi
}

proctype Client()
{
    byte got;
    bool prepared, may_be; /* … for it was asked for */

writing:
    ask(WRITE);
    if
    :: d_step { got == OK && !second -> got = NONE; second = true }; goto writing
    :: d_step { got == OK -> got = NONE; second = false }
    :: d_step { (got == NOT_DONE && n_staged < 2) || got == UNKNOWN -> got = NONE }; goto writing
    :: d_step { got != OK -> got = NONE; second = false }; goto roll_back
    :: d_step { got != OK && !may_be -> got = NONE; second = false }; goto finished /* gone for ever: the timer's business */
    fi;
    if
    :: skip
    :: goto commit
    :: goto roll_back
    :: goto finished
    fi;
preparing:
    may_be = true;
    ask(PREPARE);
    if
    :: d_step { got == OK -> got = NONE; prepared = true }
    :: d_step { got == NOT_DONE || got == UNKNOWN -> got = NONE }; goto preparing
    /* it has more to write after all */
    :: d_step { (got == NOT_DONE || got == UNKNOWN) && n_staged < 2 -> got = NONE; second = true }; goto writing
    :: d_step { got != OK -> got = NONE }; goto roll_back
    fi;
    /* checkpoint complete, or not; it may have died and asked again since */
    if
    :: goto commit
    :: goto roll_back
    fi;
commit:
    ask(COMMIT);
    if
    :: d_step { got == OK -> got = NONE; prepared = false }; goto finished
    :: d_step { got == REFUSED -> assert(!prepared || abandoned); got = NONE }; goto finished
    :: d_step { got == NOT_DONE || got == UNKNOWN -> got = NONE }; goto commit
    :: d_step { got == UNKNOWN && blocked -> got = NONE; prepared = false }; goto finished /* it goes on by itself */
    /* it has been told so; or an impatient operator tries */
    :: d_step { got == NOT_DONE || got == UNKNOWN -> got = NONE; prepared = false }
    fi;
roll_back:
    ask(ROLLBACK);
    if
    :: d_step { got == OK || got == REFUSED -> got = NONE }
    :: d_step { got == NOT_DONE || got == UNKNOWN -> got = NONE }; goto roll_back
    fi;
finished:
    client_done = true
}

init
{
    atomic {
        node[0].at = DOWN;
        node[1].at = DOWN;
        alters[0].client = NOBODY;
        alters[ALTERS - 1].client = NOBODY;
        run Node(0);
        run Node(1);
        run ClickHouse(0);
#if ALTERS == 2
        run ClickHouse(1);
#endif
        run World();
        run Client()
    }
}

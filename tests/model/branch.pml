/* SPDX-License-Identifier: Apache-2.0
 *
 * A root and its branches (server/op/shards/branch.h), for the model checker spin. tests/model/run checks it.
 *
 * One client sends one write, in up to two attempts. Each attempt sends shares to any of two members, as a key like
 * rand() does. Then the client prepares and commits, commits in one phase, or rolls back. A request between nodes may
 * arrive at any later time, or never, and its answer may be lost. A node may restart, lose power, or die for good and be
 * abandoned. Finished records are removed, and the root's xid is used again.
 *
 * What is checked:
 *   - A member shows rows only after the decision, and then exactly the share that the root's journal names.
 *   - A listed branch of a decided root is never rolled back, unless an operator abandons it.
 *   - A root that is Committed without a heuristic outcome has its rows on every member.
 *   - Nothing is decided while a member's table does not fit.
 *   - When nothing more can happen, every living member's branch is finished, even if the owner died after the decision.
 *
 * Left out: how one node attaches its parts (commit.pml; the root's own parts too), and the fence of a sink, which only
 * keeps the root from leaving Initialized.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   NO_KEEP        a branch prepares all shares that it has
 *   NO_MISSING     a branch prepares although a share is missing
 *   BLIND_REPLAY   a prepared branch says yes to any list of shares
 *   NO_ASK         the root decides without asking its branches
 *   NO_LIST        a branch commits with its root, listed or not
 *   NO_TOKEN       a branch takes any transaction with its root's xid for its root
 *   BRANCH_TIMER   a prepared branch times out
 *   NO_GATHER      the root records Committed without waiting for its branches
 *   ONLY_TOLD      a branch looks at its root only while the owner lives to tell it
 *   FORGET_ROOT    a root's record is removed while a listed branch is unfinished
 *   FORGET_BRANCH  a branch's record is removed while its root is unfinished
 */
#define MEMBERS  2
#define ATTEMPTS 2
#define FAULTS   2

#define NONE       0
#define OPEN       1 /* Initialized */
#define PREPARED   2
#define COMMITTING 3
#define COMMITTED  4
#define ABORTED    5 /* Aborting too */
#define OTHER      6 /* the root's xid is another transaction's, which is Committed at the same members */

#define finished(state) (state == NONE || state >= COMMITTED)
#define has(set, m)     ((set >> (m)) & 1)
#define ALL             ((1 << MEMBERS) - 1)

/* The store */
byte root = OPEN;
byte listed; /* a set of members */
bool heuristic;
byte branch[MEMBERS];

/* The owner's journal */
byte named; /* the attempt whose shares count, as a bit; 0: none */
byte used;  /* the members that they went to */

/* The owner's memory; gone when it restarts */
#define IDLE      0
#define WRITING   1
#define PREPARING 2
#define ASKING    3
byte doing;
byte waits_for; /* a set of members */
byte going_to;

/* The members */
byte held[MEMBERS]; /* shares, a bit for each attempt */
byte shown[MEMBERS];
byte seen[MEMBERS]; /* what a running look has read: 1 + the root's state; 0: none runs */
byte seen_listed;
byte unfit; /* members whose table was altered */

/* The network */
byte shares_sent[MEMBERS]; /* a bit for each attempt */
byte keep_sent[MEMBERS];   /* a bit for each attempt that a prepare names */

byte attempts, faults;
bool owner_dead, decided;
byte dead, abandoned; /* sets of members */

#define attempt (1 << (attempts - 1))

inline decide() {
    root = COMMITTING; listed = used; decided = true; doing = IDLE
}

inline roll_back(m) {
    assert(!(decided && has(used, m) && shown[m] == 0));
    branch[m] = ABORTED; held[m] = 0
}

/* The begin of the branch, and the write. */
inline take_share(m, share) {
    shares_sent[m] = shares_sent[m] & ~share;
    if
    :: branch[m] == NONE || branch[m] == OPEN ->
        branch[m] = OPEN; held[m] = held[m] | share;
        if
        :: doing == WRITING && share == attempt -> waits_for = waits_for & ~(1 << m)
        :: else
        fi
    :: else
    fi
}

inline take_prepare(m, keep) {
    keep_sent[m] = keep_sent[m] & ~keep;
    if
#ifdef NO_MISSING
    :: branch[m] == OPEN ->
#else
    :: branch[m] == OPEN && (held[m] & keep) ->
#endif
#ifndef NO_KEEP
        held[m] = held[m] & keep;
#endif
        branch[m] = PREPARED; yes = true
#ifdef BLIND_REPLAY
    :: branch[m] == PREPARED -> yes = true
#else
    :: branch[m] == PREPARED && held[m] == keep -> yes = true
#endif
    :: else
    fi;
    if
    :: yes && doing == PREPARING && keep == named -> waits_for = waits_for & ~(1 << m)
    :: else
    fi;
    yes = false
}

#ifdef NO_TOKEN
#define commits(state) (state == COMMITTING || state == COMMITTED || state == OTHER)
#else
#define commits(state) (state == COMMITTING || state == COMMITTED)
#endif

#ifdef NO_LIST
#define lists(set, m) true
#else
#define lists(set, m) has(set, m)
#endif

/* The verdict "wait". Such a look changes nothing, so the model leaves it out. */
#define must_wait(m) (root == OPEN || (root == PREPARED && lists(listed, m) && branch[m] == PREPARED))

inline obey(m) {
    if
    :: branch[m] == PREPARED && commits(seen[m] - 1) && lists(seen_listed, m) -> branch[m] = COMMITTING
    :: branch[m] == PREPARED && seen[m] - 1 == PREPARED && lists(seen_listed, m)
    :: branch[m] == NONE || branch[m] >= COMMITTING
    :: else -> roll_back(m)
    fi;
    seen[m] = 0; seen_listed = seen_listed & ~(1 << m)
}

#ifdef ONLY_TOLD
#define may_look (!owner_dead)
#else
#define may_look true
#endif

#ifdef BRANCH_TIMER
#define may_expire(m) (branch[m] == OPEN || branch[m] == PREPARED)
#else
#define may_expire(m) (branch[m] == OPEN)
#endif

#ifdef FORGET_BRANCH
#define root_needs_branch false
#else
#define root_needs_branch (!finished(root))
#endif

#define lives(m) (!has(dead, m))

/* What member m, its part of the network, and its operator may do. */
#define MEMBER(m)                                                                                              \
    :: d_step { lives(m) && (shares_sent[m] & 1) -> take_share(m, 1) }                                         \
    :: d_step { lives(m) && (shares_sent[m] & 2) -> take_share(m, 2) }                                         \
    :: d_step { lives(m) && (keep_sent[m] & 1) -> take_prepare(m, 1) }                                         \
    :: d_step { lives(m) && (keep_sent[m] & 2) -> take_prepare(m, 2) }                                         \
    /* A late prepare drops the newer share, and then fails. */                                                \
    :: d_step { lives(m) && (keep_sent[m] & 1) && branch[m] == OPEN && held[m] == 3 ->                         \
        keep_sent[m] = keep_sent[m] & 2; held[m] = 1 }                                                         \
    :: d_step { lives(m) && doing == ASKING && has(waits_for, m) && branch[m] == PREPARED && !has(unfit, m) -> \
        waits_for = waits_for & ~(1 << m) }                                                                    \
    :: d_step { lives(m) && may_look && seen[m] == 0 && (branch[m] == OPEN || branch[m] == PREPARED) &&        \
                !must_wait(m) ->                                                                               \
        seen[m] = 1 + root; seen_listed = seen_listed | (listed & (1 << m)) }                                  \
    :: d_step { lives(m) && seen[m] -> obey(m) }                                                               \
    :: d_step { lives(m) && branch[m] == COMMITTING ->                                                         \
        assert(decided && has(used, m) && held[m] == named && shown[m] == 0);                                  \
        shown[m] = held[m]; held[m] = 0; branch[m] = COMMITTED }                                               \
    /* A time-out, or a power cut: an Initialized branch is rolled back. */                                    \
    :: d_step { lives(m) && may_expire(m) && faults < FAULTS -> faults++; roll_back(m) }                       \
    :: d_step { lives(m) && !finished(branch[m]) && faults < FAULTS -> faults++; dead = dead | (1 << m) }      \
    :: d_step { !lives(m) && !finished(branch[m]) ->                                                           \
        abandoned = abandoned | (1 << m); held[m] = 0;                                                         \
        branch[m] = (branch[m] == COMMITTING -> COMMITTED : ABORTED) }                                         \
    :: d_step { root == PREPARED && doing == IDLE && has(listed, m) && !unfit && faults < FAULTS ->            \
        faults++; unfit = 1 << m }                                                                             \
    :: d_step { branch[m] >= COMMITTED && !root_needs_branch -> branch[m] = NONE }

#ifdef NO_GATHER
#define gathered(m) true
#else
#define gathered(m) (!has(listed, m) || branch[m] >= COMMITTED)
#endif

#ifdef FORGET_ROOT
#define needs_root(m) false
#else
#define needs_root(m) (has(listed, m) && !finished(branch[m]))
#endif

#define complete(m) (!has(used, m) || shown[m] == named)
#define settled(m)  (finished(branch[m]) || !lives(m) || (owner_dead && !decided && root <= PREPARED))

active proctype World() {
    bool yes;
    do
    MEMBER(0)
    MEMBER(1)

    /* ---- the owner ---- */
    :: atomic { !owner_dead && root == OPEN && doing == IDLE && named == 0 && attempts < ATTEMPTS ->
        if
        :: going_to = 1
        :: going_to = ALL
        fi;
        attempts++; doing = WRITING; waits_for = going_to;
        shares_sent[0] = shares_sent[0] | attempt;
        shares_sent[1] = shares_sent[1] | (has(going_to, 1) -> attempt : 0) }
    :: d_step { doing == WRITING && waits_for == 0 -> named = attempt; used = going_to; going_to = 0; doing = IDLE }
    :: d_step { !owner_dead && root == OPEN && doing == IDLE && named ->
        doing = PREPARING; waits_for = used;
        keep_sent[0] = keep_sent[0] | named;
        keep_sent[1] = keep_sent[1] | (has(used, 1) -> named : 0) }
    :: d_step { doing == PREPARING && waits_for == 0 -> root = PREPARED; listed = used; doing = IDLE }
    :: d_step { doing == PREPARING && waits_for == 0 -> decide() } /* one phase */
    :: d_step { !owner_dead && root == PREPARED && doing == IDLE ->
        doing = ASKING;
#ifndef NO_ASK
        waits_for = listed
#endif
        }
    :: d_step { doing == ASKING && waits_for == 0 -> assert(!unfit); decide() }
    :: d_step { !owner_dead && root == COMMITTING && gathered(0) && gathered(1) ->
        heuristic = (abandoned & listed) != 0;
        assert(heuristic || (complete(0) && complete(1)));
        root = COMMITTED }
    /* The client, a time-out or a power cut. */
    :: d_step { !owner_dead && (root == OPEN || root == PREPARED) ->
        root = ABORTED; listed = used; doing = IDLE; waits_for = 0; going_to = 0; unfit = 0 }
    /* A request fails, or the process restarts. */
    :: d_step { doing != IDLE -> doing = IDLE; waits_for = 0; going_to = 0 }
    /* The client sends its write again under a new id after a failed prepare. So that one share is enough for the
     * model, the second takes the place of the first. */
    :: d_step { !owner_dead && root == OPEN && doing == IDLE && named && attempts < ATTEMPTS -> named = 0; used = 0 }

    /* ---- the world ---- */
    :: d_step { unfit -> unfit = 0 }
    :: d_step { !owner_dead && !finished(root) && faults < FAULTS ->
        faults++; owner_dead = true; doing = IDLE; waits_for = 0; going_to = 0 }
    :: d_step { owner_dead && !finished(root) && faults < FAULTS -> /* abandon */
        faults++; heuristic = root == COMMITTING; root = (root == COMMITTING -> COMMITTED : ABORTED) }
    :: d_step { (root == COMMITTED || root == ABORTED) && !needs_root(0) && !needs_root(1) -> root = NONE; listed = 0 }
    :: d_step { root == NONE -> root = OTHER; listed = ALL }

    :: else -> break
    od;
    assert(settled(0) && settled(1));
    assert(finished(root) || owner_dead)
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The order of appends and overwrites (server/op/commit/order/commit_hold.c), for the model checker spin: one partition on two
 * shards, with a node each. Every transaction has its root at one node, and a branch at the other. tests/model/run checks it.
 *
 * Each node has the roots of an append and of an overwrite; with ONE_NODE, the first node has all four. A claim lasts at least
 * as long as its cause. A node may restart once, and then knows only what the store and its journals have.
 * With COMBINES, the table's engine combines rows, and the first node has the roots of two appends and of an overwrite. The
 * appends are alike, so the one with the lower number stands for the one that began to wait first.
 *
 * What is checked:
 *   - On a shard, no commit runs beside an overwrite.
 *   - Two commits through one node, of which one overwrites, reach each shard in the order of their decisions. With COMBINES,
 *     so do two appends.
 *   - All commits come to their end.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   ONLY_HERE     a root lets the next one pass when its own shard is done
 *   BRANCH_WAITS  a branch, too, waits for the branches of its node's roots
 *   CLAIM_ALL     an overwrite that waits for other shards holds branches back
 *   APPENDS_PASS  with COMBINES, an append does not wait for another one
 */
#define N 4
#define BIT(t) (1 << (t))
#define ALL 15
#define OVERWRITES 10 /* sets of transactions have a bit for each */
#ifdef APPENDS_PASS
#define COMBINES
#endif
#if defined(ONE_NODE)
#define ROOTS(node) (node == 0 -> ALL : 0)
#elif defined(COMBINES)
#define ROOTS(node) (node == 0 -> 7 : 8)
#else
#define ROOTS(node) (node == 0 -> 3 : 12)
#endif

byte decided[2], done[2]; /* at each node: in the store, and in the journals */
byte claims[2], binds[2]; /* in its memory; the second also hold branches back */
byte gathered;            /* likewise: the root has seen its branch end */
byte earlier[N];          /* the clashing roots of its node that were decided before it */
bool restarted;

#define IS_ROOT  (ROOTS(node) & BIT(t))
#define CLASHING ((OVERWRITES & BIT(t)) -> ALL & ~BIT(t) : OVERWRITES)
#ifdef COMBINES
#define ORDERED  (ALL & ~BIT(t))
#else
#define ORDERED  CLASHING
#endif
#define WANTS    (!(decided[node] & BIT(t)) && (IS_ROOT || (decided[1 - node] & BIT(t))))
#define HERE     (CLASHING & decided[node] & ~done[node])
#if defined(ONLY_HERE)
#define SHARDS 0
#elif defined(BRANCH_WAITS)
#define SHARDS (CLASHING & decided[node] & ROOTS(node) & ~gathered)
#elif defined(APPENDS_PASS)
#define SHARDS (IS_ROOT -> CLASHING & decided[node] & ROOTS(node) & ~gathered : 0)
#else
#define SHARDS (IS_ROOT -> ORDERED & decided[node] & ROOTS(node) & ~gathered : 0)
#endif
#define CLAIMED ((OVERWRITES & BIT(t)) -> 0 : (IS_ROOT -> claims[node] & (OVERWRITES | (BIT(t) - 1)) : binds[node]))
#ifdef CLAIM_ALL
#define BINDS BIT(t)
#else
#define BINDS (SHARDS -> 0 : BIT(t))
#endif
#define MAY_CLAIM (WANTS && (HERE | SHARDS) && !((HERE | SHARDS) & OVERWRITES))

inline drop_claim()
{
    claims[node] = claims[node] & ~BIT(t);
    binds[node] = binds[node] & ~BIT(t)
}

proctype Commit(byte t; byte node)
{
end:
    do
    :: d_step { WANTS && !HERE && !SHARDS && !CLAIMED ->
        earlier[t] = (IS_ROOT -> ORDERED & decided[node] & ROOTS(node) : earlier[t]);
        assert((earlier[t] & ~done[node]) == 0);
        decided[node] = decided[node] | BIT(t);
        drop_claim() }
    :: d_step { MAY_CLAIM && (!(claims[node] & BIT(t)) || (binds[node] & BIT(t)) != BINDS) ->
        claims[node] = claims[node] | BIT(t);
        binds[node] = (binds[node] & ~BIT(t)) | BINDS }
    :: d_step { !MAY_CLAIM && (claims[node] & BIT(t)) -> drop_claim() }
    :: d_step { decided[node] & ~done[node] & BIT(t) -> assert(!HERE); done[node] = done[node] | BIT(t) }
    :: d_step { IS_ROOT && (done[0] & done[1] & ~gathered & BIT(t)) -> gathered = gathered | BIT(t) }
    :: d_step { t == 0 && !restarted ->
        restarted = true; claims[node] = 0; binds[node] = 0; gathered = gathered & ~ROOTS(node) }
    od
}

init
{
    byte i;
    atomic { for (i : 0 .. N - 1) { run Commit(i, 0); run Commit(i, 1) } };
    timeout;
    assert(gathered == ALL)
}

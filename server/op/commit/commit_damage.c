/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps damaged parts of a copy, or of its holder, from ClickHouse. The step "look" reads them. A
 * damaged part then counts as one that has vanished: a holder turns to its copy, and any other commit
 * is blocked. If an operator gives the part up, it moves to lost/.
 */
#include "op/commit/commit_private.h"

#include "base/clock.h"
#include "op/copies/copies.h"
#include "staging/part_verify.h"

/* Verifies the contents of each staged part that is not attached yet, and sets its `damaged`.
 * Damage is no error here; any other failure is. */
static int verify_parts(const char *xid, struct commit_table *table, struct error *error)
{
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        int code = part->place.staged && part->todo != PART_DONE
                       ? staged_verify(table->target->roots[part->part.disk], xid, &part->part,
                                       VERIFY_CONTENT, error)
                       : 0;
        if (code && code != CHXA_E_PARTS_LOST)
            return code;
        part->damaged = code != 0;
        error_clear(error);
    }
    return 0;
}

int commit_find_damage(struct commit *commit, struct error *error)
{
    struct commit_table *table = commit_table(commit);
    uint64_t now_ms = clock_monotonic_ms();
    /* A holder that has parted with its copy goes on reading. */
    bool reads = table->verify_ms || copies_verify(&commit->op.txn->record);
    if (commit->obey || !reads || now_ms < table->verify_ms)
        return 0;
    int code = verify_parts(commit->op.xid, table, error);
    if (code == 0)
        table->verify_ms = staged_verify_due_ms(now_ms);
    return code;
}

void commit_hold_back_damaged(struct commit_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (part->damaged && part->todo != PART_DONE && part->todo != PART_DOUBTED)
            part->todo = PART_VANISHED;
    }
}

void commit_tell_unusable(struct commit *commit, size_t n, size_t first)
{
    const struct commit_table *table = commit_table(commit);
    const struct chxa_part *part = &table->parts[first].part;
    if (!table->parts[first].damaged) {
        commit_tell_vanished(commit, n, first);
        return;
    }
    error_set(&commit->op.error, commit_is_decided(commit) ? CHXA_E_BLOCKED : CHXA_E_PARTS_LOST,
              "%zu staged parts of %s.%s are damaged on the disk of node %s, so they are not "
              "attached; the first is %s (%llu rows)",
              n, table->target->database, table->target->table, commit->op.coord->config->node,
              part->name, (unsigned long long)part->rows);
}

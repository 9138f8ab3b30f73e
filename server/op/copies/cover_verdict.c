/* SPDX-License-Identifier: Apache-2.0
 *
 * What the standings of a cover's parts add up to, and the words for it. See cover_private.h.
 */
#include "op/copies/cover_private.h"

#include "base/buf.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "sql/sql.h"
#include "staging/part_files.h"

#include <stdlib.h>
#include <string.h>

#define STATEMENTS_MAX 10u /* in one reason; the next one has the rest */
#define AFTER_MUTATION                                                                             \
    "If you let chxad attach its rows again, repeat each DELETE and UPDATE since the commit for "  \
    "them. "
#define AFTER_NEWER_ROWS                                                                           \
    "If you let chxad attach its rows again, they come after all rows that the table has got "     \
    "since, and its engine goes by that order: check the keys that have newer rows afterwards. "

size_t cover_count(const struct cover_table *table, enum standing standing)
{
    size_t n = 0;
    for (size_t i = 0; i < table->n_parts; i++)
        n += table->parts[i].standing == standing;
    return n;
}

void cover_set_standing(struct cover_table *table, enum standing from, enum standing to)
{
    for (size_t i = 0; from != to && i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        if (part->standing != from)
            continue;
        part->before = from;
        part->standing = to;
    }
}

/* Handles a part that was dropped on purpose. It counts as found only in a later pass, because the
 * source may have moved the rows into another table first. By then, that table's queue shows it. */
static void take_drop(const struct cover_table *table, struct cover_part *part)
{
    if (part->dropped && !table->moves && !table->dropped)
        part->standing = STANDING_FOUND;
    else if (part->standing == STANDING_FETCHED && (!part->dropped || table->served))
        part->standing = STANDING_PUBLISHED;
    part->dropped = true;
}

void cover_take_proofs(struct cover_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        if (!cover_lacks(part))
            continue;
        part->replaced = part->replaced || replica_proof_is_loss(part->proof, table->losses);
        bool holds = replica_proof_holds(part->proof, table->losses);
        if (holds && (part->proof == PROOF_ITSELF || part->proof == PROOF_MERGED))
            part->standing = STANDING_FOUND;
        else if (holds || (part->dropped && part->standing == STANDING_FETCHED))
            take_drop(table, part);
        else if (part->standing == STANDING_FETCHED && part->replaced && part->folder == NULL &&
                 !table->mutated && !table->is_ordered)
            part->standing = STANDING_EMPTIED;
    }
    cover_set_standing(table, STANDING_FETCHED, STANDING_UNKNOWN);
}

bool cover_is_published(const struct chxa_record *holder)
{
    return holder->state == CHXA_COMMITTED && holder->heuristic == CHXA_HEURISTIC_NONE &&
           holder->abandoned_by == NULL;
}

static bool has(const struct cover *cover, enum standing standing)
{
    for (size_t i = 0; i < cover->n_tables; i++)
        if (cover_count(&cover->tables[i], standing))
            return true;
    return false;
}

/* Returns the first table with a part of that standing. There must be one. */
static const struct cover_table *table_with(const struct cover *cover, enum standing standing)
{
    const struct cover_table *table = cover->tables;
    while (cover_count(table, standing) == 0)
        table++;
    return table;
}

/* Counts the parts that ClickHouse may still bring. */
static size_t count_awaited(const struct cover_table *table)
{
    size_t n = 0;
    for (size_t i = 0; i < table->n_parts; i++)
        n += table->parts[i].standing < STANDING_UNKNOWN;
    return n;
}

/* Counts the parts that somebody may have to attach. */
static size_t count_rest(const struct cover_table *table)
{
    return cover_count(table, STANDING_UNKNOWN) + cover_count(table, STANDING_ABSENT) +
           cover_count(table, STANDING_EMPTIED) + cover_count(table, STANDING_MISSING);
}

/* Sets the cover's verdict. Takes ownership of the reason. */
static void give(struct cover *cover, enum cover_verdict verdict, char *reason)
{
    cover->verdict = verdict;
    free(cover->reason);
    cover->reason = reason;
}

/* Gives COVER_STUCK if the replica lacks a part that is damaged here, and that the source cannot
 * serve. Returns true if it has given a verdict, as the next three awaits_ functions do. */
static bool awaits_damaged(struct cover *cover, const char *source)
{
    for (size_t at = 0; at < cover->n_tables; at++) {
        const struct cover_table *table = &cover->tables[at];
        for (size_t i = 0; !table->served && table->fits && i < table->n_parts; i++) {
            const struct cover_part *part = &table->parts[i];
            if (!part->damaged || part->standing >= STANDING_UNKNOWN)
                continue;
            give(cover, COVER_STUCK,
                 mem_printf("hazard: this replica of %s.%s lacks the part %s (%llu rows), and its "
                            "files in this copy are damaged or gone. Start node %s again, with its "
                            "ClickHouse. If that machine is gone for good, drop its replica, and "
                            "load those rows again from their source",
                            table->target.database, table->target.table, part->part.name,
                            (unsigned long long)part->part.rows, source));
            return true;
        }
    }
    return false;
}

static bool awaits_clickhouse(struct cover *cover, const struct chxa_record *holder,
                              const char *source)
{
    const struct cover_table *table = NULL;
    for (size_t i = 0; i < cover->n_tables; i++) /* one that is gone comes last */
        if (count_awaited(&cover->tables[i]) && (table == NULL || table->gone))
            table = &cover->tables[i];
    if (table == NULL)
        return false;
    const char *database = table->target.database, *name = table->target.table;
    const struct store_node *node = peers_find(cover->coord->peers, source);
    if (table->served || (table->gone && holder->state == CHXA_COMMITTED && node && node->live))
        give(cover, COVER_WAITS, NULL);
    else if (table->gone && holder->state == CHXA_COMMITTED && node && node->retired)
        give(cover, COVER_LOST,
             mem_printf("%s.%s was dropped or renamed, and node %s is retired", database, name,
                        source));
    else if (table->gone)
        give(cover, COVER_STUCK,
             mem_printf("%s.%s was dropped or renamed. Give it its name back, or start node %s "
                        "again. Or retire that node: the rows then move to lost/",
                        database, name, source));
    else if (!table->fits)
        give(cover, COVER_STUCK,
             mem_printf("%s.%s was altered, and only the replica of node %s has %zu of its parts. "
                        "Start that machine again; or, if it is gone for good, drop its replica "
                        "and convert the rows",
                        database, name, source, count_awaited(table)));
    else
        give(cover, COVER_WAITS,
             mem_printf("waiting until ClickHouse takes %zu parts of %s.%s from this copy. That "
                        "needs up to a minute: do not drop the replica of node %s until then",
                        count_awaited(table), database, name, source));
    return true;
}

/* Gives a verdict that waits if parts are left to attach, and the owner's replica of their table
 * still exists. Until that is dropped, the owner's ATTACH may still arrive. */
static bool awaits_fence(struct cover *cover, const struct chxa_record *holder, const json_t *copy)
{
    struct buf statements = {0};
    size_t n = 0;
    bool served = true;
    for (size_t i = 0; i < cover->n_tables; i++) {
        const struct cover_table *table = &cover->tables[i];
        if (table->dropped || count_rest(table) == 0 || n++ >= STATEMENTS_MAX)
            continue;
        served = served && table->served;
        sql_put(&statements, "%sSYSTEM DROP REPLICA %q FROM TABLE %t", n > 1 ? "; " : "",
                member_text(chxa_copy_table(copy, &table->target), "replica"),
                table->target.database, table->target.table);
    }
    if (n && served)
        give(cover, COVER_WAITS, NULL);
    else if (n)
        give(cover, COVER_STUCK,
             mem_printf("no row is lost, but node %s may still attach some. Start it again, with "
                        "its ClickHouse. Or, if that machine is gone for good, switch it off, and "
                        "send the ClickHouse of node %s: %s",
                        holder->owner, cover->coord->config->node, buf_str(&statements)));
    buf_clear(&statements);
    return n > 0;
}

static const char *why_unknown(const struct cover_table *table, const struct cover_part *part)
{
    if (part->dropped)
        return "It was dropped before this replica had it. If that was meant to delete its rows, "
               "count them as there. If they were moved to another table, look there; if you let "
               "chxad attach them again, repeat that move afterwards. ";
    return table->restored ? "The table was restored or created again in ZooKeeper. "
           : table->losses ? "ClickHouse has lost parts of the table. "
                           : "";
}

static bool awaits_person(struct cover *cover)
{
    if (!has(cover, STANDING_UNKNOWN))
        return false;
    const struct cover_table *table = table_with(cover, STANDING_UNKNOWN);
    const struct cover_part *first = table->parts;
    while (first->standing != STANDING_UNKNOWN)
        first++;
    unsigned long long number = first->part.number;
    char name[STAGING_DIR_BYTES_MAX + 1];
    staging_dir_name(cover->xid, name);
    give(cover, COVER_STUCK,
         mem_printf("hazard: it is no longer known whether %s.%s has %zu parts; the first is %s "
                    "(%llu rows). %s%s%sLook for its rows in the table, and add a line to the file "
                    "%s/chxa/%s/journal. If they are there: 'done %llu ;'. If not: 'anew %llu ;'",
                    table->target.database, table->target.table,
                    cover_count(table, STANDING_UNKNOWN), first->part.name,
                    (unsigned long long)first->part.rows, why_unknown(table, first),
                    table->mutated ? AFTER_MUTATION : "", table->is_ordered ? AFTER_NEWER_ROWS : "",
                    table->target.roots[first->part.disk], name, number, number));
    return true;
}

/* Gives the verdict for a Committed holder: the source has finished, and attaches nothing more. */
static void judge_finished(struct cover *cover, const struct chxa_record *holder)
{
    bool may_attach = cover_is_published(holder) && !cover->at_owner;
    bool lacks =
        has(cover, STANDING_UNKNOWN) || has(cover, STANDING_ABSENT) || has(cover, STANDING_EMPTIED);
    const struct cover_table *gone = NULL;
    for (size_t i = 0; i < cover->n_tables; i++)
        if (cover->tables[i].gone && count_rest(&cover->tables[i]))
            gone = &cover->tables[i];
    if (!lacks)
        give(cover, COVER_USELESS, mem_strdup("its files are gone"));
    else if (gone)
        give(cover, COVER_LOST,
             mem_printf(
                 "%s.%s was dropped or detached before this replica was seen to have the rows",
                 gone->target.database, gone->target.table));
    else if (!may_attach)
        give(cover, COVER_LOST,
             mem_printf("transaction %s has ended, and its tables may lack rows", holder->xid));
    else if (!awaits_person(cover))
        give(cover, COVER_READY, NULL);
}

static void judge_committing(struct cover *cover, const struct chxa_record *holder,
                             const json_t *copy)
{
    if (holder->picked == NULL && has(cover, STANDING_MISSING))
        give(cover, COVER_STUCK,
             mem_printf("hazard: the files of this copy are gone. Start node %s again, or abandon "
                        "transaction %s",
                        holder->owner, holder->xid));
    else if ((chxa_picked_unsent(holder) || !awaits_fence(cover, holder, copy)) &&
             !awaits_person(cover))
        give(cover, holder->picked ? COVER_READY : COVER_DROPPED, NULL);
}

static void give_spoiled(struct cover *cover)
{
    const struct chxa_target *target = &table_with(cover, STANDING_SPOILED)->target;
    give(
        cover, COVER_LOST,
        mem_printf("%s.%s was altered while ClickHouse took rows from this copy: compare them with "
                   "their source",
                   target->database, target->table));
}

void cover_judge(struct cover *cover, const struct chxa_record *holder, const json_t *copy)
{
    const char *source = cover->at_owner ? member_text(copy, "node") : holder->owner;
    bool is_whole = true;
    for (size_t i = 0; i < cover->n_tables; i++)
        is_whole = is_whole && count_rest(&cover->tables[i]) == 0;
    if (awaits_damaged(cover, source) || awaits_clickhouse(cover, holder, source))
        return;
    if (has(cover, STANDING_SPOILED))
        give_spoiled(cover);
    else if (is_whole)
        give(cover, COVER_WHOLE, NULL);
    else if (holder->state == CHXA_COMMITTED)
        judge_finished(cover, holder);
    else
        judge_committing(cover, holder, copy);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Advice for operators. The rules are those of PROTOCOL.md: the writer decides a Prepared
 * transaction; a decided one finishes by itself or is blocked; only an operator can end one whose
 * node is gone, unless its rows have a copy.
 *
 * A command that loses rows is printed only where the transaction cannot end otherwise, after the words
 * on what is lost, and never with --force: the tool then asks once more.
 *
 * tests/e2e/repair/test_advice*.py and tests/fault/test_back_advice.py follow each piece.
 */
#include "proto/advice.h"

#include "proto/advice_copies.h"
#include "proto/advice_shards.h"
#include "proto/human.h"
#include "proto/member.h"
#include "proto/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *advice_state(const json_t *record)
{
    const char *state = member_text(record, "state");
    return *state ? state : "Unknown";
}

bool advice_is(const json_t *record, const char *state)
{
    return strcmp(advice_state(record), state) == 0;
}

bool advice_in_doubt(const json_t *record)
{
    return advice_is(record, "Prepared") || advice_is(record, "Committing") ||
           advice_is(record, "Aborting");
}

bool advice_finished(const json_t *record)
{
    return advice_is(record, "Committed") || advice_is(record, "Aborted");
}

bool advice_converts(const json_t *record)
{
    /* A converted root has asked its branches already. Its reason names the one that could not. */
    bool is_done = json_array_size(json_object_get(record, "branches")) &&
                   *member_text(record, "converted_to");
    return member_true(record, "blocked") && !is_done && !member_true(record, "deletes") &&
           chxa_has_cause(record, CAUSE_TABLE_ALTERED);
}

const char *advice_obstacle(const json_t *record)
{
    const char *reason = member_text(record, "reason");
    return strcmp(reason, member_text(record, "given_reason")) ? reason : "";
}

const char *advice_copy_of(const json_t *record, const char *tail)
{
    const char *xid = member_text(record, "xid");
    size_t bytes = strlen(xid), behind = strlen(tail);
    return bytes > behind && strcmp(xid + bytes - behind, tail) == 0 ? xid + bytes - behind : NULL;
}

bool advice_was_branch(const json_t *record)
{
    return strncmp(member_text(record, "xid"), "branch.", strlen("branch.")) == 0 &&
           *member_text(record, "parent") == '\0' && !advice_copy_of(record, CHXA_TAIL_RESTORED) &&
           chxa_has_cause(record, CAUSES_OF_RESTORE);
}

static bool is_stuck(const json_t *copy)
{
    return strcmp(member_text(copy, "cover"), "stuck") == 0;
}

bool advice_branch_awaits_person(const json_t *record)
{
    return *member_text(record, "parent") && !advice_finished(record) &&
           (is_stuck(record) || member_true(record, "blocked") ||
            json_is_false(json_object_get(record, "owner_live")) ||
            chxa_has_cause(record, CAUSE_BEFORE_ROOT));
}

const char *advice_load_of(const char *sink)
{
    size_t bytes = strlen(ADVICE_LOAD_PREFIX);
    return strncmp(sink, ADVICE_LOAD_PREFIX, bytes) == 0 ? sink + bytes : NULL;
}

/* "xa<format id>:<hex>:<hex>", as libchxa and the JDBC driver write an XID. */
static bool is_xa_branch(const char *xid)
{
    static const char hex[] = "0123456789abcdef";
    if (strncmp(xid, "xa", 2) != 0)
        return false;
    const char *at = xid + 2 + (xid[2] == '-');
    size_t digits = strspn(at, "0123456789");
    if (digits == 0 || at[digits] != ':')
        return false;
    at += digits + 1;
    at += strspn(at, hex);
    return *at == ':' && at[1 + strspn(at + 1, hex)] == '\0';
}

/* ---- text ---- */

/* A growable string. It never fails, because both programs terminate when out of memory. */
struct saying {
    FILE *file;
    char *text;
    size_t bytes;
};

static FILE *say(struct saying *saying)
{
    saying->file = open_memstream(&saying->text, &saying->bytes);
    if (saying->file == NULL)
        abort();
    return saying->file;
}

static char *said(struct saying *saying)
{
    if (fclose(saying->file))
        abort();
    return saying->text;
}

/* Prints "12 000 rows", with "at least" if "more_rows" is set. Prints a size instead for a table
 * that only feeds its views, because none of its rows count as written. */
static void put_rows(FILE *out, const json_t *counts)
{
    int64_t n = member_number(counts, "rows"), bytes = member_number(counts, "bytes");
    if (n == 0 && bytes > 0)
        fprintf(out, "%s of its views' rows", human_size(HUMAN_ROOM, (uint64_t)bytes));
    else if (json_is_integer(json_object_get(counts, "rows")))
        fprintf(out, "%s%s row%s", member_true(counts, "more_rows") ? "at least " : "",
                human_count(HUMAN_ROOM, (uint64_t)n), n == 1 ? "" : "s");
    else
        fputs("its rows", out);
}

/* Prints a line with a command. An id that starts with a dash must come last, behind "--". */
static void put_command(FILE *out, const char *verb, const char *xid, const char *option)
{
    const char *dashes = chxa_dashes(xid), *space = *option ? " " : "";
    if (*dashes)
        fprintf(out, "chxa %s %s%s%s%s", verb, option, space, dashes, xid);
    else
        fprintf(out, "chxa %s %s%s%s", verb, xid, space, option);
}

/* Prints what is at stake: "12 000 rows, Prepared for 5m". */
static void put_stake(FILE *out, const json_t *record)
{
    put_rows(out, record);
    fprintf(out, ", %s for %s", advice_state(record),
            human_duration(HUMAN_ROOM, member_number(record, "in_state_ms")));
}

/* Prints how to make up for rows that are given up. Each table has its own parts, so a view's table
 * may have got its rows although the view's source has not. */
static void put_reload(FILE *out, const json_t *record, bool is_unsure)
{
    if (member_true(record, "deletes")) {
        fputs("run the job again with its DELETE, which replaces whatever this run has left. First "
              "look in the tables where no DELETE covers its rows, or they may get them twice",
              out);
        if (json_array_size(json_object_get(record, "branches")))
            fputs(". The new run waits until each branch of this one has finished or is abandoned",
                  out);
        return;
    }
    fputs(is_unsure ? "look in its tables, where some of the rows may be, and load only the others "
                      "from their source"
                    : "load the rows that were given up from their source, but no others",
          out);
    if (json_array_size(json_object_get(record, "tables")) > 1)
        fputs(". If the table of a materialized view has its rows already, load with --views-skip, "
              "or it gets them twice",
              out);
}

/* ---- one transaction ---- */

/* True if the same client instance has committed a later transaction. The next instance may then
 * resume reading after that one, and nobody would write these rows again. */
static bool is_passed(const json_t *record, const json_t *sink)
{
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    return json_is_object(checkpoint) &&
           member_number(sink, "epoch") <= member_number(record, "epoch") &&
           member_number(checkpoint, "sink_number") > member_number(record, "sink_number");
}

/* Says if the writer was replaced, or has committed a later transaction. */
static void put_sink(FILE *why, const json_t *record, const json_t *sink)
{
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    int64_t newest = member_number(sink, "epoch"), epoch = member_number(record, "epoch");
    if (sink && newest > epoch)
        fprintf(why,
                "its client (epoch %" PRId64 ") was replaced by epoch %" PRId64
                ", which did not end this transaction",
                epoch, newest);
    else if (member_true(record, "passed"))
        fprintf(why, "its sink has committed a later one since%s%s%s", sink ? " (" : "",
                member_text(checkpoint, "xid"), sink ? ")" : "");
}

/* The node created this transaction from another one's rows, so no client knows its id. */
static void advise_copy(FILE *why, FILE *next, const json_t *record)
{
    const char *xid = member_text(record, "xid"),
               *tail = advice_copy_of(record, CHXA_TAIL_CONVERTED);
    if (tail) {
        int bytes = (int)(tail - xid);
        fprintf(why, "no client knows it: it has the converted rows of %.*s", bytes, xid);
        fprintf(next,
                "do not commit it, because its rows could double. Transaction %.*s commits it, or "
                "converts the rows again. See what that one waits for:\n"
                "chxa show %s%.*s\n"
                "Only if that one has ended, roll this one back (",
                bytes, xid, chxa_dashes(xid), bytes, xid);
    } else {
        fputs("no client knows it: it was restored from rows that had been given up", why);
        fprintf(next,
                "look for its rows in its tables: they may have been attached before, or loaded "
                "again since. If they are missing, publish them:\n"
                "chxa commit %s%s\n"
                "If they are there, roll it back (",
                chxa_dashes(xid), xid);
    }
    put_stake(next, record);
    fputc(')', next);
}

/* Prints when an operator may commit a prepared transaction, and when roll it back. */
static void put_choice(FILE *next, const json_t *record, const char *commit_if,
                       const char *roll_back_if)
{
    fprintf(next, "%s:\n", commit_if);
    put_command(next, "commit", member_text(record, "xid"), "");
    fputs("\nA rollback drops the rows (", next);
    put_stake(next, record);
    fprintf(next, "). That is right only if %s", roll_back_if);
}

/* For writers without checkpoints. Returns false for the transaction of a job's sink. */
static bool advise_other_writer(FILE *next, const json_t *record)
{
    const char *sink = member_text(record, "sink"), *xid = member_text(record, "xid");
    if (is_xa_branch(xid))
        put_choice(next, record,
                   "it is an XA branch: start its transaction manager, and let it recover. Only "
                   "if the manager's log is lost, and the other databases have committed",
                   "the other databases have rolled back");
    else if (advice_load_of(sink))
        put_choice(next, record,
                   "it is a load: the next run of its script commits it. To publish its rows now",
                   "they are not wanted; the script can then load again");
    else if (*sink == '\0')
        put_choice(
            next, record,
            "it waits for its client to commit it. If it is a load (chxa load), or if its client "
            "never comes back and nobody will write the rows again, publish them yourself",
            "they are not wanted, or will be written again");
    else
        return false;
    return true;
}

static void advise_prepared(FILE *why, FILE *next, const json_t *record, const json_t *sink)
{
    const char *name = member_text(record, "sink");
    if (advice_copy_of(record, CHXA_TAIL_RESTORED) || advice_copy_of(record, CHXA_TAIL_CONVERTED)) {
        advise_copy(why, next, record);
        return;
    }
    if (advice_was_branch(record)) {
        fputs("no client knows it: it has one node's rows of a transaction that ended without them",
              why);
        fputs("look for its rows in its tables, because the client may have written all rows "
              "again. Commit it only if the other shards have their rows, and just these are "
              "missing. Otherwise roll it back (",
              next);
        put_stake(next, record);
        fputc(')', next);
        return;
    }
    if (advise_other_writer(next, record))
        return;
    put_sink(why, record, sink);
    if (member_true(record, "passed")) {
        fprintf(next, "commit it before you start its client (sink %s). ", name);
        put_choice(next, record,
                   "That client may resume after the later transaction and roll this one back, and "
                   "then nobody writes these rows",
                   "they were written again, and are in their tables");
        return;
    }
    fprintf(next,
            "start its client (sink %s): it commits or rolls back, as its last checkpoint says. ",
            name);
    put_choice(next, record,
               "Only if that client never comes back, find out where the next reader of its source "
               "will resume. If it resumes after these rows, commit them",
               "the next reader resumes before these rows, and so writes them again");
}

/* The start of a sentence, or "". A hazard may mean that the store has forgotten a commit. */
static const char *nothing_visible(const json_t *record)
{
    return advice_is(record, "Prepared") && !chxa_has_cause(record, CAUSES_HAZARD)
               ? "nothing of it is visible yet; "
               : "";
}

bool advice_may_be_committed(const json_t *record)
{
    return (advice_is(record, "Initialized") || advice_is(record, "Prepared")) &&
           chxa_has_cause(record, CAUSES_MAY_BE_COMMITTED);
}

/* Undecided, but it may have been committed. */
static void advise_folder_gone(FILE *why, FILE *next, const json_t *record)
{
    const char *xid = member_text(record, "xid");
    fputs(member_text(record, "reason"), why);
    fprintf(next, "if %s, bring that back. Otherwise look for its rows in its tables. ",
            chxa_has_cause(record, CAUSE_BRANCH_UNSURE)
                ? "a branch is in lost/, or its disk is missing"
                : "its disk is missing");
    if (advice_is(record, "Prepared")) {
        fputs("If any of them are there, record that it was committed", next);
        if (member_true(record, "blocked"))
            fputs(":\n", next);
        else
            fprintf(next,
                    ". The first command reports a blocked commit, and the second ends it:\nchxa "
                    "commit %s%s\n",
                    chxa_dashes(xid), xid);
        put_command(next, "resolve", xid, "--discard --reason TEXT");
        fputs("\nIf none are there, roll it back, and have them written again:\n", next);
    } else {
        fputs(
            "If they are there, keep its client from writing them again. In either case, end it:\n",
            next);
    }
    put_command(next, "rollback", xid, "--reason TEXT");
}

/* A commit was requested, but is blocked. */
static void advise_blocked(FILE *why, FILE *next, const json_t *record)
{
    const char *xid = member_text(record, "xid"), *reason = member_text(record, "reason");
    fputs(reason, why);
    if (chxa_has_cause(record, CAUSE_SUPERSEDED) && !chxa_has_cause(record, CAUSES_HAZARD)) {
        fputs("if a later run of its job has succeeded, roll this one back:\n", next);
        put_command(next, "rollback", xid, "");
        fputs(
            "\nOtherwise commit it. Where the two overlap, that removes the later commit's rows:\n",
            next);
        put_command(next, "commit", xid, "");
        return;
    }
    fprintf(next,
            "%sfix what the reason says. The commit then continues by itself. To try at once:\n"
            "chxa commit %s%s\n",
            nothing_visible(record), chxa_dashes(xid), xid);
    if (advice_converts(record)) {
        fputs("If the table is to stay as it is now, convert the rows to its new structure:\n",
              next);
        put_command(next, "resolve", xid, "--convert");
        fputc('\n', next);
    }
    fputs("At stake: ", next);
    put_stake(next, record);
    bool is_unsure = chxa_has_cause(record, CAUSES_HAZARD);
    fputs(". Only if it cannot be fixed, ", next);
    if (advice_is(record, "Prepared") && member_true(record, "deletes")) {
        fputs("roll it back, and run the job again:\n", next);
        put_command(next, "rollback", xid, is_unsure ? "--reason TEXT" : "");
        return;
    }
    if (advice_is(record, "Prepared") && !is_unsure && *member_text(record, "parent") == '\0') {
        fputs("either drop all its rows. Its client's commit then fails, and that client or you "
              "must write them again:\n",
              next);
        put_command(next, "rollback", xid, "");
        fputs("\nOr ", next);
    }
    fputs("commit the rows that can be attached, and give up the rest:\n", next);
    put_command(next, "resolve", xid, "--discard --reason TEXT");
    fputs("\nAfter that, ", next);
    put_reload(next, record, is_unsure);
}

/* Decided, or about to be (Prepared, with a reason). The owner is working on it, or the reason says
 * what it is waiting for. */
static void advise_decided(FILE *why, FILE *next, const json_t *record)
{
    const char *xid = member_text(record, "xid"), *obstacle = advice_obstacle(record);
    fputs(member_text(record, "reason"), why);
    if (advice_is(record, "Aborting")) {
        fputs("the rollback finishes by itself, as soon as its node can remove the staged rows",
              next);
        return;
    }
    if (member_true(record, "discarding"))
        fputs("an operator gave up the rows that cannot be attached, and it finishes by itself. "
              "But an error of the disk gives up no rows: if the reason names one, fix that",
              next);
    else
        fputs(*obstacle ? "it continues by itself when the reason is gone"
                        : "it finishes by itself",
              next);
    /* What waits may be a rollback or a new copy, and then a commit would be the first request. */
    bool is_decided = advice_is(record, "Committing");
    fputs(is_decided ? ". To wait for that:\n" : ". Then look again:\n", next);
    put_command(next, is_decided ? "commit" : "show", xid, "");
    if (is_decided && chxa_has_cause(record, CAUSE_MUTATION_AWAITED))
        fputs("\nReaders may see old rows beside the new ones until then. A mutation waits for "
              "merges, for earlier mutations, and after SYSTEM STOP MERGES; system.mutations says "
              "why it fails. Only if it can never finish, end it with KILL MUTATION, and run the "
              "job again",
              next);
    if (is_decided && chxa_has_cause(record, CAUSE_QUORUM_AWAITED)) {
        fputs("\nsystem.replication_queue on the other replicas says why they lack the rows. If "
              "one never returns, end the commit with the rows on fewer replicas:\n",
              next);
        put_command(next, "resolve", xid, "--waive-quorum --reason TEXT");
    }
}

/* The owner is down. It has the rows, so no other node can commit the transaction. */
static void advise_lost_owner(FILE *why, FILE *next, const json_t *record)
{
    const char *owner = member_text(record, "owner"), *reason = member_text(record, "reason");
    fprintf(why, "node %s is down%s%s", owner, *reason ? "; before that: " : "", reason);
    if (advice_is(record, "Aborting")) {
        fputs("nothing needs to be done: it is rolled back, and the node removes the staged rows "
              "when it starts again",
              next);
        return;
    }
    if (!advice_in_doubt(record) && !advice_may_be_committed(record)) {
        fputs("nothing needs to be done: its client goes on when the node is back, or writes the "
              "rows again",
              next);
        return;
    }
    if (advice_copies_files_gone(json_object_get(record, "copy"))) {
        fprintf(why, "; node %s has lost its copy", advice_copies_node(record));
    } else if (*advice_copies_node(record)) {
        fprintf(why, "; node %s, which has its copy, is down too", advice_copies_node(record));
        fprintf(next, "start node %s or node %s again. Each has the rows on its disk (", owner,
                advice_copies_node(record));
        put_stake(next, record);
        fputc(')', next);
        return;
    }
    fprintf(next,
            "start node %s again, with its ClickHouse: %s. The rows were staged on its disk (",
            owner,
            advice_is(record, "Committing") ? "the commit then continues by itself"
                                            : "only that node can commit the transaction");
    put_stake(next, record);
    fputs("). Only if that disk is lost for good, abandon the transaction, which gives those rows "
          "up (chxa help abandon). After that, ",
          next);
    if (*member_text(record, "parent")) {
        fputs("see what the whole transaction needs:\n", next);
        put_command(next, "show", member_text(record, "parent"), "");
    } else if (advice_is(record, "Committing") || chxa_has_cause(record, CAUSES_HAZARD)) {
        put_reload(next, record, true);
    } else {
        fputs("its client or you must write all its rows again", next);
    }
}

static void advise_finished(FILE *why, FILE *next, const json_t *record)
{
    const char *heuristic = member_text(record, "heuristic"),
               *reason = member_text(record, "reason");
    const json_t *copy = json_object_get(record, "copy");
    if (*heuristic == '\0') {
        fputs(reason, why);
        if (member_true(copy, "unproven"))
            fprintf(
                next,
                "look for its rows in its tables. If they are missing, see what is left of them:\n"
                "chxa show %s\nchxa fsck",
                member_text(copy, "id"));
        return;
    }
    if (advice_is(record, "Aborted")) {
        fputs(reason, why);
        fputs("its rows may be in their tables: look there before anybody writes them again", next);
        return;
    }
    if (chxa_has_cause(record, CAUSE_COLUMN_RENAMED)) {
        fputs(reason, why);
        fputs("some of its rows are in the table with the default in the renamed column. Unless "
              "that was mended since, delete those rows, give the column its old name again, and "
              "restore the rows that this lists:\nchxa fsck",
              next);
        return;
    }
    if (chxa_has_cause(record, CAUSE_ALTER_MISSED)) {
        fputs(reason, why);
        fputs("some of its rows are in the table as they were before the ALTER. Unless that was "
              "mended since, drop their parts, and restore the rows that this lists:\nchxa fsck",
              next);
        return;
    }
    if (chxa_has_cause(record, CAUSE_MUTATION_GONE)) {
        fputs(reason, why);
        fputs("unless that was done since, ", next);
        put_reload(next, record, true);
        return;
    }
    bool is_unknown = strcmp(heuristic, "hazard") == 0;
    fprintf(why, "heuristic end (%s): %s. %s", heuristic,
            is_unknown ? "rows may be missing" : "an operator gave rows up", reason);
    fputs("unless they were restored or loaded since, ", next);
    put_reload(next, record, is_unknown);
    fprintf(next, ". This marks the parts that were given up%s:\n",
            json_array_size(json_object_get(record, "branches"))
                ? "; run it also for each branch that the reason names"
                : "");
    put_command(next, "show", member_text(record, "xid"), "--parts");
}

/* The writer is still active, or a timeout will end it. A reason means that it cannot continue. */
static void advise_open(FILE *why, FILE *next, const json_t *record)
{
    fputs(member_text(record, "reason"), why);
    if (*advice_obstacle(record))
        fputs("its client rolls it back and writes the rows again. If the client is gone, a "
              "time-out rolls it back, unless a restored store has forgotten that it was prepared",
              next);
}

/* Only its root decides a branch. */
static void advise_branch(FILE *why, FILE *next, const json_t *record)
{
    fputs(advice_obstacle(record), why);
    if (advice_is(record, "Prepared") && chxa_has_cause(record, CAUSE_BEFORE_ROOT))
        fputs("restore its root too, which is the transaction below: chxa fsck lists its folder. "
              "If no node has that folder, see cluster.md, \"After a restore of the store\". With "
              "its root, ",
              next);
    fputs("it is one node's part of a larger transaction, and is committed or rolled back with "
          "that one:\n",
          next);
    put_command(next, "show", member_text(record, "parent"), "");
}

/* The record is the second copy of another one's rows. */
static void advise_second_copy(FILE *why, FILE *next, const json_t *record)
{
    const char *owner = member_text(record, "owner");
    bool is_down = json_is_false(json_object_get(record, "owner_live"));
    if (is_down)
        fprintf(why, "node %s is down", owner);
    else
        fputs(advice_obstacle(record), why);
    fputs("it is the second copy of a transaction's rows, and ", next);
    if (is_down)
        fprintf(
            next,
            "only its node can see whether it is still needed. Start node %s again or, if it is "
            "gone for good, retire it (chxa retire --node %s). The transaction:\n",
            owner, owner);
    else if (is_stuck(record))
        fprintf(next,
                "may be all that is left of them. Do what the reason says, on the machine of "
                "node %s. The transaction:\n",
                owner);
    else
        fputs("ends by itself when two replicas have them, or after a rollback:\n", next);
    put_command(next, "show", member_text(record, "parent"), "");
}

/* A Prepared holder whose own node has lost its files. */
static void advise_files_gone(FILE *why, FILE *next, const json_t *record)
{
    const char *node = advice_copies_node(record), *xid = member_text(record, "xid");
    fprintf(why, "node %s has lost the rows (%s), and ", member_text(record, "owner"),
            advice_obstacle(record));
    if (*node == '\0' || advice_copies_files_gone(json_object_get(record, "copy"))) {
        fputs("no other node has a copy", why);
        fputs("if a disk is only missing, bring it back. Otherwise the rows are lost (", next);
        put_stake(next, record);
        bool is_branch = *member_text(record, "parent");
        fprintf(next,
                "): roll the %stransaction back. Its client or you must then write all its rows "
                "again:\n",
                is_branch ? "whole " : "");
        put_command(next, "rollback", is_branch ? member_text(record, "parent") : xid, "");
        return;
    }
    fprintf(why, "only node %s has them now", node);
    fprintf(next,
            "%s node %s until the transaction has ended. Its client can commit it or roll it "
            "back as usual. ",
            advice_copies_at_hand(record) ? "keep the disk of" : "start, and keep running,", node);
    if (*member_text(record, "parent") == '\0')
        fprintf(next,
                "Only if that client never comes back, and will not write the rows again:\n"
                "chxa commit %s%s",
                chxa_dashes(xid), xid);
}

/* The owner is down, and a running node has a copy of its rows, if it has any. */
static void advise_copied(FILE *why, FILE *next, const json_t *record, const json_t *sink)
{
    const char *owner = member_text(record, "owner"), *xid = member_text(record, "xid");
    struct saying more = {0};
    FILE *more_why = say(&more);
    bool lacks_quorum =
        chxa_has_cause(record, CAUSE_QUORUM_AWAITED) && !member_true(record, "blocked");
    if (!advice_copies_spare_owner(record) && !lacks_quorum) {
        fputs(advice_obstacle(record), more_why);
        fprintf(next,
                "no row is lost, but node %s may have attached some, so the copy must wait. Start "
                "that node again. If its machine is gone for good, switch it off, and drop its "
                "replica with SYSTEM DROP REPLICA: the commit then finishes by itself. This "
                "command names that statement:\n",
                owner);
        put_command(next, "commit", xid, "");
    } else if (*member_text(record, "parent")) {
        advise_branch(more_why, next, record);
    } else if (advice_is(record, "Prepared") && *advice_obstacle(record) == '\0') {
        fputs("any node can commit it or roll it back; ", next);
        advise_prepared(more_why, next, record, sink);
    } else {
        advise_decided(more_why, next, record);
    }
    char *text = said(&more);
    if (*advice_copies_node(record))
        fprintf(why, "node %s is down, and node %s has a copy of the rows", owner,
                advice_copies_node(record));
    else
        fprintf(why, "node %s is down, but has none of the rows", owner);
    fprintf(why, "%s%s", *text ? "; " : "", text);
    free(text);
}

/* Another node has rows of the transaction, and is down. */
static void advise_lost_member(FILE *why, FILE *next, const json_t *record, const json_t *line)
{
    const char *node = member_text(line, "node"), *xid = member_text(line, "xid");
    bool is_asked = *advice_obstacle(record) != '\0';
    char shards[ADVICE_SHARDS_BYTES];
    if (is_asked)
        fputs(advice_obstacle(record), why);
    else
        fprintf(why, "node %s of shard %s is down", node, advice_shards(shards, line));
    fprintf(next, "%sstart node %s again: %s. It has ", nothing_visible(record), node,
            is_asked ? "the commit then continues by itself" : "a commit needs it");
    put_rows(next, line);
    fputs(" of this transaction on its disk. Only if that disk is lost for good, see:\n", next);
    put_command(next, "show", xid, "");
}

/* The record must have "owner_live" and "passed". sink may be NULL, as it is for a group. */
static void advise(json_t *record, const json_t *sink)
{
    struct saying why_said = {0}, next_said = {0};
    FILE *why = say(&why_said), *next = say(&next_said);
    const json_t *missing = advice_line_missing(record);
    bool is_down = json_is_false(json_object_get(record, "owner_live"));
    if (advice_finished(record))
        advise_finished(why, next, record);
    else if (*member_text(record, "copy_of") && !member_true(record, "blocked"))
        advise_second_copy(why, next, record);
    else if (advice_copies_files_gone(record) && !advice_may_be_committed(record))
        advise_files_gone(why, next, record);
    else if (is_down && advice_in_doubt(record) && !missing &&
             (advice_copies_at_hand(record) || advice_copies_spare_owner(record)))
        advise_copied(why, next, record, sink);
    else if (is_down && !(missing && advice_copies_spare_owner(record)))
        advise_lost_owner(why, next, record);
    else if (missing)
        advise_lost_member(why, next, record, missing);
    else if (*member_text(record, "parent") && !member_true(record, "blocked"))
        advise_branch(why, next, record);
    else if (advice_may_be_committed(record) && !*member_text(record, "parent") &&
             !(advice_is(record, "Prepared") && chxa_has_cause(record, CAUSE_COMMIT_FORGOTTEN)))
        advise_folder_gone(why, next, record);
    else if (member_true(record, "blocked") && !member_true(record, "discarding"))
        advise_blocked(why, next, record);
    else if (advice_is(record, "Prepared") && *advice_obstacle(record) == '\0')
        advise_prepared(why, next, record, sink);
    else if (advice_in_doubt(record))
        advise_decided(why, next, record);
    else
        advise_open(why, next, record);
    char *why_text = said(&why_said), *next_text = said(&next_said);
    json_object_set_new(record, "why", json_string(why_text));
    json_object_set_new(record, "next", json_string(next_text));
    free(why_text);
    free(next_text);
}

void advice_add(json_t *record, const json_t *live, const json_t *sink)
{
    bool is_live = json_object_get(live, member_text(record, "owner")) != NULL;
    json_object_set_new(record, "in_doubt", json_boolean(advice_in_doubt(record)));
    json_object_set_new(record, "owner_live",
                        live && !advice_finished(record) ? json_boolean(is_live) : json_null());
    json_object_set_new(record, "passed",
                        json_boolean(advice_is(record, "Prepared") && is_passed(record, sink)));
    advice_lines_add_live(record, live);
    advice_copies_add_live(record, live);
    advise(record, sink);
}

/* ---- groups ---- */

#define GROUP_MIN 4u /* this many similar transactions of a job form a group */

/* Returns "clicks-job.*" for "clicks-job.17", and other names unchanged. The caller frees it. */
static char *job_of(const json_t *record)
{
    struct saying job = {0};
    const char *sink = member_text(record, "sink"), *dot = strrchr(sink, '.');
    if (dot && dot[1] && dot[1 + strspn(dot + 1, "0123456789")] == '\0')
        fprintf(say(&job), "%.*s.*", (int)(dot - sink), sink);
    else
        fputs(sink, say(&job));
    return said(&job);
}

/* Returns a key shared by records that look the same to a reader. The caller frees it. */
static char *likeness(const json_t *record)
{
    struct saying key = {0};
    char *job = job_of(record);
    if (*job)
        fprintf(say(&key), "%s %s %s %d %s %s %s %d %d %d %s %s", job,
                member_text(advice_line_missing(record), "node"), advice_state(record),
                advice_copies_at_hand(record), member_text(record, "owner"),
                advice_copies_node(record), member_text(record, "picked"),
                member_true(record, "passed"), member_true(record, "blocked"),
                member_true(record, "discarding"), member_text(record, "heuristic"),
                member_text(record, "reason"));
    else
        fputs(member_text(record, "xid"), say(&key));
    free(job);
    return said(&key);
}

static void keep_most(json_t *record, const json_t *other, const char *name)
{
    if (member_number(other, name) > member_number(record, name))
        json_object_set(record, name, json_object_get(other, name));
}

static void add_tables(json_t *tables, const json_t *more)
{
    size_t i, at;
    const json_t *name;
    json_array_foreach (more, i, name) {
        for (at = 0; at < json_array_size(tables); at++)
            if (json_equal(json_array_get(tables, at), name))
                break;
        if (at == json_array_size(tables))
            json_array_append(tables, (json_t *)(uintptr_t)name);
    }
}

/* Returns one record that summarizes the group, with its own advice. */
static json_t *merge(json_t *members)
{
    json_t *first = json_array_get(members, 0), *whole = json_copy(first), *tables = json_array();
    const json_t *record;
    char *job = job_of(first);
    int64_t rows = 0, bytes = 0;
    size_t i;
    json_array_foreach (members, i, record) {
        rows += member_number(record, "rows");
        bytes += member_number(record, "bytes");
        if (!json_object_get(record, "rows"))
            json_object_set_new(whole, "more_rows", json_true());
        keep_most(whole, record, "in_state_ms");
        keep_most(whole, record, "age_ms");
        add_tables(tables, json_object_get(record, "tables"));
    }
    json_object_set_new(whole, "rows", json_integer(rows));
    json_object_set_new(whole, "bytes", json_integer(bytes));
    json_object_set_new(whole, "tables", tables);
    json_object_set_new(whole, "sink", json_string(job));
    json_object_set_new(whole, "members", json_incref(members));
    json_object_set_new(whole, "xid", json_string("XID")); /* placeholder in the commands */
    advise(whole, NULL);
    json_object_set_new(whole, "xid", json_sprintf("%zu of %s", json_array_size(members), job));
    free(job);
    return whole;
}

json_t *advice_group(const json_t *records)
{
    json_t *groups = json_object(), *rows = json_array(); /* groups keep insertion order */
    json_t *record, *group;
    const char *name;
    size_t i;
    json_array_foreach (records, i, record) {
        char *key = likeness(record);
        if (json_object_get(groups, key) == NULL)
            json_object_set_new(groups, key, json_array());
        json_array_append(json_object_get(groups, key), record);
        free(key);
    }
    json_object_foreach (groups, name, group) {
        if (json_array_size(group) >= GROUP_MIN)
            json_array_append_new(rows, merge(group));
        else
            json_array_extend(rows, group);
    }
    json_decref(groups);
    return rows;
}

void advice_say_once(json_t *record, json_t *told)
{
    if (*member_text(record, "next") == '\0' || json_object_get(record, "members"))
        return;
    char *key = likeness(record);
    const char *first = member_text(told, key);
    if (*first)
        json_object_set_new(record, "next", json_sprintf("as for %s above", first));
    else
        json_object_set(told, key, json_object_get(record, "xid"));
    free(key);
}

/* ---- a node ---- */

bool advice_node_idle(const json_t *waiting)
{
    return member_number(waiting, "in_doubt") == member_number(waiting, "spared") &&
           !member_true(waiting, "more_rows");
}

char *advice_node_down(const json_t *waiting)
{
    struct saying next = {0};
    FILE *out = say(&next);
    int64_t n = member_number(waiting, "in_doubt") - member_number(waiting, "spared");
    fputs(advice_node_idle(waiting) ? "nothing in doubt waits for it: start it when you need it"
                                    : "start it again",
          out);
    if (n > 0) {
        fprintf(out, ": %" PRId64 " transaction%s in doubt wait%s for it, for up to %s, with ", n,
                n == 1 ? "" : "s", n == 1 ? "s" : "",
                human_duration(HUMAN_ROOM, member_number(waiting, "longest_ms")));
        put_rows(out, waiting);
        fputs(" on its disk. If that disk is lost for good, chxa list says for each of them what "
              "to do",
              out);
    }
    return said(&next);
}

/* ---- what an operator gave up ---- */

char *advice_given_up(const json_t *records)
{
    struct saying text = {0};
    int64_t rows = 0;
    size_t i, n = 0;
    bool away = false, unsure = false, copied = false;
    json_t *nodes = json_object();
    const json_t *record;
    const char *name;
    json_array_foreach (records, i, record) {
        bool abandoned = *member_text(record, "abandoned_by");
        int64_t lost = member_number(
            record, abandoned && advice_is(record, "Aborted") ? "rows" : "discarded_rows");
        if (lost == 0 || *member_text(record, "converted_to"))
            continue;
        n++;
        rows += lost;
        away = away || abandoned;
        copied = copied || (abandoned && *advice_copies_node(record));
        unsure = unsure || strcmp(member_text(record, "heuristic"), "hazard") == 0;
        json_object_set_new(nodes, member_text(record, "owner"), json_true());
    }
    if (n) {
        FILE *out = say(&text);
        const char *before = away ? "on the disk of node " : "in lost/ on node ";
        fprintf(out, "%s%s row%s in %zu transaction%s will not appear. %s ", unsure ? "up to " : "",
                human_count(HUMAN_ROOM, (uint64_t)rows), rows == 1 ? "" : "s", n, n == 1 ? "" : "s",
                unsure ? "Some or all of them may be in their tables: look there before you load "
                         "or publish them again. What is left of them is"
                : away ? "They are"
                       : "What is left of them is");
        json_t *ignored;
        json_object_foreach (nodes, name, ignored) {
            fprintf(out, "%s%s", before, name);
            before = ", ";
        }
        fprintf(out,
                ". Unless you load them again from their source, they can be published later%s: "
                "chxa fsck names their folders, chxa restore makes them transactions again, and "
                "chxa commit publishes those",
                away ? ", when that node is back" : "");
        if (copied)
            fputs(". If they have a copy, you need not wait for that node: the copy moves to lost/ "
                  "on its own node, and can be restored instead",
                  out);
    }
    json_decref(nodes);
    return n ? said(&text) : NULL;
}

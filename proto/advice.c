/* SPDX-License-Identifier: Apache-2.0
 *
 * Advice for operators. The rules are those of PROTOCOL.md: the writer decides a Prepared
 * transaction; a decided one finishes by itself or is blocked; only an operator can end one whose
 * node is gone, unless its rows have a copy.
 *
 * Advice is in whole sentences. It first says what has happened. If there are choices, they follow with
 * numbers, the safest first, and each says what it costs.
 *
 * A command that loses rows is ready to paste only where the transaction cannot end otherwise, after the
 * words on what is lost, and never with --force: the tool then asks once more.
 *
 * tests/e2e/repair/test_advice*.py and tests/fault/test_back_advice.py follow each piece.
 */
#include "proto/advice.h"

#include "proto/advice_copies.h"
#include "proto/advice_offers.h"
#include "proto/advice_shards.h"
#include "proto/human.h"
#include "proto/member.h"
#include "proto/text.h"

#include <inttypes.h>
#include <stdarg.h>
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

static bool removes_rows(const json_t *record)
{
    return member_true(record, "deletes") || member_true(record, "overwrites");
}

bool advice_only_removes(const json_t *record)
{
    return removes_rows(record) && json_object_get(record, "rows") &&
           member_number(record, "rows") == 0 && member_number(record, "bytes") == 0;
}

/* True for a DELETE or overwrite before its decision, which can be neither converted nor discarded.
 * Converted rows belong to a commit that is decided. */
static bool is_undecided_removal(const json_t *record)
{
    return advice_is(record, "Prepared") && removes_rows(record) &&
           !advice_copy_of(record, CHXA_TAIL_CONVERTED);
}

bool advice_converts(const json_t *record)
{
    /* A transaction is converted only once, and a converted root has asked its branches already. */
    return member_true(record, "blocked") && *member_text(record, "converted_to") == '\0' &&
           !is_undecided_removal(record) && chxa_has_cause(record, CAUSE_TABLE_ALTERED) &&
           strlen(member_text(record, "xid")) + strlen(CHXA_TAIL_CONVERTED) <= CHXA_XID_BYTES_MAX;
}

bool advice_discards(const json_t *record)
{
    return member_true(record, "blocked") && !is_undecided_removal(record);
}

bool advice_is_converting(const json_t *record)
{
    return (advice_is(record, "Prepared") || advice_is(record, "Committing")) &&
           *member_text(record, "progress");
}

const char *advice_state_tail(const json_t *record)
{
    return advice_is_converting(record)     ? ", converting"
           : member_true(record, "blocked") ? ", blocked"
                                            : "";
}

const char *advice_shortfall(const json_t *record)
{
    const char *heuristic = member_text(record, "heuristic");
    return *heuristic == '\0' ? ""
           : strcmp(heuristic, "hazard") == 0
               ? "it is not known which of its rows are in their tables"
           : strcmp(heuristic, "rolled_back") == 0 ? "all its rows were given up"
           : strcmp(heuristic, "mixed") == 0       ? "some of its rows were given up"
                                                   : heuristic;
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

bool advice_repeats_original(const json_t *record)
{
    return advice_is(record, "Committed") && advice_copy_of(record, CHXA_TAIL_CONVERTED) &&
           *member_text(json_object_get(record, "meta"), "converts") &&
           *member_text(record, "ended_by") == '\0' && *member_text(record, "heuristic") == '\0';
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

#define ROWS_BYTES (HUMAN_BYTES + 32u)

/* The two texts about one record, while they are written. */
struct advice {
    const json_t *record;
    const char *xid;  /* what the commands call the transaction */
    const char *sink; /* what the text calls its sink; "": it names none */
    bool has_counts;  /* the text says how many rows are at stake */
    char *why, *next; /* NULL while they are empty */
    unsigned choices; /* so far */
    bool ends_with_command;
};

/* Appends to *text, after the separator unless either is empty. It never fails, because both
 * programs terminate when out of memory. */
__attribute__((format(printf, 3, 0))) static void append(char **text, const char *separator,
                                                         const char *format, va_list arguments)
{
    char *before = *text, *more;
    if (vasprintf(&more, format, arguments) < 0 ||
        asprintf(text, "%s%s%s", before ? before : "", before && *before && *more ? separator : "",
                 more) < 0)
        abort();
    free(before);
    free(more);
}

__attribute__((format(printf, 3, 4))) static void add(char **text, const char *separator,
                                                      const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    append(text, separator, format, arguments);
    va_end(arguments);
}

/* Adds a clause to `why`. */
#define explain(advice, ...) add(&(advice)->why, "; ", __VA_ARGS__)

/* Adds sentences to `next`: to what has happened, or else to the current choice. */
__attribute__((format(printf, 2, 3))) static void say(struct advice *advice, const char *format,
                                                      ...)
{
    va_list arguments;
    va_start(arguments, format);
    append(&advice->next, advice->ends_with_command ? "\n" : " ", format, arguments);
    va_end(arguments);
    advice->ends_with_command = false;
}

/* Begins the next choice. */
static void choice(struct advice *advice)
{
    add(&advice->next, "\n", "%u.", ++advice->choices);
    advice->ends_with_command = false;
}

size_t advice_choice_bytes(const char *line)
{
    return line[0] >= '1' && line[0] <= '9' && line[1] == '.' && line[2] == ' ' ? strlen("1. ") : 0;
}

/* Follows a choice that has no command. If the reader may not take it, this says whom to ask. */
static void say_whom(struct advice *advice, enum advice_right right)
{
    char *whom = advice_whom_to_ask(advice->record, right);
    if (whom)
        say(advice, "For that, ask %s.", whom);
    free(whom);
}

/* Returns whom the reader must ask to run this command of the tool, as advice_whom_to_ask does. */
static char *whom_to_ask_for(const json_t *record, const char *verb)
{
    if (chxa_has_word("show list", verb, strncmp))
        return nullptr;
    return advice_whom_to_ask(record, chxa_has_word("commit rollback", verb, strncmp)
                                          ? ADVICE_TO_END
                                      : strcmp(verb, "fsck") == 0 ? ADVICE_TO_WATCH
                                                                  : ADVICE_TO_OPERATE);
}

/* Adds a line with a command. An id that starts with a dash must come last, behind "--". */
static void command_for(struct advice *advice, const char *verb, const char *xid,
                        const char *option)
{
    const char *dashes = chxa_dashes(xid);
    char *whom = whom_to_ask_for(advice->record, verb);
    if (whom)
        add(&advice->next, "\n", "Ask %s to run: chxa %s", whom, verb);
    else
        add(&advice->next, "\n", "chxa %s", verb);
    free(whom);
    add(&advice->next, " ", "%s", *dashes ? option : xid);
    add(&advice->next, " ", "%s%s", dashes, *dashes ? xid : option);
    advice->ends_with_command = true;
}

static void command(struct advice *advice, const char *verb, const char *option)
{
    command_for(advice, verb, advice->xid, option);
}

static void command_for_parent(struct advice *advice, const char *verb)
{
    command_for(advice, verb, member_text(advice->record, "parent"), "");
}

/* Writes "12 000 rows" into room, with "at least" if "more_rows" is set. Writes a size instead for
 * a table that only feeds its views, because none of its rows count as written. Returns room, or
 * NULL if the rows are not counted. */
static const char *rows_of(char room[ROWS_BYTES], const json_t *counts)
{
    int64_t n = member_number(counts, "rows"), bytes = member_number(counts, "bytes");
    if (n == 0 && bytes > 0)
        snprintf(room, ROWS_BYTES, "%s of its views' rows",
                 human_size(HUMAN_ROOM, (uint64_t)bytes));
    else if (json_is_integer(json_object_get(counts, "rows")))
        snprintf(room, ROWS_BYTES, "%s%s row%s",
                 member_true(counts, "more_rows") ? "at least " : "",
                 human_count(HUMAN_ROOM, (uint64_t)n), n == 1 ? "" : "s");
    else
        return NULL;
    return room;
}

static void say_stake(struct advice *advice)
{
    char room[ROWS_BYTES];
    const char *rows = rows_of(room, advice->record);
    if (!advice->has_counts)
        return;
    say(advice, "It");
    if (advice_only_removes(advice->record))
        say(advice, "only removes rows, and");
    else if (rows)
        say(advice, "holds %s, and", rows);
    say(advice, "has been %s for %s.", advice_state(advice->record),
        human_duration(HUMAN_ROOM, member_number(advice->record, "in_state_ms")));
}

/* Says how to make up for rows that are given up, in a sentence that begins with `when`. Each table
 * has its own parts, so a view's table may have got its rows although the view's source has not. */
static void say_reload(struct advice *advice, const char *when, bool is_unsure)
{
    const json_t *record = advice->record;
    if (removes_rows(record)) {
        const char *removal = member_true(record, "deletes") ? "DELETE" : "overwrite";
        say(advice,
            "%s, run the job again with its %s, which replaces whatever this run has left. But "
            "tables where no %s covers its rows may have them already, and would get them twice. "
            "So "
            "if the job moves rows, first delete from its source those that it has copied.",
            when, removal, removal);
        if (json_array_size(json_object_get(record, "branches")))
            say(advice,
                "The new run waits until each branch of this one has finished or is abandoned.");
        return;
    }
    say(advice, "%s, %s.", when,
        is_unsure ? "look in its tables, because some of the rows may be there, and load only the "
                    "others from their source"
                  : "load the rows that were given up from their source, but no others");
    if (json_array_size(json_object_get(record, "tables")) > 1)
        say(advice, "If the table of a materialized view has its rows already, load with "
                    "--views-skip, or it gets them twice.");
}

/* ---- a prepared transaction that nothing obstructs ---- */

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
static void explain_sink(struct advice *advice, const json_t *sink)
{
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    int64_t newest = member_number(sink, "epoch"), epoch = member_number(advice->record, "epoch");
    if (sink && newest > epoch)
        explain(advice,
                "its client (epoch %" PRId64 ") was replaced by epoch %" PRId64
                ", which did not end this transaction",
                epoch, newest);
    else if (member_true(advice->record, "passed"))
        explain(advice, "its sink has committed a later one since%s%s%s", sink ? " (" : "",
                member_text(checkpoint, "xid"), sink ? ")" : "");
}

/* The last choice. The transaction can end otherwise, so the command is not ready to paste. */
static void offer_rollback(struct advice *advice, const char *only_if)
{
    choice(advice);
    say(advice, "Only if %s, roll it back (see chxa help rollback). A rollback %s the rows.",
        only_if, advice_only_removes(advice->record) ? "keeps" : "drops");
    say_whom(advice, ADVICE_TO_END);
}

static void advise_converted(struct advice *advice, const char *tail)
{
    const char *xid = member_text(advice->record, "xid");
    char *original = NULL;
    add(&original, "", "%.*s", (int)(tail - xid), xid);
    explain(advice, "no client knows it: it has the converted rows of %s", original);
    say(advice, "Do not commit it unless that one asks you to, because its rows could double.");
    say_stake(advice);
    choice(advice);
    say(advice,
        "Leave it to transaction %s, which commits it or converts the rows again. See what that "
        "one waits for:",
        original);
    command_for(advice, "show", original, "");
    offer_rollback(advice, "that transaction has ended, or asks you to");
    free(original);
}

static void advise_restored(struct advice *advice)
{
    explain(advice, "no client knows it: it was restored from rows that had been given up");
    say(advice, "Its rows may have been attached before, or loaded again since.");
    say_stake(advice);
    say(advice, "Look for the rows in its tables before you choose.");
    choice(advice);
    say(advice, "If they are missing, publish them. A commit doubles any that are there:");
    command(advice, "commit", "");
    offer_rollback(advice, "they are all there");
}

static void advise_former_branch(struct advice *advice)
{
    explain(advice,
            "no client knows it: it has one node's rows of a transaction that ended without them");
    say(advice, "The client may have written all rows again.");
    say_stake(advice);
    say(advice, "Look for the rows in its tables before you choose.");
    choice(advice);
    say(advice, "Commit it only if the other shards have their rows, and just these are missing. "
                "A commit doubles any that are there.");
    say_whom(advice, ADVICE_TO_END);
    choice(advice);
    say(advice, "Otherwise roll it back (see chxa help rollback). A rollback drops the rows.");
    say_whom(advice, ADVICE_TO_END);
}

static void advise_xa_branch(struct advice *advice)
{
    say(advice, "It is an XA branch, and waits for its transaction manager.");
    say_stake(advice);
    choice(advice);
    say(advice, "Start the transaction manager, and let it recover. All databases then agree.");
    choice(advice);
    say(advice, "Only if the manager's log is lost, and the other databases have committed, commit "
                "it yourself. This cannot be undone:");
    command(advice, "commit", "");
    offer_rollback(advice, "that log is lost, and the other databases have rolled back");
}

static void advise_named_load(struct advice *advice)
{
    say(advice, "It is a load, and waits for its script.");
    say_stake(advice);
    choice(advice);
    say(advice, "Leave it as it is, because the next run of its script commits it.");
    choice(advice);
    bool only_removes = advice_only_removes(advice->record);
    say(advice, "To %s rows now, commit it yourself. This cannot be undone:",
        only_removes ? "remove the" : "publish its");
    command(advice, "commit", "");
    offer_rollback(advice, only_removes ? "the rows are to stay" : "the rows are not wanted");
    say(advice, "The script can then load again.");
}

static void advise_without_sink(struct advice *advice)
{
    say(advice, "It waits for its client to commit it.");
    say_stake(advice);
    choice(advice);
    say(advice, "If its client is running or will come back, leave it to that client.");
    choice(advice);
    if (advice_only_removes(advice->record)) {
        say(advice, "If its client never comes back, and the rows are still to be removed, commit "
                    "it yourself. This cannot be undone:");
        command(advice, "commit", "");
        offer_rollback(advice, "the rows are to stay, or the job will run again");
        return;
    }
    say(advice, "If it is a load (chxa load), or if its client never comes back and nobody will "
                "write the rows again, publish them yourself. They double if somebody does write "
                "them again:");
    command(advice, "commit", "");
    offer_rollback(advice, "the rows are not wanted, or will be written again");
}

/* Adds a sentence that begins with the words, and ends with the client. */
static void say_client(struct advice *advice, const char *words)
{
    if (*advice->sink)
        say(advice, "%s its client (sink %s).", words, advice->sink);
    else
        say(advice, "%s its client.", words);
}

static void advise_passed(struct advice *advice)
{
    say(advice, "When its client starts again, it may resume after the later transaction and roll "
                "this one back. Then nobody writes these rows.");
    say_stake(advice);
    choice(advice);
    say_client(advice, "Commit it before you start");
    say(advice, "The rows double only if they were written again:");
    command(advice, "commit", "");
    offer_rollback(advice, "the rows were written again, and are in their tables");
}

static void advise_checkpoint(struct advice *advice)
{
    say(advice, "It waits for its client to commit it.");
    say_stake(advice);
    choice(advice);
    say_client(advice, "If the job is not running, start");
    say(advice, "Start it from its last checkpoint. It then commits or rolls back as that says, so "
                "no row is lost or doubled.");
    choice(advice);
    say(advice, "Only if that client never comes back, find out where the next reader of its "
                "source will resume. If it resumes after these rows, commit them. Otherwise a "
                "commit doubles them:");
    command(advice, "commit", "");
    offer_rollback(advice, "the next reader resumes before these rows, and so writes them again");
}

static void advise_prepared(struct advice *advice, const json_t *sink)
{
    const json_t *record = advice->record;
    const char *name = member_text(record, "sink"),
               *converted = advice_copy_of(record, CHXA_TAIL_CONVERTED);
    if (member_true(record, "owner_silent") && member_true(record, "owner_live"))
        say(advice, "Its node does not answer, so a commit may be waiting there already.");
    if (converted) {
        advise_converted(advice, converted);
    } else if (advice_copy_of(record, CHXA_TAIL_RESTORED)) {
        advise_restored(advice);
    } else if (advice_was_branch(record)) {
        advise_former_branch(advice);
    } else if (is_xa_branch(member_text(record, "xid"))) {
        advise_xa_branch(advice);
    } else if (advice_load_of(name)) {
        advise_named_load(advice);
    } else if (*name == '\0') {
        advise_without_sink(advice);
    } else {
        explain_sink(advice, sink);
        if (member_true(record, "passed"))
            advise_passed(advice);
        else
            advise_checkpoint(advice);
    }
}

/* ---- any other transaction ---- */

/* The end of a sentence, or "". A hazard may mean that the store has forgotten a commit. */
static const char *nothing_visible(const json_t *record)
{
    return advice_is(record, "Prepared") && !chxa_has_cause(record, CAUSES_HAZARD)
               ? ", and nothing of it is visible yet"
               : "";
}

bool advice_may_be_committed(const json_t *record)
{
    return (advice_is(record, "Initialized") || advice_is(record, "Prepared")) &&
           chxa_has_cause(record, CAUSES_MAY_BE_COMMITTED);
}

static void explain_reason(struct advice *advice)
{
    explain(advice, "%s", member_text(advice->record, "reason"));
}

static void explain_obstacle(struct advice *advice)
{
    explain(advice, "%s", advice_obstacle(advice->record));
}

/* Undecided, but it may have been committed. */
static void advise_folder_gone(struct advice *advice)
{
    const json_t *record = advice->record;
    explain_reason(advice);
    say(advice, "It may have been committed, although the store does not say so.");
    choice(advice);
    say(advice, "If %s, bring that back. This loses no rows.",
        chxa_has_cause(record, CAUSE_BRANCH_UNSURE) ? "a branch is in lost/, or its disk is missing"
                                                    : "its disk is missing");
    choice(advice);
    say(advice, "Otherwise look for its rows in its tables.");
    if (advice_is(record, "Prepared")) {
        say(advice,
            "If any of them are there, record that it was committed. This gives up any "
            "rows that cannot be attached%s",
            member_true(record, "blocked") ? ":" : ".");
        if (!member_true(record, "blocked")) {
            say(advice, "The first command reports a blocked commit, and the second ends it:");
            command(advice, "commit", "");
        }
        command(advice, "resolve", "--discard --reason TEXT");
        choice(advice);
        say(advice, "If none are there, roll it back, and have them written again:");
    } else {
        say(advice, "If they are there, keep its client from writing them again, or they double. "
                    "In either case, roll it back. That publishes no further rows:");
    }
    command(advice, "rollback", "--reason TEXT");
}

static void advise_superseded(struct advice *advice)
{
    explain_reason(advice);
    say(advice, "The commit is blocked, because it could undo a later one.");
    choice(advice);
    say(advice, "If a later run of its job has succeeded, roll this one back. That drops its rows, "
                "and keeps those of the later run:");
    command(advice, "rollback", "");
    choice(advice);
    if (chxa_has_cause(advice->record, CAUSE_OVERTAKEN)) {
        say(advice, "Otherwise roll it back, and run its job again. An operator can also commit an "
                    "overwrite or a chxa_delete, but no DELETE or TRUNCATE. Where the two overlap, "
                    "that removes the later commit's rows:");
        command(advice, "resolve", "--replace-later --reason TEXT");
        return;
    }
    say(advice,
        "Otherwise commit it. Where the two overlap, that removes the later commit's rows:");
    command(advice, "commit", "");
}

#define CONVERSION_COSTS "Dropped columns are left out. If a value does not fit, nothing is done:"

/* The choices that keep the rows of a commit for which advice_converts holds. */
static void offer_conversion(struct advice *advice)
{
    bool is_renamed = chxa_has_cause(advice->record, CAUSE_COLUMN_RENAMED);
    choice(advice);
    if (is_renamed)
        say(advice, "Pause the table's writers, and give each renamed column its old name, unless "
                    "it has that again.");
    if (chxa_has_cause(advice->record, CAUSE_TABLE_RECREATED)) {
        say(advice,
            "To put them into the table that has the name now, convert the rows. They get no "
            "values that a migration has computed while it copied the table. " CONVERSION_COSTS);
    } else if (is_renamed) {
        say(advice, "Then convert the rows, if the commit is still blocked. " CONVERSION_COSTS);
    } else {
        say(advice, "Undo the ALTER, or do what the reason says. The commit then continues by "
                    "itself. To try at once:");
        command(advice, "commit", "");
        say(advice, "When the commit has ended, you can repeat the ALTER.");
        choice(advice);
        say(advice, "If the table is to stay as it is now, convert the rows to its new "
                    "structure. " CONVERSION_COSTS);
    }
    command(advice, "resolve", "--convert");
    if (is_renamed) {
        say(advice, "When the commit has ended, repeat the RENAME COLUMN.");
    } else if (chxa_has_cause(advice->record, CAUSE_TABLE_RECREATED)) {
        choice(advice);
        say(advice, "Only if you go back to the old table for good, give that table its name "
                    "again. The rows then go into the old table, and the new one never gets them:");
        command(advice, "commit", "");
    }
}

static void advise_converting(struct advice *advice)
{
    explain(advice, "%s", member_text(advice->record, "progress"));
    say(advice, "Nothing needs to be done while the conversion runs. If it fails, the commit is "
                "blocked. Look again later:");
    command(advice, "show", "");
}

/* A commit was requested, but is blocked. */
static void advise_blocked(struct advice *advice)
{
    const json_t *record = advice->record;
    bool is_unsure = chxa_has_cause(record, CAUSES_HAZARD);
    explain_reason(advice);
    say(advice, "The commit is blocked%s.", nothing_visible(record));
    say_stake(advice);
    bool can_run_again = is_undecided_removal(record);
    if (can_run_again && !is_unsure && chxa_has_cause(record, CAUSE_TABLE_ALTERED)) {
        say(advice, "It deletes or overwrites rows, so it cannot be converted. Roll it back, and "
                    "then run the job again. The old rows stay until then:");
        command(advice, "rollback", "");
        say(advice, "If the new run is refused for its id, free that with chxa forget.");
        return;
    }
    if (!is_unsure && chxa_has_cause(record, CAUSE_ROWS_CHANGED)) {
        say(advice, "Others have changed the rows that it would remove. Roll it back, and then run "
                    "the job again:");
        command(advice, "rollback", "");
        return;
    }
    if (advice_converts(record)) {
        offer_conversion(advice);
    } else {
        choice(advice);
        say(advice, "%s. The commit then continues by itself. To try at once:",
            can_run_again ? "Fix what the reason says, unless it says to roll back"
                          : "Fix what the reason says");
        command(advice, "commit", "");
    }
    choice(advice);
    say(advice, "Only if %sthe cause cannot be fixed,", can_run_again ? "it says so, or " : "");
    if (can_run_again) {
        say(advice, "roll it back. That drops all its rows, so you must run the job again:");
        command(advice, "rollback", is_unsure ? "--reason TEXT" : "");
        return;
    }
    if (advice_is(record, "Prepared") && !is_unsure && *member_text(record, "parent") == '\0') {
        say(advice, "roll it back and drop all its rows. Its client's commit then fails, and that "
                    "client or you must write them again:");
        command(advice, "rollback", "");
        choice(advice);
        say(advice, "As a last resort,");
    }
    say(advice, "commit the rows that can be attached, and give up the rest. The transaction is "
                "then incomplete:");
    command(advice, "resolve", "--discard --reason TEXT");
    say_reload(advice, "After that", is_unsure);
}

/* Decided, or about to be (Prepared, with a reason). The owner is working on it, or the reason says
 * what it is waiting for. */
static void advise_decided(struct advice *advice)
{
    const json_t *record = advice->record;
    explain_reason(advice);
    if (advice_is(record, "Aborting")) {
        say(advice,
            "The rollback finishes by itself, as soon as its node can remove the staged rows.");
        return;
    }
    if (member_true(record, "discarding"))
        say(advice,
            "An operator gave up the rows that cannot be attached, and the commit finishes "
            "by itself, unless the reason asks for more. But an error of the disk gives up no "
            "rows, so if the reason names one, fix it.");
    else
        say(advice, *advice_obstacle(record) ? "It continues by itself when the reason is gone."
                                             : "It finishes by itself.");
    /* What waits may be a rollback or a new copy, and then a commit would be the first request. */
    if (!advice_is(record, "Committing")) {
        say(advice, "Look again later:");
        command(advice, "show", "");
        return;
    }
    bool awaits_mutation = chxa_has_cause(record, CAUSE_MUTATION_AWAITED),
         awaits_quorum = chxa_has_cause(record, CAUSE_QUORUM_AWAITED);
    if (awaits_mutation)
        say(advice, "Until then, readers may see old rows beside the new ones. A mutation waits "
                    "for merges and for earlier mutations, and does not run after SYSTEM STOP "
                    "MERGES. If it fails, system.mutations says why.");
    if (awaits_quorum)
        say(advice, "On the other replicas, system.replication_queue says why they lack the rows.");
    if (awaits_mutation || awaits_quorum) {
        choice(advice);
        say(advice, "Let the commit finish. This loses no rows.");
    }
    say(advice, "To wait for that:");
    command(advice, "commit", "");
    if (awaits_quorum) {
        choice(advice);
        say(advice, "If a replica never returns, end the commit without it. The rows are then on "
                    "fewer replicas than its client asked for:");
        command(advice, "resolve", "--waive-quorum --reason TEXT");
    }
    if (awaits_mutation) {
        choice(advice);
        say(advice, "Only if the mutation can never finish, end it with KILL MUTATION. Old rows "
                    "may then stay beside the new ones, so you must run the job again.");
    }
}

/* The owner is down. It has the rows, so no other node can commit the transaction. */
static void advise_lost_owner(struct advice *advice)
{
    const json_t *record = advice->record;
    const char *owner = member_text(record, "owner"), *reason = member_text(record, "reason"),
               *keeper = advice_copies_node(record);
    explain(advice, "node %s is down%s%s", owner, *reason ? "; before that: " : "", reason);
    if (advice_is(record, "Aborting")) {
        say(advice, "Nothing needs to be done. It is rolled back, and the node removes the staged "
                    "rows when it starts again.");
        return;
    }
    if (!advice_in_doubt(record) && !advice_may_be_committed(record)) {
        say(advice, "Nothing needs to be done. Its client continues when the node is back, or "
                    "writes the rows again.");
        return;
    }
    if (advice_copies_files_gone(json_object_get(record, "copy"))) {
        explain(advice, "node %s has lost its copy", keeper);
    } else if (*keeper) {
        explain(advice, "node %s, which has its copy, is down too", keeper);
        say_stake(advice);
        say(advice, "Start node %s or node %s again. Each of them has the rows on its disk.", owner,
            keeper);
        say_whom(advice, ADVICE_TO_OPERATE);
        return;
    }
    bool is_decided = advice_is(record, "Committing");
    say(advice, "Its rows were staged on the disk of node %s, so only that node can %s.", owner,
        is_decided ? "finish the commit" : "commit the transaction");
    say_stake(advice);
    choice(advice);
    say(advice, "Start node %s again, with its ClickHouse. This loses no rows%s.", owner,
        is_decided ? ", and the commit then continues by itself" : "");
    say_whom(advice, ADVICE_TO_OPERATE);
    choice(advice);
    say(advice, "Only if that disk is lost for good, abandon the transaction (see chxa help "
                "abandon). This gives up the rows on that disk.");
    say_whom(advice, ADVICE_TO_OPERATE);
    if (*member_text(record, "parent")) {
        say(advice, "After that, see what the whole transaction needs:");
        command_for_parent(advice, "show");
    } else if (is_decided || chxa_has_cause(record, CAUSES_HAZARD)) {
        say_reload(advice, "After that", true);
    } else {
        say(advice, "After that, its client or you must write all its rows again.");
    }
}

/* An operator has given up rows, or may have. */
static void advise_given_up(struct advice *advice)
{
    const json_t *record = advice->record;
    const char *heuristic = member_text(record, "heuristic");
    bool is_unknown = strcmp(heuristic, "hazard") == 0;
    explain(advice, "heuristic end (%s): %s. %s", heuristic,
            is_unknown ? "rows may be missing" : "an operator gave rows up",
            member_text(record, "reason"));
    say(advice, "Some or all of its rows %s.", is_unknown ? "may be missing" : "were given up");
    say_reload(advice, "Unless they were restored or loaded since", is_unknown);
    say(advice, "This command marks the parts that were given up%s:",
        json_array_size(json_object_get(record, "branches"))
            ? ". Run it also for each branch that the reason names"
            : "");
    command(advice, "show", "--parts");
}

static void advise_finished(struct advice *advice)
{
    const json_t *record = advice->record, *copy = json_object_get(record, "copy");
    if (*member_text(record, "heuristic") == '\0') {
        if (member_true(copy, "unproven")) {
            say(advice, "There is no proof that its rows have reached their tables, so look for "
                        "them there. If they are missing, see what is left of them:");
            command_for(advice, "show", member_text(copy, "id"), "");
            command_for(advice, "fsck", "", "");
        }
    } else if (advice_is(record, "Aborted")) {
        say(advice, "It was rolled back, but its rows may be in their tables. Look there before "
                    "anybody writes them again, or they may double.");
    } else if (chxa_has_cause(record, CAUSE_COLUMN_RENAMED)) {
        say(advice, "Some of its rows are in the table with the default in the renamed column. "
                    "Unless that was mended since, delete those rows, give the column its old name "
                    "again, and then restore the rows that this command lists:");
        command_for(advice, "fsck", "", "");
    } else if (chxa_has_cause(record, CAUSE_ALTER_MISSED)) {
        say(advice, "Some of its rows are in the table as they were before the ALTER. Unless that "
                    "was mended since, drop their parts, and then restore the rows that this "
                    "command lists:");
        command_for(advice, "fsck", "", "");
    } else if (chxa_has_cause(record, CAUSE_MUTATION_GONE)) {
        say(advice, "Its tables may have old rows beside the new ones.");
        say_reload(advice, "Unless that was mended since", true);
    } else {
        advise_given_up(advice);
        return;
    }
    explain_reason(advice);
}

/* The writer is still active, or a timeout will end it. A reason means that it cannot continue. */
static void advise_open(struct advice *advice)
{
    explain_reason(advice);
    if (*advice_obstacle(advice->record))
        say(advice, "It cannot continue, so its client rolls it back and writes the rows again. If "
                    "the client is gone, a time-out rolls it back, unless a restored store has "
                    "forgotten that it was prepared.");
}

/* Only its root decides a branch. */
static void advise_branch(struct advice *advice)
{
    explain_obstacle(advice);
    say(advice, "It is one node's part of a larger transaction, its root, and is committed or "
                "rolled back with that one.");
    if (advice_is(advice->record, "Prepared") &&
        chxa_has_cause(advice->record, CAUSE_BEFORE_ROOT)) {
        say(advice, "Restore the root too: chxa fsck lists its folder. If no node has that folder, "
                    "see lost-store.md, \"Transactions over several shards\".");
        say_whom(advice, ADVICE_TO_OPERATE);
    }
    say(advice, "See what the root needs:");
    command_for_parent(advice, "show");
}

/* The record is the second copy of another one's rows. */
static void advise_second_copy(struct advice *advice)
{
    const char *owner = member_text(advice->record, "owner");
    bool is_down = json_is_false(json_object_get(advice->record, "owner_live"));
    if (is_down)
        explain(advice, "node %s is down", owner);
    else
        explain_obstacle(advice);
    say(advice, "It is the second copy of a transaction's rows, and");
    if (is_down)
        say(advice, "only its node can see whether it is still needed.");
    else if (is_stuck(advice->record))
        say(advice,
            "may be all that is left of them. Do what the reason says, on the machine of node %s.",
            owner);
    else
        say(advice, "ends by itself when two replicas have them, or after a rollback.");
    say(advice, "This command shows that transaction:");
    command_for_parent(advice, "show");
    if (!is_down)
        return;
    choice(advice);
    say(advice, "Start node %s again. This loses no rows.", owner);
    say_whom(advice, ADVICE_TO_OPERATE);
    choice(advice);
    say(advice, "Only if that node is gone for good, retire it. This gives up its copies:");
    command_for(advice, "retire --node", "", owner);
}

/* A Prepared holder whose own node has lost its files. */
static void advise_files_gone(struct advice *advice)
{
    const json_t *record = advice->record;
    const char *node = advice_copies_node(record), *owner = member_text(record, "owner");
    bool is_branch = *member_text(record, "parent");
    if (*node == '\0' || advice_copies_files_gone(json_object_get(record, "copy"))) {
        explain(advice, "node %s has lost the rows (%s), and no other node has a copy", owner,
                advice_obstacle(record));
        say(advice, "It cannot be committed without its files.");
        say_stake(advice);
        choice(advice);
        say(advice, "If a disk is only missing, bring it back. This loses no rows.");
        choice(advice);
        say(advice,
            "Otherwise the rows are lost, so roll the %stransaction back. Its client or you must "
            "then write all its rows again:",
            is_branch ? "whole " : "");
        command_for(advice, "rollback", is_branch ? member_text(record, "parent") : advice->xid,
                    "");
        return;
    }
    explain(advice, "node %s has lost the rows (%s), and only node %s has them now", owner,
            advice_obstacle(record), node);
    say(advice, "Its copy is all that is left, so");
    if (advice_copies_at_hand(record))
        say(advice, "keep the disk of node %s until the transaction has ended.", node);
    else
        say(advice, "start node %s, and keep it running until the transaction has ended.", node);
    if (!is_branch)
        choice(advice);
    say(advice, "Leave it to its client, which can commit it or roll it back as usual.");
    if (is_branch)
        return;
    choice(advice);
    say(advice, "Only if that client never comes back, and will not write the rows again, commit "
                "it yourself. The rows double if somebody does write them again:");
    command(advice, "commit", "");
}

/* The owner is down, and a running node has a copy of its rows, if it has any. */
static void advise_copied(struct advice *advice, const json_t *sink)
{
    const json_t *record = advice->record;
    const char *owner = member_text(record, "owner");
    if (*advice_copies_node(record))
        explain(advice, "node %s is down, and node %s has a copy of the rows", owner,
                advice_copies_node(record));
    else
        explain(advice, "node %s is down, but has none of the rows", owner);
    bool lacks_quorum =
        chxa_has_cause(record, CAUSE_QUORUM_AWAITED) && !member_true(record, "blocked");
    if (!advice_copies_spare_owner(record) && !lacks_quorum) {
        explain_obstacle(advice);
        say(advice, "No row is lost, but node %s may have attached some, so the copy must wait.",
            owner);
        choice(advice);
        say(advice, "Start node %s again. The commit then continues by itself.", owner);
        say_whom(advice, ADVICE_TO_OPERATE);
        choice(advice);
        say(advice,
            "Only if its machine is gone for good, switch it off, and drop its replica with "
            "SYSTEM DROP REPLICA. That cannot be undone, and the commit then finishes by "
            "itself. This command names that statement:");
        command(advice, "commit", "");
    } else if (*member_text(record, "parent")) {
        advise_branch(advice);
    } else if (advice_is(record, "Prepared") && *advice_obstacle(record) == '\0') {
        say(advice, "Its owner is not needed, because any node can commit it or roll it back.");
        advise_prepared(advice, sink);
    } else {
        advise_decided(advice);
    }
}

/* Another node has rows of the transaction, and is down. */
static void advise_lost_member(struct advice *advice, const json_t *line)
{
    const char *node = member_text(line, "node");
    bool is_asked = *advice_obstacle(advice->record) != '\0';
    char shards[ADVICE_SHARDS_BYTES], room[ROWS_BYTES];
    const char *rows = advice->has_counts ? rows_of(room, line) : NULL;
    if (is_asked)
        explain_obstacle(advice);
    else
        explain(advice, "node %s of shard %s is down", node, advice_shards(shards, line));
    say(advice, "It needs node %s to commit%s. That node has %s of this transaction on its disk.",
        node, nothing_visible(advice->record), rows ? rows : "rows");
    choice(advice);
    say(advice, "Start node %s again. This loses no rows%s.", node,
        is_asked ? ", and the commit then continues by itself" : "");
    say_whom(advice, ADVICE_TO_OPERATE);
    choice(advice);
    say(advice, "Only if that disk is lost for good, see how to give up the rows on it:");
    command_for(advice, "show", member_text(line, "xid"), "");
}

/* Sets the record's "why" and "next". It must have "owner_live" and "passed". sink may be NULL. */
static void advise(struct advice *advice, json_t *record, const json_t *sink)
{
    const json_t *missing = advice_line_missing(record);
    bool is_down = json_is_false(json_object_get(record, "owner_live")),
         is_blocked = member_true(record, "blocked") && !member_true(record, "discarding");
    advice->record = record;
    if (advice_finished(record))
        advise_finished(advice);
    else if (advice_is_converting(record))
        advise_converting(advice);
    else if (*member_text(record, "copy_of") && !member_true(record, "blocked"))
        advise_second_copy(advice);
    else if (advice_copies_files_gone(record) && !advice_may_be_committed(record))
        advise_files_gone(advice);
    else if (is_down && advice_in_doubt(record) && !missing &&
             (advice_copies_at_hand(record) || advice_copies_spare_owner(record)))
        advise_copied(advice, sink);
    else if (is_down && !(missing && advice_copies_spare_owner(record)))
        advise_lost_owner(advice);
    else if (missing)
        advise_lost_member(advice, missing);
    else if (*member_text(record, "parent") && !member_true(record, "blocked"))
        advise_branch(advice);
    else if (advice_may_be_committed(record) && !*member_text(record, "parent") &&
             !(advice_is(record, "Prepared") && chxa_has_cause(record, CAUSE_COMMIT_FORGOTTEN)))
        advise_folder_gone(advice);
    else if (is_blocked && chxa_has_cause(record, CAUSE_SUPERSEDED) &&
             !chxa_has_cause(record, CAUSES_HAZARD))
        advise_superseded(advice);
    else if (is_blocked)
        advise_blocked(advice);
    else if (advice_is(record, "Prepared") && *advice_obstacle(record) == '\0')
        advise_prepared(advice, sink);
    else if (advice_in_doubt(record))
        advise_decided(advice);
    else
        advise_open(advice);
    if (member_true(record, "tables_unknown"))
        explain(advice, "it may write to the table, because not all of its tables are known yet");
    json_object_set_new(record, "why", json_string(advice->why ? advice->why : ""));
    json_object_set_new(record, "next", json_string(advice->next ? advice->next : ""));
    free(advice->why);
    free(advice->next);
}

#define REMOVALS_SHOWN 20u

/* Adds what one write removes to the keys of an object. */
static void add_removals(json_t *phrases, const json_t *write)
{
    const char *lost = member_text(write, "overwrite");
    char *table = NULL, *phrase = NULL;
    add(&table, "", "%s.%s", member_text(write, "database"), member_text(write, "table"));
    if (strcmp(lost, "all") == 0)
        add(&phrase, "", "all rows of %s", table);
    else if (strcmp(lost, "written") == 0)
        add(&phrase, "", "all rows of %s in the partitions that it writes to", table);
    else if (*lost)
        add(&phrase, "", "all rows of %s in partition%s %s", table, strchr(lost, ',') ? "s" : "",
            lost);
    if (*member_text(write, "condition"))
        add(&phrase, "; ", "the rows of %s where %s", table, member_text(write, "condition"));
    else if (member_true(write, "deletes"))
        add(&phrase, "; ", "the rows of %s that its DELETE matches", table);
    if (phrase)
        json_object_set_new(phrases, phrase, json_true());
    free(phrase);
    free(table);
}

char *advice_removal(const json_t *record)
{
    if (!removes_rows(record) || advice_is(record, "Aborting") || advice_is(record, "Aborted"))
        return NULL;
    json_t *phrases = json_object(), *each;
    const char *phrase;
    char *text = NULL;
    size_t i;
    json_array_foreach (json_object_get(record, "writes"), i, each)
        add_removals(phrases, each);
    size_t n = 0;
    json_object_foreach (phrases, phrase, each)
        if (n++ < REMOVALS_SHOWN)
            add(&text, "; ", "%s", phrase);
    if (n > REMOVALS_SHOWN)
        add(&text, "; ", "and %zu more: see chxa show --json", n - REMOVALS_SHOWN);
    json_decref(phrases);
    if (text)
        return text;
    const json_t *tables = json_object_get(record, "tables");
    add(&text, "", "%s in %s (%s)",
        !member_true(record, "deletes")     ? "some or all partitions"
        : member_true(record, "overwrites") ? "partitions, and the rows of a DELETE,"
                                            : "the rows of a DELETE",
        json_array_size(tables) == 1 ? member_at(tables, 0) : "one or more of its tables",
        advice_finished(record) ? "its record no longer says which" : "chxa show says which");
    return text;
}

const char *advice_removal_verb(const json_t *record)
{
    return !advice_finished(record)            ? "removes"
           : *member_text(record, "heuristic") ? "was to remove"
                                               : "removed";
}

void advice_add(json_t *record, const json_t *live, const json_t *sink)
{
    char *removal = advice_removal(record);
    if (removal)
        json_object_set_new(record, "removes", json_string(removal));
    free(removal);
    bool is_live = json_object_get(live, member_text(record, "owner")) != NULL;
    json_object_set_new(record, "in_doubt", json_boolean(advice_in_doubt(record)));
    json_object_set_new(record, "owner_live",
                        live && !advice_finished(record) ? json_boolean(is_live) : json_null());
    json_object_set_new(record, "passed",
                        json_boolean(advice_is(record, "Prepared") && is_passed(record, sink)));
    advice_lines_add_live(record, live);
    advice_copies_add_live(record, live);
    advise(&(struct advice){.xid = member_text(record, "xid"),
                            .sink = member_text(record, "sink"),
                            .has_counts = true},
           record, sink);
}

void advice_generalize(json_t *record, const char *xid, const char *sink)
{
    advise(&(struct advice){.xid = xid, .sink = sink}, record, NULL);
}

/* ---- a node ---- */

bool advice_node_idle(const json_t *waiting)
{
    return member_number(waiting, "in_doubt") == member_number(waiting, "spared") &&
           !member_true(waiting, "more_rows") && !member_true(waiting, "only_own");
}

char *advice_node_why(const json_t *node, const char *told)
{
    int64_t read_only = member_number(node, "read_only_tables");
    char *why = NULL;
    if (told)
        add(&why, "", "%s", told);
    else if (json_is_false(json_object_get(node, "live")))
        add(&why, "",
            "chxad does not run there, or has no connection to its store or its ClickHouse");
    else if (read_only)
        add(&why, "",
            "%s replicated table%s read-only there: see system.replicas. Other tables take writes",
            human_count(HUMAN_ROOM, (uint64_t)read_only), read_only == 1 ? " is" : "s are");
    return why;
}

char *advice_node_down(const json_t *waiting, bool answers)
{
    struct advice advice = {0};
    const char *cure = answers ? "Fix what the reason says. The node then comes back by itself."
                               : "Start it again.";
    int64_t n = member_number(waiting, "in_doubt") - member_number(waiting, "spared");
    if (advice_node_idle(waiting))
        say(&advice, "Nothing in doubt waits for it, but writes that need its server fail.");
    if (member_true(waiting, "only_own")) {
        if (n > 0)
            say(&advice, "%" PRId64 " of your transactions in doubt wait%s for it.", n,
                n == 1 ? "s" : "");
        say(&advice, "Transactions of other users may wait for it, so keep its disk. Ask an "
                     "operator to bring it back.");
        return advice.next;
    }
    if (n <= 0) {
        say(&advice, "%s", cure);
        return advice.next;
    }
    char room[ROWS_BYTES];
    const char *rows = rows_of(room, waiting);
    say(&advice, "%" PRId64 " transaction%s in doubt wait%s for it, with %s on its disk.", n,
        n == 1 ? "" : "s", n == 1 ? "s" : "", rows ? rows : "rows");
    say(&advice, "%s has been in its state for %s.", n == 1 ? "That one" : "The oldest",
        human_duration(HUMAN_ROOM, member_number(waiting, "longest_ms")));
    choice(&advice);
    say(&advice, "%s This loses no rows.", cure);
    choice(&advice);
    say(&advice, "Only if that disk is lost for good, see what to do for each transaction, and "
                 "what that costs:");
    command_for(&advice, "list", "", "");
    return advice.next;
}

/* ---- what an operator gave up ---- */

char *advice_given_up(const json_t *records)
{
    int64_t rows = 0;
    size_t i, n = 0;
    bool away = false, unsure = false, copied = false;
    json_t *nodes = json_object(), *ignored;
    const json_t *record;
    const char *name;
    char *names = NULL;
    json_array_foreach (records, i, record) {
        bool abandoned = *member_text(record, "abandoned_by");
        int64_t lost = member_number(
            record, abandoned && advice_is(record, "Aborted") ? "rows" : "discarded_rows");
        bool was_spare = *member_text(record, "copy_of") && advice_is(record, "Aborted");
        if (lost == 0 || was_spare || *member_text(record, "converted_to"))
            continue;
        n++;
        rows += lost;
        away = away || abandoned;
        copied = copied || (abandoned && *advice_copies_node(record));
        unsure = unsure || strcmp(member_text(record, "heuristic"), "hazard") == 0;
        json_object_set_new(nodes, member_text(record, "owner"), json_true());
    }
    json_object_foreach (nodes, name, ignored)
        add(&names, ", ", "%s", name);
    json_decref(nodes);
    if (n == 0)
        return NULL;

    struct advice advice = {0};
    say(&advice, "%s%s row%s in %zu transaction%s will not appear.", unsure ? "Up to " : "",
        human_count(HUMAN_ROOM, (uint64_t)rows), rows == 1 ? "" : "s", n, n == 1 ? "" : "s");
    if (unsure)
        say(&advice, "Some or all of them may be in their tables, so look there before you load or "
                     "publish them again.");
    say(&advice, "%s %s node %s.", away && !unsure ? "They are" : "What is left of them is",
        away ? "on the disk of" : "in lost/ on", names);
    free(names);
    say(&advice, "If you need them, choose only one way, or they double.");
    choice(&advice);
    say(&advice,
        "Publish them later%s: chxa fsck names their folders, chxa restore makes them transactions "
        "again, and chxa commit publishes those.",
        away ? ", when that node is back" : "");
    if (copied)
        say(&advice, "If they have a copy, you need not wait for that node, because the copy moves "
                     "to lost/ on its own node, and can be restored instead.");
    choice(&advice);
    say(&advice, "Load them again from their source.");
    return advice.next;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the causes in the sentences of a record whose format has no field for them. No other code
 * reads chxa's own sentences.
 *
 * A sentence counts only where a node would have put it: at the start of the text, or of one of the
 * clauses that "; " joins. The names of the record's tables are passed over whole, and so is a reason
 * that a person gave. Columns are not known: one whose name has "; " and then a sentence about a
 * blocked commit adds that cause, which only makes the advice more careful.
 */
#include "record/causes_upgrade.h"

#include "proto/causes.h"
#include "proto/member.h"
#include "proto/text.h"

#include <string.h>

/* In a pattern, # is a number or a list of numbers, @ the id of a node or a transaction, % a table,
 * a star any text, and $ the end of the text. Each list ends with a row without a pattern. */
struct sentence {
    const char *pattern;
    enum causes causes;
};

/* These begin the reason of an undecided transaction. */
static const struct sentence of_undecided[] = {
    {"hazard: the store has forgotten that its commit was decided, and some of its rows",
     CAUSE_COMMIT_FORGOTTEN},
    {"hazard: its folder and journal are gone. If the store was restored", CAUSE_FOLDER_GONE},
    {"hazard: a branch may have been committed, for its folder or its record", CAUSE_BRANCH_UNSURE},
    {"its node has started with an empty disk since$", CAUSE_DISK_LOST},
    {"its staged files are gone or damaged$", CAUSE_FILES_GONE},
    {0}};

/* These begin the reason of a rollback. What follows may quote rejected rows. */
static const struct sentence of_rollback[] = {
    {"transaction time-out", CAUSE_TIMED_OUT},
    {"idle time-out", CAUSE_TIMED_OUT},
    {"its client has stopped waiting, and a later commit ", CAUSE_SUPERSEDED},
    {"it had no write yet: ", CAUSE_LEFT_EMPTY},
    {"node @ is gone, with rows that were not prepared: write them again", CAUSE_LEFT_WITH_ROWS},
    {"the table * at node @, and another node can write to it. The rows were not prepared: write",
     CAUSE_LEFT_WITH_ROWS},
    {"hazard: it may have been committed before the store went back", CAUSE_ATTACH_UNKNOWN},
    {0}};

/* These begin a clause about a commit. */
static const struct sentence of_commit[] = {
    {"% was altered after rows were staged: ", CAUSE_TABLE_ALTERED},
    {"waiting for a quorum of %: ", CAUSE_QUORUM_AWAITED},
    {"its client has stopped waiting, and a later commit ", CAUSE_SUPERSEDED},
    {"hazard: # staged parts of ", CAUSE_PARTS_GONE},
    {"the staged rows of % are gone: its node has started with an empty disk", CAUSE_DISK_LOST},
    {"hazard: # parts for ", CAUSE_PARTS_GONE},
    {"hazard: the transaction's folder has # staged parts that its", CAUSE_PARTS_UNEXPLAINED},
    {"hazard: the transaction's journal under /", CAUSE_ATTACH_UNKNOWN},
    {"hazard: it is no longer known whether ", CAUSE_ATTACH_UNKNOWN},
    {"hazard: whether # parts of ", CAUSE_ATTACH_UNKNOWN},
    {"hazard: the store has lost its branch ", CAUSE_ATTACH_UNKNOWN},
    {"hazard: the files of this copy are gone. Start node ", CAUSE_ATTACH_UNKNOWN},
    {"hazard: this replica of % lacks the part ", CAUSE_ATTACH_UNKNOWN},
    {"hazard: @ is gone. Start node ", CAUSE_ATTACH_UNKNOWN},
    {0}};

/* These begin a clause in the outcome of a commit that ended as `hazard`. */
static const struct sentence of_hazard[] = {
    {"hazard: * was created again after its parts were attached, and may lack their rows",
     CAUSE_TABLE_RECREATED},
    {"hazard: * may have been restored, or lost parts, after these parts were attached, and may",
     CAUSE_PARTS_UNPROVEN},
    {"hazard: * had a column renamed while these parts were being attached", CAUSE_COLUMN_RENAMED},
    {0}};

/* After one of these, the text quotes a branch or a copy. */
static const char *const quotations[] = {
    "shard # (node @): ",
    "shards # (node @): ",
    "its copy (node @): ",
    "and its copy: ",
    "node @: ",
    "its branch @ is blocked: ",
    "@ is blocked: ",
    "waiting for shard # (node @): ",
    "waiting for shards # (node @): ",
    "waiting for its copy (node @): ",
    "the commit is decided but blocked: ",
    "the commit is blocked: ",
    "the commit is blocked, and nothing of it is visible: ",
    NULL,
};

static const struct sentence of_restore[] = {
    {"being restored from lost/$", CAUSE_RESTORING},
    {"restored from lost/$", CAUSE_RESTORED},
    {"restored from lost/ before its root$", CAUSE_RESTORED | CAUSE_BEFORE_ROOT},
    {0}};

#define ID_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:-"

/* The length of the longest name in `tables` that the text begins with, or 0. */
static size_t table_bytes(const char *text, const json_t *tables)
{
    size_t most = 0;
    for (size_t i = 0; i < json_array_size(tables); i++)
        if (chxa_has_prefix(text, member_at(tables, i)) && strlen(member_at(tables, i)) > most)
            most = strlen(member_at(tables, i));
    return most;
}

/* Returns what follows the pattern at the start of the text; NULL if it is not there. */
static const char *match(const char *text, const char *pattern, const json_t *tables)
{
    for (; *pattern && !strchr("#@%*$", *pattern); pattern++, text++)
        if (*text != *pattern)
            return NULL;
    if (*pattern == '\0' || *pattern == '$')
        return *pattern && *text ? NULL : text;
    size_t least = *pattern == '%' || *pattern == '*' ? table_bytes(text, tables) : 1;
    /* An error lists no tables, and a record only the first hundred. */
    size_t most = *pattern == '%'   ? least + strcspn(text + least, " ")
                  : *pattern == '#' ? strspn(text, "0123456789, ")
                  : *pattern == '@' ? strspn(text, ID_CHARACTERS)
                                    : strlen(text);
    const char *rest = NULL;
    for (size_t bytes = least; rest == NULL && bytes <= most; bytes++)
        rest = match(text + bytes, pattern + 1, tables);
    return rest;
}

static enum causes look_up(const char *text, const struct sentence *sentence, const json_t *tables)
{
    bool is_table = table_bytes(text, tables) > 0;
    for (; sentence->pattern; sentence++)
        if ((!is_table || *sentence->pattern == '%') && match(text, sentence->pattern, tables))
            break;
    return sentence->causes;
}

static const char *skip_quotations(const char *text, const json_t *tables)
{
    for (size_t i = 0; quotations[i] && table_bytes(text, tables) == 0;) {
        const char *rest = match(text, quotations[i], tables);
        text = rest ? rest : text;
        i = rest ? 0 : i + 1;
    }
    return text;
}

/* Returns NULL after the last one. A waiver is the last, and quotes the operator. */
static const char *next_clause(const char *text, const json_t *tables)
{
    if (chxa_has_prefix(text, "an operator waived the quorum ("))
        return NULL;
    while (*text && !chxa_has_prefix(text, "; ")) {
        size_t bytes = table_bytes(text, tables);
        text += bytes ? bytes : 1;
    }
    return *text ? text + strlen("; ") : NULL;
}

static enum causes read_clauses(const char *text, bool is_hazard, const json_t *tables)
{
    enum causes causes = 0;
    for (const char *clause = text; clause; clause = next_clause(text, tables)) {
        text = skip_quotations(clause, tables);
        enum causes found = look_up(text, of_commit, tables);
        if (text != clause)
            found = chxa_causes_inherited(found | look_up(text, of_undecided, tables));
        else if (is_hazard && found == 0)
            found = look_up(text, of_hazard, tables);
        causes |= found;
    }
    return causes;
}

static enum causes read_record(const json_t *record, const json_t *tables)
{
    const char *state = member_text(record, "state"), *given = member_text(record, "given_reason");
    /* Without a reason of its own, a record shows the given one. */
    const char *reason = member_text(record, "reason"), *own = strcmp(reason, given) ? reason : "";
    if (chxa_has_prefix(state, "Abort")) {
        enum causes causes = look_up(own, of_rollback, NULL);
        bool is_unasked = causes & CAUSE_TIMED_OUT || chxa_has_prefix(own, "the machine restarted");
        return causes | (is_unasked ? look_up(given, of_restore, NULL) : 0);
    }
    if (chxa_has_prefix(state, "Commit"))
        return read_clauses(own, strcmp(member_text(record, "heuristic"), "hazard") == 0, tables);
    /* A person's reason is stored only with a decision, so this given one is the node's. */
    return look_up(given, of_restore, NULL) | look_up(own, of_undecided, tables) |
           (strcmp(state, "Prepared") == 0 ? read_clauses(own, false, tables) : 0);
}

enum causes chxa_causes_upgrade(const json_t *record)
{
    /* The store has the array as a text. */
    const json_t *tables = json_object_get(record, "tables");
    json_t *parsed = json_is_string(tables) && *member_text(record, "reason")
                         ? json_loads(json_string_value(tables), 0, NULL)
                         : NULL;
    enum causes causes = read_record(record, parsed ? parsed : tables);
    json_decref(parsed);
    return causes;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See txn_statement.h.
 */
#include "sql/txn_statement.h"

#include "sql/insert_head.h"
#include "sql/insert_lexer.h"
#include "sql/job/temporary.h"

#include <string.h>
#include <strings.h>

#define UTF8_BYTES_MAX 4U

struct reader {
    struct insert_lexer lexer;
    struct token token; /* current */
};

static void advance(struct reader *reader)
{
    reader->token = insert_lexer_next(&reader->lexer);
}

static struct reader reader_of(const char *text, size_t len)
{
    struct reader reader = {.lexer = {.text = text, .len = len}};
    advance(&reader);
    return reader;
}

static bool at_word(const struct reader *reader, const char *word)
{
    return token_is_word(&reader->lexer, &reader->token, word);
}

static bool at_any(const struct reader *reader, const char *const *words)
{
    while (*words && !at_word(reader, *words))
        words++;
    return *words != NULL;
}

static bool at_end(const struct reader *reader)
{
    return reader->token.kind == TOKEN_END || reader->token.kind == TOKEN_ERROR;
}

static bool take_word(struct reader *reader, const char *word)
{
    bool is_there = at_word(reader, word);
    if (is_there)
        advance(reader);
    return is_there;
}

static bool take_char(struct reader *reader, char c)
{
    bool is_there = token_is_char(&reader->lexer, &reader->token, c);
    if (is_there)
        advance(reader);
    return is_there;
}

/* True if more text could change the current token. A byte above 127 may begin a blank. */
static bool is_cut(const struct reader *reader)
{
    const struct insert_lexer *lexer = &reader->lexer;
    return at_end(reader) || reader->token.end == lexer->len ||
           ((unsigned char)lexer->text[reader->token.begin] >= 0x80 &&
            lexer->len - reader->token.begin < UTF8_BYTES_MAX);
}

bool txn_verb_controls(enum txn_verb verb)
{
    return verb >= VERB_BEGIN;
}

/* ---- statements that begin and end a transaction ---- */

static void read_id(struct reader *reader, struct txn_statement *statement)
{
    const char *text = reader->lexer.text + reader->token.begin;
    size_t len = reader->token.end - reader->token.begin;
    if (reader->token.kind != TOKEN_STRING || *text != '\'') {
        statement->problem = "expected the transaction's id in single quotes";
        return;
    }
    if (len - 2 <= CHXA_XID_BYTES_MAX)
        memcpy(statement->xid, text + 1, len - 2);
    if (strlen(statement->xid) != len - 2 || !chxa_xid_valid(statement->xid))
        statement->problem = "a transaction's id must be 1-280 characters of A-Z a-z 0-9 . _ : -";
    advance(reader);
}

static bool take_semicolons(struct reader *reader)
{
    bool has_any = false;
    while (take_char(reader, ';'))
        has_any = true;
    return has_any;
}

/* Reads the semicolons and the FORMAT that may end the statement. Returns the problem, or NULL. */
static const char *read_end(struct reader *reader)
{
    bool has_ended = take_semicolons(reader);
    if (take_word(reader, "FORMAT")) {
        if (reader->token.kind != TOKEN_WORD)
            return "expected the name of a format";
        advance(reader);
        has_ended = take_semicolons(reader);
    }
    if (reader->token.kind == TOKEN_END)
        return NULL;
    return has_ended ? "send each statement in a request of its own"
                     : "expected BEGIN TRANSACTION ['id'], COMMIT, ROLLBACK, PREPARE TRANSACTION "
                       "'id', COMMIT PREPARED 'id' or ROLLBACK PREPARED 'id', and nothing after it";
}

static enum txn_verb verb_of_setting(const struct reader *reader)
{
    static const struct {
        const char *name;
        enum txn_verb verb;
    } settings[] = {{"chxa_begin", VERB_BEGIN},
                    {"chxa_prepare", VERB_PREPARE},
                    {"chxa_audit", VERB_AUDIT},
                    {"chxa_commit", VERB_COMMIT_PREPARED},
                    {"chxa_rollback", VERB_ROLLBACK_PREPARED}};
    struct token name = reader->token;
    if (name.kind == TOKEN_QUOTED)
        name = (struct token){TOKEN_WORD, name.begin + 1, name.end - 1};
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++)
        if (token_is_word(&reader->lexer, &name, settings[i].name))
            return settings[i].verb;
    return VERB_OTHER;
}

/* Reads a SET of chxa_begin, chxa_commit or the like. Any other SET stays VERB_OTHER. The current
 * token follows SET. */
static void read_set(struct reader *reader, struct txn_statement *statement)
{
    bool is_first = true;
    while ((statement->verb = verb_of_setting(reader)) == VERB_OTHER && !at_end(reader)) {
        is_first = false;
        while (!at_end(reader) && !take_char(reader, ','))
            advance(reader);
    }
    if (statement->verb == VERB_OTHER)
        return;
    advance(reader);
    if (take_char(reader, '='))
        read_id(reader, statement);
    else
        statement->problem = "expected = and the transaction's id in single quotes";
    if (statement->problem == NULL && (!is_first || take_char(reader, ',')))
        statement->problem =
            "a SET that begins, audits or ends a transaction can have no other setting";
}

/* Reads the rest of a COMMIT or ROLLBACK. The current token follows that word. */
static void read_ending(struct reader *reader, enum txn_verb plain, enum txn_verb prepared,
                        struct txn_statement *statement)
{
    statement->verb = take_word(reader, "PREPARED") ? prepared : plain;
    if (statement->verb == prepared)
        read_id(reader, statement);
    else
        statement->is_clickhouses = !take_word(reader, "TRANSACTION") && !take_word(reader, "WORK");
}

/* Reads = and a short word or number. Returns the problem, or NULL. */
static const char *read_option(struct reader *reader, const struct option_row *row,
                               struct txn_options *options)
{
    char value[24] = "";
    if (take_char(reader, '=') && !at_end(reader) &&
        reader->token.end - reader->token.begin < sizeof value) {
        memcpy(value, reader->lexer.text + reader->token.begin,
               reader->token.end - reader->token.begin);
        advance(reader);
    }
    return txn_options_set(options, row, value);
}

static const char *read_begin_setting(struct reader *reader, struct txn_options *options)
{
    static const char unknown[] = "the only settings of a BEGIN are those of a whole transaction:"
#define TXN_OPTION(name, kind, setting, ...) " " setting
#include "sql/options.def"
        ;
    for (const struct option_row *row = option_rows; row < option_rows + OPTION_COUNT; row++)
        if (row->lacking && take_word(reader, row->setting))
            return read_option(reader, row, options);
    return unknown;
}

/* Reads the options of a BEGIN. The current token follows SETTINGS. */
static void read_begin_settings(struct reader *reader, struct txn_statement *statement)
{
    do
        statement->problem = read_begin_setting(reader, &statement->options);
    while (statement->problem == NULL && take_char(reader, ','));
    statement->is_clickhouses = false;
}

static void read_verb(struct reader *reader, struct txn_statement *statement)
{
    bool begins = at_word(reader, "BEGIN");
    if (take_word(reader, "BEGIN") || take_word(reader, "START")) {
        statement->is_clickhouses = take_word(reader, "TRANSACTION");
        if (!begins && !statement->is_clickhouses)
            return;
        statement->verb = VERB_BEGIN;
        if (!statement->is_clickhouses)
            take_word(reader, "WORK");
        if (reader->token.kind == TOKEN_STRING)
            read_id(reader, statement);
        if (statement->problem == NULL && take_word(reader, "SETTINGS"))
            read_begin_settings(reader, statement);
    } else if (take_word(reader, "COMMIT")) {
        read_ending(reader, VERB_COMMIT, VERB_COMMIT_PREPARED, statement);
    } else if (take_word(reader, "ROLLBACK")) {
        read_ending(reader, VERB_ROLLBACK, VERB_ROLLBACK_PREPARED, statement);
    } else if (take_word(reader, "SET")) {
        read_set(reader, statement);
    } else if (take_word(reader, "PREPARE") && take_word(reader, "TRANSACTION")) {
        statement->verb = VERB_PREPARE;
        read_id(reader, statement);
    }
}

void txn_statement_read(const char *text, size_t len, bool whole,
                        struct txn_statement *ret_statement)
{
    static const char *const firsts[] = {"BEGIN",   "START", "COMMIT", "ROLLBACK",
                                         "PREPARE", "SET",   NULL};
    struct reader reader = reader_of(text, len);
    struct txn_statement statement = {.verb = VERB_OTHER};
    if (whole)
        read_verb(&reader, &statement);
    else if (is_cut(&reader) || at_any(&reader, firsts))
        statement.verb = VERB_UNDECIDED;
    if (txn_verb_controls(statement.verb) && statement.problem == NULL)
        statement.problem = read_end(&reader);
    if (statement.problem)
        statement.xid[0] = '\0';
    if (statement.problem || *statement.xid)
        statement.is_clickhouses = false;
    *ret_statement = statement;
}

/* ---- all other statements ---- */

/* True if the text from the current token on has these letters, even in a string or a comment. */
static bool rest_has(const struct reader *reader, const char *word)
{
    const struct insert_lexer *lexer = &reader->lexer;
    size_t len = strlen(word);
    for (size_t at = reader->token.begin; at + len <= lexer->len; at++)
        if (strncasecmp(lexer->text + at, word, len) == 0)
            return true;
    return false;
}

/* True if a server may find a second statement behind PARALLEL WITH. That is not a column of this
 * name, as in GROUP BY parallel WITH TOTALS. Leaves the reader where the lexer has stopped. */
static bool has_parallel(struct reader *reader)
{
    static const char *const modifiers[] = {"TOTALS", "ROLLUP", "CUBE", "FILL", "TIES", NULL};
    while (!at_end(reader)) {
        if (!take_word(reader, "PARALLEL"))
            advance(reader);
        else if (take_word(reader, "WITH") ? !at_any(reader, modifiers)
                                           : reader->token.kind == TOKEN_ERROR)
            return true;
    }
    return rest_has(reader, "PARALLEL");
}

enum txn_verb txn_statement_sort(const char *text, size_t len, bool whole)
{
    static const char *const reads[] = {"SELECT", "FROM",   "WITH",    "SHOW",  "DESCRIBE",
                                        "DESC",   "EXISTS", "EXPLAIN", "CHECK", NULL};
    static const char *const ddl[] = {"ALTER", "CREATE", "DROP", NULL};
    struct reader reader = reader_of(text, len);
    bool has_with = at_word(&reader, "WITH");
    enum txn_verb verb = VERB_OTHER;
    if (!whole && (is_cut(&reader) || at_any(&reader, ddl)))
        return VERB_UNDECIDED;
    if (at_word(&reader, "INSERT") || insert_head_removes(text, len) ||
        temporary_read(text, len, NULL) ||
        (has_with && insert_head_kind(text, len, whole) == INSERT_KIND_INSERT))
        return VERB_INSERT;
    if (at_any(&reader, reads) || reader.token.kind == TOKEN_END || take_char(&reader, '('))
        verb = VERB_READ;
    else if (at_word(&reader, "USE") || at_word(&reader, "SET"))
        verb = VERB_SET;
    else
        return VERB_OTHER;
    if (!whole && (has_with || len < STATEMENT_BYTES_MAX))
        return VERB_UNDECIDED;
    if (verb == VERB_SET && take_word(&reader, "SET") && at_word(&reader, "DEFAULT"))
        return VERB_OTHER; /* SET DEFAULT ROLE changes a user */
    if (has_parallel(&reader))
        return VERB_OTHER;
    /* A server may read on where the lexer has failed. */
    return has_with && rest_has(&reader, "INTO") ? VERB_OTHER : verb;
}

bool txn_statement_is_single(const char *text, size_t len)
{
    struct reader reader = reader_of(text, len);
    return !has_parallel(&reader);
}

/* True if a command of an ALTER that takes rows out of its table begins here. */
static bool at_removing_command(struct reader reader)
{
    static const char *const verbs[] = {"DROP", "DETACH", "REPLACE", NULL};
    static const char *const objects[] = {"PARTITION", "PART", NULL};
    bool has_verb = at_any(&reader, verbs), has_to = at_word(&reader, "TO");
    bool leads = token_is_char(&reader.lexer, &reader.token, ',') ||
                 token_is_char(&reader.lexer, &reader.token, '(');
    advance(&reader);
    return (has_verb && at_any(&reader, objects)) || (has_to && at_word(&reader, "TABLE")) ||
           (leads && take_word(&reader, "DELETE") &&
            (at_word(&reader, "WHERE") || at_word(&reader, "IN")));
}

/* True if the command UPDATE begins here, and not a column of that name. */
static bool at_update(struct reader reader)
{
    if (!take_word(&reader, "UPDATE") || reader.token.kind == TOKEN_CHAR)
        return false;
    advance(&reader);
    return take_char(&reader, '=') || take_char(&reader, '.');
}

bool txn_statement_changes_rows(const char *text, size_t len)
{
    struct reader reader = reader_of(text, len);
    if (insert_head_removes(text, len) || at_word(&reader, "UPDATE") ||
        (txn_statement_sort(text, len, true) == VERB_OTHER && !txn_statement_is_single(text, len)))
        return true;
    if (!take_word(&reader, "ALTER") || !take_word(&reader, "TABLE"))
        return false;
    advance(&reader); /* the table may be called `update` */
    while (!at_end(&reader) && !at_removing_command(reader) && !at_update(reader))
        advance(&reader);
    return !at_end(&reader);
}

bool txn_statement_keeps_tables(const char *text, size_t len)
{
    struct reader reader = reader_of(text, len);
    bool keeps = take_word(&reader, "CREATE") ? !at_word(&reader, "OR")
                 : take_word(&reader, "KILL") ? at_word(&reader, "QUERY")
                                              : at_word(&reader, "CHECK");
    return keeps && !has_parallel(&reader);
}

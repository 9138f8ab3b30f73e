/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the head of an INSERT with a real lexer, so that the target can be rewritten while every
 * other byte stays but those of settings that the node overrides. Accepts arbitrary bytes and never reads past len. Pure; any thread.
 *
 * Accepted: [WITH …] INSERT INTO [TABLE] [db.]table [(columns, * EXCEPT …)] [SETTINGS …] followed
 * by FORMAT X, VALUES, or SELECT/WITH … (in brackets or not); any line breaks, comments (two
 * dashes, `# `, `#!`, slash-star), three kinds of quotes with doubled and backslash escapes,
 * heredocs, no space before a bracket. Text that ClickHouse versions read differently (nested
 * comments, odd escapes in a name) is refused.
 *
 * The other statements that can be a write are parsed like an INSERT_SELECT, and may have ON CLUSTER
 * and SETTINGS:
 *   DELETE FROM [db.]table WHERE …         TRUNCATE [TABLE] [IF EXISTS] [db.]table [SYNC]
 *   ALTER TABLE [db.]table DELETE WHERE …  ALTER TABLE [db.]table DROP PARTITION …[, DROP PARTITION …]
 *
 * Everything after `FORMAT X` is data; a statement in the URL normally has none. If the text is
 * only the start of a body, a result is final only if data_begin < len. Otherwise read more first
 * (`FORMAT JS|ONEachRow`). An INSERT_SELECT needs the whole text. Errors are not final either: a
 * prefix of a valid statement may fail, so read up to the limit before giving up.
 */
#ifndef CHXA_CH_INSERT_HEAD_H
#define CHXA_CH_INSERT_HEAD_H

#include "base/buf.h"
#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>

#define INSERT_TOKEN     "insert_deduplication_token"
#define INSERT_VIEWS_TOO "deduplicate_blocks_in_dependent_materialized_views"
#define INSERT_IMPLICIT  "implicit_transaction"

enum insert_source {
    INSERT_FORMAT, /* FORMAT X, also SELECT … FROM input(…) FORMAT X; data follows in the body */
    INSERT_VALUES, /* VALUES; data follows the keyword, or is in the body */
    INSERT_SELECT, /* SELECT or WITH: no body */
};

enum head_verb {
    HEAD_INSERT,
    HEAD_DELETE,
    HEAD_TRUNCATE,
    HEAD_DROP_PARTITION,
    /* Only from sql/job/temporary.h */
    HEAD_TEMPORARY, /* DDL with that word */
    HEAD_DDL,       /* DDL on a table without a database, which may be a temporary one */
};

/* An entry of a SETTINGS clause. */
struct insert_setting {
    char *name, *value; /* unquoted, as in a URL */
    bool of_query;      /* in a clause of the SELECT, not of the INSERT */
    bool is_local;      /* that clause may apply to a subquery only */
    bool is_first;      /* of its clause */
    /* Offsets of the word SETTINGS or the comma before it, of its name, and of its end. */
    size_t lead, begin, end;
};

struct insert_head {
    char *database;      /* unquoted; NULL: not given */
    char *table;         /* unquoted */
    size_t target_begin; /* byte range of `[db.]table` in the text */
    size_t target_end;
    size_t source_begin; /* offset of FORMAT, VALUES or the query, after columns and SETTINGS */
    bool reads;     /* may read other data: it has a query, or a setting of insert_setting_reads */
    bool has_input; /* its query reads the rows that follow its FORMAT */
    struct insert_setting *settings; /* of all SETTINGS clauses, in order */
    size_t n_settings;
    enum head_verb verb;
    bool erases;          /* a DELETE that is written as ALTER TABLE, and so rewrites the parts */
    char *cluster;        /* of its ON CLUSTER, unquoted; or NULL */
    size_t condition_end; /* of a DELETE's condition or the DROP PARTITIONs, from source_begin on */
    size_t partition_begin, partition_end; /* of what follows a DELETE's IN PARTITION; or both 0 */
    enum insert_source source;
    char *format; /* for INSERT_FORMAT, as written; else NULL */
    /* Offset right after FORMAT X or VALUES, before any whitespace; len for INSERT_SELECT. */
    size_t data_begin;
    /* End of the statement: len, or before a lone `;` after FORMAT X, which servers refuse. */
    size_t end;
};

/* Looks up a query parameter, for targets like {db:Identifier}.{table:Identifier}. Returns NULL if
 * it is not set. The value lives as long as arg. */
typedef const char *insert_parameter(void *arg, const char *name);

/*
 * Parses text[0..len). Errors: CHXA_E_INVALID_QUERY (not an INSERT, syntax, trailing statement
 * after `;`), CHXA_E_TARGET_UNSUPPORTED (INSERT INTO FUNCTION …), CHXA_E_SETTING_REFUSED (a
 * setting that can neither be applied nor left out); the message gives the position. After
 * success, call insert_head_clear.
 */
int insert_head_parse(const char *text, size_t len, struct insert_head *ret_head,
                      struct error *error);
/* Like insert_head_parse, but resolves query parameters in the target, and accepts a deduplication
 * token. (insert_head_rewrite replaces the whole target in any case.) */
int insert_head_parse_with(const char *text, size_t len, insert_parameter *parameter, void *arg,
                           struct insert_head *ret_head, struct error *error);

enum insert_kind {
    INSERT_KIND_UNDECIDED,  /* the text is too short to tell */
    INSERT_KIND_INSERT,     /* starts like an INSERT, possibly after WITH */
    INSERT_KIND_OTHER,      /* any other statement, or none */
    INSERT_KIND_UNREADABLE, /* this lexer sees no statement, but a server might */
};
/* Classifies a statement by its start; never UNDECIDED if `whole`. The result is also INSERT if a
 * server might read a later INSERT INTO as a separate statement; insert_head_parse refuses that. */
enum insert_kind insert_head_kind(const char *text, size_t len, bool whole);
/* True if the text begins like one of those four statements. */
bool insert_head_removes(const char *text, size_t len);
/* Why the lexer cannot read a text of INSERT_KIND_UNREADABLE; NULL if it can. */
const char *insert_head_problem(const char *text, size_t len);
/* True if a statement that starts so cannot change what its session holds. */
bool insert_head_keeps_session(const char *text, size_t len);
void insert_head_clear(struct insert_head *head);

/* True for VALUES and FORMAT Values, whose rows may be expressions. */
bool insert_head_has_values(const struct insert_head *head);

/* Returns the value that the statement gives a setting, or NULL. The INSERT's own clause wins over
 * those of its query. */
const char *insert_head_setting(const struct insert_head *head, const char *name);

/* Returns the names in the column list, in order; none if there is no list. Free them with
 * mem_free_texts. False, with no names, if the list has expressions (* EXCEPT, COLUMNS). */
bool insert_head_columns(const char *text, size_t len, const struct insert_head *head,
                         char ***ret_columns, size_t *ret_n);

/* Appends the statement up to head->end or len, with the target replaced by `database`.`table`,
 * and without the settings of insert_setting_refused. Pass head->data_begin as len to get only the head. */
void insert_head_rewrite(const char *text, size_t len, const struct insert_head *head,
                         const char *database, const char *table, struct buf *out);
/* The same, but also without the setting named `unwanted`, which may be NULL. */
void insert_head_rewrite_without(const char *text, size_t len, const struct insert_head *head,
                                 const char *database, const char *table, const char *unwanted,
                                 struct buf *out);
/* True if that leaves this entry out. */
bool insert_setting_is_left_out(const struct insert_setting *setting, const char *unwanted);

/* Returns the offset of the rows in the text. As in ClickHouse, they start right after VALUES, or
 * after FORMAT X, blanks and at most one line end. The result is final only if it is < len or the
 * text is complete. ClickHouse joins the URL's statement and the body with a line end, so to split
 * a text, send [0, data_begin) in the URL and [rows, len) as the body. */
size_t insert_head_rows(const char *text, size_t len, const struct insert_head *head);

/* True for settings that must not reach a staged INSERT: those of no_effect.def, and those that
 * could set them. They are left out of a client's URL, of its SETTINGS and of its profile. */
bool insert_setting_refused(const char *name);
/* True for `profile` and `compatibility`. They are refused, but the settings that they stand for
 * apply: see callers/caller_profile.h. */
bool insert_setting_selects(const char *name);
/* True for settings that let an INSERT read tables or files with the rights of its user. */
bool insert_setting_reads(const char *name);

#endif

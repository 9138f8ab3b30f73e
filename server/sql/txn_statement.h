/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the statements that begin and end a transaction, and sorts all others by what they may do
 * inside of one. Accepts arbitrary bytes and never reads past len. Pure; any thread.
 *
 *   BEGIN [TRANSACTION] ['id'], START TRANSACTION ['id']    SET chxa_begin = 'id'
 *   COMMIT, ROLLBACK
 *   PREPARE TRANSACTION 'id'                                SET chxa_prepare = 'id'
 *   COMMIT PREPARED 'id'                                    SET chxa_commit = 'id'
 *   ROLLBACK PREPARED 'id'                                  SET chxa_rollback = 'id'
 *                                                           SET chxa_audit = 'id'
 *
 * A BEGIN or START may end with SETTINGS, and options of a transaction (options.def).
 * Case and comments do not matter. `;` and `FORMAT x` may follow. The second column is for
 * clickhouse-client, which sends only what ClickHouse's own parser accepts.
 */
#ifndef CHXA_SQL_TXN_STATEMENT_H
#define CHXA_SQL_TXN_STATEMENT_H

#include "proto/text.h"
#include "sql/options.h"

#include <stdbool.h>
#include <stddef.h>

/* Limit for a decoded statement, without its rows. ClickHouse's max_query_size is 256 KiB. */
#define STATEMENT_BYTES_MAX ((size_t)1024 * 1024)

enum txn_verb {
    VERB_UNDECIDED, /* the text is too short to tell */
    VERB_READ,      /* changes nothing: SELECT, SHOW … */
    VERB_SET,       /* changes only the session: SET, USE */
    VERB_INSERT,    /* a write, also one that removes rows; or DDL of sql/job/temporary.h */
    VERB_OTHER,
    VERB_BEGIN,
    VERB_COMMIT,
    VERB_ROLLBACK,
    VERB_PREPARE,
    VERB_COMMIT_PREPARED,
    VERB_ROLLBACK_PREPARED,
    VERB_AUDIT,
};

struct txn_statement {
    enum txn_verb verb;
    char xid[CHXA_XID_BYTES_MAX + 1]; /* "": it names none */
    const char *problem;              /* why it is malformed (static); or NULL */
    struct txn_options options;       /* of a BEGIN */
    bool is_clickhouses;              /* ClickHouse's experimental transactions have it, too */
};

/* True for the verbs that begin, audit or end a transaction. */
bool txn_verb_controls(enum txn_verb verb);

/* Reads one of the statements above. All others are VERB_OTHER, mostly by their first word.
 * `whole`: no more text follows; the verb is then never VERB_UNDECIDED. */
void txn_statement_read(const char *text, size_t len, bool whole,
                        struct txn_statement *ret_statement);
/* Sorts a statement that txn_statement_read calls VERB_OTHER. What it is not sure of stays so. */
enum txn_verb txn_statement_sort(const char *text, size_t len, bool whole);
/* False if a server may find a second statement in the text, behind PARALLEL WITH. */
bool txn_statement_is_single(const char *text, size_t len);
/* True if the statement may remove or update stored rows, whether or not a transaction can do that. */
bool txn_statement_changes_rows(const char *text, size_t len);
/* True for a statement of VERB_OTHER that leaves all tables as they are: the CREATE of something new,
 * CHECK, and KILL QUERY. */
bool txn_statement_keeps_tables(const char *text, size_t len);

#endif

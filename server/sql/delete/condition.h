/* SPDX-License-Identifier: Apache-2.0
 *
 * The condition of a DELETE, as tokens. ClickHouse parses and evaluates it; nothing here knows what an
 * expression is.
 *
 * A condition is *frozen* if it depends on the row alone: the results of its subqueries stand in their
 * place, and ClickHouse has filled in its parameters and the clock. Only such a text may run later, on
 * each replica, and with the node's account.
 *
 * Pure; any thread. Errors are INVALID_QUERY.
 */
#ifndef CHXA_SQL_CONDITION_H
#define CHXA_SQL_CONDITION_H

#include "base/buf.h"
#include "base/error.h"

/* Checks that a client's text cannot leave a pair of parentheses around it. */
int condition_check(const char *text, struct error *error);
/* True if the text begins with a DELETE's ON CLUSTER or IN PARTITION, so that a WHERE must follow. */
bool condition_has_clauses(const char *text);
/* Returns a function that the text calls, and whose result differs from server to server; or NULL. */
const char *condition_asks_server(const char *text);
/* Finds the first subquery in the rest of a checked text, without its parentheses. False: it has none. */
bool condition_find_subquery(const char *text, size_t *ret_begin, size_t *ret_end);
/* Appends a query for the distinct rows of a subquery. Far above bytes_max, it fails with throwIf. */
void condition_put_keep(struct buf *sql, const char *subquery, size_t bytes_max);
/* The same for the native protocol: that answer is the query's only value. */
void condition_put_keep_as_text(struct buf *sql, const char *subquery, size_t bytes_max);
/* Appends a subquery that gives those rows again, from that query's answer. */
void condition_put_kept(struct buf *sql, const char *answer, size_t len);

/* Returns the condition of an ALTER … DELETE, from hex(command) in system.mutations; malloc'd. NULL: it
 * is another command. */
char *condition_of_command(const char *hex);

/* Limits a frozen condition to one partition, as IN PARTITION does; malloc'd. The result is a frozen
 * condition too, so whoever stores, sends or runs it needs to know nothing of partitions. */
char *condition_in_partition(const char *frozen, const char *id);
/* Returns that id from such a text; malloc'd. NULL: it is another condition. */
char *condition_partition(const char *frozen);

/* Marks a frozen condition as that of an ALTER TABLE … DELETE; malloc'd. The mark is a comment at its
 * end, which makes it format 2. So it reaches the disk and the shards with the text, under the same
 * hash. */
char *condition_to_erase(const char *frozen);
bool condition_erases(const char *frozen);

/* Returns the beginning of a frozen condition for a person to read; malloc'd. It leaves out the results
 * of subqueries, which that person may have no right to see. */
char *condition_abridge(const char *frozen);

/* Names in lower case, each as a constant of SQL with a comma behind it. The caller clears them. */
struct condition_calls {
    struct buf all;       /* none of these may be a function that is not deterministic */
    struct buf behind_in; /* none of these may be a table function */
};
/* Refuses a condition, as ClickHouse has printed it, that may read a table. Lists what it calls. */
int condition_prove(const char *printed, struct condition_calls *calls, struct error *error);
/* Sets the error for a condition that has `what`. */
int condition_refuse(const char *what, struct error *error);

#endif

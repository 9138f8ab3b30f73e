/* SPDX-License-Identifier: Apache-2.0
 *
 * Statements of the node's account in one call, and what their answers mean. A statement that needs
 * an id, another account or another time-out fills in a struct ch_statement instead.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_CH_ASK_H
#define CHXA_CH_CH_ASK_H

#include "ch/ch_http.h"

/* Runs a SELECT without a FORMAT clause; done reads answer->rows. The format is that of sql_put. */
struct ch_request *ch_select(struct ch_client *client, struct ch_shape shape, ch_answer_cb *done,
                             void *arg, const char *format, ...);
/* The same with the retries and errors of ch_query_tables. */
void ch_select_tables(struct ch_client *client, struct ch_shape shape, ch_answer_cb *done,
                      void *arg, const char *format, ...);
/* Runs a statement whose rows nobody reads. settings may be NULL. */
struct ch_request *ch_run(struct ch_client *client, const struct ch_params *settings,
                          ch_answer_cb *done, void *arg, const char *format, ...);

/* Each query of system.tables or system.columns needs a condition on `database`, outside of any OR.
 * Otherwise ClickHouse asks the server of each foreign database, and fails if one is away. This one
 * is for a query that cannot name its databases. */
#define CH_LOCAL_DATABASES                                                                         \
    "database IN (SELECT name FROM system.databases WHERE engine NOT IN ('MySQL', 'PostgreSQL',"   \
    " 'SQLite', 'DataLakeCatalog', 'Iceberg'))"

/* ch_query for a SELECT from system.tables, without an id, parameters or an account. ClickHouse 18.16
 * visits every table of the database for it, and fails if another client drops any of them at that
 * moment. So this retries, each time with the whole time-out. In our tests on 18.16.1, no other
 * system table did this (columns, parts, mutations, replicas, databases, processes). On 26.7.2, none
 * did.
 *
 * The error is CLICKHOUSE_UNAVAILABLE, which clients retry, if all attempts fail, the exception is
 * transient, or the answer is lost (a SELECT changes nothing). */
void ch_query_tables(struct ch_client *client, const struct ch_statement *statement,
                     ch_answer_cb *done, void *arg);

/* Read the answer to a CHECK GRANT, which takes no FORMAT clause. Both are false if it says neither. */
bool ch_grants(const struct ch_answer *answer);
bool ch_denies(const struct ch_answer *answer);

/* True for a transient exception, caused by the server's state and not by the statement. */
bool ch_refusal_passes(int ch_code);
/* The same for a client's INSERT, which may exceed limits of its own (time, memory) again and
 * again: true only if other load caused the exception. */
bool ch_is_overloaded(int ch_code, const char *message);
/* True if a replicated table has lost its own ZooKeeper, which passes too. */
bool ch_lacks_keeper(int ch_code);
/* ch_is_overloaded, unless a statement that reads was cancelled. A KILL QUERY looks like a shutdown,
 * and its client must not start that statement again by itself. */
bool ch_may_repeat(int ch_code, const char *message, bool reads);

/* Reads a counter, such as written_rows, from the answer's summary. False: the server sends none. */
bool ch_answer_count(const struct ch_answer *answer, const char *name, uint64_t *ret_count);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Queries to system.tables. ClickHouse 18.16 visits every table of the database for such a query,
 * and fails with "Table x doesn't exist" if another client drops any table x at that moment. In our
 * tests on 18.16.1, no other system table did this (columns, parts, mutations, replicas, databases,
 * processes). On 26.7.2, none did.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_CH_ASK_H
#define CHXA_CH_CH_ASK_H

#include "ch/ch_http.h"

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

/* ch_query for a SELECT from system.tables; retries if a concurrent DROP made it fail. timeout_ms
 * applies to each attempt. The error is CLICKHOUSE_UNAVAILABLE, which clients retry, if all
 * attempts fail, the exception is transient, or the answer is lost (a SELECT changes nothing). */
void ch_ask_tables(struct ch_client *client, const char *sql, uint64_t timeout_ms,
                   ch_answer_cb *done, void *arg);

/* Reads a counter, such as written_rows, from the answer's summary. False: the server sends none. */
bool ch_answer_count(const struct ch_answer *answer, const char *name, uint64_t *ret_count);

#endif

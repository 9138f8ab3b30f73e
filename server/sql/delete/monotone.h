/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether rows that a subquery cannot see could make its DELETE remove more. They cannot if the query
 * is *monotone*, so that fewer rows give a part of its result, and stands in a *positive* place.
 *
 * All answers are false for a text that is not understood. Pure; any thread.
 */
#ifndef CHXA_SQL_MONOTONE_H
#define CHXA_SQL_MONOTONE_H

#include <stdbool.h>
#include <stddef.h>

/* True if the text only filters, maps, joins and unites the rows that it reads. */
bool monotone_query(const char *text);
/* True if the subquery at this offset stands behind a plain IN, with nothing but AND and OR above it. */
bool monotone_place(const char *condition, size_t begin);
/* True if the query reads one table, and its WHERE demands this filter, word for word. */
bool monotone_repeats(const char *query, const char *filter);

#endif

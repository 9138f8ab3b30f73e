/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the condition of a *simple* SELECT: one whose result depends only on the rows of one table
 * that match its WHERE. The condition means the same in any other query of that session, and at any
 * time. In a doubt, a SELECT is not simple.
 *
 * Pure; any thread. Accepts arbitrary bytes.
 */
#ifndef CHXA_SQL_JOB_SIMPLE_SELECT_H
#define CHXA_SQL_JOB_SIMPLE_SELECT_H

/* Its texts are malloc'd, and as the query has them. */
struct simple_select {
    char *alias; /* of the table, or else its name */
    char *condition;
};

/* Returns false if the text is not simple. is_column says whether the table stores a column of that name. */
bool simple_select_read(const char *text, bool (*is_column)(const void *arg, const char *name),
                        const void *arg, struct simple_select *ret_select);
void simple_select_clear(struct simple_select *select);

#endif

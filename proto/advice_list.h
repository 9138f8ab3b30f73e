/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of advice.h that is about lists: what comes first, and what is said only once. Pure.
 *
 * All records have been through advice_add. An "entry" of a list is a record, or a group of them.
 */
#ifndef CHXA_PROTO_ADVICE_LIST_H
#define CHXA_PROTO_ADVICE_LIST_H

#include <jansson.h>

#define ADVICE_GROUP_MIN 4U  /* this many similar transactions or findings form a group */
#define ADVICE_IDS_MAX   20U /* in one command */
#define ADVICE_SINKS_MAX 4U  /* a group names so many of its sinks, and counts the others */

/* Returns a new array of arrays, each with the records that have one key, in their order. key_of
 * returns a new string, or NULL for a record that stays alone. */
json_t *advice_partition(const json_t *records, json_t *(*key_of)(json_t *record));

/* Returns a new array of the records, in which each sink's stand together, in the order of their
 * begins. They must commit in that order, because a later row may replace an earlier one. */
json_t *advice_commit_order(const json_t *records);

/* Returns the id of the first transaction that must end before a Prepared one may commit, or NULL.
 * open: unfinished transactions of its sink. */
const char *advice_comes_first(const json_t *record, const json_t *open);
#define ADVICE_NOT_FIRST "nothing was done: %s must be committed first, or rolled back"

/*
 * Merges records that look alike, such as 64 dead subtasks of a job, and keeps the order. A group
 * has one user. It has the summed rows and bytes, the longest times, "64 of job.*" as xid, its one sink
 * or else the job as sink, the names of its `sinks`, its own advice, and `members` in the order of
 * their commits. "more_rows" means that some rows are not counted. The caller frees the result.
 */
json_t *advice_group(const json_t *records);

/*
 * Puts entries with the same user and advice into one section, and returns the sections. Those that need an
 * operator come first, beginning with blocked commits. Otherwise the order is kept. A section has
 *   entries       one or more. They lack the `why` and `next` that the section has for them
 *   why           what all its entries have as `why`, or ""
 *   next          the advice, or "". Its commands name the first transaction, or the first
 *                 ADVICE_IDS_MAX blocked commits
 *   transactions  their number, with all members of groups
 * Its other members are those of its first entry, but summed up as in a group. The caller frees the
 * result.
 */
json_t *advice_sections(const json_t *entries);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds who else fills the tables that lose rows by views=overwrite. Nothing records where a row came
 * from, so such a table would lose the rows of its other sources, too. That is right only if the
 * transaction overwrites those sources alike, or the table itself. So the prepare decides.
 *
 * It goes by the definitions. An empty partition proves nothing: the other source may commit first.
 *
 * Other servers may have replicas of some of these tables, and tables of their own in place of the
 * rest. Those stay apart: they keep their rows, and so must have none in the overwritten partitions.
 * That goes by the rows, because only one server may ever have been written to.
 *
 * Threads: the loop's for other_sources_list; the rest is pure. A record must have its writes.
 */
#ifndef CHXA_VIEWS_OTHER_SOURCES_H
#define CHXA_VIEWS_OTHER_SOURCES_H

#include "ch/ch_ask.h"
#include "record/record.h"

/* True if a table loses rows only because a view fills it. */
bool other_sources_matter(const struct chxa_record *record);

/* Lists this server's views and forwarding tables, for the checks below. The list is whole only if the
 * account sees all tables (account_grants.h). `own` is the node's database. */
void other_sources_list(struct ch_client *client, const char *own, ch_answer_cb *done, void *arg);
/* Returns OUTSIDE_OVERWRITE if the overwrite would delete rows that came from another source. */
int other_sources_check(const struct chxa_record *record, const json_t *rows, struct error *error);

/* Describes the tables that lose rows, by their names, for other servers. */
json_t *other_sources_tables(const struct chxa_record *record, const json_t *rows);
/* Returns such a description for a source whose views are to be overwritten, but fill nothing
 * here. */
json_t *other_sources_lone_source(const struct chxa_target *source);
/* Checks for other sources on a server that got the description `tables`. Each table with a replica
 * there must have that replica's name as `local_replica`. Adds the tables that the overwrite cannot
 * reach to the object `apart`, by their names there. */
int other_sources_check_far(json_t *tables, const json_t *rows, json_t *apart, struct error *error);
/* Returns OUTSIDE_OVERWRITE if the table is in `apart`, and must have no rows in that partition. */
int other_sources_check_apart(const json_t *apart, const char *table, const char *partition_id,
                              struct error *error);

#endif

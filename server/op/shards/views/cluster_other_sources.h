/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the checks of views/other_sources.h, on this server and on those that have other replicas
 * of the overwritten tables. Nothing tells which nodes stand beside those, so all are asked in
 * parallel.
 *
 * A replica for which no node answers gets a warning, if the tables are not replicated alike. A
 * refusal would stop each overwrite while one replica is down.
 *
 * Threads: the loop's. Each callback comes on a later turn, exactly once.
 */
#ifndef CHXA_OP_SHARDS_VIEWS_CLUSTER_OTHER_SOURCES_H
#define CHXA_OP_SHARDS_VIEWS_CLUSTER_OTHER_SOURCES_H

#include "op/coord.h"
#include "record/record.h"

/* The code is 0, OUTSIDE_OVERWRITE, or an error of ch_ask.h. */
typedef void cluster_other_sources_cb(void *arg, int code, struct error *error);
/* Checks that the transaction's views=overwrite deletes no rows of other sources, and leaves no
 * stale rows on other servers. The record must live until the callback. */
void cluster_other_sources_check(struct coord *coord, const struct chxa_record *record,
                                 cluster_other_sources_cb *done, void *arg);
/* Checks the other servers for a write with views=overwrite whose source fills no views' tables
 * here. The write must do this itself: in the record it looks like an overwrite without views, so
 * the prepare would not ask. */
void cluster_other_sources_check_lone(struct coord *coord, const struct chxa_record *record,
                                      const struct chxa_target *source,
                                      cluster_other_sources_cb *done, void *arg);

/* The callback owns the answer, whose `replicas` are this server's, by table. */
typedef void cluster_other_sources_answer_cb(void *arg, int code, struct error *error,
                                             json_t *answer);
/* Answers another node's question, by running the check on this server. */
void cluster_other_sources_answer(struct coord *coord, const json_t *question,
                                  cluster_other_sources_answer_cb *done, void *arg);

#endif

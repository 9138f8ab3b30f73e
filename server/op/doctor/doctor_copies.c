/* SPDX-License-Identifier: Apache-2.0
 *
 * Says whether a table and its views' targets can have copies (doctor_private.h). It asks what a begin,
 * a write and a prepare ask.
 *
 * That they cannot is a fault only if the node's setting gives every transaction copies. Otherwise
 * a single node leaves it out of the message.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "op/copies/copies.h"
#include "op/copies/copy_place.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>

struct inquiry {
    struct coord *coord;
    json_t *replicas, *finding;
    void (*done)(void *arg);
    void *arg;
};

/* Adds the result to the finding, and ends the inquiry. why: NULL if `node` can hold a copy.
 * lacks_node: copies_min = 1 would do without one. */
static void conclude(struct inquiry *inquiry, const char *node, const struct error *why,
                     bool lacks_node)
{
    const struct config *config = inquiry->coord->config;
    json_t *finding = inquiry->finding;
    size_t n_nodes;
    store_directory(inquiry->coord->store, &n_nodes);
    enum doctor_status status = finding_status(finding);
    char *text = why ? chxa_text_repair(error_message(why), SIZE_MAX)
                     : mem_printf("it can have copies, at node %s", node);
    json_object_set_new(finding, "copies",
                        json_pack("{s:b, s:s}", "possible", why == NULL, "message", text));
    if (why && config->copies > 1 && !(lacks_node && config->copies_min == 1))
        finding_fail(finding, inquiry->coord, why);
    else if (config->copies > 1 || (member_true(finding, "replicated") && n_nodes > 1))
        finding_set(finding, why && config->copies > 1 ? DOCTOR_WARNING : status, "%s; %s",
                    member_text(finding, "message"), text);
    free(text);
    inquiry->done(inquiry->arg);
    free(inquiry);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    size_t place = answer->code ? 0 : ch_number(answer->rows, 0, 0);
    const json_t *lonely = place ? json_array_get(inquiry->replicas, place - 1) : NULL;
    struct error why = {0};
    if (lonely)
        error_set(&why, CHXA_E_TARGET_UNSUPPORTED, "%s.%s cannot have copies: it has one replica",
                  member_text(lonely, "database"), member_text(lonely, "table"));
    else
        error_set(&why, CHXA_E_MEMBER_UNAVAILABLE,
                  "it cannot have copies now: no running node is on the machine of another replica "
                  "of %s, under the same name and in the same ZooKeeper",
                  json_array_size(inquiry->replicas) > 1 ? "each of its tables" : "it");
    conclude(inquiry, NULL, &why, true);
    error_clear(&why);
}

/* Selects the place of a table that has one replica, from 1. */
static void count_replicas(struct inquiry *inquiry)
{
    struct buf names = {0}, sql = {0};
    for (size_t i = 0; i < json_array_size(inquiry->replicas); i++) {
        const json_t *table = json_array_get(inquiry->replicas, i);
        sql_put(&names, "%s(%q, %q)", i ? ", " : "", member_text(table, "database"),
                member_text(table, "table"));
    }
    buf_printf(&sql,
               "SELECT max(indexOf([%s], (database, table))) FROM system.replicas"
               " WHERE (database, table) IN (%s) AND total_replicas = 1",
               buf_str(&names), buf_str(&names));
    buf_clear(&names);
    doctor_select(inquiry->coord, NULL, CH_ROW("n"), &sql, counted, inquiry);
}

static void tell_unanswered(struct inquiry *inquiry, const struct error *failures)
{
    struct error why = {0};
    error_set(&why, failures->code, "it cannot have copies now: %s", error_message(failures));
    conclude(inquiry, NULL, &why, true);
    error_clear(&why);
}

static void placed(void *arg, const char *node, const struct error *why)
{
    struct inquiry *inquiry = arg;
    if (node)
        conclude(inquiry, node, NULL, false);
    else if (inquiry->coord->halted)
        conclude(inquiry, NULL, &(struct error){.code = CHXA_E_NOT_READY}, false);
    else if (why->code != CHXA_E_TARGET_UNSUPPORTED)
        tell_unanswered(inquiry, why);
    else
        count_replicas(inquiry);
}

void doctor_copies(struct coord *coord, const struct view_graph *graph, json_t *replicas,
                   json_t *finding, void (*done)(void *arg), void *arg)
{
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    struct error why = {0};
    *inquiry = (struct inquiry){coord, replicas, finding, done, arg};
    int code = copies_check_node(coord, &why);
    for (size_t i = 0; code == 0 && i < graph->n_tables; i++)
        code = copies_check_engine(&graph->tables[i], &why);
    if (code) {
        conclude(inquiry, NULL, &why, false);
    } else if (json_array_size(replicas) == 0) { /* its shards have the rows, and say so */
        free(inquiry);
        done(arg);
    } else if (!copy_place_find(coord, replicas, NULL, placed, inquiry)) {
        count_replicas(inquiry);
    }
    error_clear(&why);
}

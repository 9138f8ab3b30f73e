/* SPDX-License-Identifier: Apache-2.0
 *
 * See quorum.h.
 */
#include "op/commit/quorum.h"

#include "base/mem.h"
#include "op/commit/commit_state.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "record/record_delete.h"
#include "tables/replica_log.h"

#include <stdlib.h>

/* A healthy replica fetches a small part within milliseconds. */
#define PAUSE_FIRST_MS 10u
#define PAUSE_MAX_MS   1000u

struct awaited {
    struct ch_table names;
    uint64_t quorum, least;
    bool awaits_active;
    struct replica_watch *watch; /* or */
    struct replica_log *log;
};

struct quorum_wait {
    struct awaited *tables;
    size_t n_tables, n_reached;
    /* the running look */
    struct coord *coord;
    quorum_wait_cb *done;
    void *arg;
    char *why;
    uint64_t copies; /* of the current table */
    bool has_failed; /* … or that its look has */
};

uint64_t quorum_least_of(const struct chxa_record *record, const struct chxa_target *target)
{
    uint64_t quorum = record->quorum;
    if (record->copy == NULL && record->copies_min > quorum)
        quorum = record->copies_min;
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].quorum > quorum && target_equal(&record->writes[i].target, target))
            quorum = record->writes[i].quorum;
    return quorum;
}

uint64_t quorum_of(const struct chxa_record *record, const struct chxa_target *target)
{
    uint64_t least = quorum_least_of(record, target);
    return record->copies > least && removal_forgoes_copy(record) ? record->copies : least;
}

bool quorum_awaits_active(const struct chxa_record *record, const struct chxa_target *target)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].awaits_active && target_equal(&record->writes[i].target, target))
            return true;
    return false;
}

bool quorum_is_awaited(const struct chxa_record *record, const struct chxa_target *target)
{
    return quorum_of(record, target) > 1 || quorum_awaits_active(record, target);
}

uint64_t quorum_pause_ms(unsigned tries)
{
    return op_backoff_ms(tries, PAUSE_FIRST_MS, PAUSE_MAX_MS);
}

struct quorum_wait *quorum_wait_new(void)
{
    return mem_alloc(sizeof(struct quorum_wait));
}

void quorum_wait_free(struct quorum_wait *wait)
{
    if (wait == NULL)
        return;
    for (size_t i = 0; i < wait->n_tables; i++) {
        ch_table_clear(&wait->tables[i].names);
        replica_watch_free(wait->tables[i].watch);
        replica_log_free(wait->tables[i].log);
    }
    free(wait->tables);
    free(wait);
}

static struct awaited *add(struct quorum_wait *wait, const struct ch_table *table, uint64_t quorum)
{
    wait->tables = mem_grow(wait->tables, wait->n_tables, sizeof *wait->tables);
    wait->tables[wait->n_tables] = (struct awaited){
        .names = {.database = mem_strdup(table->database), .table = mem_strdup(table->table)},
        .quorum = quorum,
        .least = quorum};
    return &wait->tables[wait->n_tables++];
}

struct replica_watch *quorum_wait_add(struct quorum_wait *wait, const struct ch_table *table,
                                      uint64_t quorum)
{
    struct replica_watch *watch = replica_watch_new(table);
    add(wait, table, quorum)->watch = watch;
    return watch;
}

void quorum_wait_add_log(struct quorum_wait *wait, const struct ch_table *table, uint64_t quorum)
{
    add(wait, table, quorum)->log = replica_log_new(table);
}

void quorum_wait_relax(struct quorum_wait *wait, uint64_t least)
{
    wait->tables[wait->n_tables - 1].least = least;
}

void quorum_wait_add_active(struct quorum_wait *wait)
{
    wait->tables[wait->n_tables - 1].awaits_active = true;
}

/* Goes on to the next table, or ends the look. */
static void conclude(struct quorum_wait *wait, bool is_reached)
{
    char *why = wait->why;
    wait->why = NULL;
    wait->n_reached += is_reached;
    if (is_reached)
        quorum_wait_look(wait, wait->coord, wait->done, wait->arg);
    else
        wait->done(wait->arg, why);
    free(why);
}

/* Says what the current table waits for. Takes the text. */
static void tell(struct quorum_wait *wait, char *what)
{
    const struct ch_table *names = &wait->tables[wait->n_reached].names;
    free(wait->why);
    wait->why =
        mem_printf("waiting for a quorum of %s.%s: %s", names->database, names->table, what);
    free(what);
}

static const json_t *lagging_of(const struct awaited *table)
{
    return table->log ? replica_log_lagging(table->log) : replica_watch_lagging(table->watch);
}

/* Returns the first of these replicas that does not count yet, or NULL. */
static const char *first_lagging(const struct awaited *table, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        if (json_object_get(lagging_of(table), member_at(names, i)))
            return member_at(names, i);
    return NULL;
}

static void active_known(void *arg, int code, struct error *error, const json_t *others)
{
    struct quorum_wait *wait = arg;
    const struct awaited *table = &wait->tables[wait->n_reached];
    size_t n_active = json_array_size(others) + 1;
    if (wait->has_failed) { /* that does not matter if nobody is left to wait for */
        conclude(wait, code == 0 && n_active == 1);
        return;
    }
    const char *lagging = table->awaits_active ? first_lagging(table, others) : NULL;
    if (code)
        tell(wait, mem_strdup(error_message(error)));
    else if (lagging)
        tell(wait, mem_printf("the replica %s is active, and has not caught up", lagging));
    bool has_quorum = wait->copies >= table->quorum || n_active < table->quorum;
    conclude(wait, code == 0 && has_quorum && lagging == NULL);
}

static void looked(void *arg, int code, struct error *error, uint64_t copies)
{
    struct quorum_wait *wait = arg;
    const struct awaited *table = &wait->tables[wait->n_reached];
    wait->copies = copies;
    wait->has_failed = code != 0;
    tell(wait, code ? mem_strdup(error_message(error))
                    : mem_printf("the rows are on %llu of %llu replicas%s",
                                 (unsigned long long)copies, (unsigned long long)table->quorum,
                                 table->watch && replica_watch_has_mutation(table->watch)
                                     ? ", counting only those that have finished the DELETE"
                                     : ""));
    bool is_reached = code == 0 && copies >= table->quorum &&
                      !(table->awaits_active && json_object_size(lagging_of(table)));
    bool may_do_with_fewer =
        code ? table->awaits_active && table->least < 2 : copies >= table->least;
    if (!is_reached && may_do_with_fewer)
        replica_active_load(wait->coord->client, &table->names, active_known, wait);
    else
        conclude(wait, is_reached);
}

void quorum_wait_look(struct quorum_wait *wait, struct coord *coord, quorum_wait_cb *done,
                      void *arg)
{
    wait->coord = coord;
    wait->done = done;
    wait->arg = arg;
    if (wait->n_reached == wait->n_tables)
        done(arg, NULL);
    else if (wait->tables[wait->n_reached].log)
        replica_log_look(wait->tables[wait->n_reached].log, coord->client, &coord->caps, looked,
                         wait);
    else
        replica_watch_look(wait->tables[wait->n_reached].watch, &coord->commits->listings,
                           coord->client, &coord->caps, looked, wait);
}

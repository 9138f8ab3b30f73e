/* SPDX-License-Identifier: Apache-2.0
 *
 * See quorum.h.
 */
#include "op/commit/quorum.h"

#include "base/mem.h"
#include "op/commit/commit_state.h"
#include "op/txn/txn_writes.h"
#include "record/record_delete.h"
#include "tables/replica_log.h"

#include <stdlib.h>

/* A healthy replica fetches a small part within milliseconds. */
#define PAUSE_FIRST_MS 10u
#define PAUSE_MAX_MS   1000u

struct awaited {
    struct ch_table names;
    uint64_t quorum, least;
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

static void counted(void *arg, int code, struct error *error, struct replica_count count)
{
    struct quorum_wait *wait = arg;
    (void)error;
    conclude(wait, code == 0 && count.active < wait->tables[wait->n_reached].quorum);
}

static void looked(void *arg, int code, struct error *error, uint64_t copies)
{
    struct quorum_wait *wait = arg;
    const struct awaited *table = &wait->tables[wait->n_reached];
    const struct ch_table *names = &table->names;
    wait->why =
        code ? mem_printf("waiting for a quorum of %s.%s: %s", names->database, names->table,
                          error_message(error))
             : mem_printf("waiting for a quorum of %s.%s: the rows are on %llu of %llu replicas%s",
                          names->database, names->table, (unsigned long long)copies,
                          (unsigned long long)table->quorum,
                          table->watch && replica_watch_has_mutation(table->watch)
                              ? ", counting only those that have finished the DELETE"
                              : "");
    if (code == 0 && copies >= table->least && copies < table->quorum)
        replica_count_load(wait->coord->client, names, counted, wait);
    else
        conclude(wait, code == 0 && copies >= table->quorum);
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

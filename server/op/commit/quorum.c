/* SPDX-License-Identifier: Apache-2.0
 *
 * See quorum.h.
 */
#include "op/commit/quorum.h"

#include "base/mem.h"
#include "op/commit/commit_state.h"
#include "op/txn/txn_writes.h"
#include "tables/replica_log.h"

#include <stdlib.h>

/* A healthy replica fetches a small part within milliseconds. */
#define PAUSE_FIRST_MS 10u
#define PAUSE_MAX_MS   1000u

struct awaited {
    char *name; /* db.table */
    uint64_t quorum;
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
};

uint64_t quorum_of(const struct chxa_record *record, const struct chxa_target *target)
{
    uint64_t quorum = record->quorum;
    if (record->copy == NULL && record->copies_min > quorum)
        quorum = record->copies_min;
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].quorum > quorum && target_equal(&record->writes[i].target, target))
            quorum = record->writes[i].quorum;
    return quorum;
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
        free(wait->tables[i].name);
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
        .name = mem_printf("%s.%s", table->database, table->table), .quorum = quorum};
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

static void looked(void *arg, int code, struct error *error, uint64_t copies)
{
    struct quorum_wait *wait = arg;
    const struct awaited *table = &wait->tables[wait->n_reached];
    if (code == 0 && copies >= table->quorum) {
        wait->n_reached++;
        quorum_wait_look(wait, wait->coord, wait->done, wait->arg);
        return;
    }
    char *why =
        code ? mem_printf("waiting for a quorum of %s: %s", table->name, error_message(error))
             : mem_printf("waiting for a quorum of %s: the rows are on %llu of %llu replicas",
                          table->name, (unsigned long long)copies,
                          (unsigned long long)table->quorum);
    wait->done(wait->arg, why);
    free(why);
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

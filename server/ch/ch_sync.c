/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_sync.h.
 */
#include "ch/ch_sync.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"

#include <stdlib.h>

/* It explains itself in ClickHouse's log. */
#define NO_PARTITION "chxa-syncs-with-zookeeper"

struct syncing {
    ch_sync_cb *done;
    void *arg;
};

/* Reports success if ClickHouse has refused to forget the partition, which proves that it has asked
 * ZooKeeper. Any other answer is an error. */
static void answered(void *arg, const struct ch_answer *answer)
{
    struct syncing *syncing = arg;
    struct error error = {0};
    bool passes = answer->code == CHXA_E_CLICKHOUSE_UNKNOWN || ch_refusal_passes(answer->ch_code) ||
                  ch_lacks_keeper(answer->ch_code);
    if (answer->code == 0) /* a Replicated database may only have queued it */
        error_set(&error, CHXA_E_CLICKHOUSE_REJECTED,
                  "cannot sync with the table's ZooKeeper: ClickHouse has put the statement off");
    else if (answer->ch_code != CH_CANNOT_FORGET_PARTITION)
        error_set(&error, passes ? CHXA_E_CLICKHOUSE_UNAVAILABLE : answer->code,
                  "cannot sync with the table's ZooKeeper: %s", error_message(answer->error));
    syncing->done(syncing->arg, error.code, &error);
    error_clear(&error);
    free(syncing);
}

void ch_sync_zookeeper(struct ch_client *client, const char *database, const char *table,
                       ch_sync_cb *done, void *arg)
{
    struct syncing *syncing = mem_alloc(sizeof *syncing);
    *syncing = (struct syncing){done, arg};
    ch_run(client, NULL, answered, syncing, "ALTER TABLE %t FORGET PARTITION ID %q", database,
           table, NO_PARTITION);
}

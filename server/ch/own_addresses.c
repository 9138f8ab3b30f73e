/* SPDX-License-Identifier: Apache-2.0
 *
 * See own_addresses.h.
 */
#include "ch/own_addresses.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS 10000u
/* Rows: whether it must be tried, and an address. A host that would need quoting is left out. */
#define LOCAL_SQL                                                                                  \
    "SELECT DISTINCT match(version(), '^1[0-9][.]'), concat("                                      \
    "position(host_name, ':') > 0 AND position(host_name, '[') = 0 ? concat('[', host_name, ']') " \
    ": host_name, ':', toString(port)) AS address FROM system.clusters "                           \
    "WHERE is_local AND match(host_name, '^[][A-Za-z0-9_.:%-]+$') ORDER BY address"

struct own_addresses {
    struct ch_client *client;
    own_addresses_cb *done;
    void *arg;
    struct buf ours, foreign; /* the entries that were tried */
    json_t *rows;             /* ClickHouse's answer */
    size_t at;                /* the next of them */
    const char *trying;       /* within rows */
    struct buf found;
};

bool addresses_contain(const char *addresses, const char *address)
{
    size_t bytes = strlen(address);
    for (const char *at = addresses; at && *at;) {
        size_t len = strcspn(at, ",");
        if (len == bytes && memcmp(at, address, len) == 0)
            return true;
        at += len + (at[len] == ',');
    }
    return false;
}

static void add(struct buf *addresses, const char *address)
{
    buf_printf(addresses, "%s%s", addresses->len ? "," : "", address);
}

static void finish(struct own_addresses *own, bool is_whole)
{
    json_decref(own->rows);
    own->rows = NULL;
    char *found = buf_take(&own->found);
    own->done(own->arg, is_whole ? found : NULL);
    free(found);
}

static void go_on(struct own_addresses *own);

/* Records whether the tried address is ours, and goes on to the next. ClickHouse opens no
 * connection to itself, so an entry that refuses one is another server. */
static void tried(void *arg, const struct ch_answer *answer)
{
    struct own_addresses *own = arg;
    bool refused = answer->code == CHXA_E_CLICKHOUSE_REJECTED;
    if (answer->code && (!refused || ch_is_overloaded(answer->ch_code, answer->body))) {
        finish(own, false);
        return;
    }
    bool is_ours = answer->code == 0 && ch_number(answer->rows, 0, 0) > 0;
    add(is_ours ? &own->ours : &own->foreign, own->trying);
    if (is_ours)
        add(&own->found, own->trying);
    go_on(own);
}

static void try_address(struct own_addresses *own, const char *address)
{
    char *id = mem_printf("chxa:address:%llu", (unsigned long long)clock_monotonic_us());
    char *sql = mem_printf("SELECT count() FROM remote('%s', system.processes) "
                           "WHERE query_id = '%s' AND is_initial_query",
                           address, id);
    const struct ch_statement statement = {
        .sql = sql, .query_id = id, .shape = CH_ROW("n"), .timeout_ms = TIMEOUT_MS};
    own->trying = address;
    ch_query(own->client, &statement, tried, own);
    free(sql);
    free(id);
}

static void go_on(struct own_addresses *own)
{
    while (own->at < ch_row_count(own->rows)) {
        bool needs_try = ch_number(own->rows, own->at, 0);
        const char *address = ch_text(own->rows, own->at++, 1);
        if (!needs_try || addresses_contain(own->ours.data, address)) {
            add(&own->found, address);
        } else if (!addresses_contain(own->foreign.data, address)) {
            try_address(own, address);
            return;
        }
    }
    finish(own, true);
}

static void listed(void *arg, const struct ch_answer *answer)
{
    struct own_addresses *own = arg;
    if (answer->code) {
        finish(own, false);
        return;
    }
    own->rows = json_incref(answer->rows);
    own->at = 0;
    go_on(own);
}

void own_addresses_ask(struct own_addresses *own)
{
    const struct ch_statement statement = {
        .sql = LOCAL_SQL, .shape = CH_ROWS("nt"), .is_routine = true, .timeout_ms = TIMEOUT_MS};
    ch_query(own->client, &statement, listed, own);
}

struct own_addresses *own_addresses_new(struct ch_client *client, own_addresses_cb *done, void *arg)
{
    struct own_addresses *own = mem_alloc(sizeof *own);
    *own = (struct own_addresses){.client = client, .done = done, .arg = arg};
    return own;
}

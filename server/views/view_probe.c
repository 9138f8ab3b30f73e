/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_probe.h. We insert one row into a table that stores nothing, so a view that rereads the
 * table sees either that row or none. The row passes through one view into a table. Two more views
 * follow: one reads from the first view, the other from its target.
 */
#include "views/view_probe.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

/* %s: the database, quoted. */
static const char *const statements[] = {
    "CREATE DATABASE %s",
    "CREATE TABLE %s.source (n UInt64) ENGINE = Null",
    "CREATE TABLE %s.target (n UInt64) ENGINE = Memory",
    "CREATE MATERIALIZED VIEW %s.view TO %s.target AS"
    " SELECT (SELECT count() FROM %s.source) AS n FROM %s.source",
    "CREATE MATERIALIZED VIEW %s.by_name ENGINE = Memory AS SELECT n FROM %s.view",
    "CREATE MATERIALIZED VIEW %s.by_target ENGINE = Memory AS SELECT n FROM %s.target",
    "INSERT INTO %s.source SELECT 1",
    "SELECT (SELECT count() FROM %s.by_name), (SELECT count() FROM %s.by_target),"
    " (SELECT sum(n) FROM %s.target)",
    "DROP DATABASE IF EXISTS %s",
};
#define N_STATEMENTS (sizeof statements / sizeof statements[0])
#define ANSWER       (N_STATEMENTS - 2)
#define DROP         (N_STATEMENTS - 1)

struct probe {
    struct ch_client *client;
    char *database; /* quoted */
    struct ch_caps *caps;
    view_probe_cb *done;
    void *arg;
    size_t at;
};

static void run(struct probe *probe);

static void probe_end(struct probe *probe, int code, struct error *error)
{
    probe->done(probe->arg, code, error);
    free(probe->database);
    free(probe);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct probe *probe = arg;
    bool passes = answer->code && ch_refusal_passes(answer->ch_code);
    if (passes || (answer->code && answer->code != CHXA_E_CLICKHOUSE_REJECTED)) {
        probe_end(probe, passes ? CHXA_E_CLICKHOUSE_UNAVAILABLE : answer->code, answer->error);
        return;
    }
    struct ch_caps *caps = probe->caps;
    if (answer->code && caps->views_trouble == NULL) {
        caps->views_trouble = mem_strdup(error_message(answer->error));
    } else if (probe->at == ANSWER && answer->code == 0) {
        /* Row counts: by_name, by_target, and the view's second read of its source. */
        uint64_t by_name = ch_number(answer->rows, 0, 0), by_target = ch_number(answer->rows, 0, 1);
        caps->views_fire_by_name = by_name == 1 && by_target == 0;
        caps->views_reread_table = ch_number(answer->rows, 0, 2) != 1;
        if (by_name + by_target != 1)
            caps->views_trouble = mem_strdup("they fire in an unknown way");
    }
    if (probe->at == DROP) {
        struct error none = {0};
        probe_end(probe, 0, &none);
        return;
    }
    probe->at = answer->code ? DROP : probe->at + 1;
    run(probe);
}

static void run(struct probe *probe)
{
    struct buf sql = {0};
    const char *from = statements[probe->at], *at;
    for (; (at = strstr(from, "%s")) != NULL; from = at + 2) {
        buf_append(&sql, from, (size_t)(at - from));
        buf_puts(&sql, probe->database);
    }
    buf_puts(&sql, from);
    if (probe->at == ANSWER)
        ch_select(probe->client, CH_ROW("nnn"), answered, probe, "%b", &sql);
    else
        ch_run(probe->client, NULL, answered, probe, "%b", &sql);
}

void view_probe(struct ch_client *client, const char *database, struct ch_caps *caps,
                view_probe_cb *done, void *arg)
{
    struct buf quoted = {0};
    sql_identifier(&quoted, database);
    struct probe *probe = mem_alloc(sizeof *probe);
    *probe = (struct probe){client, buf_take(&quoted), caps, done, arg, 0};
    run(probe);
}

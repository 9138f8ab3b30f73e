/* SPDX-License-Identifier: Apache-2.0
 *
 * See merge_wake.h.
 */
#include "op/commit/merge_wake.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_codes.h"
#include "ch/ch_version.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#define DELAY_MS  250u    /* from a commit to its wake */
#define PAUSE_MS  1000u   /* between two wakes of a small table */
#define DENIED_MS 600000u /* the same without the grants: ClickHouse logs each refusal */
#define STALE_MS  1000u   /* an older answer no longer shows that merges may run */

/* The pause grows with the time of the probe. On a busy server that time says little, so the number of
 * parts bounds the pause too. */
#define PAUSE_PER_PROBE   500u
#define PAUSE_PER_PART_MS 3u
#define PAUSE_MAX_MS      30000u

/* No partition has this id, and the old syntax demands six digits. */
#define PROBE "OPTIMIZE TABLE %t PARTITION ID '000000'"

/* A table that is to be woken, or was a short while ago. */
struct wake {
    TAILQ_ENTRY(wake) link;
    char *database, *table;
    bool is_wanted;
    uint64_t parts;  /* at most; 0: unknown */
    uint64_t due_ms; /* monotonic: not before */
};

struct merge_wakes {
    struct ch_client *client;
    const struct ch_caps *caps;
    TAILQ_HEAD(, wake) all;
    struct wake *running; /* or NULL */
    uint64_t probed_ms, probe_took_ms;
    bool has_warned;
};

struct merge_wakes *merge_wakes_new(struct ch_client *client, const struct ch_caps *caps)
{
    struct merge_wakes *wakes = mem_alloc(sizeof *wakes);
    *wakes = (struct merge_wakes){.client = client, .caps = caps};
    TAILQ_INIT(&wakes->all);
    return wakes;
}

void merge_wakes_add(struct merge_wakes *wakes, const struct ch_table *table)
{
    /* The probe is not tested on older servers. 18.16 looks at each table every ten seconds. */
    if (table->replicated || ch_version_compare(wakes->caps->version, "24.8") < 0)
        return;
    struct wake *wake;
    TAILQ_FOREACH (wake, &wakes->all, link)
        if (strcmp(wake->table, table->table) == 0 && strcmp(wake->database, table->database) == 0)
            break;
    if (wake == NULL) {
        wake = mem_alloc(sizeof *wake);
        wake->database = mem_strdup(table->database);
        wake->table = mem_strdup(table->table);
        wake->due_ms = clock_monotonic_ms() + DELAY_MS;
        TAILQ_INSERT_TAIL(&wakes->all, wake, link);
    }
    wake->is_wanted = true;
    wake->parts = table->n_disks == 1 && !table->tiered ? table->stamp.subfolders : 0;
}

static uint64_t pause_ms(const struct wake *wake, uint64_t probe_took_ms)
{
    uint64_t ms = probe_took_ms * PAUSE_PER_PROBE;
    if (wake->parts && ms > wake->parts * PAUSE_PER_PART_MS)
        ms = wake->parts * PAUSE_PER_PART_MS;
    return ms < PAUSE_MS ? PAUSE_MS : ms > PAUSE_MAX_MS ? PAUSE_MAX_MS : ms;
}

static void ask(struct merge_wakes *wakes, struct buf *sql, ch_answer_cb *done)
{
    /* With one thread, the statements of a PARALLEL WITH run in turn, until one fails. */
    static const struct ch_param params[] = {{"optimize_throw_if_noop", "0"}, {"max_threads", "1"}};
    const struct ch_statement statement = {
        .sql = buf_str(sql),
        .params = params,
        .n_params = sizeof params / sizeof params[0],
    };
    ch_query(wakes->client, &statement, done, wakes);
    buf_clear(sql);
}

static void ended(void *arg, const struct ch_answer *answer)
{
    struct merge_wakes *wakes = arg;
    struct wake *wake = wakes->running;
    bool is_denied = answer->ch_code == CH_ACCESS_DENIED;
    if (is_denied && !wakes->has_warned)
        log_warn("merges may begin late after a commit: grant OPTIMIZE and SYSTEM MERGES to chxad",
                 "table=\"%s.%s\"", wake->database, wake->table);
    else if (answer->code)
        log_debug("merges were not woken", "table=\"%s.%s\" error=\"%s\"", wake->database,
                  wake->table, error_message(answer->error));
    wakes->has_warned = wakes->has_warned || is_denied;
    wake->due_ms =
        clock_monotonic_ms() + (is_denied ? DENIED_MS : pause_ms(wake, wakes->probe_took_ms));
    TAILQ_REMOVE(&wakes->all, wake, link); /* the others go first */
    TAILQ_INSERT_TAIL(&wakes->all, wake, link);
    wakes->running = NULL;
    if (answer->code == 0 || answer->code == CHXA_E_CLICKHOUSE_REJECTED)
        merge_wakes_send(wakes);
}

static void probed(void *arg, const struct ch_answer *answer)
{
    struct merge_wakes *wakes = arg;
    struct wake *wake = wakes->running;
    bool repeats = ch_version_compare(wakes->caps->version, "25.3") >= 0;
    wakes->probe_took_ms = clock_monotonic_ms() - wakes->probed_ms;
    bool is_stale = !repeats && wakes->probe_took_ms > STALE_MS;
    if (answer->code || is_stale) {
        wake->is_wanted = wake->is_wanted || answer->code == 0;
        ended(wakes, answer);
        return;
    }
    struct buf sql = {0};
    if (repeats)
        sql_put(&sql, PROBE " PARALLEL WITH ", wake->database, wake->table);
    sql_put(&sql, "SYSTEM START MERGES %t", wake->database, wake->table);
    ask(wakes, &sql, ended);
}

void merge_wakes_send(struct merge_wakes *wakes)
{
    uint64_t now_ms = clock_monotonic_ms();
    for (struct wake *wake = TAILQ_FIRST(&wakes->all), *next; wake && !wakes->running;
         wake = next) {
        next = TAILQ_NEXT(wake, link);
        if (now_ms < wake->due_ms)
            continue;
        if (wake->is_wanted) {
            struct buf sql = {0};
            wake->is_wanted = false;
            wakes->running = wake;
            wakes->probed_ms = now_ms;
            sql_put(&sql, PROBE, wake->database, wake->table);
            ask(wakes, &sql, probed);
        } else {
            TAILQ_REMOVE(&wakes->all, wake, link);
            free(wake->database);
            free(wake->table);
            free(wake);
        }
    }
}

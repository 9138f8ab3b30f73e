/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_watch.h. The query that replaces a statement may overtake it, and find nothing. So we
 * keep the statement's connection, and send that query until the statement is answered.
 */
#include "op/write/write_watch.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_codes.h"
#include "op/write/write_behind.h"
#include "op/write/write_private.h"
#include "op/write/write_state.h"
#include "proto/human.h"
#include "sql/sql.h"

#include <stdlib.h>

#define TICK_MS      1000U
#define STOP_TICK_MS 100U
#define STOP_MS      5000U
/* For each of our queries. ClickHouse lets the replaced statement take five seconds. */
#define QUERY_MS 10000U
/* A transaction's progress names so many writes. */
#define SHOWN_MAX 3U
/* Between two warnings that writes wait. */
#define QUIET_MS 60000U

struct write_watch {
    struct coord_write *write; /* NULL: it has ended */
    struct coord *coord;
    struct access_caller *runs_as;
    struct write_behind *behind; /* of the last statement; or NULL */
    uv_timer_t timer;
    struct ch_request *poll, *stop;
    uint64_t started_ms, stop_until_ms; /* 0: it is not being stopped */
    bool is_closed, copies;
    bool has_statement; /* else it only shows that the write waits */
    bool waits;         /* `progress` names a limit */
    bool lifts_limit;   /* the statement is the last one that the caller may run at once */
    char *progress;
};

static void free_if_idle(struct write_watch *watch)
{
    if (!watch->is_closed || watch->poll || watch->stop)
        return;
    access_release(watch->runs_as);
    free(watch->progress);
    free(watch);
}

/* ---- progress ---- */

static void publish(struct txn *txn)
{
    const struct coord_write *write;
    struct buf text = {0};
    size_t n = 0;
    TAILQ_FOREACH (write, &txn->write->writes, link)
        if (write->watch && write->watch->progress && n++ < SHOWN_MAX)
            buf_printf(&text, "%swrite %s: %s", text.len ? "; " : "", write->write_id,
                       write->watch->progress);
    if (n > SHOWN_MAX)
        buf_printf(&text, "; and %zu more", n - SHOWN_MAX);
    mem_replace(&txn->progress, n ? buf_str(&text) : NULL);
    buf_clear(&text);
}

/* Sets the write's progress to `what` and the elapsed time, and publishes it. Clears `what`. */
static void show(struct write_watch *watch, struct buf *what)
{
    free(watch->progress);
    watch->progress =
        mem_printf("%s, after %s", buf_str(what),
                   human_duration(HUMAN_ROOM, (int64_t)(clock_monotonic_ms() - watch->started_ms)));
    buf_clear(what);
    publish(watch->write->op.txn);
}

void write_watch_copied(struct write_watch *watch, uint64_t rows, uint64_t of_rows)
{
    struct buf text = {0};
    watch->copies = true;
    buf_printf(&text, "%s of %s rows staged", human_count(HUMAN_ROOM, rows),
               human_count(HUMAN_ROOM, of_rows));
    show(watch, &text);
}

static void polled(void *arg, const struct ch_answer *answer)
{
    struct write_watch *watch = arg;
    watch->poll = NULL;
    if (watch->write && !watch->copies && ch_row_count(answer->rows)) {
        uint64_t read = ch_number(answer->rows, 0, 0), total = ch_number(answer->rows, 0, 1);
        uint64_t written = ch_number(answer->rows, 0, 2);
        struct buf text = {0};
        buf_puts(&text, human_count(HUMAN_ROOM, read));
        if (total >= read && total)
            buf_printf(&text, " of about %s", human_count(HUMAN_ROOM, total));
        buf_printf(&text, " rows read, %s written", human_count(HUMAN_ROOM, written));
        show(watch, &text);
    }
    free_if_idle(watch);
}

static void poll_progress(struct write_watch *watch)
{
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT read_rows, total_rows_approx, written_rows FROM system.processes "
            "WHERE query_id = %q",
            watch->write->query_id);
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .shape = CH_ROWS("nnn"), .timeout_ms = QUERY_MS};
    watch->poll = ch_query(watch->coord->client, &statement, polled, watch);
    buf_clear(&sql);
}

/* Shows the limit for which the write waits, if there is one. */
static void show_limit(struct write_watch *watch)
{
    struct coord_write *write = watch->write;
    struct coord_writes *writes = watch->coord->writes;
    bool is_queued = write->upload && !ch_upload_takes(write->upload);
    char *limit = is_queued ? ch_upload_obstacle(watch->coord->client) : NULL;
    if (limit) {
        struct buf text = {0};
        buf_printf(&text, "waits for %s", limit);
        show(watch, &text);
    } else if (watch->waits) {
        mem_replace(&watch->progress, NULL);
        publish(write->op.txn);
    }
    if (limit && clock_monotonic_ms() >= writes->quiet_until_ms) {
        writes->quiet_until_ms = clock_monotonic_ms() + QUIET_MS;
        log_warn("a write waits for others to end", "xid=%s limit=\"%s\"", write->op.xid, limit);
    }
    watch->waits = limit != NULL;
    free(limit);
}

/* ---- stopping ---- */

static void replaced(void *arg, const struct ch_answer *answer)
{
    struct write_watch *watch = arg;
    watch->stop = NULL;
    watch->lifts_limit |= answer->ch_code == CH_TOO_MANY_SIMULTANEOUS_QUERIES;
    free_if_idle(watch);
}

/* Stops the write's statement, by sending a query with the same login and id. */
static void replace_statement(struct write_watch *watch)
{
    static const struct ch_param params[] = {{"replace_running_query", "1"},
                                             {"max_concurrent_queries_for_user", "0"}};
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    if (watch->stop || watch->coord->halted)
        return;
    const struct ch_statement statement = {
        .sql = "SELECT 1",
        .query_id = watch->write->query_id,
        .params = params,
        .n_params = watch->lifts_limit ? 2 : 1,
        .account = account,
        .n_account = watch->runs_as ? access_account(watch->runs_as, account) : 0,
        .timeout_ms = QUERY_MS,
    };
    watch->stop = ch_query(watch->coord->client, &statement, replaced, watch);
}

static void tick(uv_timer_t *timer)
{
    struct write_watch *watch = timer->data;
    struct coord_write *write = watch->write;
    if (watch->coord->halted)
        return;
    if (watch->stop_until_ms == 0) {
        show_limit(watch);
        if (!watch->has_statement)
            return;
        if (write->probe)
            write->probe(write->arg);
        bool is_sent = write->is_filling || (write->upload && ch_upload_takes(write->upload));
        if (is_sent && !watch->copies && watch->poll == NULL)
            poll_progress(watch);
    } else if (write->upload && clock_monotonic_ms() < watch->stop_until_ms) {
        replace_statement(watch);
    } else if (write->upload) {
        log_warn("a statement does not stop: KILL QUERY if it goes on",
                 "xid=%s write_id=%s query_id=%s", write->op.xid, write->write_id, write->query_id);
        ch_request_cancel(write->upload);
    }
}

void write_watch_stop(struct write_watch *watch)
{
    struct coord_write *write = watch->write;
    watch->stop_until_ms = clock_monotonic_ms() + STOP_MS;
    if (watch->has_statement && write->body_ended && ch_upload_takes(write->upload))
        uv_timer_start(&watch->timer, tick, 0, STOP_TICK_MS);
    else /* it waits for its rows, or for a connection */
        ch_request_cancel(write->upload);
}

void write_watch_answered(struct write_watch *watch, const struct ch_answer *answer)
{
    if (watch && watch->has_statement &&
        (answer->code == CHXA_E_CLICKHOUSE_UNKNOWN || answer->code == CHXA_E_CANCELLED))
        replace_statement(watch);
}

/* ---- life ---- */

void write_watch_start(struct coord_write *write)
{
    if (write->watch)
        return;
    struct write_watch *watch = write->watch = mem_alloc(sizeof *watch);
    watch->write = write;
    watch->coord = write->op.coord;
    watch->started_ms = clock_monotonic_ms();
    uv_timer_init(watch->coord->loop, &watch->timer);
    watch->timer.data = watch;
    uv_timer_start(&watch->timer, tick, TICK_MS, TICK_MS);
}

void write_watch_statement(struct coord_write *write, struct access_caller *runs_as)
{
    write_watch_start(write);
    struct write_watch *watch = write->watch;
    watch->has_statement = true;
    access_release(watch->runs_as);
    watch->runs_as = access_hold(runs_as);
    write_behind_end(watch->behind);
    watch->behind = write_behind_start(write);
}

static void closed(uv_handle_t *timer)
{
    struct write_watch *watch = timer->data;
    watch->is_closed = true;
    free_if_idle(watch);
}

void write_watch_end(struct write_watch *watch)
{
    if (watch == NULL)
        return;
    write_behind_end(watch->behind);
    watch->write->watch = NULL;
    publish(watch->write->op.txn);
    watch->write = NULL;
    uv_close((uv_handle_t *)&watch->timer, closed);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks ClickHouse for its version every few seconds, to learn whether it answers. Every
 * access_cache_ms, it also asks whether the account still sees all tables (account_grants.h).
 *
 *   down    No check has succeeded for clickhouse_down_ms. /readyz then says so.
 *   silent  Neither a check nor any other statement was answered for session_timeout_ms, and another
 *           node runs. This node then refuses requests, and gives up its lock (resign.c).
 *   loading A statement of ours has had to wait, and ClickHouse has not loaded all its tables since
 *           its start. Some system tables wait for that, whatever a query's WHERE says.
 *
 * A check waits in no queue of ours, so slow statements do not make a healthy server silent.
 */
#include "op/node/node.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/node/node_state.h"
#include "tables/hidden/account_grants.h"

#include <stdlib.h>
#include <string.h>

#define ASK_MAX_MS   5000u
#define SIGHT_MIN_MS 1000u
/* A longer pause between two sweeps was this process's own, and says nothing about ClickHouse. */
#define SWEEP_MAX_MS 1000u
/* A machine that shuts down ends both processes. This node then has no reason to wait. */
#define STOPPING_MS 1000u
/* When a statement has waited for so long, the checks also ask whether ClickHouse is loading. */
#define WAITED_MS 1000u

#define VERSION_SQL "SELECT version() FORMAT TabSeparated"
#define LOADING_SQL                                                                                \
    "SELECT version(), (SELECT count() > 0 FROM system.asynchronous_loader WHERE status = "        \
    "'PENDING') "                                                                                  \
    "FORMAT TabSeparated"
#define LOADING                                                                                    \
    "ClickHouse is still loading its tables, and writes and commits wait for that: see "           \
    "system.asynchronous_loader"

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static bool another_node_runs(const struct coord *coord)
{
    size_t n = 0;
    const struct store_node *nodes = coord->store ? store_directory(coord->store, &n) : NULL;
    for (size_t i = 0; i < n; i++)
        if (nodes[i].live && strcmp(nodes[i].name, coord->config->node) != 0)
            return true;
    return false;
}

/* ---- the check ---- */

/* Tells the process to exit if ClickHouse has another version now, because the capabilities probed
 * at startup are valid for one version only. An empty answer is ignored: the account may have
 * limits that truncate results. */
static void check_version(struct coord *coord, const char *now)
{
    const char *before = coord->caps.version;
    size_t len = strcspn(now, "\t\n");
    if (len == 0 || (strlen(before) == len && memcmp(before, now, len) == 0))
        return;
    log_error("ClickHouse has another version now: exiting, to be started again",
              "before=%s now=%.*s", before, (int)len, now);
    coord->node->on_outdated(coord->node->on_ready_arg);
}

static void note_up(struct coord *coord)
{
    coord->node->seen_ms = clock_monotonic_ms();
    if (coord->node->clickhouse_down)
        log_info("ClickHouse answers again", "%s", "");
    mem_replace(&coord->node->clickhouse_down, NULL);
}

/* Marks ClickHouse as down once it has not answered for clickhouse_down_ms, and logs that once. */
static void note_down(struct coord *coord)
{
    struct coord_node *node = coord->node;
    uint64_t away_ms = clock_monotonic_ms() - node->seen_ms;
    if (coord->config->clickhouse_down_ms == 0 || away_ms < coord->config->clickhouse_down_ms)
        return;
    if (node->clickhouse_down == NULL)
        log_error("ClickHouse does not answer", "away_ms=%llu error=\"%s\"",
                  (unsigned long long)away_ms, node->missed);
    free(node->clickhouse_down);
    node->clickhouse_down = mem_printf("ClickHouse has not answered for %llu s: %s",
                                       (unsigned long long)(away_ms / 1000), node->missed);
}

/* Records and logs when ClickHouse starts or stops loading its tables. */
static void note_loading(struct coord *coord, bool is_loading)
{
    if (is_loading == (coord->loading != NULL))
        return;
    coord->loading = is_loading ? LOADING : NULL;
    if (is_loading)
        log_warn(LOADING, "%s", "");
    else
        log_info("ClickHouse is no longer loading its tables", "%s", "");
    if (coord->recovery && coord->store_ready)
        coord_set_not_ready(coord, is_loading ? LOADING : "recovering");
}

/* Updates the node's state from one check, and wakes the waiting operations if ClickHouse is back.
 * An exception counts as an answer. */
static void answered(void *arg, const struct ch_answer *answer)
{
    struct coord *coord = arg;
    struct coord_node *node = coord->node;
    bool is_up = answer->code == 0 || answer->code == CHXA_E_CLICKHOUSE_REJECTED;
    bool is_back = is_up && node->missed;
    node->asking = false;
    node->asked_ms = clock_monotonic_ms();
    mem_replace(&node->missed, is_up ? NULL : error_message(answer->error));
    if (coord->stopping || node->seen_ms == 0) /* recovery says what it waits for */
        return;
    if (answer->code == 0)
        check_version(coord, answer->body);
    note_loading(coord, answer->code == 0 && strstr(answer->body, "\t1"));
    if (is_up)
        note_up(coord);
    else
        note_down(coord);
    if (is_back)
        coord_wake_all(coord);
}

/* True if the next check should start. One runs at a time: after a pause if the last was answered,
 * and else immediately. The pause is shorter if another node could take over. */
static bool is_due(const struct coord *coord, uint64_t now_ms)
{
    const struct coord_node *node = coord->node;
    uint64_t down_ms = coord->config->clickhouse_down_ms;
    uint64_t pause_ms = down_ms ? least(down_ms / 4, ASK_MAX_MS) : ASK_MAX_MS;
    uint64_t last_ms = node->asked_ms ? node->asked_ms : node->seen_ms;
    if (another_node_runs(coord) || coord->silence)
        pause_ms = coord->stopping ? 0 : least(pause_ms, coord->config->session_timeout_ms / 5);
    else if (coord->stopping || node->seen_ms == 0)
        return false;
    return !node->asking && (node->missed || now_ms >= last_ms + pause_ms);
}

/* Asks for ClickHouse's version. If statements have had to wait, also asks whether it is loading
 * tables. */
static void send_check(struct coord *coord)
{
    uint64_t down_ms = coord->config->clickhouse_down_ms;
    uint64_t half_ms = coord->config->session_timeout_ms / 2;
    uint64_t timeout_ms = half_ms > ASK_MAX_MS ? half_ms : ASK_MAX_MS;
    bool may_load = coord->loading || ch_client_waited_ms(coord->client) >= WAITED_MS;
    const struct ch_statement statement = {
        .sql = may_load && coord->caps.has_loader ? LOADING_SQL : VERSION_SQL,
        .is_health_check = true,
        .is_routine = true,
        .timeout_ms = down_ms ? least(down_ms, timeout_ms) : timeout_ms,
    };
    coord->node->asking = true;
    ch_query(coord->client, &statement, answered, coord);
}

/* ---- the account's sight ---- */

static void sight_known(void *arg, int code, struct error *error)
{
    struct coord *coord = arg;
    (void)code;
    (void)error;
    coord->node->asks_sight = false;
}

/* Renews a yes. After any other answer, the next write asks. */
static void renew_sight(struct coord *coord, uint64_t now_ms)
{
    uint64_t age_ms = coord->config->access_cache_ms;
    if (!coord->caps.sees_all_tables || coord->caps.lacks_access_control || coord->stopping ||
        coord->node->asks_sight || coord->node->missed ||
        now_ms < coord->caps.sight_ms + (age_ms > SIGHT_MIN_MS ? age_ms : SIGHT_MIN_MS))
        return;
    coord->node->asks_sight = true;
    account_grants_ask(coord->client, &coord->caps, sight_known, coord);
}

/* ---- silence ---- */

/* Makes the node refuse requests and give up its statements, for the reason `why`, which it takes
 * over. NULL ends that, because ClickHouse answers again. */
static void set_silence(struct coord *coord, char *why)
{
    free(coord->silence);
    coord->silence = why;
    coord->node->silenced_ms = clock_monotonic_ms();
    coord_tell_not_ready(coord);
    ch_client_give_up(coord->client, why);
    coord_wake_all(coord);
}

/* Adds to the time for which ClickHouse has left our checks unanswered. Any answer resets it. */
static void count_silence(struct coord *coord, uint64_t passed_ms)
{
    struct coord_node *node = coord->node;
    uint64_t answers = ch_client_answers(coord->client);
    if (answers != node->answers)
        node->silent_ms = 0;
    else if (node->asking || node->missed)
        node->silent_ms += least(passed_ms, SWEEP_MAX_MS);
    node->answers = answers;
}

void health_sweep(struct coord *coord, uint64_t now_ms, uint64_t passed_ms)
{
    const struct coord_node *node = coord->node;
    uint64_t limit_ms =
        coord->stopping && node->missed ? STOPPING_MS : coord->config->session_timeout_ms;
    count_silence(coord, passed_ms);
    if (coord->silence && node->silent_ms == 0)
        set_silence(coord, NULL);
    else if (!coord->silence && node->silent_ms >= limit_ms && another_node_runs(coord))
        set_silence(coord, mem_printf("node %s has stepped aside until its ClickHouse answers "
                                      "again, so use another node: %s",
                                      coord->config->node,
                                      node->missed ? node->missed : "ClickHouse seems frozen"));
    if (is_due(coord, now_ms))
        send_check(coord);
    renew_sight(coord, now_ms);
}

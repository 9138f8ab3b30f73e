/* SPDX-License-Identifier: Apache-2.0
 *
 * See unfit.h. A look at a suspect table asks our ClickHouse, and then all other nodes at once.
 */
#include "op/copies/unfit.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/copies/copies_state.h"
#include "op/shards/peers.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define SUSPECTS_MAX 64u /* any other table counts as fit */
#define ASK_MS       5000u
#define POLL_MS      100u
#define FRESH_MS     1000u   /* a look counts for so long */
#define PATIENCE_MS  5000u   /* with writes: a replica is read-only while it renews its session */
#define REMEMBER_MS  900000u /* after a client has last needed the table */

struct suspect {
    struct coord *coord;
    char *database, *table; /* NULL: the place was never used */
    char *why;              /* the node is unfit for it, by the last look; or NULL */
    uint64_t since_ms, looked_ms, needed_ms; /* monotonic */
    /* The running look */
    size_t n_asked;
    const char *fault; /* of the table here */
    bool is_elsewhere;
};

/* ---- a look ---- */

/* Counts one answer. After the last, marks this node unfit if another can write to the table, and
 * warns if that is new. */
static void one_answered(struct suspect *suspect)
{
    if (--suspect->n_asked)
        return;
    bool was_unfit = suspect->why != NULL;
    suspect->looked_ms = clock_monotonic_ms();
    mem_replace(&suspect->why, NULL);
    if (!suspect->is_elsewhere)
        return;
    suspect->why =
        mem_printf("the table %s.%s %s at node %s, and another node can write to it",
                   suspect->database, suspect->table, suspect->fault, suspect->coord->config->node);
    if (was_unfit)
        return;
    suspect->since_ms = suspect->looked_ms;
    log_warn("sending clients to other nodes", "reason=\"%s\"", suspect->why);
}

/* Notes if the other node can write to the table. */
static void peer_answered(void *arg, const struct peer_answer *answer)
{
    struct suspect *suspect = arg;
    if (answer->code == 0 && json_is_false(json_object_get(answer->body, "read_only")))
        suspect->is_elsewhere = true;
    one_answered(suspect);
}

/* Asks every other live node whether it would accept an INSERT into the table. */
static void ask_peers(struct suspect *suspect)
{
    struct coord *coord = suspect->coord;
    struct buf insert = {0};
    sql_put(&insert, "INSERT INTO %t FORMAT Native", suspect->database, suspect->table);
    const struct ch_param query = {"query", buf_str(&insert)};
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    for (size_t i = 0; i < n; i++) {
        if (!nodes[i].live || strcmp(nodes[i].name, coord->config->node) == 0)
            continue;
        const struct peer_request request = {.node = nodes[i].name,
                                             .method = "GET",
                                             .path = "/v1/target",
                                             .params = &query,
                                             .n_params = 1,
                                             .timeout_ms = ASK_MS};
        suspect->n_asked++;
        peers_ask(coord->peers, &request, peer_answered, suspect);
    }
    buf_clear(&insert);
}

/* Asks the other nodes if the table is missing or read-only here. */
static void clickhouse_answered(void *arg, const struct ch_answer *answer)
{
    struct suspect *suspect = arg;
    suspect->fault = NULL;
    if (answer->code == 0 && !suspect->coord->stopping) {
        bool exists = ch_number(answer->rows, 0, 0), is_readonly = ch_number(answer->rows, 0, 1);
        if (exists == is_readonly)
            suspect->fault = exists ? "is read-only" : "does not exist, or is hidden from chxad,";
    }
    if (suspect->fault)
        ask_peers(suspect);
    one_answered(suspect);
}

/* Starts a check of the table, by asking our ClickHouse whether it exists and is writable. */
static void look(struct suspect *suspect)
{
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT (SELECT count() FROM system.tables WHERE database = %q AND name = %q),"
            " (SELECT count() FROM system.replicas WHERE database = %q AND table = %q"
            " AND is_readonly)",
            suspect->database, suspect->table, suspect->database, suspect->table);
    suspect->n_asked = 1;
    suspect->is_elsewhere = false;
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .shape = CH_ROW("nn"), .timeout_ms = ASK_MS};
    ch_query_tables(suspect->coord->client, &statement, clickhouse_answered, suspect);
    buf_clear(&sql);
}

/* Looks again if the last look ended before that time. */
static void look_since(struct suspect *suspect, uint64_t time_ms)
{
    if (suspect->n_asked == 0 && suspect->looked_ms < time_ms)
        look(suspect);
}

/* ---- the suspects ---- */

/* True if a client has needed the table recently, so that its entry must not be reused. */
static bool is_in_use(const struct suspect *suspect, uint64_t now_ms)
{
    return now_ms < suspect->needed_ms + (suspect->why ? REMEMBER_MS : FRESH_MS);
}

/* Returns the table's entry, taking an unused one if it has none. Returns NULL if all are in
 * use. */
static struct suspect *find_or_add_suspect(struct coord *coord, const char *database,
                                           const char *table)
{
    struct suspect *spare = NULL;
    if (coord->copies->suspects == NULL)
        coord->copies->suspects = mem_array(SUSPECTS_MAX, sizeof *spare);
    for (size_t i = 0; i < SUSPECTS_MAX; i++) {
        struct suspect *one = &coord->copies->suspects[i];
        if (one->n_asked == 0 && !is_in_use(one, clock_monotonic_ms()))
            spare = one;
        else if (one->table && strcmp(one->table, table) == 0 &&
                 strcmp(one->database, database) == 0)
            return one;
    }
    if (spare) {
        spare->coord = coord;
        spare->looked_ms = 0;
        mem_replace(&spare->database, database);
        mem_replace(&spare->table, table);
        mem_replace(&spare->why, NULL);
    }
    return spare;
}

bool unfit_ends_step(struct op *op, const char *database, const char *table)
{
    struct txn *txn = op->txn;
    bool may_leave = txn->fails_over && txn->record.state == CHXA_INITIALIZED && !txn->noted &&
                     !txn->doubt && !op->coord->stopping;
    struct suspect *suspect = may_leave ? find_or_add_suspect(op->coord, database, table) : NULL;
    if (suspect == NULL)
        return false;
    uint64_t now_ms = suspect->needed_ms = clock_monotonic_ms();
    /* A good answer lasts, or a step with several suspects might never have them all. */
    if (suspect->why || suspect->looked_ms == 0 || op->tries == 1)
        look_since(suspect, now_ms - FRESH_MS);
    if (suspect->n_asked == 0 && suspect->why == NULL)
        return false;
    if (suspect->n_asked || (txn->record.has_writes && now_ms < suspect->since_ms + PATIENCE_MS)) {
        op_retry(op, NULL, POLL_MS);
    } else {
        mem_replace(&txn->unfit, suspect->why);
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", suspect->why);
    }
    return true;
}

const char *coord_unfit(struct coord *coord)
{
    const char *why = NULL;
    uint64_t now_ms = clock_monotonic_ms();
    for (size_t i = 0; coord->copies->suspects && i < SUSPECTS_MAX; i++) {
        struct suspect *suspect = &coord->copies->suspects[i];
        if (suspect->why && is_in_use(suspect, now_ms)) {
            look_since(suspect, now_ms - FRESH_MS); /* for later begins */
            why = suspect->why;
        }
    }
    return why;
}

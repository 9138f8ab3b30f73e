/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the store's size with store_bytes_budget and store_bytes_max. See growth.h.
 *
 * Retention counts the store in each round. Until the next one, we add what this node has finished
 * since. So only the records of other nodes, and removals, are noticed late.
 */
#include "op/node/growth/growth.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"
#include "op/node/node_state.h"
#include "proto/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ALWAYS       1U         /* as store_bytes_budget */
#define USUAL_BUDGET 250000000U /* for the warning, if that is ALWAYS */
#define HOUR_MS      3600000U
#define MINUTE_MS    60000U
#define LOAD_DIGITS  16U /* see make_xid in client/tool/cmd_load.c */
#define MB           1e6

static bool is_zookeeper(const struct coord *coord)
{
    return strcmp(store_kind(coord->store), "zookeeper") == 0;
}

static struct store_size size_now(const struct coord *coord)
{
    struct store_size size = coord->node->budget.size;
    uint64_t added = store_finished_bytes(coord->store) - coord->node->budget.finished_bytes;
    size.bytes += added;
    size.recent_bytes += is_zookeeper(coord) ? added : 0;
    return size;
}

bool store_budget_is_full(const struct coord *coord)
{
    return coord->config->store_bytes_max && size_now(coord).bytes > coord->config->store_bytes_max;
}

/* Returns the size that the store should keep to; UINT64_MAX: any. */
static uint64_t budget_bytes(const struct coord *coord)
{
    const struct config *config = coord->config;
    uint64_t budget =
        config->store_bytes_budget == ALWAYS ? USUAL_BUDGET : config->store_bytes_budget;
    if (!is_zookeeper(coord))
        budget = UINT64_MAX;
    return config->store_bytes_max && config->store_bytes_max < budget ? config->store_bytes_max
                                                                       : budget;
}

/* ---- the forecast ---- */

/* Returns the rate of the records that stay for retention_ms. A new store counts as an hour old, so
 * that its first transactions raise no alarm. */
static double bytes_per_ms(const struct coord *coord, const struct store_size *size)
{
    uint64_t age_ms = store_age_ms(coord->store);
    uint64_t past_ms = age_ms < HOUR_MS           ? HOUR_MS
                       : age_ms < STORE_RECENT_MS ? age_ms
                                                  : STORE_RECENT_MS;
    if (past_ms > coord->config->retention_ms)
        past_ms = coord->config->retention_ms;
    return (double)size->recent_bytes / (double)past_ms;
}

/* Returns the part of the size that a lower retention_ms would not reduce. */
static double fixed_bytes(const struct store_size *size)
{
    return (double)(size->name_bytes + size->checkpointed_bytes);
}

static double forecast_bytes(const struct coord *coord, const struct store_size *size)
{
    return fixed_bytes(size) + bytes_per_ms(coord, size) * (double)coord->config->retention_ms;
}

/* Appends the forecast, which is over the budget, and the retention_ms that fits. */
static void put_forecast(struct buf *text, const struct coord *coord, const struct store_size *size,
                         double budget)
{
    double room = budget - fixed_bytes(size);
    uint64_t minutes = room > 0 ? (uint64_t)(room / bytes_per_ms(coord, size) / MINUTE_MS) : 0;
    buf_printf(text, ". At the recent rate it will take %.1f MB", forecast_bytes(coord, size) / MB);
    if (minutes >= 120)
        buf_printf(text, "; retention_ms = %" PRIu64 "h would fit", minutes / 60);
    else if (minutes)
        buf_printf(text, "; retention_ms = %" PRIu64 "m would fit", minutes);
    else
        buf_puts(text, "; no retention_ms would fit");
    if (minutes)
        buf_puts(text, ", but a later retry would store its rows again");
    buf_puts(text, ". If ZooKeeper has the heap, raise the budget instead");
}

char *coord_store_warning(const struct coord *coord)
{
    const struct config *config = coord->config;
    struct store_size size = size_now(coord);
    uint64_t budget = budget_bytes(coord);
    bool outgrows = forecast_bytes(coord, &size) > (double)budget;
    struct buf text = {0};
    if (size.bytes <= budget && !outgrows)
        return NULL;
    buf_printf(&text, "the store takes about %.1f MB%s, and its budget is %.1f MB (%s)",
               (double)size.bytes / MB, is_zookeeper(coord) ? " of ZooKeeper's heap" : "",
               (double)budget / MB,
               budget == config->store_bytes_max ? "store_bytes_max" : "store_bytes_budget");
    if (store_budget_is_full(coord))
        buf_puts(&text, ". It is over store_bytes_max, so new ids are refused");
    if (outgrows)
        put_forecast(&text, coord, &size, (double)budget);
    if (size.name_bytes > budget / 2)
        buf_printf(
            &text,
            ". Names of loads and sinks take %.1f MB, which chxa retire frees after retention_ms",
            (double)size.name_bytes / MB);
    if (size.checkpointed_bytes > budget / 2)
        buf_printf(&text, ". The records of sinks take %.1f MB: lower sink_retention_ms",
                   (double)size.checkpointed_bytes / MB);
    buf_puts(&text, ". See store-size.md");
    return buf_take(&text);
}

/* ---- after a count ---- */

static void warn(struct coord *coord)
{
    struct store_budget *budget = &coord->node->budget;
    char *warning = coord_store_warning(coord);
    if (warning && (clock_monotonic_ms() >= budget->quiet_until_ms ||
                    (store_budget_is_full(coord) && !budget->was_full))) {
        log_warn("the store is outgrowing its budget", "detail=\"%s\"", warning);
        budget->quiet_until_ms = clock_monotonic_ms() + HOUR_MS;
        budget->was_full = store_budget_is_full(coord);
    }
    free(warning);
}

void store_budget_counted(struct coord *coord, const struct store_size *size)
{
    uint64_t budget = budget_bytes(coord);
    coord->node->budget.size = *size;
    coord->node->budget.finished_bytes = store_finished_bytes(coord->store);
    metrics_set(METRIC_store_bytes, (double)size->bytes, store_kind(coord->store));
    if (is_zookeeper(coord))
        metrics_set(METRIC_store_forecast_bytes, forecast_bytes(coord, size), NULL);
    if (budget != UINT64_MAX)
        metrics_set(METRIC_store_budget_bytes, (double)budget, NULL);
    warn(coord);
    if (size->bytes > budget || size->bytes > coord->config->store_bytes_budget ||
        coord->config->store_bytes_budget == ALWAYS)
        early_removal_start(coord);
}

/* ---- the limit ---- */

/* True if another transaction needs this one in order to end. Its meta then names that one: in a
 * conversion, in the pointer to a query id's new run, and in the helpers of the Python package. */
static bool serves_another(const struct chxa_record *record)
{
    json_t *meta = record->meta ? json_loads(record->meta, 0, NULL) : NULL;
    bool serves = json_object_size(meta) == 1 &&
                  (json_object_get(meta, "converts") || json_object_get(meta, "receipts_of") ||
                   json_object_get(meta, "repeats") ||
                   (json_object_get(meta, "run") && chxa_has_prefix(record->xid, "insert:")));
    json_decref(meta);
    return serves;
}

/* True if the id is as `chxa load` makes one up: "load:<file>:<16 hex digits>". A client may have
 * chosen such an id too, so own_id_of does not know it, and its record stays for retention_ms. */
static bool is_unnamed_load(const struct chxa_record *record)
{
    if (record->sink || !chxa_has_prefix(record->xid, "load:"))
        return false;
    const char *colon = strrchr(record->xid + strlen("load:"), ':');
    return colon && strlen(colon + 1) == LOAD_DIGITS &&
           strspn(colon + 1, "0123456789abcdef") == LOAD_DIGITS;
}

int store_budget_check(const struct coord *coord, const struct chxa_record *record,
                       struct error *error)
{
    if (!store_budget_is_full(coord) || record->checkpointed || record->replaces ||
        own_id_of(record) != OWN_NONE || chxa_has_prefix(record->xid, TXN_SELF_TEST_PREFIX) ||
        chxa_has_prefix(record->xid, "chxa-doctor:") || serves_another(record) ||
        is_unnamed_load(record))
        return 0;
    return error_set(error, CHXA_E_BUSY,
                     "the store takes about %.1f MB, which is over store_bytes_max, so it cannot "
                     "remember a new id. Try "
                     "again when older records have expired, or see store-size.md",
                     (double)size_now(coord).bytes / MB);
}

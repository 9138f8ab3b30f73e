/* SPDX-License-Identifier: Apache-2.0
 *
 * Upgrades a store of 0.1.0 ("formats" in store.h): rewrites its finished records, and adds
 * all records to the indexes. Requests are served meanwhile, and several nodes may do it at once.
 *
 * Each record is converted by one change, and the last change says that all are. After a crash, the
 * next run lists the records again, and skips those that are done. Like retention, it pauses after
 * each page for as long as the page took.
 */
#include "op/node/upgrade.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/node/node_state.h"
#include "op/txn/txn.h"

#include <stdlib.h>

#define PAGE         100u
#define RETRY_MIN_MS 100u
#define RETRY_MAX_MS 10000u

struct upgrade_store {
    struct op op;
    uint64_t page_ms;  /* monotonic: when the page was asked for */
    char *page, *next; /* tokens */
    char **xids;       /* this page's records to convert */
    size_t n_xids, in_flight, n_converted;
    bool failed; /* one of them: the page is listed again */
    unsigned n_failures;
};

static op_step_run upgrade_store_list, upgrade_store_convert, upgrade_store_end;

static const struct op_step upgrade_store_steps[] = {
    /* list a page of records */
    {"list", upgrade_store_list, STEP_READS, FOR_UPGRADE},
    /* convert those that need it; back to list */
    {"convert", upgrade_store_convert, STEP_SENDS, FOR_UPGRADE},
    /* record that the store is upgraded */
    {"end", upgrade_store_end, STEP_SENDS, FOR_UPGRADE},
};

OP_KIND(upgrade_store);

void upgrade_store_start(struct coord *coord)
{
    struct upgrade_store *upgrade = mem_alloc(sizeof *upgrade);
    coord->node->retention = &upgrade->op;
    log_info("converting the records of older releases", "%s", "");
    op_start(&upgrade->op, &upgrade_store_kind, coord, NULL, NULL);
}

static void list_again(struct upgrade_store *upgrade)
{
    op_retry(&upgrade->op, upgrade_store_list,
             op_backoff_ms(++upgrade->n_failures, RETRY_MIN_MS, RETRY_MAX_MS));
}

/* ---- list ---- */

/* True if the record must be rewritten: a finished one in an old format, or an open one with a
 * sink. An open record of today's format may have been begun by an older release. */
static bool needs_it(const struct chxa_record *record)
{
    return chxa_state_kind(record->state) == CHXA_KIND_FINAL
               ? record->format < CHXA_RECORD_FORMAT_CONVERTED
               : record->sink != NULL;
}

static void listed(void *arg, const struct store_result *result)
{
    struct upgrade_store *upgrade = arg;
    if (result->code) {
        list_again(upgrade);
        return;
    }
    mem_replace(&upgrade->next, result->next);
    mem_free_texts(upgrade->xids, upgrade->n_xids);
    upgrade->xids = mem_array(result->n_records, sizeof *upgrade->xids);
    upgrade->n_xids = 0;
    for (size_t i = 0; i < result->n_records; i++)
        if (needs_it(&result->records[i]))
            upgrade->xids[upgrade->n_xids++] = mem_strdup(result->records[i].xid);
    op_next(&upgrade->op);
}

static void upgrade_store_list(struct op *op)
{
    struct upgrade_store *upgrade = (struct upgrade_store *)op;
    struct store *store = op->coord->store;
    struct store_filter filter = {.skip_unreadable = true, .after = upgrade->page, .limit = PAGE};
    upgrade->page_ms = clock_monotonic_ms();
    if (store_upgrade_due(store))
        store_list(store, &filter, listed, upgrade);
    else
        op_end(op, 0); /* another node was faster, or an older one runs */
}

/* ---- convert ---- */

static void one_done(struct upgrade_store *upgrade)
{
    struct op *op = &upgrade->op;
    if (--upgrade->in_flight)
        return;
    if (upgrade->failed) {
        list_again(upgrade);
    } else if (upgrade->next) {
        upgrade->n_failures = 0;
        mem_replace(&upgrade->page, upgrade->next);
        op_retry(op, upgrade_store_list, clock_monotonic_ms() - upgrade->page_ms);
    } else {
        op_next(op);
    }
}

/* Counts one record's result. An error has the page listed again, unless the record is gone or its
 * writes cannot be read. Such a record stays as it is. */
static void converted(void *arg, const struct store_result *result)
{
    struct upgrade_store *upgrade = arg;
    int code = result->code;
    upgrade->n_converted += code == 0;
    upgrade->failed =
        upgrade->failed || (code && code != CHXA_E_TXN_NOT_FOUND && code != CHXA_E_INVALID_RECORD);
    one_done(upgrade);
}

static void record_read(void *arg, const struct store_result *result)
{
    struct upgrade_store *upgrade = arg;
    if (result->code)
        converted(upgrade, result);
    else if (needs_it(result->record))
        store_upgrade_record(upgrade->op.coord->store, result->record, converted, upgrade);
    else
        one_done(upgrade);
}

static void upgrade_store_convert(struct op *op)
{
    struct upgrade_store *upgrade = (struct upgrade_store *)op;
    upgrade->failed = false;
    upgrade->in_flight = upgrade->n_xids + 1; /* one until all are started */
    for (size_t i = 0; i < upgrade->n_xids; i++)
        store_get(op->coord->store, upgrade->xids[i], record_read, upgrade);
    op_sent(op);
    one_done(upgrade);
}

/* ---- end ---- */

static void ended(void *arg, const struct store_result *result)
{
    struct upgrade_store *upgrade = arg;
    if (result->code) {
        list_again(upgrade);
        return;
    }
    log_info("the store is upgraded", "records=%zu", upgrade->n_converted);
    op_next(&upgrade->op);
}

static void upgrade_store_end(struct op *op)
{
    store_upgrade_end(op->coord->store, ended, op);
    op_sent(op);
}

static void upgrade_store_finished(struct op *op, int code)
{
    (void)code;
    op->coord->node->retention = NULL;
    op->coord->node->retention_due_ms = 0; /* its interval depends on the indexes */
}

static void upgrade_store_release(struct op *op)
{
    struct upgrade_store *upgrade = (struct upgrade_store *)op;
    mem_free_texts(upgrade->xids, upgrade->n_xids);
    free(upgrade->page);
    free(upgrade->next);
    free(upgrade);
}

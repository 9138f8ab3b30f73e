/* SPDX-License-Identifier: Apache-2.0
 *
 * The index of forgotten sinks, retired/. With it, retention need not read the sinks that are in use,
 * of which each named load leaves one for good.
 *
 * An entry is made before its sink is forgotten, and proves nothing: a list reads the sink too. The
 * list also deletes the entries of sinks that are gone, or in use again.
 *
 * Releases before 0.6.0 made no entries. So the first list *scans* all sinks, makes the missing
 * entries, and sets the data of `retired`. A scan that is cut short starts over with the next list.
 *
 * The page token of a scan is a sink's name. That of the index is "<span>/<entry>".
 */
#include "store/store_zookeeper.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define RETIRED      "retired"
#define INDEX_FORMAT "1"
#define SPAN_SHIFT   21U /* 35 minutes, so a span that is due gets no more entries */
#define SPAN_END     "~" /* sorts after every entry */

/* ---- entries ---- */

static char *span_path(const struct zk_store *zk, uint64_t age_ms)
{
    return mem_printf("%s/" RETIRED "/%08" PRIx64, zk->base_path, age_ms >> SPAN_SHIFT);
}

/* Creates an entry, after the folders that it needs. */
static void entry_make(struct zk_run *run, const char *sink, uint64_t age_ms,
                       void (*done)(struct zk_call *call))
{
    char *span = span_path(run->zk, age_ms);
    char *entry = mem_printf("%s/%012" PRIx64 ":%s", span, age_ms, sink);
    zk_call_create(zk_call_new(run->zk, run, NULL), zk_path_top(run->zk, RETIRED), "");
    zk_call_create(zk_call_new(run->zk, run, NULL), span, "");
    zk_call_create(zk_call_new(run->zk, run, done), entry, "");
}

/* Returns true if the call has succeeded, or failed with `harmless`. Otherwise fails the run. */
static bool goes_on(const struct zk_call *call, int harmless)
{
    if (call->rc == ZOK || call->rc == harmless)
        return true;
    zk_run_finish(call->run, CHXA_E_STORE_UNAVAILABLE);
    return false;
}

static void indexed(struct zk_call *call)
{
    if (goes_on(call, ZNODEEXISTS))
        zk_sink_change(call->run);
}

void zk_sink_forget(struct zk_run *run)
{
    if (run->op->seen.forgotten_age_ms) /* this time it is removed */
        zk_sink_change(run);
    else
        entry_make(run, run->op->sink, run->op->forget_age_ms, indexed);
}

/* ---- the scan ---- */

static void completed(struct zk_call *call)
{
    if (goes_on(call, ZOK))
        zk_run_finish(call->run, 0);
}

/* Ends the page. After the last one, notes that the index is complete. */
static void page_scanned(struct zk_run *run)
{
    struct zk_store *zk = run->zk;
    if (run->op->ret.next) {
        zk_run_finish(run, 0);
        return;
    }
    struct zk_multi *multi = zk_multi_new();
    zk_call_create(zk_call_new(zk, run, NULL), zk_path_top(zk, RETIRED), "");
    zk_multi_set(multi, zk_path_top(zk, RETIRED), INDEX_FORMAT, strlen(INDEX_FORMAT), -1);
    zk_call_multi(zk_call_new(zk, run, completed), multi);
}

static void scan_indexed(struct zk_call *call)
{
    if (goes_on(call, ZNODEEXISTS) && --call->run->piece == 0)
        page_scanned(call->run);
}

/* Indexes the page's forgotten sinks. Older releases have also left a folder for each load. */
static void scan_read(struct zk_run *run)
{
    const struct store_result *ret = &run->op->ret;
    run->piece = 0;
    for (const struct store_sink_entry *entry = ret->sinks; entry < ret->sinks + ret->n_sinks;
         entry++) {
        run->piece += entry->sink.forgotten_age_ms != 0;
        if (entry->sink.forgotten_age_ms)
            entry_make(run, entry->name, entry->sink.forgotten_age_ms, scan_indexed);
        else
            zk_sweep_load(run->zk, entry->name);
    }
    if (run->piece == 0)
        page_scanned(run);
}

static void scan_named(struct zk_run *run, const struct zk_folder *folder)
{
    zk_sinks_name(run->op, folder);
    zk_sinks_read(run, scan_read);
}

static void scan_page(struct zk_run *run)
{
    zk_folder_read(run, ZK_FOLDER_SINKS, zk_path_top(run->zk, "sinks"), run->op->after != NULL,
                   scan_named);
}

/* ---- the list; a page stays within one span ---- */

/* Adds the sink to the page if its entry, call->path, is still right. Otherwise deletes the entry. An
 * unreadable sink is passed over. */
static void due_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct store_result *ret = &run->op->ret;
    struct store_sink sink = {0};
    uint64_t age_ms = 0;
    const char *name = zk_done_entry_xid(strrchr(call->path, '/') + 1, &age_ms);
    if (!goes_on(call, ZNONODE))
        return;
    bool is_known =
        call->rc == ZNONODE || store_sink_decode(call->data, call->data_bytes, &sink) == 0;
    if (is_known && sink.forgotten_age_ms == age_ms)
        ret->sinks[ret->n_sinks++] =
            (struct store_sink_entry){mem_strdup(name), store_sink_copy(&sink)};
    else if (is_known)
        zk_sweep_one(run->zk, mem_strdup(call->path));
    store_sink_clear(&sink);
    if (--run->piece == 0)
        zk_run_finish(run, 0);
}

/* Returns the entry at which the previous page has ended in this span, or NULL. */
static const char *resumed_entry(const struct store_op *op, const char *span)
{
    return op->after && store_has_prefix(op->after, span) ? strchr(op->after, '/') + 1 : NULL;
}

/* Reads the sinks of the span's next entries that are due. */
static void span_listed(struct zk_run *run, const struct zk_folder *folder)
{
    struct store_op *op = run->op;
    const char *span = strrchr(folder->path, '/') + 1;
    const char *resumed = resumed_entry(op, span);
    size_t at = resumed ? zk_folder_find(folder, resumed) : 0;
    op->ret.sinks = mem_array(op->filter.limit, sizeof *op->ret.sinks);
    for (; at < folder->n_names && run->piece < op->filter.limit; at++) {
        uint64_t age_ms = 0;
        const char *sink = zk_done_entry_xid(folder->names[at], &age_ms);
        if (sink == NULL || age_ms >= op->filter.finished_before_age_ms)
            continue;
        struct zk_call *get = zk_call_new(run->zk, run, due_got);
        get->path = mem_printf("%s/%s", folder->path, folder->names[at]);
        zk_call_get(get, zk_path(run->zk, "sinks", sink));
        run->piece++;
    }
    op->ret.next = mem_printf("%s/%s", span, at < folder->n_names ? folder->names[at] : SPAN_END);
    if (folder->n_names == 0)
        zk_sweep_one(run->zk, mem_strdup(folder->path));
    if (run->piece == 0)
        zk_run_finish(run, 0);
}

/* Goes on with the first span that is due, and that no earlier page has finished. */
static void spans_listed(struct zk_call *call)
{
    struct zk_run *run = call->run;
    const struct store_op *op = run->op;
    if (!goes_on(call, ZNONODE))
        return;
    for (size_t i = 0; i < call->n_names; i++) {
        const char *span = call->names[i];
        const char *resumed = resumed_entry(op, span);
        bool is_finished =
            resumed ? strcmp(resumed, SPAN_END) == 0 : op->after && strcmp(span, op->after) < 0;
        if (is_finished ||
            strtoull(span, NULL, 16) << SPAN_SHIFT >= op->filter.finished_before_age_ms)
            continue;
        zk_folder_read(run, ZK_FOLDER_SPAN, zk_path(run->zk, RETIRED, span), resumed != NULL,
                       span_listed);
        return;
    }
    zk_run_finish(run, 0);
}

static void list_page(struct zk_run *run)
{
    zk_call_children(zk_call_new(run->zk, run, spans_listed), zk_path_top(run->zk, RETIRED));
}

static void index_got(struct zk_call *call)
{
    if (!goes_on(call, ZNONODE))
        return;
    if (call->data_bytes)
        list_page(call->run);
    else
        scan_page(call->run);
}

void zk_sinks_forgotten(struct zk_run *run)
{
    if (run->op->after == NULL)
        zk_call_get(zk_call_new(run->zk, run, index_got), zk_path_top(run->zk, RETIRED));
    else if (strchr(run->op->after, '/'))
        list_page(run);
    else
        scan_page(run);
}

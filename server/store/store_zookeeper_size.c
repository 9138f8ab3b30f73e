/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the records in ZooKeeper, and estimates the heap that the store takes.
 *
 * The buckets give the exact number of records. Their mean size comes from the folders of done/, the
 * *spans*: we remember how many entries each has, and the size of a sample of their records. That
 * covers the records of all nodes and releases, and nothing is stored that could drift.
 *
 * A count visits the last hour's spans, and a few of the others in turn. It takes a new sample only of a
 * span whose number of entries has changed. So its cost does not grow with the store.
 *
 * run->piece is the number of unanswered calls, and a call's index is that of its span.
 */
#include "store/store_zookeeper.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define OLD_VISITS    16U
#define FIRST_VISITS  64U /* after a start, until all spans within STORE_RECENT_MS are known */
#define YOUNG_MS      3600000U
#define YOUNG_SAMPLES 32U
#define FEW_SAMPLES   4U /* of an old span, or of `checkpointed` records, which are much alike */
#define NAME_BYTES    (STORE_ZNODE_BYTES + 400)     /* a load's entry in sinks/ */
#define RECORD_BYTES  (3 * STORE_ZNODE_BYTES + 900) /* without any sample */

struct zk_span {
    char *name; /* first, because bsearch compares it */
    bool was_visited;
    size_t n_entries;
    size_t n_samples;
    uint64_t sample_bytes;
};

void zk_spans_free(struct zk_store *zk)
{
    for (size_t i = 0; i < zk->n_spans; i++)
        free(zk->spans[i].name);
    free(zk->spans);
}

static bool is_checkpointed(const struct zk_span *span)
{
    return strchr(span->name, '.') != NULL;
}

/* True if most of the span is within so long before now. */
static bool is_within(const struct zk_store *zk, const struct zk_span *span, uint64_t past_ms)
{
    return zk_done_folder_starts_ms(span->name) + ZK_SPAN_MS / 2 + past_ms >
           store_age_ms(&zk->base);
}

/* Sets the sizes. The young spans are all known. The other records get the mean size of the old
 * spans that are. */
static void add_up(const struct zk_store *zk, struct store_result *ret)
{
    struct store_size *size = &ret->size;
    uint64_t n_others = (uint64_t)ret->version;
    uint64_t young_bytes = 0;
    uint64_t n_old = 0;
    uint64_t old_bytes = 0;
    for (size_t i = 0; i < zk->n_spans; i++) {
        const struct zk_span *span = &zk->spans[i];
        if (span->n_samples == 0)
            continue;
        uint64_t bytes = span->sample_bytes * span->n_entries / span->n_samples;
        if (!is_checkpointed(span) && is_within(zk, span, STORE_RECENT_MS))
            size->recent_bytes += bytes;
        if (is_within(zk, span, YOUNG_MS)) {
            young_bytes += bytes;
            size->checkpointed_bytes += is_checkpointed(span) ? bytes : 0;
            n_others -= span->n_entries < n_others ? span->n_entries : n_others;
        } else {
            n_old += span->n_entries;
            old_bytes += bytes;
        }
    }
    size->bytes =
        size->name_bytes + young_bytes + n_others * (n_old ? old_bytes / n_old : RECORD_BYTES);
}

/* ---- calls ---- */

static struct zk_call *call_new(struct zk_run *run, size_t span, void (*done)(struct zk_call *call))
{
    struct zk_call *call = zk_call_new(run->zk, run, done);
    call->index = span;
    run->piece++;
    return call;
}

/* Fails the run and returns true if ZooKeeper has failed, or a later count has taken over the spans. */
static bool has_failed(const struct zk_call *call)
{
    if ((call->rc == ZOK || call->rc == ZNONODE) && call->run->count == call->zk->n_counts)
        return false;
    zk_run_finish(call->run, CHXA_E_STORE_UNAVAILABLE);
    return true;
}

static void call_ended(struct zk_run *run)
{
    if (--run->piece)
        return;
    add_up(run->zk, &run->op->ret);
    zk_run_finish(run, 0);
}

/* ---- samples ---- */

static void writes_got(struct zk_call *call)
{
    if (has_failed(call))
        return;
    bool has_pieces = call->data && store_has_prefix(call->data, ZK_PIECES);
    call->zk->spans[call->index].sample_bytes +=
        has_pieces ? strtoull(call->data + strlen(ZK_PIECES), NULL, 10) : call->data_bytes;
    call_ended(call->run);
}

static void record_got(struct zk_call *call)
{
    if (has_failed(call))
        return;
    struct zk_span *span = &call->zk->spans[call->index];
    if (call->rc == ZOK) {
        span->n_samples++;
        span->sample_bytes +=
            call->data_bytes + (2 + (uint64_t)call->n_children) * STORE_ZNODE_BYTES;
    }
    if (call->n_children)
        zk_call_get(call_new(call->run, call->index, writes_got),
                    mem_printf("%s/" ZK_WRITES, call->read_path));
    call_ended(call->run);
}

/* Takes one record from each equal stretch of the span. Its place there varies, because a job may
 * leave records of several sizes in a fixed order. */
static void entries_got(struct zk_call *call)
{
    if (has_failed(call))
        return;
    struct zk_span *span = &call->zk->spans[call->index];
    size_t wanted =
        is_within(call->zk, span, YOUNG_MS) && !is_checkpointed(span) ? YOUNG_SAMPLES : FEW_SAMPLES;
    size_t n = call->n_names < wanted ? call->n_names : wanted;
    *span = (struct zk_span){.name = span->name, .was_visited = true, .n_entries = call->n_names};
    for (size_t i = 0; i < n; i++) {
        uint64_t age_ms = 0;
        size_t at = (i * call->n_names + (size_t)random() % call->n_names) / n;
        const char *xid = zk_done_entry_xid(call->names[at], &age_ms);
        if (xid)
            zk_call_get(call_new(call->run, call->index, record_got), zk_path_txn(call->zk, xid));
    }
    call_ended(call->run);
}

static void span_got(struct zk_call *call)
{
    if (has_failed(call))
        return;
    struct zk_span *span = &call->zk->spans[call->index];
    span->was_visited = true;
    if ((size_t)call->n_children != span->n_entries || (span->n_entries && span->n_samples == 0))
        zk_call_children(call_new(call->run, call->index, entries_got),
                         mem_strdup(call->read_path));
    call_ended(call->run);
}

/* ---- the count ---- */

/* Replaces the spans by those that done/ has now, and keeps what is known of them. */
static void renew_spans(struct zk_store *zk, const struct zk_folder *done)
{
    struct zk_span *spans = mem_array(done->n_names, sizeof *spans);
    for (size_t i = 0; i < done->n_names; i++) {
        const struct zk_span *known = zk->n_spans ? bsearch(&done->names[i], zk->spans, zk->n_spans,
                                                            sizeof *spans, mem_compare_texts)
                                                  : NULL;
        if (known)
            spans[i] = *known;
        spans[i].name = mem_strdup(done->names[i]);
    }
    zk_spans_free(zk);
    zk->spans = spans;
    zk->n_spans = done->n_names;
}

static void bucket_got(struct zk_call *call)
{
    if (has_failed(call))
        return;
    call->run->op->ret.version += call->n_children;
    call_ended(call->run);
}

static void sinks_got(struct zk_call *call)
{
    if (has_failed(call))
        return;
    call->run->op->ret.size.name_bytes = (uint64_t)call->n_children * NAME_BYTES;
    call_ended(call->run);
}

static void done_listed(struct zk_run *run, const struct zk_folder *done)
{
    struct zk_store *zk = run->zk;
    size_t stride = done->n_names / OLD_VISITS + 1;
    size_t n_first = 0;
    run->count = ++zk->n_counts;
    renew_spans(zk, done);
    for (unsigned i = 0; i < ZK_BUCKETS; i++)
        zk_call_get(call_new(run, 0, bucket_got), mem_printf("%s/txns/%02x", zk->base_path, i));
    zk_call_get(call_new(run, 0, sinks_got), zk_path_top(zk, "sinks"));
    for (size_t i = 0; i < zk->n_spans; i++) {
        uint64_t number = zk_done_folder_starts_ms(zk->spans[i].name) / ZK_SPAN_MS;
        bool is_first = !zk->spans[i].was_visited &&
                        is_within(zk, &zk->spans[i], STORE_RECENT_MS) && n_first++ < FIRST_VISITS;
        if (is_first || is_within(zk, &zk->spans[i], YOUNG_MS) ||
            (number + run->count) % stride == 0)
            zk_call_get(call_new(run, i, span_got), zk_path(zk, "done", zk->spans[i].name));
    }
}

void zk_count(struct zk_run *run)
{
    zk_folders_drop(run->zk, false); /* retention counts once in each round */
    zk_run_sync(run);
    zk_folder_read(run, ZK_FOLDER_DONE, zk_path_top(run->zk, "done"), false, done_listed);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See seen.h.
 */
#include "api/seen.h"

#include "base/hash.h"
#include "base/mem.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

bool seen_is_withheld(struct api_call *call, const char *user, const char *kind, const char *name,
                      api_handler *again)
{
    if (access_sees(call->caller, user))
        return false;
    error_set(&call->refusal, CHXA_E_ACCESS_DENIED, "%s %s belongs to another user", kind, name);
    api_check_watcher(call, again);
    return true;
}

/* ---- lists ---- */

/* The token of a store's page names its last entry, which may be another user's. So we read on
 * until our own page is full, and ends with one of the caller's. */
struct listing {
    struct api_call *call;
    struct store_filter filter; /* for sinks: only prefix and limit */
    bool has_sinks;
    struct store_result page; /* `next` is where the store goes on */
    struct store_result
        whole; /* the store's first page, while we ask whether the caller sees all */
    store_result_cb *done;
    void *arg;
};

static void page_take(struct store_result *page, const struct store_result *result)
{
    *page = (struct store_result){.records = mem_array(result->n_records, sizeof *page->records),
                                  .sinks = mem_array(result->n_sinks, sizeof *page->sinks),
                                  .next = mem_strdup(result->next)};
    for (size_t i = 0; i < result->n_records; i++) {
        page->records[page->n_records++] = result->records[i];
        result->records[i] = (struct chxa_record){0};
    }
    for (size_t i = 0; i < result->n_sinks; i++) {
        page->sinks[page->n_sinks++] = result->sinks[i];
        result->sinks[i] = (struct store_sink_entry){0};
    }
}

static void listing_end(struct listing *listing, const struct store_result *result)
{
    listing->done(listing->arg, result);
    store_result_clear_page(&listing->page);
    store_result_clear_page(&listing->whole);
    free(listing);
}

/* A sink that an operator has released has no user, and yet its last checkpoint. */
static bool is_own_sink(const struct access_caller *caller, const struct store_sink *sink)
{
    return sink->user && access_sees(caller, sink->user);
}

/* True if everybody who owns these entries would get the same page. */
static bool is_all_own(const struct listing *listing, const struct store_result *result)
{
    const struct access_caller *caller = listing->call->caller;
    bool is_own = !result->next || result->n_records + result->n_sinks == listing->filter.limit;
    for (size_t i = 0; i < result->n_records; i++)
        is_own = is_own && access_sees(caller, result->records[i].user) &&
                 !chxa_record_is_claim(&result->records[i]);
    for (size_t i = 0; i < result->n_sinks; i++)
        is_own = is_own && is_own_sink(caller, &result->sinks[i].sink);
    return is_own;
}

/* Moves the caller's entries to our page. Returns true if that is full. */
static bool take_own(struct listing *listing, const struct store_result *result)
{
    struct store_result *page = &listing->page;
    size_t limit = listing->filter.limit;
    mem_replace(&page->next, result->next);
    for (size_t i = 0; i < result->n_records; i++) {
        page->records = mem_grow(page->records, page->n_records, sizeof *page->records);
        page->records[page->n_records++] = result->records[i];
        result->records[i] = (struct chxa_record){0};
    }
    for (size_t i = 0; i < result->n_sinks && page->n_sinks < limit; i++) {
        if (!is_own_sink(listing->call->caller, &result->sinks[i].sink))
            continue;
        page->sinks = mem_grow(page->sinks, page->n_sinks, sizeof *page->sinks);
        page->sinks[page->n_sinks++] = result->sinks[i];
        if (page->n_sinks == limit)
            mem_replace(&page->next, result->sinks[i].name);
        result->sinks[i] = (struct store_sink_entry){0};
    }
    return page->n_records + page->n_sinks == limit;
}

static store_result_cb listed;

static void list_on(struct listing *listing)
{
    const struct api_call *call = listing->call;
    struct store_filter filter = listing->filter;
    filter.after = listing->page.next;
    filter.limit -= listing->page.n_records;
    if (call->is_watcher_asked && !access_sees_all(call->caller))
        filter.user = call->caller->user;
    if (coord_not_ready(call->api->coord))
        listing_end(listing, &(struct store_result){.code = CHXA_E_NOT_READY});
    else if (listing->has_sinks)
        store_sinks(coord_store(call->api->coord), filter.prefix, filter.after, filter.limit,
                    listed, listing);
    else
        store_list(coord_store(call->api->coord), &filter, listed, listing);
}

static void watcher_told(void *arg, int code, struct error *error)
{
    struct listing *listing = arg;
    (void)error;
    if (code)
        listing_end(listing, &(struct store_result){.code = code});
    else if (access_sees_all(listing->call->caller) && !coord_not_ready(listing->call->api->coord))
        listing_end(listing, &listing->whole);
    else
        list_on(listing);
}

static void listed(void *arg, const struct store_result *result)
{
    struct listing *listing = arg;
    struct api_call *call = listing->call;
    if (result->code || access_sees_all(call->caller) ||
        (!call->is_watcher_asked && is_all_own(listing, result))) {
        listing_end(listing, result);
    } else if (!call->is_watcher_asked) {
        page_take(&listing->whole, result);
        api_ask_watcher(call, watcher_told, listing);
    } else if (take_own(listing, result) || !result->next || listing->filter.latest_first) {
        listing_end(listing, &listing->page);
    } else {
        list_on(listing);
    }
}

static void listing_start(struct listing wanted)
{
    struct listing *listing = mem_alloc(sizeof *listing);
    *listing = wanted;
    listing->page.next = mem_strdup(wanted.filter.after);
    list_on(listing);
}

static bool is_no_claim(const char *xid)
{
    size_t len = strlen(CHXA_CLAIM_PREFIX);
    return !chxa_has_prefix(xid, CHXA_CLAIM_PREFIX) || strlen(xid + len) != HASH_HEX_BYTES ||
           strspn(xid + len, "0123456789abcdef") != HASH_HEX_BYTES;
}

void seen_list(struct api_call *call, const struct store_filter *filter, store_result_cb *done,
               void *arg)
{
    struct listing listing = {.call = call, .filter = *filter, .done = done, .arg = arg};
    bool names_claims = filter->prefix && chxa_has_prefix(filter->prefix, CHXA_CLAIM_PREFIX);
    /* A client may choose such an id too, so a list of unfinished ones hides none. */
    if (filter->skip_branches && !filter->unfinished && !names_claims)
        listing.filter.wants = is_no_claim;
    listing_start(listing);
}

void seen_sinks(struct api_call *call, const char *prefix, const char *after, size_t limit,
                store_result_cb *done, void *arg)
{
    const struct store_filter filter = {.prefix = prefix, .after = after, .limit = limit};
    listing_start((struct listing){
        .call = call, .filter = filter, .has_sinks = true, .done = done, .arg = arg});
}

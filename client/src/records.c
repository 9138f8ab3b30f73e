/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads transaction records, singly or by query. Also has chxa_request.
 *
 * Lists are read with one call per page, all under one deadline.
 */
#include "client/src/internal.h"

#include <stdlib.h>
#include <string.h>

#define RECORDS_MAX 1000000u
#define PAGE_LIMIT  1000u

/* ---- records ---- */

static void record_clear(struct chxa_txn_record *record)
{
    char *const texts[] = {record->xid,  record->owner, record->owner_url,
                           record->sink, record->meta,  record->reason};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        free(texts[i]);
}

void chxa_record_free(struct chxa_txn_record *record)
{
    if (record)
        record_clear(record);
    free(record);
}

void chxa_records_free(struct chxa_txn_record *records, size_t n)
{
    for (size_t i = 0; records && i < n; i++)
        record_clear(&records[i]);
    free(records);
}

static char *copy_text(const json_t *json, const char *key, bool *failed)
{
    const char *text = cx_json_text(json, key);
    char *copy = cx_strdup(text);
    if (text && copy == NULL)
        *failed = true;
    return copy;
}

/* Returns false if out of memory. The caller must clear *ret_record either way. */
static bool read_record(const json_t *json, struct chxa_txn_record *ret_record)
{
    bool failed = false;
    *ret_record = (struct chxa_txn_record){
        .xid = copy_text(json, "xid", &failed),
        .state = cx_state_from_name(cx_json_text(json, "state")),
        .owner = copy_text(json, "owner", &failed),
        .owner_url = copy_text(json, "owner_url", &failed),
        .sink = copy_text(json, "sink", &failed),
        .epoch = cx_json_number(json, "epoch"),
        .meta = cx_json_dump(json_object_get(json, "meta"), &failed),
        .reason = copy_text(json, "reason", &failed),
        .blocked = json_is_true(json_object_get(json, "blocked")),
        .heuristic = json_is_string(json_object_get(json, "heuristic")),
        .created_ms = (int64_t)cx_json_number(json, "created_ms"),
        .changed_ms = (int64_t)cx_json_number(json, "changed_ms"),
    };
    const json_t *writes = json_object_get(json, "writes");
    for (size_t i = 0; i < json_array_size(writes); i++) {
        const json_t *write = json_array_get(writes, i);
        if (json_is_string(json_object_get(write, "view")))
            continue; /* a materialized view derived it from another write */
        ret_record->writes++;
        ret_record->rows += cx_json_number(write, "rows");
    }
    return !failed;
}

/* Every server version sends these fields. */
static bool record_whole(const json_t *json)
{
    return cx_json_text(json, "xid") && cx_json_text(json, "owner") &&
           cx_state_from_name(cx_json_text(json, "state")) != CHXA_STATE_UNKNOWN;
}

/* ---- get ---- */

int chxa_get(struct chxa_client *client, const char *xid, struct chxa_txn_record **ret_record,
             struct chxa_error *error)
{
    error = cx_error_start(error);
    int code = cx_check_id("the transaction's id", xid, error);
    if (code)
        return code;
    struct cx_call call;
    code = cx_call_get_txn(client, xid, 0, &call, error);
    struct chxa_txn_record *record = code ? NULL : cx_alloc(sizeof *record);
    if (code == 0 && !record_whole(call.json)) {
        code = cx_fail(error, CHXA_ERR_BAD_ANSWER, "the record lacks its id, owner or state");
    } else if (code == 0 && (record == NULL || !read_record(call.json, record))) {
        code = cx_no_memory(error);
    }
    if (code == 0)
        *ret_record = record;
    else
        chxa_record_free(record);
    cx_call_clear(&call);
    return code;
}

/* ---- recover ---- */

/* True if the text is safe in an HTTP request line. */
static bool is_escaped(const char *text)
{
    for (; *text; text++)
        if ((unsigned char)*text <= 0x20 || (unsigned char)*text >= 0x7f || *text == '#')
            return false;
    return true;
}

struct listing {
    struct chxa_client *client;
    const char *query;        /* or NULL */
    cx_wants_function *wants; /* or NULL */
    uint64_t deadline;
    struct chxa_txn_record *records;
    size_t n, room;
};

static bool grow(struct listing *listing)
{
    if (listing->n < listing->room)
        return true;
    size_t room = listing->room ? 2 * listing->room : 64;
    void *grown = cx_realloc(listing->records, room * sizeof *listing->records);
    if (grown == NULL)
        return false;
    listing->records = grown;
    listing->room = room;
    return true;
}

static int add_page(struct listing *listing, const json_t *page, struct chxa_error *error)
{
    const json_t *list = json_object_get(page, "transactions");
    if (!json_is_array(list))
        return cx_fail(error, CHXA_ERR_BAD_ANSWER, "the answer is not a list of transactions");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *one = json_array_get(list, i);
        if (!record_whole(one))
            return cx_fail(error, CHXA_ERR_BAD_ANSWER, "a record lacks its id, owner or state");
        if (listing->wants && !listing->wants(one))
            continue;
        if (listing->n == RECORDS_MAX)
            return cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                           "more than %u transactions: narrow the query", RECORDS_MAX);
        if (!grow(listing) || !read_record(one, &listing->records[listing->n++]))
            return cx_no_memory(error);
    }
    return 0;
}

static char *list_target(const struct listing *listing, const char *page)
{
    struct cx_buf target = {0};
    cx_buf_printf(&target, "/v1/transactions?limit=%u", PAGE_LIMIT);
    if (listing->query) {
        cx_buf_puts(&target, "&");
        cx_buf_puts(&target, listing->query);
    }
    if (page) {
        cx_buf_puts(&target, "&page=");
        cx_buf_uri(&target, page);
    }
    if (target.failed)
        cx_buf_clear(&target);
    return target.data;
}

/* Reads one page. Frees *page and replaces it with the next page's token. */
static int read_page(struct listing *listing, char **page, struct chxa_error *error)
{
    char *target = list_target(listing, *page);
    struct cx_call call = {.client = listing->client,
                           .method = "GET",
                           .target = target,
                           .deadline = listing->deadline};
    int code = target ? cx_call_run(&call, error) : cx_no_memory(error);
    if (code == 0)
        code = add_page(listing, call.json, error);
    const char *next = cx_json_text(call.json, "next");
    if (code == 0 && next && *page && strcmp(next, *page) == 0)
        code = cx_fail(error, CHXA_ERR_BAD_ANSWER, "the list has no end");
    free(*page);
    *page = code ? NULL : cx_strdup(next);
    if (code == 0 && next && *page == NULL)
        code = cx_no_memory(error);
    cx_call_clear(&call);
    free(target);
    return code;
}

static int by_age(const void *a, const void *b)
{
    const struct chxa_txn_record *left = a, *right = b;
    if (left->created_ms != right->created_ms)
        return left->created_ms < right->created_ms ? -1 : 1;
    return strcmp(left->xid, right->xid);
}

int cx_records_list(struct chxa_client *client, const char *query, cx_wants_function *wants,
                    struct chxa_txn_record **ret_records, size_t *ret_n, struct chxa_error *error)
{
    struct listing listing = {.client = client,
                              .query = query,
                              .wants = wants,
                              .deadline = cx_client_deadline(client, 0)};
    char *page = NULL;
    int code;
    do {
        code = read_page(&listing, &page, error);
    } while (code == 0 && page);
    if (code) {
        chxa_records_free(listing.records, listing.n);
        return code;
    }
    if (listing.n)
        qsort(listing.records, listing.n, sizeof *listing.records, by_age);
    *ret_records = listing.records;
    *ret_n = listing.n;
    return cx_done(error);
}

int chxa_recover(struct chxa_client *client, const char *query,
                 struct chxa_txn_record **ret_records, size_t *ret_n, struct chxa_error *error)
{
    error = cx_error_start(error);
    if (query && !is_escaped(query))
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "query must be as it goes on the wire");
    return cx_records_list(client, query, NULL, ret_records, ret_n, error);
}

/* ---- any request ---- */

static bool method_valid(const char *method)
{
    static const char *const known[] = {"GET", "PUT", "POST", "DELETE", NULL};
    for (const char *const *one = known; method && *one; one++)
        if (strcmp(*one, method) == 0)
            return true;
    return false;
}

int chxa_request(struct chxa_client *client, const char *base_url, const char *method,
                 const char *path, const char *body, char **ret_body, size_t *ret_body_bytes,
                 struct chxa_error *error)
{
    error = cx_error_start(error);
    *ret_body = NULL;
    if (ret_body_bytes)
        *ret_body_bytes = 0;
    if (!method_valid(method) || path == NULL || *path != '/' || !is_escaped(path))
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                       "method must be GET, PUT, POST or DELETE, and path as it goes on the wire");
    struct cx_call call = {.client = client,
                           .method = method,
                           .target = path,
                           .origin = base_url,
                           .only_here = base_url != NULL,
                           .raw = strncmp(path, "/v1/", 4) != 0};
    if (body)
        call.body =
            (struct cx_body){.data = body, .len = strlen(body), .json = true, .there = true};
    int code = cx_call_run(&call, error);
    if (error->http_status && call.text.data == NULL)
        cx_buf_put(&call.text, "", 0);
    if (error->http_status && !call.text.failed) {
        *ret_body = call.text.data;
        if (ret_body_bytes)
            *ret_body_bytes = call.text.len;
        call.text = (struct cx_buf){0};
    }
    cx_call_clear(&call);
    return code;
}

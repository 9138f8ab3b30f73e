/* SPDX-License-Identifier: Apache-2.0
 *
 * See store_zookeeper_order.h. Numbers are big-endian, and have four bytes; a zxid has eight.
 *
 *   request        length, xid, operation, …
 *   answer         length, xid, zxid, error, …
 *   first answer   length, protocol, session timeout, …
 */
#include "store/store_zookeeper_order.h"

#include "base/mem.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <zookeeper/zookeeper.h>

enum { AT_XID = 4, AT_OPERATION = 8, AT_ERROR = 16, AT_PROTOCOL = 4, AT_SESSION_MS = 8 };
enum { XID_EVENT = -1, XID_PING = -2 };

#define LENGTH_BYTES       4U
#define ANSWER_BYTES_MIN   20U
#define GREETING_BYTES     40U /* ZooKeeper adds one */
#define FRAME_BYTES_MAX    (1U << 30)
#define PROTOCOL_NO_LEADER 42      /* Keeper's */
#define PROBE_XID_MAX      1000000 /* the library counts from the Unix time */
#define PATIENCE_TICKS     2U

enum entry_kind { ENTRY_READ, ENTRY_CHANGE, ENTRY_LOGIN, ENTRY_PROBE, ENTRY_EVENT };

struct zk_queued {
    TAILQ_ENTRY(zk_queued) link;
    enum entry_kind kind;
    int32_t xid;
    struct buf request; /* of a read */
    struct buf answer;  /* empty: none yet */
    bool is_due;        /* a read that is to be sent again */
    bool is_overtaken;
    unsigned ticks; /* since it was sent, or overtaken */
};

static int32_t number_at(const char *frame, size_t at)
{
    uint32_t number = 0;
    memcpy(&number, frame + at, sizeof number);
    return (int32_t)ntohl(number);
}

static void put_number(struct buf *to, int32_t number)
{
    uint32_t bytes = htonl((uint32_t)number);
    buf_append(to, &bytes, sizeof bytes);
}

/* Appends an answer that has only a header: the xid, a zxid of 0, and the error. */
static void put_bare_answer(struct buf *to, int32_t xid, int32_t error)
{
    const int32_t numbers[] = {ANSWER_BYTES_MIN - LENGTH_BYTES, xid, 0, 0, error};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        put_number(to, numbers[i]);
}

/* Passes each complete frame, with its length, to `take`. */
static void split(struct zk_order *order, struct buf *from,
                  void (*take)(struct zk_order *order, const char *frame, size_t n))
{
    size_t at = 0;
    while (order->health == ZK_HEALTHY && from->len - at >= LENGTH_BYTES) {
        uint32_t length = (uint32_t)number_at(from->data, at);
        if (length > FRAME_BYTES_MAX)
            order->health = ZK_BROKEN;
        if (length > from->len - at - LENGTH_BYTES)
            break;
        take(order, from->data + at, LENGTH_BYTES + length);
        at += LENGTH_BYTES + length;
    }
    if (at)
        buf_consume(from, at);
}

/* ---- the queue ---- */

static struct zk_queued *entry_add(struct zk_order *order, enum entry_kind kind, int32_t xid)
{
    struct zk_queued *entry = mem_alloc(sizeof *entry);
    entry->kind = kind;
    entry->xid = xid;
    TAILQ_INSERT_TAIL(&order->queue, entry, link);
    return entry;
}

/* Removes and frees an entry of the queue. Returns the next one. */
static struct zk_queued *entry_remove(struct zk_order *order, struct zk_queued *entry)
{
    struct zk_queued *next = TAILQ_NEXT(entry, link);
    TAILQ_REMOVE(&order->queue, entry, link);
    buf_clear(&entry->request);
    buf_clear(&entry->answer);
    free(entry);
    return next;
}

void zk_order_init(struct zk_order *order)
{
    *order = (struct zk_order){0};
    TAILQ_INIT(&order->queue);
}

void zk_order_clear(struct zk_order *order)
{
    for (struct zk_queued *entry = TAILQ_FIRST(&order->queue); entry;)
        entry = entry_remove(order, entry);
    buf_clear(&order->to_server);
    buf_clear(&order->to_library);
    buf_clear(&order->from_server);
    buf_clear(&order->from_library);
}

static bool lacks_leader(int32_t error)
{
    return error == ZCONNECTIONLOSS || error == ZOPERATIONTIMEOUT;
}

/* Gives the library the answers at the front of the queue. Then resends the reads that are due, as
 * far as no unanswered request comes before them. */
static void advance(struct zk_order *order)
{
    struct zk_queued *entry = TAILQ_FIRST(&order->queue);
    for (; entry && entry->answer.len; entry = entry_remove(order, entry)) {
        if (entry->kind == ENTRY_LOGIN && lacks_leader(number_at(entry->answer.data, AT_ERROR))) {
            order->health = ZK_LEADERLESS; /* the library would blame the password */
            return;
        }
        if (entry->kind != ENTRY_PROBE)
            buf_append(&order->to_library, entry->answer.data, entry->answer.len);
    }
    for (; entry && (entry->is_due || entry->answer.len); entry = TAILQ_NEXT(entry, link)) {
        if (entry->is_due)
            buf_append(&order->to_server, entry->request.data, entry->request.len);
        entry->is_due = entry->is_overtaken = false;
        entry->ticks = 0;
    }
}

/* ---- requests ---- */

/* Passes one of the library's frames to the server, and queues it unless it is the greeting or a
 * ping. A read is kept, so that it can be sent again. */
static void take_request(struct zk_order *order, const char *frame, size_t n)
{
    int32_t xid = number_at(frame, AT_XID);
    int32_t operation = number_at(frame, AT_OPERATION);
    buf_append(&order->to_server, frame, n);
    if (!order->has_greeted)
        order->has_greeted = true;
    else if (operation == ZOO_GETDATA_OP || operation == ZOO_GETCHILDREN2_OP)
        buf_append(&entry_add(order, ENTRY_READ, xid)->request, frame, n);
    else if (operation != ZOO_PING_OP)
        entry_add(order, operation == ZOO_SETAUTH_OP ? ENTRY_LOGIN : ENTRY_CHANGE, xid);
}

void zk_order_requests(struct zk_order *order, const char *bytes, size_t n)
{
    buf_append(&order->from_library, bytes, n);
    split(order, &order->from_library, take_request);
}

/* ---- answers ---- */

/* Checks the server's first answer, and passes it on. Keeper's refusal for lack of a leader is held
 * back, because the library would take it for a session. */
static void take_greeting(struct zk_order *order, const char *frame, size_t n)
{
    if (n != GREETING_BYTES && n != GREETING_BYTES + 1) {
        order->health = ZK_BROKEN;
    } else if (number_at(frame, AT_PROTOCOL) == PROTOCOL_NO_LEADER) {
        order->health = ZK_LEADERLESS;
    } else {
        order->session_ms = (uint32_t)number_at(frame, AT_SESSION_MS);
        buf_append(&order->to_library, frame, n);
    }
}

/* Stores an answer with its request, and marks all earlier requests as overtaken. A second answer
 * is dropped. So is the early answer to a read, which is then sent again. */
static void take_reply(struct zk_order *order, const char *frame, size_t n)
{
    int32_t error = number_at(frame, AT_ERROR);
    struct zk_queued *first = TAILQ_FIRST(&order->queue);
    struct zk_queued *entry = first;
    while (entry && entry->xid != number_at(frame, AT_XID))
        entry = TAILQ_NEXT(entry, link);
    if (entry == NULL || entry->answer.len)
        return;
    for (struct zk_queued *before = first; before != entry; before = TAILQ_NEXT(before, link)) {
        before->ticks = before->is_overtaken ? before->ticks : 0;
        before->is_overtaken = true;
    }
    if (entry->kind != ENTRY_READ && !lacks_leader(error) && error != ZK_OUT_OF_MEMORY)
        order->unheard_ms = 0;
    if (entry != first || entry->kind == ENTRY_PROBE) /* the library hangs up on a silent server */
        put_bare_answer(&order->to_library, XID_PING, ZOK);
    entry->is_due = entry->kind == ENTRY_READ && entry != first;
    if (!entry->is_due)
        buf_append(&entry->answer, frame, n);
}

/* Handles one frame from the server: the greeting, a ping, a watch event, or the answer to a
 * request. */
static void take_answer(struct zk_order *order, const char *frame, size_t n)
{
    if (order->session_ms == 0) {
        take_greeting(order, frame, n);
    } else if (n < ANSWER_BYTES_MIN) {
        order->health = ZK_BROKEN;
    } else if (number_at(frame, AT_XID) == XID_PING) {
        order->unheard_ms = number_at(frame, AT_ERROR) == ZOK ? 0 : order->unheard_ms;
        buf_append(&order->to_library, frame, n);
    } else if (number_at(frame, AT_XID) == XID_EVENT) {
        buf_append(&entry_add(order, ENTRY_EVENT, XID_EVENT)->answer, frame, n);
    } else {
        take_reply(order, frame, n);
    }
    advance(order);
}

void zk_order_answers(struct zk_order *order, const char *bytes, size_t n)
{
    buf_append(&order->from_server, bytes, n);
    split(order, &order->from_server, take_answer);
}

/* ---- time ---- */

/* Sends a sync of our own for the path "/". */
static void send_probe(struct zk_order *order)
{
    order->probe_xid = order->probe_xid % PROBE_XID_MAX + 1;
    entry_add(order, ENTRY_PROBE, order->probe_xid);
    put_number(&order->to_server, 3 * sizeof(int32_t) + 1);
    put_number(&order->to_server, order->probe_xid);
    put_number(&order->to_server, ZOO_SYNC_OP);
    put_number(&order->to_server, 1);
    buf_puts(&order->to_server, "/");
}

void zk_order_tick(struct zk_order *order, uint64_t tick_ms)
{
    if (order->session_ms == 0 || order->health != ZK_HEALTHY)
        return;
    order->unheard_ms += tick_ms;
    bool probes = order->unheard_ms > order->session_ms * 2 / 5; /* a ping comes after a third */
    struct zk_queued *entry = NULL;
    TAILQ_FOREACH (entry, &order->queue, link) {
        if (entry->answer.len || entry->is_due || ++entry->ticks < PATIENCE_TICKS)
            continue;
        if (!entry->is_overtaken)
            probes = true;
        else if (entry->kind == ENTRY_READ)
            entry->is_due = true;
        else
            put_bare_answer(&entry->answer, entry->xid, ZOPERATIONTIMEOUT);
    }
    advance(order);
    if (order->unheard_ms >= order->session_ms * 4 / 5) /* before the others find our lock gone */
        order->health = ZK_LEADERLESS;
    else if (probes)
        send_probe(order);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See store_zookeeper_wire.h. Both ends of the socket pair are ours, so nobody polls it: it is empty
 * whenever we return to the loop. There is a link exactly while the library has a descriptor, and
 * for a moment after the close.
 */
#include "store/store_zookeeper_wire.h"

#include "base/mem.h"
#include "store/store_zookeeper_order.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define TICKS_PER_SESSION 20U
#define TICK_MS_MAX       500U
#define RECONNECT_MS      50U
#define LEADERLESS_MS     250U
#define LINGER_MS         1500U
#define CHUNK_BYTES       65536U

/* One connection. */
struct zk_link {
    uv_poll_t poll; /* of `server` */
    int events;
    int server, library;
    struct zk_order order;
};

struct zk_wire {
    zhandle_t *zh; /* NULL: closed */
    struct zk_link *link;
    uv_timer_t timer; /* ticks while there is a link; else ends the pause */
    struct zk_servers *servers;
    bool lacks_leader;
    void (*closed)(void *arg);
    void *arg;
};

static void connect_now(uv_timer_t *timer);
static void polled(uv_poll_t *poll, int status, int events);

/* ---- the link ---- */

/* Takes over the library's socket `fd`, and puts one end of a socket pair in its place. Returns
 * NULL if the process is out of descriptors. */
static struct zk_link *link_open(struct zk_wire *wire, int fd)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0)
        return NULL;
    struct zk_link *link = mem_alloc(sizeof *link);
    link->library = pair[0];
    link->server = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    bool is_open = link->server >= 0 && dup3(pair[1], fd, O_CLOEXEC) == fd &&
                   uv_poll_init(wire->timer.loop, &link->poll, link->server) == 0;
    close(pair[1]);
    if (is_open) {
        link->poll.data = wire;
        zk_order_init(&link->order);
        return link;
    }
    if (link->server >= 0)
        close(link->server);
    close(link->library);
    free(link);
    return NULL;
}

static void link_closed(uv_handle_t *poll)
{
    free(poll); /* the link begins with it */
}

static void link_close(struct zk_wire *wire)
{
    struct zk_link *link = wire->link;
    if (link == NULL)
        return;
    wire->link = NULL;
    wire->lacks_leader = wire->lacks_leader || link->order.health == ZK_LEADERLESS;
    uv_close((uv_handle_t *)&link->poll, link_closed);
    close(link->server);
    close(link->library);
    zk_order_clear(&link->order);
}

/* Sends as much of the buffer as the socket takes. This and the following functions return false if
 * the connection is over. */
static bool send_some(int fd, struct buf *bytes)
{
    if (bytes->len == 0)
        return true;
    ssize_t n = send(fd, bytes->data, bytes->len, MSG_NOSIGNAL);
    if (n > 0)
        buf_consume(bytes, (size_t)n);
    return n > 0 || errno == EAGAIN;
}

/* Reads one chunk from the server into the ordering queue. */
static bool receive_answers(struct zk_link *link)
{
    char bytes[CHUNK_BYTES];
    ssize_t n = recv(link->server, bytes, sizeof bytes, 0);
    if (n > 0)
        zk_order_answers(&link->order, bytes, (size_t)n);
    return n > 0 || (n < 0 && errno == EAGAIN);
}

/* Moves the library's requests through the ordering queue to the server, and polls for writing if
 * some are left. */
static bool forward_requests(struct zk_link *link)
{
    char bytes[CHUNK_BYTES];
    ssize_t n = sizeof bytes;
    while (n == sizeof bytes && (n = recv(link->library, bytes, sizeof bytes, 0)) > 0)
        zk_order_requests(&link->order, bytes, (size_t)n);
    if (link->order.health != ZK_HEALTHY || !send_some(link->server, &link->order.to_server))
        return false;
    int events = UV_READABLE | (link->order.to_server.len ? UV_WRITABLE : 0);
    if (events != link->events)
        uv_poll_start(&link->poll, events, polled);
    link->events = events;
    return true;
}

/* ---- the library ---- */

/* Lets the library process all answers in its socket. It reads only one frame for each call. */
static bool let_read(const struct zk_wire *wire)
{
    int rc = ZOK;
    while (rc == ZOK)
        rc = zookeeper_process(wire->zh, ZOOKEEPER_READ);
    return rc == ZNOTHING;
}

/* Feeds the library all answers that are ready. */
static bool deliver_answers(struct zk_wire *wire)
{
    struct zk_link *link = wire->link;
    while (link->order.to_library.len) {
        wire->lacks_leader = false;
        if (!send_some(link->library, &link->order.to_library) || !let_read(wire))
            return false;
    }
    return true;
}

/* Lets the library write all its requests, and forwards them. zookeeper_interest also sends the
 * pings, and hangs up on a silent server. */
static bool let_write(const struct zk_wire *wire)
{
    for (;;) {
        int fd = -1;
        int interest = 0;
        struct timeval unused;
        if (zookeeper_interest(wire->zh, &fd, &interest, &unused) != ZOK ||
            !forward_requests(wire->link))
            return false;
        if (!(interest & ZOOKEEPER_WRITE))
            return true;
        if (zookeeper_process(wire->zh, ZOOKEEPER_WRITE) != ZOK)
            return false;
    }
}

/* ---- connecting ---- */

/* Closes the connection, and schedules one to the next server unless the session is over. */
static void hang_up(struct zk_wire *wire)
{
    link_close(wire);
    let_read(wire); /* it finds the end, and fails the pending requests */
    uv_timer_stop(&wire->timer);
    if (is_unrecoverable(wire->zh))
        return;
    if (wire->servers)
        zk_servers_advance(wire->servers);
    uv_timer_start(&wire->timer, connect_now, wire->lacks_leader ? LEADERLESS_MS : RECONNECT_MS, 0);
}

static uint64_t tick_ms(const struct zk_wire *wire)
{
    uint64_t ms = (uint64_t)zoo_recv_timeout(wire->zh) / TICKS_PER_SESSION + 1;
    return ms < TICK_MS_MAX ? ms : TICK_MS_MAX;
}

/* Advances the time-outs, and moves data both ways. It reads first, so that answers which came
 * during a stall of the loop do not count as late. */
static void tick(uv_timer_t *timer)
{
    struct zk_wire *wire = timer->data;
    bool is_open = receive_answers(wire->link);
    zk_order_tick(&wire->link->order, tick_ms(wire));
    if (is_open && deliver_answers(wire) && let_write(wire))
        uv_timer_start(timer, tick, tick_ms(wire), 0);
    else
        hang_up(wire);
}

/* Gives the library one server's address. It ignores a new list that differs only in its ports, so
 * it first gets one of another length. */
static void set_server(zhandle_t *zh, const char *address)
{
    char *twice = mem_printf("%s,%s", address, address);
    zoo_set_servers(zh, twice);
    zoo_set_servers(zh, address);
    free(twice);
}

/* Lets the library connect to the current server, and puts our link between them. */
static void connect_now(uv_timer_t *timer)
{
    struct zk_wire *wire = timer->data;
    int fd = -1;
    int interest = 0;
    struct timeval pause = {0};
    const char *address = wire->servers ? zk_servers_current(wire->servers) : NULL;
    if (address)
        set_server(wire->zh, address);
    if (zookeeper_interest(wire->zh, &fd, &interest, &pause) != ZOK) {
        hang_up(wire);
        return;
    }
    if (fd < 0) { /* it wants a pause */
        uv_timer_start(timer, connect_now, (uint64_t)(pause.tv_sec * 1000 + pause.tv_usec / 1000),
                       0);
        return;
    }
    wire->link = link_open(wire, fd);
    if (wire->link == NULL)
        shutdown(fd, SHUT_RDWR);
    if (wire->link && let_write(wire))
        uv_timer_start(timer, tick, tick_ms(wire), 0);
    else
        hang_up(wire);
}

struct zk_wire *zk_wire_open(uv_loop_t *loop, zhandle_t *zh, struct zk_servers *servers)
{
    struct zk_wire *wire = mem_alloc(sizeof *wire);
    wire->zh = zh;
    wire->servers = servers;
    uv_timer_init(loop, &wire->timer);
    wire->timer.data = wire;
    uv_timer_start(&wire->timer, connect_now, 0, 0);
    return wire;
}

void zk_wire_send(struct zk_wire *wire)
{
    if (wire->link && !let_write(wire))
        hang_up(wire);
}

bool zk_wire_lacks_leader(const struct zk_wire *wire)
{
    return wire->lacks_leader;
}

/* ---- closing ---- */

static void timer_closed(uv_handle_t *timer)
{
    struct zk_wire *wire = timer->data;
    wire->closed(wire->arg);
    free(wire);
}

static void close_now(uv_timer_t *timer)
{
    link_close(timer->data);
    uv_close((uv_handle_t *)timer, timer_closed);
}

void zk_wire_close(struct zk_wire *wire, void (*closed)(void *arg), void *arg)
{
    bool has_session = wire->link && zoo_state(wire->zh) == ZOO_CONNECTED_STATE;
    wire->closed = closed;
    wire->arg = arg;
    if (has_session) /* zookeeper_close blocks until its socket is readable */
        shutdown(wire->link->library, SHUT_WR);
    zookeeper_close(wire->zh);
    wire->zh = NULL;
    if (has_session && forward_requests(wire->link))
        uv_timer_start(&wire->timer, close_now, LINGER_MS, 0);
    else
        close_now(&wire->timer);
}

/* ---- the server's socket ---- */

/* Moves data both ways when the server's socket is ready. While closing, only waits for the server
 * to hang up. */
static void polled(uv_poll_t *poll, int status, int events)
{
    struct zk_wire *wire = poll->data;
    (void)events;
    bool is_open = receive_answers(wire->link) && status == 0;
    if (wire->zh == NULL) {
        if (!is_open || !forward_requests(wire->link))
            close_now(&wire->timer);
    } else if (!deliver_answers(wire) || !is_open || !let_write(wire)) {
        hang_up(wire);
    }
}

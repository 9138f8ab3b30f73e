/* SPDX-License-Identifier: Apache-2.0
 *
 * See store_zookeeper_servers.h. The addresses are tried in the order of their texts, because DNS
 * may shuffle them in every answer.
 */
#include "store/store_zookeeper_servers.h"

#include "base/clock.h"
#include "base/mem.h"
#include "store/store_impl.h"

#include <netdb.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

struct addresses {
    char **texts;
    size_t n;
};

struct lookup {
    struct store_mail mail;
    struct zk_servers *servers; /* NULL: they were freed */
    size_t index;
    char *host;
    bool is_answered; /* also if the name has no address */
    struct addresses found;
};

struct name {
    char *host; /* with its port */
    struct addresses known;
    struct lookup *lookup; /* or NULL */
};

struct zk_servers {
    struct store *store;
    void (*resolved)(struct store *store);
    struct name *names;
    size_t n_names, n_lookups;
    char *current; /* NULL: none yet */
};

/* Guards lookup.servers. It is static, because a lookup may outlive its store. */
static pthread_mutex_t lookups_mutex = PTHREAD_MUTEX_INITIALIZER;

/* Takes ownership of text. */
static void addresses_add(struct addresses *to, char *text)
{
    to->texts = mem_grow(to->texts, to->n, sizeof *to->texts);
    to->texts[to->n++] = text;
}

/* ---- lookups ---- */

static void lookup_free(struct lookup *lookup)
{
    mem_free_texts(lookup->found.texts, lookup->found.n);
    free(lookup->host);
    free(lookup);
}

/* Resolves "host:port" into numeric addresses with that port. Blocks. */
static void ask_dns(struct lookup *lookup)
{
    const char *port = strrchr(lookup->host, ':');
    size_t bracket = lookup->host[0] == '[';
    char *name = mem_strndup(lookup->host + bracket, (size_t)(port - lookup->host) - 2 * bracket);
    struct addrinfo *found = NULL;
    int rc = getaddrinfo(name, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
    free(name);
    lookup->is_answered = rc == 0 || rc == EAI_NONAME || rc == EAI_NODATA;
    if (rc != 0)
        return;
    for (const struct addrinfo *at = found; at; at = at->ai_next) {
        char text[NI_MAXHOST];
        if (!getnameinfo(at->ai_addr, at->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST))
            addresses_add(&lookup->found, mem_printf("%s%s", text, port));
    }
    freeaddrinfo(found);
}

/* Resolves one name, and posts the result to the loop, unless the servers were freed meanwhile. */
static void *lookup_thread(void *arg)
{
    struct lookup *lookup = arg;
    ask_dns(lookup);
    pthread_mutex_lock(&lookups_mutex);
    if (lookup->servers)
        store_post(lookup->servers->store, &lookup->mail);
    else
        lookup_free(lookup);
    pthread_mutex_unlock(&lookups_mutex);
    return NULL;
}

/* Replaces the name's addresses if DNS has answered, and calls `resolved` after the last lookup.
 * Runs on the loop. */
static void lookup_ended(struct store_mail *mail)
{
    struct lookup *lookup = (struct lookup *)mail;
    struct zk_servers *servers = lookup->servers;
    if (servers) {
        struct name *name = &servers->names[lookup->index];
        name->lookup = NULL;
        if (lookup->is_answered) {
            mem_free_texts(name->known.texts, name->known.n);
            name->known = lookup->found;
            lookup->found = (struct addresses){0};
        }
        if (--servers->n_lookups == 0)
            servers->resolved(servers->store);
    }
    lookup_free(lookup);
}

void zk_servers_resolve(struct zk_servers *servers)
{
    for (size_t i = 0; i < servers->n_names; i++) {
        struct name *name = &servers->names[i];
        if (name->lookup)
            continue;
        name->lookup = mem_alloc(sizeof *name->lookup);
        *name->lookup = (struct lookup){.mail.run = lookup_ended,
                                        .servers = servers,
                                        .index = i,
                                        .host = mem_strdup(name->host)};
        servers->n_lookups++;
        pthread_t thread = 0;
        if (pthread_create(&thread, NULL, lookup_thread, name->lookup) == 0)
            pthread_detach(thread);
        else
            store_post(servers->store, &name->lookup->mail);
    }
}

/* ---- choosing an address ---- */

/* Makes the next address in sorted order the current one, and returns it. With may_stay, the
 * current one stays if it is still known. The first choice is random, which spreads the nodes over
 * the servers. */
static const char *choose(struct zk_servers *servers, bool may_stay)
{
    struct addresses all = {0};
    for (size_t i = 0; i < servers->n_names; i++)
        for (size_t k = 0; k < servers->names[i].known.n; k++)
            addresses_add(&all, mem_strdup(servers->names[i].known.texts[k]));
    if (all.n == 0)
        return NULL;
    qsort(all.texts, all.n, sizeof *all.texts, mem_compare_texts);
    size_t at = servers->current ? 0 : (size_t)clock_monotonic_us();
    for (; servers->current && at < all.n; at++) {
        int order = strcmp(all.texts[at], servers->current);
        if (order > 0 || (order == 0 && may_stay))
            break;
    }
    mem_replace(&servers->current, all.texts[at % all.n]);
    mem_free_texts(all.texts, all.n);
    return servers->current;
}

const char *zk_servers_current(struct zk_servers *servers)
{
    return choose(servers, true);
}

void zk_servers_advance(struct zk_servers *servers)
{
    choose(servers, false);
}

/* ---- the list ---- */

struct zk_servers *zk_servers_new(struct store *store, const char *hosts,
                                  void (*resolved)(struct store *store))
{
    struct zk_servers *servers = mem_alloc(sizeof *servers);
    servers->store = store;
    servers->resolved = resolved;
    char *copy = mem_strdup(hosts);
    for (char *rest = copy; rest;) {
        servers->names = mem_grow(servers->names, servers->n_names, sizeof *servers->names);
        servers->names[servers->n_names++] = (struct name){.host = mem_strdup(strsep(&rest, ","))};
    }
    free(copy);
    return servers;
}

void zk_servers_free(struct zk_servers *servers)
{
    pthread_mutex_lock(&lookups_mutex);
    for (size_t i = 0; i < servers->n_names; i++) {
        struct name *name = &servers->names[i];
        if (name->lookup)
            name->lookup->servers = NULL;
        mem_free_texts(name->known.texts, name->known.n);
        free(name->host);
    }
    pthread_mutex_unlock(&lookups_mutex);
    free(servers->names);
    free(servers->current);
    free(servers);
}

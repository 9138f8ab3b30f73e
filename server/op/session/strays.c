/* SPDX-License-Identifier: Apache-2.0
 *
 * Notes of the sessions that are bound at other nodes, so that their INSERTs are refused here.
 *
 * A note comes with the news of a BEGIN. A node that was not ready has missed some, so it asks the
 * others for their lists until all have answered; if one is too long, it keeps asking about each session. A note goes when
 *   - its node says that the session is free, by itself or when we check;
 *   - the session gets a ROLLBACK, or ends a transaction of its own here. Its client then believes in
 *     no transaction, and whatever is still bound elsewhere may belong to another job.
 * It stays while its node is down, because a balancer then sends the rest of a script here.
 */
#include "op/session/session_state.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

/* Beyond that, the oldest session is forgotten. */
#define STRAYS_MAX 100000U
#define LISTED_MAX "10000"
/* The token of a note that comes from a list. */
#define ANY_TOKEN ""

/* ---- the notes ---- */

static const char *token_of(const struct coord_sessions *sessions, const char *key,
                            const char *node)
{
    return json_string_value(json_object_get(json_object_get(sessions->strays, key), node));
}

void strays_note(struct coord_sessions *sessions, const struct sql_news *bound)
{
    json_t *strays = sessions->strays;
    if (json_object_get(strays, bound->key) == NULL)
        json_object_set_new(strays, bound->key, json_object());
    json_object_set_new(json_object_get(strays, bound->key), bound->node,
                        json_string(bound->token));
    if (json_object_size(strays) > STRAYS_MAX)
        json_object_del(strays, json_object_iter_key(json_object_iter(strays)));
}

/* Removes the note that the news is about, unless a later BEGIN, with another token, has overtaken
 * it. Without a token, removes all notes of the session. */
void strays_forget(struct coord_sessions *sessions, const struct sql_news *freed)
{
    json_t *nodes = json_object_get(sessions->strays, freed->key);
    const char *token = freed->node ? token_of(sessions, freed->key, freed->node) : NULL;
    if (freed->token == NULL)
        json_object_clear(nodes);
    else if (token && (strcmp(token, freed->token) == 0 || strcmp(token, ANY_TOKEN) == 0))
        json_object_del(nodes, freed->node);
    if (json_object_size(nodes) == 0)
        json_object_del(sessions->strays, freed->key);
}

const char *sql_stray_node(const struct sql_turn *turn)
{
    json_t *nodes = json_object_get(turn->coord->sessions->strays, turn->key);
    return json_object_iter_key(json_object_iter(nodes));
}

/* ---- checking them ---- */

struct check {
    struct coord *coord;
    char key[HASH_HEX_BYTES + 1];
    bool lists; /* it asks for all sessions */
    bool lacks_answer;
    uint64_t n_outages;
    size_t n_waiting;
    void (*done)(void *arg);
    void *arg;
};

struct question {
    struct check *check;
    char *node, *token; /* of the session's note when we asked; the token may be NULL */
};

static void ask_node(struct check *check, const char *node, const char *token, bool lists);

/* Updates our notes from a node's list of its bound sessions. */
static void take_list(const struct question *question, const json_t *body)
{
    struct coord_sessions *sessions = question->check->coord->sessions;
    const json_t *list = json_object_get(body, "sessions");
    bool is_bound = false;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        const struct sql_news bound = {
            .key = member_text(item, "key"), .node = question->node, .token = ANY_TOKEN};
        bool is_native = *member_text(item, "address") != '\0';
        is_bound |= strcmp(bound.key, question->check->key) == 0;
        if (!is_native && token_of(sessions, bound.key, bound.node) == NULL)
            strays_note(sessions, &bound);
    }
    const struct sql_news freed = {
        .key = question->check->key, .node = question->node, .token = question->token};
    if ((size_t)member_number(body, "total") > json_array_size(list)) {
        sessions->has_short_list = true;
        ask_node(question->check, question->node, question->token, false);
    } else if (!is_bound && question->token) {
        strays_forget(sessions, &freed);
    }
}

static void answered(void *arg, const struct peer_answer *answer)
{
    struct question *question = arg;
    struct check *check = question->check;
    if (answer->code == 0)
        take_list(question, answer->body);
    else
        check->lacks_answer = true;
    free(question->node);
    free(question->token);
    free(question);
    if (--check->n_waiting)
        return;
    if (check->lists)
        check->coord->sessions->lacks_list = check->lacks_answer;
    if (check->lists && !check->lacks_answer)
        check->coord->sessions->listed_after = check->n_outages;
    check->done(check->arg);
    free(check);
}

static void ask_node(struct check *check, const char *node, const char *token, bool lists)
{
    const struct ch_param param =
        lists ? (struct ch_param){"limit", LISTED_MAX} : (struct ch_param){"key", check->key};
    const struct peer_request request = {.node = node,
                                         .method = "GET",
                                         .path = "/v1/sessions",
                                         .params = &param,
                                         .n_params = 1,
                                         .timeout_ms = ELSEWHERE_TIMEOUT_MS};
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){check, mem_strdup(node), mem_strdup(token)};
    check->n_waiting++;
    peers_ask(check->coord->peers, &request, answered, question);
}

bool sql_stray_check(const struct sql_turn *turn, void (*done)(void *arg), void *arg)
{
    struct coord *coord = turn->coord;
    bool has_missed = coord->not_ready || coord->sessions->listed_after != coord->n_outages;
    bool lacks_notes = has_missed || coord->sessions->has_short_list;
    if (*turn->key == '\0' || coord->halted || !(lacks_notes || sql_stray_node(turn)))
        return true;
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){.coord = coord,
                            .lists = has_missed && !coord->not_ready,
                            .n_outages = coord->n_outages,
                            .done = done,
                            .arg = arg};
    memcpy(check->key, turn->key, sizeof check->key);
    coord->sessions->has_short_list &= !check->lists;
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    for (size_t i = 0; i < n; i++) {
        const char *node = nodes[i].name, *token = token_of(coord->sessions, turn->key, node);
        if (!elsewhere_is_peer(coord, &nodes[i]))
            continue;
        if (peers_is_doubted(coord->peers, node) && (!check->lists || coord->sessions->lacks_list))
            check->lacks_answer = true;
        else if (token || lacks_notes)
            ask_node(check, node, token, check->lists);
    }
    if (check->n_waiting)
        return false;
    free(check);
    return true;
}

bool sql_stray_refuse(struct coord *coord, const struct access_caller *caller,
                      const char *session_id, sql_told_cb *done, void *arg)
{
    struct sql_turn turn;
    sql_turn_open(&turn, coord, caller, session_id);
    const struct sql_news news = {.event = SQL_NEWS_STRAY, .key = turn.key};
    bool is_told = elsewhere_tell(coord, &news, 1, NULL, done, arg);
    sql_turn_leave(&turn);
    return is_told;
}

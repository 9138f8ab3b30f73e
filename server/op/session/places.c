/* SPDX-License-Identifier: Apache-2.0
 *
 * The limits of bound sessions, and what operators see of them. See session.h.
 */
#include "op/session/session_state.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"

#include <stdlib.h>
#include <string.h>

#define PLACES_MAX 100000U
#define WAY_OUT    "End each with ROLLBACK, or let an operator run chxa sessions --free"

static const char *user_of(const struct binding *binding)
{
    return binding->user ? binding->user : "";
}

/* Returns the number of the user's bound sessions. */
static json_int_t places_of(const struct coord_sessions *sessions, const char *user)
{
    return json_integer_value(json_object_get(sessions->places, user));
}

/* True if the session is in use, so that it must not be freed: its client's next INSERT
 * would go straight into its table. */
static bool is_active(struct coord *coord, const struct binding *binding)
{
    return binding->n_turns || binding->is_newer ||
           (binding->state != SQL_FAILED && binding_txn(coord, binding));
}

int place_find(struct coord *coord, const struct binding *binding, struct error *error)
{
    json_int_t n = places_of(coord->sessions, user_of(binding));
    if ((uint64_t)n >= coord->config->sessions_per_user_max)
        return error_set(error, CHXA_E_BUSY,
                         "too many sessions are bound to a transaction: user %s has %lld "
                         "(sessions_per_user_max). " WAY_OUT,
                         user_of(binding), (long long)n);
    if (coord->sessions->n_places >= PLACES_MAX)
        return error_set(error, CHXA_E_BUSY,
                         "too many sessions are bound to a transaction. " WAY_OUT);
    return 0;
}

void place_set(struct coord_sessions *sessions, struct binding *binding, bool has_place)
{
    if (binding->has_place == has_place)
        return;
    json_int_t n = places_of(sessions, user_of(binding)) + (has_place ? 1 : -1);
    binding->has_place = has_place;
    sessions->n_places = has_place ? sessions->n_places + 1 : sessions->n_places - 1;
    if (n)
        json_object_set_new(sessions->places, user_of(binding), json_integer(n));
    else
        json_object_del(sessions->places, user_of(binding));
}

void places_collect_metrics(void *coord)
{
    metrics_set(METRIC_bound_sessions, (double)((struct coord *)coord)->sessions->n_places, NULL);
}

/* ---- for operators ---- */

static bool is_chosen(const struct binding *binding, const struct sql_choice *choice)
{
    return sql_state_is_bound(binding->state) &&
           (choice->user == NULL || strcmp(choice->user, user_of(binding)) == 0) &&
           (choice->key == NULL || chxa_has_prefix(binding->key, choice->key));
}

static json_t *binding_json(struct coord *coord, const struct binding *binding)
{
    uint64_t now_ms = clock_monotonic_ms();
    const char *state = is_active(coord, binding) ? "active"
                        : binding->is_orphan      ? "lost"
                        : binding->xid            ? "ended"
                                                  : "refused";
    bool expires = binding->is_orphan && binding->expires_ms > now_ms;
    return json_pack("{s:s, s:s?, s:s?, s:s?, s:s, s:s?, s:I}", "key", binding->key, "user",
                     binding->user, "session_id", binding->session_id, "address", binding->address,
                     "state", state, "xid", binding->xid, "expires_in_ms",
                     (json_int_t)(expires ? binding->expires_ms - now_ms : 0));
}

json_t *sql_sessions_list(struct coord *coord, const struct sql_choice *choice, size_t limit)
{
    json_t *list = json_array();
    size_t n = 0;
    const struct binding *binding;
    TAILQ_FOREACH (binding, &coord->sessions->active, link)
        if (is_chosen(binding, choice) && n++ < limit)
            json_array_append_new(list, binding_json(coord, binding));
    return json_pack("{s:o, s:I}", "sessions", list, "total", (json_int_t)n);
}

/* Frees the chosen sessions one by one, so that their markers occupy only one worker. */
struct freeing {
    struct coord *coord;
    char **keys;
    size_t n_keys, at, n_freed, n_kept;
    sql_freed_cb *done;
    void *arg;
};

static void free_next(void *arg)
{
    struct freeing *freeing = arg;
    struct coord *coord = freeing->coord;
    while (freeing->at < freeing->n_keys) {
        struct binding *binding = binding_find(coord->sessions, freeing->keys[freeing->at++]);
        if (binding == NULL || !sql_state_is_bound(binding->state))
            continue;
        if (!coord->not_ready && !is_active(coord, binding)) {
            freeing->n_freed++;
            binding_expire(coord, binding, free_next, freeing);
            return;
        }
        freeing->n_kept++;
    }
    freeing->done(freeing->arg, freeing->n_freed, freeing->n_kept);
    mem_free_texts(freeing->keys, freeing->n_keys);
    free(freeing);
}

void sql_sessions_free(struct coord *coord, const struct sql_choice *choice, sql_freed_cb *done,
                       void *arg)
{
    struct freeing *freeing = mem_alloc(sizeof *freeing);
    const struct binding *binding;
    *freeing = (struct freeing){.coord = coord, .done = done, .arg = arg};
    freeing->keys = mem_array(coord->sessions->n_active + 1, sizeof *freeing->keys);
    TAILQ_FOREACH (binding, &coord->sessions->active, link)
        if (is_chosen(binding, choice))
            freeing->keys[freeing->n_keys++] = mem_strdup(binding->key);
    free_next(freeing);
}

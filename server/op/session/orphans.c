/* SPDX-License-Identifier: Apache-2.0
 *
 * The sessions of native connections that have ended. See session.h.
 */
#include "op/session/session_state.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

void orphan_set(struct coord_sessions *sessions, struct binding *binding, bool is_orphan)
{
    if (is_orphan && !binding->is_orphan) {
        binding->orphan_number = ++sessions->n_orphans_ever;
        LIST_INSERT_HEAD(&sessions->orphans, binding, orphan_link);
    } else if (!is_orphan && binding->is_orphan) {
        LIST_REMOVE(binding, orphan_link);
    }
    binding->is_orphan = is_orphan;
}

/* True if the transaction, which may be NULL, has a DELETE or a TRUNCATE. */
static bool removes_rows(const struct txn *txn)
{
    for (size_t i = 0; txn && i < txn->record.n_writes; i++)
        if (txn->record.writes[i].condition || txn->record.writes[i].truncates)
            return true;
    return false;
}

void sql_session_lose(struct coord *coord, const struct access_caller *caller,
                      const char *session_id)
{
    struct sql_turn turn;
    sql_turn_open(&turn, coord, caller, session_id);
    /* After its COMMIT, the client believes in no transaction. */
    if (turn.binding && sql_state_is_bound(turn.binding->state) &&
        turn.binding->state != SQL_ENDING) {
        turn.binding->was_removing =
            coord->config->implicit_transactions && removes_rows(binding_txn(coord, turn.binding));
        orphan_set(coord->sessions, turn.binding, true);
    }
    sql_turn_leave(&turn);
}

void sql_session_close(struct coord *coord, const struct access_caller *caller,
                       const char *session_id)
{
    if (coord->stopping) /* the marker stays, so the next process rolls back */
        return;
    struct sql_turn turn;
    sql_turn_open(&turn, coord, caller, session_id);
    sql_turn_take(&turn);
    struct binding *binding = turn.has_lock ? turn.binding : NULL;
    if (binding && binding->state == SQL_ENDING && binding->is_denied)
        binding_set_state(coord, binding, SQL_FAILED);
    if (binding)
        binding_abort(coord, binding, "its connection was closed before the COMMIT");
    sql_turn_leave(&turn);
    if (binding && !binding->is_orphan)
        binding_expire(coord, binding, NULL, NULL);
}

static bool is_of(const struct binding *binding, const char *login, const char *address)
{
    return strcmp(binding->user, login) == 0 && strcmp(binding->address, address) == 0;
}

/* Returns the id by which a client frees the orphan; malloc'd. A refused BEGIN has left no
 * transaction, so its orphan gets an id that none has. */
static char *orphan_id(const struct binding *binding)
{
    return binding->xid ? mem_strdup(binding->xid) : mem_printf("refused:%.16s", binding->key);
}

/* Refuses a statement that may belong to an orphan's transaction. */
static int check(const struct coord *coord, const char *login, const char *address,
                 uint64_t n_disowned, bool is_removal, struct error *error)
{
    const struct binding *binding;
    LIST_FOREACH (binding, &coord->sessions->orphans, orphan_link)
        if (binding->orphan_number > n_disowned && is_of(binding, login, address) &&
            (!is_removal || binding->was_removing))
            break;
    if (binding == NULL)
        return 0;
    char *id = orphan_id(binding);
    error_set(error, CHXA_E_WRONG_STATE,
              "a connection of user %s from %s has ended between its BEGIN and its COMMIT. "
              "This statement may belong to that transaction, so nothing was inserted or deleted. "
              "Send ROLLBACK first on the connection that writes. To free all connections, send "
              "SET chxa_rollback = '%s' to node %s, or wait for idle_timeout_ms",
              login, address, id, coord->config->node);
    free(id);
    return error->code;
}

int sql_orphans_check(const struct coord *coord, const char *login, const char *address,
                      uint64_t n_disowned, struct error *error)
{
    return check(coord, login, address, n_disowned, false, error);
}

int sql_orphans_check_removal(const struct coord *coord, const char *login, const char *address,
                              uint64_t n_disowned, struct error *error)
{
    return check(coord, login, address, n_disowned, true, error);
}

uint64_t sql_orphans_count(const struct coord *coord)
{
    return coord->sessions->n_orphans_ever;
}

/* Stops counting the session as an orphan, and frees it if nothing else will. */
static void release(struct coord *coord, struct binding *binding)
{
    orphan_set(coord->sessions, binding, false);
    /* Otherwise its connection is still closing, or recovery has yet to roll it back. */
    if (binding->n_turns == 0 && binding->state != SQL_OPEN && !coord->not_ready)
        binding_expire(coord, binding, NULL, NULL);
}

bool sql_orphan_free(struct coord *coord, const struct access_caller *caller, const char *id)
{
    struct binding *binding;
    LIST_FOREACH (binding, &coord->sessions->orphans, orphan_link) {
        char *own = orphan_id(binding);
        bool is_named = strcmp(own, id) == 0;
        free(own);
        if (is_named && is_of(binding, caller->login, caller->address))
            break;
    }
    if (binding == NULL)
        return false;
    bool was_refused = binding->xid == NULL;
    release(coord, binding);
    return was_refused;
}

void sql_orphans_free_refused(struct coord *coord, const char *login, const char *address)
{
    struct binding *binding, *next;
    for (binding = LIST_FIRST(&coord->sessions->orphans); binding; binding = next) {
        next = LIST_NEXT(binding, orphan_link);
        if (binding->state == SQL_REFUSED && is_of(binding, login, address))
            release(coord, binding);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the database of a self-test (doctor_private.h).
 *
 * The node's account needs its grants there, and the caller must be able to create the table. If
 * the caller can do so nowhere, the first database that suits the node is chosen: the self-test
 * then names the caller's missing grants.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "sql/sql.h"

#include <stdlib.h>

#define CANDIDATES_MAX "200"

struct choice {
    const struct doctor_request *request;
    doctor_database_cb *done;
    void *arg;
    json_t *candidates; /* [[name], …], the default database first */
    size_t at;
    const char *chosen; /* in candidates */
};

static void ask_node(struct choice *choice);

static const char *candidate(const struct choice *choice)
{
    return json_string_value(json_array_get(json_array_get(choice->candidates, choice->at), 0));
}

static void end(struct choice *choice, const struct error *error)
{
    choice->done(choice->arg, error ? NULL : choice->chosen, error);
    json_decref(choice->candidates);
    free(choice);
}

/* True if CHECK GRANT said yes, or the server does not know that statement. Such a server cannot
 * say no, but it shows only databases with some grant. */
static bool is_granted(const struct ch_answer *answer)
{
    return answer->ch_code == CH_SYNTAX_ERROR || ch_grants(answer);
}

static void pass_over(struct choice *choice, const struct ch_answer *answer)
{
    choice->at++;
    if (answer->code)
        end(choice, answer->error);
    else
        ask_node(choice);
}

static void caller_checked(void *arg, const struct ch_answer *answer)
{
    struct choice *choice = arg;
    if (is_granted(answer) || choice->chosen == NULL)
        choice->chosen = candidate(choice);
    if (is_granted(answer))
        end(choice, NULL);
    else
        pass_over(choice, answer);
}

static void node_checked(void *arg, const struct ch_answer *answer)
{
    struct choice *choice = arg;
    const struct doctor_request *request = choice->request;
    if (!is_granted(answer) || request->coord->halted) {
        pass_over(choice, answer);
        return;
    }
    struct buf sql = {0};
    sql_put(&sql, "CHECK GRANT CREATE TABLE, DROP TABLE, INSERT ON %t", candidate(choice),
            request->table);
    doctor_ask(request->coord, request->caller, &sql, caller_checked, choice);
}

/* Checks the grants of the node's account in the current candidate. If no candidate is left, ends
 * without an error, and with the first database that suited the node, if any did. */
static void ask_node(struct choice *choice)
{
    struct coord *coord = choice->request->coord;
    if (candidate(choice) == NULL || coord->halted) {
        end(choice, NULL);
        return;
    }
    struct buf sql = {0};
    sql_put(&sql, "CHECK GRANT SELECT, INSERT ON %t", candidate(choice), choice->request->table);
    doctor_ask(coord, NULL, &sql, node_checked, choice);
}

static void listed(void *arg, const struct ch_answer *answer)
{
    struct choice *choice = arg;
    if (answer->code) {
        end(choice, answer->error);
        return;
    }
    choice->candidates = json_incref(answer->rows);
    ask_node(choice);
}

void doctor_choose_database(const struct doctor_request *request, doctor_database_cb *done,
                            void *arg)
{
    struct coord *coord = request->coord;
    struct choice *choice = mem_alloc(sizeof *choice);
    *choice = (struct choice){.request = request, .done = done, .arg = arg};
    const char *usual = coord->caps.default_database, *own = coord->config->database;
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT name FROM system.databases WHERE name = %q"
            " OR engine IN ('Ordinary', 'Atomic', 'Replicated') AND name NOT IN ('system', %q)"
            " AND position(name, concat(%q, '_s_')) != 1"
            " ORDER BY name != %q, name LIMIT " CANDIDATES_MAX,
            usual, own, own, usual);
    doctor_select(coord, NULL, CH_JSON_ROWS("t"), &sql, listed, choice);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes what a trial has made: this one at its end, or a killed one (trial.h).
 *
 * A table is dropped only if its comment, the mark, names that very table. So a copy of it stays,
 * and so does any other table with a trial's name. The mark also names the trial's process and
 * nodes. Another trial's tables are dropped only on proof that it has ended: its process is gone
 * from this machine, or they are older than any trial gets.
 *
 * Transactions end first, because a commit without its tables would be blocked for good. So a
 * trial's tables always lead to whatever else it has left.
 */
#include "trial.h"

#include "client/tool/ask.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MARK_BEGIN  "chxa trial made this as "
#define MARK_MIDDLE ", and will drop it. Process and nodes: "
#define NO_MACHINE  "unknown"

/* ---- the mark ---- */

/* Names the place in which a process id has one meaning: this boot, and this container. */
static const char *machine(void)
{
    char boot[40];
    struct stat space;
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    bool is_known =
        file && fscanf(file, "%36s", boot) == 1 && stat("/proc/self/ns/pid", &space) == 0;
    if (file)
        fclose(file);
    return is_known ? tool_printf("%s/%ju", boot, (uintmax_t)space.st_ino) : NO_MACHINE;
}

const char *trial_mark(const struct trial *trial, enum trial_kind kind, const char *table)
{
    const struct trial_setup *setup = &trial->setups[kind];
    const char *mark = tool_printf(MARK_BEGIN "%s.%s" MARK_MIDDLE "%s %ld", trial->database, table,
                                   machine(), (long)getpid());
    for (size_t i = 0; i < setup->n_servers; i++)
        mark = tool_printf("%s %s", mark, setup->servers[i].node);
    return mark;
}

enum { NAME, ID, AGE_S, MAKER, FIELDS };

/* Lists a server's marked tables, with the views first. `id` may be "" for those of all trials. */
static struct trial_answer list_marked(struct trial *trial, const struct trial_server *server,
                                       const char *id)
{
    return trial_select(
        trial, server,
        tool_printf("WITH concat('" MARK_BEGIN "', database, '.', name, '" MARK_MIDDLE
                    "') AS head, "
                    "extract(name, '^" TRIAL_TABLE_PREFIX "([0-9a-f]{%d})_[a-z_]+$') AS id "
                    "SELECT name, id, now() - metadata_modification_time, "
                    "substring(comment, length(head) + 1) FROM system.tables "
                    "WHERE database = %s AND startsWith(name, '" TRIAL_TABLE_PREFIX "%s') "
                    "AND id != '' AND startsWith(comment, head) ORDER BY name DESC",
                    TRIAL_ID_DIGITS, trial_string(trial->database), id));
}

/* Reads the end of a mark. It adds the nodes as keys, and returns true if the trial has ended. */
static bool read_maker(const char *const row[FIELDS], json_t *nodes)
{
    char *rest = tool_strdup(row[MAKER]);
    const char *place = strsep(&rest, " ");
    long pid = rest ? strtol(strsep(&rest, " "), NULL, 10) : 0;
    while (rest)
        json_object_set_new(nodes, strsep(&rest, " "), json_true());
    if (strtol(row[AGE_S], NULL, 10) > 2L * TRIAL_LIFETIME_S)
        return true;
    if (pid <= 0 || pid > INT_MAX || strcmp(place, NO_MACHINE) == 0 ||
        strcmp(place, machine()) != 0)
        return false;
    return pid == getpid() || (kill((pid_t)pid, 0) != 0 && errno == ESRCH);
}

/* ---- transactions ---- */

static int end_transaction(struct trial *trial, const json_t *record, struct chxa_error *error)
{
    struct chxa_client *client = trial->tool->client;
    const char *xid = member_text(record, "xid"), *state = member_text(record, "state");
    int code = CHXA_OK;
    if (strcmp(state, "Committed") != 0 && strcmp(state, "Aborted") != 0)
        code = chxa_rollback(client, xid, NULL, NULL, 0, error);
    if (code == CHXA_ERR_WRONG_STATE) /* its commit is decided, so wait for that */
        code = chxa_commit(client, xid, NULL, true, 0, error);
    if (code == CHXA_OK) { /* a record that stays does no harm, and expires */
        int forgotten = chxa_forget(client, xid, error);
        (void)forgotten;
    }
    return code;
}

const char *trial_end_transactions(struct trial *trial, const char *id)
{
    const char *first =
        ask_query_add("/v1/transactions", "prefix", tool_printf(TRIAL_TXN_PREFIX "%s-", id));
    struct chxa_error error;
    for (const char *path = first; path;) {
        json_t *page, *record;
        size_t i;
        if (ask(trial->tool, trial->home.url, "GET", path, NULL, &page, &error) != TOOL_OK)
            return tool_strdup(error.message);
        json_array_foreach (json_object_get(page, "transactions"), i, record)
            if (end_transaction(trial, record, &error) != CHXA_OK)
                return tool_printf("the transaction %s has not ended: %s",
                                   member_text(record, "xid"), error.message);
        const char *next = member_text(page, "next");
        path = *next ? ask_query_add(first, "page", next) : NULL;
    }
    return NULL;
}

void trial_free_session(struct trial *trial, const struct trial_server *server, const char *id)
{
    trial_send(trial, server, id, "", "ROLLBACK");
}

/* ---- tables ---- */

static const char *drop_tables(struct trial *trial, const struct trial_server *server,
                               const char *id)
{
    const char *row[FIELDS];
    struct trial_answer tables = list_marked(trial, server, id);
    const char *error = tables.error;
    while (error == NULL && trial_next_row(&tables, row, FIELDS))
        error = trial_send(
                    trial, server, NULL, "",
                    tool_printf("DROP TABLE IF EXISTS %s SYNC", trial_qualified(trial, row[NAME])))
                    .error;
    return error;
}

static const char *clean_node(struct trial *trial, const char *node, const char *id)
{
    struct trial_server server;
    struct chxa_error error;
    const char *why = "its node does not answer";
    if (trial_find_node(trial, node, &server) && trial_reaches(trial, server.url, &error)) {
        trial_find_direct_url(trial, &server);
        trial_free_session(trial, &server, id);
        why = drop_tables(trial, &server, id);
    }
    return why ? tool_printf("at %s, %s", node, why) : NULL;
}

/* Cleans this trial's home last, because the next trial will probably look there. */
static const char *remove_trial(struct trial *trial, const char *id, json_t *nodes)
{
    struct chxa_error error;
    const char *node, *why = trial_reaches(trial, trial->home.url, &error)
                                 ? trial_end_transactions(trial, id)
                                 : tool_strdup(error.message);
    const json_t *value;
    if (why)
        return why;
    json_object_foreach (nodes, node, value) {
        const char *there = strcmp(node, trial->home.node) ? clean_node(trial, node, id) : NULL;
        why = why ? why : there;
    }
    const char *here = clean_node(trial, trial->home.node, id);
    return why ? why : here;
}

/* Adds the other trials that have tables on this server: {id: {"nodes": {…}, "ended": true}}. */
static void find_trials(struct trial *trial, const struct trial_server *server, json_t *trials)
{
    const char *row[FIELDS];
    struct trial_answer tables = list_marked(trial, server, "");
    while (trial_next_row(&tables, row, FIELDS)) {
        json_t *found = member_object(trials, row[ID]);
        if (read_maker(row, member_object(found, "nodes")))
            json_object_set_new(found, "ended", json_true());
    }
}

void trial_remove_abandoned(struct trial *trial)
{
    const struct trial_setup *shards = &trial->setups[TRIAL_SHARDS];
    json_t *trials = tool_keep_json(json_object()), *found;
    const char *id;
    find_trials(trial, &trial->home, trials);
    for (size_t i = 0; i < shards->n_servers; i++)
        find_trials(trial, &shards->servers[i], trials);
    json_object_foreach (trials, id, found) {
        const char *tables = tool_printf("%s." TRIAL_TABLE_PREFIX "%s_*", trial->database, id);
        if (!member_true(found, "ended")) {
            tool_list_add(&trial->remarks,
                          tool_printf("The tables %s stay, because their trial may still run. If "
                                      "it was killed, a trial in an hour will remove them.",
                                      tables));
            continue;
        }
        trial_say(trial, "an earlier trial", "removing its tables");
        const char *why = remove_trial(trial, id, json_object_get(found, "nodes"));
        tool_list_add(&trial->remarks,
                      why ? tool_printf("An earlier trial has left the tables %s: %s", tables, why)
                          : tool_printf("Removed what an earlier trial had left: %s.", tables));
    }
}

const char *trial_remove_own(struct trial *trial)
{
    const struct trial_setup *shards = &trial->setups[TRIAL_SHARDS];
    json_t *nodes = tool_keep_json(json_object());
    for (size_t i = 0; i < shards->n_servers; i++)
        json_object_set_new(nodes, shards->servers[i].node, json_true());
    trial_say(trial, "cleaning up", "dropping the tables");
    return remove_trial(trial, trial->id, nodes);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the grants that a trial lacks (trial.h). The list here has what the user needs for the
 * trial's own tables. The doctor knows what transactions need besides.
 */
#include "trial.h"

#include "client/tool/ask.h"
#include "client/tool/load/load_query.h"

#include <string.h>

static const struct grant {
    enum trial_need need;
    const char *rights;
    const char *object; /* NULL: the trial's tables */
} grants[] = {
    {NEED_TABLES, "CREATE TABLE, CREATE VIEW, DROP TABLE, DROP VIEW, SELECT, INSERT", NULL},
    {NEED_DROP_PARTITION | NEED_DELETE, "ALTER DELETE", NULL},
    {NEED_DELETE, "ALTER UPDATE", NULL},
    {NEED_CLUSTER, "SYSTEM SYNC REPLICA", NULL},
    {NEED_CLUSTER, "SELECT", "system.clusters"},
    {NEED_OPTIONAL, "SELECT", "system.zookeeper_connection"},
    {NEED_OPTIONAL, "TABLE ENGINE", "MergeTree"},
    {NEED_OPTIONAL, "TABLE ENGINE", "ReplicatedMergeTree"},
    {NEED_TABLES, "TABLE ENGINE", "ReplacingMergeTree"},
    {NEED_TABLES, "TABLE ENGINE", "SummingMergeTree"},
    {NEED_REPLICATION, "TABLE ENGINE", "ReplicatedReplacingMergeTree"},
    {NEED_REPLICATION, "TABLE ENGINE", "ReplicatedSummingMergeTree"},
    {NEED_CLUSTER, "TABLE ENGINE", "Distributed"},
    {NEED_CLUSTER, "REMOTE", "*.*"},
    {NEED_CLUSTER, "CLUSTER", "*.*"},
};
#define N_GRANTS (sizeof grants / sizeof grants[0])

static void note(struct trial *trial, const char *statement)
{
    json_object_set_new(trial->grants, statement, json_true());
}

static void note_own(struct trial *trial, const struct grant *grant)
{
    const char *tables =
        trial_qualified(trial, trial->has_wildcards ? TRIAL_TABLE_PREFIX "*" : "*");
    note(trial,
         tool_printf("GRANT %s ON %s TO %s;", grant->rights, grant->object ? grant->object : tables,
                     load_quote(trial->user, strlen(trial->user), '`')));
}

/* Notes each grant for these needs that the server denies, and returns their number. A ClickHouse
 * without CHECK GRANT denies all of them if `suspects`, and else none. */
static size_t note_denied(struct trial *trial, const struct trial_server *server,
                          enum trial_kind kind, unsigned needs, bool suspects)
{
    const char *table = trial_qualified(trial, trial_entrance_name(trial, kind, TWIN_TXN));
    size_t n = 0;
    for (const struct grant *grant = grants; grant < grants + N_GRANTS; grant++) {
        if ((grant->need & needs) == 0 || trial_is_stopped(trial))
            continue;
        struct trial_answer answer = trial_send(trial, server, NULL, "&default_format=TSV",
                                                tool_printf("CHECK GRANT %s ON %s", grant->rights,
                                                            grant->object ? grant->object : table));
        if (strcmp(answer.text, "0\n") == 0 || (suspects && answer.code == CODE_SYNTAX_ERROR)) {
            note_own(trial, grant);
            n++;
        }
    }
    return n;
}

static void note_finding(struct trial *trial, const json_t *finding)
{
    const json_t *list = json_object_get(finding, "grants");
    for (size_t i = 0; i < json_array_size(list); i++)
        note(trial, tool_printf("%s;", member_at(list, i)));
}

/* Notes what the user and chxad's account lack for any transaction at this node. */
static void ask_about_node(struct trial *trial, const struct trial_server *server)
{
    struct chxa_error error;
    json_t *answer, *finding;
    size_t i;
    (void)ask(trial->tool, server->url, "GET",
              ask_query_add("/v1/doctor", "database", trial->database), NULL, &answer, &error);
    json_array_foreach (json_object_get(answer, "checks"), i, finding)
        note_finding(trial, finding);
}

/* Returns the doctor's finding about a table of the trial, or NULL. */
static const json_t *ask_about_table(struct trial *trial, const struct trial_server *server,
                                     enum trial_kind kind)
{
    struct chxa_error error;
    json_t *finding;
    const char *path = ask_query_add("/v1/doctor/table", "database", trial->database);
    path = ask_query_add(path, "table", trial_table_name(trial, kind, TWIN_TXN, TABLE_ROWS));
    int rc = ask(trial->tool, server->url, "POST", path, NULL, &finding, &error);
    return rc == TOOL_OK ? finding : NULL;
}

/* Returns the servers to ask, which are only the home while the cluster is unknown. */
static const struct trial_server *servers_of(const struct trial *trial, enum trial_kind kind,
                                             size_t *ret_n)
{
    const struct trial_setup *setup = &trial->setups[kind];
    *ret_n = setup->n_servers ? setup->n_servers : 1;
    return setup->n_servers ? setup->servers : &trial->home;
}

bool trial_grants_suffice(struct trial *trial, enum trial_kind kind, unsigned needs)
{
    size_t n;
    const struct trial_server *servers = servers_of(trial, kind, &n);
    bool suffice = true;
    for (size_t i = 0; i < n; i++)
        if (note_denied(trial, &servers[i], kind, needs, false)) {
            ask_about_node(trial, &servers[i]); /* so that one round of GRANTs is enough */
            suffice = false;
        }
    return suffice;
}

bool trial_grants_explain(struct trial *trial, enum trial_kind kind, unsigned needs,
                          const struct trial_answer *answer)
{
    size_t n;
    const struct trial_server *servers = servers_of(trial, kind, &n);
    bool explains = answer->code == CODE_ACCESS_DENIED;
    for (size_t i = 0; i < n && !trial_is_stopped(trial); i++) {
        const json_t *finding =
            trial->setups[kind].has_tables ? ask_about_table(trial, &servers[i], kind) : NULL;
        /* A table that chxad's account may not see is reported as missing. */
        if (strcmp(member_text(finding, "status"), "failed") == 0 &&
            json_array_size(json_object_get(finding, "grants")))
            explains = true;
        if (explains) {
            note_denied(trial, &servers[i], kind, needs, true);
            ask_about_node(trial, &servers[i]);
            note_finding(trial, finding);
        }
    }
    return explains;
}

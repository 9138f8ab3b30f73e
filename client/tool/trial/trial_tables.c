/* SPDX-License-Identifier: Apache-2.0
 *
 * Names and creates the tables of a trial (trial.h). No CREATE has IF NOT EXISTS, so a table that
 * is there already keeps the jobs from running.
 */
#include "trial.h"

static const struct {
    const char *name, *columns, *engine, *order;
} tables[TRIAL_TABLES] = {
    [TABLE_ROWS] = {"rows", "day Date, id UInt64, cents UInt64, note String", "Replacing", "id"},
    [TABLE_SUMS] = {"sums", "day Date, shop UInt8, cents UInt64, n UInt64", "Summing", "shop"},
};

static const char *name_of(const struct trial *trial, enum trial_kind kind, enum trial_twin twin,
                           const char *last)
{
    return tool_printf(TRIAL_TABLE_PREFIX "%s_%s_%s_%s", trial->id, trial->setups[kind].name,
                       twin == TWIN_DIRECT ? "direct" : "txn", last);
}

const char *trial_table_name(const struct trial *trial, enum trial_kind kind, enum trial_twin twin,
                             enum trial_table table)
{
    return name_of(trial, kind, twin, tables[table].name);
}

const char *trial_entrance_name(const struct trial *trial, enum trial_kind kind,
                                enum trial_twin twin)
{
    const char *rows = trial_table_name(trial, kind, twin, TABLE_ROWS);
    return kind == TRIAL_SHARDS ? tool_printf("%s_all", rows) : rows;
}

static const char *create_sql(const struct trial *trial, enum trial_kind kind, const char *what,
                              const char *name, const char *definition)
{
    return tool_printf("CREATE %s %s %s COMMENT %s", what, trial_qualified(trial, name), definition,
                       trial_string(trial_mark(trial, kind, name)));
}

static const char *table_definition(const struct trial_server *server, enum trial_table table,
                                    const char *name)
{
    /* The path is at the top of the tree, because a DROP leaves its parents behind. */
    const char *replica =
        tool_printf("('/%s_%u', %s)", name, server->shard, trial_string(server->node));
    return tool_printf("(%s, INDEX by_cents cents TYPE minmax GRANULARITY 1) "
                       "ENGINE = %s%sMergeTree%s PARTITION BY toYYYYMM(day) ORDER BY (day, %s)",
                       tables[table].columns, server->is_replicated ? "Replicated" : "",
                       tables[table].engine, server->is_replicated ? replica : "",
                       tables[table].order);
}

/* Adds the statements that create one twin on a server. */
static void add_twin(const struct trial *trial, enum trial_kind kind, enum trial_twin twin,
                     const struct trial_server *server, struct tool_list *statements)
{
    const char *names[TRIAL_TABLES];
    for (enum trial_table table = 0; table < TRIAL_TABLES; table++) {
        const char *name = names[table] = trial_table_name(trial, kind, twin, table);
        tool_list_add(statements, create_sql(trial, kind, "TABLE", name,
                                             table_definition(server, table, name)));
        if (kind != TRIAL_SHARDS)
            continue;
        /* The sums need one too, for a transaction's DELETE … ON CLUSTER. */
        const char *spread = tool_printf("(%s) ENGINE = Distributed(%s, %s, %s, cityHash64(%s))",
                                         tables[table].columns, trial_string(trial->cluster),
                                         trial_string(trial->database), name, tables[table].order);
        tool_list_add(statements,
                      create_sql(trial, kind, "TABLE", tool_printf("%s_all", name), spread));
    }
    const char *view = tool_printf(
        "TO %s AS (SELECT day, toUInt8(id %% 10) AS shop, sum(cents) AS cents, count() AS n "
        "FROM %s GROUP BY day, shop)",
        trial_qualified(trial, names[TABLE_SUMS]), trial_qualified(trial, names[TABLE_ROWS]));
    tool_list_add(statements, create_sql(trial, kind, "MATERIALIZED VIEW",
                                         name_of(trial, kind, twin, "view"), view));
}

struct trial_answer trial_create(struct trial *trial, enum trial_kind kind)
{
    const struct trial_setup *setup = &trial->setups[kind];
    struct trial_answer answer = {0};
    for (size_t i = 0; i < setup->n_servers; i++) {
        struct tool_list statements = {0};
        add_twin(trial, kind, TWIN_DIRECT, &setup->servers[i], &statements);
        add_twin(trial, kind, TWIN_TXN, &setup->servers[i], &statements);
        for (size_t j = 0; j < statements.n && answer.error == NULL; j++)
            answer = trial_is_stopped(trial)
                         ? (struct trial_answer){.error = trial->stopped}
                         : trial_send(trial, &setup->servers[i], "", statements.items[j]);
    }
    return answer;
}

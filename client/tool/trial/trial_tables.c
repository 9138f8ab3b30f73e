/* SPDX-License-Identifier: Apache-2.0
 *
 * Names and creates the tables of a trial (trial.h). No CREATE has IF NOT EXISTS, so a table that
 * is there already keeps the jobs from running.
 *
 * The rows go into a MergeTree. A user whose grants lack that engine gets a SummingMergeTree, in which
 * a doubled row shows as doubled cents. A ReplacingMergeTree would hide it.
 */
#include "trial.h"

static const struct {
    const char *name, *title, *columns, *engine, *order;
    const char *selects, *clauses; /* of the view that fills it */
} tables[TRIAL_TABLES] = {
    [TABLE_ROWS] = {"rows", "the table", "day Date, id UInt64, cents UInt64, note String", "", "id",
                    NULL, NULL},
    [TABLE_SUMS] = {"sums", "the summing view's table",
                    "day Date, shop UInt8, cents UInt64, n UInt64", "Summing", "shop",
                    "day, toUInt8(id % 10) AS shop, sum(cents) AS cents, count() AS n",
                    "GROUP BY day, shop"},
    /* It takes few rows, so that it adds little to the times. */
    [TABLE_LATEST] = {"latest", "the replacing view's table", "day Date, id UInt64, cents UInt64",
                      "Replacing", "id", "day, id, cents", "WHERE id % 47 = 0"},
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

const char *trial_table_title(enum trial_table table)
{
    return tables[table].title;
}

/* Returns what precedes "MergeTree" in the name of the table's engine. */
static const char *engine_of(const struct trial_setup *setup, enum trial_table table)
{
    return tables[table == TABLE_ROWS && setup->sums_rows ? TABLE_SUMS : table].engine;
}

bool trial_table_combines(const struct trial_setup *setup, enum trial_table table)
{
    return *engine_of(setup, table) != '\0';
}

static const char *create_sql(const struct trial *trial, enum trial_kind kind, const char *what,
                              const char *name, const char *definition)
{
    return tool_printf("CREATE %s %s %s COMMENT %s", what, trial_qualified(trial, name), definition,
                       trial_string(trial_mark(trial, kind, name)));
}

static const char *table_definition(const struct trial_setup *setup,
                                    const struct trial_server *server, enum trial_table table,
                                    const char *name)
{
    /* The path is at the top of the tree, because a DROP leaves its parents behind. */
    const char *replica =
        tool_printf("('/%s_%u', %s)", name, server->shard, trial_string(server->node));
    return tool_printf("(%s, INDEX by_cents cents TYPE minmax GRANULARITY 1) "
                       "ENGINE = %s%sMergeTree%s PARTITION BY toYYYYMM(day) ORDER BY (day, %s)",
                       tables[table].columns, server->is_replicated ? "Replicated" : "",
                       engine_of(setup, table), server->is_replicated ? replica : "",
                       tables[table].order);
}

/* Adds the statements that create one twin on a server. The first one creates TABLE_ROWS. */
static void add_twin(const struct trial *trial, enum trial_kind kind, enum trial_twin twin,
                     const struct trial_server *server, struct tool_list *statements)
{
    const char *rows = trial_qualified(trial, trial_table_name(trial, kind, twin, TABLE_ROWS));
    for (enum trial_table table = 0; table < TRIAL_TABLES; table++) {
        const char *name = trial_table_name(trial, kind, twin, table);
        const char *stored = table_definition(&trial->setups[kind], server, table, name);
        tool_list_add(statements, create_sql(trial, kind, "TABLE", name, stored));
        if (kind == TRIAL_SHARDS) { /* the views' tables need one too, for DELETE … ON CLUSTER */
            const char *spread =
                tool_printf("(%s) ENGINE = Distributed(%s, %s, %s, cityHash64(%s))",
                            tables[table].columns, trial_string(trial->cluster),
                            trial_string(trial->database), name, tables[table].order);
            tool_list_add(statements,
                          create_sql(trial, kind, "TABLE", tool_printf("%s_all", name), spread));
        }
        if (tables[table].selects) {
            const char *view =
                name_of(trial, kind, twin, tool_printf("view_%s", tables[table].name));
            const char *query =
                tool_printf("TO %s AS (SELECT %s FROM %s %s)", trial_qualified(trial, name),
                            tables[table].selects, rows, tables[table].clauses);
            tool_list_add(statements, create_sql(trial, kind, "MATERIALIZED VIEW", view, query));
        }
    }
}

/* Creates both twins on a server, and counts the statements that succeed. */
static struct trial_answer create_at(struct trial *trial, enum trial_kind kind,
                                     const struct trial_server *server, size_t *n_created)
{
    struct tool_list statements = {0};
    struct trial_answer answer = {0};
    add_twin(trial, kind, TWIN_DIRECT, server, &statements);
    add_twin(trial, kind, TWIN_TXN, server, &statements);
    for (size_t i = 0; i < statements.n && answer.error == NULL; i++) {
        answer = trial_is_stopped(trial) ? (struct trial_answer){.error = trial->stopped}
                                         : trial_send(trial, server, NULL, "", statements.items[i]);
        *n_created += answer.error == NULL;
    }
    return answer;
}

struct trial_answer trial_create(struct trial *trial, enum trial_kind kind)
{
    struct trial_setup *setup = &trial->setups[kind];
    size_t n_created = 0;
    struct trial_answer answer = create_at(trial, kind, setup->servers, &n_created);
    if (answer.code == CODE_ACCESS_DENIED && n_created == 0) {
        setup->sums_rows = true;
        answer = create_at(trial, kind, setup->servers, &n_created);
        if (n_created) {
            progress_end(&trial->progress);
            tool_complain("%s has no grant on the engine %sMergeTree, so the rows go into a "
                          "summing table",
                          trial->user, setup->servers->is_replicated ? "Replicated" : "");
        }
    }
    for (size_t i = 1; i < setup->n_servers && answer.error == NULL; i++)
        answer = create_at(trial, kind, &setup->servers[i], &n_created);
    return answer;
}

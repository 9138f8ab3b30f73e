/* SPDX-License-Identifier: Apache-2.0
 *
 * See insert_quorum.h. We ask for the settings, then for the replicas of each table, if there is a
 * quorum.
 */
#include "tables/insert_quorum.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_shared.h"
#include "tables/replica_quorum.h"

#include <stdlib.h>
#include <string.h>

/* getSetting reads no table, so no limit in a profile can stop it. 18.16 has neither the
 * function nor parallel quorums. Its users have no choice, so we accept what they ask for. */
#define SETTINGS_SQL                                                                               \
    "SELECT toString(getSetting('insert_quorum')), toUInt8(getSetting('insert_quorum_parallel'))"
#define OLD_SETTINGS_SQL "SELECT value, 1 FROM system.settings WHERE name = 'insert_quorum'"

struct asking {
    struct ch_client *client;
    const struct ch_caps *caps;
    struct insert_quorum insert;
    insert_quorum_cb *done;
    void *arg;
    uint64_t number; /* the largest quorum so far */
    bool majority;   /* insert_quorum = 'auto' */
    size_t at;       /* the table whose replicas are being counted */
    struct table_quorum *quorums;
};

int insert_quorum_check(const struct ch_table *table, uint64_t quorum, uint64_t replicas,
                        struct error *error)
{
    if (quorum < 2 || strcmp(table->engine, TABLE_NULL) == 0)
        return 0;
    if (!table->replicated)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "a quorum of %llu cannot be reached: %s.%s is not replicated",
                         (unsigned long long)quorum, table->database, table->table);
    if (replicas < quorum)
        return error_set_caused(error, CHXA_E_SETTING_REFUSED, CAUSE_REPLICAS_LACKING,
                                "a quorum of %llu cannot be reached: %s.%s has only %llu replica%s",
                                (unsigned long long)quorum, table->database, table->table,
                                (unsigned long long)replicas, replicas == 1 ? "" : "s");
    return 0;
}

static bool may_have_setting(const struct insert_quorum *insert)
{
    for (size_t i = 0; i < insert->n_tables; i++)
        if (insert->tables[i].replicated && !insert->tables[i].account_has_no_quorum)
            return true;
    return insert->quorum || insert->parallel;
}

static bool needs_count(const struct insert_quorum *insert)
{
    return insert->at_least > 1 || insert->listed > 1 || insert->copies > 1 || insert->all_active;
}

bool insert_quorum_is_none(const struct insert_quorum *insert)
{
    return !may_have_setting(insert) && !needs_count(insert);
}

static void asking_end(struct asking *asking, struct error *error)
{
    asking->done(asking->arg, error->code, error, asking->quorums);
    free(asking->quorums);
    free(asking);
}

/* ---- replicas ---- */

static void count_next(struct asking *asking);

static void counted(void *arg, int code, struct error *error, struct replica_count count)
{
    struct asking *asking = arg;
    const struct ch_table *table = &asking->insert.tables[asking->at];
    uint64_t majority = asking->majority ? count.total / 2 + 1 : 0;
    uint64_t quorum = asking->number > majority ? asking->number : majority;
    bool awaits_active = asking->insert.all_active && count.total > 1;
    if (asking->insert.removes && asking->insert.copies > quorum)
        quorum = asking->insert.copies;
    if (code == 0 && count.total < asking->insert.listed)
        code = error_set_caused(
            error, CHXA_E_TARGET_UNSUPPORTED, CAUSE_REPLICAS_LACKING,
            "the shard lists %llu replicas without internal_replication, but %s.%s "
            "replicates to only %llu: give the table the same ZooKeeper path on all "
            "of them, or make it a plain MergeTree",
            (unsigned long long)asking->insert.listed, table->database, table->table,
            (unsigned long long)count.total);
    if (code == 0 && count.total < asking->insert.copies)
        code = error_set_caused(
            error, CHXA_E_TARGET_UNSUPPORTED, CAUSE_REPLICAS_LACKING,
            "%s.%s cannot have copies: it has one replica. Add another, or begin the "
            "transaction with copies_min = 1",
            table->database, table->table);
    if (code == 0)
        code = insert_quorum_check(table, quorum, count.total, error);
    if (code == 0 && quorum > 1 && count.active < quorum)
        code = error_set(error, CHXA_E_BUSY,
                         "a quorum of %llu cannot be reached now: %llu of the %llu replicas of "
                         "%s.%s are active. Try again",
                         (unsigned long long)quorum, (unsigned long long)count.active,
                         (unsigned long long)count.total, table->database, table->table);
    if (code) {
        asking_end(asking, error);
        return;
    }
    asking->quorums[asking->at++] =
        (struct table_quorum){.replicas = quorum > 1 ? quorum : 0, .awaits_active = awaits_active};
    count_next(asking);
}

static void count_next(struct asking *asking)
{
    const struct insert_quorum *insert = &asking->insert;
    while (asking->at < insert->n_tables && !insert->tables[asking->at].replicated)
        asking->at++;
    if (asking->at < insert->n_tables &&
        (asking->number > 1 || asking->majority || needs_count(insert)))
        replica_count_load(asking->client, &insert->tables[asking->at], counted, asking);
    else
        asking_end(asking, &(struct error){0});
}

/* ---- settings ---- */

static int read_settings(struct asking *asking, const json_t *rows, struct error *error)
{
    if (ch_row_count(rows) == 0)
        return error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
                         "ClickHouse does not report insert_quorum: check the user's profile for "
                         "settings that change results");
    const char *quorum = ch_text(rows, 0, 0);
    bool majority = strncmp(quorum, "auto", strlen("auto")) == 0;
    uint64_t number = strtoull(quorum, NULL, 10);
    if ((majority || number > 1) && ch_number(rows, 0, 1) == 0)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "a transaction cannot honour insert_quorum_parallel = 0: readers with "
                         "select_sequential_consistency would not see its rows. Set it to 1");
    asking->majority = asking->majority || majority;
    asking->number = number > asking->number ? number : asking->number;
    return 0;
}

static void settings_told(void *arg, const struct ch_answer *answer)
{
    struct asking *asking = arg;
    struct error *error = answer->error;
    if (answer->code == 0)
        read_settings(asking, answer->rows, error);
    else if (answer->code != CHXA_E_CLICKHOUSE_REJECTED || ch_refusal_passes(answer->ch_code) ||
             ch_is_overloaded(answer->ch_code, error_message(error)))
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot ask for insert_quorum: %s",
                  error_message(error));
    if (error->code)
        asking_end(asking, error);
    else
        count_next(asking);
}

static void ask_settings(struct asking *asking)
{
    struct ch_params params = {0};
    ch_params_add(&params, "insert_quorum", asking->insert.quorum);
    ch_params_add(&params, "insert_quorum_parallel", asking->insert.parallel);
    const struct ch_statement statement = {
        .sql = asking->caps->has_parallel_quorum ? SETTINGS_SQL : OLD_SETTINGS_SQL,
        .params = params.items,
        .n_params = params.n,
        .shape = CH_ROWS("tn"),
    };
    if (params.n)
        ch_query(asking->client, &statement, settings_told, asking);
    else
        ch_select_shared(asking->client, statement.shape, settings_told, asking, "%s",
                         statement.sql);
    ch_params_clear(&params);
}

void insert_quorum_load(struct ch_client *client, const struct ch_caps *caps,
                        const struct insert_quorum *insert, insert_quorum_cb *done, void *arg)
{
    struct asking *asking = mem_alloc(sizeof *asking);
    *asking = (struct asking){.client = client,
                              .caps = caps,
                              .insert = *insert,
                              .done = done,
                              .arg = arg,
                              .number = insert->at_least,
                              .quorums = mem_array(insert->n_tables, sizeof(struct table_quorum))};
    if (may_have_setting(insert) || !needs_count(insert))
        ask_settings(asking);
    else
        count_next(asking);
}

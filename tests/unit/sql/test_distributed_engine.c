/* SPDX-License-Identifier: Apache-2.0
 *
 * Engine clauses of Distributed tables, as both reference engines print them, and types of keys.
 */
#include "lib/suite.h"
#include "sql/distributed_engine.h"

#include <stdlib.h>

static const struct {
    const char *clause, *cluster, *database, *table, *key; /* cluster NULL: not understood */
} clauses[] = {
    {"Distributed(c, w, t)", "c", "w", "t", ""},
    {"Distributed('{cl}', 'w', 't', cityHash64(s, ',)'))", "{cl}", "w", "t", "cityHash64(s, ',)')"},
    {"Distributed(my - c - d, `a b`, 'it\\'s', k IN (1, 2))", "my-c-d", "a b", "it's",
     "k IN (1, 2)"},
    {"Distributed('c', '', 't', rand(), 'policy') SETTINGS fsync_after_insert = 1", "c", "", "t",
     "rand()"},
    {"Distributed(c, currentDatabase(), t, k)", NULL, NULL, NULL, NULL},
    {"Distributed('c' || 'd', w, t)", NULL, NULL, NULL, NULL},
    {"Distributed(c -, w, t)", NULL, NULL, NULL, NULL},
    {"Distributed(c, w)", NULL, NULL, NULL, NULL},
    {"Distributed(c, w, 't", NULL, NULL, NULL, NULL},
    {"Remote('host', 'w', 't')", NULL, NULL, NULL, NULL},
    {"", NULL, NULL, NULL, NULL},
};

START_TEST(clause)
{
    struct distributed_engine engine = {0};
    bool understood = distributed_engine_read(clauses[_i].clause, &engine);
    ck_assert_int_eq(understood, clauses[_i].cluster != NULL);
    ck_assert_pstr_eq(engine.cluster, clauses[_i].cluster);
    ck_assert_pstr_eq(engine.database, clauses[_i].database);
    ck_assert_pstr_eq(engine.table, clauses[_i].table);
    ck_assert_pstr_eq(engine.key, clauses[_i].key);
    free(engine.cluster);
    free(engine.database);
    free(engine.table);
    free(engine.key);
}

static const struct {
    const char *type;
    unsigned bits;
} types[] = {
    {"Int8", 8},
    {"UInt64", 64},
    {"Bool", 8},
    {"LowCardinality(Int16)", 16},
    {"SimpleAggregateFunction(max, UInt32)", 32},
    {"Int128", 0},
    {"Nullable(Int8)", 0},
    {"LowCardinality(Nullable(Int8))", 0},
    {"IntervalDay", 0},
    {"UUID", 0},
    {"Date", 0},
    {"", 0},
};

START_TEST(key_type)
{
    ck_assert_uint_eq(distributed_key_bits(types[_i].type), types[_i].bits);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {clause, ROWS(clauses)}, {key_type, ROWS(types)});
}

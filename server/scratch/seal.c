/* SPDX-License-Identifier: Apache-2.0
 *
 * See seal.h. A part stores the values of its primary key, and nothing of the rest of its sorting
 * key. So the sealed clause names the primary key that the original has, or implies.
 */
#include "scratch/seal.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"

#include <stdlib.h>
#include <string.h>

#define CONSTANT "materialize(0)" /* ClickHouse refuses a plain one in a key */
#define PRIMARY  " PRIMARY KEY "
#define ORDER    " ORDER BY "

/* Returns the first of these words at the top level, or `end`. */
static const char *find(const char *at, const char *end, const char *words)
{
    while (at && at < end && !chxa_has_prefix(at, words))
        at = table_text_token(at);
    return at && at < end ? at : end;
}

/* Returns the elements of the key in [at, end), without tuple() or parentheses; malloc'd. */
static char *elements_of(const char *at, const char *end)
{
    for (;;) {
        bool is_call = chxa_has_prefix(at, "tuple(");
        const char *open = is_call ? at + strlen("tuple") : at;
        if (*open != '(' || table_text_token(open) != end)
            break;
        at = open + 1;
        end--;
        if (is_call)
            break;
    }
    return table_text_trimmed(at, end);
}

/* The keys in an engine clause. They stand side by side, in [begin, end). */
struct keys {
    const char *begin, *end;
    char *primary, *order; /* their elements; NULL if the clause has no ORDER BY */
};

static struct keys keys_of(const char *engine)
{
    const char *end = nullptr;
    const char *clauses = table_engine_clauses(engine, &end);
    end -= *end != '\0'; /* the space before SETTINGS */
    const char *order = find(clauses, end, ORDER);
    if (order == end)
        return (struct keys){};
    const char *key = order + strlen(ORDER);
    struct keys keys = {.begin = find(clauses, order, PRIMARY),
                        .end = find(key, find(key, end, " TTL "), " SAMPLE BY ")};
    keys.order = elements_of(key, keys.end);
    keys.primary = keys.begin < order ? elements_of(keys.begin + strlen(PRIMARY), order)
                                      : mem_strdup(keys.order);
    return keys;
}

enum seal seal_of(const struct ch_table *table, const struct ch_caps *caps)
{
    if (caps->lacks_access_control || table->n_disks == 0)
        return SEAL_NONE;
    struct keys keys = keys_of(table->engine_full);
    /* The old syntax has only one key, and PRIMARY KEY cannot say that a column descends. */
    bool takes_key =
        keys.order && !table_text_behind(keys.order, keys.order + strlen(keys.order), "DESC");
    free(keys.primary);
    free(keys.order);
    return takes_key ? SEAL_KEY : SEAL_COLUMN;
}

static bool ends_with_constant(const char *order)
{
    size_t len = strlen(order);
    return len >= strlen(CONSTANT) && strcmp(order + len - strlen(CONSTANT), CONSTANT) == 0;
}

char *seal_engine(const char *engine)
{
    struct keys keys = keys_of(engine);
    if (keys.order == nullptr)
        return mem_strdup(engine);
    const char *more = *keys.order ? ", " CONSTANT : CONSTANT;
    char *sealed = mem_printf("%.*s" PRIMARY "tuple(%s)" ORDER "tuple(%s%s)%s",
                              (int)(keys.begin - engine), engine, keys.primary, keys.order,
                              ends_with_constant(keys.order) ? "" : more, keys.end);
    free(keys.primary);
    free(keys.order);
    return sealed;
}

bool seal_put(enum seal seal, const char *database, const char *name, size_t i, struct buf *sql)
{
    size_t stop = seal == SEAL_COLUMN ? 1 : 0;
    if (seal == SEAL_NONE || i > stop)
        return false;
    /* A SummingMergeTree would add up a number, and drop the rows in which that is 0. */
    sql_put(sql,
            i == stop ? "SYSTEM STOP MERGES %t"
                      : "ALTER TABLE %t ADD COLUMN IF NOT EXISTS chxad_seal String MATERIALIZED ''",
            database, name);
    return true;
}

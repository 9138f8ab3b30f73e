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

#define CONSTANT     "materialize(0)" /* ClickHouse refuses a plain one in a key */
#define DRY_CONSTANT "materialize(1)"
#define PRIMARY      " PRIMARY KEY "
#define ORDER        " ORDER BY "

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

static char *with_constant(const char *engine, const char *constant)
{
    struct keys keys = keys_of(engine);
    if (keys.order == nullptr)
        return mem_strdup(engine);
    size_t len = strlen(keys.order);
    bool has =
        len >= strlen(constant) && strcmp(keys.order + len - strlen(constant), constant) == 0;
    char *sealed = mem_printf("%.*s" PRIMARY "tuple(%s)" ORDER "tuple(%s%s%s)%s",
                              (int)(keys.begin - engine), engine, keys.primary, keys.order,
                              has || len == 0 ? "" : ", ", has ? "" : constant, keys.end);
    free(keys.primary);
    free(keys.order);
    return sealed;
}

char *seal_engine(const char *engine)
{
    return with_constant(engine, CONSTANT);
}

char *seal_dry_engine(enum seal seal, const char *engine)
{
    char *keyed = seal == SEAL_KEY ? with_constant(engine, DRY_CONSTANT) : mem_strdup(engine);
    /* Unlike the other limits on parts, this one cannot be lifted by a query. */
    char *closed = table_engine_with_settings(keyed, "max_parts_in_total = 0", "");
    free(keyed);
    return closed;
}

void seal_put_column(const char *database, const char *name, bool is_dry, struct buf *sql)
{
    /* A SummingMergeTree would add up a number, and drop the rows in which that is 0. */
    sql_put(sql, "ALTER TABLE %t ADD COLUMN IF NOT EXISTS %s String MATERIALIZED ''", database,
            name, is_dry ? "chxad_dry_seal" : SEAL_COLUMN_NAME);
}

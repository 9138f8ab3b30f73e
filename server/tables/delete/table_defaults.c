/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_defaults.h.
 */
#include "tables/delete/table_defaults.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "sql/walk.h"
#include "tables/delete/table_marks.h"

#include <stdlib.h>
#include <string.h>

static const char *expression_of(const char *rule)
{
    return rule + strcspn(rule, " ");
}

bool table_default_is_computed(const char *rule)
{
    for (struct walk walk = walk_of(expression_of(rule)); walk_next(&walk);)
        if (walk.token.kind == TOKEN_WORD || walk.token.kind == TOKEN_QUOTED)
            return true;
    return false;
}

struct asking {
    struct ch_client *client;
    char *probe; /* a SELECT of the defaults, if system.functions cannot judge them */
    table_defaults_cb *done;
    void *arg;
};

static void end(struct asking *asking, const struct ch_answer *answer, bool vary)
{
    struct error error = {};
    if (answer->code && answer->code != CHXA_E_CLICKHOUSE_REJECTED)
        error_set(&error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    asking->done(asking->arg, error.code, &error, vary);
    error_clear(&error);
    free(asking->probe);
    free(asking);
}

static void probed(void *arg, const struct ch_answer *answer)
{
    end(arg, answer, answer->ch_code == CH_QUERY_CACHE_USED_WITH_NONDETERMINISTIC_FUNCTIONS);
}

static void parts_known(void *arg, const struct ch_answer *answer)
{
    struct asking *asking = arg;
    bool lack_them = answer->code == 0 && ch_number(answer->rows, 0, 0);
    if (lack_them && asking->probe)
        ch_run(asking->client, nullptr, probed, asking,
               "%s SETTINGS use_query_cache = 1, enable_reads_from_query_cache = 0,"
               " enable_writes_to_query_cache = 1, query_cache_min_query_duration = 86400000,"
               " query_cache_nondeterministic_function_handling = 'throw'",
               asking->probe);
    else
        end(asking, answer, lack_them);
}

static void put_any_call_varies(const char *expressions, struct buf *sql)
{
    buf_puts(sql, " AND (SELECT count() FROM system.functions WHERE NOT ifNull(deterministic, 0)"
                  " AND name IN (''");
    for (struct walk walk = walk_of(expressions); walk_next(&walk);) {
        struct insert_lexer lexer = walk.lexer;
        char *name = walk_is_before(&walk, "(") ? token_name(&lexer, &walk.token) : nullptr;
        if (name)
            sql_put(sql, ", %q", name);
        free(name);
    }
    buf_puts(sql, ")) > 0");
}

/* One default that varies is enough, because the others may read it. */
void table_defaults_ask(struct ch_client *client, const struct ch_caps *caps,
                        const struct defaults_question *question, table_defaults_cb *done,
                        void *arg)
{
    const struct ch_table *table = question->table;
    struct asking *asking = mem_alloc(sizeof *asking);
    *asking = (struct asking){.client = client, .done = done, .arg = arg};
    struct buf tests = {};
    struct buf defaults = {};
    struct buf parts = {};
    for (void *at = json_object_iter(question->columns); at;
         at = json_object_iter_next(question->columns, at)) {
        const char *name = json_object_iter_key(at);
        sql_put(&tests, " AND countIf(is_old AND column = %q) < uniqExactIf(name, is_old)", name);
        sql_put(&defaults, ", %s", expression_of(structure_column(table->structure, name).rule));
    }
    if (caps->has_deterministic)
        put_any_call_varies(buf_str(&defaults), &tests);
    else
        asking->probe = sql_text("SELECT 0%s FROM %t WHERE 0", buf_str(&defaults), table->database,
                                 table->table);
    for (size_t i = 0; i < json_array_size(question->parts); i++)
        sql_put(&parts, ", %q", member_at(json_array_get(question->parts, i), MARKED_NAME));
    ch_select_tables(client, CH_ROW("n"), parts_known, asking,
                     "WITH name IN (''%b) AS is_old SELECT 1%b FROM system.parts_columns"
                     " WHERE database = %q AND table = %q",
                     &parts, &tests, table->database, table->table);
    buf_clear(&defaults);
}

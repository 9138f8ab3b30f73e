/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_search.h.
 */
#include "api/list/table_search.h"

#include "base/mem.h"
#include "proto/advice.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

static bool is_named(const char *full, const char *name)
{
    size_t len = strlen(full), tail = strlen(name);
    return strcmp(full, name) == 0 ||
           (len > tail && full[len - tail - 1] == '.' && strcmp(full + len - tail, name) == 0);
}

static bool lists_table(const json_t *listed, const char *name)
{
    const json_t *tables = json_object_get(listed, "tables");
    for (size_t i = 0; i < json_array_size(tables); i++)
        if (is_named(member_at(tables, i), name))
            return true;
    return false;
}

bool table_search_may_find(const json_t *listed, const char *name)
{
    const json_t *tables = json_object_get(listed, "tables");
    return tables == nullptr || json_array_size(tables) == CHXA_LISTED_TABLES_MAX ||
           lists_table(listed, name);
}

struct search {
    const struct api_call *call;
    json_t *transactions;
    size_t n_left; /* the transactions from this place on have been judged */
    const char *name;
    void (*done)(void *arg);
    void *arg;
};

static void search_on(struct search *search);

static void whole_read(void *arg, const struct store_result *result)
{
    struct search *search = arg;
    const struct chxa_record *whole = result->record;
    size_t n_writes = whole ? whole->n_writes : 0;
    bool is_found = false;
    for (size_t i = 0; i < n_writes && !is_found; i++) {
        const struct chxa_target *target = &whole->writes[i].target;
        char *full = mem_printf("%s.%s", target->database, target->table);
        is_found = is_named(full, search->name);
        free(full);
    }
    if (n_writes == 0)
        json_object_set_new(json_array_get(search->transactions, search->n_left), "tables_unknown",
                            json_true());
    else if (!is_found)
        json_array_remove(search->transactions, search->n_left);
    search_on(search);
}

static void search_on(struct search *search)
{
    struct coord *coord = search->call->api->coord;
    while (search->n_left) {
        json_t *listed = json_array_get(search->transactions, --search->n_left);
        if (lists_table(listed, search->name))
            continue;
        if (!table_search_may_find(listed, search->name)) {
            json_array_remove(search->transactions, search->n_left);
        } else if (advice_is(listed, "Initialized") || coord_not_ready(coord)) {
            json_object_set_new(listed, "tables_unknown", json_true());
        } else {
            store_get(coord_store(coord), member_text(listed, "xid"), whole_read, search);
            return;
        }
    }
    search->done(search->arg);
    free(search);
}

void table_search(const struct api_call *call, json_t *transactions, const char *name,
                  void (*done)(void *arg), void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){call, transactions, json_array_size(transactions), name, done, arg};
    search_on(search);
}

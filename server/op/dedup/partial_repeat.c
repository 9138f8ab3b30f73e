/* SPDX-License-Identifier: Apache-2.0
 *
 * See partial_repeat.h. The functions stand in the reverse order of their calls.
 */
#include "op/dedup/partial_repeat.h"

#include "base/mem.h"
#include "op/dedup/block_ids.h"
#include "op/dedup/equal_parts.h"
#include "op/dedup/part_claims.h"
#include "op/txn/txn.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

/* The table of an entry. */
struct place {
    struct chxa_target target; /* only its names */
    size_t source;             /* the place that its INSERT or share went to; maybe itself */
    char *token;               /* as its window knows it; or NULL */
    char *origin;              /* as in equal_parts.h; or NULL */
    bool has_parts, has_window;
};

struct search {
    struct coord *coord;
    struct partial_repeat_question question;
    struct place *places;
    size_t n_places, at;
    char window_name[HASH_HEX_BYTES + 1]; /* of that place */
    partial_repeat_cb *done;
    void *arg;
};

static void look_at(struct search *search, size_t at);

static void search_end(struct search *search, int code, const struct error *error,
                       enum partial_repeat found)
{
    search->done(search->arg, code, error, found);
    for (size_t i = 0; i < search->n_places; i++) {
        chxa_target_clear(&search->places[i].target);
        free(search->places[i].token);
        free(search->places[i].origin);
    }
    free(search->places);
    free(search);
}

static void twins_found(void *arg, int code, const struct error *error, enum equal_parts found)
{
    struct search *search = arg;
    if (code || found != EQUAL_NONE)
        search_end(search, code, error, found == EQUAL_STAGED ? REPEAT_ITSELF : REPEAT_EQUAL_PART);
    else
        look_at(search, search->at + 1);
}

static void ids_found(void *arg, int code, struct error *error, enum block_ids found)
{
    struct search *search = arg;
    const struct equal_parts_question question = {
        search->question.xid, &search->places[search->at].target, search->window_name,
        search->places[search->at].token, search->places[search->at].origin};
    if (code || found != IDS_NONE)
        search_end(search, code, error, found == IDS_ALL ? REPEAT_ALL : REPEAT_SOME);
    else
        equal_parts_find(search->coord, &question, twins_found, search);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    struct place *place = &search->places[search->at];
    const struct block_ids_question question = {
        .xid = search->question.xid,
        .database = place->target.database,
        .table = place->target.table,
        .source = place->source == search->at ? NULL : &search->places[place->source].target,
        .token = search->question.token,
        .is_async = search->question.is_async,
        .window = window->blocks};
    place->has_window = code == 0 && window->blocks;
    if (place->has_window)
        part_claims_window_name(search->coord, window, question.database, question.table,
                                search->window_name);
    if (code)
        search_end(search, code, error, REPEAT_NONE);
    else if (place->has_window && place->origin)
        ids_found(search, 0, NULL, IDS_NONE);
    else if (place->has_window)
        block_ids_find(search->coord, &question, ids_found, search);
    else
        look_at(search, search->at + 1);
}

static bool is_worth_a_look(const struct search *search, size_t at)
{
    const struct place *place = &search->places[at];
    return place->has_parts && (place->source == at ||
                                ((place->token || place->origin) && search->question.with_views &&
                                 !search->places[place->source].has_window));
}

static void look_at(struct search *search, size_t at)
{
    while (at < search->n_places && !is_worth_a_look(search, at))
        at++;
    search->at = at;
    if (at == search->n_places)
        search_end(search, 0, NULL, REPEAT_NONE);
    else
        table_window_load(search->coord->client, &search->coord->caps,
                          search->places[at].target.database, search->places[at].target.table, NULL,
                          0, window_read, search);
}

/* Views that fill one table do not drop each other's rows. */
static char *token_at(const char *token, const char *view)
{
    return token && view ? mem_printf("%s\n%s", token, view) : mem_strdup(token);
}

/* A share that a view has made is an INSERT of its own at the shard. */
static void list_places(struct search *search, const struct chxa_record *record)
{
    size_t source = 0;
    search->places = mem_array(record->n_writes + 1, sizeof *search->places);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (strcmp(write->write_id, record->writes[source].write_id) != 0)
            source = i;
        search->places[search->n_places++] = (struct place){
            .target = {.database = mem_strdup(write->target.database),
                       .table = mem_strdup(write->target.table)},
            .source = source,
            .token = token_at(search->question.token, source == i ? NULL : write->view),
            .origin = source == i || search->question.token
                          ? NULL
                          : token_at(search->question.sent, write->view),
            .has_parts = write->n_parts && write->parts[0].content &&
                         (write->view == NULL || search->question.with_views)};
    }
}

void partial_repeat_find_here(struct coord *coord, const struct partial_repeat_question *question,
                              partial_repeat_cb *done, void *arg)
{
    const struct txn *txn = txn_find(coord, question->xid);
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.coord = coord, .question = *question, .done = done, .arg = arg};
    if (txn)
        list_places(search, &txn->record);
    look_at(search, 0);
}

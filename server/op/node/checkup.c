/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds what needs an operator at each node, although no record shows it: coord_check_up of coord.h.
 * It changes nothing. Threads: the loop's, and a worker that lists lost/.
 */
#include "op/node/node.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "staging/staging_survey.h"

#include <stdlib.h>
#include <string.h>

#define CLICKHOUSE_MS 2000u
#define PEER_MS       3000u
#define LOST          "lost_folders"
#define READ_ONLY     "read_only_tables"

struct checkup {
    struct coord *coord;
    size_t n_running;
    void (*done)(void *arg);
    void *arg;
    json_t *own; /* this node's entry */
    uv_work_t work;
    struct staging_survey survey;
    struct error error; /* of the survey */
};

struct question {
    struct checkup *checkup;
    json_t *node;
};

/* Counts one check as ended. After the last, calls back and frees the checkup. */
static void one_ended(struct checkup *checkup)
{
    if (--checkup->n_running)
        return;
    checkup->done(checkup->arg);
    staging_survey_clear(&checkup->survey);
    error_clear(&checkup->error);
    free(checkup);
}

/* ---- this node ---- */

/* Lists chxa's folders on all of the node's disks, on a worker thread. */
static void survey_work(uv_work_t *work)
{
    struct checkup *checkup = work->data;
    checkup->survey = (struct staging_survey){.names_only = true, .folders_max = SIZE_MAX};
    for (size_t i = 0; checkup->error.code == 0 && i < checkup->coord->n_roots; i++)
        staging_survey_read(&checkup->survey, checkup->coord->roots[i], &checkup->error);
}

/* Puts the number of folders in lost/ into this node's entry, unless the listing has failed. */
static void surveyed(uv_work_t *work, int status)
{
    struct checkup *checkup = work->data;
    json_int_t n = 0;
    for (size_t i = 0; i < checkup->survey.n_folders; i++)
        n += checkup->survey.folders[i].kind == STAGING_SET_ASIDE;
    if (status == 0 && checkup->error.code == 0)
        json_object_set_new(checkup->own, LOST, json_integer(n));
    one_ended(checkup);
}

static void read_only_counted(void *arg, const struct ch_answer *answer)
{
    struct checkup *checkup = arg;
    if (answer->code == 0)
        json_object_set_new(checkup->own, READ_ONLY,
                            json_integer((json_int_t)ch_number(answer->rows, 0, 0)));
    one_ended(checkup);
}

/* Starts counting this node's read-only tables, and its folders in lost/. */
static void check_here(struct checkup *checkup)
{
    const struct ch_statement statement = {
        .sql = "SELECT count() FROM system.replicas WHERE is_readonly",
        .shape = CH_ROW("n"),
        .timeout_ms = CLICKHOUSE_MS,
    };
    checkup->n_running += 2;
    checkup->work.data = checkup;
    ch_query(checkup->coord->client, &statement, read_only_counted, checkup);
    if (uv_queue_work(checkup->coord->loop, &checkup->work, survey_work, surveyed) != 0)
        abort();
}

/* ---- the others ---- */

/* Copies what another node says about itself into its entry. */
static void answered(void *arg, const struct peer_answer *answer)
{
    struct question *question = arg;
    const json_t *nodes = json_object_get(answer->body, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        if (strcmp(member_text(node, "node"), member_text(question->node, "node")) == 0)
            json_object_update_existing(question->node, node);
    }
    one_ended(question->checkup);
    free(question);
}

static void ask_peer(struct checkup *checkup, json_t *node)
{
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){checkup, node};
    const struct peer_request request = {.node = member_text(node, "node"),
                                         .method = "GET",
                                         .path = "/v1/nodes",
                                         .params = &(struct ch_param){"check", "own"},
                                         .n_params = 1,
                                         .timeout_ms = PEER_MS};
    checkup->n_running++;
    peers_ask(checkup->coord->peers, &request, answered, question);
}

void coord_check_up(struct coord *coord, json_t *nodes, bool asks_others, void (*done)(void *arg),
                    void *arg)
{
    struct checkup *checkup = mem_alloc(sizeof *checkup);
    *checkup = (struct checkup){.coord = coord, .done = done, .arg = arg};
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        json_object_set_new(node, LOST, json_null());
        json_object_set_new(node, READ_ONLY, json_null());
        if (strcmp(member_text(node, "node"), coord->config->node) == 0)
            checkup->own = node;
        else if (asks_others && member_true(node, "live"))
            ask_peer(checkup, node);
    }
    check_here(checkup);
}

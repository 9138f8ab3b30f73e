/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out which releases the nodes run, and whether the indexes are complete: see "formats" in
 * store.h. The survey runs before the lock is taken, after it, and whenever a lock, an `about` or
 * the znode `format` changes. What it reads of the nodes is kept as the store's directory.
 *
 * `format` has the number of the tree: 1 until the store is upgraded, then ZK_TREE_FORMAT. A node
 * publishes about/<node> in the multi that takes its epoch, which 0.1.0 does not. So a node last ran
 * 0.1.0 if its epoch was changed later than its `about`. If that was also later than `format`, the
 * indexes may lack its records, and `format` goes back to 1.
 */
#include "store/store_zookeeper.h"

#include "base/log.h"
#include "base/mem.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

struct zk_survey {
    uint64_t attempt;
    bool again; /* something changed while it ran */
    bool failed;
    void (*then)(struct zk_store *zk, bool good);
    char **live; /* sorted */
    size_t n_live;
    struct surveyed_node {
        int64_t epoch_zxid, about_zxid; /* 0: it never ran; it has no `about` */
    } *nodes;
    struct store_node *directory; /* in the same order; NULL once the store has it */
    size_t n_nodes;
};

char *zk_about_text(const struct zk_store *zk, const char *addresses)
{
    const struct store *store = &zk->base;
    for (size_t i = 0; i < store->n_directory && addresses == NULL; i++)
        if (strcmp(store->directory[i].name, store->config->node) == 0)
            addresses = store->directory[i].addresses;
    json_t *about = json_pack("{s:s,s:i,s:i,s:i}", "version", CHXA_VERSION, "tree", ZK_TREE_FORMAT,
                              "record", CHXA_RECORD_FORMAT, "sink", STORE_SINK_FORMAT);
    if (addresses && *addresses)
        json_object_set_new(about, "addresses", json_string(addresses));
    char *text = mem_made(json_dumps(about, JSON_COMPACT));
    json_decref(about);
    return text;
}

void zk_about_read(const char *text, struct store_node *node)
{
    json_t *about = json_loads(text, 0, NULL);
    node->version = mem_strdup(json_string_value(json_object_get(about, "version")));
    node->addresses = mem_strdup(json_string_value(json_object_get(about, "addresses")));
    node->retired = json_is_true(json_object_get(about, "retired"));
    json_decref(about);
}

static void published(struct zk_call *call)
{
    if (!zk_change_ended(call->run, call))
        zk_run_finish(call->run, call->rc == ZOK ? 0 : CHXA_E_STORE_UNAVAILABLE);
}

void zk_publish(struct zk_run *run)
{
    struct store_op *op = run->op;
    char *about = zk_about_text(run->zk, op->text);
    free(op->text);
    op->text = about;
    struct zk_multi *multi = zk_change_new(run);
    zk_multi_set(multi, zk_path(run->zk, "about", run->zk->base.config->node), about, strlen(about),
                 -1);
    zk_change_send(zk_call_new(run->zk, run, published), multi, true);
}

#define OP_RETIRE_LOCK 1 /* behind the check of our epoch */

static void retired(struct zk_call *call)
{
    bool runs = call->rc == ZNODEEXISTS && call->failed == OP_RETIRE_LOCK;
    if (!zk_change_ended(call->run, call))
        zk_run_finish(call->run, call->rc == ZOK ? 0
                                 : runs          ? CHXA_E_OWNER_ALIVE
                                                 : CHXA_E_STORE_UNAVAILABLE);
}

/* Marks the node as retired in its `about`. The same multi creates and deletes the node's lock, to
 * prove that nobody holds it. */
static void retire_about_read(struct zk_call *call)
{
    static const char about[] = "{\"retired\":true}";
    struct zk_run *run = call->run;
    const char *node = run->op->owner;
    if (call->rc != ZOK && call->rc != ZNONODE) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    struct zk_multi *multi = zk_change_new(run);
    zk_multi_create(multi, zk_path(run->zk, "nodes", node), "{}", 2, ZOO_EPHEMERAL);
    zk_multi_delete(multi, zk_path(run->zk, "nodes", node), -1);
    char *path = zk_path(run->zk, "about", node);
    if (call->rc == ZOK)
        zk_multi_set(multi, path, about, strlen(about), -1);
    else
        zk_multi_create(multi, path, about, strlen(about), ZOO_PERSISTENT);
    zk_change_send(zk_call_new(run->zk, run, retired), multi, true);
}

void zk_retire(struct zk_run *run)
{
    zk_call_get(zk_call_new(run->zk, run, retire_about_read),
                zk_path(run->zk, "about", run->op->owner));
}

unsigned long zk_tree_format(const struct zk_call *call)
{
    return strtoul(call->data, NULL, 10);
}

void zk_survey_free(struct zk_survey *survey)
{
    if (survey == NULL)
        return;
    store_nodes_free(survey->directory, survey->directory ? survey->n_nodes : 0);
    free(survey->nodes);
    mem_free_texts(survey->live, survey->n_live);
    free(survey);
}

static void survey_end(struct zk_store *zk, bool good)
{
    void (*then)(struct zk_store *zk, bool good) = zk->survey->then;
    bool again = good && zk->survey->again;
    zk_survey_free(zk->survey);
    zk->survey = NULL;
    if (again)
        zk_survey(zk, then);
    else
        then(zk, good);
}

/* ---- the verdict ---- */

/* Notes the first outdated node, and reports it if that is news. Before our first lock, the refusal
 * to take it is the report. */
static void note_outdated(struct store *store)
{
    char *outdated = store_outdated(store, NULL);
    bool is_news = outdated && !(store->outdated && strcmp(outdated, store->outdated) == 0);
    if (is_news && store->epoch)
        log_error("a node of an unsupported release shares the store, and gets no requests",
                  "detail=\"%s\"", outdated);
    else if (is_news)
        store->said = 0;
    free(store->outdated);
    store->outdated = outdated;
}

/* Returns true if a node of 0.1.0 has run after `since_zxid`, or still runs. */
static bool judge_nodes(struct zk_store *zk, int64_t since_zxid)
{
    const struct zk_survey *survey = zk->survey;
    bool any = false;
    zk->has_about = false;
    for (size_t i = 0; i < survey->n_nodes; i++) {
        const struct surveyed_node *node = &survey->nodes[i];
        bool is_us = strcmp(zk->base.directory[i].name, zk->base.config->node) == 0;
        bool is_live = zk->base.directory[i].live;
        zk->has_about = zk->has_about || (is_us && node->about_zxid);
        if (node->epoch_zxid > node->about_zxid && (is_live || node->epoch_zxid > since_zxid))
            any = true;
    }
    return any;
}

static void set_back(struct zk_call *call)
{
    call->zk->survey->again = true;
    survey_end(call->zk, call->rc == ZOK || call->rc == ZBADVERSION);
}

static void format_got(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    if (call->rc != ZOK || zk->survey->failed || zk_tree_format(call) > ZK_TREE_FORMAT) {
        survey_end(zk, false);
        return;
    }
    store_nodes_free(zk->base.directory, zk->base.n_directory);
    zk->base.directory = zk->survey->directory;
    zk->base.n_directory = zk->survey->n_nodes;
    zk->survey->directory = NULL;
    bool is_ours = zk_tree_format(call) == ZK_TREE_FORMAT;
    bool older_ran = judge_nodes(zk, is_ours ? call->changed_zxid : 0);
    note_outdated(&zk->base);
    zk->format_version = call->version;
    zk->base.upgraded = is_ours && !older_ran;
    if (!is_ours || !older_ran) {
        survey_end(zk, true);
        return;
    }
    struct zk_multi *multi = zk_multi_new();
    zk_multi_set(multi, zk_path_top(zk, ZK_FORMAT), "1", 1, call->version);
    zk_call_multi(zk_call_new(zk, NULL, set_back), multi);
}

/* ---- reading; answers come in the order of the calls ---- */

static void epoch_got(struct zk_call *call)
{
    struct zk_survey *survey = call->zk->survey;
    survey->failed = survey->failed || (call->rc != ZOK && call->rc != ZNONODE);
    survey->nodes[call->index].epoch_zxid = call->version > 0 ? call->changed_zxid : 0;
    survey->directory[call->index].epoch = (uint64_t)call->version;
    survey->directory[call->index].url = mem_strdup(call->data ? call->data : "");
}

static void about_got(struct zk_call *call)
{
    struct zk_survey *survey = call->zk->survey;
    survey->failed = survey->failed || (call->rc != ZOK && call->rc != ZNONODE);
    survey->nodes[call->index].about_zxid = call->changed_zxid;
    if (call->rc == ZOK && call->changed_zxid >= survey->nodes[call->index].epoch_zxid)
        zk_about_read(call->data, &survey->directory[call->index]);
}

/* Asks for each node's epoch and `about`, and then for `format`. The epoch is read first, so a node
 * that starts in between does not look old. */
static void epochs_got(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    struct zk_survey *survey = zk->survey;
    survey->failed = survey->failed || call->rc != ZOK;
    survey->nodes = mem_array(call->n_names, sizeof *survey->nodes);
    survey->directory = mem_array(call->n_names, sizeof *survey->directory);
    survey->n_nodes = call->n_names;
    for (size_t i = 0; i < call->n_names; i++) {
        struct zk_call *epoch = zk_call_new(zk, NULL, epoch_got);
        struct zk_call *about = zk_call_new(zk, NULL, about_got);
        survey->directory[i].name = mem_strdup(call->names[i]);
        survey->directory[i].live =
            survey->n_live && bsearch(&call->names[i], survey->live, survey->n_live,
                                      sizeof *survey->live, mem_compare_texts);
        about->watches = true;
        epoch->index = about->index = i;
        zk_call_get(epoch, zk_path(zk, "epochs", call->names[i]));
        zk_call_get(about, zk_path(zk, "about", call->names[i]));
    }
    struct zk_call *format = zk_call_new(zk, NULL, format_got);
    format->watches = true;
    zk_call_get(format, zk_path_top(zk, ZK_FORMAT));
}

static void live_got(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    zk->survey->failed = call->rc != ZOK;
    zk->survey->live = call->names;
    zk->survey->n_live = call->n_names;
    call->names = NULL;
    call->n_names = 0;
    zk_call_children(zk_call_new(zk, NULL, epochs_got), zk_path_top(zk, "epochs"));
}

void zk_survey(struct zk_store *zk, void (*then)(struct zk_store *zk, bool good))
{
    zk->attempt++; /* drops the answers of a survey that still runs */
    zk_survey_free(zk->survey);
    zk->survey = mem_alloc(sizeof *zk->survey);
    zk->survey->attempt = zk->attempt;
    zk->survey->then = then;
    struct zk_call *live = zk_call_new(zk, NULL, live_got);
    live->watches = true;
    zk_call_children(live, zk_path_top(zk, "nodes"));
}

bool zk_survey_repeat(struct zk_store *zk)
{
    bool runs = zk->survey && zk->survey->attempt == zk->attempt;
    if (runs)
        zk->survey->again = true;
    return runs;
}

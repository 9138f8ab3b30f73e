/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads in ZooKeeper: get, list, nodes.
 *
 * A server may lag behind the leader, so every read follows a sync, and sees all acknowledged
 * changes. We do not wait for the sync's answer, because the session keeps the order. Our own
 * unfinished records need no sync. Nobody else changes them while we hold the lock, and the server
 * has seen the multi that took the lock, and so all earlier changes.
 */
#include "store/store_zookeeper.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- get ----
 * Reads the record, then its writes, then any pieces. Starts over if a znode is removed
 * meanwhile. */

struct zk_get {
    int code;    /* the result if the record exists */
    bool synced; /* if false, accept only our own unfinished record */
    void (*gone)(struct zk_run *run);
    struct chxa_record record;
    struct buf writes; /* the pieces read so far */
    size_t writes_bytes, piece;
};

void zk_get_free(struct zk_get *get)
{
    if (get == NULL)
        return;
    chxa_record_clear(&get->record);
    buf_clear(&get->writes);
    free(get);
}

static void get_again(struct zk_run *run)
{
    int code = run->get->code;
    void (*gone)(struct zk_run *) = run->get->gone;
    if (!zk_run_gives_up(run))
        zk_get_for(run, code, gone);
}

static void get_finish(struct zk_run *run)
{
    struct zk_get *get = run->get;
    struct store_op *op = run->op;
    op->ret.record = &op->ret_record;
    op->ret.version = get->record.version;
    op->ret_record = get->record;
    get->record = (struct chxa_record){0};
    zk_run_finish(run, get->code);
}

/* ---- writes ---- */

static void piece_get(struct zk_run *run);

static void piece_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_get *get = run->get;
    if (call->rc != ZOK) {
        if (call->rc == ZNONODE)
            get_again(run);
        else
            zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    buf_append(&get->writes, call->data, call->data_bytes);
    if (call->data_bytes && get->writes.len < get->writes_bytes) {
        piece_get(run);
        return;
    }
    int code = CHXA_E_INVALID_RECORD;
    if (get->writes.len == get->writes_bytes)
        code = chxa_writes_decode(buf_str(&get->writes), get->writes.len, &get->record.writes,
                                  &get->record.n_writes);
    if (code)
        zk_run_finish(run, code);
    else
        get_finish(run);
}

static void piece_get(struct zk_run *run)
{
    zk_call_get(zk_call_new(run->zk, run, piece_got),
                zk_path_piece(run->zk, run->op->xid, run->get->piece++));
}

static void writes_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_get *get = run->get;
    if (call->rc == ZNONODE) {
        get_again(run);
    } else if (call->rc != ZOK) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    } else if (call->decoded) {
        zk_run_finish(run, call->decoded);
    } else if (call->data && sscanf(call->data, "pieces:%zu", &get->writes_bytes) != 1) {
        zk_run_finish(run, CHXA_E_INVALID_RECORD);
    } else if (call->data) {
        piece_get(run);
    } else {
        get->record.writes = call->record.writes;
        get->record.n_writes = call->record.n_writes;
        call->record = (struct chxa_record){0};
        get_finish(run);
    }
}

static bool is_ours_and_open(const struct zk_call *call)
{
    return call->rc == ZOK && call->decoded == 0 && store_state_unfinished(call->record.state) &&
           strcmp(call->record.owner, call->zk->base.config->node) == 0;
}

static void record_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_get *get = run->get;
    if (!get->synced && !is_ours_and_open(call)) {
        run->op->ours = false;
        zk_get(run);
    } else if (call->rc == ZNONODE && get->gone) {
        get->gone(run);
    } else if (call->rc != ZOK) {
        zk_run_finish(run, call->rc == ZNONODE ? CHXA_E_TXN_NOT_FOUND : CHXA_E_STORE_UNAVAILABLE);
    } else if (call->decoded) {
        zk_run_finish(run, call->decoded);
    } else {
        get->record = call->record;
        call->record = (struct chxa_record){0};
        if (!store_has_writes(&get->record)) {
            get_finish(run);
            return;
        }
        struct zk_call *writes = zk_call_new(run->zk, run, writes_got);
        writes->want = ZK_WANT_WRITES;
        zk_call_get(writes, zk_path_child(run->zk, run->op->xid, ZK_WRITES));
    }
}

void zk_get_for(struct zk_run *run, int code, void (*gone)(struct zk_run *run))
{
    zk_get_free(run->get);
    run->get = mem_alloc(sizeof *run->get);
    run->get->code = code;
    run->get->gone = gone;
    run->get->synced = !run->op->ours;
    if (run->get->synced)
        zk_run_sync(run);
    struct zk_call *call = zk_call_new(run->zk, run, record_got);
    call->want = ZK_WANT_RECORD;
    zk_call_get(call, zk_path_txn(run->zk, run->op->xid));
}

void zk_get(struct zk_run *run)
{
    zk_get_for(run, 0, NULL);
}

/* ---- list ----
 * Walks folders in order: one owner's index, every owner's index, or the 256 buckets. Reads a
 * folder's names, then their records in order, a window at a time. The page token is
 * "<folder>:<xid>" for the last record scanned, or "<folder>:~" after an empty folder. */

struct zk_list {
    const char *root; /* the parent of the folders */
    char **folders;
    size_t n_folders;
    size_t next_folder;
    char *after_folder; /* from the page token, or NULL; later the last one scanned */
    char *after_xid;
    size_t n_seen;

    char **names; /* in the current folder (next_folder - 1) */
    size_t n_names;
    size_t next; /* the first name not yet scanned */

    size_t n_flying;
    int failed;
    size_t n_window;
    struct chxa_record records[ZK_WINDOW]; /* xid is NULL if removed or skipped */
};

#define FOLDER_END "~" /* sorts after every xid */

static void list_step(struct zk_run *run);

void zk_list_free(struct zk_list *list)
{
    if (list == NULL)
        return;
    mem_free_texts(list->folders, list->n_folders);
    mem_free_texts(list->names, list->n_names);
    for (size_t i = 0; i < ZK_WINDOW; i++)
        chxa_record_clear(&list->records[i]);
    free(list->after_folder);
    free(list->after_xid);
    free(list);
}

static void list_seen(struct zk_list *list, const char *folder, const char *xid)
{
    list->n_seen++;
    mem_replace(&list->after_folder, folder);
    mem_replace(&list->after_xid, xid);
}

/* ---- a window of records ---- */

static void window_done(struct zk_run *run)
{
    struct zk_list *list = run->list;
    struct store_op *op = run->op;
    for (size_t i = 0; i < list->n_window && op->ret.n_records < op->filter.limit; i++) {
        list_seen(list, list->folders[list->next_folder - 1], list->names[list->next++]);
        if (list->records[i].xid &&
            (op->filter.xids_only || store_filter_matches(&op->filter, &list->records[i])))
            store_op_add_record(op, &list->records[i]);
    }
    for (size_t i = 0; i < list->n_window; i++)
        chxa_record_clear(&list->records[i]);
    list->n_window = 0;
    list_step(run);
}

static void list_record_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_list *list = run->list;
    if (call->rc == ZOK && call->decoded == 0) {
        list->records[call->index] = call->record;
        call->record = (struct chxa_record){0};
    } else if (call->rc == ZNONODE ||
               (call->decoded == CHXA_E_INVALID_RECORD && run->op->filter.skip_unreadable)) {
        /* skip it: removed since the listing, or unreadable */
    } else if (list->failed == 0) {
        list->failed = call->rc == ZOK ? call->decoded : CHXA_E_STORE_UNAVAILABLE;
    }
    if (--list->n_flying)
        return;
    if (list->failed)
        zk_run_finish(run, list->failed);
    else
        window_done(run);
}

static void window_fetch(struct zk_run *run)
{
    struct zk_list *list = run->list;
    size_t n = list->n_names - list->next;
    list->n_window = n < ZK_WINDOW ? n : ZK_WINDOW;
    list->n_flying = list->n_window;
    if (run->op->filter.xids_only) {
        for (size_t i = 0; i < list->n_window; i++)
            list->records[i].xid = mem_strdup(list->names[list->next + i]);
        list->n_flying = 0;
        window_done(run);
        return;
    }
    for (size_t i = 0; i < list->n_window; i++) {
        struct zk_call *call = zk_call_new(run->zk, run, list_record_got);
        call->want = ZK_WANT_RECORD;
        call->index = i;
        zk_call_get(call, zk_path_txn(run->zk, list->names[list->next + i]));
    }
}

/* ---- a folder's names ---- */

static void folder_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_list *list = run->list;
    if (call->rc != ZOK && call->rc != ZNONODE) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    const char *folder = list->folders[list->next_folder++];
    bool first = list->after_folder && strcmp(folder, list->after_folder) == 0;
    mem_free_texts(list->names, list->n_names);
    list->names = mem_array(call->n_names, sizeof *list->names);
    list->n_names = list->next = 0;
    for (size_t i = 0; i < call->n_names; i++) {
        char *name = call->names[i];
        if ((first && strcmp(name, list->after_xid) <= 0) || !chxa_xid_valid(name) ||
            !store_has_prefix(name, run->op->filter.prefix))
            continue;
        list->names[list->n_names++] = name;
        call->names[i] = NULL;
    }
    if (list->n_names == 0) /* a page may end here, too */
        list_seen(list, folder, FOLDER_END);
    list_step(run);
}

/* ---- the walk ---- */

/* An expensive page ends early, so a short page is not always the last. */
static bool list_page_full(const struct zk_run *run)
{
    const struct store_op *op = run->op;
    uint64_t slack_ms = run->zk->base.config->store_timeout_ms / 2;
    return op->ret.n_records == op->filter.limit || run->list->n_seen >= ZK_LIST_SCAN ||
           (run->list->n_seen > 0 && clock_monotonic_ms() + slack_ms > op->deadline_ms);
}

static void list_step(struct zk_run *run)
{
    struct zk_list *list = run->list;
    bool left = list->next < list->n_names;
    if (!left && list->next_folder == list->n_folders) {
        zk_run_finish(run, 0);
    } else if (list_page_full(run)) {
        run->op->ret.next = mem_printf("%s:%s", list->after_folder, list->after_xid);
        zk_run_finish(run, 0);
    } else if (left) {
        window_fetch(run);
    } else {
        zk_call_children(zk_call_new(run->zk, run, folder_got),
                         zk_path(run->zk, list->root, list->folders[list->next_folder]));
    }
}

static void list_skip_folders(struct zk_list *list)
{
    while (list->after_folder && list->next_folder < list->n_folders &&
           strcmp(list->folders[list->next_folder], list->after_folder) < 0)
        list->next_folder++;
}

static void owners_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_list *list = run->list;
    if (call->rc != ZOK) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    list->folders = call->names;
    list->n_folders = call->n_names;
    call->names = NULL;
    call->n_names = 0;
    list_skip_folders(list);
    list_step(run);
}

static bool token_parse(struct zk_list *list, const char *token)
{
    const char *colon = strchr(token, ':');
    if (colon == NULL || !(chxa_xid_valid(colon + 1) || strcmp(colon + 1, FOLDER_END) == 0))
        return false;
    list->after_folder = mem_strndup(token, (size_t)(colon - token));
    list->after_xid = mem_strdup(colon + 1);
    return chxa_name_valid(list->after_folder);
}

void zk_list(struct zk_run *run)
{
    struct zk_list *list = run->list = mem_alloc(sizeof *list);
    const struct store_filter *filter = &run->op->filter;
    if (filter->after && !token_parse(list, filter->after)) {
        zk_run_finish(run, CHXA_E_INVALID_REQUEST);
        return;
    }
    list->root = filter->unfinished ? "open" : "txns";
    zk_run_sync(run);
    if (filter->unfinished && filter->owner == NULL) {
        zk_call_children(zk_call_new(run->zk, run, owners_got),
                         mem_printf("%s/open", run->zk->base_path));
        return;
    }
    list->n_folders = filter->unfinished ? 1 : 256;
    list->folders = mem_array(list->n_folders, sizeof *list->folders);
    if (filter->unfinished)
        list->folders[0] = mem_strdup(filter->owner);
    else
        for (unsigned i = 0; i < 256; i++)
            list->folders[i] = mem_printf("%02x", i);
    list_skip_folders(list);
    list_step(run);
}

/* ---- nodes ----
 * Every node that ever ran has an epoch znode. Lists and reads those, then lists the live nodes. */

static void nodes_part_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (call->rc != ZOK && call->rc != ZNONODE)
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    else if (run->piece++ == run->op->ret.n_nodes) /* one per node, plus the live list */
        zk_run_finish(run, 0);
}

static void live_got(struct zk_call *call)
{
    struct store_result *ret = &call->run->op->ret;
    for (size_t i = 0; call->n_names && i < ret->n_nodes; i++)
        ret->nodes[i].live = bsearch(&ret->nodes[i].name, call->names, call->n_names,
                                     sizeof *call->names, mem_compare_texts) != NULL;
    nodes_part_got(call);
}

static void node_got(struct zk_call *call)
{
    struct store_node *node = &call->run->op->ret.nodes[call->index];
    node->epoch = (uint64_t)call->version;
    node->url = mem_strdup(call->data ? call->data : "");
    nodes_part_got(call);
}

static void epochs_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct store_result *ret = &run->op->ret;
    if (call->rc != ZOK) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    ret->nodes = mem_array(call->n_names, sizeof *ret->nodes);
    ret->n_nodes = call->n_names;
    for (size_t i = 0; i < call->n_names; i++) {
        ret->nodes[i].name = mem_strdup(call->names[i]);
        struct zk_call *get = zk_call_new(run->zk, run, node_got);
        get->index = i;
        zk_call_get(get, zk_path(run->zk, "epochs", call->names[i]));
    }
    zk_call_children(zk_call_new(run->zk, run, live_got),
                     mem_printf("%s/nodes", run->zk->base_path));
}

void zk_nodes(struct zk_run *run)
{
    zk_run_sync(run);
    zk_call_children(zk_call_new(run->zk, run, epochs_got),
                     mem_printf("%s/epochs", run->zk->base_path));
}

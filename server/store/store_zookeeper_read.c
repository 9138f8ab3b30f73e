/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads in ZooKeeper: get, list, nodes.
 *
 * A server may lag behind the leader, so every read follows a sync, and sees all acknowledged
 * changes. Our own unfinished records need no sync, unless a change was lost. Nobody else changes them
 * while we hold the lock, and the server has seen the multi that took the lock, and so all earlier
 * changes.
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
    size_t writes_bytes, piece, n_children;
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

static void old_writes_got(struct zk_run *run, int code)
{
    if (code == CHXA_E_STORE_CONFLICT)
        get_again(run);
    else if (code)
        zk_run_finish(run, code);
    else
        get_finish(run);
}

/* Children that the record does not refer to may be writes of 8f42924. */
static void writes_complete(struct zk_run *run)
{
    struct zk_get *get = run->get;
    size_t n_known = store_has_writes(&get->record) + get->piece;
    if (get->n_children > n_known &&
        (!get->record.has_writes || get->record.format < CHXA_RECORD_FORMAT_CONVERTED))
        zk_old_writes_read(run, &get->record, old_writes_got);
    else
        get_finish(run);
}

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
        writes_complete(run);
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
    } else if (call->data && sscanf(call->data, ZK_PIECES "%zu", &get->writes_bytes) != 1) {
        zk_run_finish(run, CHXA_E_INVALID_RECORD);
    } else if (call->data) {
        piece_get(run);
    } else {
        get->record.writes = call->record.writes;
        get->record.n_writes = call->record.n_writes;
        call->record = (struct chxa_record){0};
        writes_complete(run);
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
    if (!get->synced && !(is_ours_and_open(call) && zk_sync_is_sure(run->zk))) {
        run->op->ours = false;
        zk_get(run);
    } else if (call->rc == ZNONODE && get->gone) {
        get->gone(run);
    } else if (call->rc != ZOK) {
        zk_run_finish(run, call->rc == ZNONODE ? CHXA_E_TXN_NOT_FOUND : CHXA_E_STORE_UNAVAILABLE);
    } else if (call->decoded) {
        run->op->ret.format = chxa_record_format_of(call->data, call->data_bytes);
        zk_run_finish(run, call->decoded);
    } else {
        get->record = call->record;
        call->record = (struct chxa_record){0};
        get->n_children = (size_t)call->n_children;
        if (run->op->is_head) {
            get_finish(run);
            return;
        }
        if (!store_has_writes(&get->record)) {
            writes_complete(run);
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
 * Walks folders in order: those of the best index, or the 256 buckets. Reads a folder's names, then
 * their records in order, a window at a time. The page token is "<folder>:<name>" for the last
 * record scanned, or "<folder>:~" after an empty folder. It begins with NEW_INDEX if the walk needs
 * an upgraded store, so that all pages of a list walk the same way. */

enum walk { WALK_ALL, WALK_OPEN, WALK_SINK, WALK_DONE };
static const char *const walk_roots[] = {"txns", "open", "by-sink", "done"};

#define NEW_INDEX   "~"
#define SINK_FOLDER "sink" /* stands for the sink's name, which may have colons */

struct zk_list {
    enum walk walk;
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

/* The xid of a folder's entry; NULL: the list does not want it. */
static const char *name_xid(const struct zk_run *run, const char *name)
{
    const struct store_filter *filter = &run->op->filter;
    uint64_t age_ms;
    const char *xid = run->list->walk == WALK_DONE ? zk_done_entry_xid(name, &age_ms) : name;
    if (run->list->walk == WALK_DONE &&
        (age_ms >= filter->finished_before_age_ms || age_ms < filter->finished_since_age_ms))
        return NULL;
    return xid && chxa_xid_valid(xid) && store_filter_wants(filter, xid) ? xid : NULL;
}

/* ---- a window of records ---- */

/* True if an entry of done/ stands for this record. 0.1.0 removed only the record. */
static bool check_done_entry(struct zk_run *run, const struct zk_call *call)
{
    const struct zk_list *list = run->list;
    const char *name = list->names[list->next + call->index];
    uint64_t age_ms;
    zk_done_entry_xid(name, &age_ms);
    if (call->rc == ZOK && !store_state_unfinished(call->record.state) &&
        call->record.finished_age_ms == age_ms)
        return true;
    if (!run->op->filter.latest_first) /* which does not know the entry's folder */
        zk_sweep_one(run->zk, mem_printf("%s/done/%s/%s", run->zk->base_path,
                                         list->folders[list->next_folder - 1], name));
    return false;
}

static bool is_missed(const struct zk_run *run, const struct zk_call *call)
{
    const struct store_filter *filter = &run->op->filter;
    if (run->list->walk == WALK_SINK)
        return !filter->skip_unreadable;
    return store_filter_misses(filter, call->data, call->data_bytes);
}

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
    if (call->rc != ZOK && call->rc != ZNONODE) {
        list->failed = CHXA_E_STORE_UNAVAILABLE;
    } else if (call->decoded) {
        list->failed = is_missed(run, call) ? call->decoded : list->failed;
    } else if (list->walk != WALK_DONE || check_done_entry(run, call)) {
        list->records[call->index] = call->record; /* empty if it was removed since the listing */
        call->record = (struct chxa_record){0};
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
        zk_call_get(call, zk_path_txn(run->zk, name_xid(run, list->names[list->next + i])));
    }
}

/* ---- a folder's names ---- */

/* True if the previous page has ended in the next folder. */
static bool resumes_folder(const struct zk_list *list)
{
    return list->after_folder && strcmp(list->folders[list->next_folder], list->after_folder) == 0;
}

static void folder_take(struct zk_run *run, const struct zk_folder *listed)
{
    struct zk_list *list = run->list;
    const char *after = resumes_folder(list) ? list->after_xid : "";
    const char *folder = list->folders[list->next_folder++];
    mem_free_texts(list->names, list->n_names);
    list->names = mem_array(listed->n_names, sizeof *list->names);
    list->n_names = list->next = 0;
    /* A page never gets beyond so many names. */
    for (size_t i = zk_folder_find(listed, after);
         i < listed->n_names && list->n_names <= ZK_LIST_SCAN + ZK_WINDOW; i++)
        if (strcmp(listed->names[i], after) != 0 && name_xid(run, listed->names[i]))
            list->names[list->n_names++] = mem_strdup(listed->names[i]);
    if (list->walk == WALK_DONE && listed->n_names == 0 && zk_done_folder_is_past(run->zk, folder))
        zk_sweep_one(run->zk, zk_path(run->zk, "done", folder));
    if (list->n_names == 0) /* a page may end here, too */
        list_seen(list, folder, FOLDER_END);
    list_step(run);
}

static void folder_got(struct zk_call *call)
{
    if (call->rc == ZOK || call->rc == ZNONODE)
        folder_take(call->run, &(struct zk_folder){.names = call->names, .n_names = call->n_names});
    else
        zk_run_finish(call->run, CHXA_E_STORE_UNAVAILABLE);
}

/* ---- the latest records ----
 * Gathers the names of the last folders of done/, and then reads them as if they were one. The
 * folders of one span overlap in time, so all of them are taken. */

#define LATEST_NAMES_PER_RECORD 8u /* the filter may not want them all */

static int later_first(const void *left, const void *right)
{
    return -mem_compare_texts(left, right);
}

static void latest_got(struct zk_call *call);

static void latest_gather(struct zk_run *run)
{
    struct zk_list *list = run->list;
    size_t at = list->next_folder;
    bool has_enough = list->n_names >= LATEST_NAMES_PER_RECORD * run->op->filter.limit;
    if (at < list->n_folders && (!has_enough || strtoull(list->folders[at], NULL, 16) ==
                                                    strtoull(list->folders[at - 1], NULL, 16))) {
        zk_call_children(zk_call_new(run->zk, run, latest_got),
                         zk_path(run->zk, "done", list->folders[list->next_folder++]));
        return;
    }
    if (list->n_names)
        qsort(list->names, list->n_names, sizeof *list->names, later_first);
    list->next_folder = list->n_folders;
    list_step(run);
}

static void latest_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_list *list = run->list;
    if (call->rc != ZOK && call->rc != ZNONODE) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    for (size_t i = 0; i < call->n_names; i++) {
        if (name_xid(run, call->names[i]) == NULL)
            continue;
        list->names = mem_grow(list->names, list->n_names, sizeof *list->names);
        list->names[list->n_names++] = call->names[i];
        call->names[i] = NULL;
    }
    latest_gather(run);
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
        run->op->ret.next = mem_printf("%s%s:%s", list->walk >= WALK_SINK ? NEW_INDEX : "",
                                       list->after_folder, list->after_xid);
        zk_run_finish(run, 0);
    } else if (left) {
        window_fetch(run);
    } else if (list->walk == WALK_DONE) {
        zk_folder_read(run, ZK_FOLDER_SPAN,
                       zk_path(run->zk, "done", list->folders[list->next_folder]),
                       resumes_folder(list), folder_take);
    } else {
        const char *folder =
            list->walk == WALK_SINK ? run->op->filter.sink : list->folders[list->next_folder];
        zk_call_children(zk_call_new(run->zk, run, folder_got),
                         zk_path(run->zk, walk_roots[list->walk], folder));
    }
}

static void list_skip_folders(struct zk_list *list)
{
    while (list->after_folder && list->next_folder < list->n_folders &&
           strcmp(list->folders[list->next_folder], list->after_folder) < 0)
        list->next_folder++;
}

static void folders_take(struct zk_run *run, const struct zk_folder *root)
{
    struct zk_list *list = run->list;
    list->folders = mem_array(root->n_names, sizeof *list->folders);
    for (size_t i = 0; i < root->n_names; i++)
        if (list->walk != WALK_DONE || zk_done_folder_is_due(root->names[i], &run->op->filter))
            list->folders[list->n_folders++] = mem_strdup(root->names[i]);
    if (run->op->filter.latest_first) {
        qsort(list->folders, list->n_folders, sizeof *list->folders, later_first);
        latest_gather(run);
        return;
    }
    list_skip_folders(list);
    list_step(run);
}

static void folders_got(struct zk_call *call)
{
    if (call->rc == ZOK)
        folders_take(call->run,
                     &(struct zk_folder){.names = call->names, .n_names = call->n_names});
    else
        zk_run_finish(call->run, CHXA_E_STORE_UNAVAILABLE);
}

static bool token_parse(struct zk_list *list, const char *token)
{
    const char *colon = strchr(token, ':');
    if (colon == NULL)
        return false;
    list->after_folder = mem_strndup(token, (size_t)(colon - token));
    list->after_xid = mem_strdup(colon + 1);
    return list->walk == WALK_DONE || /* only compared, like all tokens, and never a client's */
           (chxa_name_valid(list->after_folder) &&
            (chxa_xid_valid(colon + 1) || strcmp(colon + 1, FOLDER_END) == 0));
}

static enum walk choose_walk(const struct zk_run *run)
{
    const struct store_filter *filter = &run->op->filter;
    bool is_indexed = filter->after ? *filter->after == *NEW_INDEX : run->zk->base.upgraded;
    if ((is_indexed || filter->latest_first) && filter->finished_before_age_ms)
        return WALK_DONE;
    if (is_indexed && store_filter_is_of_sink(filter) && chxa_xid_valid(filter->sink))
        return WALK_SINK;
    return filter->unfinished ? WALK_OPEN : WALK_ALL;
}

static void serial_got(struct zk_call *call)
{
    mem_replace(&call->run->op->ret.removals, call->data);
    if (call->rc == ZOK)
        call->run->op->ret.version = (int64_t)call->version + 1;
    else
        zk_run_finish(call->run, CHXA_E_STORE_UNAVAILABLE);
}

void zk_list(struct zk_run *run)
{
    struct zk_list *list = run->list = mem_alloc(sizeof *list);
    const struct store_filter *filter = &run->op->filter;
    list->walk = choose_walk(run);
    if (filter->after && !token_parse(list, filter->after + (list->walk >= WALK_SINK))) {
        zk_run_finish(run, CHXA_E_INVALID_REQUEST);
        return;
    }
    zk_run_sync(run);
    if (filter->with_serial) /* it is answered before the reads below */
        zk_call_get(zk_call_new(run->zk, run, serial_got), zk_path_top(run->zk, "open"));
    if (list->walk == WALK_DONE) {
        zk_folder_read(run, ZK_FOLDER_DONE, zk_path_top(run->zk, "done"), filter->after != NULL,
                       folders_take);
        return;
    }
    if (list->walk == WALK_OPEN && filter->owner == NULL) {
        zk_call_children(zk_call_new(run->zk, run, folders_got),
                         zk_path_top(run->zk, walk_roots[list->walk]));
        return;
    }
    list->n_folders = list->walk == WALK_ALL ? ZK_BUCKETS : 1;
    list->folders = mem_array(list->n_folders, sizeof *list->folders);
    if (list->walk != WALK_ALL)
        list->folders[0] = mem_strdup(list->walk == WALK_SINK ? SINK_FOLDER : filter->owner);
    else
        for (unsigned i = 0; i < ZK_BUCKETS; i++)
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
    else if (run->piece++ == 2 * run->op->ret.n_nodes) /* two per node, plus the live list */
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
    call->run->stat.mzxid = call->changed_zxid; /* for the next answer, which is its `about` */
    nodes_part_got(call);
}

static void about_got(struct zk_call *call)
{
    if (call->rc == ZOK && call->changed_zxid >= call->run->stat.mzxid)
        zk_about_read(call->data, &call->run->op->ret.nodes[call->index]);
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
        struct zk_call *about = zk_call_new(run->zk, run, about_got);
        get->index = about->index = i;
        zk_call_get(get, zk_path(run->zk, "epochs", call->names[i]));
        zk_call_get(about, zk_path(run->zk, "about", call->names[i]));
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

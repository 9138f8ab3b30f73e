/* SPDX-License-Identifier: Apache-2.0
 *
 * What older releases left in ZooKeeper: the writes of 8f42924, and the end of an upgrade.
 *
 * 8f42924 gave a record one child for each write:
 *   w-<seq, 20 digits>       the write, or "pieces:<n>:<nonce>:<bytes>"
 *   p-<seq>-<nonce>-<i>      a piece of a large one
 * zk_sweep removes them after the change that converts the record.
 */
#include "store/store_zookeeper.h"

#include "base/buf.h"
#include "base/mem.h"
#include "record/record_upgrade.h"

#include <stdlib.h>
#include <string.h>

/* Reads all children, in the order of their names: the pieces come before the writes. */
struct zk_old_writes {
    struct chxa_record *record;
    void (*done)(struct zk_run *run, int code);
    char **names;
    size_t n_names, n_asked, n_got;
    char **pieces; /* by index into names */
    int code;
};

void zk_old_writes_free(struct zk_old_writes *old)
{
    if (old == NULL)
        return;
    mem_free_texts(old->names, old->n_names);
    mem_free_texts(old->pieces, old->n_names);
    free(old);
}

/* Joins the pieces of a large write, and adds it to the record. head: "<n>:<nonce>:<bytes>". */
static int add_pieces(struct zk_old_writes *old, const char *seq, const char *head)
{
    char *nonce;
    unsigned long long n = strtoull(head, &nonce, 10);
    const char *bytes = *nonce == ':' ? strchr(++nonce, ':') : NULL;
    struct buf text = {0};
    bool good = bytes != NULL;
    for (unsigned long long i = 0; good && i < n; i++) {
        char *name = mem_printf("p-%s-%.*s-%llu", seq, (int)(bytes - nonce), nonce, i);
        char **found = bsearch(&name, old->names, old->n_names, sizeof name, mem_compare_texts);
        good = found && buf_puts(&text, old->pieces[found - old->names]);
        free(name);
    }
    int code = good && text.len == strtoull(bytes + 1, NULL, 10)
                   ? chxa_old_write_add(old->record, buf_str(&text), text.len)
                   : CHXA_E_INVALID_RECORD;
    buf_clear(&text);
    return code;
}

static int take_child(struct zk_old_writes *old, struct zk_call *call)
{
    const char *name = old->names[call->index];
    if (call->rc != ZOK)
        return call->rc == ZNONODE ? CHXA_E_STORE_CONFLICT : CHXA_E_STORE_UNAVAILABLE;
    if (strncmp(name, "w-", 2) != 0) {
        old->pieces[call->index] = mem_strdup(call->data);
        return 0;
    }
    if (strncmp(call->data, ZK_PIECES, strlen(ZK_PIECES)) == 0)
        return add_pieces(old, name + 2, call->data + strlen(ZK_PIECES));
    return chxa_old_write_add(old->record, call->data, call->data_bytes);
}

/* Ends the read, with STORE_CONFLICT if the record has changed meanwhile. A conversion may then
 * have removed some children before we listed them. */
static void record_checked(struct zk_call *call)
{
    struct zk_old_writes *old = call->run->old_writes;
    if (call->rc != ZOK && call->rc != ZNONODE)
        old->code = CHXA_E_STORE_UNAVAILABLE;
    else if (call->rc == ZNONODE || call->version != old->record->version)
        old->code = CHXA_E_STORE_CONFLICT;
    chxa_old_writes_end(old->record);
    old->done(call->run, old->code);
}

static void child_got(struct zk_call *call);

static void read_on(struct zk_run *run)
{
    struct zk_old_writes *old = run->old_writes;
    while (old->code == 0 && old->n_asked < old->n_names && old->n_asked - old->n_got < ZK_WINDOW) {
        struct zk_call *call = zk_call_new(run->zk, run, child_got);
        call->index = old->n_asked++;
        zk_call_get(call, zk_path_child(run->zk, run->op->xid, old->names[call->index]));
    }
    if (old->n_got == old->n_asked)
        zk_call_get(zk_call_new(run->zk, run, record_checked), zk_path_txn(run->zk, run->op->xid));
}

static void child_got(struct zk_call *call)
{
    struct zk_old_writes *old = call->run->old_writes;
    old->n_got++;
    if (old->code == 0)
        old->code = take_child(old, call);
    read_on(call->run);
}

static void children_got(struct zk_call *call)
{
    struct zk_old_writes *old = call->run->old_writes;
    old->code = call->rc == ZOK || call->rc == ZNONODE ? 0 : CHXA_E_STORE_UNAVAILABLE;
    old->names = call->names;
    old->n_names = call->n_names;
    old->pieces = mem_array(old->n_names, sizeof *old->pieces);
    call->names = NULL;
    call->n_names = 0;
    read_on(call->run);
}

void zk_old_writes_read(struct zk_run *run, struct chxa_record *record,
                        void (*done)(struct zk_run *run, int code))
{
    zk_old_writes_free(run->old_writes);
    run->old_writes = mem_alloc(sizeof *run->old_writes);
    run->old_writes->record = record;
    run->old_writes->done = done;
    zk_call_children(zk_call_new(run->zk, run, children_got), zk_path_txn(run->zk, run->op->xid));
}

/* ---- the end of an upgrade ---- */

static void end_sent(struct zk_call *call)
{
    if (!zk_change_ended(call->run, call))
        zk_run_finish(call->run, call->rc == ZOK ? 0 : CHXA_E_STORE_CONFLICT);
}

void zk_upgrade_end(struct zk_run *run)
{
    struct zk_multi *multi = zk_change_new(run);
    zk_multi_set(multi, zk_path_top(run->zk, ZK_FORMAT), ZK_TREE_FORMAT_TEXT,
                 strlen(ZK_TREE_FORMAT_TEXT), run->zk->format_version);
    zk_change_send(zk_call_new(run->zk, run, end_sent), multi, true);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_branch.h.
 */
#include "record/record_branch.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

#define BRANCH "branch."
#define COPY   "copy."
#define SHARE  "share."

/* Returns what follows "<kind><token>." in the text, or NULL. */
static const char *after_token(const char *text, const char *kind)
{
    size_t len = strlen(kind);
    bool fits = strncmp(text, kind, len) == 0 &&
                strspn(text + len, "0123456789abcdef") == CHXA_TOKEN_BYTES &&
                text[len + CHXA_TOKEN_BYTES] == '.';
    return fits ? text + len + CHXA_TOKEN_BYTES + 1 : NULL;
}

char *chxa_branch_xid(const char *token, const char *node)
{
    return mem_printf(BRANCH "%s.%s", token, node);
}

char *chxa_branch_token(const char *xid, const char *node)
{
    const char *named = after_token(xid, BRANCH);
    return named && strcmp(named, node) == 0 ? mem_strndup(xid + strlen(BRANCH), CHXA_TOKEN_BYTES)
                                             : NULL;
}

char *chxa_share_prefix(const char *token)
{
    return mem_printf(SHARE "%s.", token);
}

bool chxa_looks_like_share(const char *write_id)
{
    return chxa_has_prefix(write_id, "share.") &&
           strspn(write_id + strlen("share."), "0123456789abcdef") == CHXA_TOKEN_BYTES;
}

bool chxa_is_share(const struct chxa_record *record, const char *write_id)
{
    return record->token && after_token(write_id, SHARE) &&
           strncmp(write_id + strlen(SHARE), record->token, CHXA_TOKEN_BYTES) == 0;
}

struct chxa_shares chxa_shares_of(const struct chxa_record *root, const struct chxa_write *write)
{
    bool counts = write->sent.n && !write->dropped && !chxa_is_share(root, write->write_id);
    return counts ? write->sent : (struct chxa_shares){0};
}

json_t *chxa_shares_at(const struct chxa_record *root, const char *node)
{
    json_t *ids = json_array();
    for (size_t i = 0; i < root->n_writes; i++) {
        const struct chxa_shares shares = chxa_shares_of(root, &root->writes[i]);
        for (size_t j = 0; j < shares.n; j++)
            if (strcmp(shares.items[j].node, node) == 0)
                json_array_append_new(ids, json_string(shares.items[j].id));
    }
    return ids;
}

/* Finds or adds the node's entry. The entries are sorted by node. */
static json_t *branch_at(json_t *branches, const struct chxa_record *root, const char *node)
{
    size_t at = 0;
    for (; at < json_array_size(branches); at++) {
        int order = strcmp(member_text(json_array_get(branches, at), "node"), node);
        if (order == 0)
            return json_array_get(branches, at);
        if (order > 0)
            break;
    }
    char *xid =
        strcmp(node, root->owner) == 0 ? mem_strdup(root->xid) : chxa_branch_xid(root->token, node);
    json_t *branch = mem_made(json_pack("{s:s,s:s,s:[],s:i,s:i,s:i}", "xid", xid, "node", node,
                                        "shards", "rows", 0, "bytes", 0, "parts", 0));
    free(xid);
    json_array_insert_new(branches, at, branch);
    return branch;
}

static void add_shard(json_t *shards, int64_t shard)
{
    size_t at = 0;
    while (at < json_array_size(shards) && json_integer_value(json_array_get(shards, at)) < shard)
        at++;
    if (shard > 0 && json_integer_value(json_array_get(shards, at)) != shard)
        json_array_insert_new(shards, at, json_integer(shard));
}

static void add_total(json_t *branch, const char *name, uint64_t more)
{
    json_integer_set(json_object_get(branch, name), member_number(branch, name) + (int64_t)more);
}

json_t *chxa_branches_sum(const struct chxa_record *root)
{
    json_t *branches = json_array();
    for (size_t i = 0; chxa_record_is_root(root) && i < root->n_writes; i++) {
        const struct chxa_shares shares = chxa_shares_of(root, &root->writes[i]);
        for (size_t j = 0; j < shares.n; j++) {
            const struct chxa_share *share = &shares.items[j];
            json_t *branch = branch_at(branches, root, share->node);
            add_shard(json_object_get(branch, "shards"), (int64_t)share->shard);
            add_total(branch, "rows", share->rows);
            add_total(branch, "bytes", share->bytes);
            add_total(branch, "parts", share->parts);
        }
    }
    return branches;
}

json_t *chxa_branches_of(const struct chxa_record *root)
{
    if (root->state == CHXA_INITIALIZED)
        return chxa_branches_sum(root);
    json_t *branches = root->branches ? json_loads(root->branches, 0, NULL) : NULL;
    return branches ? branches : json_array();
}

json_t *chxa_branches_elsewhere(const struct chxa_record *root)
{
    json_t *branches = chxa_branches_of(root);
    for (size_t i = json_array_size(branches); i > 0; i--)
        if (strcmp(member_text(json_array_get(branches, i - 1), "xid"), root->xid) == 0)
            json_array_remove(branches, i - 1);
    return branches;
}

bool chxa_branches_list(const struct chxa_record *root, const char *xid)
{
    json_t *branches = root->branches ? json_loads(root->branches, 0, NULL) : NULL;
    bool listed = false;
    for (size_t i = 0; !listed && i < json_array_size(branches); i++)
        listed = strcmp(member_text(json_array_get(branches, i), "xid"), xid) == 0;
    json_decref(branches);
    return listed;
}

/* ---- copies ---- */

char *chxa_copy_xid(const struct chxa_record *holder, uint64_t number)
{
    return mem_printf(COPY "%s.%s.%llu", holder->token, holder->owner, (unsigned long long)number);
}

char *chxa_copy_token(const char *xid)
{
    return after_token(xid, COPY) ? mem_strndup(xid + strlen(COPY), CHXA_TOKEN_BYTES) : NULL;
}

json_t *chxa_copy_read(const struct chxa_record *holder)
{
    return holder->copy ? json_loads(holder->copy, 0, NULL) : NULL;
}

const json_t *chxa_copy_table(const json_t *copy, const struct chxa_target *target)
{
    const json_t *tables = json_object_get(copy, "tables");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        if (strcmp(member_text(table, "database"), target->database) == 0 &&
            strcmp(member_text(table, "table"), target->table) == 0)
            return table;
    }
    return NULL;
}

bool chxa_picked_unsent(const struct chxa_record *holder)
{
    return holder->picked && strcmp(holder->picked, CHXA_PICKED_UNSENT) == 0;
}

bool chxa_copy_is(const struct chxa_record *holder, const char *xid)
{
    json_t *copy = chxa_copy_read(holder);
    bool is = strcmp(member_text(copy, "id"), xid) == 0;
    json_decref(copy);
    return is;
}

void chxa_copy_append(const struct chxa_record *holder, json_t *branches)
{
    json_t *copy = chxa_copy_read(holder);
    if (copy)
        json_array_append_new(branches, json_pack("{s:s,s:s,s:b}", "xid", member_text(copy, "id"),
                                                  "node", member_text(copy, "node"), "copy", true));
    json_decref(copy);
}

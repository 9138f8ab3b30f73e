/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_claims.h. Both the reading and the taking go through the parts one by one.
 */
#include "op/dedup/part_claims.h"

#include "base/mem.h"
#include "op/commit/commit_note.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

struct claim {
    const char *key;
    char *xid;
    enum { CLAIM_NONE, CLAIM_FOUND, CLAIM_FORGED /* by a user */ } state;
};

struct part_claims {
    struct coord *coord;
    struct claim *all;
    size_t n, at;
    char *xid;  /* of the transaction */
    char *root; /* or NULL: see of_token */
    char *meta;
    json_t *found; /* the meta of the claim that was read last */
    part_claimed_cb *each;
    part_claims_cb *done;
    void *arg;
};

void part_claims_window_name(const struct coord *coord, const struct table_window *window,
                             const char *database, const char *table,
                             char ret_name[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    bool has_uuid = window->identity[strspn(window->identity, "0-")] != '\0';
    hash_text(hash, window->path);
    if (*window->path == '\0') {
        hash_text(hash, coord->config->node);
        hash_text(hash, window->identity);
        hash_text(hash, has_uuid ? "" : database);
        hash_text(hash, has_uuid ? "" : table);
    }
    hash_final(hash, ret_name);
}

static char *make_meta(const struct chxa_record *own, const char *root, const char *database,
                       const char *table)
{
    struct buf key = {0};
    sql_table(&key, database, table);
    json_t *meta =
        mem_made(json_pack("{s:s, s:I, s:s, s:s*}", "xid", own->xid, "created_ms",
                           (json_int_t)own->created_ms, "table", buf_str(&key), "root", root));
    char *text = mem_made(json_dumps(meta, JSON_COMPACT));
    json_decref(meta);
    buf_clear(&key);
    return text;
}

struct part_claims *part_claims_new(struct coord *coord, const struct chxa_record *own,
                                    const char *window_name, const struct chxa_target *target,
                                    json_t *keys, bool of_token)
{
    const char *root = !of_token ? NULL : own->parent ? own->parent : own->xid;
    struct part_claims *claims = mem_alloc(sizeof *claims);
    *claims = (struct part_claims){
        .coord = coord,
        .all = mem_array(json_object_size(keys) + 1, sizeof *claims->all),
        .xid = mem_strdup(own->xid),
        .root = mem_strdup(root),
        .meta = make_meta(own, root, target->database, target->table),
    };
    const char *key;
    json_t *unused;
    json_object_foreach (keys, key, unused) {
        char digest[HASH_HEX_BYTES + 1];
        struct hash *hash = hash_new();
        hash_text(hash, window_name);
        hash_text(hash, key);
        hash_final(hash, digest);
        claims->all[claims->n++] = (struct claim){key, mem_printf("part:%s", digest), CLAIM_NONE};
    }
    return claims;
}

void part_claims_free(struct part_claims *claims)
{
    for (size_t i = 0; i < claims->n; i++)
        free(claims->all[i].xid);
    json_decref(claims->found);
    free(claims->all);
    free(claims->xid);
    free(claims->root);
    free(claims->meta);
    free(claims);
}

/* ---- reading ---- */

static coord_cb claim_read;

static void read_at(struct part_claims *claims, size_t at)
{
    claims->at = at;
    if (at < claims->n)
        coord_get(claims->coord, claims->all[at].xid, claim_read, claims);
    else
        claims->done(claims->arg, 0, NULL);
}

/* True if there is no record to look at. */
static bool has_gone_on(struct part_claims *claims, const struct coord_reply *reply)
{
    if (reply->code == CHXA_E_TXN_NOT_FOUND)
        read_at(claims, claims->at + 1);
    else if (reply->code)
        claims->done(claims->arg, reply->code, reply->error);
    return reply->code != 0;
}

static uint64_t last_block(const json_t *parts, const char *partition)
{
    json_int_t last = -1;
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i), *block = json_array_get(part, 2);
        json_int_t own = json_is_integer(block) ? json_integer_value(block) : INT64_MAX;
        if (strcmp(member_at(part, 0), partition) == 0 && own > last)
            last = own;
    }
    return last < 0 ? INT64_MAX : (uint64_t)last;
}

static void tell_committed(const struct part_claims *claims, const struct chxa_record *record)
{
    const char *key = claims->all[claims->at].key;
    json_t *meta = record->meta ? json_loads(record->meta, 0, NULL) : NULL;
    const json_t *noted = json_object_get(json_object_get(meta, COMMIT_NOTE_KEY),
                                          member_text(claims->found, "table"));
    const struct part_claimed claimed = {
        .is_ours = strcmp(record->owner, claims->coord->config->node) == 0,
        .block = last_block(json_object_get(noted, "parts"), strchr(key, ' ') + 1),
        .written_s = (uint64_t)record->changed_ms / 1000};
    claims->each(claims->arg, key, &claimed);
    json_decref(meta);
}

static void claimant_read(void *arg, const struct coord_reply *reply)
{
    struct part_claims *claims = arg;
    const struct chxa_record *record = reply->record;
    if (has_gone_on(claims, reply))
        return;
    bool counts = record->created_ms == member_number(claims->found, "created_ms") &&
                  record->state != CHXA_ABORTING && record->state != CHXA_ABORTED &&
                  record->heuristic != CHXA_HEURISTIC_ROLLED_BACK;
    if (counts && record->state == CHXA_COMMITTED)
        tell_committed(claims, record);
    else if (counts)
        claims->each(claims->arg, claims->all[claims->at].key,
                     &(struct part_claimed){.is_undecided = true});
    read_at(claims, claims->at + 1);
}

static void claim_read(void *arg, const struct coord_reply *reply)
{
    struct part_claims *claims = arg;
    const struct chxa_record *record = reply->record;
    if (has_gone_on(claims, reply))
        return;
    claims->all[claims->at].state = record->user ? CLAIM_FORGED : CLAIM_FOUND;
    json_decref(claims->found);
    claims->found = record->meta && !record->user ? json_loads(record->meta, 0, NULL) : NULL;
    const char *xid = member_text(claims->found, "xid");
    bool is_known = claims->root && strcmp(member_text(claims->found, "root"), claims->root) == 0;
    if (chxa_xid_valid(xid) && strcmp(xid, claims->xid) != 0 && !is_known)
        coord_get(claims->coord, xid, claimant_read, claims);
    else
        read_at(claims, claims->at + 1);
}

void part_claims_read(struct part_claims *claims, part_claimed_cb *each, part_claims_cb *done,
                      void *arg)
{
    claims->each = each;
    claims->done = done;
    claims->arg = arg;
    read_at(claims, 0);
}

/* ---- taking ---- */

static void take_at(struct part_claims *claims, size_t at);

static void commit_claim(struct part_claims *claims, coord_cb *done)
{
    coord_finish(claims->coord, NULL, claims->all[claims->at].xid, TXN_COMMIT, NULL, NULL,
                 claims->coord->config->wait_ms_default, done, claims);
}

static void taken(void *arg, const struct coord_reply *reply)
{
    struct part_claims *claims = arg;
    if (reply->code)
        claims->done(claims->arg, reply->code, reply->error);
    else
        take_at(claims, claims->at + 1);
}

static void begun(void *arg, const struct coord_reply *reply)
{
    struct part_claims *claims = arg;
    struct error error = {0};
    if (reply->code)
        claims->done(claims->arg, reply->code, reply->error);
    else if (reply->record->meta && strcmp(reply->record->meta, claims->meta) == 0)
        commit_claim(claims, taken);
    else
        claims->done(claims->arg,
                     error_set(&error, CHXA_E_BUSY, "Another INSERT is storing an equal part"),
                     &error);
    error_clear(&error);
}

/* If the old claim has stayed, the begin tells. */
static void begin_claim(void *arg, const struct coord_reply *forgotten)
{
    struct part_claims *claims = arg;
    const struct coord_begin params = {.meta = claims->meta, .options.copies = 1};
    (void)forgotten;
    coord_begin(claims->coord, claims->all[claims->at].xid, &params, begun, claims);
}

static void forget_claim(void *arg, const struct coord_reply *committed)
{
    struct part_claims *claims = arg;
    (void)committed;
    coord_forget(claims->coord, NULL, claims->all[claims->at].xid, begin_claim, claims);
}

static void take_at(struct part_claims *claims, size_t at)
{
    while (at < claims->n && claims->all[at].state == CLAIM_FORGED)
        at++;
    claims->at = at;
    if (at == claims->n)
        claims->done(claims->arg, 0, NULL);
    else if (claims->all[at].state == CLAIM_FOUND)
        commit_claim(claims, forget_claim); /* a crash may have left it open */
    else
        begin_claim(claims, NULL);
}

void part_claims_take(struct part_claims *claims, part_claims_cb *done, void *arg)
{
    claims->done = done;
    claims->arg = arg;
    take_at(claims, 0);
}

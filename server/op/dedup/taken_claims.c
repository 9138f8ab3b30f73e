/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides what becomes of the writes whose claims (op/txn/txn_claims.h) are taken. The *claimant* is the
 * transaction that a stored claim names. Each of its INSERTs is asked two questions:
 *
 *   Do its tables still remember it? ──no──> store ours      remembered.h
 *   Are its rows there? ─────────────none──> store ours      kept_rows.h
 *     │  └───────────────────────────some──> refuse
 *     │ all
 *   Does ours repeat that one INSERT? ──no─> refuse          claim_compare
 *     │ yes
 *   drop ours                                                drop_repeats.h
 *
 * A plain table also forgets through those of our earlier writes that are stored, so we judge them in order.
 * To store ours, the next try replaces that version of the claim. An implicit transaction is not emptied,
 * but rolled back by retried_batch.h.
 *
 * A job may have thousands of claims. The first question costs a few queries for each table. The second is
 * about all that a claimant has in the table, and is split in halves only if some of that is gone.
 */
#include "op/dedup/dedup.h"

#include "base/mem.h"
#include "op/commit/commit_note.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/drop_repeats.h"
#include "op/dedup/kept_rows.h"
#include "op/session/outcome.h"
#include "op/txn/txn_claims.h"
#include "proto/member.h"
#include "record/record_delete.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* How long to wait for a fetch or for another commit. These seldom take longer, and many clients
 * would not retry after an error. */
constexpr uint64_t PAUSE_MS = 100;
constexpr unsigned PAUSES_MAX = 20;

constexpr size_t READS_MAX = 64; /* of the store, at once */

/* A committed one. */
struct claimant {
    struct claimant *next;
    struct filled_tables tables; /* of the transaction that has its rows now */
    bool is_converted, may_lack_rows;
    json_t *views; /* a set: those that have made rows */
};

/* One of our claims, and the stored one of that name. */
struct held {
    struct taken_claims *taken;
    const struct claim *ours;
    const struct chxa_write *write; /* our first entry */
    char xid[CLAIM_XID_BYTES];
    enum { HELD_FREE, HELD_OURS, HELD_STALE, HELD_TAKEN } state;
    /* Unless it is free or ours */
    json_t *meta;
    int64_t version;
    struct claim theirs;
    bool is_repeat; /* our write repeats the INSERT that it names */
    char *
        key; /* of its claimant, and then of its table, and then of the two INSERTs: see make_key */
    size_t claimant_bytes, table_bytes;
    const struct claimant *claimant;
    bool is_kept; /* all of that INSERT's rows are */
    json_t
        *rooms; /* {"database.table" that remembers it: its room, as in struct filled}; or NULL */
};

struct taken_claims {
    struct op op;
    struct txn *txn; /* its own operation waits for this one */
    enum claims_occasion occasion;
    json_t *places;  /* {write id: the index of its first entry} */
    json_t *repeats; /* for drop_repeats */
    bool has_dropped;
    unsigned n_pauses;
    /* One try */
    struct claims claims;
    struct held *held;    /* one for each of them */
    struct held **sorted; /* those that are taken, by key */
    size_t n_sorted;
    size_t at, end; /* the range that the current step is at */
    size_t n_reads;
    int read_code;
    struct claimant *claimants;
    struct remembered *remembered;
    struct filled_tables asked;
    claims_judged_cb *done;
    repeats_found_cb *foreseen; /* in the place of `done`. `txn` is then our own copy */
    void *arg;
};

static op_step_run find_twins, begin_try, read_claims, read_claimant, ask_memory, ask_rows,
    judge_writes, drop_writes;

static const struct op_step taken_claims_steps[] = {
    /* chxa load: find the files that are copies of others, if their table deduplicates; go on at "drop" */
    {"twins", find_twins, STEP_READS | STEP_CACHED, FOR_DEDUP},
    /* list our claims; end if the store need not be asked */
    {"list", begin_try, STEP_LEADS, FOR_DEDUP},
    /* read the stored ones */
    {"claim", read_claims, STEP_READS, FOR_DEDUP},
    /* read each claimant, and wait for it if it is about to commit */
    {"claimant", read_claimant, STEP_LEADS, FOR_DEDUP},
    /* for each INSERT that went to no shard: ask whether its tables remember it */
    {"memory", ask_memory, STEP_LEADS, FOR_DEDUP},
    /* for each claimant and table that is left: ask whether the rows are there */
    {"rows", ask_rows, STEP_LEADS, FOR_DEDUP},
    /* decide about each of our writes */
    {"judge", judge_writes, STEP_LEADS, FOR_DEDUP},
    /* drop the repeats */
    {"drop", drop_writes, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(taken_claims);

static struct taken_claims *start(struct txn *txn, enum claims_occasion occasion,
                                  op_step_run *first, void *arg)
{
    const struct chxa_record *record = &txn->record;
    struct taken_claims *taken = mem_alloc(sizeof *taken);
    *taken = (struct taken_claims){.op.xid = mem_strdup(record->xid),
                                   .txn = txn,
                                   .occasion = occasion,
                                   .places = mem_made(json_object()),
                                   .repeats = mem_made(json_object()),
                                   .arg = arg};
    for (size_t i = record->n_writes; i-- > 0;)
        json_object_set_new(taken->places, record->writes[i].write_id, json_integer((json_int_t)i));
    json_decref(txn->stale_claims);
    txn->stale_claims = mem_made(json_object());
    mem_replace(&txn->repeated, nullptr);
    op_start(&taken->op, &taken_claims_kind, txn->coord, nullptr, first);
    return taken;
}

void taken_claims_judge(struct txn *txn, enum claims_occasion occasion, claims_judged_cb *done,
                        void *arg)
{
    bool has_twins = occasion != CLAIMS_REFUSED && txn_claims_may_have_twins(&txn->record);
    start(txn, occasion, has_twins ? find_twins : begin_try, arg)->done = done;
}

/* Returns the ids of the writes that fill one of these tables, as a new set. */
static json_t *writes_into(const struct chxa_record *record, const json_t *tables)
{
    json_t *ids = mem_made(json_object());
    for (const struct chxa_write *it = record->writes; it < record->writes + record->n_writes;
         it++) {
        char *path = mem_printf("%s.%s", it->target.database, it->target.table);
        if (json_object_get(tables, path))
            json_object_set_new(ids, it->write_id, json_true());
        free(path);
    }
    return ids;
}

bool taken_claims_foresee(const struct txn *txn, const json_t *tables, repeats_found_cb *done,
                          void *arg)
{
    const struct chxa_record *record = &txn->record;
    json_t *ids = txn_claims_are_needed(record, false) ? writes_into(record, tables) : nullptr;
    bool has_claims = false;
    for (size_t i = 0; i < record->n_writes; i++)
        has_claims |= record->writes[i].claim && json_object_get(ids, record->writes[i].write_id);
    if (has_claims) {
        struct txn *copy = mem_alloc(sizeof *copy);
        copy->coord = txn->coord;
        char *writes = nullptr;
        chxa_record_copy(record, &copy->record);
        if (chxa_writes_encode(record->writes, record->n_writes, &writes) == 0)
            chxa_writes_decode(writes, strlen(writes), &copy->record.writes,
                               &copy->record.n_writes);
        free(writes);
        for (size_t i = 0; i < copy->record.n_writes; i++)
            if (json_object_get(ids, copy->record.writes[i].write_id) == nullptr)
                mem_replace(&copy->record.writes[i].claim, nullptr);
        start(copy, CLAIMS_AHEAD, begin_try, arg)->foreseen = done;
    }
    json_decref(ids);
    return !has_claims;
}

static const struct chxa_write *first_entry(const struct taken_claims *taken, const char *write_id)
{
    return &taken->txn->record.writes[member_number(taken->places, write_id)];
}

/* True if the entry belongs to the write with this first one. */
static bool is_entry_of(const struct taken_claims *taken, const struct chxa_write *first,
                        const struct chxa_write *entry)
{
    const struct chxa_record *record = &taken->txn->record;
    return entry < record->writes + record->n_writes &&
           strcmp(entry->write_id, first->write_id) == 0;
}

static bool is_implicit(const struct taken_claims *taken)
{
    return chxa_has_prefix(taken->op.xid, INSERT_XID_PREFIX);
}

static void end_busy(struct taken_claims *taken, const char *cause)
{
    op_fail(&taken->op, CHXA_E_BUSY,
            "chxad cannot tell yet whether these rows repeat an INSERT: try again. %s", cause);
}

/* Starts over after a pause. Returns false if it has waited long enough. */
[[nodiscard]] static bool pause_ends_step(struct taken_claims *taken)
{
    if (taken->n_pauses++ >= PAUSES_MAX)
        return false;
    op_retry(&taken->op, begin_try, PAUSE_MS);
    return true;
}

static void refuse(struct taken_claims *taken, const struct held *held, enum chxa_state state,
                   const char *why)
{
    op_fail(&taken->op, CHXA_E_REPEATED,
            "write %s looks like a repeat of transaction %s, which is %s and has such rows for "
            "%s.%s. It cannot be dropped, because %s. Nothing was stored. " REPEAT_ADVICE
            ", or give each run an id or name of its own. To add only new rows, leave out all that "
            "were stored before",
            held->ours->write_id, member_text(held->meta, "xid"), chxa_state_name(state),
            held->ours->database, held->ours->table, why);
}

/* Notes that the claim is the same as one of the INSERT with this key. True once each block of its write is. */
static bool completes(json_t *blocks, const char *key, const struct claim *claim)
{
    char *block = mem_printf("%llu", (unsigned long long)claim->block);
    json_object_set_new(member_object(blocks, key), block, json_true());
    free(block);
    return json_object_size(json_object_get(blocks, key)) == claim->n_blocks;
}

/* ---- copies among our own writes ---- */

/* Puts each write into `repeats` whose blocks all belong to one earlier write. Each has its claim's index.
 * All files have the same token, so that proves nothing. */
static void list_twins(struct taken_claims *taken)
{
    const struct chxa_record *record = &taken->txn->record;
    json_t *firsts = mem_made(json_object()), *blocks = mem_made(json_object());
    for (const struct chxa_write *it = record->writes; it < record->writes + record->n_writes;
         it++) {
        size_t from = taken->claims.n;
        if (!it->dropped)
            claims_of_entry(it, &taken->claims);
        json_object_clear(blocks);
        for (size_t i = from; i < taken->claims.n; i++) {
            const struct claim *claim = &taken->claims.items[i];
            char xid[CLAIM_XID_BYTES];
            if (json_object_get(firsts, claim_xid(claim, xid)) == nullptr)
                json_object_set_new(firsts, xid, json_integer((json_int_t)i));
            size_t first = (size_t)member_number(firsts, xid);
            const struct claim *earlier = &taken->claims.items[first];
            if (first < from && !claim->has_token && claim_compare(claim, earlier) == CLAIM_SAME &&
                completes(blocks, earlier->write_id, claim) && !it->condition && !it->overwrite &&
                drop_repeats_obstacle(taken->txn, it) == nullptr)
                json_object_set_new(taken->repeats, it->write_id, json_integer((json_int_t)i));
        }
    }
    json_decref(blocks);
    json_decref(firsts);
}

/* A load has one table. On shards, this server's stands for all, and if it has none, they may deduplicate. */
static void twins_window_read(void *arg, int code, struct error *error,
                              const struct table_window *window)
{
    struct taken_claims *taken = arg;
    if (code) {
        end_busy(taken, error_message(error));
        return;
    }
    for (void *at = json_object_iter(taken->repeats); at;
         at = json_object_iter_next(taken->repeats, at))
        json_object_iter_set_new(taken->repeats, at, json_string(taken->op.xid));
    op_goto(&taken->op, window->engine && window->blocks == 0 ? begin_try : drop_writes);
}

static void find_twins(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    list_twins(taken);
    void *first = json_object_iter(taken->repeats);
    if (first == nullptr) {
        op_next(op);
        return;
    }
    const struct claim *claim =
        &taken->claims.items[json_integer_value(json_object_iter_value(first))];
    table_window_load(op->coord->client, &op->coord->caps, claim->database, claim->table, nullptr,
                      0, twins_window_read, taken);
}

/* ---- the stored claims ---- */

static void clear_try(struct taken_claims *taken)
{
    for (size_t i = 0; taken->held && i < taken->claims.n; i++) {
        json_decref(taken->held[i].meta);
        json_decref(taken->held[i].rooms);
        free(taken->held[i].key);
    }
    while (taken->claimants) {
        struct claimant *claimant = taken->claimants;
        taken->claimants = claimant->next;
        filled_tables_clear(&claimant->tables);
        json_decref(claimant->views);
        free(claimant);
    }
    free(taken->held);
    free((void *)taken->sorted);
    remembered_free(taken->remembered);
    claims_clear(&taken->claims);
    json_object_clear(taken->repeats);
    taken->held = nullptr;
    taken->sorted = nullptr;
    taken->remembered = nullptr;
    taken->n_sorted = taken->at = taken->end = 0;
}

static void begin_try(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    bool is_on_shards = false;
    clear_try(taken);
    if (taken->occasion != CLAIMS_OWN)
        txn_claims_collect(&taken->txn->record, &taken->claims);
    taken->held = mem_array(taken->claims.n + 1, sizeof *taken->held);
    for (size_t i = 0; i < taken->claims.n; i++) {
        const struct claim *ours = &taken->claims.items[i];
        taken->held[i] = (struct held){
            .taken = taken, .ours = ours, .write = first_entry(taken, ours->write_id)};
        claim_xid(ours, taken->held[i].xid);
        is_on_shards |= ours->on_shards;
    }
    if (is_on_shards && store_budget_is_full(op->coord))
        op_fail(
            op, CHXA_E_BUSY,
            "the store is over store_bytes_max, so it cannot remember more INSERTs into a "
            "Distributed table. Try again when older records have expired, or see store-size.md");
    else if (taken->claims.n == 0 || (taken->occasion == CLAIMS_AHEAD && is_implicit(taken)))
        op_end(op, 0);
    else
        op_next(op);
}

/* Equal beginnings of two keys mean the same claimant, or also the same question about the same table. */
static void make_key(struct held *held)
{
    const struct claim *ours = held->ours, *theirs = &held->theirs;
    struct buf key = {};
    buf_printf(&key, "%s %lld\n", member_text(held->meta, "xid"),
               (long long)member_number(held->meta, "created_ms"));
    held->claimant_bytes = key.len;
    buf_printf(&key, "%s\n%s\n%s\n%s\n%d %d %d %d %d\n", ours->database, ours->table,
               theirs->database, theirs->table, theirs->on_shards, *theirs->partition != '\0',
               ours->views_too, ours->has_token, held->is_repeat);
    held->table_bytes = key.len;
    buf_printf(&key, "%020llu %s", (unsigned long long)held->write->seq, theirs->write_id);
    held->key = buf_take(&key);
}

static int by_key(const void *left, const void *right)
{
    return strcmp((*(struct held *const *)left)->key, (*(struct held *const *)right)->key);
}

static bool names_same_insert(const struct held *one, const struct held *other)
{
    return strcmp(member_text(one->meta, "xid"), member_text(other->meta, "xid")) == 0 &&
           member_number(one->meta, "created_ms") == member_number(other->meta, "created_ms") &&
           strcmp(one->theirs.write_id, other->theirs.write_id) == 0;
}

/* Returns the index after the last claim of the write whose first one is at `from`. */
static size_t end_of_write(const struct taken_claims *taken, size_t from)
{
    size_t end = from;
    while (end < taken->claims.n && taken->held[end].write == taken->held[from].write)
        end++;
    return end;
}

/* Marks the claims of the one INSERT that a write repeats, if there is one. */
static void find_repeated(struct held *first, const struct held *end)
{
    json_t *blocks = mem_made(json_object());
    const struct held *repeated = nullptr;
    for (const struct held *it = first; it < end; it++) {
        if (it->state != HELD_TAKEN || claim_compare(it->ours, &it->theirs) != CLAIM_SAME)
            continue;
        char *key =
            mem_printf("%s %lld %s", member_text(it->meta, "xid"),
                       (long long)member_number(it->meta, "created_ms"), it->theirs.write_id);
        repeated = completes(blocks, key, it->ours) ? it : repeated;
        free(key);
    }
    for (struct held *it = first; repeated && it < end; it++)
        it->is_repeat = it->state == HELD_TAKEN && names_same_insert(it, repeated);
    json_decref(blocks);
}

static void sort_taken(struct taken_claims *taken)
{
    for (size_t i = 0; i < taken->claims.n; i = end_of_write(taken, i))
        find_repeated(&taken->held[i], &taken->held[end_of_write(taken, i)]);
    taken->sorted = (struct held **)mem_array(taken->claims.n, sizeof *taken->sorted);
    for (struct held *it = taken->held; it < taken->held + taken->claims.n; it++)
        if (it->state == HELD_TAKEN) {
            make_key(it);
            taken->sorted[taken->n_sorted++] = it;
        }
    qsort((void *)taken->sorted, taken->n_sorted, sizeof *taken->sorted, by_key);
    taken->at = 0;
}

static void take_stored(struct held *held, const struct store_result *result)
{
    const struct chxa_record *record = result->record, *own = &held->taken->txn->record;
    if (!chxa_record_is_claim(record) || record->state != CHXA_COMMITTED || record->has_writes ||
        record->meta == nullptr) {
        held->state = HELD_OURS; /* a client has chosen that id, so we do without the claim */
        return;
    }
    held->meta = json_loads(record->meta, 0, nullptr);
    held->version = result->version;
    held->theirs = claim_of_meta(held->meta);
    const char *xid = member_text(held->meta, "xid");
    if (strcmp(xid, own->xid) == 0) /* an earlier try may have made it */
        held->state =
            member_number(held->meta, "created_ms") == own->created_ms ? HELD_OURS : HELD_STALE;
    else if (!chxa_xid_valid(xid) || claim_compare(held->ours, &held->theirs) == CLAIM_OTHER)
        held->state = HELD_STALE;
    else
        held->state = HELD_TAKEN;
}

static void claim_read(void *arg, const struct store_result *result)
{
    struct taken_claims *taken = ((struct held *)arg)->taken;
    if (result->code == 0)
        take_stored(arg, result);
    else if (result->code != CHXA_E_TXN_NOT_FOUND)
        taken->read_code = result->code;
    if (--taken->n_reads)
        return;
    if (taken->read_code) {
        end_busy(taken, coord_error_text(taken->op.coord, taken->read_code));
    } else if (taken->at < taken->claims.n) {
        op_goto(&taken->op, read_claims);
    } else {
        sort_taken(taken);
        op_next(&taken->op);
    }
}

static void read_claims(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    for (; taken->at < taken->claims.n && taken->n_reads < READS_MAX; taken->at++) {
        taken->n_reads++;
        store_get(op->coord->store, taken->held[taken->at].xid, claim_read,
                  &taken->held[taken->at]);
    }
}

/* ---- ranges of the sorted claims ---- */

/* Returns the end of the claims from `at` on whose keys agree in their first bytes. */
static size_t end_of_equal(const struct taken_claims *taken, size_t at, size_t bytes)
{
    size_t end = at;
    while (end < taken->n_sorted &&
           strncmp(taken->sorted[end]->key, taken->sorted[at]->key, bytes) == 0)
        end++;
    return end;
}

static const struct held *current(const struct taken_claims *taken)
{
    return taken->sorted[taken->at];
}

/* Goes on with this step after the current range, whose claims no longer count if it is gone. */
static void range_judged(struct taken_claims *taken, bool is_gone, op_step_run *step)
{
    for (; taken->at < taken->end; taken->at++)
        if (is_gone)
            taken->sorted[taken->at]->state = HELD_STALE;
    op_goto(&taken->op, step);
}

/* After the last range, keeps only the claims that still count, and goes to the next step. */
[[nodiscard]] static bool last_range_ends_step(struct taken_claims *taken)
{
    if (taken->at < taken->n_sorted)
        return false;
    size_t n = 0;
    for (size_t i = 0; i < taken->n_sorted; i++)
        if (taken->sorted[i]->state == HELD_TAKEN)
            taken->sorted[n++] = taken->sorted[i];
    taken->n_sorted = n;
    taken->at = taken->end = 0;
    op_next(&taken->op);
    return true;
}

/* ---- the claimants ---- */

static void add_claimant(struct taken_claims *taken, const struct chxa_record *record)
{
    struct claimant *claimant = mem_alloc(sizeof *claimant);
    struct error incomplete = {};
    *claimant = (struct claimant){
        .next = taken->claimants,
        .tables.note = commit_note_read(record),
        .is_converted = strcmp(record->xid, member_text(current(taken)->meta, "xid")) != 0,
        .may_lack_rows = outcome_check(record, &incomplete) != 0,
        .views = mem_made(json_object())};
    error_clear(&incomplete);
    taken->claimants = claimant;
    filled_tables_list(&claimant->tables, record);
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].view)
            json_object_set_new(claimant->views, record->writes[i].view, json_true());
    for (size_t i = taken->at; i < taken->end; i++)
        taken->sorted[i]->claimant = claimant;
}

static void claimant_read(void *arg, const struct coord_reply *reply)
{
    struct taken_claims *taken = arg;
    const struct chxa_record *record = reply->record;
    const json_t *meta = current(taken)->meta;
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND) {
        end_busy(taken, error_message(reply->error));
        return;
    }
    /* A transaction outlasts its claims, so one that is gone was forgotten on purpose. */
    bool is_gone = reply->code || (strcmp(record->xid, member_text(meta, "xid")) == 0 &&
                                   record->created_ms != member_number(meta, "created_ms"));
    if (is_gone || record->state == CHXA_ABORTING || record->state == CHXA_ABORTED ||
        (record->heuristic == CHXA_HEURISTIC_ROLLED_BACK && !record->converted_to)) {
        range_judged(taken, true, read_claimant);
    } else if (record->state == CHXA_PREPARED) {
        refuse(taken, current(taken), record->state,
               "that transaction has not ended. If its job has failed, end it with chxa commit or "
               "chxa rollback");
    } else if (record->state != CHXA_COMMITTED) {
        char *cause = mem_printf("Its transaction %s has not ended", record->xid);
        if (!pause_ends_step(taken))
            end_busy(taken, cause);
        free(cause);
    } else if (record->converted_to && record->branches == nullptr) {
        coord_get(taken->op.coord, record->converted_to, claimant_read, taken);
    } else {
        add_claimant(taken, record);
        range_judged(taken, false, read_claimant);
    }
}

static void read_claimant(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    if (last_range_ends_step(taken))
        return;
    taken->end = end_of_equal(taken, taken->at, current(taken)->claimant_bytes);
    coord_get(op->coord, member_text(current(taken)->meta, "xid"), claimant_read, taken);
}

/* ---- the two questions ---- */

static bool is_one_insert(const struct taken_claims *taken)
{
    return strcmp(current(taken)->key, taken->sorted[taken->end - 1]->key) == 0;
}

/* Adds the key to a set of the question. An empty key stands for all, which makes that set null. */
static void widen(json_t *only, const char *set, const char *key)
{
    if (*key == '\0')
        json_object_set_new(only, set, json_null());
    else if (!json_is_null(json_object_get(only, set)))
        json_object_set_new(member_object(only, set), key, json_true());
}

/* Adds the ids of a write and of its shares. */
static void add_ours(const struct taken_claims *taken, const struct chxa_write *first, json_t *only)
{
    widen(only, "ours", first->write_id);
    for (const struct chxa_write *entry = first; is_entry_of(taken, first, entry); entry++)
        for (size_t i = 0; i < entry->sent.n; i++)
            widen(only, "ours", entry->sent.items[i].id);
}

/* Returns the `only` of kept_rows.h for the current range. */
static json_t *question_of(const struct taken_claims *taken)
{
    const struct held *first = current(taken);
    const struct claim *ours = first->ours, *theirs = &first->theirs;
    json_t *only =
        json_pack("{s:b, s:b, s:b, s:b, s:b}", "with_views", ours->views_too || first->is_repeat,
                  "views_forget", !ours->views_too, "has_same_data", !ours->has_token, "is_local",
                  !theirs->on_shards, "is_one", is_one_insert(taken) && !theirs->on_shards);
    /* On shards, only a claim with a partition is sure to name the table that stores its rows. */
    if (!theirs->on_shards || *theirs->partition) {
        json_object_set_new(only, "database", json_string(theirs->database));
        json_object_set_new(only, "table", json_string(theirs->table));
        if (strcmp(ours->database, theirs->database) != 0 ||
            strcmp(ours->table, theirs->table) != 0)
            json_object_set_new(only, "now", json_pack("[s, s]", ours->database, ours->table));
    }
    for (size_t i = taken->at; i < taken->end; i++) {
        const struct held *held = taken->sorted[i];
        /* A share has an id of its own, and a conversion has other writes. */
        bool is_apart = !theirs->on_shards && !first->claimant->is_converted &&
                        !member_true(held->meta, "is_mixed");
        widen(only, "partitions", held->theirs.partition);
        widen(only, "writes", is_apart ? held->theirs.write_id : "");
        if (i == taken->at || held->write != taken->sorted[i - 1]->write)
            add_ours(taken, held->write, only);
    }
    if (json_is_null(json_object_get(only, "partitions")))
        json_object_del(only, "partitions");
    if (json_is_null(json_object_get(only, "writes")))
        json_object_del(only, "writes");
    return only;
}

/* Gives the claims of the current range the rooms of the tables that were asked. */
static void note_rooms(struct taken_claims *taken)
{
    json_t *rooms = mem_made(json_object());
    for (size_t i = 0; i < taken->asked.n_filled; i++) {
        const struct filled *filled = &taken->asked.filled[i];
        char *path = mem_printf("%s.%s", filled->database, filled->table);
        json_int_t least = filled->is_asked ? filled->room_least : ROOM_UNLIMITED;
        if (filled->memory != MEMORY_NONE)
            json_object_set_new(
                rooms, path,
                json_pack("{s:I, s:I}", "least", least, "most", (json_int_t)filled->room_most));
        free(path);
    }
    for (size_t i = taken->at; i < taken->end; i++)
        taken->sorted[i]->rooms = json_incref(rooms);
    json_decref(rooms);
}

static void memory_known(void *arg, int code, struct error *error)
{
    struct taken_claims *taken = arg;
    bool is_forgotten = taken->asked.n_filled && remembered_by_none(&taken->asked);
    note_rooms(taken);
    filled_tables_clear(&taken->asked);
    if (code)
        end_busy(taken, error_message(error));
    else
        range_judged(taken, is_forgotten, ask_memory);
}

static void ask_memory(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    if (last_range_ends_step(taken))
        return;
    if (taken->remembered == nullptr)
        taken->remembered = remembered_new(op->coord);
    taken->end = end_of_equal(taken, taken->at, PTRDIFF_MAX);
    if (current(taken)->theirs.on_shards) {
        range_judged(taken, false, ask_memory);
        return;
    }
    json_t *only = question_of(taken);
    filled_tables_select(&current(taken)->claimant->tables, only, &taken->asked);
    json_decref(only);
    remembered_ask(taken->remembered, &taken->asked, memory_known, taken);
}

/* Shortens the range to about its first half, without cutting through an INSERT. */
static void halve_range(struct taken_claims *taken)
{
    size_t middle = taken->at + ((taken->end - taken->at) / 2);
    while (middle > taken->at &&
           strcmp(taken->sorted[middle - 1]->key, taken->sorted[middle]->key) == 0)
        middle--;
    taken->end = middle > taken->at ? middle : end_of_equal(taken, taken->at, PTRDIFF_MAX);
}

static void rows_known(void *arg, int code, struct error *error, enum kept_rows_verdict verdict)
{
    struct taken_claims *taken = arg;
    if (code) {
        if (!pause_ends_step(taken))
            op_end(&taken->op, error_copy(&taken->op.error, error));
    } else if (verdict != KEPT_ALL && verdict != KEPT_NONE && !is_one_insert(taken)) {
        halve_range(taken);
        op_goto(&taken->op, ask_rows);
    } else if (verdict != KEPT_ALL && verdict != KEPT_NONE && current(taken)->is_repeat) {
        refuse(taken, current(taken), CHXA_COMMITTED,
               "only some of the earlier rows may be left in the table, in its views or in its "
               "deduplication window");
    } else {
        for (size_t i = taken->at; i < taken->end; i++)
            taken->sorted[i]->is_kept = verdict == KEPT_ALL;
        range_judged(taken, verdict == KEPT_NONE, ask_rows);
    }
}

static void claimant_read_again(void *arg, const struct coord_reply *reply)
{
    struct taken_claims *taken = arg;
    if (reply->code ||
        reply->record->created_ms != current(taken)->claimant->tables.record.created_ms) {
        if (!pause_ends_step(taken))
            end_busy(taken, "The earlier transaction cannot be read");
        return;
    }
    const struct kept_rows_question question = {.record = reply->record,
                                                .repeat = taken->op.xid,
                                                .only = question_of(taken),
                                                .remembered = taken->remembered};
    kept_rows_judge(taken->op.coord, &question, rows_known, taken);
    json_decref(question.only);
}

static void ask_rows(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    if (last_range_ends_step(taken))
        return;
    if (taken->end == taken->at)
        taken->end = end_of_equal(taken, taken->at, current(taken)->table_bytes);
    coord_get(op->coord, current(taken)->claimant->tables.record.xid, claimant_read_again, taken);
}

/* ---- our writes ---- */

/* True if a view has made rows of our write, but none in that transaction. */
static bool has_new_view(const struct taken_claims *taken, const struct held *held)
{
    for (const struct chxa_write *it = held->write; is_entry_of(taken, held->write, it); it++)
        if (it->view && it->rows && !json_object_get(held->claimant->views, it->view))
            return true;
    return false;
}

/* Returns why the write of a claim that still counts cannot be dropped, or NULL. */
static const char *obstacle(const struct taken_claims *taken, const struct held *held)
{
    if (held->claimant->may_lack_rows)
        return "its tables may lack some of what it wrote. Run chxa show for it first";
    if (!held->is_repeat && held->ours->has_token)
        return "only their " INSERT_TOKEN " is known to be the same. New rows need a new one";
    if (!held->is_repeat)
        return "only some rows or columns of the two INSERTs are known to be the same, or only a "
               "view's table would drop them";
    if (has_new_view(taken, held))
        return "it gives the table the same rows, but its views other ones";
    if (is_implicit(taken) && chxa_record_totals(&taken->txn->record).inserts == 1)
        return nullptr;
    if (delete_needs_write(&taken->txn->record, held->write))
        return "the transaction also removes rows, which that write may have copied";
    return drop_repeats_obstacle(taken->txn, held->write);
}

/* Adds the entry's parts to those that its table gets, unless they will leave no ids there. */
static void count_ahead(const struct taken_claims *taken, const struct chxa_write *entry,
                        json_t *ahead)
{
    if (entry->dropped || first_entry(taken, entry->write_id)->claim == nullptr ||
        json_object_get(taken->repeats, entry->write_id))
        return;
    char *path = mem_printf("%s.%s", entry->target.database, entry->target.table);
    json_object_set_new(ahead, path,
                        json_integer(member_number(ahead, path) + (json_int_t)entry->n_parts));
    free(path);
}

/* Lets the tables forget the claim's INSERT, as far as they would by getting these parts first. */
static void push_out(struct held *held, const json_t *ahead)
{
    bool is_out = json_object_size(held->rooms) != 0;
    const char *path;
    json_t *room;
    json_object_foreach (held->rooms, path, room) {
        int64_t n_parts = member_number(ahead, path);
        is_out &= n_parts && n_parts >= member_number(room, "most");
        if (n_parts && n_parts >= member_number(room, "least"))
            held->is_kept = false;
    }
    if (is_out)
        held->state = HELD_STALE;
}

/* Decides about the write with these claims. Returns false if it has refused the transaction. */
static bool judge_write(struct taken_claims *taken, const struct held *first,
                        const struct held *end)
{
    const struct held *taker = nullptr;
    bool is_whole = true;
    for (const struct held *it = first; it < end; it++) {
        if (it->state == HELD_TAKEN && (taker == nullptr || it->is_repeat))
            taker = it;
        is_whole &= !it->is_repeat || it->is_kept;
        if (it->state == HELD_OURS || it->state == HELD_STALE)
            json_object_set_new(taken->txn->stale_claims, it->xid,
                                it->state == HELD_STALE ? json_integer(it->version) : json_null());
    }
    if (taker == nullptr)
        return true;
    const char *why = taker->is_repeat && !is_whole
                          ? "only some of its tables have the earlier rows, or would keep them in "
                            "their deduplication window after the transaction's other writes"
                          : obstacle(taken, taker);
    if (why) {
        refuse(taken, taker, CHXA_COMMITTED, why);
        return false;
    }
    assert(taker->is_repeat && taker->is_kept);
    json_object_set(taken->repeats, taker->ours->write_id, json_object_get(taker->meta, "xid"));
    return true;
}

/* The tool of 0.9.0 joins very many files into writes, "files:…". If only some of those are repeats, the
 * others may have old files beside new ones. Returns a claim of a repeat then, or else NULL. */
static const struct held *find_regrouped(const struct taken_claims *taken)
{
    const struct held *repeat = nullptr;
    bool has_other = false;
    for (const struct held *it = taken->held; it < taken->held + taken->claims.n; it++) {
        if (!chxa_has_prefix(it->ours->write_id, "files:"))
            continue;
        has_other |= json_object_get(taken->repeats, it->ours->write_id) == nullptr;
        repeat = it->is_repeat && it->is_kept ? it : repeat;
    }
    return has_other && txn_claims_may_have_twins(&taken->txn->record) ? repeat : nullptr;
}

/* The claims of the last write come first. Returns false if it has refused the transaction. */
static bool judge_in_order(struct taken_claims *taken)
{
    json_t *ahead = mem_made(json_object());
    const struct chxa_write *entry = taken->txn->record.writes;
    bool goes_on = true;
    for (struct held *first = taken->held + taken->claims.n; goes_on && first > taken->held;) {
        const struct held *end = first;
        for (; entry < end[-1].write; entry++)
            count_ahead(taken, entry, ahead);
        while (first > taken->held && first[-1].write == end[-1].write)
            push_out(--first, ahead);
        goes_on = judge_write(taken, first, end);
    }
    json_decref(ahead);
    return goes_on;
}

static void judge_writes(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    if (!judge_in_order(taken))
        return;
    void *first = json_object_iter(taken->repeats);
    const struct held *regrouped = find_regrouped(taken);
    if (first == nullptr || taken->foreseen) {
        op_end(op, 0);
    } else if (regrouped) {
        refuse(taken, regrouped, CHXA_COMMITTED,
               "the load joins its files into writes, and another one may have stored files too");
    } else if (is_implicit(taken) && chxa_record_totals(&taken->txn->record).inserts == 1) {
        mem_replace(&taken->txn->repeated, json_string_value(json_object_iter_value(first)));
        op_fail(op, CHXA_E_REPEATED,
                "this looks like a repeat of transaction %s, and was not stored",
                taken->txn->repeated);
    } else {
        op_next(op);
    }
}

static void writes_dropped(void *arg, int code, struct error *error)
{
    struct taken_claims *taken = arg;
    if (dedup_failure_ends_step(&taken->op, code, error))
        return;
    taken->has_dropped = true;
    if (taken->held) /* else they were twins, and the store comes next */
        op_end(&taken->op, 0);
    else
        op_goto(&taken->op, begin_try);
}

static void drop_writes(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    drop_repeats(taken->txn, taken->repeats, writes_dropped, taken);
}

static void taken_claims_finished(struct op *op, int code)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    if (taken->foreseen)
        taken->foreseen(taken->arg, code, &op->error, taken->repeats);
    else
        taken->done(taken->arg, code, &op->error, taken->has_dropped);
}

static void taken_claims_release(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    clear_try(taken);
    json_decref(taken->repeats);
    json_decref(taken->places);
    if (taken->foreseen) {
        chxa_record_clear(&taken->txn->record);
        json_decref(taken->txn->stale_claims);
        free(taken->txn);
    }
    free(taken);
}

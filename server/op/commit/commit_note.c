/* SPDX-License-Identifier: Apache-2.0
 *
 * See commit_note.h.
 */
#include "op/commit/commit_note.h"

#include "base/hash.h"
#include "base/mem.h"
#include "op/commit/commit_private.h"
#include "op/txn/txn_claims.h"
#include "op/txn/txn_writes.h"
#include "proto/advice.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>
#include <string.h>

#define ATTACHED_FORMAT 1
#define CLAIMS_KEY      "claims"
#define COLUMNS_DIGITS  12U
#define PARTS_MAX       500U  /* they must fit into a meta */
#define CLAIMED_MAX     2000U /* the same with claims, which need each part's block number */
#define NOTE_BYTES_MAX  (250U << 10U)

json_int_t commit_note_content(const struct chxa_record *record, const struct chxa_target *target)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        for (size_t j = 0; target_equal(&write->target, target) && j < write->n_parts; j++) {
            if (write->parts[j].content == 0)
                return 0;
            sum += write->parts[j].content;
        }
    }
    return (json_int_t)(sum >> 1U);
}

json_int_t commit_note_columns(const struct table_structure *structure)
{
    char *text = table_structure_columns_text(structure);
    char digest[HASH_HEX_BYTES + 1];
    struct hash *hash = hash_new();
    hash_text(hash, text ? text : "");
    hash_final(hash, digest);
    free(text);
    digest[COLUMNS_DIGITS] = '\0';
    return strtoll(digest, NULL, 16);
}

/* Returns a part's entry for the note: [partition id, identity], and its block number if that is
 * known. */
static json_t *note_part(const struct commit_table *table, const struct commit_part *part)
{
    const char *folder = part->place.active ? part->place.active : part->place.note.seen;
    char identity[CHXA_IDENTITY_DIGITS + 1] = "";
    struct part_name name;
    if (part->place.note.hash[0])
        memcpy(identity, part->place.note.hash, CHXA_IDENTITY_DIGITS);
    else if (part->part.content)
        snprintf(identity, sizeof identity, "%0*llx", (int)CHXA_IDENTITY_DIGITS,
                 (unsigned long long)part->part.identity);
    json_t *noted = json_pack("[s, s]", part->part.partition_id, identity);
    if (folder && !table->now.old_syntax && part_name_parse(folder, false, &name))
        json_array_append_new(noted, json_integer((json_int_t)name.min_block));
    return noted;
}

/* Adds the table's TTL to its note, and the earliest time at which that may remove one of the
 * rows. */
static void note_ttl(const struct commit_table *table, const char *ttl, json_t *noted)
{
    uint64_t expires_s = INT64_MAX;
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].part.expires_s < expires_s)
            expires_s = table->parts[i].part.expires_s;
    json_object_set_new(noted, "ttl", json_string(ttl));
    json_object_set_new(noted, "expires_s", json_integer((json_int_t)expires_s));
}

/* Returns one table's entry for the note, in the form that commit_note.h shows. */
static json_t *note_table(const struct commit *commit, const struct commit_table *table,
                          bool with_parts)
{
    const struct table_structure *now = table->now.structure;
    json_t *parts = with_parts ? json_array() : NULL;
    struct buf path = {0};
    for (const char *at = table->replica ? table->replica->path : ""; *at; at++)
        buf_printf(&path, "%02X", (unsigned char)*at);
    for (size_t i = 0; parts && i < table->n_parts; i++)
        json_array_append_new(parts, note_part(table, &table->parts[i]));
    json_t *noted = json_pack(
        "{s:s, s:s, s:I, s:o*}", "identity", now ? now->uuid : "", "path", buf_str(&path),
        "content", commit_note_content(&commit->op.txn->record, table->target), "parts", parts);
    json_object_set_new(noted, "columns", json_integer(commit_note_columns(now)));
    if (now && *now->ttl)
        note_ttl(table, now->ttl, noted);
    buf_clear(&path);
    return noted;
}

/* True if a later run may come with the same name, or that of this branch's root. */
static bool is_named_load(const struct chxa_record *record)
{
    const char *xid = record->parent ? record->parent : record->xid;
    if (record->checkpointed || record->copy_of || record->deletes)
        return false;
    if (record->sink)
        return chxa_has_prefix(record->sink, ADVICE_LOAD_PREFIX);
    return !chxa_has_prefix(xid, "sql:") && !chxa_has_prefix(xid, "native:") &&
           !chxa_has_prefix(xid, "insert:") && !chxa_has_prefix(xid, "token:");
}

/* Returns the entries of all tables, by name. Once the parts exceed parts_max, tables do not list
 * theirs. */
static json_t *note_tables(const struct commit *commit, size_t parts_max)
{
    json_t *tables = json_object();
    size_t n_parts = 0;
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        struct buf key = {0};
        n_parts += table->n_parts;
        sql_table(&key, table->target->database, table->target->table);
        json_object_set_new(tables, buf_str(&key), note_table(commit, table, n_parts <= parts_max));
        buf_clear(&key);
    }
    return tables;
}

void commit_note_outcome(const struct commit *commit, struct chxa_record *record)
{
    bool is_wanted = record->meta && strcmp(record->meta, COMMIT_NOTE_WANTED) == 0;
    struct claims claims = {};
    txn_claims_collect(&commit->op.txn->record, &claims);
    bool has_claims = claims.n || txn_claims_may_name_root(record);
    claims_clear(&claims);
    if (!is_wanted && !has_claims && !is_named_load(record))
        return;
    json_t *note = json_pack("{s:o, s:o*}", COMMIT_NOTE_KEY,
                             note_tables(commit, has_claims ? CLAIMED_MAX : PARTS_MAX), CLAIMS_KEY,
                             has_claims ? json_true() : NULL);
    if (!is_wanted)
        json_object_set_new(note, "format", json_integer(ATTACHED_FORMAT));
    char *text = mem_made(json_dumps(note, JSON_COMPACT));
    if (is_wanted)
        mem_replace(&record->meta, text);
    else if (strlen(text) <= NOTE_BYTES_MAX)
        mem_replace(&record->attached, text);
    free(text);
    json_decref(note);
}

json_t *commit_note_read(const struct chxa_record *record)
{
    const char *text = record->attached ? record->attached : record->meta;
    json_t *note = text ? json_loads(text, 0, NULL) : NULL;
    bool is_newer = json_integer_value(json_object_get(note, "format")) > ATTACHED_FORMAT;
    json_t *tables = is_newer ? NULL : json_incref(json_object_get(note, COMMIT_NOTE_KEY));
    json_decref(note);
    return tables;
}

bool commit_note_has_claims(const struct chxa_record *record)
{
    json_t *note = record->attached ? json_loads(record->attached, 0, NULL) : NULL;
    bool has_claims = member_true(note, CLAIMS_KEY);
    json_decref(note);
    return has_claims;
}

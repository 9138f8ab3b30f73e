/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_upgrade.h.
 */
#include "record/record_upgrade.h"

#include "base/mem.h"
#include "proto/errors.h"
#include "proto/member.h"
#include "record/record_summary.h"

#include <stdlib.h>
#include <string.h>

#define BODY_HASH_PREFIX "poly1305:"

/* Returns an old schema in today's form, malloc'd, or NULL if it is damaged. The old form has
 * columns as [[name, type, stored], …], and ALTERs as a list. It lacks defaults, TTLs and indexes:
 * they stay out, so that nothing is compared with them. */
static char *schema_upgrade(const char *old)
{
    json_t *schema = json_loads(old, 0, NULL);
    json_t *columns = json_object(), *alters = json_object(), *each;
    size_t i;
    bool good = json_is_array(json_object_get(schema, "columns"));
    json_array_foreach (json_object_get(schema, "columns"), i, each)
        json_object_set_new(
            columns, member_at(each, 0),
            json_pack("[s,b]", member_at(each, 1), json_is_true(json_array_get(each, 2))));
    json_array_foreach (json_object_get(schema, "alters"), i, each)
        json_object_set_new(alters, json_string_value(each), json_true());
    json_object_set_new(schema, "columns", columns);
    json_object_set_new(schema, "alters", alters);
    json_object_set_new(schema, "indexes", json_object());
    char *text = good ? json_dumps(schema, JSON_COMPACT | JSON_SORT_KEYS) : NULL;
    json_decref(schema);
    return text;
}

/* Returns today's text of a list with this one write, or NULL. */
static char *write_upgrade(json_t *write)
{
    const char *hash = member_text(write, "body_hash"), *old = member_text(write, "schema");
    if (strncmp(hash, BODY_HASH_PREFIX, strlen(BODY_HASH_PREFIX)) == 0)
        json_object_set_new(write, "body_hash", json_string(hash + strlen(BODY_HASH_PREFIX)));
    json_object_set_new(write, "bare_hash", json_true());
    if (*old) {
        char *schema = schema_upgrade(old);
        if (schema == NULL)
            return NULL;
        json_object_set_new(write, "schema", json_string(schema));
        free(schema);
    }
    json_t *list = json_pack("[O]", write);
    char *text = json_dumps(list, JSON_COMPACT);
    json_decref(list);
    return text;
}

static bool has_write(const struct chxa_record *record, const char *write_id)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (strcmp(record->writes[i].write_id, write_id) == 0)
            return true;
    return false;
}

/* Inserts an old write before those of later revisions, unless the record has its write_id. Takes
 * ownership of the write's contents. Only the old writes have bare_hash. */
static void add_write(struct chxa_record *record, struct chxa_write *write)
{
    if (record->has_writes && has_write(record, write->write_id)) {
        chxa_write_clear(write); /* converted already, or written again */
        return;
    }
    record->writes = mem_grow(record->writes, record->n_writes, sizeof *write);
    size_t at = record->n_writes++;
    for (; at && !record->writes[at - 1].bare_hash; at--)
        record->writes[at] = record->writes[at - 1];
    record->writes[at] = *write;
    record->old_writes = true;
}

int chxa_old_write_add(struct chxa_record *record, const char *text, size_t text_bytes)
{
    json_t *old = json_loadb(text, text_bytes, JSON_REJECT_DUPLICATES, NULL);
    char *list = json_is_object(old) ? write_upgrade(old) : NULL;
    struct chxa_write *write = NULL;
    size_t n = 0;
    int code = list ? chxa_writes_decode(list, strlen(list), &write, &n) : CHXA_E_INVALID_RECORD;
    if (code == 0)
        add_write(record, write);
    free(write);
    free(list);
    json_decref(old);
    return code;
}

void chxa_old_writes_end(struct chxa_record *record)
{
    if (!record->old_writes)
        return;
    record->later_writes = record->has_writes;
    record->has_writes = true;
    for (size_t i = 0; record->later_writes && i < record->n_writes; i++)
        record->writes[i].seq = i + 1;
    if (record->state != CHXA_INITIALIZED)
        chxa_record_sum(record, record);
    if (record->state == CHXA_PREPARED && record->prepared_ms == 0)
        record->prepared_ms = record->changed_ms;
    /* Only later revisions store the age, and they would have converted the writes. Except one. */
    if (record->state == CHXA_COMMITTED && record->finished_age_ms &&
        chxa_record_ended_normally(record)) {
        record->heuristic = CHXA_HEURISTIC_HAZARD;
        mem_replace(&record->reason,
                    "revision 7a0c8d8 committed this transaction without seeing the writes of "
                    "8f42924: look for their rows in the tables, and write the missing ones again");
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_keys.h.
 */
#include "load_keys.h"

#include "client/tool/tool.h"

#include <stdlib.h>

/* Limits the memory for files whose keys are data. Further unknown keys are judged one by one. */
#define KEYS_REMEMBERED 4096U
#define KEY_BYTES       1000U /* longer keys are not remembered */
#define NEAR_COLUMNS    8U    /* comparing so many names costs less than a hash */

/* A key, looked up. */
struct meaning {
    size_t column;
    enum load_match match;
    bool has_parts; /* there are columns `key.…` */
};

static bool has_same_shape(const struct load_keys *keys, const struct load_object *object)
{
    const char *at = keys->shape.data;
    if (object->n != keys->n)
        return false;
    for (size_t i = 0; i < object->n; i++) {
        const struct load_member *member = &object->members[i];
        if (memcmp(at, &member->key_len, sizeof member->key_len) != 0 ||
            memcmp(at + sizeof member->key_len, member->key, member->key_len) != 0)
            return false;
        at += sizeof member->key_len + member->key_len;
    }
    return true;
}

static const char *name_of(const struct load_member *member)
{
    json_t *text = memchr(member->key, '\\', member->key_len)
                       ? json_loadb(member->key - 1, member->key_len + 2, JSON_DECODE_ANY, NULL)
                       : NULL;
    return text ? json_string_value(tool_keep_json(text))
                : tool_printf("%.*s", (int)member->key_len, member->key);
}

static struct meaning meaning_of(struct load_keys *keys, const struct load_member *member)
{
    struct meaning meaning = {0};
    char key[KEY_BYTES]; /* Jansson before 2.14 takes only keys that end with a NUL */
    bool fits = member->key_len < sizeof key && !memchr(member->key, '\0', member->key_len);
    if (fits) {
        memcpy(key, member->key, member->key_len);
        key[member->key_len] = '\0';
    }
    const json_t *known = fits ? json_object_get(keys->columns, key) : NULL;
    if (known) {
        memcpy(&meaning, json_string_value(known), sizeof meaning);
        return meaning;
    }
    const char *name = name_of(member);
    meaning.column = load_table_find(keys->table, name, &meaning.match);
    for (size_t i = 0; i < keys->table->n_expected && meaning.column == LOAD_NO_COLUMN; i++)
        meaning.has_parts |= load_column_is_within(&keys->table->columns[i], name);
    if (json_object_size(keys->columns) < KEYS_REMEMBERED && fits)
        json_object_set_new_nocheck(keys->columns, key,
                                    json_stringn_nocheck((const char *)&meaning, sizeof meaning));
    return meaning;
}

/* Returns the expected column that has exactly this name, or LOAD_NO_COLUMN. It is likely to be at
 * `from`, or soon after. */
static size_t find_exactly(struct load_keys *keys, const struct load_member *member, size_t from)
{
    const struct load_table *table = keys->table;
    for (size_t i = from; i < from + NEAR_COLUMNS && i < table->n_expected; i++)
        if (table->columns[i].name_len == member->key_len &&
            memcmp(table->columns[i].name, member->key, member->key_len) == 0)
            return i;
    size_t mark = tool_mark();
    const struct meaning meaning = meaning_of(keys, member);
    tool_release(mark);
    bool is_exact = meaning.match == LOAD_MATCH_EXACT && meaning.column < table->n_expected;
    return is_exact ? meaning.column : LOAD_NO_COLUMN;
}

/* Fills keys->keys if every key is exactly a column's name; else returns false. That is the common
 * case of objects that leave keys out. */
static bool match_exactly(struct load_keys *keys, const struct load_object *object)
{
    for (size_t i = 0, from = 0; i < object->n; i++) {
        size_t found = find_exactly(keys, &object->members[i], from);
        if (found == LOAD_NO_COLUMN)
            return false;
        keys->keys[i] = (struct load_key){.column = &keys->table->columns[found]};
        from = found + 1;
    }
    return true;
}

/* Judges an unknown key by load_table_allow_unknown. `present` has a '1' for each column that stood
 * beside the key, and a '-' for the others. */
static bool judge(const struct load_keys *keys, const char *name, const char *present,
                  uint64_t line, struct load_fault *fault)
{
    const char *gap = memchr(present, '-', keys->table->n_expected);
    return load_table_allow_unknown(
        keys->table, name, gap ? &keys->table->columns[gap - present] : NULL, line, "", fault);
}

static bool note_unknown(struct load_keys *keys, const char *name, const char *present,
                         uint64_t line, struct load_fault *fault)
{
    json_t *entry = json_object_get(keys->unknown, name);
    if (entry == NULL) {
        if (json_object_size(keys->unknown) >= KEYS_REMEMBERED || strlen(name) >= 1000)
            return judge(keys, name, present, line, fault);
        json_object_set_new_nocheck(keys->unknown, name,
                                    json_pack("[I, s]", (json_int_t)line, present));
        return true;
    }
    char *both = tool_strdup(member_at(entry, 1));
    for (size_t i = 0; both[i]; i++)
        if (present[i] == '1')
            both[i] = '1';
    json_string_set_nocheck(json_array_get(entry, 1), both);
    return true;
}

/* The column's name between the quotes of a JSON key. It lives as long as `keys`. */
static const char *spelling_of(struct load_keys *keys, const struct load_column *column)
{
    const char *slot = tool_printf("\"%s", column->name); /* no key begins with a bare quote */
    if (json_object_get(keys->columns, slot) == NULL) {
        const char *text = tool_json_text(tool_keep_json(json_string(column->name)), 0);
        json_object_set_new_nocheck(keys->columns, slot, json_stringn(text + 1, strlen(text) - 2));
    }
    return member_text(keys->columns, slot);
}

/* Gives each column to the key that names it best. Marks the columns in `present`. */
static void assign(struct load_keys *keys, const struct load_object *object,
                   const struct meaning *meanings, char *present)
{
    const struct load_table *table = keys->table;
    enum load_match *best = tool_alloc(table->n_columns * sizeof *best);
    for (size_t i = 0; i < object->n; i++)
        if (meanings[i].match && meanings[i].match > best[meanings[i].column])
            best[meanings[i].column] = meanings[i].match;
    for (size_t i = 0; i < object->n; i++) {
        const struct meaning *meaning = &meanings[i];
        keys->keys[i] = (struct load_key){
            meaning->has_parts ? load_table_group(table, name_of(&object->members[i])) : NULL,
            NULL};
        for (size_t j = 0; meaning->has_parts && j < table->n_expected; j++)
            if (load_column_is_within(&table->columns[j], name_of(&object->members[i])))
                present[j] = '1';
        if (meaning->match == LOAD_MATCH_NONE || meaning->match < best[meaning->column] ||
            table->columns[meaning->column].role != LOAD_EXPECTED)
            continue;
        present[meaning->column] = '1';
        keys->keys[i].column = &table->columns[meaning->column];
        if (meaning->match != LOAD_MATCH_EXACT)
            keys->keys[i].spelling = spelling_of(keys, keys->keys[i].column);
        keys->is_loose = keys->is_loose || meaning->match == LOAD_MATCH_LOOSE;
    }
}

static bool match_anew(struct load_keys *keys, const struct load_object *object, uint64_t line,
                       struct load_fault *fault)
{
    const struct load_table *table = keys->table;
    struct meaning *meanings = tool_alloc(object->n * sizeof *meanings);
    char *present = memset(tool_alloc(table->n_columns + 1), '-', table->n_columns);
    for (size_t i = 0; i < object->n; i++)
        meanings[i] = meaning_of(keys, &object->members[i]);
    assign(keys, object, meanings, present);
    if (object->n && !keys->is_inner && strchr(present, '1') == NULL &&
        (!keys->any_key || !load_table_given(table, "input_format_skip_unknown_fields")))
        return load_table_refuse_names(table, "the keys name", name_of(&object->members[0]), line,
                                       "Rename the keys", fault);
    for (size_t i = 0; i < object->n; i++)
        if (meanings[i].match == LOAD_MATCH_NONE && !meanings[i].has_parts &&
            !note_unknown(keys, name_of(&object->members[i]), present, line, fault))
            return false;
    return true;
}

bool load_keys_match(struct load_keys *keys, const struct load_object *object, uint64_t line,
                     struct load_fault *fault)
{
    if (has_same_shape(keys, object))
        return true;
    if (keys->columns == NULL) {
        keys->columns = json_object();
        keys->unknown = json_object();
    }
    if (object->n > keys->room) {
        keys->room = object->n;
        keys->keys = load_checked(realloc(keys->keys, keys->room * sizeof *keys->keys));
    }
    keys->n = 0; /* no shape is remembered */
    if (match_exactly(keys, object)) {
        keys->any_key = keys->any_key || object->n;
        return true;
    }
    keys->n = object->n;
    keys->shape.len = 0;
    for (size_t i = 0; i < object->n; i++) {
        const struct load_member *member = &object->members[i];
        load_bytes_add(&keys->shape, (const char *)&member->key_len, sizeof member->key_len);
        load_bytes_add(&keys->shape, member->key, member->key_len);
    }
    size_t mark = tool_mark();
    bool is_good = match_anew(keys, object, line, fault);
    tool_release(mark);
    keys->n = is_good ? keys->n : 0;
    keys->any_key = keys->any_key || object->n;
    return is_good;
}

bool load_keys_end(const struct load_keys *keys, struct load_fault *fault)
{
    const char *name;
    json_t *entry;
    json_object_foreach (keys->unknown, name, entry)
        if (!judge(keys, name, member_at(entry, 1),
                   (uint64_t)json_integer_value(json_array_get(entry, 0)), fault))
            return false;
    return true;
}

void load_keys_free(struct load_keys *keys)
{
    free(keys->keys);
    load_bytes_free(&keys->shape);
    json_decref(keys->columns);
    json_decref(keys->unknown);
    *keys = (struct load_keys){0};
}

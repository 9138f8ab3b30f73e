/* SPDX-License-Identifier: Apache-2.0
 *
 * A schema's JSON, for the files of this folder.
 *
 *   columns  {name: [type, stored, rule]}; a rule is like `DEFAULT a + 1 TTL day + 1`
 *   indexes  {"INDEX i": definition, "PROJECTION p": definition}
 *   pieces   {name: text}: all else that the CREATE says, unless any change of it is harmless
 *              setting s                                            a setting of the table
 *              CODEC of c, COMMENT of c, SETTINGS of c, STATISTICS of c   a clause of a column
 *              CONSTRAINT c
 *              rest of c, rest of ORDER BY, rest of the list …      text that we do not understand
 *   format   2. Before 0.3.0 there was no number, no `pieces`, no `replicated` and no `copies`.
 *            3 if it has `drop_limit` (table_replace.h).
 *            4 if it has `replica`, the replica_id of a view's table (table.h).
 */
#ifndef CHXA_CH_TABLE_SCHEMA_PRIVATE_H
#define CHXA_CH_TABLE_SCHEMA_PRIVATE_H

#include <jansson.h>
#include <stdbool.h>

#define SCHEMA_FORMAT              2
#define SCHEMA_FORMAT_WITH_LIMIT   3
#define SCHEMA_FORMAT_WITH_REPLICA 4
#define PIECE_SETTING              "setting "

enum column_cell { COLUMN_TYPE, COLUMN_STORED, COLUMN_RULE };

/* Returns the column if parts store it, else NULL. */
static inline const json_t *find_column(const json_t *columns, const char *name)
{
    const json_t *column = json_object_get(columns, name);
    return json_is_true(json_array_get(column, COLUMN_STORED)) ? column : NULL;
}

static inline bool schema_is_old(const json_t *schema)
{
    return json_object_get(schema, "format") == NULL;
}

/* ---- table_schema.c ---- */

/* Hex-escapes text that is not valid UTF-8; malloc'd. */
char *schema_valid_text(const char *text);
/* Returns the same as a JSON string. */
json_t *schema_text(const char *text);
/* Sets a member whose key may be any bytes. Takes the value. */
void schema_put(json_t *object, const char *key, json_t *value);

/* ---- table_pieces.c ---- */

struct table_schema;

/* Adds `indexes`, `pieces` and the columns' TTLs to a schema that has all its other members. */
void schema_read_pieces(const struct table_schema *told, json_t *schema);
/* Finds the list in `CREATE TABLE name (…) ENGINE …`, without its parentheses. NULL: none. */
const char *schema_find_list(const char *create, const char **ret_end);

/* ---- table_compare.c ---- */

enum piece_changes { PIECE_NONE, PIECE_ADDED, PIECE_ANY };

/* Returns the changes of this piece that table_harmless.def allows. */
enum piece_changes schema_harmless_changes(const char *piece);
/* Compares two schemas as table_schema_compatible does, but only in what a SELECT from the parts
 * depends on. Returns the difference, malloc'd, or NULL. */
char *schema_compare_rows(const json_t *before, const json_t *after);
/* The same, but only for a RENAME COLUMN that the server has listed since. */
char *schema_compare_alters(const json_t *staged, const json_t *now);
/* True if the expression may name the column. */
bool schema_names(const char *expression, const char *column);
/* True for a projection's SELECT with * or COLUMNS(…), as opposed to a product. */
bool schema_selects_all(const char *projection);
/* Returns the name of an ALIAS or EPHEMERAL column that the expression of `before` depends on, and
 * that `after` defines differently; or NULL. It points into `before`. */
const char *schema_redefined(const json_t *before, const json_t *after, const char *expression);

/* ---- table_lossless.c ---- */

/* True if the key, index or projection may name a column whose type has changed. */
bool schema_names_retyped(const json_t *before, const json_t *after, const char *definition);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * A term: what an expression makes of a row, in a form that can be compared. Equal terms have equal
 * values; unequal ones prove nothing.
 *
 * Terms know the calendar, and which casts keep a value. So toYYYYMM(toDate(at)) and toYYYYMM(at) are
 * one term: the month of `at` in its time zone. All other functions are compared by their text.
 *
 * Pure; any thread. Expressions are as ClickHouse prints them.
 */
#ifndef CHXA_SQL_KEY_TERM_H
#define CHXA_SQL_KEY_TERM_H

#include "base/buf.h"

#include <jansson.h>
#include <stdbool.h>

/* Owns the texts of its terms. Zero it, and set the zone. */
struct terms {
    const char *zone; /* the server's, with its quotes */
    json_t *types;    /* see terms_note_type */
    char **texts;
    size_t n_texts;
    unsigned depth;
};
void terms_clear(struct terms *terms);
/* Takes ownership of the text, and returns it. NULL is fine. */
const char *terms_keep(struct terms *terms, char *text);

/* All zero: the value is not known. */
struct term {
    const char *text;
    const char *type; /* "": not known */
    unsigned grain_s; /* it is the time `text`, rounded down to so long a period; or 0 */
    const char *zone; /* … by the clocks of this zone; "": any */
};

/* Returns a term for a value of which only the type is known. */
struct term term_symbol(struct terms *terms, const char *text, const char *type);

/* path: a name with its qualifiers, as select_path returns it. */
typedef struct term term_name_cb(const void *arg, const char *path);
/* Parses an expression into a term. The callback `name` gives the terms of the names in it. */
struct term term_read(struct terms *terms, const char *expression, term_name_cb *name,
                      const void *arg);

/* Returns the term for what a column of that type would store of the value. */
struct term term_cast(struct terms *terms, struct term term, const char *type);
/* Tells later casts the type of a function's result. */
void terms_note_type(struct terms *terms, struct term term, const char *type);

bool term_equal(struct term a, struct term b);
/* True if both give each row the same partition id. The types are those of the two keys. */
bool term_same_ids(struct term a, const char *a_type, struct term b, const char *b_type);
/* Appends what that compares of a known term, for a comparison with another server's. */
void term_put_ids(struct term term, const char *type, struct buf *out);

#endif

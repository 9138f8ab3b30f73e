/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of keys, and parsing of single values. Private to server/base/config*.c.
 */
#ifndef CHXA_BASE_CONFIG_TABLE_H
#define CHXA_BASE_CONFIG_TABLE_H

#include "base/config.h"

#include <stddef.h>

#define CONFIG_TEXT_BYTES_MAX 4096u

enum config_kind { KIND_GROUP, KIND_TEXT, KIND_UINT, KIND_BOOL, KIND_CHOICE };

/* Returns NULL for a valid value, else a description of the valid ones. */
typedef const char *config_check(const char *value);

struct config_row {
    enum config_kind kind;
    const char *key; /* the title, for a group */
    size_t offset;
    const char *default_text; /* NULL for a number */
    uint64_t default_number, min, max;
    const char *unit;
    const char *choices;
    config_check *check;
    const char *doc;
};

/* The rows of config.def in their order, groups included. */
extern const struct config_row config_rows[];
extern const size_t config_n_rows;

/* The row's member: a char *, uint64_t, bool or unsigned, by its kind. */
void *config_member(const struct config *config, const struct config_row *row);

/* Sets the member. For a bad value, returns a malloc'd description of valid ones instead. */
char *config_set(struct config *config, const struct config_row *row, const char *value);

/* Checks the name of a node or cluster. */
config_check config_check_name;

#endif

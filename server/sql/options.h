/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks and holds the options of options.def. A port only finds their names and values. Pure; any
 * thread.
 */
#ifndef CHXA_SQL_OPTIONS_H
#define CHXA_SQL_OPTIONS_H

#include "base/error.h"
#include "record/record.h"

#define OPTION_PREFIX "chxa_"

enum option_id {
#define TXN_OPTION(name, ...)   OPTION_##name,
#define WRITE_OPTION(name, ...) OPTION_##name,
#include "sql/options.def"
    OPTION_COUNT
};

enum option_kind {
    OPTION_FLAG,
    OPTION_COPIES,
    OPTION_YES,
    OPTION_XID,
    OPTION_ID,
    OPTION_VIEWS,
    OPTION_PARTITIONS,
    OPTION_CONDITION,
    OPTION_NUMBER,
};

struct option_row {
    const char *name, *setting, *header;
    const char *lacking;       /* NULL: it is an option of a write */
    const char *wrong, *twice; /* messages, which begin with the setting */
    size_t offset;
    enum option_kind kind;
    bool routes;
};
extern const struct option_row option_rows[OPTION_COUNT];

/* Returns the option with this setting, or NULL. */
const struct option_row *option_find(const char *setting);

/* ---- of a transaction ---- */

/* A plain value. 0 means off, or the node's setting. */
struct txn_options {
#define TXN_OPTION(name, ...) uint64_t name;
#include "sql/options.def"
    unsigned given; /* a bit for each option_id that a client has named */
};

/* Parses and sets one option. Like the next function, it returns what is wrong (static), or
 * NULL. */
const char *txn_options_set(struct txn_options *options, const struct option_row *row,
                            const char *value);
/* Joins the options in a statement with those beside it. Either place can turn a flag on. */
const char *txn_options_add(struct txn_options *options, struct txn_options more);
/* Reads the members of a begin's body. INVALID_REQUEST. */
int txn_options_from_json(const json_t *body, struct txn_options *options, struct error *error);

struct txn_options txn_options_of(const struct chxa_record *record);
void txn_options_put(struct txn_options options, struct chxa_record *record);
uint64_t txn_options_get(const struct txn_options *options, const struct option_row *row);
/* Returns an option that asks for more than the record has, or NULL. */
const struct option_row *txn_options_lacking(struct txn_options asked,
                                             const struct chxa_record *record);
/* True if a client has given batch the value 0. */
bool txn_options_forbid_batch(struct txn_options options);
/* True if they ask for something that only a transaction of chxad can give. */
bool txn_options_ask(struct txn_options options);

/* ---- of a request ---- */

/* The texts are owned and valid; NULL: not given. Start with it zeroed. */
struct options {
#define WRITE_OPTION(name, ...) char *name;
#include "sql/options.def"
    struct txn_options begin;
};

/* Checks and sets one option. INVALID_REQUEST or INVALID_XID: the value is bad, or the option has
 * another one already. */
int options_set(struct options *options, const struct option_row *row, const char *value,
                struct error *error);
/* Checks that all options of an INSERT fit together. INVALID_REQUEST if not. */
int options_check_insert(const struct options *options, struct error *error);
/* True if an INSERT with these options also removes rows. */
bool options_remove_rows(const struct options *options);
/* True if an INSERT with these options must not go straight into its table. */
bool options_need_txn(const struct options *options);
/* Turns batch off for an INSERT that gets a transaction of its own. It has no other write to join,
 * and a repeat must find it in the record. */
void options_make_implicit(struct options *options);
/* Adds advice on where to send such an INSERT to its error, if no transaction can take it. */
void options_advise_implicit(struct error *error);
void options_clear(struct options *options);

#endif

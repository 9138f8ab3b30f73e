/* SPDX-License-Identifier: Apache-2.0
 *
 * See options.h.
 */
#include "sql/options.h"

#include "base/mem.h"
#include "proto/text.h"
#include "record/record_overwrite.h"
#include "sql/setting.h"

#include <stdlib.h>
#include <string.h>

#define COPIES_MAX 2U

#define RULE_FLAG      " must be 0 or 1"
#define RULE_COPIES    " must be 1 or 2. For more replicas, add a quorum"
#define RULE_YES       " may only be 1"
#define RULE_ID        " must be 1-280 characters of A-Z a-z 0-9 . _ : -"
#define RULE_XID       RULE_ID
#define RULE_VIEWS     " must be apply, skip or overwrite"
#define RULE_CONDITION " must be a condition, as behind WHERE"
#define RULE_NUMBER    " must be a whole number"
#define RULE_PARTITIONS                                                                            \
    " must be all, written, or partition ids as in system.parts.partition_id, with commas "        \
    "between them"

#define ROW(holder, field, type, in_sql, in_header)                                                \
    .name = #field, .setting = (in_sql), .header = (in_header), .wrong = in_sql RULE_##type,       \
    .twice = in_sql " is given twice, and has two values",                                         \
    .offset = offsetof(struct holder, field), .kind = OPTION_##type

const struct option_row option_rows[OPTION_COUNT] = {
#define TXN_OPTION(name, kind, setting, header, text)                                              \
    {ROW(txn_options, name, kind, setting, header), .lacking = (text)},
#define WRITE_OPTION(name, kind, setting, header, flag)                                            \
    {ROW(options, name, kind, setting, header), .routes = (flag)},
#include "sql/options.def"
};

const struct option_row *option_find(const char *setting)
{
    for (size_t i = 0; i < OPTION_COUNT; i++)
        if (strcmp(option_rows[i].setting, setting) == 0)
            return &option_rows[i];
    return NULL;
}

/* ---- values ---- */

/* Returns the value, with true and false as 1 and 0 if the option is a flag. */
static const char *normal(const struct option_row *row, const char *value)
{
    return row->kind == OPTION_FLAG || row->kind == OPTION_YES ? setting_normal(value) : value;
}

static bool are_partitions(const char *value)
{
    char *parsed = overwrite_parse(value);
    bool is_good = parsed != NULL;
    free(parsed);
    return is_good;
}

/* True if the value is allowed for this kind of option. For a numeric kind, also sets
 * *ret_number. */
static bool is_valid(enum option_kind kind, const char *value, uint64_t *ret_number)
{
    switch (kind) {
    case OPTION_FLAG:
        return chxa_number(value, 0, 1, ret_number);
    case OPTION_COPIES:
        return chxa_number(value, 1, COPIES_MAX, ret_number);
    case OPTION_YES:
        return chxa_number(value, 1, 1, ret_number);
    case OPTION_NUMBER:
        return chxa_number(value, 0, INT64_MAX, ret_number);
    case OPTION_XID:
    case OPTION_ID:
        return chxa_xid_valid(value);
    case OPTION_VIEWS:
        return chxa_choice(value, "apply|skip|overwrite") >= 0;
    case OPTION_PARTITIONS:
        return are_partitions(value);
    case OPTION_CONDITION: /* the write checks it */
        return true;
    }
    return false;
}

/* ---- of a transaction ---- */

static unsigned bit_of(const struct option_row *row)
{
    return 1U << (row - option_rows);
}

uint64_t txn_options_get(const struct txn_options *options, const struct option_row *row)
{
    uint64_t number;
    memcpy(&number, (const char *)options + row->offset, sizeof number);
    return number;
}

/* True if the option was already given with another value. */
static bool differs(const struct txn_options *options, const struct option_row *row,
                    uint64_t number)
{
    return (options->given & bit_of(row)) && txn_options_get(options, row) != number;
}

/* Stores the option's value, and marks it as given. */
static void set_number(struct txn_options *options, const struct option_row *row, uint64_t number)
{
    memcpy((char *)options + row->offset, &number, sizeof number);
    options->given |= bit_of(row);
}

const char *txn_options_set(struct txn_options *options, const struct option_row *row,
                            const char *value)
{
    uint64_t number = 0;
    if (!is_valid(row->kind, normal(row, value), &number))
        return row->wrong;
    if (differs(options, row, number))
        return row->twice;
    set_number(options, row, number);
    return NULL;
}

const char *txn_options_add(struct txn_options *options, struct txn_options more)
{
    for (const struct option_row *row = option_rows; row < option_rows + OPTION_COUNT; row++) {
        uint64_t number = row->lacking ? txn_options_get(&more, row) : 0;
        if (number == 0)
            continue;
        if (row->kind != OPTION_FLAG && differs(options, row, number))
            return row->twice;
        set_number(options, row, number);
    }
    return NULL;
}

int txn_options_from_json(const json_t *body, struct txn_options *options, struct error *error)
{
    for (const struct option_row *row = option_rows; row < option_rows + OPTION_COUNT; row++) {
        const json_t *member = row->lacking ? json_object_get(body, row->name) : NULL;
        if (member == NULL)
            continue;
        if (row->kind == OPTION_FLAG && !json_is_boolean(member))
            return error_set(error, CHXA_E_INVALID_REQUEST, "%s must be true or false", row->name);
        char *text = mem_made(json_dumps(member, JSON_ENCODE_ANY));
        const char *wrong = txn_options_set(options, row, text);
        free(text);
        if (wrong)
            return error_set(error, CHXA_E_INVALID_REQUEST, "%s", wrong + strlen(OPTION_PREFIX));
    }
    return 0;
}

struct txn_options txn_options_of(const struct chxa_record *record)
{
    struct txn_options options = {0};
#define TXN_OPTION(name, ...) options.name = record->name;
#include "sql/options.def"
    return options;
}

void txn_options_put(struct txn_options options, struct chxa_record *record)
{
#define TXN_OPTION(name, ...) record->name = options.name;
#include "sql/options.def"
}

const struct option_row *txn_options_lacking(struct txn_options asked,
                                             const struct chxa_record *record)
{
    const struct txn_options has = txn_options_of(record);
    for (const struct option_row *row = option_rows; row < option_rows + OPTION_COUNT; row++) {
        uint64_t number = row->lacking ? txn_options_get(&asked, row) : 0;
        uint64_t plain = row->kind == OPTION_COPIES ? 1 : 0; /* a record has 0 for one copy */
        if (number > plain && number > txn_options_get(&has, row))
            return row;
    }
    return NULL;
}

bool txn_options_forbid_batch(struct txn_options options)
{
    return differs(&options, &option_rows[OPTION_batch], 1);
}

bool txn_options_ask(struct txn_options options)
{
    static const struct chxa_record plain;
    return txn_options_lacking(options, &plain) != NULL;
}

/* ---- of a request ---- */

/* Checks and stores an option of a write. Returns what is wrong (static), or NULL. */
static const char *set_text(struct options *options, const struct option_row *row,
                            const char *value)
{
    char **text = (void *)((char *)options + row->offset);
    uint64_t unused;
    if (!is_valid(row->kind, value, &unused))
        return row->wrong;
    if (*text && strcmp(*text, value) != 0)
        return row->twice;
    mem_replace(text, value);
    return NULL;
}

int options_set(struct options *options, const struct option_row *row, const char *value,
                struct error *error)
{
    if (*value == '\0')
        return error_set(error, CHXA_E_INVALID_REQUEST, "%s is empty", row->setting);
    const char *wrong = row->lacking ? txn_options_set(&options->begin, row, value)
                                     : set_text(options, row, normal(row, value));
    if (wrong == NULL)
        return 0;
    bool is_xid = row->kind == OPTION_XID && wrong == row->wrong;
    return error_set(error, is_xid ? CHXA_E_INVALID_XID : CHXA_E_INVALID_REQUEST, "%s", wrong);
}

int options_check_insert(const struct options *options, struct error *error)
{
    if (options->overwrite || options->views == NULL || strcmp(options->views, "overwrite") != 0)
        return 0;
    return error_set(
        error, CHXA_E_INVALID_REQUEST,
        "chxa_views = 'overwrite' needs chxa_overwrite on the same INSERT (at "
        "/writes, views=overwrite needs overwrite). Or give it to the TRUNCATE or DROP PARTITION");
}

bool options_remove_rows(const struct options *options)
{
    return options->overwrite || options->delete;
}

bool options_need_txn(const struct options *options)
{
    bool has_any = false;
#define WRITE_OPTION(name, ...) has_any |= options->name != NULL;
#include "sql/options.def"
    return has_any || txn_options_ask(options->begin);
}

void options_make_implicit(struct options *options)
{
    options->begin.batch = false;
}

void options_advise_implicit(struct error *error)
{
    if (error->code == CHXA_E_TARGET_UNSUPPORTED)
        error_set_caused(
            error, error->code, error->causes,
            "%s. Or send this INSERT to ClickHouse's own port: chxad gives each INSERT "
            "a transaction, because implicit_transactions is on",
            error_message(error));
}

void options_clear(struct options *options)
{
#define WRITE_OPTION(name, ...) free(options->name);
#include "sql/options.def"
    *options = (struct options){0};
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction's record, as kept in the store and returned by GET /v1/transactions/{xid}. Its
 * fields are in record.def.
 *
 * Ownership: a struct owns every string and array it points to; chxa_*_clear frees them and zeroes
 * the struct, and accepts a zeroed or half-built one. No globals; each function may be called from
 * any thread on distinct objects.
 */
#ifndef CHXA_RECORD_H
#define CHXA_RECORD_H

#include "proto/causes.h"
#include "proto/states.h"
#include "proto/text.h"
#include "record/record_share.h"

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CHXA_HASH_HEX_BYTES  64u
#define CHXA_IDENTITY_DIGITS 15u /* of a part's identity, in hex */

/* The number in a stored record. server/README.md has the table of formats. */
#define CHXA_RECORD_FORMAT           8u /* the one that we write, and the newest that we read */
#define CHXA_RECORD_FORMAT_CAUSES    5u /* older ones have their causes only in their sentences */
#define CHXA_RECORD_FORMAT_CONVERTED 3u /* older ones may have old writes, and be in no index */

/* The C type of each kind of record.def. */
#define CHXA_FIELD_ID(name)        char *name
#define CHXA_FIELD_URL(name)       char *name
#define CHXA_FIELD_OP_ID(name)     char *name
#define CHXA_FIELD_META(name)      char *name
#define CHXA_FIELD_REASON(name)    char *name
#define CHXA_FIELD_NAME(name)      char *name
#define CHXA_FIELD_SCHEMA(name)    char *name
#define CHXA_FIELD_PART_NAME(name) char *name
#define CHXA_FIELD_PARTITION(name) char *name
#define CHXA_FIELD_HASH(name)      char name[CHXA_HASH_HEX_BYTES + 1]
#define CHXA_FIELD_NUMBER(name)    uint64_t name
#define CHXA_FIELD_TIME(name)      int64_t name
#define CHXA_FIELD_DISK(name)      uint32_t name
#define CHXA_FIELD_FLAG(name)      bool name
#define CHXA_FIELD_CAUSES(name)    enum causes name
#define CHXA_FIELD_STATE(name)     enum chxa_state name
#define CHXA_FIELD_HEURISTIC(name) enum chxa_heuristic name

/* One staged part directory. */
struct chxa_part {
#define PART(kind, name, stored, shown) CHXA_FIELD_##kind(name);
#include "record/record.def"
};

/* The table a write goes to, as it was when the rows were staged. */
struct chxa_target {
#define TARGET(kind, name, stored, shown) CHXA_FIELD_##kind(name);
#include "record/record.def"
    char **roots; /* per disk: absolute, no trailing slash; staged parts are in <root>/chxa */
    size_t n_roots;
};

/* One INSERT in a transaction. It is recorded completely or not at all. */
struct chxa_write {
#define WRITE(kind, name, stored, shown) CHXA_FIELD_##kind(name);
#include "record/record.def"
    struct chxa_target target;
    struct chxa_part *parts;
    size_t n_parts;
    struct chxa_shares sent; /* `shares`, parsed: see chxa_write_set_shares */
    uint64_t parts_dropped;  /* in a summary (record_summary.h): how many parts it had */
};

#define CHXA_LISTED_TABLES_MAX  100u         /* in the field `tables` */
#define CHXA_LISTED_REPEATS_MAX 100          /* in the field `repeats` */
#define CHXA_DISCARDED_MAX      10000u       /* ranges */
#define CHXA_WRITES_TEXT_MAX    (512u << 20) /* split over entries by the stores */

/* An inclusive range of part numbers. */
struct chxa_range {
    uint64_t first, last;
};

struct chxa_record {
#define RECORD(kind, name, stored, shown) CHXA_FIELD_##kind(name);
#include "record/record.def"
    int64_t version;              /* the store's; not part of the encoded text */
    int64_t replaces;             /* for store_create only; not encoded either */
    int64_t serial;               /* for store_cas only; not encoded either */
    unsigned format;              /* of the text that it was decoded from */
    bool old_writes;              /* its writes were read by record_upgrade.h */
    bool later_writes;            /* … and a later revision has added others */
    struct chxa_range *discarded; /* numbers of the discarded parts, ascending */
    size_t n_discarded;
    struct chxa_write *writes; /* ordered by seq; not encoded with the record */
    size_t n_writes;
};

void chxa_part_clear(struct chxa_part *part);
void chxa_target_clear(struct chxa_target *target);
/* True if both name the same table. */
bool target_equal(const struct chxa_target *a, const struct chxa_target *b);
void chxa_write_clear(struct chxa_write *write);
void chxa_writes_free(struct chxa_write *writes, size_t n_writes);
void chxa_record_clear(struct chxa_record *record);

/* True if the commit removes rows. For an Initialized record, see removal_in (record_delete.h). */
static inline bool chxa_record_removes(const struct chxa_record *record)
{
    return record->overwrites || record->deletes;
}

/* As a write's `repeats`: the earlier INSERT has left no claim, so the write was recorded without rows. */
#define CHXA_REPEATS_DIRECT "direct"

#define CHXA_CLAIM_PREFIX "part:"
/* True for a claim (op/txn/txn_claims.h). It has no user, but names a user's transaction. */
bool chxa_record_is_claim(const struct chxa_record *record);

/* A reason, for people and for programs. The text is borrowed, and may be NULL. */
struct chxa_reason {
    const char *text;
    enum causes causes;
};
#define NO_REASON ((struct chxa_reason){NULL, 0})

static inline struct chxa_reason chxa_record_reason(const struct chxa_record *record)
{
    return (struct chxa_reason){record->reason, record->causes & ~CAUSES_GIVEN};
}

/* True if the record has one of these causes. */
static inline bool chxa_record_has_cause(const struct chxa_record *record, enum causes causes)
{
    return (record->causes & causes) != 0;
}

/* Each replaces one of the two reasons, with its causes. Only a restore gives a reason that has any. */
void chxa_record_set_reason(struct chxa_record *record, struct chxa_reason reason);
void chxa_record_give_reason(struct chxa_record *record, const char *text, enum causes causes);

/* Replaces `shares` and `sent`. text NULL: it has none. Returns false, and changes nothing, if the
 * text does not parse. */
bool chxa_write_set_shares(struct chxa_write *write, const char *text);

/* A deep copy, without the writes. */
void chxa_record_copy(const struct chxa_record *from, struct chxa_record *ret);

/* Also right for a write of a summary, which has no `parts`. */
static inline uint64_t chxa_write_part_count(const struct chxa_write *write)
{
    return write->n_parts + write->parts_dropped;
}

/* True if the part with this number was discarded. */
bool chxa_record_discards(const struct chxa_record *record, uint64_t number);
/* Sets the discarded parts. A record with more than CHXA_DISCARDED_MAX ranges cannot be stored.
 * whole: the same transaction's record with its writes; may be `record` itself. */
void chxa_record_set_discarded(struct chxa_record *record, const struct chxa_record *whole,
                               const uint64_t *numbers, size_t n_numbers);

/* True if a prepare has emptied the entry, as opposed to its own write. */
bool chxa_write_was_emptied(const struct chxa_write *write);
/* True if that is so for one of its writes, which the record must have. */
bool chxa_record_has_repeats(const struct chxa_record *record);
/* Returns their number, once the transaction is prepared or decided. */
uint64_t chxa_record_count_repeats(const struct chxa_record *record);

/* Fills total_…, tables and repeats. whole: as above. */
void chxa_record_sum(struct chxa_record *record, const struct chxa_record *whole);
/* inserts and rows exclude the output of materialized views; bytes and parts include it. */
struct chxa_totals {
    size_t inserts, parts, discarded_parts;
    uint64_t rows, bytes, discarded_rows;
};
struct chxa_totals chxa_record_totals(const struct chxa_record *record);

/*
 * Convert between records and JSON text. Both directions validate, so neither our own bug nor an
 * outside edit of the store spreads. They return 0 or INVALID_RECORD, never a half-read object. The
 * caller frees *ret_text (NUL-terminated), and clears decoded objects. Unknown fields are ignored,
 * and a newer "format" number is refused.
 */
int chxa_record_encode(const struct chxa_record *record, char **ret_text);
int chxa_record_decode(const char *text, size_t text_bytes, struct chxa_record *ret_record);
/* The format that a text claims, even if it cannot be decoded; 0: none. */
unsigned chxa_record_format_of(const char *text, size_t text_bytes);
/* Encode and decode all writes of a transaction or an INSERT, as one line. */
int chxa_writes_encode(const struct chxa_write *writes, size_t n_writes, char **ret_text);
int chxa_writes_decode(const char *text, size_t text_bytes, struct chxa_write **ret_writes,
                       size_t *ret_n_writes);

/* JSON for the REST API (Transaction and Write in openapi.yaml); NULL for a malformed record. */
enum chxa_shown {
    CHXA_SHOWN_LISTED, /* writes are not loaded, so totals are omitted while Initialized */
    CHXA_SHOWN_TOTALS,
    CHXA_SHOWN_WHOLE /* with its writes and their parts */
};
json_t *chxa_record_to_json(const struct chxa_record *record, enum chxa_shown shown);
/* Shows only the number of parts. */
json_t *chxa_write_to_json(const struct chxa_write *write);

#endif

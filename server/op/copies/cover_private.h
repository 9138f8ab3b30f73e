/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of a cover. Private to cover.c (the steps of a pass), cover_files.c (their work on the
 * disk) and cover_verdict.c.
 */
#ifndef CHXA_OP_COPIES_COVER_PRIVATE_H
#define CHXA_OP_COPIES_COVER_PRIVATE_H

#include "op/copies/cover.h"
#include "op/copies/replica_proof.h"
#include "op/copies/replica_view.h"

enum standing {
    STANDING_OPEN,
    STANDING_PUBLISHED, /* ZooKeeper or the holder's record has shown that */
    STANDING_AWAITED,   /* … before its table's round began */
    STANDING_FETCHED,   /* … and that round is over */
    STANDING_UNKNOWN,   /* in this pass: nothing shows whether the replica has it */
    STANDING_ABSENT,    /* in this pass: it was never published */
    STANDING_EMPTIED,   /* ClickHouse has lost it, or an operator says that it is not there */
    STANDING_FOUND,     /* the replica has it, but the journal does not say so yet */
    STANDING_COVERED,
    STANDING_SPOILED, /* its offer was taken, perhaps after the table stopped fitting */
    STANDING_MISSING, /* its files are gone or damaged */
};

struct cover_part {
    struct chxa_part part;
    char hash[PART_HASH_BYTES + 1];
    enum standing standing;
    enum standing before;     /* what UNKNOWN and ABSENT become again in the next pass */
    char *name;               /* in the table, as ZooKeeper has shown it; or NULL */
    char *folder;             /* in this pass: the active part with its hash; or NULL */
    enum replica_proof proof; /* in this pass */
    bool replaced;            /* by an empty part. It is EMPTIED once its fetch has ended */
    bool dropped;             /* an earlier pass has seen that it was dropped on purpose */
    bool offered;             /* by this process */
    bool damaged;             /* so it is not offered */
    bool anew;                /* the journal has it as emptied */
};

struct cover_table {
    struct chxa_target target;
    struct cover_part *parts;
    size_t n_parts;
    bool is_ordered; /* tables/table_order.h */
    bool may_have_offers;
    uint64_t verify_ms; /* monotonic: when offered parts are read again */
    /* The lists had none of its open parts at these counts. */
    struct replica_counts counts;
    uint64_t counted_ms; /* monotonic; 0: not by this process */
    /* Counts that take their place once they are known to be as good. */
    struct replica_counts next_counts;
    uint64_t next_counted_ms;
    /* A round waits for the queue to get the log up to log_last, and then to lose the fetches up to
     * last_fetch. */
    uint64_t log_last, last_fetch;
    struct replica_view view; /* the last one; the names and the round belong to it */
    bool is_current;          /* ClickHouse's reads show all that the holder has published */
    uint64_t gone_ms;         /* monotonic: since when no table has its name or its UUID; or 0 */
    /* As this pass has found it */
    struct replica *replica; /* or NULL */
    char **paths;            /* by root; or NULL */
    bool gone, fits;
    bool dropped;  /* the replica that the holder notes is gone */
    bool served;   /* the source can serve a fetch */
    bool viewed;   /* "source" has run */
    bool restored; /* it was created anew in ZooKeeper since the prepare */
    bool mutated;  /* rows may have been deleted or updated since the prepare */
    bool moves;    /* replica_proof_awaits_moves */
    bool losses;   /* ClickHouse has emptied some part since the prepare */
};

struct cover {
    struct coord *coord;
    char *xid;
    bool at_owner; /* the source is the copy */
    bool is_read;
    uint64_t prepared_s;   /* wall clock */
    uint64_t published_ms; /* monotonic: the first pass that found the holder Committed; or 0 */
    struct cover_table *tables;
    size_t n_tables;
    uint64_t journaled_ms; /* monotonic: when the journal last got counts */
    /* The last pass */
    int64_t version;              /* of the holder's record */
    uint64_t since_ms, passed_ms; /* monotonic: the first pass after the decision, and the last */
    enum cover_verdict verdict;
    char *reason;
};

static inline bool cover_lacks(const struct cover_part *part)
{
    return part->standing <= STANDING_UNKNOWN;
}

size_t cover_count(const struct cover_table *table, enum standing standing);

/* ---- cover_files.c; worker thread ---- */

/* Reads the journal, and the hashes of the parts. */
int cover_read_files(struct cover *cover, struct error *error);
/* With `offers`, offers the parts that the replica lacks, as of that metadata version. Withdraws all
 * other offers, and those of damaged parts. */
int cover_offer_files(const struct cover *cover, struct cover_table *table, bool offers,
                      int64_t version, struct error *error);
/* Syncs the parts that were found, and journals them and the emptied ones. With `counts`, it also
 * journals those. */
int cover_note_files(struct cover *cover, bool counts, struct error *error);

/* ---- cover_verdict.c ---- */

/* Moves all parts of one standing to another. */
void cover_set_standing(struct cover_table *table, enum standing from, enum standing to);
/* Gives the parts that the replica lacks the standings that their proofs allow. */
void cover_take_proofs(struct cover_table *table);

/* Sets the verdict and its reason, at the end of a pass. copy: the holder's. Pure. */
void cover_judge(struct cover *cover, const struct chxa_record *holder, const json_t *copy);

#endif

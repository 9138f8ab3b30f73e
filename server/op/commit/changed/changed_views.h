/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a transaction's INSERTs would now feed a materialized view that is new or altered,
 * and whether a conversion (op/repair/convert.c) can *replay* them: send their staged rows through that view.
 *
 * A *source* is a table that a write has named, with its views. They may have changed if their stamp differs
 * from the write's, and if the file of one of them is newer than the first write. So a view that was only
 * dropped changes nothing: its table gets the staged rows, as if they had come before the DROP. And
 * ClickHouse is asked only if some view has such a file (views/view_files.h).
 *
 * A view that has not changed keeps its staged rows, because a replay could give it others: parts are sorted,
 * and what it looks up may have changed. So a replay fills only the tables of changed views, and those
 * behind them. A changed view's *feeder* is the table whose staged rows it gets: the one that it reads, if
 * that keeps rows as they were sent, and else the source. No replay replaces staged rows that depend on that order,
 * by their table's engine or by a view's query.
 *
 * A copy has no stamps, and lacks a source that keeps no rows. For it, the new file is enough.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_COMMIT_CHANGED_CHANGED_VIEWS_H
#define CHXA_OP_COMMIT_CHANGED_CHANGED_VIEWS_H

#include "op/txn/txn.h"

/* Starts zeroed. */
struct changed_views {
    struct error error; /* SCHEMA_CHANGED, with the way out; code 0: no view has changed */
    /* Those whose views have: {database: {table: {stamp, feeders, fills}}}. With names as "database.name",
     * `feeders` is {view or table: its feeder, or "" if it keeps its rows}, and `fills` {feeder: {table: true}}. */
    json_t *sources;
    bool can_replay;
};

void changed_views_clear(struct changed_views *views);

/* Replaces *views. Call it in a step; the record must not change until done. If ClickHouse cannot be
 * asked, done gets that code, and views->error says why. */
typedef void changed_views_cb(struct op *op, int code);
void changed_views_find(struct op *op, struct changed_views *views, changed_views_cb *done);

/* What a replay does with the parts of an entry. */
enum replay_role {
    REPLAY_COPIES,   /* they are copied without views */
    REPLAY_FEEDS,    /* they are a feeder's: they are copied, and go through the changed views */
    REPLAY_REPLACES, /* a changed view makes them anew, so they are left out */
};
enum replay_role replay_role_of(const struct changed_views *views, const struct chxa_record *record,
                                const struct chxa_write *entry);
/* Returns the first entry of this entry's INSERT. */
const struct chxa_write *replay_insert_of(const struct chxa_record *record,
                                          const struct chxa_write *entry);
/* Returns the tables that a replay fills from the entry's rows, as coord_share.replayed; or NULL. */
const json_t *replay_tables_of(const struct changed_views *views, const struct chxa_record *record,
                               const struct chxa_write *entry);
/* True if a replay leaves out all of the table's parts, so that the table need not fit them. */
bool replay_replaces_table(const struct changed_views *views, const struct chxa_record *record,
                           const struct chxa_target *table);

#endif

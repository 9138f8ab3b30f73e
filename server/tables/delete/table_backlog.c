/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_backlog.h. A replica copies the entries of the table's log into its own queue, and runs them
 * from there.
 */
#include "tables/delete/table_backlog.h"

#include "ch/ch_ask.h"
#include "sql/sql.h"
#include "tables/replica.h"

#include <stdlib.h>
#include <string.h>

enum { IS_MUTATING, IS_CUT_OFF, LOG_LAST, LOG_NEXT, N_QUEUED, QUEUE_FIRST, QUEUE_LAST };
#define SHAPE CH_ROW("nnnnnnn")

/* Appends a FROM for the children of the table's znode. Returns false if system.zookeeper lacks it. */
static bool put_from_znode(const struct ch_table *table, struct buf *sql)
{
    if (table->zookeeper_path == nullptr || table->is_hidden)
        return false;
    bool is_auxiliary = table->zookeeper_name && strcmp(table->zookeeper_name, "default") != 0;
    replica_put_from(is_auxiliary ? table->zookeeper_name : nullptr, table->zookeeper_path, sql);
    return true;
}

/* Each change begins as a new child of one of these two. */
bool table_backlog_put_log(const struct ch_table *table, struct buf *sql)
{
    bool has_log = table->replicated && put_from_znode(table, sql);
    if (has_log)
        buf_puts(sql, " AND name IN ('log', 'mutations')");
    return has_log;
}

/* Appends a test for a mutation that ZooKeeper has, and the replica has not loaded. A list of them would
 * fetch all their texts. But their folder's counters tell how many there are, and how many there have been. */
static void put_lacks_mutation(const struct ch_table *table, struct buf *sql)
{
    struct buf from = {};
    if (put_from_znode(table, &from))
        sql_put(sql,
                "((SELECT (max(numChildren), max(intDiv(cversion + numChildren, 2)))%b"
                " AND name = 'mutations') AS z).1 != m.2 AND z.2 > m.3",
                &from);
    else
        buf_puts(sql, "0");
}

/* The first query is cheaper, and only tells whether the replica lacks anything. In the later ones, ClickHouse
 * runs the subqueries first, so an entry cannot slip from the log into the queue unseen. */
void table_backlog_ask(struct ch_client *client, const struct ch_caps *caps,
                       const struct ch_table *table, const struct table_backlog *backlog,
                       ch_answer_cb *done, void *arg)
{
    static const char mutations[] = "WITH (SELECT (countIf(NOT is_done), uniqExact(mutation_id),"
                                    " max(toInt64OrZero(mutation_id) + 1)) FROM system.mutations";
    char *where = sql_text("WHERE database = %q AND table = %q", table->database, table->table);
    struct buf sql = {};
    struct buf lacks = {};
    put_lacks_mutation(table, &lacks);
    if (!table->replicated)
        sql_put(&sql, "SELECT countIf(NOT is_done), 0, 0, 0, 0, 0, 0 FROM system.mutations %s",
                where);
    else if (!backlog->lags)
        sql_put(&sql,
                "%s %s) AS m SELECT m.1, count() = 0 OR max(is_readonly"
                " OR queue_size > merges_in_queue + part_mutations_in_queue"
                " OR log_max_index >= greatest(log_pointer, 1)) OR (%s), 0, 0, 0, 0, 0"
                " FROM system.replicas %s",
                mutations, where, backlog->is_rough ? "0" : buf_str(&lacks), where);
    else
        sql_put(&sql,
                "%s %s) AS m, (SELECT (min(is_readonly), max(log_max_index), max(log_pointer))"
                " FROM system.replicas %s) AS r,"
                " toUInt64OrZero(extract(node_name, '[0-9]+')) AS entry"
                " SELECT m.1, r.1 OR (%s), r.2, r.3, count(), min(entry), max(entry)"
                " FROM system.replication_queue %s"
                " AND " TABLE_QUEUE_CHANGES_ROWS,
                mutations, where, where, buf_str(&lacks), where);
    ch_caps_put_cheaper(caps, &sql);
    ch_select_tables(client, SHAPE, done, arg, "%b", &sql);
    buf_clear(&lacks);
    free(where);
}

void table_backlog_take(struct table_backlog *backlog, const json_t *rows)
{
    backlog->is_mutating = ch_number(rows, 0, IS_MUTATING) > 0;
    backlog->lags = true;
    if (ch_number(rows, 0, IS_CUT_OFF))
        return;
    if (backlog->where == BACKLOG_UNASKED) {
        backlog->where = BACKLOG_IN_LOG;
        backlog->last = ch_number(rows, 0, LOG_LAST);
    }
    /* An empty log has the last entry 0, too. */
    if (backlog->where == BACKLOG_IN_LOG &&
        (backlog->last == 0 || ch_number(rows, 0, LOG_NEXT) > backlog->last)) {
        backlog->where = BACKLOG_IN_QUEUE;
        backlog->last = ch_number(rows, 0, QUEUE_LAST);
    }
    backlog->lags =
        backlog->where == BACKLOG_IN_LOG ||
        (ch_number(rows, 0, N_QUEUED) && ch_number(rows, 0, QUEUE_FIRST) <= backlog->last);
}

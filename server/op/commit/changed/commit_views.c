/* SPDX-License-Identifier: Apache-2.0
 *
 * A part of the commit step "check": materialized views that were dropped since the prepare.
 *
 * A table is *retired* if only views have staged rows for it, and it was dropped together with them.
 * Its rows then go with it, as they would have after a direct INSERT. The outcome has no heuristic, and
 * the parts move to lost/, for an UNDROP. Nothing is stored before that, so recovery looks again.
 *
 * ClickHouse's lists prove no DROP: they also lack a table that is detached, hidden or still loading.
 * Its files do. A table keeps its folder store/<uuid> under every name. A DROP moves its definition to
 * metadata_dropped/, and removes that only after the folder.
 *
 * A DROP removes only one replica, and the others would have kept the rows. So a replicated table is
 * retired only if ZooKeeper lists no other replica.
 */
#include "op/commit/commit_private.h"

#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/commit.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "staging/part_dirs.h"
#include "tables/replica.h"
#include "tables/schema/table_schema.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Adds the text to the outcome's reason and to the log, once. Takes the text. */
static void tell(struct commit *commit, const char *message, char *text)
{
    char *before = commit->remark;
    if (before == NULL || strstr(before, text) == NULL) {
        log_warn(message, "xid=%s reason=\"%s\"", commit->op.xid, text);
        commit->remark = mem_printf("%s%s%s", before ? before : "", before ? "; " : "", text);
        free(before);
    }
    free(text);
}

/* True if a view of this server has made the entry. That of a share's first entry is on another one. */
static bool is_of_view(const struct chxa_record *record, const struct chxa_write *entry)
{
    return entry->view && entry > record->writes &&
           strcmp(entry[-1].write_id, entry->write_id) == 0;
}

/* ---- dropped views ---- */

/* A conversion's writes know nothing of the views that have made their rows. */
static const struct txn *before_conversions(const struct txn *txn)
{
    const struct txn *origin = NULL;
    while ((origin = commit_origin_of(txn->coord, txn_xid(txn))))
        txn = origin;
    return txn;
}

/* Returns the views that have staged rows for the table, each with a comma behind it; malloc'd. NULL if
 * anybody else has. */
static char *views_into(const struct txn *txn, const struct chxa_target *target)
{
    txn = before_conversions(txn);
    struct buf views = {0};
    const char *last = "";
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_write *entry = &txn->record.writes[i];
        if (!target_equal(&entry->target, target))
            continue;
        if (!is_of_view(&txn->record, entry)) {
            buf_clear(&views);
            return NULL;
        }
        if (strcmp(last, entry->view) != 0)
            buf_printf(&views, "%s, ", entry->view);
        last = entry->view;
    }
    return buf_take(&views);
}

/* Takes the path. */
static bool is_gone(char *path)
{
    bool lacks = access(path, F_OK) != 0 && errno == ENOENT;
    free(path);
    return lacks;
}

static bool are_dropped(const char *server_path, const char *views)
{
    bool are = strstr(views, " more, ") == NULL; /* a list that was shortened proves nothing */
    for (const char *end = NULL; are && (end = strstr(views, ", ")); views = end + strlen(", ")) {
        char *name = mem_strndup(views, (size_t)(end - views));
        for (char *dot = strchr(name, '.'); are && dot; dot = strchr(dot + 1, '.')) {
            *dot = '\0'; /* any of them may end the database's name */
            are = is_gone(table_definition_path(server_path, name, dot + 1));
            *dot = '.';
        }
        free(name);
    }
    return are;
}

static int has_uuid(void *uuid, int dir, const struct dirent64 *entry)
{
    (void)dir;
    return strstr(entry->d_name, uuid) != NULL;
}

static bool is_dropped(const char *server_path, const struct chxa_target *target, char *uuid)
{
    char *path = mem_printf("%s/metadata_dropped", server_path);
    int dir = dirs_open(path);
    free(path);
    if (dir < 0) /* this is not where ClickHouse keeps its definitions */
        return false;
    if (dirs_each(dir, has_uuid, uuid) == 1)
        return true;
    for (size_t i = 0; i < target->n_roots; i++)
        if (is_gone(mem_printf("%s/store", target->roots[i])) ||
            !is_gone(mem_printf("%s/store/%.3s/%s", target->roots[i], uuid, uuid)))
            return false;
    return true;
}

struct retirement {
    uv_work_t work;
    char *server_path, *views;
    const struct chxa_target *target;
    bool is_proven;
    struct op *op;
    struct error *missing;
    commit_retired_cb *done;
};

static void prove(uv_work_t *work)
{
    struct retirement *retirement = (struct retirement *)work;
    const struct chxa_target *target = retirement->target;
    const char *path = retirement->server_path;
    char *uuid = table_schema_uuid(target->schema ? target->schema : "");
    /* A new view under the old name has an inner table of its own. */
    retirement->is_proven =
        retirement->views && *uuid && is_dropped(path, target, uuid) &&
        (chxa_has_prefix(target->table, ".inner_id.") || are_dropped(path, retirement->views));
    free(uuid);
}

/* Ends the question. `doubt` says why a table that was dropped here is not retired, or is NULL. */
static void answer_with(struct retirement *retirement, const char *doubt)
{
    if (doubt)
        error_set(retirement->missing, retirement->missing->code,
                  "%s.%s was dropped with its view, but %s. To give it the rows, create it again, "
                  "and convert. If it is gone for good, discard them",
                  retirement->target->database, retirement->target->table, doubt);
    retirement->done(retirement->op, retirement->is_proven && doubt == NULL);
    free(retirement->server_path);
    free(retirement->views);
    free(retirement);
}

static void replicas_listed(void *arg, const struct ch_answer *answer)
{
    char *doubt = NULL;
    if (answer->code)
        doubt = mem_printf("chxad cannot look for its other replicas: %s",
                           error_message(answer->error));
    else if (ch_row_count(answer->rows))
        doubt = mem_printf("ZooKeeper still lists its replica %s, as it also does for some minutes "
                           "after a DROP without SYNC",
                           ch_text(answer->rows, 0, 0));
    answer_with(arg, doubt);
    free(doubt);
}

/* Returns the table_schema_replica_id of the table's first write. */
static char *replica_at_write(const struct txn *txn, const struct chxa_target *target)
{
    const struct chxa_record *record = &before_conversions(txn)->record;
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].target.schema && target_equal(&record->writes[i].target, target))
            return table_schema_replica_id(record->writes[i].target.schema);
    return mem_strdup("");
}

static void proven(uv_work_t *work, int status)
{
    struct retirement *retirement = (struct retirement *)work;
    const struct op *op = retirement->op;
    retirement->is_proven &= status == 0;
    char *zookeeper = retirement->is_proven ? replica_at_write(op->txn, retirement->target) : NULL;
    char *path = zookeeper ? strchr(zookeeper, ':') : NULL;
    char *name = path ? strrchr(path, '/') : NULL;
    if (name) {
        struct buf sql = {0};
        *path++ = *name++ = '\0';
        buf_puts(&sql, "SELECT name");
        replica_put_from(strcmp(zookeeper, "default") ? zookeeper : NULL, path, &sql);
        sql_put(&sql, " AND name != %q ORDER BY name", name);
        ch_select(op->coord->client, CH_ROWS("t"), replicas_listed, retirement, "%b", &sql);
    } else {
        answer_with(retirement, zookeeper ? "it may have other replicas" : NULL);
    }
    free(zookeeper);
}

void commit_ask_retired(struct op *op, const struct chxa_target *target, struct error *missing,
                        commit_retired_cb *done)
{
    struct retirement *retirement = mem_alloc(sizeof *retirement);
    *retirement = (struct retirement){.server_path = mem_strdup(op->coord->caps.roots[0]),
                                      .views = views_into(op->txn, target),
                                      .target = target,
                                      .op = op,
                                      .missing = missing,
                                      .done = done};
    uv_queue_work(op->coord->loop, &retirement->work, prove, proven);
}

void commit_retire_table(struct commit *commit)
{
    struct commit_table *table = commit_table(commit);
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].fate != FATE_SURE && table->parts[i].fate != FATE_GIVEN_UP) {
            commit_lose(commit, &table->parts[i]);
            commit->n_retired++;
        }
    table->done = table->given_up = true;
    commit->outcome_causes |= CAUSE_VIEW_DROPPED;
    char *views = views_into(commit->op.txn, table->target);
    tell(
        commit, "a view was dropped before the commit",
        mem_printf("%s.%s was dropped with the materialized view %sso lost/ keeps the rows for it. "
                   "A new view of that name does not get them",
                   table->target->database, table->target->table, views ? views : ""));
    free(views);
}

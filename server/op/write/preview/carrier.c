/* SPDX-License-Identifier: Apache-2.0
 *
 * See carrier.h.
 */
#include "op/write/preview/carrier.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/copies/copies.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "staging/part_files.h"
#include "staging/part_verify.h"

#include <stdlib.h>
#include <string.h>

#define ALTER_BYTES_MAX 100000U /* well below max_query_size */

struct carrier {
    struct op op;
    struct carrier_plan plan;
    char *create;
    char **paths; /* its folder on each of the target's roots */
    size_t n_paths;
    size_t n_attached;
    bool verifies; /* the parts, before it links them */
    carrier_cb *done;
    void *arg;
};

static op_step_run carrier_create, carrier_path, carrier_fill, carrier_attach;

static const struct op_step carrier_steps[] = {
    /* create the table */
    {"create", carrier_create, STEP_SENDS, FOR_ALL},
    /* look up its folders */
    {"path", carrier_path, STEP_READS, FOR_ALL},
    /* link the parts into its detached/ */
    {"fill", carrier_fill, STEP_SENDS, FOR_ALL},
    /* ALTER TABLE … ATTACH PART … */
    {"attach", carrier_attach, STEP_SENDS, FOR_ALL},
};

OP_KIND(carrier);

void carrier_make(const struct op *user, const struct carrier_plan *plan, carrier_cb *done,
                  void *arg)
{
    struct carrier *carrier = mem_alloc(sizeof *carrier);
    carrier->plan = *plan;
    carrier->plan.create = carrier->create = mem_strdup(plan->create);
    const struct txn *txn = txn_find(user->coord, user->xid);
    carrier->verifies = txn && copies_verify(&txn->record);
    carrier->done = done;
    carrier->arg = arg;
    carrier->op.xid = mem_strdup(user->xid);
    op_start(&carrier->op, &carrier_kind, user->coord, NULL, NULL);
}

static void ran(void *arg, const struct ch_answer *answer)
{
    struct carrier *carrier = arg;
    if (answer->code)
        op_next_or_end(&carrier->op, answer->code, answer->error);
    else if (carrier->n_attached == carrier->plan.n_parts)
        op_end(&carrier->op, 0);
    else
        op_goto(&carrier->op, carrier->paths ? carrier_attach : carrier_path);
}

/* Sends the carrier's CREATE or ATTACH. Both get the settings of a CREATE, because ClickHouse
 * parses the parts' types in an ATTACH. */
static void run(struct carrier *carrier, const char *sql)
{
    const struct coord *coord = carrier->op.coord;
    ch_run(coord->client, &coord->caps.create_params, ran, carrier, "%s", sql);
    op_sent(&carrier->op);
}

static void carrier_create(struct op *op)
{
    struct carrier *carrier = (struct carrier *)op;
    run(carrier, carrier->create);
}

static void path_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct carrier *carrier = arg;
    const struct carrier_plan *plan = &carrier->plan;
    if (code == 0) {
        carrier->paths = table_paths_by_root(table, plan->target);
        carrier->n_paths = plan->target->n_roots;
    }
    for (size_t i = 0; plan->ret_paths && i < carrier->n_paths; i++)
        plan->ret_paths[i] = mem_strdup(carrier->paths[i]);
    for (size_t i = 0; code == 0 && i < plan->n_parts; i++)
        if (carrier->paths[plan->parts[i].disk] == NULL)
            code = error_set(error, CHXA_E_BLOCKED,
                             "ClickHouse created the temporary table on another disk than %s",
                             plan->target->roots[plan->parts[i].disk]);
    op_next_or_end(&carrier->op, code, error);
}

static void carrier_path(struct op *op)
{
    struct carrier *carrier = (struct carrier *)op;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_ANEW, op->coord->config->database,
                     carrier->plan.name, NULL, path_loaded, carrier);
}

static int link_from_table(const struct carrier *carrier, const char *name, struct error *error)
{
    char *const *from = carrier->plan.table_paths;
    bool is_found = false;
    for (size_t i = 0; !is_found && i < carrier->n_paths; i++)
        if (from[i] && carrier->paths[i] &&
            table_part_link_out(from[i], name, carrier->paths[i], &is_found, error))
            return error->code;
    return is_found ? 0 : error_set(error, CHXA_E_BLOCKED, "the part %s is gone", name);
}

static void fill_work(struct op *op)
{
    const struct carrier *carrier = (const struct carrier *)op;
    const struct carrier_plan *plan = &carrier->plan;
    for (size_t i = 0; op->work_code == 0 && i < plan->n_parts; i++) {
        const struct chxa_part *part = &plan->parts[i];
        const char *root = plan->target->roots[part->disk];
        if (plan->table_paths) {
            op->work_code = link_from_table(carrier, part->name, &op->work_error);
            continue;
        }
        if (carrier->verifies)
            op->work_code = staged_verify(root, op->xid, part, VERIFY_CONTENT, &op->work_error);
        if (op->work_code == 0)
            op->work_code =
                staged_link_out(root, op->xid, part, carrier->paths[part->disk], &op->work_error);
    }
}

static void carrier_fill(struct op *op)
{
    op_blocking(op, fill_work, op_worked);
    op_sent(op);
}

static void carrier_attach(struct op *op)
{
    struct carrier *carrier = (struct carrier *)op;
    const struct carrier_plan *plan = &carrier->plan;
    const struct config *config = op->coord->config;
    struct buf sql = {0};
    sql_put(&sql, "ALTER TABLE %t", config->database, plan->name);
    for (size_t n = 0; n < config->attach_parts_max && carrier->n_attached < plan->n_parts &&
                       sql.len < ALTER_BYTES_MAX;
         n++)
        sql_put(&sql, n ? ", ATTACH PART %q" : " ATTACH PART %q",
                plan->parts[carrier->n_attached++].name);
    run(carrier, buf_str(&sql));
    buf_clear(&sql);
}

static void carrier_finished(struct op *op, int code)
{
    struct carrier *carrier = (struct carrier *)op;
    carrier->done(carrier->arg, code, &op->error);
}

static void carrier_release(struct op *op)
{
    struct carrier *carrier = (struct carrier *)op;
    mem_free_texts(carrier->paths, carrier->n_paths);
    free(carrier->create);
    free(carrier);
}

char *carrier_disk(const struct ch_table *table, const struct chxa_target *target,
                   const struct chxa_part *part)
{
    for (size_t i = 0; table->hot_disk && i < table->n_disks; i++)
        if (strcmp(table->disks[i].root, target->roots[part->disk]) == 0)
            return table->disks[i].name;
    return table->hot_disk;
}

json_t *carrier_rows(const struct chxa_part *parts, size_t n_parts)
{
    json_t *rows = mem_made(json_object());
    for (size_t i = 0; i < n_parts; i++) {
        json_int_t sum = member_number(rows, parts[i].partition_id) + (json_int_t)parts[i].rows;
        json_object_set_new(rows, parts[i].partition_id, json_integer(sum));
    }
    return rows;
}

void carrier_count(struct coord *coord, const char *name, ch_answer_cb *done, void *arg)
{
    ch_select_tables(coord->client, CH_ROWS("tn"), done, arg,
                     "SELECT partition_id, sum(rows) FROM system.parts"
                     " WHERE active AND database = %q AND table = %q GROUP BY partition_id",
                     coord->config->database, name);
}

bool carrier_has_rows(const struct ch_answer *answer, const json_t *rows)
{
    json_t *counted = ch_numbers_by_name(answer->rows);
    bool is_whole = json_equal(counted, rows);
    json_decref(counted);
    return is_whole;
}

void carrier_drop(struct coord *coord, const char *name, ch_answer_cb *done, void *arg)
{
    ch_run(coord->client, &coord->caps.drop_params, done, arg, "DROP TABLE IF EXISTS %t",
           coord->config->database, name);
}

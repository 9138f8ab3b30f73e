/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_marks.h.
 */
#include "tables/delete/table_marks.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define BELOW_ALL (-1) /* a replica's first block is 0 */

enum mark { MARK_BLOCK, MARK_ROWS };

struct question {
    json_t *about;
    table_marks_cb *done;
    void *arg;
};

static struct question *question_new(json_t *about, table_marks_cb *done, void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){json_incref(about), done, arg};
    return question;
}

/* Takes the result. */
static void question_end(struct question *question, const struct ch_answer *answer, json_t *result)
{
    question->done(question->arg, answer->code, answer->error, answer->code ? NULL : result);
    json_decref(result);
    json_decref(question->about);
    free(question);
}

/* ---- taking marks ---- */

static json_t *marks_of(const json_t *rows, const char *database, const char *table)
{
    enum { IS_PART, DATABASE, TABLE, TEXT, BLOCK, ROWS };
    json_t *partitions = mem_made(json_object());
    const char *path = "";
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        if (strcmp(ch_text(rows, i, TABLE), table) != 0 ||
            strcmp(ch_text(rows, i, DATABASE), database) != 0)
            continue;
        if (ch_number(rows, i, IS_PART))
            json_object_set_new(partitions, ch_text(rows, i, TEXT),
                                json_pack("[I, I]", (json_int_t)ch_number(rows, i, BLOCK),
                                          (json_int_t)ch_number(rows, i, ROWS)));
        else
            path = ch_text(rows, i, TEXT);
    }
    return json_pack("{s:s, s:o}", "path", path, "partitions", partitions);
}

static void marks_listed(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    json_t *result = mem_made(json_object());
    const char *key = NULL;
    const json_t *name = NULL;
    json_object_foreach (question->about, key, name)
        json_object_set_new(result, key,
                            marks_of(answer->rows, member_at(name, 0), member_at(name, 1)));
    question_end(question, answer, result);
}

void table_marks_load(struct ch_client *client, json_t *tables, table_marks_cb *done, void *arg)
{
    struct buf databases = {0};
    struct buf names = {0};
    struct buf which = {0};
    const char *key = NULL;
    const json_t *name = NULL;
    json_object_foreach (tables, key, name) {
        sql_put(&databases, "%s%q", databases.len ? ", " : "", member_at(name, 0));
        sql_put(&names, "%s%q", names.len ? ", " : "", member_at(name, 1));
    }
    sql_put(&which, "database IN (%b) AND table IN (%b)", &databases, &names);
    ch_select_tables(client, CH_ROWS("ntttin"), marks_listed, question_new(tables, done, arg),
                     "SELECT 1, database, table, partition_id, max(max_block_number), sum(rows)"
                     " FROM system.parts WHERE active AND %s GROUP BY database, table, partition_id"
                     " UNION ALL SELECT 0, database, table, zookeeper_path, toInt64(0), toUInt64(0)"
                     " FROM system.replicas WHERE %s",
                     buf_str(&which), buf_str(&which));
    buf_clear(&which);
}

/* ---- comparing them ---- */

static json_int_t mark_of(const json_t *partitions, const char *id, enum mark which)
{
    const json_t *number = json_array_get(json_object_get(partitions, id), which);
    return number ? json_integer_value(number) : BELOW_ALL;
}

enum column { BLOCK, ROWS, PARTITION, FIRST_BLOCK, LEVEL, IS_OF_SOURCE };

/* What the parts of one partition show. */
struct growth {
    size_t end;          /* the row of the next partition */
    json_int_t old_rows; /* in the parts up to its mark */
    bool has_new;        /* it has later parts */
    bool has_other,
        has_merged; /* … that are not in the source of a REPLACE: unmerged, and merged */
    json_int_t first_block, last_block; /* of the later parts */
};

static struct growth growth_of(const json_t *rows, size_t first, json_int_t mark)
{
    struct growth growth = {.end = first};
    const char *id = ch_text(rows, first, PARTITION);
    for (size_t i = first; i < ch_row_count(rows) && strcmp(ch_text(rows, i, PARTITION), id) == 0;
         i = ++growth.end) {
        if ((json_int_t)ch_number(rows, i, BLOCK) <= mark) {
            growth.old_rows += (json_int_t)ch_number(rows, i, ROWS);
            continue;
        }
        if (!growth.has_new)
            growth.first_block = (json_int_t)ch_number(rows, i, FIRST_BLOCK);
        growth.last_block = (json_int_t)ch_number(rows, i, BLOCK);
        bool is_other = !ch_number(rows, i, IS_OF_SOURCE);
        *(ch_number(rows, i, LEVEL) ? &growth.has_merged : &growth.has_other) |= is_other;
        growth.has_new = true;
    }
    return growth;
}

/* A REPLACE gives its parts consecutive blocks. A merge may have changed them since, but then the
 * absence of the old rows must show that it has run. */
static bool is_replaced(const struct growth *growth, json_int_t mark, json_int_t n_parts)
{
    bool has_run = mark != BELOW_ALL && growth->old_rows == 0 && growth->first_block > mark;
    return growth->last_block - growth->first_block + 1 == n_parts && !growth->has_other &&
           (has_run || !growth->has_merged);
}

static void parts_listed(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    const json_t *marks = json_object_get(question->about, "partitions");
    const json_t *own = json_object_get(json_object_get(question->about, "own"), "parts");
    json_t *grown = mem_made(json_object());
    for (size_t i = 0; i < ch_row_count(answer->rows);) {
        const char *id = ch_text(answer->rows, i, PARTITION);
        json_int_t block = mark_of(marks, id, MARK_BLOCK), rows = mark_of(marks, id, MARK_ROWS);
        const struct growth growth = growth_of(answer->rows, i, block);
        /* After a REPLACE and a restart, a plain table may give the old blocks to other rows. */
        if (growth.old_rows && (growth.old_rows > rows || (own && growth.old_rows != rows)))
            json_object_set_new(grown, id, json_integer(BELOW_ALL));
        else if (growth.has_new && !is_replaced(&growth, block, member_number(own, id)))
            json_object_set_new(grown, id, json_integer(block));
        i = growth.end;
    }
    question_end(question, answer, grown);
}

void table_marks_compare(struct ch_client *client, const char *database, const char *table,
                         json_t *marks, json_t *own, table_marks_cb *done, void *arg)
{
    json_t *about = mem_made(json_copy(marks));
    json_object_set(about, "own", own);
    struct buf is_of_source = {0};
    if (own)
        sql_put(&is_of_source,
                "hash_of_all_files IN (SELECT hash_of_all_files FROM system.parts"
                " WHERE database = %q AND table = %q)",
                member_text(own, "database"), member_text(own, "table"));
    else
        buf_puts(&is_of_source, "0");
    ch_select_tables(client, CH_ROWS("intinn"), parts_listed, question_new(about, done, arg),
                     "SELECT max_block_number, rows, partition_id, min_block_number, level, %b"
                     " FROM system.parts WHERE active AND rows > 0 AND database = %q AND table = %q"
                     " ORDER BY partition_id, max_block_number",
                     &is_of_source, database, table);
    json_decref(about);
}

void table_marks_put_condition(json_t *grown, struct buf *sql)
{
    struct buf ids = {0};
    struct buf blocks = {0};
    const char *id = NULL;
    const json_t *block = NULL;
    json_object_foreach (grown, id, block) {
        sql_put(&ids, "%s%q", ids.len ? ", " : "", id);
        buf_printf(&blocks, "%s%" JSON_INTEGER_FORMAT, blocks.len ? ", " : "",
                   json_integer_value(block));
    }
    /* A part is named <partition id>_<first block>_<last block>_<level>. */
    sql_put(sql,
            "_partition_id IN (%s) AND toInt64(splitByChar('_', _part)[3]) >"
            " [%b][indexOf([%s], _partition_id)]",
            buf_str(&ids), &blocks, buf_str(&ids));
    buf_clear(&ids);
}

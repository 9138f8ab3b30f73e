/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_marks.h.
 */
#include "tables/delete/table_marks.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "tables/delete/table_backlog.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define BELOW_ALL  (-1) /* a replica's first block is 0 */
#define PATCH_HEAD "patch-"

/* Fails a query if a row policy has come to hide what the check of a removal reads. These queries have no
 * WHERE, so a filter is a policy's. */
#define AND_NO_POLICY                                                                              \
    " AND (SELECT throwIf(countIf(position(explain, 'Filter') > 0) > 0) FROM (EXPLAIN optimize = " \
    "0"                                                                                            \
    " SELECT 1 FROM system.parts UNION ALL SELECT 1 FROM system.mutations"                         \
    " UNION ALL SELECT 1 FROM system.replicas UNION ALL SELECT 1 FROM system.replication_queue"    \
    " UNION ALL SELECT 1 FROM system.row_policies)) = 0"

enum mark { MARK_BLOCK, MARK_ROWS, MARK_PARTS };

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
    int code = answer->code;
    if (answer->ch_code == CH_FUNCTION_THROW_IF_VALUE_IS_NON_ZERO)
        code = error_set(
            answer->error, CHXA_E_BLOCKED,
            "a row policy on a system table applies to chxad's account, so the commit could "
            "remove rows that it does not see. Exempt the account: see SHOW CREATE ROW POLICIES ON "
            "system.*");
    question->done(question->arg, code, answer->error, code ? NULL : result);
    json_decref(result);
    json_decref(question->about);
    free(question);
}

/* ---- taking marks ---- */

static json_int_t mark_of(const json_t *partitions, const char *id, enum mark which)
{
    const json_t *number = json_array_get(json_object_get(partitions, id), which);
    return number ? json_integer_value(number) : BELOW_ALL;
}

/* A row of the answer is a part, or tells something else in `text` or `rows`. */
enum {
    CELL_KIND,
    CELL_DATABASE,
    CELL_TABLE,
    CELL_TEXT,
    CELL_BLOCK,
    CELL_ROWS,
    CELL_NAME,
    CELL_HASH
};
enum { KIND_PATH, KIND_PART, KIND_BACKLOG };

static json_t *marks_of(const json_t *rows, const char *database, const char *table)
{
    json_t *partitions = mem_made(json_object());
    json_t *marks = mem_made(json_pack("{s:s, s:o}", "path", "", "partitions", partitions));
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *text = ch_text(rows, i, CELL_TEXT);
        json_int_t n_rows = (json_int_t)ch_number(rows, i, CELL_ROWS);
        if (ch_number(rows, i, CELL_KIND) == KIND_BACKLOG)
            json_object_set_new(marks, text, json_integer(n_rows));
        if (strcmp(ch_text(rows, i, CELL_TABLE), table) != 0 ||
            strcmp(ch_text(rows, i, CELL_DATABASE), database) != 0)
            continue;
        if (ch_number(rows, i, CELL_KIND) == KIND_PATH) {
            json_object_set_new(marks, "path", json_string(text));
            continue;
        }
        if (json_object_get(partitions, text) == nullptr)
            json_object_set_new(partitions, text, json_pack("[i, i, []]", 0, 0));
        json_t *mark = json_object_get(partitions, text);
        json_integer_set(json_array_get(mark, MARK_BLOCK),
                         (json_int_t)ch_number(rows, i, CELL_BLOCK));
        json_integer_set(json_array_get(mark, MARK_ROWS),
                         mark_of(partitions, text, MARK_ROWS) + n_rows);
        json_array_append_new(
            json_array_get(mark, MARK_PARTS),
            json_pack("[s, s]", ch_text(rows, i, CELL_NAME), ch_text(rows, i, CELL_HASH)));
    }
    return marks;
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

static void one_listed(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    const json_t *name = question->about;
    question_end(question, answer, marks_of(answer->rows, member_at(name, 0), member_at(name, 1)));
}

#define MARKS_SHAPE CH_ROWS("ntttintt")
#define PARTS_QUERY                                                                                \
    "SELECT 1, database, table, partition_id, max_block_number, rows, name, %s"                    \
    " FROM system.parts WHERE active AND rows > 0 AND "

/* 18.16 has no hashes, and no transaction removes rows there. */
void table_marks_load(struct ch_client *client, const struct ch_caps *caps, json_t *tables,
                      table_marks_cb *done, void *arg)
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
    ch_select_tables(
        client, MARKS_SHAPE, marks_listed, question_new(tables, done, arg),
        PARTS_QUERY "%s ORDER BY max_block_number"
                    " UNION ALL SELECT 0, database, table, zookeeper_path, toInt64(0), toUInt64(0),"
                    " '', '-' FROM system.replicas WHERE %s",
        caps->has_uuid ? "hash_of_all_files" : "'-'", buf_str(&which), buf_str(&which));
    buf_clear(&which);
}

static void put_backlog_row(const char *key, const char *number, const char *from, struct buf *sql)
{
    sql_put(sql, "SELECT 2, '', '-', %q, toInt64(0), %s, '+', '*'%s UNION ALL ", key, number, from);
}

/* ClickHouse runs a scalar subquery first. So a mutation that ends meanwhile shows there, or in the parts. */
static void put_backlog(const struct ch_table *table, const char *where, struct buf *sql)
{
    char *text = sql_text(
        "ifNull((SELECT count() FROM system.mutations WHERE %s AND NOT is_done), 1)", where);
    struct buf from = {};
    put_backlog_row("is_mutating", text, "", sql);
    free(text);
    if (table_backlog_put_log(table, &from))
        put_backlog_row("log", TABLE_LOG_SIGN, buf_str(&from), sql);
    buf_clear(&from);
    sql_put(&from, " FROM system.replication_queue WHERE %s AND " TABLE_QUEUE_CHANGES_ROWS, where);
    if (table->replicated)
        put_backlog_row("is_fetching", "toUInt64(1)", buf_str(&from), sql);
    buf_clear(&from);
}

void table_marks_load_one(struct ch_client *client, const struct ch_caps *caps,
                          const struct ch_table *table, bool with_backlog, bool is_check,
                          table_marks_cb *done, void *arg)
{
    json_t *name = json_pack("[s, s]", table->database, table->table);
    char *where = sql_text("database = %q AND table = %q", table->database, table->table);
    struct buf sql = {};
    if (with_backlog)
        put_backlog(table, where, &sql);
    sql_put(&sql, PARTS_QUERY "%s%s ORDER BY max_block_number", "hash_of_all_files", where,
            is_check ? AND_NO_POLICY : "");
    ch_caps_put_cheaper(caps, &sql);
    ch_select_tables(client, MARKS_SHAPE, one_listed, question_new(name, done, arg), "%b", &sql);
    free(where);
    json_decref(name);
}

/* ---- comparing two marks ---- */

/* A part is named <partition id>_<first block>_<last block>_<level>, and then _<block> of its last
 * mutation. */
struct blocks {
    json_int_t first, last, level, mutation;
};

static struct blocks blocks_of(const json_t *part)
{
    json_int_t fields[4] = {};
    char *at = strchr(member_at(part, MARKED_NAME), '_');
    for (size_t i = 0; at && *at == '_' && i < sizeof fields / sizeof *fields; i++)
        fields[i] = strtoll(at + 1, &at, 10);
    return (struct blocks){fields[0], fields[1], fields[2], fields[3]};
}

static const json_t *parts_of(const json_t *partitions, const char *id)
{
    return json_array_get(json_object_get(partitions, id), MARK_PARTS);
}

/* A mutation renames even the parts that it leaves as they are. */
static bool are_same_parts(const json_t *then, const json_t *now)
{
    bool are = json_array_size(then) == json_array_size(now);
    for (size_t i = 0; are && i < json_array_size(now); i++) {
        const json_t *a = json_array_get(then, i), *b = json_array_get(now, i);
        are = blocks_of(a).first == blocks_of(b).first && blocks_of(a).last == blocks_of(b).last &&
              strcmp(member_at(a, MARKED_HASH), member_at(b, MARKED_HASH)) == 0;
    }
    return are;
}

struct summary {
    json_int_t first_block;
    json_int_t oldest; /* the lowest block at which a part was written or mutated */
    json_int_t newest; /* the block of the last mutation, or of a patch's UPDATE */
    json_int_t levels;
};

static struct summary summary_of(const json_t *parts)
{
    struct summary summary = {.first_block = blocks_of(json_array_get(parts, 0)).first,
                              .oldest = INT64_MAX};
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const struct blocks blocks = blocks_of(json_array_get(parts, i));
        summary.oldest = MIN(summary.oldest, MAX(blocks.first, blocks.mutation));
        summary.newest = MAX(summary.newest, blocks.mutation);
        summary.levels += blocks.level;
    }
    return summary;
}

static json_int_t change_of(const json_t *then, const json_t *now, const char *id)
{
    json_int_t change = 0;
    for (enum mark which = MARK_BLOCK; which <= MARK_ROWS; which++) {
        change |= mark_of(now, id, which) > mark_of(then, id, which) ? PARTITION_GROWN : 0;
        change |= mark_of(now, id, which) < mark_of(then, id, which) ? PARTITION_SHRUNK : 0;
    }
    const json_t *before = parts_of(then, id), *after = parts_of(now, id);
    if (before == nullptr || after == nullptr || are_same_parts(before, after))
        return change;
    const struct summary a = summary_of(before), b = summary_of(after);
    change |= b.first_block < a.first_block ? PARTITION_GROWN : 0;
    change |= b.first_block > a.first_block ? PARTITION_SHRUNK : 0;
    change |= a.oldest != b.oldest || a.newest != b.newest ? PARTITION_MUTATED : 0;
    /* After a REPLACE and a restart, a plain table may give the old blocks to other rows. */
    bool is_merged = json_array_size(before) != json_array_size(after) || a.levels != b.levels;
    return change || is_merged ? change : PARTITION_GROWN | PARTITION_SHRUNK;
}

/* A lightweight UPDATE puts its parts into the partition patch-<hash>-<id>. Returns that id, or NULL. */
static const char *patched_by(const char *id)
{
    const char *dash =
        chxa_has_prefix(id, PATCH_HEAD) ? strchr(id + strlen(PATCH_HEAD), '-') : nullptr;
    return dash ? dash + 1 : nullptr;
}

void table_marks_add_changes(const json_t *then, const json_t *now, json_t *changes)
{
    json_t *before = json_object_get(then, "partitions");
    json_t *after = json_object_get(now, "partitions");
    json_t *all = mem_made(json_object());
    json_object_update(all, before);
    json_object_update(all, after);
    for (void *at = json_object_iter(all); at; at = json_object_iter_next(all, at)) {
        const char *id = json_object_iter_key(at);
        json_int_t change = change_of(before, after, id);
        if (change && patched_by(id)) {
            id = patched_by(id);
            change = PARTITION_MUTATED;
        }
        if (change)
            json_object_set_new(changes, id, json_integer(member_number(changes, id) | change));
    }
    json_decref(all);
}

void table_marks_add_growth(const json_t *then, const json_t *now, json_t *changes)
{
    json_t *after = json_object_get(now, "partitions");
    for (void *at = json_object_iter(after); at; at = json_object_iter_next(after, at)) {
        const char *id = json_object_iter_key(at);
        if (mark_of(after, id, MARK_ROWS) >
            mark_of(json_object_get(then, "partitions"), id, MARK_ROWS))
            json_object_set_new(changes, id, json_integer(PARTITION_GROWN));
    }
}

/* A patch applies only to parts that are older than it is. */
bool table_marks_add_parts(const json_t *marks, const char *id, json_t *parts)
{
    json_t *partitions = json_object_get(marks, "partitions");
    for (void *at = json_object_iter(partitions); at; at = json_object_iter_next(partitions, at)) {
        const char *patched = patched_by(json_object_iter_key(at));
        if (patched && strcmp(patched, id) == 0 &&
            summary_of(parts_of(partitions, json_object_iter_key(at))).newest >
                summary_of(parts_of(partitions, id)).oldest)
            return false;
    }
    json_t *mark = json_object_get(partitions, id);
    return mark == nullptr || json_array_extend(parts, json_array_get(mark, MARK_PARTS)) == 0;
}

/* ---- comparing them after a REPLACE ---- */

enum column { BLOCK, ROWS, PARTITION, FIRST_BLOCK, IS_REWRITTEN, IS_OF_SOURCE, IS_ACTIVE };

/* What the parts of one partition show. */
struct growth {
    size_t end;          /* the row of the next partition */
    json_int_t old_rows; /* in the parts up to its mark */
    bool has_new;        /* it has later parts */
    bool has_other,
        has_merged; /* … that are not in the source of a REPLACE: as inserted, and merged or mutated */
    json_int_t first_block, last_block; /* of the later parts */
    json_int_t own_block,
        n_own; /* the last consecutive blocks that had the source's parts, active or not */
};

static struct growth growth_of(const json_t *rows, size_t first, json_int_t mark)
{
    struct growth growth = {.end = first};
    const char *id = ch_text(rows, first, PARTITION);
    for (size_t i = first; i < ch_row_count(rows) && strcmp(ch_text(rows, i, PARTITION), id) == 0;
         i = ++growth.end) {
        json_int_t block = (json_int_t)ch_number(rows, i, BLOCK);
        if (ch_number(rows, i, IS_OF_SOURCE) && !ch_number(rows, i, IS_REWRITTEN)) {
            growth.n_own = block == growth.own_block + 1 ? growth.n_own + 1 : 1;
            growth.own_block = block;
        }
        if (!ch_number(rows, i, IS_ACTIVE))
            continue;
        if (block <= mark) {
            growth.old_rows += (json_int_t)ch_number(rows, i, ROWS);
            continue;
        }
        if (!growth.has_new)
            growth.first_block = (json_int_t)ch_number(rows, i, FIRST_BLOCK);
        growth.last_block = block;
        bool is_other = !ch_number(rows, i, IS_OF_SOURCE);
        *(ch_number(rows, i, IS_REWRITTEN) ? &growth.has_merged : &growth.has_other) |= is_other;
        growth.has_new = true;
    }
    return growth;
}

/* A REPLACE gives its parts consecutive blocks. A merge or mutation may have changed them since, but then the
 * absence of the old rows must show that it has run, or its parts, which stay listed for some minutes. */
static bool is_replaced(const struct growth *growth, json_int_t mark, json_int_t n_parts)
{
    bool has_run = (mark != BELOW_ALL && growth->old_rows == 0 && growth->first_block > mark) ||
                   (growth->own_block == growth->last_block && growth->n_own >= n_parts);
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
        if ((growth.old_rows && growth.old_rows != rows) ||
            (growth.has_new && !is_replaced(&growth, block, member_number(own, id))))
            json_object_set_new(grown, id, json_integer(PARTITION_GROWN));
        i = growth.end;
    }
    question_end(question, answer, grown);
}

void table_marks_compare(struct ch_client *client, const char *database, const char *table,
                         json_t *marks, json_t *own, table_marks_cb *done, void *arg)
{
    json_t *about = mem_made(json_copy(marks));
    json_object_set(about, "own", own);
    ch_select_tables(
        client, CH_ROWS("intinnn"), parts_listed, question_new(about, done, arg),
        "SELECT max_block_number, rows, partition_id, min_block_number,"
        " level > 0 OR data_version != min_block_number,"
        " hash_of_all_files IN (SELECT hash_of_all_files FROM system.parts"
        " WHERE database = %q AND table = %q) AS is_of_source, active FROM system.parts"
        " WHERE (active OR is_of_source) AND rows > 0 AND database = %q AND table = "
        "%q" AND_NO_POLICY " ORDER BY partition_id, max_block_number",
        member_text(own, "database"), member_text(own, "table"), database, table);
    json_decref(about);
}

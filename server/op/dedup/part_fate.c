/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_fate.h. One query lists all parts of the partitions, active or not. The rest of this
 * file draws conclusions from that list.
 */
#include "op/dedup/part_fate.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/text.h"
#include "record/record.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

/* The numbers that the query returns for a part. */
enum {
    FIRST, /* its range of block numbers */
    LAST,
    VERSION,
    LEVEL,
    ROWS,
    IS_ACTIVE,
    IS_DOOMED,   /* it is to be removed without the usual delay, as after a drop */
    IS_RECENT,   /* it was written at since_s or later */
    IS_MASKED,   /* by a lightweight DELETE */
    LAST_DELETE, /* the version that the table's newest DELETE gives a part */
    N_NUMBERS
};

struct listed {
    const char *partition, *identity;
    uint64_t n[N_NUMBERS];
};

struct search {
    struct fate_question question;
    struct listed *parts;
    size_t n_parts;
    part_fate_cb *done;
    void *arg;
};

/* True if the outer part's range of blocks includes the inner one's. */
static bool covers(const struct listed *outer, const struct listed *inner)
{
    return outer->n[FIRST] <= inner->n[FIRST] && inner->n[LAST] <= outer->n[LAST] &&
           strcmp(outer->partition, inner->partition) == 0;
}

/* True if a mutation has made a version of the part with fewer rows. */
static bool has_shrunk(const struct search *search, const struct listed *part)
{
    for (const struct listed *it = search->parts; it < search->parts + search->n_parts; it++)
        if (covers(it, part) && covers(part, it) && it->n[VERSION] > part->n[VERSION] &&
            it->n[ROWS] < part->n[ROWS])
            return true;
    return false;
}

/* True if a merge has made this empty part, or the one that it replaces. A drop's empty part has
 * the blocks of the dropped one, and is one level above it. */
static bool is_merged_away(const struct search *search, const struct listed *empty)
{
    uint64_t level = UINT64_MAX, highest = 0;
    for (const struct listed *it = search->parts; it < search->parts + search->n_parts; it++) {
        if (!covers(empty, it))
            continue;
        if (!covers(it, empty))
            highest = it->n[LEVEL] >= highest ? it->n[LEVEL] + 1 : highest;
        else if (it->n[ROWS])
            return false;
        else if (it->n[LEVEL] < level)
            level = it->n[LEVEL];
    }
    return level == highest;
}

/* Returns the fate of a part that system.parts still lists, judging by the parts that cover it. */
static enum part_fate fate_of_listed(const struct search *search, const struct listed *part)
{
    bool is_held = false, is_emptied = false, is_thinned = false, is_doomed = false;
    for (const struct listed *it = search->parts; it < search->parts + search->n_parts; it++) {
        if (!covers(it, part))
            continue;
        if (it->n[ROWS] == 0 && search->question.may_cancel && is_merged_away(search, it))
            return FATE_UNKNOWN;
        bool is_before_delete = it->n[LAST_DELETE] > it->n[VERSION];
        is_held |= it->n[IS_ACTIVE] != 0;
        is_doomed |= it->n[IS_DOOMED] != 0;
        is_emptied |= it->n[ROWS] == 0;
        is_thinned |=
            it->n[IS_MASKED] || (is_before_delete && (it->n[IS_ACTIVE] || has_shrunk(search, it)));
    }
    if (is_thinned)
        return FATE_THINNED;
    if (is_emptied || !is_held)
        return FATE_DROPPED;
    return is_doomed ? FATE_UNKNOWN : FATE_KEPT;
}

/* Returns the fate of a part that is no longer listed, and whose block number is unknown. Its rows
 * can only be in a part that was merged or mutated since. */
static enum part_fate fate_of_unlisted(const struct search *search, const char *partition)
{
    const json_t *noted = json_object_get(search->question.blocks, partition);
    uint64_t block = noted ? (uint64_t)json_integer_value(noted) : UINT64_MAX;
    enum part_fate fate = FATE_DROPPED;
    for (const struct listed *it = search->parts; it < search->parts + search->n_parts; it++) {
        if (strcmp(it->partition, partition) != 0 || !it->n[IS_ACTIVE] || it->n[ROWS] == 0 ||
            it->n[FIRST] > block)
            continue;
        if (it->n[LAST_DELETE] > block || (it->n[IS_MASKED] && it->n[LAST] >= block))
            return FATE_THINNED;
        bool is_made = it->n[FIRST] != it->n[LAST] || it->n[FIRST] != it->n[VERSION];
        if (it->n[LAST] >= block || (it->n[IS_RECENT] && (is_made || noted == NULL)))
            fate = FATE_UNKNOWN;
    }
    return fate;
}

/* Returns the fate of a part that is no longer listed, but whose block number is known. A new
 * table, or a plain one after a restart, may have given that number to another part. */
static enum part_fate fate_of_block(const struct search *search, const struct listed *part)
{
    for (const struct listed *it = search->parts; it < search->parts + search->n_parts; it++) {
        if (covers(it, part) && *part->identity == '\0' && it->n[ROWS] == 0 &&
            search->question.may_cancel && is_merged_away(search, it))
            return FATE_UNKNOWN;
        if (!covers(it, part) || !it->n[IS_ACTIVE] || it->n[ROWS] == 0)
            continue;
        if (*part->identity && it->n[LEVEL] == 0 && it->n[VERSION] == it->n[FIRST])
            return FATE_DROPPED;
        return it->n[LAST_DELETE] > part->n[FIRST] || it->n[IS_MASKED] ? FATE_THINNED
                                                                       : FATE_UNKNOWN;
    }
    return FATE_DROPPED;
}

/* Returns the fate of one part of the question. */
static enum part_fate fate_of(const struct search *search, const json_t *part)
{
    const char *partition = json_string_value(json_array_get(part, 0));
    const char *identity = json_string_value(json_array_get(part, 1));
    bool has_block = json_is_integer(json_array_get(part, 2));
    uint64_t block = (uint64_t)json_integer_value(json_array_get(part, 2));
    const struct listed *found = NULL;
    if (partition == NULL || identity == NULL)
        return FATE_UNKNOWN;
    for (const struct listed *it = search->parts; it < search->parts + search->n_parts; it++)
        if (*identity && strcmp(it->identity, identity) == 0 &&
            strcmp(it->partition, partition) == 0 &&
            (search->question.has_marks ||
             (has_block ? it->n[FIRST] == block : it->n[IS_RECENT])) &&
            (found == NULL || it->n[FIRST] > found->n[FIRST]))
            found = it;
    if (found)
        return fate_of_listed(search, found);
    const struct listed own = {partition, identity, {[FIRST] = block, [LAST] = block}};
    return has_block ? fate_of_block(search, &own) : fate_of_unlisted(search, partition);
}

/* Combines the fates of all parts. They count as dropped only if each one is, because rows that are
 * kept must not be stored again. */
static enum part_fate fate_of_all(const struct search *search)
{
    size_t counts[FATE_UNKNOWN + 1] = {0}, n = json_array_size(search->question.parts);
    for (size_t i = 0; i < n; i++)
        counts[fate_of(search, json_array_get(search->question.parts, i))]++;
    if (counts[FATE_THINNED])
        return FATE_THINNED;
    if (counts[FATE_DROPPED])
        return counts[FATE_DROPPED] == n ? FATE_DROPPED : FATE_SPLIT;
    return n && counts[FATE_KEPT] == n ? FATE_KEPT : FATE_UNKNOWN;
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    const json_t *rows = answer->rows;
    search->n_parts = ch_row_count(rows);
    search->parts = mem_array(search->n_parts, sizeof *search->parts);
    for (size_t row = 0; row < search->n_parts; row++) {
        struct listed *part = &search->parts[row];
        part->partition = ch_text(rows, row, 0);
        part->identity = ch_text(rows, row, 1);
        for (size_t i = 0; i < N_NUMBERS; i++)
            part->n[i] = ch_number(rows, row, 2 + i);
    }
    struct error unlisted = {};
    for (const struct listed *it = search->parts; it < search->parts + search->n_parts; it++)
        if (*it->partition == '\0')
            error_set(&unlisted, CHXA_E_BUSY, "ClickHouse has not loaded the table yet");
    if (unlisted.code)
        search->done(search->arg, unlisted.code, &unlisted, FATE_UNKNOWN);
    else
        search->done(search->arg, answer->code, answer->error, fate_of_all(search));
    error_clear(&unlisted);
    free(search->parts);
    free(search);
}

/* Appends the columns IS_MASKED and LAST_DELETE. A mask is a column of the part, or of a patch for
 * its partition. The mutations of a plain table have one number for all partitions. */
static void put_deletes(struct buf *sql, const char *of_table, unsigned long long since_s)
{
    buf_printf(sql,
               " name IN (SELECT name FROM system.parts_columns WHERE %s"
               " AND column = '_row_exists') OR partition_id IN (SELECT"
               " extract(partition_id, '^patch-[^-]+-(.*)') FROM system.parts_columns WHERE %s"
               " AND column = '_row_exists' AND modification_time >= toDateTime(%llu)),"
               " arrayReduce('max', arrayMap(d -> if(d.1 = '' OR d.1 = partition_id, d.2, 0),"
               " (SELECT groupArray((id, number)) FROM system.mutations ARRAY JOIN"
               " `block_numbers.partition_id` AS id, `block_numbers.number` AS number WHERE %s"
               " AND match(command, " PART_FATE_DELETES "))))",
               of_table, of_table, since_s, of_table);
}

/* Appends a row without a partition if the table lists no part at all, and is not known to be empty. */
static void put_unlisted(struct buf *sql, const struct fate_question *question)
{
    sql_put(sql,
            " UNION ALL SELECT '', '', 0, 0, 0, 0, 0, 0, 0, 0, 0, 0"
            " WHERE (SELECT count() FROM system.parts WHERE database = %q AND table = %q) = 0"
            " AND (SELECT count() FROM system.tables WHERE database = %q AND name = %q"
            " AND endsWith(engine, 'MergeTree') AND total_rows = 0) = 0",
            question->database, question->table, question->database, question->table);
}

void part_fate_find(struct ch_client *client, const struct fate_question *question,
                    part_fate_cb *done, void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    struct buf sql = {0}, of_table = {0};
    unsigned long long since_s = question->since_s;
    *search = (struct search){.question = *question, .done = done, .arg = arg};
    sql_put(&of_table, "database = %q AND table = %q", question->database, question->table);
    buf_printf(&sql,
               "SELECT partition_id, substring(hash_of_all_files, 1, %u), min_block_number,"
               " max_block_number, data_version, level, rows, active,"
               " NOT active AND toUInt32(remove_time) = 0, modification_time >= toDateTime(%llu),",
               CHXA_IDENTITY_DIGITS, since_s);
    put_deletes(&sql, buf_str(&of_table), since_s);
    buf_printf(&sql, " FROM system.parts WHERE %s AND partition_id IN (''", buf_str(&of_table));
    for (size_t i = 0; i < json_array_size(question->parts); i++) {
        const char *id = json_string_value(json_array_get(json_array_get(question->parts, i), 0));
        sql_put(&sql, ", %q", id ? id : "");
    }
    buf_puts(&sql, ")");
    if (question->may_be_lazy)
        put_unlisted(&sql, question);
    ch_select_tables(client, CH_ROWS("ttnnnnnnnnnn"), answered, search, "%b", &sql);
    buf_clear(&of_table);
}

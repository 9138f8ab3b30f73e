/* SPDX-License-Identifier: Apache-2.0
 *
 * Rows on their way from an INSERT into a scratch table to the target, on a real server: acquire,
 * insert, list, link, move, ATTACH; and the pool's manners when things fail.
 */
#include "base/clock.h"
#include "contract/ch/ch_tables.h"
#include "lib/loop.h"
#include "scratch/scratch.h"
#include "staging/part_dirs.h"
#include "staging/part_files.h"
#include "staging/part_mark.h"

#include <inttypes.h>
#include <sys/stat.h>

#define POOL_DATABASE "lab_scratch"
#define XID           "lab:xid"
#define NUMBER_FIRST  1000000000000000u

static struct scratch_pool *pool;
static struct table_cache *tables;

static void started(void *arg, int code, struct error *error)
{
    (void)arg;
    ck_assert_msg(code == 0, "start: %s", error_message(error));
    lab_waiting = false;
}

static void pool_open(size_t tables_max, uint64_t idle_ms, size_t parts_max, uint64_t timeout_ms)
{
    struct scratch_config config = {.database = POOL_DATABASE,
                                    .tables = tables,
                                    .tables_max = tables_max,
                                    .idle_ms = idle_ms,
                                    .parts_max = parts_max,
                                    .timeout_ms = timeout_ms};
    ck_assert_int_eq(scratch_pool_new(&lab_loop, lab_client, &config, &pool), 0);
    lab_waiting = true;
    scratch_pool_start(pool, &lab_caps, started, NULL);
    lab_wait();
}

static void pool_closed(void *arg)
{
    (void)arg;
    lab_waiting = false;
}

static void pool_shut(void)
{
    lab_waiting = true;
    scratch_pool_close(pool, LAB_TIMEOUT_MS, pool_closed, NULL);
    lab_wait();
    pool = NULL;
}

struct acquired {
    int code;
    char *message;
    struct scratch *scratch;
    bool done;
};

static void acquired(void *arg, int code, struct error *error, struct scratch *scratch)
{
    struct acquired *ret = arg;
    ck_assert(!ret->done);
    ret->done = true;
    ret->code = code;
    ret->message = mem_strdup(code ? error_message(error) : "");
    ret->scratch = scratch;
}

static void wait_for(const bool *done)
{
    while (!*done)
        loop_turn(&lab_loop);
}

static void ask(const struct ch_table *target, struct acquired *ret)
{
    struct ch_table copy;
    ch_table_copy(target, &copy);
    struct view_graph *graph = view_graph_alone(&copy);
    scratch_acquire(pool, graph, SCRATCH_PLAIN, acquired, ret);
    view_graph_release(graph);
    ck_assert(!ret->done); /* never inside the call */
}

static struct scratch *acquire(const struct ch_table *target)
{
    struct acquired got = {0};
    ask(target, &got);
    wait_for(&got.done);
    ck_assert_msg(got.code == 0, "acquire: %s", got.message);
    free(got.message);
    return got.scratch;
}

static struct scratch_stats stats(void)
{
    struct scratch_stats now;
    scratch_pool_stats(pool, &now);
    return now;
}

static void tick_done(uv_timer_t *timer)
{
    *(bool *)timer->data = true;
}

static void sleep_ms(uint64_t ms)
{
    bool done = false;
    uv_timer_t timer = {.data = &done};
    uv_timer_init(&lab_loop, &timer);
    uv_timer_start(&timer, tick_done, ms, 0);
    wait_for(&done);
    uv_close((uv_handle_t *)&timer, NULL);
    while (uv_is_closing((uv_handle_t *)&timer) && uv_run(&lab_loop, UV_RUN_NOWAIT))
        if (!uv_is_active((uv_handle_t *)&timer))
            break;
}

/* The test's time limit ends it otherwise. */
#define UNTIL(condition)                                                                           \
    while (!(condition))                                                                           \
    sleep_ms(20)

static void insert(const struct scratch *scratch, const char *columns, const char *rows)
{
    struct buf sql = {0};
    buf_puts(&sql, "INSERT INTO ");
    sql_table(&sql, scratch->database, scratch->name);
    buf_printf(&sql, "%s %s", columns, rows);
    struct ch_param small[] = {{"max_block_size", "15"},
                               {"max_insert_block_size", "15"},
                               {"min_insert_block_size_rows", "15"},
                               {"min_insert_block_size_bytes", "0"}};
    struct lab_answer answer = lab_run(buf_str(&sql), small, 4);
    ck_assert_msg(answer.code == 0, "%s: %s", buf_str(&sql), answer.message);
    free(answer.body);
    free(answer.message);
    buf_clear(&sql);
}

/* What an INSERT has left. */
static struct part_list left_in(struct scratch *scratch)
{
    struct error error = {0};
    struct part_list parts = {0};
    ck_assert_msg(scratch_list(scratch, &parts, &error) == 0, "%s", error_message(&error));
    return parts;
}

static void give_back(struct scratch *scratch)
{
    struct part_list parts = left_in(scratch);
    part_list_clear(&parts);
    scratch_release(pool, scratch);
}

struct staged {
    struct chxa_part *parts;
    size_t n;
    uint64_t rows;
};

static struct staged link_all(struct scratch *scratch, const struct ch_table *target)
{
    static uint64_t number = NUMBER_FIRST;
    struct error error = {0};
    struct part_list fresh = left_in(scratch);
    struct staged staged = {.parts = mem_array(fresh.n_entries, sizeof *staged.parts)};
    for (size_t i = 0; i < fresh.n_entries; i++) {
        uint32_t disk = fresh.entries[i].disk;
        struct chxa_part *part = &staged.parts[staged.n];
        bool marks = target->replicated && lab_caps.may_drop_repeats;
        char *mark = marks ? mem_printf("of %" PRIu64 "\n", number) : NULL;
        ck_assert_msg(part_link(scratch->paths[disk], fresh.entries[i].name, scratch->old_syntax,
                                target->disks[disk].root, disk, XID, number++, mark,
                                scratch->metadata_version, part, &error) == 0,
                      "%s", error_message(&error));
        free(mark);
        if (part->name == NULL)
            continue;
        staged.rows += part->rows;
        staged.n++;
    }
    part_list_clear(&fresh);
    return staged;
}

struct paths {
    char *tables[8], *roots[8];
};

static struct paths paths_of(const struct ch_table *target)
{
    struct paths paths;
    ck_assert_uint_le(target->n_disks, 8);
    for (size_t i = 0; i < target->n_disks; i++) {
        paths.tables[i] = target->disks[i].table_path;
        paths.roots[i] = target->disks[i].root;
    }
    return paths;
}

static void move_out(const struct ch_table *target, const struct staged *staged)
{
    struct error error = {0};
    for (size_t i = 0; i < staged->n; i++) {
        const struct chxa_part *part = &staged->parts[i];
        const struct ch_disk *disk = &target->disks[part->disk];
        ck_assert_msg(staged_move_out(disk->root, XID, part, 1, disk->table_path, &error) == 0 &&
                          staged_note_sent(disk->root, XID, part, 1, NULL, 0, true, &error) == 0,
                      "%s", error_message(&error));
    }
}

static void attach(const struct ch_table *target, const struct staged *staged)
{
    struct buf sql = {0};
    buf_puts(&sql, "ALTER TABLE ");
    sql_table(&sql, target->database, target->table);
    for (size_t i = 0; i < staged->n; i++) {
        buf_puts(&sql, i ? ", ATTACH PART " : " ATTACH PART ");
        sql_string(&sql, staged->parts[i].name);
    }
    lab_sql("%s", buf_str(&sql));
    buf_clear(&sql);
}

/* What we take for the hash of a part is what ClickHouse says. */
static void expect_hash(const struct ch_table *target, uint32_t disk, const char *name)
{
    char hex[PART_HASH_BYTES + 1];
    if (!lab_is_new())
        return;
    int dir = dirs_open_below(target->disks[disk].table_path, name);
    ck_assert_int_ge(dir, 0);
    ck_assert_int_eq(part_mark_hash(dir, hex), 0);
    dirs_close(&dir);
    ck_assert_str_eq(
        lab_sql("SELECT count() FROM system.parts WHERE active AND database = '%s' AND "
                "table = '%s' AND name = '%s' AND hash_of_all_files = '%s' FORMAT TSV",
                target->database, target->table, name, hex),
        "1\n");
}

/* All parts in one state: staged, or active in the target. */
static void expect_places(const struct ch_table *target, const struct staged *staged, bool active)
{
    struct error error = {0};
    struct paths paths = paths_of(target);
    struct part_place *places = mem_array(staged->n, sizeof *places);
    ck_assert_msg(part_places_read(XID, staged->parts, staged->n, paths.tables, paths.roots,
                                   target->n_disks, places, &error) == 0,
                  "%s", error_message(&error));
    for (size_t i = 0; i < staged->n; i++) {
        ck_assert_int_eq(places[i].staged, !active);
        ck_assert_int_eq(places[i].note.sent, active);
        ck_assert_ptr_null(places[i].waits);
        ck_assert_msg((places[i].active != NULL) == active, "%s", staged->parts[i].name);
        if (active)
            expect_hash(target, staged->parts[i].disk, places[i].active);
        part_place_clear(&places[i]);
    }
    free(places);
}

static void staged_clear(struct staged *staged)
{
    for (size_t i = 0; i < staged->n; i++)
        chxa_part_clear(&staged->parts[i]);
    free(staged->parts);
}

static void scratch_setup(void)
{
    lab_setup();
    tables = table_cache_new(lab_client);
    lab_sql("DROP DATABASE IF EXISTS " POOL_DATABASE);
}

static void scratch_teardown(void)
{
    if (pool)
        pool_shut();
    table_cache_free(tables);
    lab_sql("DROP DATABASE IF EXISTS " POOL_DATABASE);
    lab_teardown();
}

static const char *sum_of(const char *database, const char *table)
{
    return lab_sql("SELECT count() FROM `%s`.`%s` FORMAT TSV", database, table);
}

START_TEST(test_whole_way)
{
    const struct lab_kind *kind = &lab_kinds[_i];
    if (!lab_make(kind))
        return;
    pool_open(4, 60000, 100, LAB_TIMEOUT_MS);
    struct ch_table target = lab_load_fine(LAB_DATABASE, kind->name);
    struct paths paths = paths_of(&target);
    struct error error = {0};
    staged_remove(XID, paths.roots, target.n_disks, &error);
    uint64_t rows = 0;
    /* Merges of the target must not take parts away before they are looked at. */
    lab_sql("SYSTEM STOP MERGES " LAB_DATABASE ".%s", kind->name);
    if (kind->needs & ROWS_VANISH)
        lab_sql("SYSTEM STOP TTL MERGES " LAB_DATABASE ".%s", kind->name);
    for (int write = 0; write < 2; write++) {
        struct scratch *scratch = acquire(&target);
        insert(scratch, lab_insert_columns(kind), kind->rows);
        if (kind->needs & ROWS_VANISH)
            sleep_ms(6000); /* a TTL merge would have come by now */
        struct staged staged = link_all(scratch, &target);
        ck_assert_uint_gt(staged.n, 0);
        scratch_release(pool, scratch);
        ck_assert_msg(staged_sync(XID, paths.roots, target.n_disks, staged.parts, staged.n,
                                  write ? 0 : 100000, &error) == 0,
                      "%s", error_message(&error));
        expect_places(&target, &staged, false);
        rows += staged.rows;
        move_out(&target, &staged);
        attach(&target, &staged);
        expect_places(&target, &staged, true);
        ck_assert_msg(staged_remove(XID, paths.roots, target.n_disks, &error) == 0, "%s",
                      error_message(&error));
        staged_clear(&staged);
    }
    ck_assert_uint_ge(rows, 8);
    char *expected = mem_printf("%llu\n", (unsigned long long)rows);
    ck_assert_str_eq(sum_of(LAB_DATABASE, kind->name), expected);
    free(expected);
    /* The same rows directly, in a copy: the contents must be equal twice over. */
    struct buf ddl = {0};
    ch_table_scratch_ddl(&target, LAB_DATABASE, "direct", &ddl);
    lab_sql("%s", buf_str(&ddl));
    buf_clear(&ddl);
    lab_sql("SYSTEM STOP MERGES " LAB_DATABASE ".direct");
    struct scratch direct = {.database = mem_strdup(LAB_DATABASE), .name = mem_strdup("direct")};
    for (int write = 0; write < 2; write++)
        insert(&direct, lab_insert_columns(kind), kind->rows);
    if (strcmp(kind->name, "types") != 0) { /* it has random values */
        const char *hash =
            "SELECT count(), sum(cityHash64(t)) FROM (SELECT toString(tuple(%s)) AS t"
            " FROM " LAB_DATABASE ".%s) FORMAT TSV";
        const char *columns = lab_sql(
            "SELECT arrayStringConcat(groupArray(concat('`', replaceAll(name, '`', '\\\\`'), '`')),"
            " ', ') FROM system.columns WHERE database = '" LAB_DATABASE "' AND table = '%s' AND"
            " default_kind != 'EPHEMERAL' AND type NOT LIKE 'Agg%%' FORMAT TSVRaw",
            kind->name);
        char *list = mem_strndup(columns, strcspn(columns, "\n"));
        if (lab_is_new()) {
            char *first = mem_printf(hash, list, kind->name);
            char *second = mem_printf(hash, list, "direct");
            ck_assert_str_eq(lab_sql("%s", first), lab_sql("%s", second));
            free(first);
            free(second);
        }
        free(list);
    }
    ck_assert_str_eq(sum_of(LAB_DATABASE, kind->name), sum_of(LAB_DATABASE, "direct"));
    free(direct.database);
    free(direct.name);
    ch_table_clear(&target);
}

/* ---- the pool ---- */

static struct ch_table plain_target(const char *name)
{
    lab_sql("CREATE TABLE " LAB_DATABASE ".%s (d Date, k UInt64, v UInt64) ENGINE = MergeTree "
            "PARTITION BY toYYYYMM(d) ORDER BY k",
            name);
    return lab_load_fine(LAB_DATABASE, name);
}

static unsigned tables_there(void)
{
    return (unsigned)strtoul(lab_sql("SELECT count() FROM system.tables WHERE database = "
                                     "'" POOL_DATABASE "' FORMAT TSV"),
                             NULL, 10);
}

START_TEST(test_reuse)
{
    pool_open(4, 60000, 3, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t");
    struct scratch *first = acquire(&target);
    char *name = mem_strdup(first->name);
    insert(first, "", NUMBERS); /* several parts: past parts_max */
    give_back(first);
    UNTIL(stats().dropped);
    ck_assert_uint_eq(stats().dropped, 1);
    ck_assert_uint_eq(tables_there(), 0);
    struct scratch *second = acquire(&target);
    ck_assert_str_ne(second->name, name);
    mem_replace(&name, second->name);
    ck_assert_str_eq(sum_of(POOL_DATABASE, name), "0\n");
    uint64_t created = stats().created;
    ck_assert_uint_eq(created, 2);
    /* What one write leaves is not the next one's. */
    insert(second, "", "SELECT toDate('2024-01-01'), 1, 1");
    give_back(second);
    struct scratch *third = acquire(&target);
    ck_assert_str_eq(third->name, name);
    struct part_list fresh = left_in(third);
    ck_assert_uint_eq(fresh.n_entries, 0);
    insert(third, "", "SELECT toDate('2024-01-01'), 1, 1"); /* the same block again */
    fresh = left_in(third);
    ck_assert_uint_eq(fresh.n_entries, 1);
    part_list_clear(&fresh);
    scratch_release(pool, third);
    ck_assert_uint_eq(stats().created, created);
    /* An altered default is another shape: never the old table. */
    lab_sql("ALTER TABLE " LAB_DATABASE ".t MODIFY COLUMN v DEFAULT 9");
    struct ch_table altered = lab_load_fine(LAB_DATABASE, "t");
    struct scratch *fourth = acquire(&altered);
    ck_assert_str_ne(fourth->name, name);
    scratch_release(pool, fourth);
    ck_assert_uint_eq(stats().created, created + 1);
    pool_shut();
    ck_assert_uint_eq(tables_there(), 0);
    free(name);
    ch_table_clear(&altered);
    ch_table_clear(&target);
}

/* The write that finds a table nearly full has the next one made; the one that finds it full waits for none. */
START_TEST(test_successor)
{
    pool_open(4, 60000, 4, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t");
    for (int i = 0; i < 5; i++) {
        struct scratch *scratch = acquire(&target);
        ck_assert_uint_eq(stats().creating, i == 4);
        insert(scratch, "", "SELECT toDate('2024-01-01'), 1, 1");
        UNTIL(stats().creating == 0);
        give_back(scratch);
    }
    ck_assert_uint_eq(stats().created, 2);
    struct scratch *next = acquire(&target);
    ck_assert_uint_eq(stats().created, 2);
    ck_assert_str_eq(sum_of(next->database, next->name), "0\n");
    scratch_release(pool, next);
    pool_shut();
    ck_assert_uint_eq(tables_there(), 0);
    ch_table_clear(&target);
}

/*
 * The number that a scratch table comes with counts the ALTERs of the structure that it has, whenever they come: here
 * column x is there after each odd one.
 */
START_TEST(test_altered_meanwhile)
{
    unsigned lent = 0;
    if (!lab_caps.has_metadata_version ||
        !lab_has("SELECT count() FROM system.tables WHERE database = 'system' AND name = "
                 "'zookeeper'"))
        return;
    lab_sql("CREATE TABLE " LAB_DATABASE ".t (k UInt64) ENGINE = "
            "ReplicatedMergeTree('/lab/{shard}/altered', '{replica}') ORDER BY k");
    pool_open(4, 60000, 100, LAB_TIMEOUT_MS);
    for (unsigned i = 0; i < 24; i++) {
        struct ch_table target = lab_load_fine(LAB_DATABASE, "t");
        ck_assert_int_eq(target.metadata_version, i);
        struct acquired got = {0};
        struct lab_answer altered = {0};
        struct ch_statement statement = {
            .sql = i % 2 ? "ALTER TABLE " LAB_DATABASE ".t DROP COLUMN x"
                         : "ALTER TABLE " LAB_DATABASE ".t ADD COLUMN x UInt8",
            .timeout_ms = LAB_TIMEOUT_MS};
        lab_waiting = true;
        ch_query(lab_client, &statement, lab_answered, &altered);
        sleep_ms(i * 2);
        ask(&target, &got);
        wait_for(&got.done);
        lab_wait();
        ck_assert_msg(altered.code == 0, "%s", altered.message);
        if (got.code) {
            ck_assert_int_eq(got.code, CHXA_E_SCHEMA_CHANGED);
        } else {
            lent++;
            const char *has = lab_sql("SELECT count() FROM system.columns WHERE database = "
                                      "'%s' AND table = '%s' AND name = 'x' FORMAT TSV",
                                      got.scratch->database, got.scratch->name);
            ck_assert_int_eq(got.scratch->metadata_version % 2, *has == '1');
            scratch_retire(pool, got.scratch, NULL);
        }
        free(got.message);
        free(altered.body);
        free(altered.message);
        ch_table_clear(&target);
    }
    ck_assert_uint_ge(lent, 6);
}

/* Its merges are stopped only until ClickHouse restarts. What one has mixed is no INSERT's. */
START_TEST(test_old_syntax)
{
    lab_sql("CREATE TABLE " LAB_DATABASE ".o (d Date, k UInt64, v UInt64) ENGINE = MergeTree(d, k, "
            "8192)");
    pool_open(4, 60000, 1000, LAB_TIMEOUT_MS);
    struct ch_table target = lab_load_fine(LAB_DATABASE, "o");
    struct scratch *scratch;
    size_t n = 0;
    for (int i = 0; i < 4; i++) {
        scratch = acquire(&target);
        ck_assert(scratch->old_syntax);
        insert(scratch, "", NUMBERS);
        struct part_list parts = left_in(scratch);
        ck_assert_uint_gt(parts.n_entries, 1);
        ck_assert(n == 0 || parts.n_entries == n);
        n = parts.n_entries;
        part_list_clear(&parts);
        scratch_release(pool, scratch);
    }
    ck_assert_uint_eq(stats().created, 1);
    ck_assert_ptr_eq(acquire(&target), scratch);
    insert(scratch, "", NUMBERS);
    lab_sql("SYSTEM START MERGES " POOL_DATABASE ".%s", scratch->name);
    lab_sql("OPTIMIZE TABLE " POOL_DATABASE ".%s FINAL", scratch->name);
    struct error error = {0};
    struct part_list none = {0};
    ck_assert_int_eq(scratch_list(scratch, &none, &error), CHXA_E_IO_FAILED);
    ck_assert_ptr_nonnull(strstr(error_message(&error), "merged parts of"));
    error_clear(&error);
    scratch_retire(pool, scratch, NULL);
    ch_table_clear(&target);
}

/* ClickHouse may number its parts anew then. */
START_TEST(test_emptied)
{
    pool_open(4, 60000, 100, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t");
    struct scratch *scratch = acquire(&target);
    insert(scratch, "", NUMBERS);
    give_back(scratch);
    ck_assert_ptr_eq(acquire(&target), scratch);
    lab_sql("TRUNCATE TABLE " POOL_DATABASE ".%s", scratch->name);
    struct error error = {0};
    struct part_list none = {0};
    /* ClickHouse removes the folders soon. */
    UNTIL(scratch_list(scratch, &none, &error) != 0);
    ck_assert_int_eq(error.code, CHXA_E_IO_FAILED);
    error_clear(&error);
    scratch_retire(pool, scratch, NULL);
    ch_table_clear(&target);
}

START_TEST(test_waiting)
{
    pool_open(2, 60000, 100, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t"), other = plain_target("u");
    struct scratch *first = acquire(&target), *second = acquire(&target);
    ck_assert_str_ne(first->name, second->name);
    struct acquired third = {0}, fourth = {0};
    ask(&target, &third);
    ask(&other, &fourth);
    sleep_ms(100);
    ck_assert(!third.done && !fourth.done);
    ck_assert_uint_eq(stats().waiting, 2);
    scratch_release(pool, first);
    wait_for(&third.done);
    ck_assert_msg(third.code == 0, "%s", third.message);
    ck_assert_str_eq(third.scratch->name, first->name);
    /* Another target needs the room of an idle table. */
    scratch_release(pool, second);
    UNTIL(fourth.done);
    ck_assert_msg(fourth.code == 0, "%s", fourth.message);
    /* None free in time. */
    struct acquired fifth = {0};
    ask(&other, &fifth);
    clock_shift(0, LAB_TIMEOUT_MS);
    wait_for(&fifth.done);
    ck_assert_int_eq(fifth.code, CHXA_E_BUSY);
    ck_assert_uint_eq(stats().waiting, 0);
    scratch_release(pool, third.scratch);
    scratch_release(pool, fourth.scratch);
    free(third.message);
    free(fourth.message);
    free(fifth.message);
    ch_table_clear(&target);
    ch_table_clear(&other);
}

START_TEST(test_idle_dropped)
{
    pool_open(4, 300, 100, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t");
    scratch_release(pool, acquire(&target));
    UNTIL(stats().dropped);
    ck_assert_uint_eq(stats().idle, 0);
    ck_assert_uint_eq(stats().dropped, 1);
    ck_assert_uint_eq(tables_there(), 0);
    ch_table_clear(&target);
}

static void slow_answered(void *arg, const struct ch_answer *answer)
{
    (void)answer;
    *(bool *)arg = true;
}

START_TEST(test_retire)
{
    pool_open(4, 60000, 100, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t");
    struct scratch *scratch = acquire(&target);
    char *name = mem_strdup(scratch->name);
    char *query_id = mem_printf("lab-slow-%s", name);
    char *sql = mem_printf("INSERT INTO " POOL_DATABASE ".%s SELECT toDate('2024-01-01'), number, "
                           "sleep(0.1) FROM system.numbers",
                           name);
    struct ch_param one[] = {{"max_block_size", "1"}};
    struct ch_statement slow = {.sql = sql,
                                .query_id = query_id,
                                .params = one,
                                .n_params = 1,
                                .timeout_ms = LAB_TIMEOUT_MS};
    bool done = false;
    ch_query(lab_client, &slow, slow_answered, &done);
    UNTIL(*lab_sql("SELECT 1 FROM system.processes WHERE query_id = '%s'", query_id));
    scratch_retire(pool, scratch, query_id);
    sleep_ms(700);
    ck_assert_uint_eq(stats().retired, 1); /* its INSERT still runs */
    ck_assert_uint_eq(tables_there(), 1);
    /* Others go on meanwhile, with another table. */
    struct scratch *next = acquire(&target);
    ck_assert_str_ne(next->name, name);
    scratch_release(pool, next);
    lab_sql("KILL QUERY WHERE query_id = '%s' ASYNC", query_id);
    UNTIL(done);
    UNTIL(stats().retired == 0);
    ck_assert_uint_eq(tables_there(), 1);
    free(sql);
    free(name);
    free(query_id);
    ch_table_clear(&target);
}

START_TEST(test_dropped_behind_our_back)
{
    pool_open(4, 60000, 100, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t");
    struct scratch *scratch = acquire(&target);
    scratch_release(pool, scratch);
    sleep_ms(200);
    lab_sql("DROP DATABASE " POOL_DATABASE);
    struct scratch *again = acquire(&target); /* asks nobody, so it cannot know */
    scratch_retire(pool, again, NULL);        /* the INSERT was answered with code 60 */
    struct scratch *fresh = acquire(&target);
    insert(fresh, "", NUMBERS);
    give_back(fresh);
    UNTIL(stats().retired == 0);
    ck_assert_uint_eq(tables_there(), 1);
    /* Dropped while lent: not lent again. */
    struct scratch *lent = acquire(&target);
    lab_sql("DROP TABLE " POOL_DATABASE ".%s%s", lent->name, lab_is_new() ? " SYNC" : "");
    char *name = mem_strdup(lent->name);
    struct error error = {0};
    struct part_list none = {0};
    ck_assert_int_eq(scratch_list(lent, &none, &error), CHXA_E_IO_FAILED);
    error_clear(&error);
    scratch_retire(pool, lent, NULL);
    struct scratch *last = acquire(&target);
    ck_assert_str_ne(last->name, name);
    scratch_release(pool, last);
    free(name);
    ch_table_clear(&target);
}

static void expect_acquire_fails(const struct ch_table *target, int code, const char *says)
{
    struct acquired got = {0};
    ask(target, &got);
    wait_for(&got.done);
    ck_assert_msg(got.code == code, "%d %s", got.code, got.message);
    ck_assert_msg(strstr(got.message, says) != NULL, "%s does not say %s", got.message, says);
    ck_assert_ptr_null(got.scratch);
    free(got.message);
}

START_TEST(test_create_fails)
{
    pool_open(4, 60000, 100, LAB_TIMEOUT_MS);
    struct ch_table target = plain_target("t");
    /* Altered after it was loaded: harmlessly, then not. */
    lab_sql("ALTER TABLE " LAB_DATABASE ".t ADD COLUMN z UInt64 DEFAULT 5");
    struct scratch *altered = acquire(&target);
    /* Its parts have the new column, so that must not be altered again. */
    ck_assert_ptr_nonnull(strstr(altered->schema, "\"z\":["));
    insert(altered, "(d, k, z)", "SELECT toDate('2024-01-01'), 1, 1");
    give_back(altered);
    lab_sql("ALTER TABLE " LAB_DATABASE ".t MODIFY COLUMN v String");
    expect_acquire_fails(&target, CHXA_E_SCHEMA_CHANGED, "column v");
    /* Another one has its name, and not the columns of its keys. */
    const char *sync = lab_is_new() ? " SYNC" : "";
    lab_sql("DROP TABLE " LAB_DATABASE ".t%s", sync);
    lab_sql("CREATE TABLE " LAB_DATABASE
            ".t (n UInt64) ENGINE = MergeTree PARTITION BY tuple() ORDER BY n");
    expect_acquire_fails(&target, CHXA_E_SCHEMA_CHANGED, "was altered");
    /* Dropped. */
    lab_sql("DROP TABLE " LAB_DATABASE ".t%s", sync);
    expect_acquire_fails(&target, CHXA_E_TARGET_NOT_FOUND, "does not exist");
    ch_table_clear(&target);
    /* An engine that cannot be. */
    target = plain_target("u");
    free(target.engine_full);
    target.engine_full = mem_strdup("NoSuchMergeTree ORDER BY k");
    expect_acquire_fails(&target, CHXA_E_TARGET_UNSUPPORTED, "NoSuchMergeTree");
    UNTIL(stats().retired == 0);
    ck_assert_uint_eq(tables_there(), 1); /* the one of z */
    ch_table_clear(&target);
}

START_TEST(test_start_drops_leftovers)
{
    lab_sql("CREATE DATABASE " POOL_DATABASE);
    lab_sql("CREATE TABLE " POOL_DATABASE
            ".s_18c0123456789ab_7 (k UInt64) ENGINE = MergeTree ORDER BY k");
    lab_sql("CREATE TABLE " POOL_DATABASE
            ".s_18c0123456789ab_8 (k UInt64) ENGINE = MergeTree ORDER BY k");
    lab_sql("CREATE TABLE " POOL_DATABASE ".s_2024_01 (k UInt64) ENGINE = MergeTree ORDER BY k");
    pool_open(4, 60000, 100, LAB_TIMEOUT_MS);
    ck_assert_uint_eq(tables_there(), 1); /* somebody's own table is left alone */
    ck_assert_uint_eq(stats().dropped, 2);
}

START_TEST(test_close)
{
    struct ch_table target = plain_target("t");
    /* While a table is being made, while somebody waits, and while one is lent. */
    pool_open(2, 60000, 100, LAB_TIMEOUT_MS);
    struct scratch *lent = acquire(&target);
    struct acquired waiting[2] = {{0}, {0}};
    ask(&target, &waiting[0]);
    ask(&target, &waiting[1]);
    lab_waiting = true;
    scratch_pool_close(pool, 3000, pool_closed, NULL);
    while (!waiting[0].done || !waiting[1].done)
        loop_turn(&lab_loop);
    ck_assert_int_eq(waiting[0].code, CHXA_E_CANCELLED);
    ck_assert_int_eq(waiting[1].code, CHXA_E_CANCELLED);
    ck_assert(lab_waiting);
    scratch_release(pool, lent);
    lab_wait();
    pool = NULL;
    ck_assert_uint_eq(tables_there(), 0);
    free(waiting[0].message);
    free(waiting[1].message);
    /* Not started, and at once. */
    struct scratch_config config = {.database = POOL_DATABASE,
                                    .tables = tables,
                                    .tables_max = 1,
                                    .idle_ms = 1000,
                                    .parts_max = 10,
                                    .timeout_ms = 1000};
    ck_assert_int_eq(scratch_pool_new(&lab_loop, lab_client, &config, &pool), 0);
    expect_acquire_fails(&target, CHXA_E_NOT_READY, "not ready");
    pool_shut();
    ch_table_clear(&target);
}

int main(void)
{
    lab_require();
    return suite_main(60, scratch_setup, scratch_teardown, {test_whole_way, LAB_KINDS},
                      {test_reuse, 1}, {test_successor, 1}, {test_altered_meanwhile, 1},
                      {test_old_syntax, 1}, {test_emptied, 1}, {test_waiting, 1},
                      {test_idle_dropped, 1}, {test_retire, 1}, {test_dropped_behind_our_back, 1},
                      {test_create_fails, 1}, {test_start_drops_leftovers, 1}, {test_close, 1});
}

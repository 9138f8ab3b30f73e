/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction's journal: what its lines say in the end, and what lines that were cut short do not say.
 */
#include "base/clock.h"
#include "base/mem.h"
#include "lib/suite.h"
#include "staging/staging_journal.h"
#include "unit/record/record_fixture.h"
#include "unit/staging/part_lab.h"

#include <signal.h>
#include <sys/resource.h>

static int staged;
static struct staging_journal journal;

static void journal_setup(void)
{
    setup();
    staged = open(base, O_RDONLY | O_DIRECTORY);
    journal = (struct staging_journal){0};
}

static void journal_teardown(void)
{
    staging_journal_clear(&journal);
    close(staged);
    teardown();
}

static struct staged_note note_of(uint64_t number)
{
    staging_journal_clear(&journal);
    ck_assert_int_eq(staging_journal_read(staged, &journal), 0);
    return staging_journal_note(&journal, number);
}

static void add(const char *text)
{
    struct buf lines = {0};
    buf_puts(&lines, text);
    ck_assert_int_eq(staging_journal_add(staged, &lines, true), 0);
    buf_clear(&lines);
}

START_TEST(test_sent_and_back)
{
    ck_assert(!note_of(5).sent);
    add("sent 3 4 5 9 ;\n");
    ck_assert(!note_of(2).sent && note_of(3).sent && note_of(5).sent && !note_of(6).sent &&
              note_of(9).sent);
    add("back 4 ;\n");
    ck_assert(note_of(3).sent && !note_of(4).sent && note_of(5).sent);
    add("sent 4 log 17 ids 30 ;\n");
    struct staged_note note = note_of(4);
    ck_assert(note.sent && note.counts.log == 17 && note.counts.ids == 30);
}

START_TEST(test_clone)
{
    struct buf line = {0};
    struct staged_note made = {
        .number = 7, .inode = 11, .birth_ns = 12, .hash = "0123456789abcdef0123456789abcdef"};
    staging_journal_write(&made, &line);
    add("sent 7 ;\nseen 7 all_0_0_0 ;\n");
    ck_assert_ptr_null(note_of(7).seen); /* of no clone */
    ck_assert_int_eq(staging_journal_add(staged, &line, false), 0);
    struct staged_note note = note_of(7);
    ck_assert(!note.sent && note.inode == 11 && note.birth_ns == 12);
    ck_assert_str_eq(note.hash, "0123456789abcdef0123456789abcdef");
    ck_assert(note.age_ms >= 0 && note.age_ms < 60000);
    add("sent 7 ;\nseen 7 all_17_17_0 ;\n");
    ck_assert_str_eq(note_of(7).seen, "all_17_17_0");
    add("anew 7 ;\n");
    note = note_of(7);
    ck_assert(!note.sent && note.inode == 0 && note.seen == NULL && note.anew == 1);
    add("clone 7 inode 13 birth 0 hash - made 5@00000000-0000-0000-0000-000000000000 ;\n");
    note = note_of(7);
    ck_assert(note.inode == 13 && note.anew == 1 && note.age_ms == -1);
    ck_assert_str_eq(note.hash, "");
    buf_clear(&line);
}

/* Each line cut at each place says nothing, and does not spoil the next. */
START_TEST(test_cut_anywhere)
{
    static const char line[] = "sent 100 199 300 ;\n";
    for (size_t len = 0; len < sizeof line - 2; len++) {
        char cut[sizeof line] = {0};
        memcpy(cut, line, len);
        make_file(base, "journal", cut);
        ck_assert_msg(!note_of(100).sent && !note_of(10).sent && !note_of(1).sent, "%s", cut);
        add("sent 7 ;\n");
        ck_assert_msg(note_of(7).sent && !note_of(100).sent && !note_of(1).sent, "%s", cut);
    }
}

START_TEST(test_strange)
{
    static const char *const lines[] = {
        "",
        " ;",
        "sent ;",
        "sent",
        "sent x ;",
        "sent 5-4 ;",
        "sent -5 ;",
        "sent 0-99999999999999999999 ;",
        "sent 0-18446744073709551615 ;",
        "sent 5 log ;",
        "sent 5 log 1 ids ;",
        "back",
        "clone 5 ;",
        "clone 5 inode 1 birth 2 hash 0123456789abcdef0123456789abcdef0 made 1@x ;",
        "seen 5 x",
        "seen x ;",
        "SENT 5 ;",
        "sent\t5 ;",
        "sent 5;",
        "sent 5 ; "};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        char *text = mem_printf("%s\nsent 6 ;\n", lines[i]);
        make_file(base, "journal", text);
        struct staged_note note = note_of(5);
        ck_assert_msg(!note.sent && note.inode == 0 && note.seen == NULL, "%s", lines[i]);
        ck_assert_msg(note_of(6).sent, "%s", lines[i]);
        free(text);
    }
}

/* A power cut can leave a file's new length without its content. */
START_TEST(test_zeros)
{
    add("sent 5 ;\n");
    int fd = open(path_of(base, "journal"), O_WRONLY | O_APPEND);
    ck_assert_int_eq(write(fd, "sent 6\0\0\0\0", 10), 10);
    close(fd);
    add("sent 7 ;\n");
    ck_assert(note_of(5).sent && !note_of(6).sent && note_of(7).sent);
}

/* A commit that was tried for days: the same is said in few lines. */
START_TEST(test_shorten)
{
    static const char clone[] =
        "clone 7 inode 13 birth 5 hash 0123456789abcdef0123456789abcdef made 5@- ;\n";
    struct buf many = {0};
    for (int i = 0; i < 5000; i++)
        buf_puts(&many, "sent 6 7 8 9 ;\nback 6 7 8 9 ;\n");
    add(buf_str(&many));
    buf_clear(&many);
    add("sent 6 ;\nanew 7 ;\nanew 7 ;\n");
    add(clone);
    add("seen 7 all_17_17_0 ;\nsent 7 log 17 ids 30 ;\n");
    ck_assert(!note_of(9).sent && journal.bytes > 100000);
    ck_assert_int_eq(staging_journal_shorten(staged, &journal), 0);
    struct staged_note note = note_of(7);
    ck_assert(journal.bytes < 300 && note.sent && note.inode == 13 && note.birth_ns == 5);
    ck_assert(note.anew == 2 && note.age_ms == -1 && note.counts.log == 17 &&
              note.counts.ids == 30);
    ck_assert_str_eq(note.seen, "all_17_17_0");
    ck_assert_str_eq(note.hash, "0123456789abcdef0123456789abcdef");
    ck_assert(note_of(6).sent && !note_of(8).sent);
    size_t bytes = journal.bytes;
    ck_assert_int_eq(staging_journal_shorten(staged, &journal), 0); /* it is short */
    ck_assert(note_of(6).sent && journal.bytes == bytes);
}

/* Once a commit is decided, the store has the writes: what each ALTER reads need not have them. */
START_TEST(test_shorten_writes)
{
    struct buf line = {0};
    struct stat status;
    buf_puts(&line, "write ");
    for (size_t i = 0; i < 10000; i++)
        buf_puts(&line, "0123456789");
    buf_puts(&line, " ;\n");
    for (size_t i = 0; i < 11; i++) {
        ck_assert_int_eq(staging_journal_add(staged, &line, false), 0);
        add("sent 5 ;\n");
        ck_assert(note_of(5).sent);
        ck_assert_int_eq(staging_journal_shorten(staged, &journal), 0);
        ck_assert_int_eq(fstatat(staged, "journal", &status, 0), 0);
        ck_assert_int_eq(status.st_size < 1000, i == 10);
    }
    ck_assert(note_of(5).sent && !note_of(6).sent);
    buf_clear(&line);
}

/* ---- writes ---- */

#define BEGUN_MS 1766073600000

/* An INSERT's entries, numbered from seq on. */
static int add_writes(uint64_t seq, size_t n)
{
    struct chxa_write writes[4];
    ck_assert_uint_le(n, 4);
    for (size_t i = 0; i < n; i++) {
        writes[i] = fixture_write();
        writes[i].seq = seq + i;
        writes[i].view = i ? strdup("db.view") : NULL;
    }
    int code = staged_writes_add(root, XID, writes, n, &err);
    for (size_t i = 0; i < n; i++)
        chxa_write_clear(&writes[i]);
    return code;
}

/* The writes that are there, as a sum of 1 << seq; -1: there is no home. */
static int read_writes(int64_t created_ms)
{
    char missing[] = "/no/such/root";
    char *const roots[] = {missing, root};
    struct chxa_record record = {.xid = strdup(XID), .created_ms = created_ms};
    const char *home;
    struct error error = {0};
    int code = staged_writes_read(roots, 2, &record, &home, &error);
    ck_assert_int_eq(code, home ? 0 : CHXA_E_IO_FAILED);
    ck_assert_int_eq(error.code,
                     CHXA_E_IO_FAILED); /* of the missing one, should the journal have been there */
    error_clear(&error);
    int sum = 0;
    for (size_t i = 0; i < record.n_writes; i++)
        sum += 1 << record.writes[i].seq;
    ck_assert(home == NULL || home == root);
    ck_assert(home || sum == 0);
    chxa_record_clear(&record);
    return home ? sum : -1;
}

START_TEST(test_writes)
{
    ck_assert_int_eq(read_writes(BEGUN_MS), -1);
    ck_assert_int_eq(add_writes(1, 1),
                     CHXA_E_ROLLBACK_ONLY); /* no journal: there may have been others in it */
    ck_assert_int_eq(read_writes(BEGUN_MS), -1);
    ck_assert_int_eq(staged_writes_begin(root, XID, BEGUN_MS, &err), 0);
    ck_assert_int_eq(read_writes(BEGUN_MS), 0);
    ck_assert_int_eq(add_writes(1, 1), 0);
    ck_assert_int_eq(add_writes(2, 3), 0);
    ck_assert_int_eq(staged_writes_begin(root, XID, BEGUN_MS, &err), 0);
    ck_assert_int_eq(read_writes(BEGUN_MS), 2 + 4 + 8 + 16);
    /* The id again, years later, in what the first one left. */
    ck_assert_int_eq(read_writes(BEGUN_MS + 1), -1);
    ck_assert_int_eq(staged_writes_begin(root, XID, BEGUN_MS + 1, &err), 0);
    ck_assert_int_eq(add_writes(5, 1), 0);
    ck_assert_int_eq(read_writes(BEGUN_MS + 1), 32);
}

static int add_merged(uint64_t seq)
{
    struct chxa_write write = fixture_write();
    write.seq = seq;
    write.merged = mem_strdup("202401");
    int code = staged_writes_add(root, XID, &write, 1, &err);
    chxa_write_clear(&write);
    return code;
}

START_TEST(test_a_merged_entry_replaces_the_earlier_one)
{
    ck_assert_int_eq(staged_writes_begin(root, XID, BEGUN_MS, &err), 0);
    ck_assert_int_eq(add_writes(1, 3), 0);
    ck_assert_int_eq(add_merged(3), 0);
    ck_assert_int_eq(add_merged(1), 0);
    ck_assert_int_eq(read_writes(BEGUN_MS), 2 + 4 + 8);
    ck_assert_int_eq(add_merged(4), 0); /* the line of that write is lost */
    ck_assert_int_eq(read_writes(BEGUN_MS), -1);
}

/* A disk that is full after so many bytes more: the INSERT is there as a whole or not at all, and so is the next one. */
START_TEST(test_full_disk)
{
    char *path = mem_printf("%s/chxa/t-" XID "/journal", root);
    struct rlimit limit, small;
    signal(SIGXFSZ, SIG_IGN);
    getrlimit(RLIMIT_FSIZE, &limit);
    small = limit;
    unsigned n_there = 0;
    for (unsigned room = 0; room < 4000; room += room < 20 || room > 1900 ? 1 : 97) {
        struct stat status;
        remove(path);
        ck_assert_int_eq(staged_writes_begin(root, XID, BEGUN_MS, &err), 0);
        ck_assert_int_eq(stat(path, &status), 0);
        small.rlim_cur = (rlim_t)status.st_size + room;
        setrlimit(RLIMIT_FSIZE, &small);
        int code = add_writes(1, 2);
        setrlimit(RLIMIT_FSIZE, &limit);
        ck_assert(code == 0 || code == CHXA_E_IO_FAILED);
        n_there += code == 0;
        ck_assert_int_eq(read_writes(BEGUN_MS), code ? 0 : 2 + 4);
        ck_assert_int_eq(add_writes(3, 1), 0);
        ck_assert_int_eq(read_writes(BEGUN_MS), 8 + (code ? 0 : 2 + 4));
    }
    ck_assert_uint_gt(n_there, 10);
    free(path);
}

/* No more is taken than the commit can read. */
START_TEST(test_long_journal)
{
    char *path = mem_printf("%s/chxa/t-" XID "/journal", root);
    ck_assert_int_eq(staged_writes_begin(root, XID, BEGUN_MS, &err), 0);
    ck_assert_int_eq(add_writes(1, 1), 0);
    ck_assert_int_eq(truncate(path, (off_t)128 << 20), 0);
    ck_assert_int_eq(add_writes(2, 1), CHXA_E_TOO_MANY_PARTS);
    ck_assert_int_eq(read_writes(BEGUN_MS), 2);
    free(path);
}

START_TEST(test_damaged_writes)
{
    ck_assert_int_eq(staged_writes_begin(root, XID, BEGUN_MS, &err), 0);
    ck_assert_int_eq(add_writes(1, 1), 0);
    const char *folder = path_of(root, "chxa/t-" XID);
    int fd = open(path_of(folder, "journal"), O_WRONLY | O_APPEND);
    ck_assert_int_eq(write(fd, "write [{}] ;\n", 13), 13);
    close(fd);
    ck_assert_int_eq(read_writes(BEGUN_MS), -1);
}

int main(void)
{
    return suite_main(0, journal_setup, journal_teardown, {test_sent_and_back, 1}, {test_clone, 1},
                      {test_cut_anywhere, 1}, {test_strange, 1}, {test_zeros, 1}, {test_shorten, 1},
                      {test_shorten_writes, 1}, {test_writes, 1}, {test_full_disk, 1},
                      {test_long_journal, 1}, {test_damaged_writes, 1},
                      {test_a_merged_entry_replaces_the_earlier_one, 1});
}

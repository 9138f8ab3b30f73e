/* SPDX-License-Identifier: Apache-2.0
 *
 * Staged parts go through a stream into another root: whole, in pieces, cut, flipped and forged.
 */
#include "staging/stream/part_stream.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "lib/suite.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"
#include "staging/stream/part_frame.h"
#include "unit/staging/part_lab.h"

#include <signal.h>
#include <sys/resource.h>

#define COPY    "copy-1"
#define N_PARTS 2

static char far[96]; /* the receiver's root */
static char *far_roots[] = {far};
static struct chxa_part sent[N_PARTS];
static struct chxa_write got;
static struct buf stream;
static uint64_t last_number;
static unsigned seed = 46;

static size_t below(size_t n)
{
    return (size_t)rand_r(&seed) % n;
}

/* ---- parts, as ClickHouse writes them ---- */

static void list(const char *folder, const char *name, uint64_t bytes, struct city_hash hash)
{
    struct part_checksums listed;
    struct buf text = {0};
    int dir = dirs_open(folder);
    ck_assert_int_eq(part_checksums_read(dir, &listed), 0);
    part_checksums_add(&listed, name, bytes, hash, &text);
    ck_assert_int_eq(dirs_put_file(dir, CHECKSUMS_FILE, text.data, text.len, 0640, false), 0);
    part_checksums_clear(&listed);
    buf_clear(&text);
    close(dir);
}

static void add_listed(const char *folder, const char *name, const char *text)
{
    struct city_hash hash = {0, 0};
    for (size_t at = 0, len = strlen(text); at < len; at += PART_PIECE_BYTES)
        hash = city_hash_128_seeded(
            text + at, len - at < PART_PIECE_BYTES ? len - at : PART_PIECE_BYTES, hash);
    make_file(folder, name, text);
    list(folder, name, strlen(text), hash);
}

static void make_folder(const char *folder, size_t data_bytes)
{
    static const char none[] = "checksums format version: 3\n"; /* and a count of 0 */
    char *data = mem_alloc(data_bytes + 1);
    for (size_t i = 0; i < data_bytes; i++)
        data[i] = (char)(1 + below(255));
    ck_assert_int_eq(mkdir(folder, 0750), 0);
    int dir = dirs_open(folder);
    ck_assert_int_eq(dirs_put_file(dir, CHECKSUMS_FILE, none, sizeof none, 0640, false), 0);
    close(dir);
    add_listed(folder, "data.bin", data);
    add_listed(folder, "empty.bin", "");
    add_listed(folder, "count.txt", "7");
    make_file(folder, "columns.txt", "columns format version: 1\n");
    free(data);
}

static void add_projection(const char *part, const char *name)
{
    char *folder = mem_printf("%s/%s", part, name), hex[PART_HASH_BYTES + 1];
    struct city_hash hash;
    make_folder(folder, 100);
    int dir = dirs_open(folder);
    ck_assert_int_eq(part_mark_hash(dir, hex), 0);
    hash.low = strtoull(hex + 16, NULL, 16);
    hex[16] = '\0';
    hash.high = strtoull(hex, NULL, 16);
    list(part, name, 101, hash);
    close(dir);
    free(folder);
}

static void stream_setup(void)
{
    static const char *const names[N_PARTS] = {"202402_1_1_0", "202401_2_2_0"};
    setup();
    snprintf(far, sizeof far, "%s/far", base);
    ck_assert_int_eq(mkdir(far, 0755), 0);
    ck_assert_int_eq(staged_writes_begin(far, COPY, 1, &err), 0);
    for (unsigned i = 0; i < N_PARTS; i++) {
        char *part = mem_printf("%s/%s", table, names[i]);
        make_folder(part, i ? 2 * PART_PIECE_BYTES : 2 * PART_PIECE_BYTES + 5);
        if (i == 0) {
            add_projection(part, "p.proj");
            add_projection(part, "q.proj");
            make_file(part, "skp_idx_t.gin_dict", "words");
            list(part, "skp_idx_t.gin_dict", 0, (struct city_hash){0, 0});
        }
        ck_assert_int_eq(
            part_link(table, names[i], false, root, 0, XID, 10 + i, "a mark", 3, &sent[i], &err),
            0);
        free(part);
    }
}

static void forget_got(void)
{
    got.target = (struct chxa_target){0};
    chxa_write_clear(&got);
}

static void stream_teardown(void)
{
    for (size_t i = 0; i < N_PARTS; i++)
        chxa_part_clear(&sent[i]);
    forget_got();
    buf_clear(&stream);
    teardown();
}

/* ---- both ends ---- */

static char schema_one[] = "{\"columns\":{}}", schema_two[] = "{\"ü\":1}", text[] = "db";
static char *schemas[] = {schema_one, schema_two};

static struct part_stream_head head_of_sent(void)
{
    return (struct part_stream_head){.database = text,
                                     .table = text,
                                     .path = text,
                                     .own_path = text,
                                     .metadata_version = -1,
                                     .schemas = schemas,
                                     .n_schemas = 2,
                                     .quorum = 2,
                                     .n_parts = N_PARTS,
                                     .rows = sent[0].rows + sent[1].rows,
                                     .bytes = sent[0].bytes + sent[1].bytes};
}

static int pack_as(struct part_stream_head head, size_t room)
{
    const struct part_source sources[N_PARTS] = {{root, &sent[0]}, {root, &sent[1]}};
    struct part_pack *packing = part_pack_new(&head, XID, sources);
    char *piece = mem_alloc(room);
    size_t len = room;
    int code = 0;
    buf_clear(&stream);
    while (len == room && (code = part_pack_read(packing, piece, room, &len, &err)) == 0)
        buf_append(&stream, piece, len);
    part_pack_free(packing);
    free(piece);
    return code;
}

static void pack(void)
{
    ck_assert_int_eq(pack_as(head_of_sent(), 1000), 0);
}

static uint64_t new_number(void *arg)
{
    return ++*(uint64_t *)arg;
}

static int count_part(void *arg, int dir, const struct dirent64 *entry)
{
    (void)dir;
    *(int *)arg += strcmp(entry->d_name, JOURNAL_FILE) != 0 && strcmp(entry->d_name, "format") != 0;
    return 0;
}

/* Feeds the stream in pieces of up to piece_max bytes. A failure must leave nothing. */
static int unpack(size_t len, size_t piece_max)
{
    const struct part_destination to = {
        .xid = COPY, .entry = &got, .number = new_number, .arg = &last_number};
    struct part_stream_head head = {0};
    size_t at;
    int n_left = 0, code = part_stream_read_head(stream.data, len, &head, &at, &err);
    if (code || at == 0)
        return code ? code : CHXA_E_BODY_TRUNCATED;
    forget_got();
    got.target = (struct chxa_target){.roots = far_roots, .n_roots = 1};
    struct part_unpack *unpacking = part_unpack_new(&head, stream.data, at, &to);
    for (size_t n; code == 0 && at < len; at += n) {
        n = 1 + below(piece_max < len - at ? piece_max : len - at);
        code = part_unpack_put(unpacking, stream.data + at, n, &err);
    }
    code = code ? code : part_unpack_end(unpacking, &err);
    if (code) {
        part_unpack_discard(unpacking);
        ck_assert_int_eq(dirs_each(dirs_open(path_of(far, "chxa/t-" COPY)), count_part, &n_left),
                         0);
        ck_assert_int_eq(n_left, 0);
        ck_assert_uint_eq(got.n_parts, 0);
    }
    part_unpack_free(unpacking);
    part_stream_head_clear(&head);
    return code;
}

static void assert_refused(int code, const char *words)
{
    ck_assert_int_eq(unpack(stream.len, 5000), code);
    ck_assert_msg(strstr(error_message(&err), words), "%s", error_message(&err));
}

/* arg: the other folder. */
static int compare_entry(void *arg, int dir, const struct dirent64 *entry)
{
    char ours[HASH_HEX_BYTES + 1], theirs[HASH_HEX_BYTES + 1];
    int other = *(int *)arg, below_other = dirs_open_at(other, entry->d_name);
    if (below_other >= 0) {
        ck_assert_int_eq(dirs_each(dirs_open_at(dir, entry->d_name), compare_entry, &below_other),
                         0);
        return close(below_other);
    }
    ck_assert_int_eq(dirs_file_hash(dir, entry->d_name, ours), 0);
    ck_assert_int_eq(dirs_file_hash(other, entry->d_name, theirs), 0);
    ck_assert_str_eq(ours, theirs);
    return 0;
}

static const char *sent_file(const char *name)
{
    return path_of(path_of(root, "chxa/t-" XID "/10"), name);
}

/* ---- tests ---- */

static const size_t piece_sizes[] = {1, 7, PART_PIECE_BYTES, 1 << 20};

START_TEST(test_round_trip)
{
    sent[1].disk = 5; /* the receiver has fewer disks */
    ck_assert_int_eq(pack_as(head_of_sent(), piece_sizes[_i]), 0);
    ck_assert_msg(unpack(stream.len, piece_sizes[_i]) == 0, "%s", error_message(&err));
    ck_assert_uint_eq(got.n_parts, N_PARTS);
    ck_assert_uint_eq(got.rows, 14);
    ck_assert_str_eq(got.parts[0].name, "202402_1_1_0");
    ck_assert_str_eq(got.parts[1].name, "202401_2_2_0");
    struct staging_journal journal;
    int staged = dirs_open(path_of(far, "chxa/t-" COPY)), failure = 0;
    ck_assert_int_eq(staging_journal_read(staged, &journal), 0);
    for (size_t i = 0; i < N_PARTS; i++) {
        const struct chxa_part *part = &got.parts[i];
        struct staged_entry_name name = staged_part_name(part->number);
        ck_assert_str_eq(part->partition_id, sent[i].partition_id);
        ck_assert_str_eq(part->checksum, sent[i].checksum);
        ck_assert(part->rows == sent[i].rows && part->bytes == sent[i].bytes && part->disk == 0);
        ck_assert_uint_eq(part->inode, dirs_inode(staged, name.text, &failure));
        ck_assert(staging_journal_note(&journal, part->number).linked);
        int copy = dirs_open_at(staged, name.text);
        int original =
            dirs_open_below(path_of(root, "chxa/t-" XID), staged_part_name(sent[i].number).text);
        ck_assert_int_eq(dirs_each(dirs_open_at(copy, "."), compare_entry, &original), 0);
        ck_assert_int_eq(dirs_each(original, compare_entry, &copy), 0);
        close(copy);
    }
    staging_journal_clear(&journal);
    close(staged);
}

START_TEST(test_head)
{
    struct part_stream_head head = {0};
    size_t used, none;
    pack();
    ck_assert_int_eq(part_stream_read_head(stream.data, stream.len, &head, &used, &err), 0);
    ck_assert(head.view == NULL && head.zookeeper == NULL && head.metadata_version == -1);
    ck_assert(head.quorum == 2 && head.n_parts == N_PARTS && head.n_schemas == 2);
    ck_assert_str_eq(head.schemas[1], schema_two);
    part_stream_head_clear(&head);
    for (size_t len = 0; len < used; len++) {
        ck_assert_int_eq(part_stream_read_head(stream.data, len, &head, &none, &err), 0);
        ck_assert_uint_eq(none, 0);
    }
    char *format = strchr(stream.data, '1');
    bytes_put(format + 2 + FRAME_CONTENT_LEN, PART_STREAM_HEAD_BYTES_MAX + 1, 8);
    assert_refused(CHXA_E_INVALID_REQUEST, "at most");
    *format = '2';
    assert_refused(CHXA_E_INVALID_REQUEST, "only in format 1");
}

START_TEST(test_any_damage)
{
    pack();
    for (int round = 0; round < 300; round++) {
        ck_assert_int_eq(
            unpack(round < 80 ? stream.len - 1 - (size_t)round : below(stream.len), 5000),
            CHXA_E_BODY_TRUNCATED);
        size_t at = below(stream.len);
        char before = stream.data[at];
        stream.data[at] = (char)(before ^ 1 << below(8));
        int code = unpack(stream.len, 5000);
        ck_assert_msg(code == CHXA_E_INVALID_REQUEST || code == CHXA_E_PARTS_LOST ||
                          code == CHXA_E_BODY_TRUNCATED,
                      "byte %zu: %d %s", at, code, error_message(&err));
        stream.data[at] = before;
    }
    buf_puts(&stream, "P");
    assert_refused(CHXA_E_INVALID_REQUEST, "after its end");
    ck_assert_int_eq(unpack(stream.len - 1, 5000), 0);
}

/* The sender seals whatever its disk has. NULL: the file is gone. */
static const struct {
    const char *file, *content, *words;
} damages[] = {
    {"count.txt", "8", "count.txt has another hash"},
    {"data.bin", "short", "data.bin has another size"},
    {"data.bin", NULL, "data.bin is missing"},
    {"columns.txt", NULL, "columns.txt is missing"},
    {PART_MARK_FILE, NULL, PART_MARK_FILE " is missing"},
    {"p.proj/count.txt", "8", "count.txt has another hash"},
    {"q.proj/empty.bin", NULL, "empty.bin is missing"},
    {"r.proj", "", "r.proj is not a folder"},
};

START_TEST(test_damage_at_the_sender)
{
    if (damages[_i].content)
        make_file(sent_file(""), damages[_i].file, damages[_i].content);
    else
        ck_assert_int_eq(unlink(sent_file(damages[_i].file)), 0);
    pack();
    assert_refused(CHXA_E_PARTS_LOST, damages[_i].words);
}

START_TEST(test_other_lists)
{
    add_listed(sent_file("p.proj"), "a", "");
    pack();
    assert_refused(CHXA_E_PARTS_LOST, "checksums.txt has changed");
    folder_remove(sent_file("p.proj"));
    pack();
    assert_refused(CHXA_E_PARTS_LOST, "p.proj is missing");
    ck_assert_int_eq(rename(sent_file("q.proj"), sent_file("r.proj")), 0);
    pack();
    assert_refused(CHXA_E_PARTS_LOST, "r.proj is not one of its projections");
    add_listed(sent_file(""), "a", "");
    pack();
    assert_refused(CHXA_E_PARTS_LOST, "checksums.txt has changed");
    make_file(sent_file(""), CHECKSUMS_FILE, "nonsense");
    ck_assert_int_eq(pack_as(head_of_sent(), 1000), CHXA_E_PARTS_LOST);
    folder_remove(path_of(root, "chxa"));
    ck_assert_int_eq(pack_as(head_of_sent(), 1000), CHXA_E_PARTS_LOST);
}

START_TEST(test_other_records)
{
    for (int change = 0; change < 5; change++) {
        struct part_stream_head head = head_of_sent();
        uint64_t *counts[] = {&head.rows, &head.bytes, &head.n_parts};
        *counts[change % 3] += change < 3 ? UINT64_MAX : 1;
        ck_assert_int_eq(pack_as(head, 1000), 0);
        assert_refused(CHXA_E_INVALID_REQUEST, "do not add up");
    }
    sent[1].rows++;
    pack();
    assert_refused(CHXA_E_PARTS_LOST, "rows are not as many");
    sent[0].bytes += 1000;
    pack();
    assert_refused(CHXA_E_PARTS_LOST, "fewer bytes");
    sent[0].bytes -= 2000;
    pack();
    assert_refused(CHXA_E_PARTS_LOST, "more bytes");
    mem_replace(&sent[0].name, "detached");
    pack();
    assert_refused(CHXA_E_INVALID_REQUEST, "no valid name");
}

static const struct {
    enum frame_kind kind;
    const char *name, *words;
} forgeries[] = {
    {FRAME_FILE, "../journal", "plain file"},  {FRAME_FILE, "a/b", "plain file"},
    {FRAME_FILE, "..", "plain file"},          {FRAME_FILE, "", "plain file"},
    {FRAME_PROJECTION, ".", "plain file"},     {FRAME_FILE, "empty.bin", "twice"},
    {FRAME_FILE, CHECKSUMS_FILE, "twice"},     {FRAME_HEAD, "a", "out of place"},
    {FRAME_PART, "all_1_1_0", "out of place"},
};

/* The frame takes the place of the last one. */
START_TEST(test_forged_frames)
{
    pack();
    stream.len -= FRAME_NAME + HASH_HEX_BYTES;
    frame_begin(forgeries[_i].kind, forgeries[_i].name, 0, &stream);
    assert_refused(CHXA_E_INVALID_REQUEST, forgeries[_i].words);
}

START_TEST(test_too_many_files)
{
    pack();
    stream.len -= FRAME_NAME + HASH_HEX_BYTES;
    for (unsigned i = 0; i < 100; i++)
        frame_begin(FRAME_FILE, staged_part_name(i).text, 0, &stream);
    assert_refused(CHXA_E_PARTS_LOST, "too many");
}

START_TEST(test_disk_refuses)
{
    struct rlimit limit;
    pack();
    signal(SIGXFSZ, SIG_IGN);
    getrlimit(RLIMIT_FSIZE, &limit);
    struct part_stream_head head = {0};
    size_t at;
    ck_assert_int_eq(part_stream_read_head(stream.data, stream.len, &head, &at, &err), 0);
    got.target = (struct chxa_target){.roots = far_roots, .n_roots = 1};
    struct part_unpack *unpacking =
        part_unpack_new(&head, stream.data, at,
                        &(struct part_destination){
                            .xid = COPY, .entry = &got, .number = new_number, .arg = &last_number});
    /* No assertion in between: each writes to a file. */
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){PART_PIECE_BYTES, limit.rlim_max});
    int code = part_unpack_put(unpacking, stream.data + at, stream.len - at, &err);
    setrlimit(RLIMIT_FSIZE, &limit);
    ck_assert_int_eq(code, CHXA_E_IO_FAILED);
    ck_assert(exists(path_of(far, "chxa/t-" COPY "/1/data.bin")));
    part_unpack_discard(unpacking);
    ck_assert(!exists(path_of(far, "chxa/t-" COPY "/1")));
    part_unpack_free(unpacking);
    part_stream_head_clear(&head);
}

int main(void)
{
    return suite_main(0, stream_setup, stream_teardown, {test_round_trip, ROWS(piece_sizes)},
                      {test_head, 1}, {test_any_damage, 1},
                      {test_damage_at_the_sender, ROWS(damages)}, {test_other_lists, 1},
                      {test_other_records, 1}, {test_forged_frames, ROWS(forgeries)},
                      {test_too_many_files, 1}, {test_disk_refuses, 1});
}

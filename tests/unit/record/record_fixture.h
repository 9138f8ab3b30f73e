/* SPDX-License-Identifier: Apache-2.0
 *
 * A record and a write with every field of record.def set, for its tests; the caller clears them.
 */
#ifndef CHXA_TESTS_RECORD_FIXTURE_H
#define CHXA_TESTS_RECORD_FIXTURE_H

#include "base/mem.h"
#include "record/record.h"

#define HASH_A "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

/* What a field of each kind holds: texts with all that the kind allows, numbers that no double holds, and no two alike. */
#define FIXTURE_ID(name)    mem_strdup("job-7:12.3_" #name)
#define FIXTURE_URL(name)   mem_strdup("http://10.0.0.1:8124/" #name)
#define FIXTURE_OP_ID(name) mem_strdup("n1/9/" #name)
#define FIXTURE_META(name)  mem_strdup("{\"" #name "\": [18446744073709551615, 0.10, \"\\u0000\"]}")
#define FIXTURE_REASON(name)    mem_strdup(#name " \"quoted\" \\ \n\t\x01 \xf0\x9f\x98\x80")
#define FIXTURE_NAME(name)      mem_strdup(#name "`b\"'\\ .\n\xe6\xbc\xa2\xe5\xad\x97; DROP")
#define FIXTURE_SCHEMA(name)    mem_strdup("{\"columns\":[[\"" #name "\\u0000\",\"UInt8\"]]}")
#define FIXTURE_PART_NAME(name) mem_printf("%s_%ju_%ju_0", prefix, (uintmax_t)n, (uintmax_t)n)
#define FIXTURE_PARTITION(name) mem_strdup(partition)
#define FIXTURE_HASH(name)      HASH_A
#define FIXTURE_NUMBER(name)    (INT64_MAX - __COUNTER__)
#define FIXTURE_TIME(name)      (1700000000123 + __COUNTER__)
#define FIXTURE_DISK(name)      1
#define FIXTURE_FLAG(name)      true
#define FIXTURE_CAUSES(name)    (CAUSE_TIMED_OUT | CAUSE_RESTORED)
#define FIXTURE_STATE(name)     CHXA_COMMITTING
#define FIXTURE_HEURISTIC(name) CHXA_HEURISTIC_MIXED

static inline struct chxa_record fixture_record(void)
{
    struct chxa_record record = {
#define RECORD(kind, name, stored, shown) .name = FIXTURE_##kind(name),
#include "record/record.def"
        .version = 5,
        .discarded = mem_array(2, sizeof(struct chxa_range)),
        .n_discarded = 2,
    };
    record.discarded[0] = (struct chxa_range){1000000000000001u, 1000000000000001u};
    record.discarded[1] = (struct chxa_range){1000000000000003u, INT64_MAX};
    /* They would decide the format. */
    record.deletes = record.awaits_active = record.by_statement = false;
    return record;
}

static inline struct chxa_part fixture_part(const char *prefix, const char *partition, uint64_t n)
{
    struct chxa_part part = {
#define PART(kind, name, stored, shown) .name = FIXTURE_##kind(name),
#include "record/record.def"
    };
    part.number = n;
    return part;
}

/* An INSERT's own entry: no view made it. It appends; test_record_overwrite.c has the other kind. */
static inline struct chxa_write fixture_write(void)
{
    struct chxa_write write = {
#define WRITE(kind, name, stored, shown)  .name = FIXTURE_##kind(name),
#define TARGET(kind, name, stored, shown) .target.name = FIXTURE_##kind(name),
#include "record/record.def"
        .target.roots = mem_array(2, sizeof(char *)),
        .target.n_roots = 2,
        .parts = mem_array(2, sizeof(struct chxa_part)),
        .n_parts = 2,
    };
    mem_replace(&write.view, NULL);
    chxa_write_set_shares(&write, "[{\"node\":\"n2\",\"id\":\"share.1\",\"cluster\":\"main\","
                                  "\"shard\":2,\"rows\":10,\"bytes\":990,\"parts\":1}]");
    mem_replace(&write.overwrite, NULL);
    mem_replace(&write.condition, NULL);
    write.awaits_active = write.by_statement = false;
    mem_replace(&write.merged, NULL);  /* in a journal, it would replace another entry */
    mem_replace(&write.repeats, NULL); /* likewise */
    write.target.roots[0] = mem_strdup("/var/lib/clickhouse/chxa");
    write.target.roots[1] = mem_strdup("/mnt/d2/chxa");
    write.parts[0] = fixture_part("202401", "202401", 1000000000000001u);
    write.parts[1] = fixture_part("20240101_20240131", "", INT64_MAX); /* of the old syntax */
    return write;
}

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Which staging folders are set aside, and for whom they are moved back.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "op/txn/saved.h"
#include "op/txn/txn.h"
#include "unit/record/record_fixture.h"
#include "unit/staging/part_lab.h"

#define FOLDER "t-" XID

static struct chxa_record record; /* of a prepared transaction with one part */

static void prepare(void)
{
    setup();
    make_part(table, "all_1_1_0", "1");
    record = fixture_record();
    mem_replace(&record.xid, XID);
    mem_replace(&record.abandoned_by, NULL);
    record.n_discarded = 0;
    record.writes = mem_array(1, sizeof *record.writes);
    record.n_writes = 1;
    record.writes[0] = fixture_write();
    struct chxa_write *write = &record.writes[0];
    mem_replace(&write->target.roots[0], root);
    chxa_part_clear(&write->parts[1]);
    chxa_part_clear(&write->parts[0]);
    write->parts[0] = link_part("all_1_1_0", 5);
    write->n_parts = 1;
    char *text = NULL, *const roots[] = {root};
    ck_assert_int_eq(saved_text(&record, NULL, &text, &err), 0);
    ck_assert_int_eq(staged_note_record(XID, roots, 1, text, false, &err), 0);
    free(text);
}

static void clean(void)
{
    chxa_record_clear(&record);
    teardown();
}

static bool put_away(const struct chxa_record *ended)
{
    bool kept;
    ck_assert_int_eq(saved_put_away(root, XID, ended, &kept, &err), 0);
    ck_assert(!exists(path_of(root, "chxa/" FOLDER)));
    ck_assert_int_eq(exists(path_of(root, "chxa/lost/" FOLDER "/5")), kept);
    return kept;
}

static bool put_back(void)
{
    bool done;
    char *text = NULL;
    ck_assert_int_eq(saved_text(&record, NULL, &text, &err), 0);
    ck_assert_int_eq(saved_put_back(root, FOLDER, text, &done, &err), 0);
    free(text);
    ck_assert_int_eq(exists(path_of(root, "chxa/" FOLDER "/record")), done);
    return done;
}

/* A power cut brings a folder back whose removal had not reached the disk. */
START_TEST(rolled_back)
{
    record.state = CHXA_ABORTED;
    ck_assert(!put_away(&record));
}

START_TEST(another_was_rolled_back)
{
    record.state = CHXA_ABORTED;
    record.created_ms++;
    ck_assert(put_away(&record));
}

/* The folder says so when the store has forgotten it. */
START_TEST(abandoned)
{
    char *text;
    bool there;
    record.state = CHXA_ABORTED;
    record.abandoned_by = mem_strdup("n2");
    ck_assert(put_away(&record));
    ck_assert_int_eq(staged_record(root, true, FOLDER, &text, &there, &err), 0);
    ck_assert_ptr_nonnull(strstr(text, "\"abandoned_by\":\"n2\""));
    free(text);
}

START_TEST(a_record_that_cannot_be_encoded)
{
    bool kept;
    record.state = CHXA_ABORTED;
    record.abandoned_by = mem_strdup("no node has this name");
    ck_assert_int_eq(saved_put_away(root, XID, &record, &kept, &err), CHXA_E_INVALID_RECORD);
    ck_assert(exists(path_of(root, "chxa/" FOLDER "/5")));
}

/* A new store begins anew with the numbers of parts. */
START_TEST(another_has_the_number)
{
    ck_assert(put_away(NULL));
    record.writes[0].parts[0].inode++;
    ck_assert(!put_back());
    record.writes[0].parts[0].inode--;
    ck_assert(put_back());
}

/* Killed between "move" and "send": the parts are in detached/, and the rest of the commit needs the folder. */
START_TEST(moved_out)
{
    bool kept, staged = false, left = false;
    ck_assert_int_eq(staged_move_out(root, XID, record.writes[0].parts, 1, target, &err), 0);
    ck_assert_int_eq(saved_put_away(root, XID, NULL, &kept, &err), 0);
    ck_assert(kept);
    ck_assert_int_eq(staged_look(root, true, FOLDER, &record, &staged, &left, &err), 0);
    ck_assert(!staged && left);
    ck_assert(put_back());
}

int main(void)
{
    return suite_main(0, prepare, clean, {rolled_back, 1}, {another_was_rolled_back, 1},
                      {abandoned, 1}, {a_record_that_cannot_be_encoded, 1},
                      {another_has_the_number, 1}, {moved_out, 1});
}

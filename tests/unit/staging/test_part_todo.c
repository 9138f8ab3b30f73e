/* SPDX-License-Identifier: Apache-2.0
 *
 * What is left to do for a part: all combinations of places, and a walk that kills the commit of
 * one part after each of its effects.
 */
#include "lib/suite.h"
#include "staging/part_files.h"

#include <stdlib.h>

static char name[] = "x";

START_TEST(each_place_has_its_action)
{
    for (unsigned bits = 0; bits < 32; bits++) {
        struct part_place place = {.staged = bits & 1,
                                   .note.sent = bits & 2,
                                   .waits = bits & 4 ? name : NULL,
                                   .displaced = (bits & 12) == 12,
                                   .active = bits & 16 ? name : NULL};
        enum part_todo todo = part_todo(&place);
        bool anywhere = place.staged || place.waits || place.active;
        /* never attached a second time */
        if (place.active)
            ck_assert_int_eq(todo, PART_DONE);
        /* never given up while the rows are somewhere */
        ck_assert((todo == PART_VANISHED) == (!anywhere && !place.note.sent));
        /* never called done because it is missing */
        if (todo == PART_DONE)
            ck_assert(place.active);
        if (!place.active && place.waits)
            ck_assert_int_eq(todo, place.displaced ? PART_RENAME : PART_ATTACH);
        if (!place.active && !place.waits && place.staged)
            ck_assert_int_eq(todo, PART_MOVE);
    }
}

/* The disk of one part, and what each effect of a commit (and of ClickHouse within it) does to it.
 */
static void effect(struct part_place *disk, enum part_todo todo, unsigned nth)
{
    if (todo == PART_MOVE) {
        disk->staged = false;
        disk->waits = name;
    } else if (todo == PART_RENAME) {
        disk->displaced = false;
    } else if (todo == PART_ATTACH && nth == 0) {
        disk->note.sent = true;
    } else if (todo == PART_ATTACH && nth == 1) { /* attaching_N */
        disk->displaced = true;
    } else if (todo == PART_ATTACH && nth == 2) {
        disk->displaced = false;
        disk->waits = NULL;
        disk->active = name;
    }
}

static const unsigned effects[] = {
    [PART_DONE] = 0, [PART_MOVE] = 1, [PART_ATTACH] = 3, [PART_RENAME] = 1};

/* Runs the plan, dying after `die` effects each time it has begun anew; counts how often the part
 * became active. */
static void run_with_deaths(unsigned die)
{
    struct part_place disk = {.staged = true};
    unsigned lives = 0, attached = 0, done = 0;
    while (part_todo(&disk) != PART_DONE) {
        ck_assert_uint_lt(lives++, 20);
        for (unsigned made = 0; made < die;) {
            enum part_todo todo = part_todo(&disk);
            ck_assert_int_ne(todo, PART_VANISHED);
            if (todo == PART_DONE)
                break;
            for (unsigned nth = 0; nth < effects[todo] && made < die; nth++, made++) {
                bool before = disk.active != NULL;
                effect(&disk, todo, nth);
                attached += !before && disk.active;
                done++;
            }
        }
        if (die <= 3 && lives > 8)
            break; /* up to three effects a life repeat attaching_N for ever: that is no
                      progress, but no harm */
    }
    ck_assert_uint_le(attached, 1);
    if (die > 3)
        ck_assert(disk.active && attached == 1);
    ck_assert_uint_gt(done, 0);
}

START_TEST(killed_after_each_effect_a_part_is_attached_once)
{
    for (unsigned die = 1; die <= 8; die++)
        run_with_deaths(die);
}

START_TEST(a_missing_part_or_journal_proves_nothing)
{
    ck_assert_int_eq(part_todo(&(struct part_place){.note.sent = true}), PART_DOUBTED);
    ck_assert_int_eq(part_todo(&(struct part_place){.note.done = true}), PART_DONE);
    ck_assert_int_eq(part_todo(&(struct part_place){.staged = true, .untold = true}),
                     PART_VANISHED);
    ck_assert_int_eq(part_todo(&(struct part_place){0}), PART_VANISHED);
}

/* The staged part is there for its sake: nothing is believed of a clone that ZooKeeper was not asked about. */
START_TEST(a_clone_is_done_when_the_journal_says_so)
{
    struct part_place place = {.staged = true, .note = {.sent = true, .inode = 1}, .kept = true};
    ck_assert_int_eq(part_todo(&place), PART_DOUBTED);
    place.active = name;
    ck_assert_int_eq(part_todo(&place), PART_DOUBTED);
    place.active = NULL;
    place.waits = name;
    for (int both = 0; both < 2; both++) {
        place.note.hash[0] = both ? 'a' : '\0';
        place.displaced = false;
        ck_assert_int_eq(part_todo(&place), both ? PART_DOUBTED : PART_ATTACH);
        place.displaced = true;
        ck_assert_int_eq(part_todo(&place), both ? PART_DOUBTED : PART_RENAME);
    }
    place.note.hash[0] = '\0';
    place.note.age_ms = -1; /* a power cut may have undone the rename of a published part */
    place.displaced = false;
    ck_assert_int_eq(part_todo(&place), PART_DOUBTED);
    place.staged = place.kept = false;
    ck_assert_int_eq(part_todo(&place), PART_DOUBTED);
    place.note.done = true;
    ck_assert_int_eq(part_todo(&place), PART_DONE);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {each_place_has_its_action, 1},
                      {killed_after_each_effect_a_part_is_attached_once, 1},
                      {a_missing_part_or_journal_proves_nothing, 1},
                      {a_clone_is_done_when_the_journal_says_so, 1});
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The causes of records that were stored with sentences alone.
 */
#include "lib/suite.h"
#include "proto/advice.h"
#include "proto/causes.h"
#include "proto/member.h"
#include "record/causes_upgrade.h"

#include <inttypes.h>
#include <string.h>

#define FORGOTTEN                                                                                  \
    "hazard: the store has forgotten that its commit was decided, and some of its rows may be in " \
    "their tables"
#define FOLDER_GONE                                                                                \
    "hazard: its folder and journal are gone. If the store was restored from a backup, it may "    \
    "have been committed since: look for its rows in its tables before you end it"
#define ALTERED    "d.t was altered after rows were staged: the column c is gone"
#define PARTS_GONE "hazard: 2 staged parts of d.t are gone from the disk; the first is p (1 rows)"
#define QUORUM     "waiting for a quorum of d.t: the rows are on 1 of 2 replicas"

static const struct {
    const char *state, *reason;
    enum causes causes;
} sentences[] = {
    {"Prepared", ALTERED, CAUSE_TABLE_ALTERED},
    {"Prepared", "the table d.u does not exist; " ALTERED, CAUSE_TABLE_ALTERED},
    {"Prepared", "shard 2 (node n2): " ALTERED, CAUSE_TABLE_ALTERED},
    {"Committing", "shards 2, 3 (node n:2): its branch branch.a.n:2 is blocked: " ALTERED,
     CAUSE_TABLE_ALTERED},
    {"Committing", QUORUM, CAUSE_QUORUM_AWAITED},
    {"Committing", "waiting for shard 2 (node n2): " QUORUM, CAUSE_QUORUM_AWAITED},
    {"Committing", PARTS_GONE, CAUSE_PARTS_GONE},
    {"Committing", "hazard: 2 parts for d.t are neither held nor detached", CAUSE_PARTS_GONE},
    {"Committing", "hazard: whether 2 parts of d.t were attached cannot be", CAUSE_ATTACH_UNKNOWN},
    {"Committing", "hazard: it is no longer known whether 2 parts of d.t", CAUSE_ATTACH_UNKNOWN},
    {"Committing", "hazard: the transaction's journal under /d/chxa is gone", CAUSE_ATTACH_UNKNOWN},
    {"Committing", "its copy (node n2): hazard: copy.a is gone. Start node n1 again",
     CAUSE_ATTACH_UNKNOWN},
    {"Committing", "its copy (node n2): hazard: the files of this copy are gone. Start node n1",
     CAUSE_ATTACH_UNKNOWN},
    {"Prepared", "shard 2 (node n2): hazard: the store has lost its branch b. If",
     CAUSE_ATTACH_UNKNOWN},
    {"Prepared", "shard 2 (node n2): " FOLDER_GONE, CAUSE_ATTACH_UNKNOWN},
    {"Prepared",
     "hazard: the transaction's folder has 1 staged parts that its record does not name",
     CAUSE_PARTS_UNEXPLAINED},
    {"Prepared", FORGOTTEN, CAUSE_COMMIT_FORGOTTEN},
    {"Initialized", FOLDER_GONE, CAUSE_FOLDER_GONE},
    {"Prepared", FOLDER_GONE "; " PARTS_GONE, CAUSE_FOLDER_GONE | CAUSE_PARTS_GONE},
    {"Prepared", "hazard: a branch may have been committed, for its folder or its record is gone",
     CAUSE_BRANCH_UNSURE},
    {"Prepared", "its node has started with an empty disk since", CAUSE_DISK_LOST},
    {"Prepared", "its staged files are gone or damaged", CAUSE_FILES_GONE},
    {"Committed",
     "hazard: d.t was created again after its parts were attached, and may lack their rows",
     CAUSE_TABLE_RECREATED},
    {"Committed",
     "hazard: d.t may have been restored, or lost parts, after these parts were attached, and may "
     "lack their rows",
     CAUSE_PARTS_UNPROVEN},
    {"Aborted", "idle time-out", CAUSE_TIMED_OUT},
    {"Aborting", "transaction time-out: not prepared within timeout_ms", CAUSE_TIMED_OUT},
    {"Aborted", "it had no write yet: node n1 is gone", CAUSE_LEFT_EMPTY},
    {"Aborted", "node n1 is gone, with rows that were not prepared: write them again",
     CAUSE_LEFT_WITH_ROWS},
    {"Aborted",
     "the table d.t is missing at node n1, and another node can write to it. The rows were not "
     "prepared: write them again",
     CAUSE_LEFT_WITH_ROWS},
    {"Prepared", "hazard", 0},
    {"Prepared", "restored from lost/", 0},
    {"Prepared", "being restored from lost/", 0},
    {"Prepared", "restored from lost/ before its root", 0},
};

/* Takes the references. */
static json_t *old_record(const char *state, json_t *reason, json_t *table)
{
    return json_pack("{s:s, s:s, s:o, s:[o], s:b, s:s*}", "xid", "x", "state", state, "reason",
                     reason, "tables", table, "blocked", 1, "heuristic",
                     strcmp(state, "Committed") ? NULL : "hazard");
}

static void has(json_t *object, enum causes causes)
{
    ck_assert_msg(chxa_causes_upgrade(object) == causes, "%" PRIx64 " and not %" PRIx64 ": %s",
                  chxa_causes_upgrade(object), causes, json_dumps(object, 0));
    json_decref(object);
}

START_TEST(an_old_sentence)
{
    has(old_record(sentences[_i].state, json_string(sentences[_i].reason), json_string("d.t")),
        sentences[_i].causes);
}

static void is_only_altered(json_t *record)
{
    json_object_set_new(record, "causes", chxa_causes_to_json(chxa_causes_upgrade(record)));
    advice_add(record, NULL, NULL);
    const char *next = member_text(record, "next");
    ck_assert_msg(strstr(next, "nothing of it is visible yet") && strstr(next, "--convert"), "%s",
                  next);
    has(record, CAUSE_TABLE_ALTERED);
}

START_TEST(an_old_sentence_in_a_name)
{
    const char *words = sentences[_i].reason;
    json_t *tables[] = {json_sprintf("d.%s", words), json_sprintf("%s.t", words),
                        json_sprintf("d.t; %s", words)};
    for (int i = 0; i < ROWS(tables); i++) {
        const char *table = json_string_value(tables[i]);
        has(old_record("Prepared", json_sprintf("the table %s does not exist", table),
                       json_string(table)),
            0);
        is_only_altered(old_record(
            "Prepared",
            json_sprintf("%s was altered after rows were staged: the column c is gone", table),
            tables[i]));
    }
    if (strchr(words, ';') == NULL)
        is_only_altered(old_record(
            "Prepared",
            json_sprintf("d.t was altered after rows were staged: the column %s is gone", words),
            json_string("d.t")));
}

START_TEST(an_old_sentence_from_a_person)
{
    static const char *const states[] = {"Aborting", "Aborted", "Committing", "Committed"};
    const char *words = sentences[_i].reason;
    for (int i = 0; i < ROWS(states); i++)
        has(json_pack("{s:s, s:s, s:s}", "state", states[i], "reason", words, "given_reason",
                      words),
            0);
    has(old_record("Committed",
                   json_sprintf("an operator waived the quorum (; %s) while it was " QUORUM, words),
                   json_string("d.t")),
        0);
    has(old_record("Aborted",
                   json_sprintf("the INSERT of a batch into d.t failed: Code: 27. ; %s", words),
                   json_string("d.t")),
        0);
}

START_TEST(an_old_restore)
{
    const char *form = "{s:s, s:s, s:s?}";
    has(json_pack(form, "state", "Initialized", "given_reason", "being restored from lost/",
                  "reason", NULL),
        CAUSE_RESTORING);
    has(json_pack(form, "state", "Aborted", "given_reason", "being restored from lost/", "reason",
                  "idle time-out"),
        CAUSE_RESTORING | CAUSE_TIMED_OUT);
    has(json_pack(form, "state", "Prepared", "given_reason", "restored from lost/", "reason",
                  ALTERED),
        CAUSE_RESTORED | CAUSE_TABLE_ALTERED);
    has(json_pack(form, "state", "Prepared", "given_reason", "restored from lost/ before its root",
                  "reason", NULL),
        CAUSE_RESTORED | CAUSE_BEFORE_ROOT);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {an_old_sentence, ROWS(sentences)},
                      {an_old_sentence_in_a_name, ROWS(sentences)},
                      {an_old_sentence_from_a_person, ROWS(sentences)}, {an_old_restore, 1});
}

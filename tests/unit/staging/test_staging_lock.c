/* SPDX-License-Identifier: Apache-2.0
 *
 * Whose staging area it is, and what happens to folders that a wiped store knows nothing of.
 */
#include "base/mem.h"
#include "lib/folder.h"
#include "lib/suite.h"
#include "staging/part_files.h"
#include "staging/staging_lock.h"
#include "staging/staging_survey.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char root[sizeof FOLDER_NAME];

static void setup(void)
{
    folder_make(root);
}

static void teardown(void)
{
    folder_remove(root);
}

static void remove_file(const char *name)
{
    char *path = mem_printf("%s/%s", root, name);
    ck_assert_int_eq(remove(path), 0);
    free(path);
}

static void make_folder(const char *name)
{
    char *path = mem_printf("%s/chxa/%s", root, name);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    free(path);
}

static bool exists(const char *name)
{
    char *path = mem_printf("%s/chxa/%s", root, name);
    bool there = access(path, F_OK) == 0;
    free(path);
    return there;
}

static struct staging_history history; /* of the last lock() */
static char message[4096];             /* of its error */

static struct staging_owner owner(const char *identity, uint64_t epoch, const char *store)
{
    return (struct staging_owner){identity, epoch, store, "sqlite:/var/lib/chxa db/x"};
}

static int lock_with(const char *identity, uint64_t epoch, const char *store, int *ret_fd)
{
    struct error error = {0};
    const struct staging_owner who = owner(identity, epoch, store);
    history = (struct staging_history){0};
    int code = staging_lock(root, &who, ret_fd, &history, &error);
    snprintf(message, sizeof message, "%s", code ? error_message(&error) : "");
    error_clear(&error);
    return code;
}

static int lock(const char *identity, uint64_t epoch, int *ret_fd)
{
    return lock_with(identity, epoch, "s1", ret_fd);
}

static void note(const char *identity, uint64_t epoch, const char *store, int fd)
{
    struct error error = {0};
    const struct staging_owner who = owner(identity, epoch, store);
    ck_assert_int_eq(staging_lock_note(fd, &who, &error), 0);
    close(fd);
}

/* A start that went well. */
static void serve(const char *identity, uint64_t epoch)
{
    int fd;
    ck_assert_int_eq(lock(identity, epoch, &fd), 0);
    note(identity, epoch, "s1", fd);
}

START_TEST(one_process_at_a_time)
{
    int fd, second;
    ck_assert_int_eq(lock("main/n1", 1, &fd), 0);
    ck_assert_int_eq(lock("main/n1", 2, &second), CHXA_E_NOT_READY);
    note("main/n1", 1, "s1", fd);
    ck_assert_int_eq(lock("main/n1", 2, &second), 0);
    ck_assert(!history.records_lost && !history.rebooted && !history.store_changed);
    close(second);
}

START_TEST(another_node_may_take_it_only_when_it_holds_nothing)
{
    int fd;
    serve("main/n1", 5);
    make_folder("t-x");
    ck_assert_int_eq(lock("main/n2", 1, &fd), CHXA_E_NOT_READY);
    remove_file("chxa/t-x");
    ck_assert_int_eq(lock("main/n2", 1, &fd), 0);
    ck_assert(!history.records_lost); /* another node's epochs say nothing */
    close(fd);
}

START_TEST(another_store_is_refused_while_rows_are_staged)
{
    int fd;
    serve("main/n1", 5);
    make_folder("t-x");
    ck_assert_int_eq(lock_with("main/n1", 9, "s2", &fd), CHXA_E_NOT_READY);
    ck_assert_ptr_nonnull(strstr(message, "the store sqlite:/var/lib/chxa db/x (id s1)"));
    ck_assert_ptr_nonnull(strstr(message, "(id s2)"));
    ck_assert_ptr_nonnull(strstr(message, "chxa/owner"));
    ck_assert_int_eq(lock("main/n1", 6, &fd), 0); /* the right one, as if nothing had been */
    ck_assert(!history.records_lost && !history.store_changed);
    close(fd);
    /* It is lost for good, says who removes the file; each start hears it until it is seen to. */
    remove_file("chxa/owner");
    for (uint64_t epoch = 1; epoch <= 3; epoch++) {
        ck_assert_int_eq(lock_with("main/n1", epoch, "s2", &fd), 0);
        ck_assert(history.nobodys && !history.ours);
        if (epoch < 3)
            close(fd);
    }
    note("main/n1", 3, "s2", fd);
    ck_assert_int_eq(lock_with("main/n1", 4, "s2", &fd), 0);
    ck_assert(!history.nobodys && history.ours);
    close(fd);
    remove_file("chxa/t-x");
    ck_assert_int_eq(lock("main/n1", 7, &fd), 0); /* nothing is staged: any store will do */
    ck_assert(history.store_changed && !history.records_lost);
    close(fd);
}

START_TEST(a_store_that_lost_its_epochs_is_noticed)
{
    int fd;
    serve("main/n1", 17);
    for (uint64_t epoch = 1; epoch <= 3; epoch++) { /* … until somebody has seen to it */
        ck_assert_int_eq(lock("main/n1", epoch, &fd), 0);
        ck_assert(history.records_lost);
        if (epoch < 3)
            close(fd);
    }
    note("main/n1", 3, "s1", fd);
    ck_assert_int_eq(lock("main/n1", 4, &fd), 0);
    ck_assert(!history.records_lost);
    close(fd);
}

static void write_owner(const char *text)
{
    char *path = mem_printf("%s/chxa/owner", root);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    fclose(file);
    free(path);
}

START_TEST(a_restart_of_the_machine_is_noticed)
{
    int fd;
    serve("main/n1", 1);
    write_owner("main/n1 1 00000000-0000-0000-0000-000000000000 s1 sqlite:/x\n");
    for (uint64_t epoch = 2; epoch <= 3; epoch++) {
        ck_assert_int_eq(lock("main/n1", epoch, &fd), 0);
        ck_assert(history.rebooted && !history.records_lost);
        if (epoch < 3)
            close(fd);
    }
    note("main/n1", 3, "s1", fd);
    ck_assert_int_eq(lock("main/n1", 4, &fd), 0);
    ck_assert(!history.rebooted);
    close(fd);
    /* Written by a version that did not know of stores. */
    write_owner("main/n1 4 00000000-0000-0000-0000-000000000000\n");
    make_folder("t-x");
    ck_assert_int_eq(lock_with("main/n1", 5, "s7", &fd), 0);
    ck_assert(history.rebooted && !history.records_lost && !history.store_changed);
    close(fd);
}

START_TEST(a_root_that_is_not_there_is_an_error)
{
    int fd;
    struct error error = {0};
    const struct staging_owner who = owner("main/n1", 1, "s1");
    ck_assert_int_eq(staging_lock("/nonexistent", &who, &fd, &history, &error), CHXA_E_IO_FAILED);
    ck_assert_ptr_nonnull(strstr(error_message(&error), "/nonexistent"));
    error_clear(&error);
}

/* Only root can make a file of somebody else; for others there is nothing to see here. */
START_TEST(another_user_than_clickhouse_is_refused)
{
    int fd;
    char *data = mem_printf("%s/data", root);
    ck_assert_int_eq(mkdir(data, 0700), 0);
    if (geteuid() == 0) {
        ck_assert_int_eq(chown(data, 65534, 65534), 0);
        ck_assert_int_eq(lock("main/n1", 1, &fd), CHXA_E_IO_FAILED);
        ck_assert(!exists("")); /* nothing was made that ClickHouse's user could not use */
        char *advice = mem_printf("as user 0 too, give that user its files: chown -R 0 %s/", root);
        ck_assert_msg(strstr(message, advice), "%s", message);
        free(advice);
        ck_assert_int_eq(chown(data, 0, (gid_t)-1), 0);
    }
    ck_assert_int_eq(lock("main/n1", 1, &fd), 0);
    close(fd);
    free(data);
}

START_TEST(set_aside_keeps_what_it_moves)
{
    int fd;
    struct error error = {0};
    ck_assert_int_eq(lock("main/n1", 1, &fd), 0);
    close(fd);
    ck_assert_int_eq(staged_set_aside(root, "t-none", &error), 0);
    make_folder("t-x");
    make_folder("t-x/kept-1");
    make_folder("t-x/1");
    ck_assert_int_eq(staged_set_aside(root, "t-x", &error), 0);
    ck_assert(exists("lost/t-x/1") && !exists("lost/t-x/kept-1"));
    ck_assert(!exists("t-x") && exists("lost/t-x"));
    make_folder("t-x");
    ck_assert_int_eq(staged_set_aside(root, "t-x", &error), 0); /* beside the first */
    ck_assert(!exists("t-x") && exists("lost/t-x"));
    struct staging_survey survey = {.names_only = true, .folders_max = 9};
    ck_assert_int_eq(staging_survey_read(&survey, root, &error), 0);
    ck_assert_uint_eq(survey.n_folders, 2);
    for (size_t i = 0; i < 2; i++)
        ck_assert_int_eq(survey.folders[i].kind, STAGING_SET_ASIDE);
    staging_survey_clear(&survey);
}

int main(void)
{
    return suite_main(
        0, setup, teardown, {one_process_at_a_time, 1},
        {another_node_may_take_it_only_when_it_holds_nothing, 1},
        {another_store_is_refused_while_rows_are_staged, 1},
        {a_store_that_lost_its_epochs_is_noticed, 1}, {a_restart_of_the_machine_is_noticed, 1},
        {a_root_that_is_not_there_is_an_error, 1}, {another_user_than_clickhouse_is_refused, 1},
        {set_aside_keeps_what_it_moves, 1});
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * What is read from ClickHouse's merged configuration, in each way that it may be written.
 */
#include "lib/folder.h"
#include "lib/suite.h"
#include "views/readers/policy_files.h"

#include <sys/stat.h>
#include <unistd.h>

#define ROOT(inner) "<clickhouse>" inner "</clickhouse>"
#define SETTING(text)                                                                              \
    "<users_without_row_policies_can_read_rows>" text "</"                                         \
    "users_without_row_policies_can_read_rows>"
#define STRICT(inner)      "<access_control_improvements>" inner "</access_control_improvements>"
#define SERVERS(text)      "<remote_servers>" text "</remote_servers>"
#define GRANTS(name, text) "<" name "><grants><query>" text "</query></grants></" name ">"
#define USER(name, text)   ROOT("<users>" GRANTS(name, text) "</users>")

static char folder[sizeof FOLDER_NAME];
static struct policy_files files;

static void setup(void)
{
    folder_make(folder);
    ck_assert_int_eq(chdir(folder), 0);
    ck_assert_int_eq(mkdir("preprocessed_configs", 0700), 0);
}

static void teardown(void)
{
    policy_files_clear(&files);
    folder_remove(folder);
}

static void put(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    ck_assert(file && fputs(text, file) >= 0 && fclose(file) == 0);
}

static void read_files(const char *config, const char *users)
{
    put("preprocessed_configs/config.xml", config);
    put("preprocessed_configs/users.xml", users);
    files = policy_files_read(folder, true);
}

static const struct {
    const char *users, *grants;
} grants[] = {
    {USER("ann", "GRANT SELECT ON a.*"), "GRANT SELECT ON a.* TO `ann`\n"},
    {USER("ann", "REVOKE SELECT ON `a&amp;b&#62;`.*"), "REVOKE SELECT ON `a&b>`.* TO `ann`\n"},
    {USER("ann", "<![CDATA[GRANT SELECT ON `a<b>`.*]]>"), "GRANT SELECT ON `a<b>`.* TO `ann`\n"},
    {USER("ann", "GRANT SELECT<!-- , INSERT -->\nON a.*"), "GRANT SELECT ON a.* TO `ann`\n"},
    {USER("ann", " "), ""},
    {USER("ann@corp", "GRANT r"), "GRANT r TO `ann@corp`\n"},
    {USER("jürgen", "GRANT r"), "GRANT r TO `jürgen`\n"},
    {ROOT("<roles a='>'>" GRANTS("r", "GRANT q") GRANTS("s", "GRANT r") "</roles>"),
     "GRANT q TO `r`\nGRANT r TO `s`\n"},
    {"<!-- from /etc/a--b.xml -->\n" USER("ann", "GRANT r"), "GRANT r TO `ann`\n"},
    {"<?xml version='1.0'?>\n" USER("ann", "GRANT r"), "GRANT r TO `ann`\n"},
    /* A part of the grants would be a wrong answer. */
    {"<clickhouse><users>" GRANTS("ann", "GRANT r"), nullptr},
    {USER("two words", "GRANT r"), nullptr},
    {"", nullptr},
};

START_TEST(grants_are_whole_statements)
{
    read_files(ROOT(""), grants[_i].users);
    ck_assert_pstr_eq(files.grants, grants[_i].grants);
}

static const struct {
    const char *config;
    bool has_grants;
} directories[] = {
    {ROOT("<user_directories><users_xml/></user_directories>"), true},
    {ROOT(SERVERS("<replicated><shard/></replicated>")), true},
    {ROOT("<user_directories><memory/></user_directories>"), false},
    {ROOT("<user_directories><memory>\n</memory></user_directories>"), false},
    {ROOT("<user_directories><replicated><a/></replicated></user_directories>"), false},
    /* The folder access/ is missing. */
    {ROOT("<user_directories><local><path>a</path></local></user_directories>"), false},
    {ROOT("<access_control_path>access</access_control_path>"), false},
    {"<clickhouse>", false},
};

START_TEST(grants_are_known_only_if_all_can_be_read)
{
    read_files(directories[_i].config, USER("ann", "GRANT r"));
    ck_assert_int_eq(files.grants != nullptr, directories[_i].has_grants);
}

#define LOCAL(path)                                                                                \
    "<user_directories><local_directory><path>" path "</path></local_directory></"                 \
    "user_directories>"

static const struct {
    const char *config, *folders;
} sql_folders[] = {
    {ROOT(""), "[\"./access\"]"},
    {ROOT(LOCAL("/var/lib/a b/")), "[\"./access\", \"/var/lib/a b\"]"},
    {ROOT(LOCAL("\n /a\n") "<access_control_path>/b/</access_control_path>"),
     "[\"./access\", \"/a\", \"/b\"]"},
    {ROOT("<user_directories><local><path>/a</path></local></user_directories>"),
     "[\"./access\", \"/a\"]"},
    {ROOT("<access_control_path/>" LOCAL("./access/")), "[\"./access\"]"},
    {"<clickhouse>" LOCAL("/a"), "[\"./access\"]"},
};

START_TEST(the_folders_of_sql_users)
{
    read_files(sql_folders[_i].config, ROOT(""));
    json_t *found = policy_files_sql_folders(".");
    char *text = json_dumps(found, 0);
    ck_assert_str_eq(text, sql_folders[_i].folders);
    free(text);
    json_decref(found);
}

#define GRANTED(role) "\nATTACH GRANT " role " TO ann;"

static const struct {
    const char *named, *grants;
} places[] = {
    {"users/", GRANTED("named") "\n"}, /* the data path has only an old copy */
    {"link/of/container", GRANTED("usual") "\n"},
};

START_TEST(sql_grants_come_from_the_named_folder)
{
    ck_assert(mkdir("access", 0700) == 0 && mkdir("users", 0700) == 0);
    put("access/1.sql", "ATTACH USER ann;" GRANTED("usual"));
    put("users/1.sql", "ATTACH USER ann;" GRANTED("named"));
    char config[200];
    snprintf(config, sizeof config, ROOT(LOCAL("%s/%s")), folder, places[_i].named);
    read_files(config, ROOT(""));
    ck_assert_pstr_eq(files.grants, places[_i].grants);
}

static const struct {
    const char *config;
    bool are_strict;
} settings[] = {
    {ROOT(""), false},
    {ROOT(STRICT(SETTING("true"))), false},
    {ROOT(STRICT(SETTING("\n  False\n"))), true},
    {ROOT(STRICT(SETTING("<![CDATA[0]]>"))), true},
    {ROOT(STRICT("<!--" SETTING("0") "-->")), false},
    {ROOT(SETTING("1") STRICT(SETTING("0"))), true},
    {ROOT(SERVERS("<1shard/>") STRICT(SETTING("1"))), false},
    {"<clickhouse>" STRICT(SETTING("1")), true},
};

START_TEST(strict_policies)
{
    read_files(settings[_i].config, ROOT(""));
    ck_assert_int_eq(files.are_strict, settings[_i].are_strict);
}

START_TEST(clusters_with_a_secret)
{
    read_files(
        ROOT(SERVERS(
            "<plain><shard/></plain><empty><secret/></empty>"
            "<hush><secret>s</secret></hush>"
            "<2shards><secret>s</secret></2shards>"
            "<found><discovery><secret>s</secret></discovery></found>") "<named_collections><plain>"
                                                                        "<secret>s</secret></"
                                                                        "plain></"
                                                                        "named_collections>"),
        ROOT(""));
    ck_assert_str_eq(files.secretive, "\nhush\n\n2shards\n\nfound\n");
    ck_assert(policy_files_has_secret(&files, "2shards"));
    ck_assert(!policy_files_has_secret(&files, "plain"));
}

int main(void)
{
    return suite_main(60, setup, teardown, {grants_are_whole_statements, ROWS(grants)},
                      {grants_are_known_only_if_all_can_be_read, ROWS(directories)},
                      {the_folders_of_sql_users, ROWS(sql_folders)},
                      {sql_grants_come_from_the_named_folder, ROWS(places)},
                      {strict_policies, ROWS(settings)}, {clusters_with_a_secret, 1});
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The configuration: defaults, file, flags over it, every problem named, and the sample file equal
 * to the table.
 */
#include "base/config.h"
#include "lib/folder.h"
#include "lib/suite.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char folder[sizeof FOLDER_NAME];
static char path[128];

static void make_folder(void)
{
    folder_make(folder);
    snprintf(path, sizeof path, "%s/file", folder);
}

static void remove_folder(void)
{
    folder_remove(folder);
}

static void put_file(const char *text, mode_t mode)
{
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    fclose(file);
    ck_assert_int_eq(chmod(path, mode), 0);
}

static struct config config;
static struct error error;

/* Loads with these arguments (NULL ends them). */
static int load(const char *first, ...)
{
    char *argv[32] = {(char *)(uintptr_t) "chxad"};
    int argc = 1;
    va_list args;
    va_start(args, first);
    for (const char *arg = first; arg; arg = va_arg(args, const char *))
        argv[argc++] = (char *)(uintptr_t)arg;
    va_end(args);
    error_clear(&error);
    return config_load(argc, argv, &config, &error);
}

static void expect_problem(const char *part)
{
    ck_assert_msg(strstr(error_message(&error), part) != NULL, "\"%s\" lacks \"%s\"",
                  error_message(&error), part);
    error_clear(&error);
    config_clear(&config);
}

/* What --check-config says has that line. */
static bool prints(const char *line)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    config_print(&config, out);
    fclose(out);
    bool found = strstr(text, line) != NULL;
    free(text);
    return found;
}

START_TEST(defaults)
{
    ck_assert_int_eq(load("--node", "n1", NULL), 0);
    ck_assert_str_eq(config.node, "n1");
    ck_assert_str_eq(config.listen, "127.0.0.1:8124");
    ck_assert_str_eq(config.cluster, "main");
    ck_assert_str_eq(config.database, "chxa");
    ck_assert_str_eq(config.advertise, "");
    ck_assert_uint_eq(config.retention_ms, 7ull * 24 * 3600 * 1000);
    ck_assert_uint_eq(config.log_level, 1); /* info */
    ck_assert(config.fsync);
    ck_assert_str_eq(config.clickhouse_password, "");
    ck_assert_str_eq(config.warnings, "");
    ck_assert_int_eq(config.action, CONFIG_RUN);
    ck_assert(prints("node = n1  # flag\n"));
    ck_assert(prints("listen = 127.0.0.1:8124  # default\n"));
    config_clear(&config);
    ck_assert_int_eq(load("--node", "n1", "--wait-ms-max", "0", "--wait-ms-default", "0", NULL), 0);
    config_clear(&config);
}

START_TEST(every_default_is_allowed)
{
    /* config_print's output, read back as a file, is the same configuration. */
    ck_assert_int_eq(load("--node", "n1", NULL), 0);
    FILE *file = fopen(path, "w");
    config_print(&config, file);
    fclose(file);
    config_clear(&config);
    ck_assert_msg(load("--config", path, NULL) == 0, "%s", error_message(&error));
    ck_assert(!prints("  # default\n"));
    config_clear(&config);
}

START_TEST(flags_win_over_the_file)
{
    put_file("\xef\xbb\xbf# comment after a byte order mark\n"
             "; another\n"
             "\n"
             "node = n9   # the ninth\n"
             "  idle_timeout_ms=5000\n"
             "cluster: c\r\n"
             "fsync = false\n"
             "log_level = debug",
             0600);
    ck_assert_msg(
        load("--idle-timeout-ms", "7000", "--config", path, "--transactions_max=5", NULL) == 0,
        "%s", error_message(&error));
    ck_assert_str_eq(config.node, "n9");
    ck_assert_str_eq(config.cluster, "c");
    ck_assert_uint_eq(config.idle_timeout_ms, 7000);
    ck_assert_uint_eq(config.transactions_max, 5);
    ck_assert(!config.fsync);
    ck_assert_uint_eq(config.log_level, 0);
    ck_assert(prints("/file:4\n"));
    ck_assert(prints("/file:8\n"));
    ck_assert(prints("idle_timeout_ms = 7000  # flag\n"));
    ck_assert_ptr_nonnull(strstr(config.warnings, "fsync"));
    config_clear(&config);
}

START_TEST(every_problem_is_named_with_its_place)
{
    put_file("idle_timeout_ms = 5\n"
             "idel_timeout_ms = 5\n"
             "nothing\n"
             "cluster = a/b\n"
             "cluster = b\n"
             "[section]\n"
             "threads = 3\n",
             0600);
    ck_assert_int_ne(load("--config", path, "--listen=nowhere", "--log-level", "loud", "stray",
                          "--stop-timeout-ms", NULL),
                     0);
    static const char *const parts[] = {
        ":1: idle_timeout_ms = \"5\": must be a whole number from 100 to 2592000000 (ms)",
        ":2: unknown key \"idel_timeout_ms\"; did you mean \"idle_timeout_ms\"?",
        ":3: \"nothing\" is not of the form key = value",
        ":4: cluster = \"a/b\": must be 1-64 characters",
        ":6: there are no sections: remove \"[section]\"",
        "--listen \"nowhere\": must be host:port",
        "--log_level \"loud\": must be one of debug|info|warn|error",
        "\"stray\": not a flag",
        "--stop_timeout_ms needs a value",
        "node is not set",
    };
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        ck_assert_msg(strstr(error_message(&error), parts[i]) != NULL, "lacks %s in:\n%s", parts[i],
                      error_message(&error));
    size_t lines = 1;
    for (const char *at = error_message(&error); *at; at++)
        lines += *at == '\n';
    ck_assert_uint_eq(lines, sizeof parts / sizeof parts[0]);
    error_clear(&error);
    config_clear(&config);
}

START_TEST(single_problems)
{
    put_file("node = n1\nnode = n2\n", 0600);
    ck_assert_int_ne(load("--config", path, NULL), 0);
    expect_problem(":2: node is set twice, here and in line 1");
    ck_assert_int_ne(load("--config", "/nonexistent/x", "--node", "a", NULL), 0);
    expect_problem("/nonexistent/x: cannot read it: No such file");
    ck_assert_int_ne(load("--config", folder, "--node", "a", NULL), 0);
    expect_problem("Is a directory");
    ck_assert_int_ne(load("--node", "a", "--listen", "0.0.0.0:1", NULL), 0);
    expect_problem("advertise is not set");
    ck_assert_int_ne(load("--node", "a", "--wait-ms-default", "400000", NULL), 0);
    expect_problem("wait_ms_default = 400000: must not be above wait_ms_max");
    ck_assert_int_ne(load("--node", "a", "--http-head-bytes-max", "1024", NULL), 0);
    expect_problem("must not be below http_url_bytes_max");
    ck_assert_int_ne(load("--node", "a", "--zzzzzzzzzzzzzzzzzzzz", "--cluster", "b", NULL), 0);
    ck_assert_ptr_null(strstr(error_message(&error), "did you mean"));
    ck_assert_str_eq(config.cluster, "b"); /* not taken for the unknown flag's value */
    expect_problem("unknown key \"zzz");
    ck_assert_int_ne(load("--node", "a", "--strict_transactions=true", NULL), 0);
    ck_assert_ptr_null(strstr(error_message(&error), "implicit_transactions"));
    expect_problem("unknown key \"strict_transactions\"");
    ck_assert_int_ne(load("--node", "a", "--cluster", "a\nb", NULL), 0);
    expect_problem("\"a?b\"");
}

START_TEST(values_allowed_and_not)
{
    static const struct {
        const char *flag;
        bool good;
    } cases[] = {
        {"--listen=[::1]:0", true},
        {"--listen=localhost:65535", true},
        {"--listen=localhost:65536", false},
        {"--listen=:80", false},
        {"--listen=a b:80", false},
        {"--listen=[]:80", false},
        {"--listen=h:", false},
        {"--advertise=http://10.0.0.1:8124", true},
        {"--advertise=http://h/", false},
        {"--advertise=http://a:b:c", false},
        {"--advertise=ftp://h", false},
        {"--advertise=http://h\r\nX:y", false},
        {"--advertise=", true},
        {"--clickhouse=", false},
        {"--clickhouse=https://[::1]:8443", true},
        {"--clickhouse=http://10.0.0.1", true},
        {"--clickhouse=localhost:8123", false},
        {"--clickhouse=http://", false},
        {"--clickhouse=http://user:password@host:8123", false},
        {"--clickhouse=http://host:8123/path", false},
        {"--clickhouse=http://host:8123?a=b", false},
        {"--clickhouse=http://host:", false},
        {"--clickhouse=http://host:123456", false},
        {"--clickhouse=http://ho st:8123", false},
        {"--clickhouse=http://[::1:8123", false},
        {"--clickhouse=http://[fe80::1%25eth0]:8123", true},
        {"--clickhouse=http://[%25eth0]:8123", false},
        {"--store=sqlite:/a", true},
        {"--store=sqlite:a", false},
        {"--store=sqlite:/", false},
        {"--store=zookeeper:a:1", true},
        {"--store=zookeeper:a:1,b:2/chxa/x", true},
        {"--store=zookeeper:a:1,", false},
        {"--store=zookeeper:a", true},
        {"--store=zookeeper:a:0", false},
        {"--store=zookeeper:a:x", false},
        {"--store=zookeeper:/x", false},
        {"--store=zookeeper:[::1]:7,b/x", true},
        {"--store=zookeeper:", false},
        {"--store=zookeeper:a:1/", false},
        {"--store=zookeeper:a:1/x/", false},
        {"--store=zookeeper:a:1//x", false},
        {"--store=zookeeper:a:1/a b", false},
        {"--store=zookeeper:a:1/../x", false},
        {"--store=etcd:x", false},
        {"--database=9a", false},
        {"--database=a`b", false},
        {"--cluster=..", false},
        {"--cluster=a:b", false},
        {"--cluster=", false},
        {"--threads=0", false},
        {"--threads=1", true},
        {"--threads=1024", true},
        {"--threads=1025", false},
        {"--threads=-1", false},
        {"--threads= 1", false},
        {"--threads=1k", false},
        {"--threads=", false},
        {"--threads=99999999999999999999999", false},
        {"--body-bytes-max=0", true},
        {"--fsync=true", true},
        {"--fsync=1", false},
        {"--log-level=info|warn", false},
        {"--log-level=", false},
        {"--clickhouse-user=a b", false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        bool good = load("--node=n", cases[i].flag, NULL) == 0;
        ck_assert_msg(good == cases[i].good, "%s: %s", cases[i].flag, error_message(&error));
        config_clear(&config);
    }
    error_clear(&error);
}

START_TEST(password_file)
{
    put_file("s3 cret\n", 0600);
    ck_assert_int_eq(load("--node=n", "--clickhouse-password-file", path, NULL), 0);
    ck_assert_str_eq(config.clickhouse_password, "s3 cret");
    ck_assert_str_eq(config.warnings, "");
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    config_print(&config, out);
    fclose(out);
    ck_assert_ptr_null(strstr(text, "s3 cret"));
    ck_assert_ptr_nonnull(strstr(text, path));
    free(text);
    config_clear(&config);

    put_file("x\r\n", 0644);
    ck_assert_int_eq(load("--node=n", "--clickhouse-password-file", path, NULL), 0);
    ck_assert_str_eq(config.clickhouse_password, "x");
    ck_assert_ptr_nonnull(strstr(config.warnings, "every user"));
    config_clear(&config);

    put_file("x\ny\n", 0600);
    ck_assert_int_ne(load("--node=n", "--clickhouse-password-file", path, NULL), 0);
    expect_problem("must contain one line");
    ck_assert_int_ne(load("--node=n", "--clickhouse-password-file", folder, NULL), 0);
    expect_problem("not a regular file");
    ck_assert_int_ne(load("--node=n", "--clickhouse-password-file", "/nonexistent", NULL), 0);
    expect_problem("No such file");
}

START_TEST(zookeeper_auth)
{
    put_file("chxa:s3cret\n", 0600);
    ck_assert_int_eq(load("--node=n", "--zookeeper-auth-file", path, NULL), 0);
    ck_assert_str_eq(config.zookeeper_auth, "chxa:s3cret");
    config_clear(&config);
    static const char *const wrong[] = {"s3cret\n", ":s3cret\n", ""};
    for (size_t i = 0; i < 3; i++) {
        put_file(wrong[i], 0600);
        ck_assert_int_ne(load("--node=n", "--zookeeper-auth-file", path, NULL), 0);
        expect_problem("user:password");
    }
}

START_TEST(tls)
{
    ck_assert_int_eq(load("--node=n", "--tls-certificate=/c", "--tls-key=/k", NULL), 0);
    ck_assert_str_eq(config.warnings, "");
    config_clear(&config);
    ck_assert_int_eq(
        load("--node=n", "--tls-certificate=/c", "--tls-key=/k", "--advertise=http://h:1", NULL),
        0);
    ck_assert_ptr_nonnull(strstr(config.warnings, "https://"));
    config_clear(&config);
    ck_assert_int_ne(load("--node=n", "--tls-certificate=/c", NULL), 0);
    expect_problem("set both");
    ck_assert_int_ne(load("--node=n", "--tls-key=/k", NULL), 0);
    expect_problem("set both");
    ck_assert_int_ne(load("--node=n", "--tls-client-ca=/a", NULL), 0);
    expect_problem("tls_client_ca is set");
}

START_TEST(long_lines)
{
    char store[3000] = "zookeeper:h0:1";
    size_t len = strlen(store);
    while (len < sizeof store - 100)
        len += (size_t)snprintf(store + len, sizeof store - len, ",host%zu.example.net:2181", len);
    FILE *file = fopen(path, "w");
    fprintf(file, "store = %s\nnode = n1\n", store);
    fclose(file);
    ck_assert_int_eq(load("--config", path, NULL), 0);
    ck_assert_str_eq(config.store, store);
    config_clear(&config);
    /* One that is too long for a message of its own is told all the same. */
    file = fopen(path, "w");
    fprintf(file, "node = n1\nstore = %0100000d\n%0100000d\n", 1, 1);
    fclose(file);
    ck_assert_int_ne(load("--config", path, NULL), 0);
    ck_assert_ptr_nonnull(strstr(error_message(&error), "must be at most 4096 bytes"));
    expect_problem(":3: \"0000");
}

START_TEST(times_and_sizes_take_units)
{
    static const struct {
        const char *time, *size;
        uint64_t ms, bytes;
    } good[] = {{"30d", "64MiB", 2592000000, 67108864},
                {"1h30m", "2GB", 5400000, 2000000000},
                {"1000ms", "1kB", 1000, 1000},
                {"1w", "8192TiB", 604800000, 1ULL << 53},
                {"3153600000000", "5000", 3153600000000, 5000}};
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        ck_assert_int_eq(load("--node=a", "--retention_ms", good[i].time, "--body_bytes_max",
                              good[i].size, NULL),
                         0);
        ck_assert_uint_eq(config.retention_ms, good[i].ms);
        ck_assert_uint_eq(config.body_bytes_max, good[i].bytes);
        config_clear(&config);
    }
    static const char *const bad[] = {
        "--retention_ms=999",    "--retention_ms=999ms",  "--retention_ms=1.5h",
        "--retention_ms=1M",     "--retention_ms=1MB",    "--retention_ms=1h30",
        "--idle_timeout_ms=31d", "--threads=1s",          "--body_bytes_max=1m",
        "--body_bytes_max=MB",   "--body_bytes_max=-1MB", "--body_bytes_max=16777216TiB",
        "--meta_bytes_max=1MiB"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        ck_assert_msg(load("--node=a", bad[i], NULL) != 0, "%s", bad[i]);
        expect_problem("must be a whole number");
    }
}

START_TEST(actions)
{
    ck_assert_int_eq(load("--help", NULL), 0);
    ck_assert_int_eq(config.action, CONFIG_HELP);
    config_clear(&config);
    ck_assert_int_eq(load("--version", "--node", NULL), 0);
    ck_assert_int_eq(config.action, CONFIG_VERSION);
    config_clear(&config);
    ck_assert_int_eq(load("--check-config", "--node", "n", NULL), 0);
    ck_assert_int_eq(config.action, CONFIG_CHECK);
    config_clear(&config);

    int status = -1;
    char *wrong[] = {(char *)(uintptr_t) "chxad", NULL};
    ck_assert(!config_start(1, wrong, &config, &status));
    ck_assert_int_eq(status, 2); /* no node */
}

int main(void)
{
    return suite_main(0, make_folder, remove_folder, {defaults, 1}, {every_default_is_allowed, 1},
                      {flags_win_over_the_file, 1}, {every_problem_is_named_with_its_place, 1},
                      {single_problems, 1}, {values_allowed_and_not, 1}, {password_file, 1},
                      {zookeeper_auth, 1}, {tls, 1}, {long_lines, 1},
                      {times_and_sizes_take_units, 1}, {actions, 1});
}

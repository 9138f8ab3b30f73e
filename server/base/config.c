/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the file and the flags, and checks rules that span keys; see config.h. config_table.c has
 * the table and checks single values; config_print.c prints. Problems are collected, so that the
 * user sees all of them at once.
 */
#include "base/buf.h"
#include "base/config_table.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define BYTE_ORDER_MARK    "\xef\xbb\xbf"
#define PASSWORD_BYTES_MAX 4096u
#define PROBLEMS_BYTES_MAX (64u << 10)
#define PROBLEM_BYTES_MAX  (8u << 10) /* so the first problem always fits */

struct loader {
    struct config *config;
    struct buf problems;
    struct buf warnings;
    unsigned line; /* the current line of the file */
};

static void problem(struct loader *loader, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void problem(struct loader *loader, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text = mem_vprintf(format, args);
    va_end(args);
    text[strnlen(text, PROBLEM_BYTES_MAX)] = '\0';
    /* Values are quoted verbatim, but each problem must stay on one line. */
    for (char *at = text; *at; at++)
        if ((unsigned char)*at < 0x20 || *at == 0x7f)
            *at = '?';
    buf_printf(&loader->problems, "%s%s", loader->problems.len ? "\n" : "", text);
    free(text);
}

static void set_defaults(struct config *config)
{
    config->origin = mem_array(config_n_rows, sizeof *config->origin);
    for (size_t i = 0; i < config_n_rows; i++) {
        const struct config_row *row = &config_rows[i];
        void *member = config_member(config, row);
        if (row->kind == KIND_TEXT) /* unchecked: node's empty default would fail its check */
            *(char **)member = mem_strdup(row->default_text);
        else if (row->kind == KIND_UINT)
            *(uint64_t *)member = row->default_number;
        else if (row->kind != KIND_GROUP)
            free(config_set(config, row, row->default_text));
    }
    config->clickhouse_password = mem_strdup("");
    config->zookeeper_auth = mem_strdup("");
    config->file = mem_strdup("");
    config->warnings = mem_strdup("");
}

/* ---- names ---- */

static size_t edit_distance(const char *a, const char *b)
{
    size_t row[65];
    size_t n = strlen(b);
    if (n > 64 || strlen(a) > 64)
        return SIZE_MAX;
    for (size_t j = 0; j <= n; j++)
        row[j] = j;
    for (size_t i = 1; a[i - 1]; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= n; j++) {
            size_t best = diagonal + (a[i - 1] != b[j - 1]);
            if (row[j] + 1 < best)
                best = row[j] + 1;
            if (row[j - 1] + 1 < best)
                best = row[j - 1] + 1;
            diagonal = row[j];
            row[j] = best;
        }
    }
    return row[n];
}

/* Returns the key most similar to name, or NULL if none is close. */
static const char *closest_key(const char *name)
{
    const char *closest = NULL;
    size_t distance = strlen(name) < 8 ? 4 : 5; /* any further, and it is another word */
    for (size_t i = 0; i < config_n_rows; i++) {
        if (config_rows[i].kind == KIND_GROUP)
            continue;
        size_t d = edit_distance(name, config_rows[i].key);
        if (d < distance) {
            distance = d;
            closest = config_rows[i].key;
        }
    }
    return closest;
}

static const struct config_row *row_of(const char *name)
{
    for (size_t i = 0; i < config_n_rows; i++)
        if (config_rows[i].kind != KIND_GROUP && strcmp(config_rows[i].key, name) == 0)
            return &config_rows[i];
    return NULL;
}

static struct config_origin *origin_of(const struct config *config, const struct config_row *row)
{
    return &config->origin[row - config_rows];
}

static void unknown_key(struct loader *loader, const char *where, const char *name)
{
    const char *closest = closest_key(name);
    problem(loader, "%s: unknown key \"%s\"%s%s%s", where, name, closest ? "; did you mean \"" : "",
            closest ? closest : "", closest ? "\"?" : "");
}

/* ---- the file ---- */

static void take_pair(struct loader *loader, const char *where, const char *name, const char *value)
{
    const struct config_row *row = row_of(name);
    struct config_origin *origin = row ? origin_of(loader->config, row) : NULL;
    if (row == NULL) {
        unknown_key(loader, where, name);
    } else if (origin->source == CONFIG_FROM_FILE) {
        problem(loader, "%s: %s is set twice, here and in line %u", where, name, origin->line);
    } else {
        char *allowed = config_set(loader->config, row, value);
        if (allowed)
            problem(loader, "%s: %s = \"%.1000s\": must be %s", where, name, value, allowed);
        else
            *origin = (struct config_origin){CONFIG_FROM_FILE, loader->line};
        free(allowed);
    }
}

static char *trim(char *text)
{
    text += strspn(text, " \t\r\n");
    size_t len = strlen(text);
    while (len && strchr(" \t\r\n", text[len - 1]))
        len--;
    text[len] = '\0';
    return text;
}

static void take_line(struct loader *loader, char *line)
{
    /* A comment starts at the beginning of the line or after whitespace. */
    for (char *at = line; (at = strpbrk(at, "#;")) != NULL; at++)
        if (at == line || at[-1] == ' ' || at[-1] == '\t')
            *at = '\0';
    line = trim(line);
    char *where = mem_printf("%s:%u", loader->config->file, loader->line);
    char *value = strpbrk(line, "=:");
    if (*line == '[') {
        problem(loader, "%s: there are no sections: remove \"%s\"", where, line);
    } else if (value) {
        *value = '\0';
        take_pair(loader, where, trim(line), trim(value + 1));
    } else if (*line) {
        problem(loader, "%s: \"%s\" is not of the form key = value", where, line);
    }
    free(where);
}

static void read_file(struct loader *loader)
{
    const char *path = loader->config->file;
    char *line = NULL;
    size_t room = 0;
    FILE *file = fopen(path, "re");
    while (file && getline(&line, &room, file) >= 0) {
        loader->line++;
        bool has_mark =
            loader->line == 1 && strncmp(line, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0;
        take_line(loader, has_mark ? line + strlen(BYTE_ORDER_MARK) : line);
    }
    if (file == NULL || ferror(file))
        problem(loader, "%s: cannot read it: %s", path, strerror(errno));
    free(line);
    if (file)
        fclose(file);
}

/* ---- the flags ---- */

static void set_from_flag(struct loader *loader, const char *name, const char *value)
{
    const struct config_row *row = row_of(name);
    assert(row != NULL); /* the caller checked */
    char *allowed = config_set(loader->config, row, value);
    if (allowed)
        problem(loader, "--%s \"%.1000s\": must be %s", name, value, allowed);
    else
        origin_of(loader->config, row)->source = CONFIG_FROM_FLAG;
    free(allowed);
}

/* Sets the action for --help, --version or --check-config. The highest priority wins. */
static bool take_action(struct config *config, const char *arg)
{
    enum config_action action =
        strcmp(arg, "--help") == 0 || strcmp(arg, "-h") == 0                       ? CONFIG_HELP
        : strcmp(arg, "--version") == 0                                            ? CONFIG_VERSION
        : strcmp(arg, "--check-config") == 0 || strcmp(arg, "--check_config") == 0 ? CONFIG_CHECK
                                                                                   : CONFIG_RUN;
    if (action > config->action)
        config->action = action;
    return action != CONFIG_RUN;
}

/* The first pass (set == false) reads --config and the actions. The second sets the keys, so flags
 * override the file wherever --config appears. */
static void read_flags(struct loader *loader, int argc, char *const argv[], bool set)
{
    for (int i = 1; i < argc; i++) {
        if (take_action(loader->config, argv[i]))
            continue;
        if (strncmp(argv[i], "--", 2) != 0 || argv[i][2] == '\0') {
            if (set)
                problem(loader, "\"%s\": not a flag; they look like --key VALUE (see --help)",
                        argv[i]);
            continue;
        }
        char *name = mem_strdup(argv[i] + 2);
        char *equals = strchr(name, '=');
        const char *value = equals ? equals + 1 : NULL;
        if (equals)
            *equals = '\0';
        for (char *at = name; *at; at++)
            if (*at == '-')
                *at = '_';
        bool is_file = strcmp(name, "config") == 0;
        bool known = is_file || row_of(name) != NULL;
        bool next_is_value = i + 1 < argc && (known || strncmp(argv[i + 1], "--", 2) != 0);
        if (value == NULL && next_is_value)
            value = argv[++i];
        if (!known) {
            char *where = mem_printf("--%s", name);
            if (set)
                unknown_key(loader, where, name);
            free(where);
        } else if (value == NULL) {
            if (set)
                problem(loader, "--%s needs a value", name);
        } else if (is_file && !set) {
            mem_replace(&loader->config->file, value);
        } else if (!is_file && set) {
            set_from_flag(loader, name, value);
        }
        free(name);
    }
}

/* ---- rules that span keys ---- */

/* Reads a one-line file into *ret_secret. Returns false if there is no usable file. */
static bool read_secret(struct loader *loader, const char *key, const char *path, char **ret_secret)
{
    if (*path == '\0')
        return false;
    FILE *file = fopen(path, "re");
    struct stat status;
    if (file == NULL || fstat(fileno(file), &status) != 0 || !S_ISREG(status.st_mode)) {
        problem(loader, "%s = \"%s\": cannot read it: %s", key, path,
                file ? "not a regular file" : strerror(errno));
        if (file)
            fclose(file);
        return false;
    }
    char text[PASSWORD_BYTES_MAX + 2];
    size_t len = fread(text, 1, sizeof text - 1, file);
    fclose(file);
    text[len] = '\0';
    if (len > PASSWORD_BYTES_MAX || strlen(text) != len) {
        problem(loader, "%s = \"%s\": it must contain at most %u bytes of text", key, path,
                PASSWORD_BYTES_MAX);
        return false;
    }
    if (len > 0 && text[len - 1] == '\n')
        text[--len] = '\0';
    if (len > 0 && text[len - 1] == '\r')
        text[--len] = '\0';
    mem_replace(ret_secret, text);
    if (strpbrk(text, "\r\n"))
        problem(loader, "%s = \"%s\": it must contain one line", key, path);
    if (status.st_mode & (S_IROTH | S_IWOTH))
        buf_printf(&loader->warnings,
                   "%s = \"%s\": every user of this machine can read it; run "
                   "chmod 600\n",
                   key, path);
    return true;
}

static bool is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strncmp(address, "[::1]:", 6) == 0 ||
           strncmp(address, "localhost:", 10) == 0;
}

bool config_is_set(const struct config *config, const char *key)
{
    return origin_of(config, row_of(key))->source != CONFIG_FROM_DEFAULT;
}

bool config_is_local(const struct config *config)
{
    return is_loopback(config->listen) &&
           (*config->native_listen == '\0' || is_loopback(config->native_listen));
}

static void check_together(struct loader *loader)
{
    const struct config *config = loader->config;
    if (*config->node == '\0' && origin_of(config, row_of("node"))->source == CONFIG_FROM_DEFAULT)
        problem(loader, "node is not set: use --node, or set it in the file (%s)",
                config_check_name(""));
    bool wildcard =
        strncmp(config->listen, "0.0.0.0:", 8) == 0 || strncmp(config->listen, "[::]:", 5) == 0;
    if (wildcard && *config->advertise == '\0')
        problem(loader,
                "advertise is not set: set the URL of this node, because clients cannot connect to "
                "listen = \"%s\"",
                config->listen);
    if (config->access == CONFIG_ACCESS_NONE && !config_is_local(config))
        problem(loader,
                "access = none: other machines can connect to listen = \"%s\", and everybody could "
                "write and commit; use access = clickhouse, or listen on 127.0.0.1",
                config->listen);
    if (*config->native_listen && (config->access == CONFIG_ACCESS_NONE || config->proxy))
        problem(loader,
                "native_listen = \"%s\": it needs access = clickhouse and proxy = all, because "
                "each client's own connection reaches ClickHouse",
                config->native_listen);
    if (config->wait_ms_default > config->wait_ms_max)
        problem(loader, "wait_ms_default = %" PRIu64 ": must not be above wait_ms_max = %" PRIu64,
                config->wait_ms_default, config->wait_ms_max);
    if (config->http_head_bytes_max < config->http_url_bytes_max)
        problem(loader,
                "http_head_bytes_max = %" PRIu64
                ": must not be below http_url_bytes_max = %" PRIu64,
                config->http_head_bytes_max, config->http_url_bytes_max);
    if (!config->fsync)
        buf_puts(&loader->warnings, "fsync = false: a power cut loses prepared transactions\n");
    bool tls = *config->tls_certificate;
    if (tls != (*config->tls_key != '\0') || (*config->tls_client_ca && !tls))
        problem(loader, "tls_certificate and tls_key: set both of them%s",
                *config->tls_client_ca ? ", because tls_client_ca is set" : "");
    if (tls && strncmp(config->advertise, "http://", 7) == 0)
        buf_printf(&loader->warnings,
                   "advertise = \"%s\": this node speaks TLS, so clients need https://\n",
                   config->advertise);
}

static void read_secrets(struct loader *loader)
{
    struct config *config = loader->config;
    read_secret(loader, "clickhouse_password_file", config->clickhouse_password_file,
                &config->clickhouse_password);
    bool found = read_secret(loader, "zookeeper_auth_file", config->zookeeper_auth_file,
                             &config->zookeeper_auth);
    const char *colon = strchr(config->zookeeper_auth, ':');
    if (found && (colon == NULL || colon == config->zookeeper_auth))
        problem(loader, "zookeeper_auth_file = \"%s\": it must contain user:password",
                config->zookeeper_auth_file);
}

int config_read_password(struct config *config, char **ret_password, struct error *error)
{
    struct loader loader = {.config = config};
    read_secret(&loader, "clickhouse_password_file", config->clickhouse_password_file,
                ret_password);
    int len = (int)strcspn(buf_str(&loader.problems), "\n");
    int code =
        len ? error_set(error, CHXA_E_INVALID_REQUEST, "%.*s", len, buf_str(&loader.problems)) : 0;
    buf_clear(&loader.problems);
    buf_clear(&loader.warnings);
    return code;
}

int config_load(int argc, char *const argv[], struct config *ret_config, struct error *error)
{
    *ret_config = (struct config){0};
    set_defaults(ret_config);
    struct loader loader = {.config = ret_config, .problems = {.bytes_max = PROBLEMS_BYTES_MAX}};
    read_flags(&loader, argc, argv, false);
    if (ret_config->action == CONFIG_HELP || ret_config->action == CONFIG_VERSION)
        return 0;
    if (*ret_config->file)
        read_file(&loader);
    read_flags(&loader, argc, argv, true);
    read_secrets(&loader);
    check_together(&loader);

    mem_replace(&ret_config->warnings, buf_str(&loader.warnings));
    buf_clear(&loader.warnings);
    int code = 0;
    if (loader.problems.len)
        code = error_set(error, CHXA_E_INVALID_REQUEST, "%s", buf_str(&loader.problems));
    buf_clear(&loader.problems);
    return code;
}

void config_clear(struct config *config)
{
    for (size_t i = 0; i < config_n_rows; i++)
        if (config_rows[i].kind == KIND_TEXT)
            free(*(char **)config_member(config, &config_rows[i]));
    char *secrets[] = {config->clickhouse_password, config->zookeeper_auth};
    for (size_t i = 0; i < 2; i++) {
        if (secrets[i])
            explicit_bzero(secrets[i], strlen(secrets[i]));
        free(secrets[i]);
    }
    free(config->file);
    free(config->warnings);
    free(config->origin);
    *config = (struct config){0};
}

bool config_start(int argc, char *const argv[], struct config *ret_config, int *ret_exit)
{
    struct error error = {0};
    int code = config_load(argc, argv, ret_config, &error);
    bool run = false;
    switch (ret_config->action) {
    case CONFIG_HELP:
        config_help(stdout);
        break;
    case CONFIG_VERSION:
        puts("chxad " CHXA_VERSION);
        break;
    case CONFIG_CHECK:
        config_print(ret_config, stdout);
        fflush(stdout);
        fputs(ret_config->warnings, stderr);
        break;
    case CONFIG_RUN:
        run = code == 0;
    }
    if (code != 0)
        fprintf(stderr, "chxad: the configuration is wrong:\n%s\n", error_message(&error));
    error_clear(&error);
    if (!run) {
        *ret_exit = code != 0 ? 2 : 0;
        config_clear(ret_config);
    }
    return run;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Configuration: defaults, then a file, then flags; every key is a row of config.def and a member
 * of struct config. Read once at start, on the main thread; afterwards constant.
 */
#ifndef CHXA_BASE_CONFIG_H
#define CHXA_BASE_CONFIG_H

#include "base/error.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* In the order of the key's choices. */
enum config_access { CONFIG_ACCESS_CLICKHOUSE, CONFIG_ACCESS_NONE };
enum config_shard_access { CONFIG_SHARD_ACCESS_CALLER, CONFIG_SHARD_ACCESS_NODE };

enum config_action {
    CONFIG_RUN,
    CONFIG_CHECK,   /* --check-config */
    CONFIG_VERSION, /* --version */
    CONFIG_HELP     /* --help */
};

enum config_source { CONFIG_FROM_DEFAULT, CONFIG_FROM_FILE, CONFIG_FROM_FLAG };

/* Strings are never NULL; "" means none. A choice is an index (log_level: enum log_level). */
struct config {
#define CONFIG_GROUP(title)
#define CONFIG_TEXT(key, ...)   char *key;
#define CONFIG_UINT(key, ...)   uint64_t key;
#define CONFIG_BOOL(key, ...)   bool key;
#define CONFIG_CHOICE(key, ...) unsigned key;
#include "base/config.def"
    char *clickhouse_password; /* from clickhouse_password_file; "" without one. Never printed */
    char *zookeeper_auth;      /* likewise, from zookeeper_auth_file */
    enum config_action action;
    char *file;     /* --config, or "" */
    char *warnings; /* odd but usable settings, one per line; or "" */
    struct config_origin {
        enum config_source source;
        unsigned line; /* in the file */
    } * origin;        /* one per row of config.def */
};

/*
 * Reads the flags (main's argv) and the file. INVALID_REQUEST: the message lists all problems, one
 * per line, each with key, value, allowed values and location. *ret_config is filled even then,
 * with defaults for bad values, so config_print works. Always clear it. --help and --version are
 * never errors.
 */
int config_load(int argc, char *const argv[], struct config *ret_config, struct error *error);
void config_clear(struct config *config);
/* Reads clickhouse_password_file as it is now. Free *ret_password, which must be NULL before, also
 * after INVALID_REQUEST. */
int config_read_password(struct config *config, char **ret_password, struct error *error);

/* For main: loads the configuration, handles --help, --version and --check-config on stdout, and
 * prints problems on stderr. True: run. False: *ret_config is cleared; exit with *ret_exit (0, or 2
 * for a bad configuration). */
bool config_start(int argc, char *const argv[], struct config *ret_config, int *ret_exit);

/* True if the file or a flag has this key. */
bool config_is_set(const struct config *config, const char *key);
/* True if only this machine can connect. */
bool config_is_local(const struct config *config);
/* Prints every key with its value and origin, in the configuration file's format. */
void config_print(const struct config *config, FILE *out);
/* The --help text. */
void config_help(FILE *out);

#endif

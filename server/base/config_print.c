/* SPDX-License-Identifier: Apache-2.0
 *
 * The output of --check-config and --help.
 */
#include "base/config_table.h"

#include "proto/manual.h"
#include "proto/text.h"

#include <inttypes.h>
#include <string.h>

/* --help shows these settings first. */
#define FIRST_KEYS                                                                                 \
    "node listen advertise native_listen store clickhouse clickhouse_user "                        \
    "clickhouse_password_file retention_ms"

static void print_value(const struct config *config, const struct config_row *row, FILE *out)
{
    const void *member = config_member(config, row);
    switch (row->kind) {
    case KIND_GROUP:
        break;
    case KIND_TEXT:
        fputs(*(char *const *)member, out);
        break;
    case KIND_UINT:
        fprintf(out, "%" PRIu64, *(const uint64_t *)member);
        break;
    case KIND_BOOL:
        fputs(*(const bool *)member ? "true" : "false", out);
        break;
    case KIND_CHOICE: {
        const char *word = row->choices;
        for (unsigned i = *(const unsigned *)member; i > 0; i--)
            word = strchr(word, '|') + 1;
        fprintf(out, "%.*s", (int)strcspn(word, "|"), word);
        break;
    }
    }
}

void config_print(const struct config *config, FILE *out)
{
    for (size_t i = 0; i < config_n_rows; i++) {
        if (config_rows[i].kind == KIND_GROUP)
            continue;
        fprintf(out, "%s = ", config_rows[i].key);
        print_value(config, &config_rows[i], out);
        if (config->origin[i].source == CONFIG_FROM_DEFAULT)
            fputs("  # default\n", out);
        else if (config->origin[i].source == CONFIG_FROM_FLAG)
            fputs("  # flag\n", out);
        else
            fprintf(out, "  # %s:%u\n", config->file, config->origin[i].line);
    }
}

/* "default 5, 1 to 10 ms" */
static void print_range(const struct config_row *row, FILE *out)
{
    if (row->kind == KIND_UINT)
        fprintf(out, "default %" PRIu64 ", from %" PRIu64 " to %" PRIu64 " %s", row->default_number,
                row->min, row->max, row->unit);
    else
        fprintf(out, "default %s%s%s", *row->default_text ? row->default_text : "none",
                row->kind == KIND_CHOICE ? ", one of " : "",
                row->kind == KIND_CHOICE ? row->choices : "");
}

static void print_wrapped(const char *text, FILE *out)
{
    while (*text) {
        size_t len = strlen(text);
        if (len > 94)
            for (len = 94; text[len] != ' ';)
                len--;
        fprintf(out, "      %.*s\n", (int)len, text);
        text += len + (text[len] == ' ');
    }
}

/* Prints the settings of FIRST_KEYS, or all others under the titles of their groups. */
static void print_settings(bool are_first, FILE *out)
{
    for (const struct config_row *row = config_rows; row < config_rows + config_n_rows; row++) {
        if (row->kind == KIND_GROUP && !are_first)
            fprintf(out, "\n%s\n", row->key);
        if (row->kind == KIND_GROUP || chxa_has_word(FIRST_KEYS, row->key, strncmp) != are_first)
            continue;
        fprintf(out, "  --%s\n", row->key);
        print_wrapped(row->doc, out);
        fputs("      (", out);
        print_range(row, out);
        fputs(")\n", out);
    }
}

void config_help(FILE *out)
{
    fputs("chxad gives the ClickHouse server beside it transactions with two-phase commit.\n\n"
          "usage: chxad --node NAME [--config FILE] [--KEY VALUE | --KEY=VALUE]...\n\n"
          "Start a node, with the account that `chxa grants` describes:\n"
          "$ sudo -u clickhouse chxad --node n1 \\\n"
          "      --clickhouse_user chxa --clickhouse_password_file /etc/chxa/password\n\n"
          "  --config FILE   read settings from FILE (`key = value` lines); flags override them\n"
          "  --check-config  print the settings that would be used, and exit (status 2: one is "
          "wrong)\n"
          "  --version       print the version and exit\n"
          "  --help          print this and exit\n\n"
          "Flags may have dashes instead of underscores. Times and sizes take units: 90s, 30d, "
          "64MiB.\n" CHXA_MANUAL_PLACE "\nSettings of a first setup\n",
          out);
    print_settings(true, out);
    print_settings(false, out);
}

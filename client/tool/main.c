/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa, the operator's command: reads the command line, runs one command, prints its document if
 * --json is set, and exits with the code that chxa.1 documents. From libchxa it uses only the
 * public API.
 */
#include "ask.h"
#include "text.h"
#include "tool.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

typedef int command_function(struct tool *tool);
static command_function *const functions[TOOL_CMD_COUNT] = {
#define TOOL_COMMAND(name, operands, doc) tool_cmd_##name,
#include "commands.def"
#undef TOOL_COMMAND
};

int tool_cmd_help(struct tool *tool)
{
    enum tool_command command = TOOL_CMD_COUNT;
    if (tool->n_operands == 1) {
        command = tool_command_find(tool->operands[0]);
        if (command == TOOL_CMD_COUNT)
            return tool_usage_error("unknown command '%s'", tool->operands[0]);
    }
    tool_help_print(stdout, command, tool->width);
    return TOOL_OK;
}

/* Returns 0 if standard output is not a terminal. */
static unsigned terminal_width(void)
{
    return isatty(STDOUT_FILENO) ? tool_terminal_width(STDOUT_FILENO) : 0;
}

/* NO_COLOR applies if it is set and not empty: https://no-color.org */
static bool wants_colour(const struct tool_options *options)
{
    const char *no_color = getenv("NO_COLOR"), *term = getenv("TERM");
    return isatty(STDOUT_FILENO) && !options->json && !options->no_color &&
           !(no_color && *no_color) && !(term && strcmp(term, "dumb") == 0);
}

static int run(const struct tool_args *args)
{
    struct tool tool = {
        .command = args->command,
        .options = &args->options,
        .operands = args->operands.items,
        .n_operands = args->operands.n,
        .n_literal = args->n_literal,
        .colour = wants_colour(&args->options),
        .width = terminal_width(),
        .now_ms = tool_clock_ms(CLOCK_REALTIME),
    };
    if (args->options.json && args->command != TOOL_CMD_help)
        tool.document = tool_keep_json(
            json_pack("{s:i, s:s}", "chxa", 1, "command", tool_command_name(args->command)));
    bool is_offline = args->command == TOOL_CMD_help || args->command == TOOL_CMD_grants;
    int rc = is_offline ? TOOL_OK : ask_open(&tool);
    if (rc == TOOL_OK)
        rc = functions[args->command](&tool);
    if (tool.document && !tool.is_streaming) {
        json_object_set_new(tool.document, "exit", json_integer(rc));
        /* ASCII only, so the output cannot control the terminal. */
        puts(tool_json_text(tool.document, JSON_INDENT(2) | JSON_ENSURE_ASCII));
    }
    json_decref(tool.reader);
    chxa_client_close(tool.quick);
    chxa_client_close(tool.client);
    return rc;
}

int main(int argc, char **argv)
{
    struct tool_args args;
    int rc = TOOL_OK;
    json_set_alloc_funcs(tool_json_memory, free);
    text_init();
    if (!tool_args_parse(argc, argv, &args))
        rc = tool_usage_error("%s", args.problem);
    else if (args.version)
        printf("chxa %s\n", CHXA_VERSION);
    else if (args.options.help)
        tool_help_print(stdout, args.command, terminal_width());
    else
        rc = run(&args);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        tool_complain("cannot write to standard output");
        rc = rc == TOOL_OK ? TOOL_FAILED : rc;
    }
    return rc;
}

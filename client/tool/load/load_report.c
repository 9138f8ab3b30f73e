/* SPDX-License-Identifier: Apache-2.0
 *
 * What a load says about its files. An error starts with one short line; advice follows, indented.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "load.h"

#include <inttypes.h>
#include <unistd.h>

#define NOTES_MAX 20U

const char *load_name_of(const struct load_file *file)
{
    return strcmp(file->path, "-") == 0 ? "standard input" : file->path;
}

int load_report_fault(struct load *load, const struct load_file *file,
                      const struct load_fault *fault, const char *detected)
{
    struct chxa_error error = {.code = fault->code};
    const char *place = fault->line
                            ? tool_printf("%s, line %" PRIu64, load_name_of(file), fault->line)
                            : load_name_of(file);
    json_t *document = load->tool->document;
    if (document)
        json_object_set_new(
            document, "refused",
            json_pack("{s:s, s:o, s:s, s:s}", "file", text_safe(file->path), "line",
                      fault->line ? json_integer((json_int_t)fault->line) : json_null(), "cause",
                      text_safe(fault->cause), "advice", text_safe(fault->advice)));
    if (fault->code != CHXA_ERR_CLICKHOUSE_REJECTED) {
        snprintf(error.message, sizeof error.message, "%s", fault->cause);
        return ask_failed(load->tool, place, &error);
    }
    snprintf(error.message, sizeof error.message, "%s: %s", place, fault->cause);
    if (document)
        json_object_set_new(document, "error", ask_error_json(&error));
    tool_complain("%s", error.message);
    unsigned width = isatty(STDERR_FILENO) ? tool_terminal_width(STDERR_FILENO) : 0;
    if (*fault->advice)
        text_wrap(stderr, "    ", text_safe(fault->advice), width);
    if (detected)
        text_wrap(stderr, "    ", text_safe(tool_printf("detected: %s", detected)), width);
    return TOOL_FAILED;
}

void load_report_note(struct load *load, const struct load_file *file, const char *detected,
                      bool has_rows)
{
    const char *note = !has_rows  ? "it has no rows"
                       : detected ? tool_printf("detected: %s", detected)
                                  : NULL;
    if (note == NULL || load->notes == NULL)
        return;
    if (json_object_get(load->notes, text_safe(note)) == NULL)
        json_object_set_new(load->notes, text_safe(note), json_array());
    json_array_append_new(json_object_get(load->notes, text_safe(note)),
                          json_string(text_safe(load_name_of(file))));
}

void load_report_loss(struct load *load, const char *name, const char *what)
{
    progress_end(&load->progress);
    fprintf(stderr, "chxa: %s: %s\n", text_safe(name), text_safe(what));
}

void load_report_notes(struct load *load)
{
    const char *note;
    json_t *names;
    size_t n = 0;
    json_object_foreach (load->notes, note, names) {
        size_t others = json_array_size(names) - 1;
        const char *more = others > 1    ? tool_printf(" and %zu more files", others)
                           : others == 1 ? tool_printf(" and %s", member_at(names, 1))
                                         : "";
        if (n++ < NOTES_MAX || strncmp(note, "detected", 8) != 0)
            fprintf(stderr, "chxa: %s%s: %s\n", member_at(names, 0), more, note);
    }
    if (n > NOTES_MAX)
        tool_complain("--json shows what was detected in the other files");
    json_object_clear(load->notes);
}

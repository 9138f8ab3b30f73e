/* SPDX-License-Identifier: Apache-2.0
 *
 * See typed_settings.h.
 */
#include "op/write/job/typed_settings.h"

#include "base/mem.h"
#include "scratch/outbox.h"
#include "sql/setting.h"
#include "views/readers/view_definer.h"

#include <stdlib.h>
#include <string.h>

/* True if the text has a call of getSetting, and behind it the name in quotes, which may be escaped. */
static bool asks_for(const char *text, const char *name)
{
    char *quoted = mem_printf("'%s", name);
    bool asks = false;
    for (const char *at = strcasestr(text, "getSetting"); at && (at = strstr(at, quoted)); at++)
        asks |= at[strlen(quoted)] == '\'' || at[strlen(quoted)] == '\\';
    free(quoted);
    return asks;
}

/* has_clause: the text runs with the statement's SETTINGS clause, which keeps the types. */
static int check_text(struct coord_write *write, const struct ch_params *params, const char *text,
                      bool has_clause)
{
    struct error *error = &write->op.error;
    for (size_t i = 0; error->code == 0 && i < params->n; i++) {
        const struct ch_param *mark = &params->items[i];
        const char *tail = strstr(mark->name, SETTING_TYPED);
        if (tail == NULL)
            continue;
        char *name = mem_strndup(mark->name, (size_t)(tail - mark->name));
        const char *in_clause = insert_head_setting(&write->head, name);
        const char *value = in_clause ? in_clause : ch_params_find(params->items, params->n, name);
        if (value && strcmp(value, mark->value) == 0 && !(has_clause && in_clause) &&
            asks_for(text, name))
            error_set(error, CHXA_E_SETTING_REFUSED,
                      "this write reads the custom setting %.100s, which chxad could pass on only "
                      "as a string, so the rows might differ. Set it to the string '%.100s', and "
                      "convert that where getSetting reads it",
                      name, value);
        free(name);
    }
    return error->code;
}

int typed_settings_check(struct coord_write *write, bool computes)
{
    const struct insert_head *head = &write->head;
    bool leaves_clause = write->inbox || outbox_in(write->graph);
    for (size_t i = 0; leaves_clause && i < head->n_settings; i++)
        if (write->query[head->settings[i].end - 1] != '\'')
            caller_profiles_mark_typed(write->op.coord->profiles, head->settings[i].name,
                                       head->settings[i].value, &write->settings);
    bool has_marks = false;
    for (size_t i = 0; i < write->settings.n; i++)
        has_marks |= strstr(write->settings.items[i].name, SETTING_TYPED) != NULL;
    struct buf text = {0};
    if (has_marks && computes)
        view_definer_put_expressions(write->graph, write->rules, &text);
    if (check_text(write, &write->settings, buf_str(&text), write->inbox == NULL) == 0 &&
        write->own.filler == NULL) {
        check_text(write, &write->own.params, write->query, true);
        check_text(write, &write->own.params, write->condition ? write->condition : "", true);
    }
    buf_clear(&text);
    return write->op.error.code;
}

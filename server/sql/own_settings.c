/* SPDX-License-Identifier: Apache-2.0
 *
 * See own_settings.h.
 */
#include "sql/own_settings.h"

#include "base/mem.h"
#include "sql/options.h"

#include <string.h>

char *own_settings_take(const char *statement, insert_parameter *parameter, void *parameter_arg,
                        own_setting_taker *take, void *arg)
{
    struct insert_head head = {0};
    struct error ignored = {0};
    struct buf rest = {0};
    size_t from = 0;
    bool needs_word = false; /* the word SETTINGS has gone with the first of its clause */
    bool is_parsed = (strstr(statement, "chxa_") || strstr(statement, INSERT_IMPLICIT)) &&
                     insert_head_parse_with(statement, strlen(statement), parameter, parameter_arg,
                                            &head, &ignored) == 0;
    for (size_t i = 0; is_parsed && i < head.n_settings; i++) {
        const struct insert_setting *setting = &head.settings[i];
        bool is_ours = take(arg, setting);
        needs_word = needs_word && !setting->is_first;
        if ((is_ours || needs_word) && setting->lead >= from) {
            buf_append(&rest, statement + from, setting->lead - from);
            buf_puts(&rest, is_ours ? " " : "SETTINGS ");
            from = is_ours ? setting->end : setting->begin;
        }
        needs_word = is_ours && (needs_word || setting->is_first);
    }
    char *left = from ? mem_printf("%s%s", buf_str(&rest), statement + from) : NULL;
    buf_clear(&rest);
    error_clear(&ignored);
    insert_head_clear(&head);
    return left;
}

void own_settings_empty_token(const char *statement, size_t from, const struct insert_head *head,
                              struct buf *out)
{
    for (size_t i = 0; i < head->n_settings; i++) {
        const struct insert_setting *setting = &head->settings[i];
        if (setting->begin < from || strcmp(setting->name, INSERT_TOKEN) != 0 || !*setting->value)
            continue;
        buf_append(out, statement + from, setting->begin - from);
        buf_puts(out, INSERT_TOKEN " = ''");
        from = setting->end;
    }
    buf_puts(out, statement + from);
}

bool own_settings_remove_rows(const struct insert_head *head)
{
    return insert_head_setting(head, option_rows[OPTION_delete].setting) ||
           insert_head_setting(head, option_rows[OPTION_overwrite].setting);
}

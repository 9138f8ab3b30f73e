/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_grants.h. A user has what any *holder* has: the user, or one of the roles. A holder's rows
 * go from the general to the special, so the last one that covers a column decides.
 */
#include "views/readers/view_grants.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

enum { OF_USER, OF_ROLE, RIGHT, DATABASE, TABLE, COLUMN, REVOKES, SOURCE };

struct judging {
    const struct view_grants *grants;
    bool assumes_prefixes; /* where no statement tells */
    const char *user;
    json_t *roles;
};

void view_grants_put_query(const struct view_needs *needs, struct buf *sql)
{
    buf_puts(sql, "SELECT user_name, role_name, toString(access_type) AS kind, database, table,"
                  " column, toUInt8(is_partial_revoke), COLUMNS('^access_object$')");
    bool has_namesake = false;
    for (size_t i = 0; i < needs->n; i++)
        has_namesake |= needs->items[i].has_namesake;
    if (has_namesake)
        buf_puts(sql, ", (SELECT groupArray(name) FROM system.dictionaries WHERE database = '')");
    buf_puts(sql, " FROM system.grants WHERE kind IN ('ALL', 'SELECT', 'dictGet'");
    for (size_t i = 0; i < needs->n; i++)
        sql_put(sql, needs->items[i].right == VIEW_SOURCE ? ", 'SOURCES', 'READ', %q" : ", %q",
                view_need_right(&needs->items[i]));
    buf_puts(sql, ") AND ifNull(user_name, '') IN (''");
    for (size_t i = 0; i < needs->n; i++)
        sql_put(sql, ", %q", needs->items[i].user);
    buf_puts(sql, ")");
}

void view_grants_drop_namesakes(const json_t *rows, struct view_needs *needs)
{
    const json_t *row = json_array_get(rows, 0);
    const json_t *configured = json_array_get(row, json_array_size(row) - 1);
    size_t n = 0;
    for (size_t i = 0; i < needs->n; i++) {
        bool stays = !needs->items[i].has_namesake;
        for (size_t j = 0; !stays && j < json_array_size(configured); j++)
            stays = strcmp(member_at(configured, j), needs->items[i].table) == 0;
        if (stays)
            needs->items[n++] = needs->items[i];
    }
    needs->n = n;
}

/* ---- prefixes ---- */

/* Returns the name of the user or role that a row of system.grants belongs to. */
static const char *holder_of(const json_t *row)
{
    return member_at(row, *member_at(row, OF_USER) ? OF_USER : OF_ROLE);
}

static bool revokes(const json_t *row)
{
    return json_integer_value(json_array_get(row, REVOKES)) != 0;
}

/* True if the statement has the name directly followed by "*", as in GRANT SELECT ON shop*.*. */
static bool has_wildcard_after(const char *line, const char *name)
{
    struct insert_lexer lexer = {.text = line, .len = strlen(line)};
    bool has = false;
    for (struct token token = insert_lexer_next(&lexer);
         !has && token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
         token = insert_lexer_next(&lexer)) {
        char *text =
            line[token.end] == '*'
                ? token_name(&(struct insert_lexer){.text = line, .len = lexer.len}, &token)
                : NULL;
        has = text && strcmp(text, name) == 0;
        free(text);
    }
    return has;
}

/* True if the row was granted or revoked with a wildcard after `name`. system.grants omits the "*",
 * so this searches the holder's statements. If none has the name, it returns assumes_prefixes. */
static bool is_wildcard_grant(const struct judging *judging, const json_t *row, const char *name)
{
    const json_t *told = json_array_get(row, VIEW_GRANTS_IS_WILDCARD);
    if (told)
        return json_is_true(told) || json_integer_value(told);
    const char *at = judging->grants->statements;
    bool is_told = false, is = false;
    while (at && *at && !is) {
        char *line = mem_strndup(at, strcspn(at, "\n"));
        const char *to = strstr(line, strcasestr(line, " FROM ") ? " FROM " : " TO ");
        if (to && view_text_has_name(to, holder_of(row)) && view_text_has_name(line, name)) {
            is_told = true;
            is = (strcasestr(line, "REVOKE ") != NULL) == revokes(row) &&
                 (strcasestr(line, member_at(row, RIGHT)) || strcasestr(line, " ALL ")) &&
                 has_wildcard_after(line, name);
        }
        at += strlen(line);
        at += *at == '\n';
        free(line);
    }
    return is_told ? is : judging->assumes_prefixes;
}

/* True if the row's DATABASE or TABLE (`cell`) includes the name: it is empty, equal, or a wildcard
 * that matches. */
static bool covers_name(const struct judging *judging, const json_t *row, size_t cell,
                        const char *name)
{
    const char *own = member_at(row, cell);
    if (*own == '\0' || (name && strcmp(own, name) == 0))
        return true;
    return name && chxa_has_prefix(name, own) && *member_at(row, cell + 1) == '\0' &&
           is_wildcard_grant(judging, row, own);
}

/* ---- rights ---- */

/* True if the row belongs to the user, or to one of the user's roles. */
static bool belongs_to_user(const struct judging *judging, const json_t *row)
{
    return strcmp(member_at(row, OF_USER), judging->user) == 0 ||
           json_object_get(judging->roles, member_at(row, OF_ROLE));
}

/* True if the row grants or revokes the needed right on this column. "" means the whole table. */
static bool covers(const struct judging *judging, const json_t *row, const struct view_need *need,
                   const char *column)
{
    const char *right = member_at(row, RIGHT), *source = member_at(row, SOURCE);
    bool is_general = need->right == VIEW_SOURCE && chxa_choice(right, "SOURCES|READ") >= 0 &&
                      (*source == '\0' || chxa_has_prefix(source, need->table));
    return (is_general || strcmp(right, "ALL") == 0 || strcmp(right, view_need_right(need)) == 0) &&
           (*member_at(row, COLUMN) == '\0' || strcmp(member_at(row, COLUMN), column) == 0) &&
           covers_name(judging, row, DATABASE, need->database) &&
           covers_name(judging, row, TABLE, need->table);
}

/* True if the user or one of the roles has the needed right on this column, after partial revokes.
 * "" means the whole table. */
static bool has_right_on_column(const struct judging *judging, const struct view_need *need,
                                const char *column)
{
    json_t *holders = mem_made(json_object()), *row;
    size_t i;
    json_array_foreach (judging->grants->rows, i, row)
        if (belongs_to_user(judging, row) && covers(judging, row, need, column)) {
            if (revokes(row))
                json_object_del(holders, holder_of(row));
            else
                json_object_set_new_nocheck(holders, holder_of(row), json_true());
        }
    bool has = json_object_size(holders) > 0;
    json_decref(holders);
    return has;
}

/* True if the user has the grant on each column that the view uses. If it uses none, as count()
 * does, a grant on any column is enough. */
static bool has_right(const struct judging *judging, const struct view_needs *needs,
                      const struct view_need *need)
{
    json_t *all, *needed = view_need_columns(needs, need, &all);
    bool has = json_array_size(needed) || has_right_on_column(judging, need, "");
    for (size_t i = 0; !has && i < json_array_size(all); i++)
        has = has_right_on_column(judging, need, member_at(all, i));
    for (size_t i = 0; has && i < json_array_size(needed); i++)
        has = has_right_on_column(judging, need, member_at(needed, i));
    json_decref(needed);
    json_decref(all);
    return has;
}

/* Returns a new object whose keys are the roles that count for the need. A definer has the default
 * roles. For the writer all granted roles count, because the writer can enable any. */
static json_t *roles_of(const struct view_grants *grants, const struct view_need *need)
{
    return need->is_writer
               ? view_rules_granted_roles(grants->rules, need->user)
               : view_rules_roles(grants->rules, &(struct view_user){.name = need->user});
}

/* True if the user has the needed grant. */
static bool is_met(const struct view_grants *grants, const struct view_needs *needs,
                   const struct view_need *need, bool assumes_prefixes)
{
    const struct judging judging = {grants, assumes_prefixes, need->user, roles_of(grants, need)};
    struct view_need other = *need;
    other.right = VIEW_DICT_GET; /* which also allows to join a dictionary */
    bool has = has_right(&judging, needs, need) ||
               (need->read && need->read->is_dictionary && has_right(&judging, needs, &other));
    json_decref(judging.roles);
    return has;
}

const struct view_need *view_grants_lack(const struct view_grants *grants,
                                         const struct view_needs *needs, bool *ret_is_sure)
{
    for (size_t i = 0; i < needs->n; i++) {
        bool by_names = is_met(grants, needs, &needs->items[i], false);
        bool by_prefixes = is_met(grants, needs, &needs->items[i], true);
        if (!by_names || !by_prefixes) {
            *ret_is_sure = by_names == by_prefixes;
            return &needs->items[i];
        }
    }
    return NULL;
}

bool view_grants_show_all(const struct view_grants *grants, const char *user, const char *database,
                          const char *table)
{
    const struct view_need need = {.right = VIEW_SELECT, .database = database, .table = table};
    struct judging judging = {grants, false, user, view_rules_granted_roles(grants->rules, user)};
    bool shows = true;
    for (int assumes_prefixes = 0; shows && assumes_prefixes <= 1; assumes_prefixes++) {
        judging.assumes_prefixes = assumes_prefixes;
        shows = has_right_on_column(&judging, &need, "");
        for (size_t i = 0; shows && i < json_array_size(grants->rows); i++) {
            const json_t *row = json_array_get(grants->rows, i);
            if (revokes(row) && *member_at(row, COLUMN) && belongs_to_user(&judging, row))
                shows = has_right_on_column(&judging, &need, member_at(row, COLUMN));
        }
    }
    json_decref(judging.roles);
    return shows;
}

bool view_grants_has_wildcard(const struct view_grants *grants, const json_t *row, bool if_unknown)
{
    const struct judging judging = {.grants = grants, .assumes_prefixes = if_unknown};
    return is_wildcard_grant(&judging, row, member_at(row, DATABASE));
}

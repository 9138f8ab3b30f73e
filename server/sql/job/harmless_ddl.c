/* SPDX-License-Identifier: Apache-2.0
 *
 * See harmless_ddl.h.
 */
#include "sql/job/harmless_ddl.h"

#include "sql/job/read_text.h"
#include "sql/sql.h"
#include "sql/txn_statement.h"
#include "sql/view_reads.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>

/* These do nothing until a statement uses them. */
#define IDLE_ENGINES                                                                               \
    "^([A-Za-z]*MergeTree|(Tiny|Stripe)?Log|Memory|Null|Set|Join|Distributed|Merge|Buffer|"        \
    "Dictionary|(Materialized)?View|File|URL|S3|MySQL|PostgreSQL|Atomic)$"

/* The beginning of a statement, up to its object's name and cluster. */
struct object {
    char *database, *name; /* name is NULL for a query parameter */
    bool if_not_exists, has_cluster;
};

static bool take(struct walk *walk, const char *words)
{
    bool is_there = walk_is_at(walk, words);
    if (is_there)
        walk_next(walk);
    return is_there;
}

static bool take_if_not_exists(struct walk *walk)
{
    return walk_is_before(walk, "NOT") && take(walk, "IF") && take(walk, "NOT") &&
           take(walk, "EXISTS");
}

static char *name_at(const struct walk *walk)
{
    struct insert_lexer lexer = walk->lexer;
    return token_name(&lexer, &walk->token);
}

static void read_object(struct walk *walk, struct object *object)
{
    object->if_not_exists = take_if_not_exists(walk);
    object->name = name_at(walk);
    if (object->name && walk_next(walk) && take(walk, ".")) {
        object->database = object->name;
        object->name = name_at(walk);
        if (object->name)
            walk_next(walk);
    }
    if (take(walk, "UUID"))
        walk_next(walk);
    object->has_cluster = walk_is_at(walk, "ON");
}

/* ---- CREATE ---- */

/* True if the word at the walk's token begins a clause, and is no column in a key. */
static bool is_at_clause(const struct walk *walk, const char *word)
{
    bool follows_operator = walk->before.kind == TOKEN_CHAR && !walk_is_behind(walk, ")");
    return walk_is_at(walk, word) && !follows_operator &&
           !walk_is_behind(walk, "BY KEY TTL WHERE AND OR NOT IN AS TO");
}

static bool has_idle_engine(struct walk walk)
{
    walk_next(&walk);
    take(&walk, "=");
    char *engine = name_at(&walk);
    bool is_idle = engine && view_read_matches(IDLE_ENGINES, engine);
    free(engine);
    return is_idle;
}

/* Walks to the AS before the query, or to the end. False if a clause on the way brings rows. */
static bool read_clauses(struct walk *walk, bool *ret_is_empty)
{
    for (; walk->token.kind != TOKEN_END; walk_next(walk)) {
        if (walk->token.kind == TOKEN_ERROR)
            return false;
        if (walk->depth)
            continue;
        if (walk_is_at(walk, "AS") && walk_is_before(walk, "SELECT WITH FROM ("))
            return true;
        bool names_engine = is_at_clause(walk, "ENGINE") ||
                            (walk_is_at(walk, "ENGINE") && walk_is_before(walk, "="));
        if (walk_is_at(walk, "CLONE POPULATE REFRESH SELECT FROM") ||
            (names_engine && !has_idle_engine(*walk)))
            return false;
        *ret_is_empty |= is_at_clause(walk, "EMPTY") && walk_is_before(walk, "AS");
    }
    return true;
}

static bool creates_empty(struct walk walk)
{
    bool is_empty = false;
    if (!read_clauses(&walk, &is_empty))
        return false;
    if (is_empty || !take(&walk, "AS"))
        return true;
    size_t at = walk.token.begin;
    return !read_text_takes_rows(walk.lexer.text + at, walk.lexer.len - at);
}

/* Appends a condition that no word of the view's query names a table that would feed it by itself. */
static void put_sources_are_idle(struct walk walk, const char *database, struct buf *sql)
{
    struct buf names = {};
    bool is_empty = false;
    bool is_known = read_clauses(&walk, &is_empty);
    while (is_known && walk_next(&walk)) {
        char *name = name_at(&walk);
        if (name)
            sql_put(&names, ", %q", name);
        free(name);
        is_known = !walk_is_at(&walk, "{");
    }
    if (is_known && walk.token.kind == TOKEN_END)
        sql_put(sql,
                "(SELECT count() FROM system.tables WHERE database IN (%q%s) AND name IN (''%s)"
                " AND NOT match(engine, %q)) = 0",
                database, buf_str(&names), buf_str(&names), IDLE_ENGINES);
    buf_clear(&names);
}

/* Returns true if it is harmless anyway. Otherwise `condition` may say when it is. */
static bool read_create(struct walk *walk, const char *database, bool has_changes,
                        struct object *object, struct buf *condition)
{
    if (walk_is_at(walk, "VIEW DICTIONARY FUNCTION"))
        return true;
    bool is_view = take(walk, "MATERIALIZED");
    bool is_database = walk_is_at(walk, "DATABASE");
    if (!take(walk, is_view ? "VIEW" : "TABLE DATABASE"))
        return false;
    read_object(walk, object);
    if (!is_view && creates_empty(*walk))
        return true;
    /* The commit would send the earlier rows through a new view. */
    if (is_view && !has_changes)
        put_sources_are_idle(*walk, database, condition);
    if (object->name && object->if_not_exists && !object->has_cluster && !is_database)
        sql_put(condition,
                "%s(SELECT count() FROM system.tables WHERE database = %q AND name = %q) > 0",
                condition->len ? " OR " : "", object->database ? object->database : database,
                object->name);
    return false;
}

/* ---- ALTER ---- */

/* Appends the condition that all columns exist, if each command is an ADD COLUMN IF NOT EXISTS. */
static void read_alter(struct walk *walk, const char *database, struct object *object,
                       struct buf *condition)
{
    struct buf names = {};
    read_object(walk, object);
    if (take(walk, "ON") && take(walk, "CLUSTER"))
        walk_next(walk);
    bool adds = object->name != nullptr;
    do {
        adds = adds && take(walk, "ADD") && take(walk, "COLUMN") && take_if_not_exists(walk);
        char *name = adds && !walk_is_before(walk, ".") ? name_at(walk) : nullptr;
        adds = name != nullptr;
        if (adds)
            sql_put(&names, "%s%q", names.len ? ", " : "", name);
        free(name);
        while (adds && walk_next(walk) && !(walk->depth == 0 && walk_is_at(walk, ",")))
            ;
    } while (adds && take(walk, ","));
    if (adds && walk->token.kind == TOKEN_END)
        sql_put(condition,
                "hasAll((SELECT groupArray(name) FROM system.columns WHERE database = %q"
                " AND table = %q), [%s])",
                object->database ? object->database : database, object->name, buf_str(&names));
    buf_clear(&names);
}

bool harmless_ddl_read(const char *text, size_t len, const char *database, bool has_changes,
                       struct buf *question)
{
    struct walk walk = {.lexer = {.text = text, .len = len}};
    struct object object = {};
    struct buf condition = {};
    bool is_harmless = false;
    walk_next(&walk);
    if (!walk_is_at(&walk, "CREATE ALTER") || memchr(text, '\0', len) ||
        !txn_statement_is_single(text, len))
        return false;
    if (take(&walk, "CREATE"))
        is_harmless = read_create(&walk, database, has_changes, &object, &condition);
    else if (take(&walk, "ALTER") && take(&walk, "TABLE"))
        read_alter(&walk, database, &object, &condition);
    free(object.database);
    free(object.name);
    if (condition.len == 0)
        return is_harmless;
    sql_put(question, "SELECT toString(ifNull(%b, 0))", &condition);
    return true;
}

/* ---- advice ---- */

#define OUTSIDE "Send it before the BEGIN or after the COMMIT"
#define INSTEAD_OF_SWAP                                                                            \
    "To replace rows, use TRUNCATE or DROP PARTITION, and then INSERT … SELECT: see overwrite.md"
#define INSTEAD_OF_UPDATE                                                                          \
    "In the place of an UPDATE, delete the rows and insert them again: see load-again.md"

static const char *advice_for_alter(struct walk walk)
{
    while (walk_next(&walk)) {
        if (walk_is_at(&walk, "UPDATE") && !walk_is_behind(&walk, "COLUMN EXISTS TABLE"))
            return INSTEAD_OF_UPDATE;
        if (walk_is_at(&walk, "REPLACE ATTACH MOVE") && walk_is_before(&walk, "PARTITION"))
            return INSTEAD_OF_SWAP;
    }
    return OUTSIDE;
}

const char *harmless_ddl_advice(const char *text, size_t len)
{
    struct walk walk = {.lexer = {.text = text, .len = len}};
    if (!walk_next(&walk) || walk.token.kind != TOKEN_WORD)
        return "chxad cannot read its beginning: leave out nested comments";
    if (walk_is_at(&walk, "UPDATE"))
        return INSTEAD_OF_UPDATE;
    if (walk_is_at(&walk, "ALTER"))
        return advice_for_alter(walk);
    if (walk_is_at(&walk, "EXCHANGE RENAME REPLACE"))
        return OUTSIDE ". " INSTEAD_OF_SWAP;
    if (walk_is_at(&walk, "DROP") && walk_is_before(&walk, "TABLE"))
        return OUTSIDE ". To empty a table, use TRUNCATE. For a temporary one that may not exist, "
                       "write DROP TEMPORARY TABLE IF EXISTS";
    if (walk_is_at(&walk, "CREATE"))
        return "A transaction can create only what is new and empty, and a materialized view only "
               "before its first write. Use CREATE TABLE IF NOT EXISTS, TRUNCATE and INSERT … "
               "SELECT, or send it before the BEGIN or after the COMMIT";
    if (walk_is_at(&walk, "OPTIMIZE"))
        return "Send it after the COMMIT. Until then, a query with FINAL gets the merged rows";
    if (walk_is_at(&walk, "SAVEPOINT RELEASE"))
        return "chxa has no savepoints: leave it out";
    bool is_known = walk_is_at(
        &walk, "DROP UNDROP ATTACH DETACH SYSTEM KILL GRANT REVOKE BACKUP RESTORE SNAPSHOT "
               "MOVE WATCH COPY EXECUTE PREPARE DEALLOCATE DELETE TRUNCATE CHECK SET USE SELECT "
               "WITH FROM SHOW DESCRIBE DESC EXISTS EXPLAIN");
    return is_known ? OUTSIDE : nullptr;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_parquet.h. A file is "PAR1", the data, the footer, its length in 4 bytes, and "PAR1".
 * Nothing points into the footer, so a name in it may change its length.
 */
#include "load_parquet.h"

#include "client/tool/tool.h"
#include "load_extreme.h"
#include "load_pages.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#define FOOTER_BYTES_MAX ((size_t)256 << 20)

/* `with` is sent in the place of the file's bytes from `at` to `end`. */
struct load_patch {
    uint64_t at, end;
    const char *with;
    size_t with_len;
};

/* Where a field goes. */
struct binding {
    const struct load_column *column; /* NULL: nowhere, or it is not known */
    enum load_match match;            /* of its name, if it was found by that */
    const struct load_column *named;  /* by that name; for a list, `column` is its element */
    const char *path;                 /* for messages */
    bool is_inner;
};

struct check {
    const struct load_table *table;
    const struct load_source *source;
    struct load_footer footer;
    struct binding *bindings; /* of each field */
    struct load_parquet *parquet;
    struct load_fault *fault;
};

/* Fields with one parent, and the columns, or the elements of a tuple, that they may name. */
struct level {
    const struct load_table *table;
    size_t first, end;
    const char *path;                /* of the parent; NULL at the top */
    bool is_in_list;                 /* a list of structures gives an array to each column */
    enum load_match *best;           /* for each column */
    const struct load_column *twice; /* two fields name it loosely */
};

static bool bind_level(struct check *check, struct level level);

/* ---- names ---- */

/* Gives each column to the field that names it best. Returns a name that is no column, or NULL. */
static const char *assign(struct check *check, struct level *level)
{
    const struct load_table *table = level->table;
    enum load_match *best = level->best;
    size_t *owners = tool_alloc(table->n_columns * sizeof *owners);
    const char *unknown = NULL;
    for (size_t i = level->first; i < level->end; i = check->footer.fields[i].next) {
        const char *name = check->footer.fields[i].name;
        enum load_match match;
        size_t column = load_table_find(table, name, &match);
        bool is_known = match != LOAD_MATCH_NONE;
        if (match == LOAD_MATCH_LOOSE && best[column] == match)
            level->twice = level->twice ? level->twice : &table->columns[column];
        if (is_known && match > best[column] && column < table->n_expected) {
            if (check->bindings[owners[column]].named == &table->columns[column])
                check->bindings[owners[column]] = (struct binding){0};
            best[column] = match;
            owners[column] = i;
            check->bindings[i] = (struct binding){.match = match, .named = &table->columns[column]};
        }
        for (size_t j = 0; j < table->n_expected && match == LOAD_MATCH_NONE; j++)
            if (load_column_is_within(&table->columns[j], name)) {
                check->bindings[i].named = load_table_group(table, name);
                best[j] = LOAD_MATCH_EXACT;
                is_known = true;
            }
        if (!is_known && unknown == NULL && strncmp(name, "__index_level_", 14) != 0)
            unknown = name;
    }
    return unknown;
}

/* Refuses a file in which one of the table's columns is pandas' range index. pandas stores no
 * values for an index that counts up, only a note about its range. */
static bool check_index(struct check *check, const struct level *level)
{
    const char *note = load_footer_note(&check->footer, "pandas");
    const json_t *pandas = note ? tool_keep_json(json_loads(note, 0, NULL)) : NULL, *index;
    size_t i;
    json_array_foreach (json_object_get(pandas, "index_columns"), i, index) {
        enum load_match match;
        size_t column = load_table_find(level->table, member_text(index, "name"), &match);
        if (column < level->table->n_expected && level->best[column] == LOAD_MATCH_NONE)
            return load_refuse(check->fault, 0,
                               "write the file with to_parquet(…, index=True), or after "
                               "reset_index()",
                               "column %.80s is pandas' range index, and the file has no values "
                               "for it",
                               level->table->columns[column].name);
    }
    return true;
}

/* Makes the INSERT list the file's columns, if the file lacks an Enum that has no 0. ClickHouse
 * gives 0 to an Enum that the file lacks, but its first value to one that the INSERT lacks. */
static void list_columns(struct check *check, const struct level *level)
{
    const struct load_table *table = level->table;
    bool lacks_enum = false;
    for (size_t i = 0; i < table->n_expected; i++)
        lacks_enum |= !level->best[i] && table->columns[i].lacks_zero;
    for (size_t i = 0; i < table->n_expected && lacks_enum; i++)
        if (level->best[i])
            tool_list_add(&check->parquet->columns, table->columns[i].name);
}

static bool check_names(struct check *check, struct level *level)
{
    const struct load_table *table = level->table;
    const char *unknown = assign(check, level);
    const struct load_column *missing = NULL;
    size_t n_missing = 0;
    for (size_t i = table->n_expected; i > 0; i--) {
        if (level->best[i - 1])
            continue;
        missing = &table->columns[i - 1];
        n_missing++;
        if (level->path && missing->lacks_zero)
            return load_refuse(
                check->fault, 0, "ClickHouse would store 0, and could not read the table any more",
                "column %.80s has no value for the Enum %.60s", level->path, missing->name);
    }
    if (level->twice && level->best[level->twice - table->columns] == LOAD_MATCH_LOOSE)
        return load_refuse(check->fault, 0, "rename one of them",
                           "two of the file's columns could be column %.80s", level->twice->name);
    if (level->path == NULL) {
        check->parquet->n_missing = n_missing;
        list_columns(check, level);
        if (!check_index(check, level))
            return false;
        if (n_missing == table->n_expected)
            return load_table_refuse_names(
                table, "the file has", check->footer.n_fields ? check->footer.fields[0].name : "",
                0, "Rename the file's columns", check->fault);
    }
    return unknown == NULL ||
           load_table_allow_unknown(table, unknown, missing, 0, "", check->fault);
}

/* ---- the tree of fields; the column's type limits how deep this goes ---- */

/* Returns the element of the list at field i; or i if that is no list, or is itself repeated. A
 * list is a field around a repeated one, which is the element, or has that as its only child. */
static size_t element_of(const struct load_footer *footer, size_t i)
{
    const struct load_field *field = &footer->fields[i];
    if (field->n_children != 1 || !field[1].is_repeated)
        return i;
    return field[1].n_children == 1 && strcmp(field[1].name, "array") != 0 ? i + 2 : i + 1;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static bool bind_field(struct check *check, size_t i, const struct load_column *column,
                       const char *path, bool is_inner)
{
    const struct load_field *fields = check->footer.fields;
    if (column->kind != LOAD_NESTED) {
        check->bindings[i].column = fields[i].is_repeated && !is_inner ? NULL : column;
        check->bindings[i].path = path;
        check->bindings[i].is_inner = is_inner;
        return true;
    }
    const struct load_table *parts = column->parts;
    size_t element = element_of(&check->footer, i);
    bool is_list = element != i || fields[i].is_repeated;
    if (column->shape == LOAD_ARRAY)
        return !is_list || bind_field(check, element, parts->columns, path, true);
    if (column->shape == LOAD_GROUP || column->shape == LOAD_RECORD) {
        i = column->shape == LOAD_GROUP ? element : i;
        return fields[i].n_children == 0 ||
               bind_level(check,
                          (struct level){parts, i + 1, fields[i].next, path,
                                         .is_in_list = is_list && column->shape == LOAD_GROUP});
    }
    i = column->shape == LOAD_MAP ? element : i;
    for (size_t j = 0, child = i + 1;
         j < parts->n_columns && fields[i].n_children == parts->n_columns;
         j++, child = fields[child].next)
        if (!bind_field(check, child, &parts->columns[j], path, true))
            return false;
    return true;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static bool bind_level(struct check *check, struct level level)
{
    level.best = tool_alloc(level.table->n_columns * sizeof *level.best);
    if (!check_names(check, &level))
        return false;
    for (size_t i = level.first; i < level.end; i = check->footer.fields[i].next) {
        const struct load_column *column = check->bindings[i].named;
        if (column == NULL)
            continue;
        const char *path =
            level.path ? tool_printf("%s.%s", level.path, column->name) : column->name;
        if (level.is_in_list && column->kind == LOAD_NESTED && column->shape == LOAD_ARRAY)
            column = column->parts->columns;
        if (!bind_field(check, i, column, path, level.path != NULL))
            return false;
    }
    return true;
}

static void add_patch(struct load_parquet *parquet, struct load_patch patch)
{
    parquet->patches = tool_grow(parquet->patches, parquet->n_patches, sizeof patch);
    parquet->patches[parquet->n_patches++] = patch;
}

/* Plans the patches that rename fields in the footer. ClickHouse can ignore the case of a name, but
 * no other difference. `whole` is the footer's length. */
static void plan_names(struct load_parquet *parquet, const struct check *check, uint64_t size,
                       uint64_t whole)
{
    const uint64_t footer_at = size - 8 - whole;
    for (size_t i = 0; i < check->footer.n_fields; i++) {
        const struct load_field *field = &check->footer.fields[i];
        const struct load_column *column = check->bindings[i].named;
        enum load_match match = check->bindings[i].match;
        parquet->ignores_case = parquet->ignores_case || match == LOAD_MATCH_CASE;
        if (match != LOAD_MATCH_LOOSE)
            continue;
        char *with = tool_alloc(column->name_len + 10);
        size_t len = 0;
        for (size_t left = column->name_len; left; left >>= 7)
            with[len++] = (char)((left & 0x7f) | (left > 0x7f ? 0x80 : 0));
        memcpy(with + len, column->name, column->name_len);
        len += column->name_len;
        uint64_t at = footer_at + field->name_at;
        add_patch(parquet, (struct load_patch){at, at + field->name_bytes, with, len});
        whole = whole + len - field->name_bytes;
    }
    if (parquet->n_patches) {
        uint32_t length = htole32((uint32_t)whole);
        const char *with = memcpy(tool_alloc(sizeof length), &length, sizeof length);
        add_patch(parquet, (struct load_patch){size - 8, size - 4, with, sizeof length});
    }
}

/* ---- values ---- */

static bool check_value(void *context, const struct load_extreme *extreme)
{
    const struct check *check = context;
    const struct binding *binding = &check->bindings[extreme->field];
    struct load_flaw flaw;
    if (binding->column == NULL ||
        load_extreme_check(check->table, binding->column, check->footer.fields[extreme->field].kind,
                           extreme, &flaw))
        return true;
    return load_refuse(check->fault, 0, flaw.advice,
                       "rows %" PRIu64 " to %" PRIu64 ": column %.80s (%.60s): %s %s",
                       extreme->first_row, extreme->last_row, binding->path, binding->column->type,
                       flaw.shown, flaw.problem);
}

/* Checks a value from the footer's statistics, except a NULL within a nested column. In a list, the
 * footer's count of NULLs includes the empty lists, and only the pages tell them apart. */
static bool check_extreme(void *context, const struct load_extreme *extreme)
{
    const struct check *check = context;
    return (extreme->is_null && check->bindings[extreme->field].is_inner) ||
           check_value(context, extreme);
}

static bool check_chunk(void *context, const struct load_chunk *chunk)
{
    const struct check *check = context;
    static const char *const causes[] = {
        [LOAD_PAGES_LARGE] = "has more than 256 MiB",
        [LOAD_PAGES_PACKED] = "is damaged, or has a compression that this tool lacks",
        [LOAD_PAGES_ENCODED] = "is damaged, or has an encoding that this tool lacks"};
    const struct binding *binding = &check->bindings[chunk->field];
    const struct load_column *column = binding->column;
    const struct load_field *field = &check->footer.fields[chunk->field];
    if (column == NULL || !load_extreme_has_holes(column, field, chunk->has_extremes))
        return true;
    bool wants_nulls = chunk->may_have_nulls && column->lacks_zero && !column->has_default;
    enum load_pages_end end =
        load_pages_visit(check->source, &check->footer, chunk, wants_nulls, check_value, context);
    if (causes[end] == NULL)
        return end == LOAD_PAGES_DONE;
    return load_refuse(check->fault, 0, "write the file again, with Snappy and smaller row groups",
                       "rows %" PRIu64 " to %" PRIu64 ": column %.80s cannot be checked: a page %s",
                       chunk->first_row, chunk->last_row, binding->path, causes[end]);
}

/* ---- the file ---- */

static bool measure_footer(const struct load_source *source, size_t *ret_len,
                           struct load_fault *fault)
{
    unsigned char head[4], tail[8];
    if (pread(source->fd, head, 4, source->from) != 4 || memcmp(head, "PAR", 3) != 0)
        return load_refuse(fault, 0, "a download may have failed, or --format must name another",
                           "it is not a Parquet file");
    if (source->size < 12 ||
        pread(source->fd, tail, 8, source->from + (off_t)source->size - 8) != 8 ||
        memcmp(tail + 4, "PAR1", 4) != 0)
        return load_refuse(fault, 0, NULL, "the Parquet file is cut short, or encrypted");
    *ret_len = tail[0] | (size_t)tail[1] << 8 | (size_t)tail[2] << 16 | (size_t)tail[3] << 24;
    if (*ret_len > source->size - 12)
        return load_refuse(fault, 0, NULL, "the footer of the Parquet file is damaged");
    return *ret_len <= FOOTER_BYTES_MAX ||
           load_refuse(
               fault, 0, "write the file again, with fewer row groups; or load it --as-is",
               "the footer of the Parquet file cannot be checked: it has more than 256 MiB");
}

bool load_parquet_check(struct load_parquet *parquet, const struct load_table *table,
                        const struct load_source *source, struct load_fault *fault)
{
    struct check check = {.table = table, .source = source, .parquet = parquet, .fault = fault};
    size_t whole = 0;
    if (!measure_footer(source, &whole, fault))
        return false;
    unsigned char *bytes = load_checked(malloc(whole + 1));
    bool is_good = pread(source->fd, bytes, whole,
                         source->from + (off_t)(source->size - 8 - whole)) == (ssize_t)whole &&
                   load_footer_read(bytes, whole, &check.footer);
    if (!is_good)
        load_refuse(fault, 0, NULL, "the footer of the Parquet file is damaged");
    check.bindings = tool_alloc((check.footer.n_fields + 1) * sizeof *check.bindings);
    is_good = is_good && bind_level(&check, (struct level){table, .end = check.footer.n_fields}) &&
              load_footer_visit(&check.footer, check_extreme, &check) &&
              load_footer_chunks(&check.footer, check_chunk, &check);
    if (is_good)
        plan_names(parquet, &check, source->size, whole);
    free(bytes);
    return is_good;
}

ptrdiff_t load_parquet_read(struct load_parquet *parquet, struct load_source *source, size_t most,
                            struct load_bytes *out, struct load_fault *fault)
{
    const struct load_patch *patch =
        parquet->n_done < parquet->n_patches ? &parquet->patches[parquet->n_done] : NULL;
    bool is_within = patch && source->at >= patch->at;
    uint64_t left = patch ? (is_within ? patch->end : patch->at) - source->at : most;
    most = left < most ? (size_t)left : most;
    ptrdiff_t n = load_source_read(source, load_bytes_reserve(out, most), most, fault);
    if (n > 0 && !is_within)
        out->len += (size_t)n;
    if (is_within && source->at == patch->end) {
        load_bytes_add(out, patch->with, patch->with_len);
        parquet->n_done++;
    }
    return n;
}

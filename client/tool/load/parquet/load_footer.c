/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_footer.h. The schema is a tree, as a list in which each node precedes its children. A row
 * group has a column chunk for each leaf, in the same order.
 */
#include "load_footer.h"

#include "client/tool/tool.h"

#include <string.h>

#define DEPTH_MAX      32U
#define JULIAN_1970    2440588
#define SCALE_MAX      76U
#define TEXT_BYTES_MAX 60U /* writers shorten an extreme, from 64 bytes on */

enum thrift_type {
    THRIFT_STOP,
    THRIFT_TRUE,
    THRIFT_FALSE,
    THRIFT_BYTE,
    THRIFT_I16,
    THRIFT_I32,
    THRIFT_I64,
    THRIFT_DOUBLE,
    THRIFT_BINARY,
    THRIFT_LIST,
    THRIFT_SET,
    THRIFT_MAP,
    THRIFT_STRUCT
};

/* Numbers from parquet.thrift: ids of fields, then values of enums. */
enum { FOOTER_SCHEMA = 2, FOOTER_GROUPS = 4, FOOTER_NOTES, GROUP_CHUNKS = 1, GROUP_ROWS = 3 };
enum { NOTE_KEY = 1, NOTE_VALUE };
enum { CHUNK_META = 3, META_CODEC, META_BYTES = 7, META_DATA = 9, META_DICTIONARY = 11 };
enum { META_STATISTICS = 12, IDS_MAX };
enum { PAGE_BYTES = 2, PAGE_PACKED_BYTES, PAGE_V1 = 5, PAGE_DICTIONARY = 7, PAGE_V2 };
enum { PAGE_VALUES = 1, PAGE_ENCODING, V1_LEVELS, V2_ENCODING, V2_LEVELS, V2_REPEATS, V2_PACKED };
enum { OLD_MAX = 1, OLD_MIN = 2, NULL_COUNT, NEW_MAX = 5, NEW_MIN = 6 };
enum { NODE_TYPE = 1, NODE_LENGTH, NODE_REPETITION, NODE_NAME, NODE_CHILDREN, NODE_CONVERTED };
enum {
    NODE_SCALE = 7,
    NODE_LOGICAL = 10,
    LOGICAL_TIME = 7,
    LOGICAL_TIMESTAMP = 8,
    TIMESTAMP_UNIT = 2
};
enum { TYPE_INT32 = 1, TYPE_INT64, TYPE_INT96, TYPE_FLOAT, TYPE_DOUBLE, TYPE_BYTES };
enum {
    AS_UTF8,
    AS_DECIMAL = 5,
    AS_DATE,
    AS_MILLIS = 9,
    AS_MICROS,
    AS_UINT8,
    AS_UINT64 = 14,
    AS_INT64 = 18
};
enum { OPTIONAL = 1, REPEATED };

/* After an error, every read gives 0. */
struct thrift {
    const unsigned char *at, *end;
    bool is_bad;
};

static const unsigned char *take(struct thrift *thrift, uint64_t n)
{
    thrift->is_bad = thrift->is_bad || n > (uint64_t)(thrift->end - thrift->at);
    if (thrift->is_bad)
        return NULL;
    thrift->at += n;
    return thrift->at - n;
}

static unsigned read_byte(struct thrift *thrift)
{
    const unsigned char *byte = take(thrift, 1);
    return byte ? *byte : 0;
}

static uint64_t read_varint(struct thrift *thrift)
{
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        unsigned byte = read_byte(thrift);
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return number;
    }
    thrift->is_bad = true;
    return 0;
}

/* Returns the type of a struct's next field, and updates its id. Ids are not negative. */
static unsigned read_field(struct thrift *thrift, uint64_t *id)
{
    unsigned byte = read_byte(thrift);
    if (byte)
        *id = byte >> 4 ? *id + (byte >> 4) : read_varint(thrift) >> 1;
    return byte & 0x0f;
}

static uint64_t read_list(struct thrift *thrift, unsigned *ret_type)
{
    unsigned byte = read_byte(thrift);
    *ret_type = byte & 0x0f;
    return byte >> 4 == 15 ? read_varint(thrift) : byte >> 4;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits it */
static void skip(struct thrift *thrift, unsigned type, unsigned depth)
{
    uint64_t id = 0;
    unsigned inner = 0;
    /* No structure of the footer has a map. */
    thrift->is_bad |= depth > DEPTH_MAX || !type || type == THRIFT_MAP || type > THRIFT_STRUCT;
    if (thrift->is_bad)
        return;
    if (type == THRIFT_BYTE || type == THRIFT_DOUBLE) {
        take(thrift, type == THRIFT_BYTE ? 1 : 8);
    } else if (type >= THRIFT_I16 && type <= THRIFT_I64) {
        read_varint(thrift);
    } else if (type == THRIFT_BINARY) {
        take(thrift, read_varint(thrift));
    } else if (type == THRIFT_LIST || type == THRIFT_SET) {
        for (uint64_t n = read_list(thrift, &inner); n > 0 && !thrift->is_bad; n--)
            skip(thrift, inner <= THRIFT_FALSE ? THRIFT_BYTE : inner, depth + 1);
    } else if (type == THRIFT_STRUCT) {
        while ((inner = read_field(thrift, &id)) != THRIFT_STOP)
            skip(thrift, inner, depth + 1);
    }
}

/* Moves to a struct's field of this id and type. False at the end of the struct. */
static bool find_field(struct thrift *thrift, uint64_t *id, uint64_t wanted, unsigned wanted_type)
{
    for (unsigned type; (type = read_field(thrift, id)) != THRIFT_STOP;) {
        if (*id == wanted && type == wanted_type)
            return true;
        skip(thrift, type, 0);
    }
    return false;
}

/* ---- the schema ---- */

/* Sets the kind and the scale of a time from its logical type. Only times need that, because
 * writers give all others as a converted type too. */
static void read_logical(struct thrift thrift, struct load_field *field)
{
    uint64_t id = 0, inner = 0, unit = 0;
    read_field(&thrift, &id);
    if (id == LOGICAL_TIME || id == LOGICAL_TIMESTAMP)
        field->kind = LOAD_FIELD_OTHER;
    if (id == LOGICAL_TIMESTAMP && find_field(&thrift, &inner, TIMESTAMP_UNIT, THRIFT_STRUCT) &&
        read_field(&thrift, &unit) && unit <= 3) {
        field->kind = LOAD_FIELD_TIME;
        field->scale = 3 * (unsigned)unit;
    }
}

static void set_converted(struct load_field *field, uint64_t converted)
{
    bool is_time = converted == AS_MILLIS || converted == AS_MICROS;
    bool is_number = converted == AS_DECIMAL || (converted >= AS_UINT8 && converted <= AS_INT64);
    field->kind = is_time                ? LOAD_FIELD_TIME
                  : converted == AS_DATE ? LOAD_FIELD_DATE
                  : is_number            ? LOAD_FIELD_NUMBER
                  : converted == AS_UTF8 ? field->kind
                                         : LOAD_FIELD_OTHER;
    field->is_unsigned = converted >= AS_UINT8 && converted <= AS_UINT64;
    if (is_time)
        field->scale = converted == AS_MILLIS ? 3 : 6;
}

static void set_physical(struct load_field *field, uint64_t type)
{
    field->physical = (unsigned)type;
    field->is_float = type == TYPE_FLOAT || type == TYPE_DOUBLE;
    field->kind = type == TYPE_INT96                          ? LOAD_FIELD_TIME
                  : type >= TYPE_INT32 && type <= TYPE_DOUBLE ? LOAD_FIELD_NUMBER
                  : type == TYPE_BYTES                        ? LOAD_FIELD_TEXT
                                                              : LOAD_FIELD_OTHER;
}

/* Returns the node's number of children. */
static uint64_t read_node(struct thrift *thrift, const unsigned char *footer,
                          struct load_field *field)
{
    uint64_t id = 0, children = 0;
    for (unsigned type; (type = read_field(thrift, &id)) != THRIFT_STOP;) {
        if (id == NODE_NAME && type == THRIFT_BINARY) {
            field->name_at = (size_t)(thrift->at - footer);
            uint64_t len = read_varint(thrift);
            const unsigned char *name = take(thrift, len);
            field->name = name ? tool_printf("%.*s", (int)len, (const char *)name) : "";
            /* NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): only `name` may be NULL */
            field->name_bytes = (size_t)(thrift->at - footer) - field->name_at;
        } else if (type == THRIFT_I32) {
            uint64_t number = read_varint(thrift) >> 1 & UINT32_MAX;
            children = id == NODE_CHILDREN ? number : children;
            field->is_repeated |= (id == NODE_REPETITION && number == REPEATED);
            field->is_optional |= (id == NODE_REPETITION && number == OPTIONAL);
            if (id == NODE_TYPE)
                set_physical(field, number);
            else if (id == NODE_LENGTH && field->physical > TYPE_BYTES)
                field->length = (unsigned)number;
            else if (id == NODE_CONVERTED)
                set_converted(field, number);
            else if (id == NODE_SCALE && field->kind == LOAD_FIELD_NUMBER)
                field->scale = (unsigned)number;
        } else {
            if (id == NODE_LOGICAL && type == THRIFT_STRUCT)
                read_logical(*thrift, field);
            skip(thrift, type, 0);
        }
    }
    if (children || field->scale > SCALE_MAX)
        field->kind = LOAD_FIELD_OTHER;
    return children;
}

/* Sets `next` of each field. False if children are missing. It goes from the last field back, so
 * that the children of each are known. */
static bool link_fields(struct load_footer *footer)
{
    for (size_t i = footer->n_fields; i > 0; i--) {
        struct load_field *field = &footer->fields[i - 1];
        field->next = i;
        for (size_t n = field->n_children; n > 0; n--) {
            if (field->next == footer->n_fields)
                return false;
            field->next = footer->fields[field->next].next;
        }
    }
    return true;
}

bool load_footer_read(const unsigned char *bytes, size_t len, struct load_footer *ret_footer)
{
    struct thrift thrift = {bytes, bytes + len, false};
    struct load_footer footer = {.bytes = bytes, .len = len};
    uint64_t id = 0;
    unsigned type = THRIFT_STOP;
    uint64_t n =
        find_field(&thrift, &id, FOOTER_SCHEMA, THRIFT_LIST) ? read_list(&thrift, &type) : 0;
    for (uint64_t i = 0; i < n && type == THRIFT_STRUCT && !thrift.is_bad; i++) {
        struct load_field field = {.name = ""};
        field.n_children = (size_t)read_node(&thrift, bytes, &field);
        if (i > 0) {
            footer.fields = tool_grow(footer.fields, footer.n_fields, sizeof field);
            footer.fields[footer.n_fields++] = field;
        }
    }
    footer.schema_end = (size_t)(thrift.at - bytes);
    *ret_footer = footer;
    return !thrift.is_bad && type == THRIFT_STRUCT && link_fields(ret_footer);
}

/* Reads on to a struct's string of this id. The result is kept; NULL if there is none. */
static const char *find_string(struct thrift thrift, uint64_t wanted)
{
    if (!find_field(&thrift, &(uint64_t){0}, wanted, THRIFT_BINARY))
        return NULL;
    uint64_t len = read_varint(&thrift);
    const unsigned char *at = take(&thrift, len);
    return at ? tool_printf("%.*s", (int)len, (const char *)at) : NULL;
}

const char *load_footer_note(const struct load_footer *footer, const char *key)
{
    struct thrift thrift = {footer->bytes + footer->schema_end, footer->bytes + footer->len, false};
    uint64_t id = FOOTER_SCHEMA;
    unsigned type = THRIFT_STOP;
    uint64_t n =
        find_field(&thrift, &id, FOOTER_NOTES, THRIFT_LIST) ? read_list(&thrift, &type) : 0;
    for (; n > 0 && type == THRIFT_STRUCT && !thrift.is_bad; n--) {
        const char *own = find_string(thrift, NOTE_KEY);
        if (own && strcmp(own, key) == 0)
            return find_string(thrift, NOTE_VALUE);
        skip(&thrift, type, 0);
    }
    return NULL;
}

/* ---- statistics ---- */

struct visitor {
    const struct load_footer *footer;
    load_extreme_fn *visit;
    load_chunk_fn *visit_place; /* instead of `visit` */
    void *context;
    struct load_extreme extreme;
};

/* Decodes an integer or a float of 4 or 8 bytes, the lowest first. */
static long double decode_fixed(const struct load_field *field, const unsigned char *at, size_t len)
{
    uint64_t bits = 0;
    for (size_t i = len; i > 0; i--)
        bits = bits << 8 | at[i - 1];
    uint32_t low = (uint32_t)bits;
    float narrow;
    double wide;
    memcpy(&narrow, &low, sizeof narrow);
    memcpy(&wide, &bits, sizeof wide);
    if (field->physical >= TYPE_FLOAT)
        return len == 4 ? (long double)narrow : (long double)wide;
    return field->is_unsigned ? (long double)bits
                              : (long double)(len == 4 ? (int32_t)low : (int64_t)bits);
}

/* Returns the Unix seconds of an INT96: nanoseconds of the day, then the Julian day. Returns 0 for
 * the day 0, which is a writer's padding. */
static long double decode_int96(const struct load_field *field, const unsigned char *at)
{
    long double day = decode_fixed(field, at + 8, 4);
    return day > 0 ? (day - JULIAN_1970) * 86400 + decode_fixed(field, at, 8) / 1e9L : 0;
}

size_t load_footer_width(const struct load_field *field)
{
    static const unsigned char sizes[] = {
        [TYPE_INT32] = 4, [TYPE_INT64] = 8, [TYPE_INT96] = 12, [TYPE_FLOAT] = 4, [TYPE_DOUBLE] = 8};
    return field->physical <= TYPE_DOUBLE ? sizes[field->physical] : field->length;
}

bool load_footer_decode(const struct load_field *field, const unsigned char *at, size_t len,
                        struct load_extreme *extreme)
{
    long double value = 0, unit = 1;
    extreme->text = field->kind == LOAD_FIELD_TEXT ? (const char *)at : NULL;
    extreme->text_len = len;
    extreme->float_bytes = field->is_float ? len : 0;
    if (extreme->text)
        return len <= TEXT_BYTES_MAX;
    if (len == 0 || len > 32 || (field->physical <= TYPE_DOUBLE && len != load_footer_width(field)))
        return false;
    if (field->physical == TYPE_INT96)
        value = decode_int96(field, at);
    else if (field->physical <= TYPE_DOUBLE)
        value = decode_fixed(field, at, len);
    else /* a Decimal, the highest byte first */
        for (size_t i = 0; i < len; i++)
            value = value * 256 + (i == 0 && at[0] > 127 ? at[0] - 256 : at[i]);
    for (unsigned i = 0; i < field->scale; i++)
        unit *= 10;
    extreme->value = value / unit;
    extreme->is_rounded = field->scale && (value > 0x1p63L || value < -0x1p63L);
    return !__builtin_isnan(value);
}

/* Visits the extremes in a chunk's statistics, and a NULL if it has any. Old writers compared in
 * the wrong order, but their extremes are values of the column too. */
static bool visit_chunk(struct thrift thrift, struct visitor *visitor)
{
    const struct load_field *field = &visitor->footer->fields[visitor->extreme.field];
    uint64_t id = 0;
    if (field->kind == LOAD_FIELD_OTHER ||
        !find_field(&thrift, &(uint64_t){0}, CHUNK_META, THRIFT_STRUCT) ||
        !find_field(&thrift, &(uint64_t){0}, META_STATISTICS, THRIFT_STRUCT))
        return true;
    for (unsigned type; (type = read_field(&thrift, &id)) != THRIFT_STOP;) {
        visitor->extreme.is_null = id == NULL_COUNT && type == THRIFT_I64;
        if (visitor->extreme.is_null) {
            if (read_varint(&thrift) && !visitor->visit(visitor->context, &visitor->extreme))
                return false;
            continue;
        }
        if (type != THRIFT_BINARY ||
            (id != OLD_MAX && id != OLD_MIN && id != NEW_MAX && id != NEW_MIN)) {
            skip(&thrift, type, 0);
            continue;
        }
        uint64_t len = read_varint(&thrift);
        const unsigned char *at = take(&thrift, len);
        if (at && load_footer_decode(field, at, len, &visitor->extreme) &&
            !visitor->visit(visitor->context, &visitor->extreme))
            return false;
    }
    return true;
}

/* A struct's integers and flags, and where its inner structs begin, by their ids. */
struct members {
    uint64_t numbers[IDS_MAX];
    unsigned types[IDS_MAX];
    struct thrift inner[IDS_MAX];
};

static struct members read_members(struct thrift *thrift)
{
    struct members members = {0};
    uint64_t id = 0;
    for (unsigned type; (type = read_field(thrift, &id)) != THRIFT_STOP; skip(thrift, type, 0)) {
        if (id >= IDS_MAX)
            continue;
        struct thrift copy = members.inner[id] = *thrift;
        members.types[id] = type;
        members.numbers[id] =
            type == THRIFT_I32 || type == THRIFT_I64 ? read_varint(&copy) >> 1 : 0;
    }
    return members;
}

/* True if the statistics have a finite extreme under this id. False for INT96, which has no order,
 * so its extremes prove nothing. */
static bool has_extreme(const struct load_field *field, const struct members *statistics, size_t id)
{
    struct thrift thrift = statistics->inner[id];
    struct load_extreme extreme = {0};
    if (statistics->types[id] != THRIFT_BINARY || field->physical == TYPE_INT96)
        return false;
    uint64_t len = read_varint(&thrift);
    const unsigned char *at = take(&thrift, len);
    return at && load_footer_decode(field, at, len, &extreme) && __builtin_isfinite(extreme.value);
}

static bool visit_place(struct thrift thrift, const struct visitor *visitor)
{
    if (!find_field(&thrift, &(uint64_t){0}, CHUNK_META, THRIFT_STRUCT))
        return true;
    struct members meta = read_members(&thrift);
    const struct members statistics = read_members(&meta.inner[META_STATISTICS]);
    uint64_t data = meta.numbers[META_DATA], dictionary = meta.numbers[META_DICTIONARY];
    const struct load_field *field = &visitor->footer->fields[visitor->extreme.field];
    const struct load_chunk chunk = {.field = visitor->extreme.field,
                                     .at = dictionary && dictionary < data ? dictionary : data,
                                     .bytes = meta.numbers[META_BYTES],
                                     .codec = (unsigned)meta.numbers[META_CODEC],
                                     .may_have_nulls = !statistics.types[NULL_COUNT] ||
                                                       statistics.numbers[NULL_COUNT],
                                     .has_extremes = has_extreme(field, &statistics, NEW_MIN) &&
                                                     has_extreme(field, &statistics, NEW_MAX),
                                     .first_row = visitor->extreme.first_row,
                                     .last_row = visitor->extreme.last_row};
    return thrift.is_bad || visitor->visit_place(visitor->context, &chunk);
}

static bool visit_group(struct thrift thrift, struct visitor *visitor)
{
    const struct load_footer *footer = visitor->footer;
    struct load_extreme *extreme = &visitor->extreme;
    struct thrift ahead = thrift;
    unsigned type = THRIFT_STOP;
    extreme->first_row = extreme->last_row + 1;
    if (find_field(&ahead, &(uint64_t){0}, GROUP_ROWS, THRIFT_I64))
        extreme->last_row += read_varint(&ahead) >> 1;
    if (extreme->last_row < extreme->first_row ||
        !find_field(&thrift, &(uint64_t){0}, GROUP_CHUNKS, THRIFT_LIST))
        return true;
    uint64_t n = read_list(&thrift, &type);
    for (size_t i = 0; i < footer->n_fields && n > 0 && type == THRIFT_STRUCT; i++) {
        if (footer->fields[i].n_children)
            continue;
        extreme->field = i;
        if (!(visitor->visit_place ? visit_place(thrift, visitor) : visit_chunk(thrift, visitor)))
            return false;
        n--;
        skip(&thrift, type, 0);
    }
    return true;
}

static bool visit_groups(struct visitor visitor)
{
    const struct load_footer *footer = visitor.footer;
    struct thrift thrift = {footer->bytes + footer->schema_end, footer->bytes + footer->len, false};
    uint64_t id = FOOTER_SCHEMA;
    unsigned type = THRIFT_STOP;
    uint64_t n =
        find_field(&thrift, &id, FOOTER_GROUPS, THRIFT_LIST) ? read_list(&thrift, &type) : 0;
    for (; n > 0 && type == THRIFT_STRUCT && !thrift.is_bad; n--) {
        if (!visit_group(thrift, &visitor))
            return false;
        skip(&thrift, type, 0);
    }
    return true;
}

bool load_footer_visit(const struct load_footer *footer, load_extreme_fn *visit, void *context)
{
    return visit_groups((struct visitor){.footer = footer, .visit = visit, .context = context});
}

bool load_footer_chunks(const struct load_footer *footer, load_chunk_fn *visit, void *context)
{
    return visit_groups(
        (struct visitor){.footer = footer, .visit_place = visit, .context = context});
}

bool load_footer_page(const unsigned char *bytes, size_t len, struct load_page *ret_page)
{
    struct thrift thrift = {bytes, bytes + len, false};
    struct members page = read_members(&thrift);
    size_t kind = page.types[PAGE_V2] ? PAGE_V2 : page.types[PAGE_V1] ? PAGE_V1 : PAGE_DICTIONARY;
    const struct members own = read_members(&page.inner[kind]);
    uint64_t encoding = own.numbers[kind == PAGE_V2 ? V2_ENCODING : PAGE_ENCODING];
    *ret_page = (struct load_page){
        .header_bytes = (size_t)(thrift.at - bytes),
        .packed_bytes = page.numbers[PAGE_PACKED_BYTES] & INT32_MAX,
        .bytes = page.numbers[PAGE_BYTES] & INT32_MAX,
        .level_bytes = kind == PAGE_V2 ? own.numbers[V2_LEVELS] + own.numbers[V2_REPEATS] : 0,
        .repeat_bytes = kind == PAGE_V2 ? own.numbers[V2_REPEATS] : 0,
        .has_inner_levels = kind == PAGE_V1,
        .has_old_levels = own.numbers[V1_LEVELS] != LOAD_PAGE_RUN_LENGTHS,
        .is_packed = own.types[V2_PACKED] != THRIFT_FALSE,
        .encoding = kind == PAGE_DICTIONARY ? LOAD_PAGE_PLAIN : encoding,
        .n_values = own.numbers[PAGE_VALUES]};
    return !thrift.is_bad;
}

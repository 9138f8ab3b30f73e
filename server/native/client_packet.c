/* SPDX-License-Identifier: Apache-2.0
 *
 * See client_packet.h.
 */
#include "native/client_packet.h"

#include <stdlib.h>
#include <string.h>

#define SETTING_IMPORTANT 1U
#define SETTING_CUSTOM    2U

enum query_origin { ORIGIN_NONE, ORIGIN_USER };
#define INTERFACE_TCP  1U
#define STAGE_COMPLETE 2U
#define TRACE_ID_BYTES 24U

/* A Data packet that names no table. Its block has the usual two fields, no columns and no rows. */
static const char empty_data[] = {CLIENT_DATA, 0, 1, 0, 2, '\xff', '\xff', '\xff', '\xff', 0, 0, 0};
#define EMPTY_BLOCK_BYTES (sizeof empty_data - 2)

/* ---- the handshake ---- */

void client_hello_read(struct wire *wire, struct client_hello *ret_hello)
{
    if (wire_byte(wire) != CLIENT_HELLO)
        wire_refuse(wire,
                    "this port speaks ClickHouse's native protocol, which starts with a Hello");
    wire_string(wire);
    wire_skip_numbers(wire, 2);
    ret_hello->before = wire_since(wire, 0);
    ret_hello->revision = wire_number(wire);
    if (ret_hello->revision < WIRE_OLDEST)
        wire_refuse(wire, "the client's revision is older than 54429: use a newer client, or HTTP");
    size_t at = wire->at;
    wire_string(wire); /* the database */
    ret_hello->user = wire_string(wire);
    /* A name that starts with a space stands for another way to log in. */
    if (ret_hello->user.len && *ret_hello->user.data == ' ')
        wire_refuse(wire, "SSH keys, tokens and interserver secrets are not supported: log in with "
                          "a password");
    ret_hello->password = wire_string(wire);
    ret_hello->after = wire_since(wire, at);
}

void client_addendum_read(struct wire *wire, uint64_t revision)
{
    if (revision >= WIRE_ADDENDUM)
        wire_string(wire); /* the quota key */
    for (int way = 0; revision >= WIRE_CHUNKS && way < 2; way++)
        if (!wire_is(wire_string(wire), "notchunked"))
            wire_refuse(wire, "chunked packets are not supported: set proto_caps to notchunked");
    if (revision >= WIRE_REPLICAS_VERSION)
        wire_number(wire);
}

/* ---- a statement ---- */

static void read_info(struct wire *wire, uint64_t revision, struct client_info *info)
{
    size_t at = wire->at;
    uint8_t origin = wire_byte(wire);
    *info = (struct client_info){.before = wire_since(wire, at)};
    if (origin == ORIGIN_NONE)
        return;
    if (origin != ORIGIN_USER)
        wire_refuse(wire, "secondary queries are not supported: let servers connect to ClickHouse");
    wire_skip_strings(wire, 3); /* the first user, query id and address */
    if (revision >= WIRE_START_TIME)
        wire_bytes(wire, sizeof(uint64_t));
    if (wire_byte(wire) != INTERFACE_TCP)
        wire_refuse(wire, "the query says that it comes from another interface");
    wire_skip_strings(wire, 3); /* the client's user, host and name */
    wire_skip_numbers(wire, 2); /* its version */
    info->before = wire_since(wire, at);
    info->revision = wire_number(wire);
    at = wire->at;
    wire_string(wire); /* the quota key */
    wire_skip_numbers(wire, revision >= WIRE_DEPTH ? 2 : 1);
    if (revision >= WIRE_TRACE && wire_byte(wire)) {
        wire_bytes(wire, TRACE_ID_BYTES);
        wire_string(wire);
        wire_byte(wire);
    }
    if (revision >= WIRE_REPLICAS)
        wire_skip_numbers(wire, 3);
    if (revision >= WIRE_SCRIPT_LINES)
        wire_skip_numbers(wire, 2);
    if (revision >= WIRE_TOKEN && wire_byte(wire))
        wire_string(wire);
    info->after = wire_since(wire, at);
}

/* Returns the entries, without the empty name behind them. */
static struct wire_text read_list(struct wire *wire)
{
    size_t at = wire->at;
    struct wire_text list = wire_since(wire, at);
    while (wire_string(wire).len) {
        wire_number(wire);
        wire_string(wire);
        list = wire_since(wire, at);
    }
    return list;
}

/* Reads the empty Data packet that ends a Query or an INSERT's rows. Refuses any other packet. */
static void read_end(struct wire *wire, bool is_compressed)
{
    static const char problem[] = "external tables are not supported: put their rows into the "
                                  "statement, or into CREATE TEMPORARY TABLE … AS SELECT";
    if (wire_number(wire) != CLIENT_DATA || wire_string(wire).len)
        wire_refuse(wire, problem);
    if (is_compressed) {
        if (wire_skip_frame(wire) != EMPTY_BLOCK_BYTES)
            wire_refuse(wire, problem);
        return;
    }
    struct wire_text block = wire_bytes(wire, EMPTY_BLOCK_BYTES);
    /* Clients differ in the values of the two fields. */
    if (block.len && (block.data[0] != 1 || block.data[2] != 2 ||
                      memcmp(block.data + block.len - 3, "\0\0\0", 3) != 0))
        wire_refuse(wire, problem);
}

static void read_query(struct wire *wire, uint64_t revision, struct client_query *query)
{
    query->id = wire_string(wire);
    read_info(wire, revision, &query->info);
    query->settings = read_list(wire);
    size_t at = wire->at;
    wire_skip_strings(wire, (size_t)(revision >= WIRE_ROLES) + (revision >= WIRE_SECRET));
    if (wire_number(wire) != STAGE_COMPLETE)
        wire_refuse(wire, "only the stage `complete` is supported");
    query->middle = wire_since(wire, at);
    query->is_compressed = wire_number(wire) != 0;
    query->sql = wire_string(wire);
    query->parameters = revision >= WIRE_PARAMETERS ? read_list(wire) : wire_bytes(wire, 0);
    at = wire->at;
    read_end(wire, query->is_compressed);
    query->end = wire_since(wire, at);
}

enum client_packet_kind client_packet_read(struct wire *wire, uint64_t revision,
                                           struct client_query *ret_query)
{
    uint64_t kind = wire_number(wire);
    if (kind == CLIENT_CANCEL || kind == CLIENT_PING)
        return (enum client_packet_kind)kind;
    if (kind != CLIENT_QUERY)
        wire_refuse(wire, "between statements, chxad knows only Query, Cancel and Ping");
    read_query(wire, revision, ret_query);
    return CLIENT_QUERY;
}

void client_query_put(struct buf *out, uint64_t revision, const struct client_query *query)
{
    wire_put_number(out, CLIENT_QUERY);
    wire_put_string(out, query->id);
    wire_put_bytes(out, query->info.before);
    if (query->info.after.len) {
        wire_put_number(out,
                        query->info.revision < WIRE_NEWEST ? query->info.revision : WIRE_NEWEST);
        wire_put_bytes(out, query->info.after);
    }
    wire_put_bytes(out, query->settings);
    wire_put_text(out, "");
    wire_put_bytes(out, query->middle);
    wire_put_number(out, query->is_compressed);
    wire_put_string(out, query->sql);
    if (revision >= WIRE_PARAMETERS) {
        wire_put_bytes(out, query->parameters);
        wire_put_text(out, "");
    }
    wire_put_bytes(out, query->end);
}

struct client_query client_query_own(const struct client_query *query, const char *sql)
{
    return (struct client_query){.info = query->info,
                                 .settings = query->settings,
                                 .middle = query->middle,
                                 .sql = {sql, strlen(sql)},
                                 .end = {empty_data, sizeof empty_data}};
}

bool client_setting_next(struct wire_text *list, struct client_setting *ret_setting)
{
    if (list->len == 0)
        return false;
    struct wire wire = wire_over(list->data, list->len, list->len);
    ret_setting->name = wire_string(&wire);
    ret_setting->is_quoted = wire_number(&wire) & SETTING_CUSTOM;
    ret_setting->value = wire_string(&wire);
    ret_setting->bytes = wire_since(&wire, 0);
    *list = (struct wire_text){list->data + wire.at, list->len - wire.at};
    return wire.status == WIRE_OK;
}

void client_setting_put(struct buf *list, const char *name, const char *value)
{
    wire_put_text(list, name);
    wire_put_number(list, SETTING_IMPORTANT);
    wire_put_text(list, value);
}

static char unescaped(char letter)
{
    static const char letters[] = "abefnrtv0", meanings[] = "\a\b\033\f\n\r\t\v";
    const char *at = memchr(letters, letter, sizeof letters - 1);
    if (at)
        return meanings[at - letters];
    return letter;
}

char *client_setting_value(const struct client_setting *setting)
{
    struct wire_text value = setting->value;
    if (!setting->is_quoted || value.len < 2 || *value.data != '\'' ||
        value.data[value.len - 1] != '\'')
        return wire_copy(value);
    struct buf plain = {0};
    for (size_t i = 1; i + 1 < value.len; i++) {
        char byte = value.data[i];
        if (byte == '\\' && i + 2 < value.len)
            byte = unescaped(value.data[++i]);
        buf_append(&plain, &byte, 1);
    }
    char *text = wire_copy((struct wire_text){buf_str(&plain), plain.len});
    buf_clear(&plain);
    return text;
}

/* ---- the rows of an INSERT ---- */

void rows_tail_add(struct rows_tail *tail, const char *data, size_t len)
{
    size_t taken = len < sizeof tail->data ? len : sizeof tail->data;
    size_t kept = tail->len + taken <= sizeof tail->data ? tail->len : sizeof tail->data - taken;
    memmove(tail->data, tail->data + tail->len - kept, kept);
    memcpy(tail->data + kept, data + len - taken, taken);
    tail->len = kept + taken;
}

bool rows_tail_ends(const struct rows_tail *tail, bool is_compressed)
{
    for (size_t len = sizeof empty_data; len <= tail->len; len++) {
        struct wire wire = wire_over(tail->data + tail->len - len, len, len);
        read_end(&wire, is_compressed);
        if (wire.status == WIRE_OK && wire.at == len)
            return true;
    }
    return false;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the native port's parsers. The first byte chooses the revision. A packet is short
 * until its last byte, and a Query that we write again reads the same.
 */
#include "fuzz/target.h"
#include "native/options.h"
#include "native/server_packet.h"

#define BYTES_MAX 4096U

static bool is_same(struct wire_text a, struct wire_text b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

static void write_again(const struct client_query *query, uint64_t revision)
{
    struct native_options options = {0};
    struct error error = {0};
    struct client_query again, ours = *query;
    struct client_setting setting;
    struct buf out = {0};
    native_options_read(query, &options, &error);
    ours.settings = (struct wire_text){buf_str(&options.settings), options.settings.len};
    client_query_put(&out, revision, &ours);
    struct wire wire = wire_over(out.data, out.len, out.len);
    assert(client_packet_read(&wire, revision, &again) == CLIENT_QUERY);
    assert(wire.status == WIRE_OK && wire.at == out.len);
    assert(is_same(again.sql, query->sql) && is_same(again.settings, ours.settings));
    assert(is_same(again.parameters, query->parameters));
    while (client_setting_next(&again.parameters, &setting))
        free(client_setting_value(&setting));
    buf_clear(&out);
    native_options_clear(&options);
    error_clear(&error);
}

static void read_query(const char *text, size_t len, uint64_t revision)
{
    struct client_query query;
    struct wire wire = wire_over(text, len, BYTES_MAX);
    enum client_packet_kind kind = client_packet_read(&wire, revision, &query);
    assert(wire.status != WIRE_SHORT || (wire.wanted > len && wire.wanted <= BYTES_MAX));
    if (wire.status != WIRE_OK || kind != CLIENT_QUERY)
        return;
    write_again(&query, revision);
    wire = wire_over(text, wire.at - 1, BYTES_MAX);
    client_packet_read(&wire, revision, &query);
    assert(wire.status == WIRE_SHORT);
}

static void read_answer(const char *text, size_t len, uint64_t revision, bool is_compressed)
{
    struct server_packet packet;
    struct wire wire = wire_over(text, len, BYTES_MAX);
    server_packet_read(&wire, revision, is_compressed, &packet);
    if (wire.status != WIRE_OK)
        return;
    wire = wire_over(text, wire.at - 1, BYTES_MAX);
    server_packet_read(&wire, revision, is_compressed, &packet);
    assert(wire.status == WIRE_SHORT);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    uint64_t revision = WIRE_OLDEST + data[0] % (WIRE_NEWEST - WIRE_OLDEST + 1);
    const char *text = (const char *)data + 1;
    size_t len = size - 1;
    struct client_hello hello;
    struct rows_tail tail = {0};
    struct wire wire = wire_over(text, len, BYTES_MAX);
    client_hello_read(&wire, &hello);
    client_addendum_read(&wire, revision);
    read_query(text, len, revision);
    read_answer(text, len, revision, false);
    read_answer(text, len, revision, true);
    rows_tail_add(&tail, text, len / 2);
    rows_tail_add(&tail, text + len / 2, len - len / 2);
    assert(memcmp(tail.data, text + len - tail.len, tail.len) == 0);
    rows_tail_ends(&tail, true);
    free(native_insert_text((struct wire_text){text, len}));
    return 0;
}

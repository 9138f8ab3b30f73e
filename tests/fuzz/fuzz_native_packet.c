/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the native port's parsers. The first byte chooses the revision. A packet is short
 * until its last byte, and a packet that we write reads the same.
 */
#include "fuzz/target.h"
#include "native/client_rows.h"
#include "native/options.h"
#include "native/server_packet.h"

#define BYTES_MAX 4096U

static bool is_same(struct wire_text a, struct wire_text b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

static void check_reads_back(const struct client_query *query, uint64_t revision)
{
    struct client_query again;
    struct buf out = {0};
    client_query_put(&out, revision, query);
    struct wire wire = wire_over(out.data, out.len, out.len);
    assert(client_packet_read(&wire, revision, &again) == CLIENT_QUERY);
    assert(wire.status == WIRE_OK && wire.at == out.len);
    assert(is_same(again.sql, query->sql) && is_same(again.settings, query->settings));
    assert(is_same(again.parameters, query->parameters));
    buf_clear(&out);
}

static void write_again(const struct client_query *query, uint64_t revision)
{
    struct native_options options = {0};
    struct error error = {0};
    struct client_query ours = *query;
    struct client_setting setting;
    native_options_read(query, &options, &error);
    client_setting_put(&options.settings, "async_insert", "0");
    ours.settings = (struct wire_text){buf_str(&options.settings), options.settings.len};
    check_reads_back(&ours, revision);
    ours = client_query_own(&ours, "SELECT 1");
    check_reads_back(&ours, revision);
    for (struct wire_text list = query->parameters; client_setting_next(&list, &setting);)
        free(client_setting_value(&setting));
    native_options_clear(&options);
    error_clear(&error);
}

/* Without a packet around it, which few inputs would get right. */
static void read_statement(const char *text, size_t len)
{
    const struct client_query query = {.sql = {text, len}};
    struct native_options options = {0};
    struct error error = {0};
    native_options_read(&query, &options, &error);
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

static void answer_again(const struct server_packet *exception, uint64_t revision)
{
    static const enum server_packet_kind kinds[] = {SERVER_PROGRESS, SERVER_END, SERVER_EXCEPTION};
    char *message = wire_copy(exception->text);
    struct server_packet packet;
    struct buf out = {0};
    if (message == NULL)
        return;
    server_put_progress(&out, revision);
    server_put_end(&out);
    server_put_exception(&out, exception->code, message);
    struct wire wire = wire_over(out.data, out.len, out.len);
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        server_packet_read(&wire, revision, false, &packet);
        assert(wire.status == WIRE_OK && packet.kind == kinds[i]);
    }
    assert(wire.at == out.len && packet.code == exception->code);
    assert(is_same(packet.text, exception->text));
    buf_clear(&out);
    free(message);
}

static void read_answer(const char *text, size_t len, uint64_t revision, bool is_compressed)
{
    struct server_packet packet;
    struct wire wire = wire_over(text, len, BYTES_MAX);
    server_packet_read(&wire, revision, is_compressed, &packet);
    if (wire.status != WIRE_OK)
        return;
    if (packet.kind == SERVER_EXCEPTION)
        answer_again(&packet, revision);
    wire = wire_over(text, wire.at - 1, BYTES_MAX);
    server_packet_read(&wire, revision, is_compressed, &packet);
    assert(wire.status == WIRE_SHORT);
}

static void read_rows(const char *text, size_t len, uint64_t revision, bool is_compressed)
{
    const struct rows_form form = {revision, is_compressed, NULL, 0};
    struct buf native = {0};
    struct batch_header header;
    struct wire wire = wire_over(text, len, BYTES_MAX);
    uint64_t rows = client_rows_read(&wire, &form, &native);
    const struct batch_body body = {.format = "Native", .data = native.data, .len = native.len};
    assert(rows ? batch_body_joins(&body, &header) : native.len == 0);
    for (size_t cut = 0; wire.status == WIRE_OK && cut < wire.at; cut++) {
        struct wire part = wire_over(text, cut, BYTES_MAX);
        client_rows_read(&part, &form, &native);
        assert(part.status == WIRE_SHORT && part.wanted > cut && part.wanted <= wire.at);
    }
    client_rows_read_all(wire_over(text, len, BYTES_MAX), &form, &native);
    buf_clear(&native);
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
    read_rows(text, len, revision, false);
    read_rows(text, len, revision, true);
    rows_tail_add(&tail, text, len / 2);
    rows_tail_add(&tail, text + len / 2, len - len / 2);
    assert(memcmp(tail.data, text + len - tail.len, tail.len) == 0);
    rows_tail_ends(&tail, true);
    rows_tail_ends(&tail, false);
    read_statement(text, len);
    return 0;
}

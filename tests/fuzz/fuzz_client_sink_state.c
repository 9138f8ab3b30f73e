/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of a sink's state: a text that decodes must encode to the very same bytes. The input is the state without its
 * last line, the sum, which is put right here: else nothing would ever get past it.
 */
#include "client/src/sink_state_binary.h"
#include "fuzz/target.h"

#include <inttypes.h>
#include <stdio.h>

static void try_bytes(const void *bytes, size_t len)
{
    struct cx_sink_state state;
    const char *why;
    void *again;
    size_t again_len;
    if (cx_sink_state_decode("orders.3", bytes, len, &state, &why) != 0)
        return;
    if (cx_sink_state_encode(&state, &again, &again_len) != 0)
        abort();
    bool is_same = again_len == len && memcmp(again, bytes, len) == 0;
    if (!is_same && !cx_sink_state_is_binary(bytes, len))
        abort();
    free(again);
    cx_sink_state_clear(&state);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *bytes = malloc(size + 10);
    if (bytes == NULL)
        return 0;
    if (size)
        memcpy(bytes, data, size);
    uint32_t crc = 0xffffffffu;
    for (size_t i = 0; i < size; i++) {
        crc ^= data[i];
        for (int bit = 0; bit < 8; bit++)
            crc = (crc >> 1) ^ (crc & 1 ? 0xedb88320u : 0);
    }
    snprintf(bytes + size, 10, "%08" PRIx32 "\n", ~crc);
    try_bytes(bytes, size);
    try_bytes(bytes, size + 9);
    free(bytes);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the record codec: what decodes must encode, and decode to the same text again.
 */
#include "fuzz/target.h"
#include "proto/errors.h"
#include "record/record.h"

static void require(int good)
{
    if (!good)
        abort();
}

static void try_record(const char *text, size_t size)
{
    struct chxa_record record, again;
    char *first, *second;
    int code = chxa_record_decode(text, size, &record);
    require(code == 0 || code == CHXA_E_INVALID_RECORD);
    if (code != 0)
        return;
    require(chxa_record_encode(&record, &first) == 0);
    require(chxa_record_decode(first, strlen(first), &again) == 0);
    require(chxa_record_encode(&again, &second) == 0);
    require(strcmp(first, second) == 0);
    json_t *shown = chxa_record_to_json(&record, CHXA_SHOWN_WHOLE);
    require(shown != NULL);
    json_decref(shown);
    free(first);
    free(second);
    chxa_record_clear(&record);
    chxa_record_clear(&again);
}

static void try_writes(const char *text, size_t size)
{
    struct chxa_write *writes, *again;
    size_t n, n_again;
    char *first, *second;
    int code = chxa_writes_decode(text, size, &writes, &n);
    require(code == 0 || code == CHXA_E_INVALID_RECORD);
    if (code != 0)
        return;
    require(chxa_writes_encode(writes, n, &first) == 0);
    require(chxa_writes_decode(first, strlen(first), &again, &n_again) == 0 && n_again == n);
    require(chxa_writes_encode(again, n, &second) == 0);
    require(strcmp(first, second) == 0);
    for (size_t i = 0; i < n; i++) {
        json_t *shown = chxa_write_to_json(&writes[i]);
        require(shown != NULL);
        json_decref(shown);
    }
    free(first);
    free(second);
    chxa_writes_free(writes, n);
    chxa_writes_free(again, n);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_record((const char *)data, size);
    try_writes((const char *)data, size);
    return 0;
}

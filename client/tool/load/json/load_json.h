/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the objects of a JSON file, checks them, and writes them as JSONEachRow. They may follow
 * each other, be in an array, or be the "data" of a document in ClickHouse's format JSON.
 */
#ifndef CHXA_TOOL_LOAD_JSON_H
#define CHXA_TOOL_LOAD_JSON_H

#include "client/tool/load/input/load_text.h"
#include "client/tool/load/load_reading.h"
#include "client/tool/load/load_rows.h"
#include "client/tool/load/load_skips.h"
#include "load_pattern.h"

enum load_json_place {
    LOAD_JSON_TOP,
    LOAD_JSON_ARRAY,
    LOAD_JSON_DATA,      /* in the array "data" */
    LOAD_JSON_AFTER_DATA /* in the rest of its document */
};

struct load_json {
    const struct load_reading *reading;
    struct load_notation notation; /* the reading's, with what holds for JSON */
    struct load_text *text;
    struct load_object object;
    struct load_keys keys;
    struct load_nested nested;
    struct load_bytes room; /* for a long spelling */
    struct load_pattern pattern;
    enum load_json_place place;
    uint64_t opened_line; /* of the array */
    uint64_t objects;     /* with the skipped ones */
    struct load_skips skips;
    bool is_binary;
    bool has_nuls;           /* in the window */
    struct load_fault doubt; /* about the first object; it counts if there is no other */
};

/* Starts reading the text. The text and the reading must outlive *json. */
void load_json_open(struct load_json *json, const struct load_reading *reading,
                    struct load_text *text);
/* Moves the whole objects of the text's window to `rows`. */
bool load_json_read(struct load_json *json, struct load_rows *rows, struct load_fault *fault);
void load_json_close(struct load_json *json);

#endif

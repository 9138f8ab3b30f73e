/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether the first object of a JSON file is a row, or a document that holds many: in an
 * array under a key, or column by column.
 */
#ifndef CHXA_TOOL_LOAD_DOCUMENT_H
#define CHXA_TOOL_LOAD_DOCUMENT_H

#include "load_keys.h"

/* Where the array "data" begins, if it clearly has the rows; or NULL. The object may be cut. */
const char *load_document_data(const struct load_table *table, const struct load_object *object);

/* Sets *doubt if the object cannot be taken for a row, should it be the only one in its file. */
void load_document_doubt(const struct load_keys *keys, const struct load_object *object,
                         uint64_t line, struct load_fault *doubt);

#endif

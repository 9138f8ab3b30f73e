/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the causes of a record that was stored without them. Pure; any thread.
 */
#ifndef CHXA_RECORD_CAUSES_UPGRADE_H
#define CHXA_RECORD_CAUSES_UPGRADE_H

#include "proto/causes.h"

#include <jansson.h>

/* Returns the causes (proto/causes.h) that the sentences of a stored record name. Only for a format
 * below CHXA_RECORD_FORMAT_CAUSES. */
enum causes chxa_causes_upgrade(const json_t *record);

#endif

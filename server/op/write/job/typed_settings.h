/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a write that would read a custom setting as a string, although its caller has given it
 * another type. Such settings have the mark SETTING_TYPED, also in a share.
 */
#ifndef CHXA_OP_WRITE_JOB_TYPED_SETTINGS_H
#define CHXA_OP_WRITE_JOB_TYPED_SETTINGS_H

#include "op/write/write_private.h"

/* Marks those of the statement, and checks all. Call it after the profile was merged. computes: the
 * node's account computes defaults and views. Sets op.error to SETTING_REFUSED. */
int typed_settings_check(struct coord_write *write, bool computes);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * What only doctor/ knows of the node.
 */
#ifndef CHXA_OP_DOCTOR_DOCTOR_STATE_H
#define CHXA_OP_DOCTOR_DOCTOR_STATE_H

#include <stdbool.h>

struct coord_doctor {
    bool self_testing; /* the self-test is running */
};

#endif

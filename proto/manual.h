/* SPDX-License-Identifier: Apache-2.0
 *
 * Where the manual is installed, for the help texts of chxad and chxa.
 */
#ifndef CHXA_PROTO_MANUAL_H
#define CHXA_PROTO_MANUAL_H

#define CHXA_MANUAL_PLACE                                                                          \
    "The manual, with pages such as install.md and operations.md, is in\n"                         \
    "/usr/share/doc/chxa/deploy/docs, or in the same folder below /usr/local.\n"

#endif

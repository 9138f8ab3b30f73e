/* SPDX-License-Identifier: Apache-2.0
 *
 * The versions of ClickHouse that chxa is tested with. Pure; any thread.
 */
#ifndef CHXA_CH_CH_VERSION_H
#define CHXA_CH_CH_VERSION_H

/* Oldest first. test_doctor.py compares this with the versions that the tests run. */
#define CH_VERSIONS_TESTED "18.16, 24.8, 25.8, 26.3, 26.7, 26.12"

enum ch_version_rank { CH_VERSION_OLDER, CH_VERSION_TESTED, CH_VERSION_BETWEEN, CH_VERSION_NEWER };

/* Returns -1, 0 or 1 if `left` is older than, equal to or newer than `right`. Only the first two
 * numbers of a version like "25.8.2.1" count, here and in ch_version_rank. */
int ch_version_compare(const char *left, const char *right);
enum ch_version_rank ch_version_rank(const char *version);

#endif

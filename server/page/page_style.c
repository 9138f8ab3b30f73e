/* SPDX-License-Identifier: Apache-2.0
 *
 * The page's style sheet, as a string.
 *
 * Debian's ccache does not know #embed, and would miss a change of the sheet. It runs the
 * preprocessor for each file that mentions __TIME__, as this one now does.
 */
#include "page/page.h"

static const unsigned char bytes[] = {
#embed "page.css" suffix(, 0)
};

const char *const page_style = (const char *)bytes;

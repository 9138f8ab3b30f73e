/* SPDX-License-Identifier: Apache-2.0
 *
 * HTML text: the only place that escapes. Pure; any thread.
 */
#ifndef CHXA_HTTP_HTML_H
#define CHXA_HTTP_HTML_H

#include "base/buf.h"

/* Appends the format unchanged, and each %s escaped for an element or a quoted attribute. The only
 * other conversion is %%. Never start an href or action with an argument, because escaping does not
 * stop "javascript:". */
void html_put(struct buf *page, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif

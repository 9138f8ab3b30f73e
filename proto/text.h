/* SPDX-License-Identifier: Apache-2.0
 *
 * Rules for text that client and server share. Pure; any thread.
 */
#ifndef CHXA_PROTO_TEXT_H
#define CHXA_PROTO_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CHXA_XID_BYTES_MAX 280u

/* 1-280 characters of A-Z a-z 0-9 . _ : - (write ids, sink and node names follow the same rule),
 * but not "." or "..", which mean something else in a path, a URL and a znode. */
bool chxa_xid_valid(const char *xid);

/* A node or cluster name: 1-64 characters of A-Z a-z 0-9 _ . -, but not "." or "..". */
bool chxa_name_valid(const char *name);

/* When chxad makes a transaction from another one's rows, it appends one of these to the id. */
#define CHXA_TAIL_RESTORED  ":restored"
#define CHXA_TAIL_CONVERTED ":converted"

/* What a suggested command needs before an id, which must be its last word: "-- " if the tool
 * would take the id for an option, else "". */
const char *chxa_dashes(const char *id);

/* True if the first len bytes (possibly none) can start a valid xid. */
bool chxa_xid_begins(const char *text, size_t len);

/* Length of the UTF-8 character (RFC 3629) at text; 0 if it is invalid or the final NUL. */
size_t chxa_utf8_step(const char *text);
bool chxa_utf8_valid(const char *text);

/* 0-15 for a hex digit of either case, else -1. Unlike isxdigit, it ignores the locale. */
int chxa_hex_value(char c);

/* Parses digits only. False if malformed or outside [min, max]. max must be below UINT64_MAX. */
bool chxa_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret_number);
/* The index of text in "a|b|c", or -1. */
int chxa_choice(const char *text, const char *choices);
/* True if the INSERT seems to get its rows from a SELECT, and none from a body. It only looks for
 * words, so a client may choose its time-outs by it, but must leave the verdict to the node. */
bool chxa_insert_selects(const char *insert);
bool chxa_has_prefix(const char *text, const char *prefix);
/* True if word is in a list separated by spaces or commas. compare: strncmp or strncasecmp. */
bool chxa_has_word(const char *words, const char *word,
                   int (*compare)(const char *, const char *, size_t));

/* The reason given for ending a transaction: 1-1024 bytes of UTF-8 without control characters. */
#define CHXA_REASON_BYTES_MAX 1024u
bool chxa_reason_valid(const char *reason);

/* The name of a set-aside folder: a staging folder's name, optionally followed by "@<number>". */
bool chxa_set_aside_valid(const char *name);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * With `forward = true`, clients need to reach only a load balancer. A node passes a request for
 * another node's open transaction on to that owner, unchanged and with the caller's own login.
 *
 * A request is relayed once at most: it then has the header RELAY_MARK. Answers show no owner_url,
 * because clients would go there.
 */
#ifndef CHXA_API_RELAY_H
#define CHXA_API_RELAY_H

#include "api/api_private.h"

#define RELAY_MARK ACCESS_VOUCHER
/* The parameter with which a request about one node, such as fsck, names that node. */
#define RELAY_TO "relay_to"

/* True if this node may pass the request on. */
bool relay_is_allowed(const struct api_call *call);
/* Relays the call to the owner of xid, or else calls `here`. The body must be unread. `leave` is
 * NULL, or frees what the handler holds: it runs before the owner's answer frees the call. */
void relay_or(struct api_call *call, const char *xid, api_handler *here, api_handler *leave);
/* The same for a call whose whole body has been read. The body must live until it is answered. */
void relay_read_or(struct api_call *call, const char *xid, const struct buf *body,
                   api_handler *here, api_handler *leave);
/* Like relay_or, for a statement whose session may be bound to xid at the owner. */
void relay_statement_or(struct api_call *call, const char *xid, api_handler *here,
                        api_handler *leave);
/* Relays the call to the node in its RELAY_TO, or answers with an error. */
void relay_to_node(struct api_call *call);
/* Answers a request that met NOT_OWNER here: the owner is down, or has only just begun the
 * transaction. record may be NULL. */
void relay_answer_missed(struct api_call *call, const char *xid, const struct chxa_record *record);
/* Starts the call's request at that node. body_bytes and timeout_ms: as in ch_proxy_request. */
int relay_start(const struct api_call *call, const char *node, int64_t body_bytes,
                uint64_t timeout_ms, const struct ch_proxy_handler *handler, ch_answer_cb *done,
                void *arg, struct ch_request **ret_request, struct error *error);
/* Answers a sink's recover, after asking the other owners that `answer` names. Takes `answer`. */
void relay_recover(struct api_call *call, json_t *answer);
/* Sets each owner_url in the answer to null. */
void relay_hide_urls(json_t *answer);

#endif

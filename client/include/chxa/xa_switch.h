/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa as an X/Open XA resource manager. Give chxa_xa_switch to your transaction manager. The
 * application then writes in the branch that the transaction manager has started, with the handle
 * from chxa_xa_txn. "XA" in client/README.md says what each entry does and what each code means.
 *
 * Threads. A thread of control is a POSIX thread. Each thread calls xa_open, and has its own
 *          connection, association and recovery scan. The nodes hold the branches: any thread of
 *          any process that has called xa_open may end them, and may resume a suspended
 *          association.
 * Fork.    A child must not use anything that its parent opened.
 */
#ifndef CHXA_XA_SWITCH_H
#define CHXA_XA_SWITCH_H

#include "chxa.h"
#include "xa.h"

#ifdef __cplusplus
extern "C" {
#endif

/*
 * The resource manager "chxa", version 0, flags TMNOFLAGS: no dynamic registration, associations
 * migrate, and nothing is asynchronous.
 *
 * xa_info is a list of `key=value`, separated by spaces, in at most 255 bytes. A value has no
 * spaces. Only url is required:
 *   url              nodes, separated by commas: http://10.0.0.1:8124,http://10.0.0.2:8124
 *   write_mode       random (the default), round_robin, first
 *   deadline_ms      per xa_ call, including retries; 120000
 *   nowait_ms        per xa_ call with TMNOWAIT; 1000
 *   timeout_ms       for a branch until it is prepared; 0 (the default): the node's
 *   connect_timeout_ms, request_timeout_ms
 *   scan             what xa_recover lists: in_doubt (the default), or all, which adds branches
 *                    that an operator ended
 *   batch            yes, or no (the default): join small writes into few INSERTs
 *                    (chxa_start_options.batch)
 *   quorum           replicas that must have the rows before a commit succeeds; 0 (the default):
 *                    none
 *   copies, copies_min             as in chxa_start_options; 0 (the default): the node's settings
 *   user, password_file            basic authentication; the password is the first line of the file
 *   bearer_token_file              a bearer token instead, also the first line
 *   ca_file, cert_file, key_file   TLS
 */
extern CHXA_API struct xa_switch_t chxa_xa_switch;

/*
 * Returns the handle for chxa_write and chxa_stream_open in this thread's branch at rmid. Use it in
 * this thread only, between xa_start and xa_end. Close its streams before xa_end. Do not end or
 * free it.
 * XA_OK; or XAER_PROTO if rmid is not open in this thread, or the thread has no active association.
 */
CHXA_API CHXA_MUST_CHECK int chxa_xa_txn(int rmid, struct chxa_txn **ret_txn);

/* The error that a node reported to this thread's last xa_ call, such as the cause of an
 * XAER_RMFAIL: log it. Valid until the thread's next xa_ call. Never NULL. */
CHXA_API const struct chxa_error *chxa_xa_last_error(void);

/* Convert an XID to the transaction id that `chxa list` shows, and back.
 * The id is "xa<format id>:<gtrid>:<bqual>", the last two in hex. gtrid has 1-64 bytes, bqual 0-64
 * (some transaction managers leave it empty), and the format id is not -1. XA_OK or XAER_INVAL. */
CHXA_API CHXA_MUST_CHECK int chxa_xa_id_from_xid(const XID *xid,
                                                 char ret_id[CHXA_XID_BYTES_MAX + 1]);
CHXA_API CHXA_MUST_CHECK int chxa_xa_id_to_xid(const char *id, XID *ret_xid);

#ifdef __cplusplus
}
#endif

#endif

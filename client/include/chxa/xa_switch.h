/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa as an X/Open XA resource manager. Give chxa_xa_switch to your transaction manager. The
 * application then writes in the branch that the transaction manager has started, with the handle
 * from chxa_xa_txn. "XA" in client/README.md has an example.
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
 * What the calls do. TM is the transaction manager.
 *   xa_open, xa_close  send nothing, so they succeed even if the nodes are down. Both may be repeated.
 *   xa_start     begins a branch. With TMJOIN, several threads and processes may write in it at the
 *                same time. Any of them may resume a suspended association, even without TMMIGRATE.
 *   xa_end       ends the association; XAER_PROTO if a stream is still open. TMFAIL rolls the branch
 *                back immediately, as does the end of an associated thread. If the process dies, the
 *                branch times out.
 *   xa_prepare   must follow xa_end in every thread. Only the calling thread is checked (XAER_PROTO);
 *                another thread that still writes gets WRONG_STATE.
 *   xa_commit    with TMONEPHASE, needs no prepare. With TMNOWAIT, it waits for nowait_ms instead of
 *                deadline_ms.
 *   xa_recover   reads the Prepared, Committing and Aborting branches of all nodes at TMSTARTRSCAN.
 *                TMENDRSCAN and xa_close end the scan. scan=all makes the nodes read all finished
 *                records too, so avoid it if the TM scans often.
 *   xa_forget    removes the record of any finished branch, which otherwise stays for retention_ms.
 *   xa_complete  returns XAER_PROTO, because no call is asynchronous.
 *
 * What the codes mean. After XA_RB..., roll the global transaction back, and call xa_rollback if the
 * code came from xa_start or xa_end. After XA_HEUR..., tell a person, and call xa_forget.
 *   XA_RDONLY       the branch writes and removes no rows, and needs no second phase
 *   XA_RETRY        with TMNOWAIT: the node is busy, or the commit is unfinished. Call again
 *   XA_RBTIMEOUT    the branch was idle or open for too long
 *   XA_RBINTEGRITY  the table was altered after the rows were written
 *   XA_RBOTHER      the branch has too many parts: use larger writes
 *   XA_RBROLLBACK   it was rolled back for another reason, such as the loss of its node
 *   XA_HEURRB       it was rolled back before xa_commit, or an operator discarded all its rows
 *   XA_HEURCOM      from xa_rollback: it was already committed
 *   XA_HEURMIX      an operator discarded some of its rows; `chxa show` says which
 *   XA_HEURHAZ      an operator discarded rows that may or may not be in the tables
 *   XAER_RMFAIL     no node was reached, a response was lost, or the operation is still running.
 *                   It may have succeeded, so repeat the call until another code comes.
 *                   The second phase also returns it for a refusal: see chxa_xa_last_error
 *   XAER_RMERR      the call was refused, as for wrong credentials, and did nothing. Roll back
 *   XAER_NOTA       no node knows the branch: it never began, or was finished and forgotten
 *   XAER_DUPID      this XID was used before
 *   XAER_PROTO      rmid is not open in this thread, or the calls are in the wrong order
 *   XAER_INVAL      the flags, the XID or xa_info are wrong
 *   XAER_ASYNC      TMASYNC is not supported
 * XA_NOMIGRATE and XAER_OUTSIDE are never returned.
 *
 * A TM must be able to repeat a call whose response was lost, so these differ from the standard:
 * - xa_commit of a committed branch returns XA_OK while its record is kept. So does xa_rollback of a
 *   branch that is rolled back or unknown.
 * - After XAER_RMFAIL the resource manager stays open.
 * - xa_commit never returns XAER_RMERR, which would mean a rollback. After a prepare, it returns
 *   XAER_RMFAIL or XA_RETRY until the node has finished or an operator has decided.
 * - If a commit or rollback is still running, xa_commit and xa_rollback wait for it, or report that
 *   the branch ended the other way.
 */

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

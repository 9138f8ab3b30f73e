/* SPDX-License-Identifier: Apache-2.0
 *
 * The public header of revision 7a0c8d8, without its comments. Never edit it.
 */
#ifndef CHXA_CHXA_H
#define CHXA_CHXA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define CHXA_API        __attribute__((visibility("default")))
#define CHXA_MUST_CHECK __attribute__((warn_unused_result))
#else
#define CHXA_API
#define CHXA_MUST_CHECK
#endif

CHXA_API const char *chxa_version(void);

enum chxa_error_code {
    CHXA_OK = 0,
    CHXA_ERR_INVALID_REQUEST = -1,
    CHXA_ERR_INVALID_XID = -2,
    CHXA_ERR_INVALID_QUERY = -3,
    CHXA_ERR_SETTING_REFUSED = -4,
    CHXA_ERR_BODY_TRUNCATED = -5,
    CHXA_ERR_TXN_NOT_FOUND = -6,
    CHXA_ERR_ROUTE_NOT_FOUND = -7,
    CHXA_ERR_METHOD_NOT_ALLOWED = -8,
    CHXA_ERR_REQUEST_TIMEOUT = -9,
    CHXA_ERR_WRONG_STATE = -10,
    CHXA_ERR_WRITE_ID_REUSED = -11,
    CHXA_ERR_SCHEMA_CHANGED = -12,
    CHXA_ERR_TOO_MANY_PARTS = -13,
    CHXA_ERR_FENCED = -14,
    CHXA_ERR_NOT_OWNER = -15,
    CHXA_ERR_LENGTH_REQUIRED = -16,
    CHXA_ERR_BODY_TOO_LARGE = -17,
    CHXA_ERR_URI_TOO_LONG = -18,
    CHXA_ERR_HEADERS_TOO_LARGE = -19,
    CHXA_ERR_TARGET_NOT_FOUND = -20,
    CHXA_ERR_TARGET_UNSUPPORTED = -21,
    CHXA_ERR_TARGET_HAS_VIEWS = -22,
    CHXA_ERR_CLICKHOUSE_REJECTED = -23,
    CHXA_ERR_CLICKHOUSE_UNAVAILABLE = -24,
    CHXA_ERR_CLICKHOUSE_UNKNOWN = -25,
    CHXA_ERR_STORE_UNAVAILABLE = -26,
    CHXA_ERR_STORE_UNKNOWN = -27,
    CHXA_ERR_BUSY = -28,
    CHXA_ERR_NOT_READY = -29,
    CHXA_ERR_BLOCKED = -30,
    CHXA_ERR_IO_FAILED = -31,
    CHXA_ERR_INTERNAL = -32,
    CHXA_ERR_NO_MEMORY = -33,
    CHXA_ERR_INVALID_RECORD = -34,
    CHXA_ERR_CANCELLED = -35,
    CHXA_ERR_STORE_CONFLICT = -36,
    CHXA_ERR_EXPECTATION_FAILED = -37,
    CHXA_ERR_UNSUPPORTED_ENCODING = -38,
    CHXA_ERR_PARTS_LOST = -39,
    CHXA_ERR_OWNER_ALIVE = -40,
    CHXA_ERR_ROLLBACK_ONLY = -41,
    CHXA_ERR_UNAUTHENTICATED = -42,
    CHXA_ERR_ACCESS_DENIED = -43,

    CHXA_ERR_UNREACHABLE = -100,
    CHXA_ERR_LOST = -101,
    CHXA_ERR_PENDING = -102,
    CHXA_ERR_BAD_ANSWER = -103,
    CHXA_ERR_REDIRECTS = -104,
    CHXA_ERR_MISUSE = -105,
    CHXA_ERR_STATE_REFUSED = -106,
    CHXA_ERR_ROLLED_BACK = -107,
    CHXA_ERR_HEURISTIC = -108,
    CHXA_ERR_FAILED_BEFORE = -109,
    CHXA_ERR_UNKNOWN_CODE = -110,
    CHXA_ERR_CREDENTIALS = -111,
};

enum chxa_outcome { CHXA_OUTCOME_KNOWN = 0, CHXA_OUTCOME_UNKNOWN = 1 };

enum chxa_txn_state {
    CHXA_STATE_UNKNOWN = 0,
    CHXA_STATE_INITIALIZED = 1,
    CHXA_STATE_PREPARED = 2,
    CHXA_STATE_COMMITTING = 3,
    CHXA_STATE_COMMITTED = 4,
    CHXA_STATE_ABORTING = 5,
    CHXA_STATE_ABORTED = 6
};

#define CHXA_XID_BYTES_MAX     280u
#define CHXA_URL_BYTES_MAX     1024u
#define CHXA_MESSAGE_BYTES_MAX 4095u

struct chxa_error {
    int code;
    enum chxa_outcome outcome;
    bool retryable;
    int http_status;
    int xa_code;
    enum chxa_txn_state state;
    unsigned attempts;
    char owner_url[CHXA_URL_BYTES_MAX + 1];
    char message[CHXA_MESSAGE_BYTES_MAX + 1];
};

CHXA_API const char *chxa_error_name(int code);
CHXA_API const char *chxa_error_text(int code);
CHXA_API const char *chxa_state_name(enum chxa_txn_state state);

struct chxa_client;

enum chxa_write_mode { CHXA_WRITE_RANDOM = 0, CHXA_WRITE_ROUND_ROBIN = 1, CHXA_WRITE_FIRST = 2 };

struct chxa_client_options {
    const char *const *urls;
    size_t n_urls;
    enum chxa_write_mode write_mode;
    unsigned connect_timeout_ms;
    unsigned request_timeout_ms;
    unsigned stall_timeout_ms;
    unsigned deadline_ms;
    unsigned redirects_max;
    const char *user;
    const char *password;
    const char *bearer_token;
    const char *ca_file;
    const char *cert_file;
    const char *key_file;
    const char *user_agent;
};

CHXA_API void chxa_client_options_init(struct chxa_client_options *options);

CHXA_API CHXA_MUST_CHECK int chxa_client_open(const struct chxa_client_options *options,
                                              struct chxa_client **ret_client,
                                              struct chxa_error *error);

CHXA_API void chxa_client_close(struct chxa_client *client);

struct chxa_txn;

struct chxa_start_options {
    uint64_t timeout_ms;
    const char *sink;
    uint64_t epoch;
    const char *meta;
    bool batch;
};

CHXA_API CHXA_MUST_CHECK int chxa_start(struct chxa_client *client, const char *xid,
                                        const struct chxa_start_options *options,
                                        struct chxa_txn **ret_txn, struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_join(struct chxa_client *client, const char *xid,
                                       struct chxa_txn **ret_txn, struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_replay(struct chxa_client *client, const char *xid,
                                         struct chxa_txn **ret_txn, struct chxa_error *error);

CHXA_API const char *chxa_txn_xid(const struct chxa_txn *txn);
CHXA_API const char *chxa_txn_owner_url(const struct chxa_txn *txn);

struct chxa_written {
    uint64_t seq;
    uint64_t rows;
    uint64_t bytes;
    uint64_t parts;
    bool replay;
    bool batched;
};

CHXA_API CHXA_MUST_CHECK int chxa_write(struct chxa_txn *txn, const char *query, const void *data,
                                        size_t data_bytes, const char *write_id, bool views_skip,
                                        struct chxa_written *ret_written, struct chxa_error *error);

typedef ptrdiff_t chxa_read_function(void *context, void *buffer, size_t room);
typedef int chxa_rewind_function(void *context);

CHXA_API CHXA_MUST_CHECK int chxa_write_from(struct chxa_txn *txn, const char *query,
                                             chxa_read_function *read, chxa_rewind_function *rewind,
                                             void *context, const char *content_encoding,
                                             const char *write_id, bool views_skip,
                                             struct chxa_written *ret_written,
                                             struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_end(struct chxa_txn *txn, struct chxa_error *error);

CHXA_API void chxa_txn_free(struct chxa_txn *txn);

CHXA_API CHXA_MUST_CHECK int chxa_prepare(struct chxa_client *client, const char *xid,
                                          const char *owner_url, const char *meta,
                                          uint64_t deadline_ms, struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_commit(struct chxa_client *client, const char *xid,
                                         const char *owner_url, bool one_phase,
                                         uint64_t deadline_ms, struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_rollback(struct chxa_client *client, const char *xid,
                                           const char *owner_url, const char *reason,
                                           uint64_t deadline_ms, struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_forget(struct chxa_client *client, const char *xid,
                                         struct chxa_error *error);

struct chxa_txn_record {
    char *xid;
    enum chxa_txn_state state;
    char *owner;
    char *owner_url;
    char *sink;
    uint64_t epoch;
    char *meta;
    char *reason;
    bool blocked;
    bool heuristic;
    int64_t created_ms;
    int64_t changed_ms;
    uint64_t writes;
    uint64_t rows;
};

CHXA_API CHXA_MUST_CHECK int chxa_get(struct chxa_client *client, const char *xid,
                                      struct chxa_txn_record **ret_record,
                                      struct chxa_error *error);
CHXA_API void chxa_record_free(struct chxa_txn_record *record);

CHXA_API CHXA_MUST_CHECK int chxa_recover(struct chxa_client *client, const char *query,
                                          struct chxa_txn_record **ret_records, size_t *ret_n,
                                          struct chxa_error *error);
CHXA_API void chxa_records_free(struct chxa_txn_record *records, size_t n);

CHXA_API CHXA_MUST_CHECK int chxa_request(struct chxa_client *client, const char *base_url,
                                          const char *method, const char *path, const char *body,
                                          char **ret_body, size_t *ret_body_bytes,
                                          struct chxa_error *error);
CHXA_API void chxa_free(void *memory);

struct chxa_stream;

struct chxa_stream_options {
    const char *query;
    uint64_t bytes_max;
    uint64_t rows_max;
    unsigned idle_ms;
    unsigned age_ms;
    uint64_t replay_bytes;
    bool views_skip;
};

CHXA_API void chxa_stream_options_init(struct chxa_stream_options *options);

CHXA_API CHXA_MUST_CHECK int chxa_stream_open(struct chxa_txn *txn,
                                              const struct chxa_stream_options *options,
                                              struct chxa_stream **ret_stream,
                                              struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_stream_append(struct chxa_stream *stream, const void *batch,
                                                size_t batch_bytes, uint64_t rows,
                                                struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_stream_flush(struct chxa_stream *stream,
                                               struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_stream_close(struct chxa_stream *stream,
                                               struct chxa_error *error);

CHXA_API void chxa_stream_abort(struct chxa_stream *stream);

struct chxa_sink;

struct chxa_sink_options {
    const char *name;
    struct chxa_stream_options stream;
    uint64_t timeout_ms;
    unsigned pending_max;
    uint64_t commit_deadline_ms;
};

CHXA_API void chxa_sink_options_init(struct chxa_sink_options *options);

CHXA_API CHXA_MUST_CHECK int chxa_sink_open(struct chxa_client *client,
                                            const struct chxa_sink_options *options,
                                            const void *state, size_t state_bytes,
                                            struct chxa_sink **ret_sink, struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_sink_write(struct chxa_sink *sink, const void *batch,
                                             size_t batch_bytes, uint64_t rows,
                                             struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_sink_snapshot(struct chxa_sink *sink, uint64_t checkpoint,
                                                const char *meta, void **ret_state,
                                                size_t *ret_state_bytes, struct chxa_error *error);

CHXA_API CHXA_MUST_CHECK int chxa_sink_notify_complete(struct chxa_sink *sink, uint64_t checkpoint,
                                                       struct chxa_error *error);

CHXA_API size_t chxa_sink_pending(const struct chxa_sink *sink);
CHXA_API uint64_t chxa_sink_epoch(const struct chxa_sink *sink);

CHXA_API CHXA_MUST_CHECK int chxa_sink_close(struct chxa_sink *sink, struct chxa_error *error);

struct chxa_checkpoint {
    char xid[CHXA_XID_BYTES_MAX + 1];
    uint64_t epoch;
    char *meta;
};
CHXA_API CHXA_MUST_CHECK int chxa_sink_last_committed(struct chxa_client *client, const char *name,
                                                      struct chxa_checkpoint *ret_checkpoint,
                                                      struct chxa_error *error);

#define CHXA_ALL_OTHERS SIZE_MAX

CHXA_API CHXA_MUST_CHECK int chxa_sink_recover(struct chxa_client *client, const char *name,
                                               uint64_t epoch, const char *const *commit,
                                               size_t n_commit, const char *const *rollback,
                                               size_t n_rollback, uint64_t deadline_ms,
                                               struct chxa_error *error);

#ifdef __cplusplus
}
#endif

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * One statement of a native connection. Private to native/.
 *
 * statement.c applies the rules of transactions in SQL, insert.c makes a write of an INSERT, and
 * exchange.c has what that INSERT says to ClickHouse on the client's connection. collect.c takes its
 * rows in ClickHouse's place, for a batch.
 *
 * A statement ends only in a callback from a later turn, never inside a call of its connection.
 */
#ifndef CHXA_NATIVE_STATEMENT_H
#define CHXA_NATIVE_STATEMENT_H

#include "callers/named_query.h"
#include "native/client_rows.h"
#include "native/connection.h"
#include "native/options.h"
#include "op/dedup/dedup.h"
#include "op/session/session.h"
#include "sql/insert_head.h"

enum exchange_state {
    EXCHANGE_NONE,
    EXCHANGE_ASKING,     /* a query of ours */
    EXCHANGE_COLLECTING, /* the INSERT's rows, without ClickHouse */
    EXCHANGE_FILLING,    /* the INSERT; both sides' bytes pass */
    EXCHANGE_CONFIRMING, /* it has ended, and a Ping is under way */
    EXCHANGE_OVER,       /* `done` comes on the next turn */
};

struct collect {
    char key[HASH_HEX_BYTES + 1]; /* of the prompt; "": the INSERT cannot join a batch */
    bool has_prompted;            /* the client has got `ours` */
    struct prompt ours;
    struct buf theirs; /* ClickHouse's prompt for this INSERT */
    struct buf rows;   /* in the format Native */
    bool is_whole;     /* the client has ended them */
    size_t n_reads;
    size_t n_answered, n_events; /* packets of profile events: ours, and ClickHouse's */
};

struct exchange {
    enum exchange_state state;
    void (*done)(struct native_statement *statement);
    uv_idle_t later;
    uint64_t since_ms;
    struct error error; /* ClickHouse's is CLICKHOUSE_REJECTED */
    int ch_code;
    struct buf answer; /* of our query */
    /* of the INSERT */
    struct rows_form form; /* with columns if the write can use its blocks */
    struct rows_tail tail;
    struct buf kept; /* the client's bytes, while they are few and chxad must read them */
    size_t held;     /* of the memory budget */
    uint64_t client_bytes;
    uint64_t written_rows, inserted_rows; /* by ClickHouse's progress, and by its profile events */
    bool has_header;                      /* ClickHouse has asked for rows */
    struct collect collect;
};

struct native_statement {
    struct connection *connection;
    struct buf packet;
    struct client_query query; /* points into the packet; its settings are options.settings */
    struct native_options options;
    struct access_caller *caller; /* its own, because it takes the session's roles and settings */
    struct sql_turn turn;
    struct sql_renamed renamed;
    enum txn_verb verb;   /* if it begins or ends a transaction; else VERB_UNDECIDED */
    struct error abort;   /* why it must end early */
    struct error failure; /* the answer, once it is known to be an error */
    bool is_read;      /* it waits to be passed on, and its failure leaves the transaction open */
    bool is_lost;      /* see connection_resume */
    uint64_t alive_ms; /* when the waiting client gets the next sign of life; 0: it takes none */
    struct exchange exchange;
    /* an INSERT */
    enum {
        TXN_BOUND,
        TXN_NAMED,
        TXN_IMPLICIT,
        TXN_NONE
    } txn; /* none will do only for a temporary table */
    char xid[CHXA_XID_BYTES_MAX + 1];
    bool lifts;            /* the look at the session lifts its limits */
    struct error unlifted; /* why the look without that has failed */
    void (*after_look)(struct native_statement *statement);
    struct session session;
    struct insert_head head;  /* as it was sent */
    struct named_query named; /* its id is owned */
    struct coord_write *write;
    struct dedup_insert dedup;
    int64_t created_ms;      /* of its implicit transaction, once that has begun */
    ch_answer_cb *on_answer; /* for a query of ours on its connection */
    void *on_answer_arg;
    bool is_filled; /* we have all rows; staging them may take as long again */
};

/* ---- statement.c ---- */

/* Starts the statement of a whole Query packet. Returns NULL if it was passed on or answered at
 * once. */
struct native_statement *statement_start(struct connection *connection, struct wire_text packet);
/* Ends the statement as soon as it can, because the connection was closed or the client has
 * cancelled. */
void statement_abort(struct native_statement *statement, int code, const char *why);
void statement_sweep(struct native_statement *statement, uint64_t now_ms);
/* Answers with statement->failure, or with success. Frees the statement. */
void statement_end(struct native_statement *statement);
/* Frees it too, but leaves it to ClickHouse to run it and to answer. */
void statement_pass(struct native_statement *statement);
/* Ends the statement with this error, and fails a bound session's transaction too. */
void statement_fail(struct native_statement *statement, const struct error *error);
/* Starts to send the client a Progress packet every second. Call it once the client waits only for
 * the end. */
void statement_keep_alive(struct native_statement *statement);

/* ---- insert.c ---- */

/* Starts the INSERT's write. statement->txn and xid say where the rows go. */
void insert_start(struct native_statement *statement);
/* Sets the error for a write with TXN_NONE. */
int insert_refuse_bare(const struct native_statement *statement, struct error *error);

/* ---- temporary_tables.c ---- */

/* Returns true, and runs or refuses the statement, if it is about a temporary table. */
bool temporary_start(struct native_statement *statement);
/* Checks that a read misses nothing of that transaction, once statement->session is known. */
void temporary_check_read(struct native_statement *statement, const char *text, const char *xid,
                          access_cb *done);
/* Lets the write ask its connection, and its DELETE read the temporary tables that its condition names.
 * parameters: the statement's query parameters, as in a URL. */
void temporary_lend(struct native_statement *statement, struct ch_params *parameters,
                    struct coord_write_params *write);

/* ---- look.c ---- */

/* Fills statement->session and calls done, or fails the statement. */
void look_start(struct native_statement *statement,
                void (*done)(struct native_statement *statement));

/* ---- collect.c ---- */

/* Asks the client for its rows, as an exchange. False: the connection has no prompt for them. */
bool collect_start(struct native_statement *statement, const struct coord_collect *what,
                   void (*done)(struct native_statement *statement));
/* Takes the packets that wait. True: the rows are whole, or the rest is for ClickHouse. */
bool collect_advance(struct native_statement *statement);
/* True if the client was asked for rows, and ClickHouse does not take them yet. */
bool collect_holds_rows(const struct exchange *exchange);
/* Sees each packet of ClickHouse during the INSERT, and returns true if the client must get it.
 * False: the client has got it from us already. */
bool collect_passes(struct native_statement *statement, enum server_packet_kind kind,
                    struct wire_text bytes);
/* Remembers the prompt of an INSERT that has succeeded. */
void collect_learn(struct native_statement *statement);

/* ---- exchange.c ---- */

void exchange_begin(struct native_statement *statement, enum exchange_state state,
                    void (*done)(struct native_statement *statement));
/* Says nothing to ClickHouse, and calls done on the next turn. */
void exchange_skip(struct native_statement *statement,
                   void (*done)(struct native_statement *statement));
/* Runs a SELECT of one string, with the client's settings. */
void exchange_ask(struct native_statement *statement, const char *sql,
                  void (*done)(struct native_statement *statement));
/* The same with the client's query parameters, and with these settings too. */
void exchange_select(struct native_statement *statement, const struct coord_fill *select,
                     void (*done)(struct native_statement *statement));
/* Returns the result as the coordinator takes it. It points into the exchange. */
struct ch_answer exchange_answer(struct exchange *exchange);
/* Runs the INSERT. Without an error, its rows are whole. */
void exchange_fill(struct native_statement *statement, const struct coord_fill *fill,
                   void (*done)(struct native_statement *statement));
/* Returns the number of those rows, or 0 if it is not known. */
uint64_t exchange_count(const struct native_statement *statement);
/* Gives them to the write, if it wants them and they were kept. */
void exchange_give_blocks(struct native_statement *statement);
/* Counts and fingerprints bytes of the client's rows. */
void exchange_note_rows(struct native_statement *statement, const char *data, size_t len);
/* Reserves memory for so many bytes in all. Like a body that waits for a batch, they leave half. */
bool exchange_reserve(struct native_statement *statement, size_t bytes);
/* Ends a running exchange with this error. The connection is lost then. */
void exchange_break(struct native_statement *statement, int code, const char *why);
void exchange_sweep(struct native_statement *statement, uint64_t now_ms);
void exchange_clear(struct native_statement *statement);

/* True while ClickHouse must be read. */
bool statement_listens(const struct native_statement *statement);
/* Handles the input that waits. */
void statement_advance(struct native_statement *statement);
/* Passes bytes of the client's rows to ClickHouse, or drops them if the connection is lost. Returns
 * false if they must wait. */
bool statement_takes_rows(struct native_statement *statement, const char *data, size_t len);

#endif

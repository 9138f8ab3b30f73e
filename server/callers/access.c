/* SPDX-License-Identifier: Apache-2.0
 *
 * See access.h.
 *
 * Callers that need the same check share one request to ClickHouse. Only a few checks run at once,
 * so that a flood of wrong passwords does not delay the statements that finish transactions. The
 * others wait in order; callers that have logged in before go first.
 *
 * The cache is a fixed-size hash table without chains. A collision evicts the older entry, which
 * costs one more check.
 */
#include "callers/access.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "callers/user_hosts.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_denial.h"
#include "ch/ch_shared.h"
#include "record/record.h"
#include "sql/sql.h"
#include "tables/table.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/random.h>

/* Cache size; a power of two. */
#define YES_MAX 4096u
/* Concurrent checks. http_connections_max bounds the queue: a request has one check at a time. */
#define RUNNING_MAX 8u
/* A check of an unknown caller starts only while fewer than this many checks run. */
#define STRANGERS_MAX 4u
/* Per check. */
#define TIMEOUT_MS 10000u
/* How long a cached success stays valid while ClickHouse is down. Also the lifetime of a
 * wrong-password test (needs_guess). */
#define LONG_MS 3600000u
/* The one setting of a session that changes which columns an INSERT may list. */
#define WIDENS_COLUMNS "insert_allow_materialized_columns"
/* A reader's or a writer's token lacks these rights on the node's database. */
#define ACCOUNT_RIGHTS "SELECT, INSERT, ALTER DELETE, CREATE TABLE, DROP TABLE"
/* How long a client's address counts as one of its user's hosts. */
#define HOST_MS 60000U
/* The names under which the cache has the checks of system.users. */
#define IS_FROM_HOST "comes from one of its hosts"
#define HAS_NO_TOKEN "has no token"

struct yes {
    char key[HASH_HEX_BYTES + 1];
    uint64_t told_ms;    /* when ClickHouse allowed it (monotonic); 0: free slot */
    uint64_t until_ms;   /* no new check before this time */
    uint64_t guessed_ms; /* when a wrong password was last refused */
    bool is_account;     /* see struct question */
};

struct asker {
    TAILQ_ENTRY(asker) link;
    struct access_caller *caller; /* a counted reference */
    access_cb *done;
    void *arg;
};

struct question {
    TAILQ_ENTRY(question) link;
    char key[HASH_HEX_BYTES + 1];
    char *sql;
    char *database, *table; /* the INSERT's target; NULL: a login check */
    struct ch_params settings;
    bool operates;   /* the table is ACCESS_OPERATORS */
    bool deletes;    /* it is a CHECK GRANT, and not an INSERT */
    bool selects;    /* it has no `table`, and yet is no login check */
    bool made;       /* this check has tried to create that table */
    bool looked;     /* this check has asked whether its table exists */
    bool guesses;    /* the login succeeded; now trying a wrong password */
    bool proves;     /* a login check that is a CHECK GRANT of ACCOUNT_RIGHTS */
    bool is_account; /* its answer: this password counts as the node's */
    TAILQ_HEAD(, asker) askers;
};
TAILQ_HEAD(question_list, question);

struct access {
    struct ch_client *client;
    const struct config *config;
    const struct ch_caps *caps;
    bool everybody; /* access = none: no login is required */
    bool local;     /* only this machine can connect */
    unsigned char secret[32];
    char guess[HASH_HEX_BYTES + 1];                   /* a random, wrong password */
    struct yes *yes;                                  /* the cache: YES_MAX slots */
    struct question_list running, waiting, strangers; /* strangers: the queue of unknown callers */
    size_t n_running;
};

void access_new(struct ch_client *client, const struct config *config, const struct ch_caps *caps,
                struct access **ret_access)
{
    struct access *access = mem_alloc(sizeof *access);
    access->client = client;
    access->config = config;
    access->caps = caps;
    access->everybody = config->access == CONFIG_ACCESS_NONE;
    access->local = config_is_local(config);
    access->yes = mem_array(YES_MAX, sizeof *access->yes);
    if (getrandom(access->secret, sizeof access->secret, 0) != sizeof access->secret)
        abort();
    hash_of(access->secret, sizeof access->secret, access->guess);
    TAILQ_INIT(&access->running);
    TAILQ_INIT(&access->waiting);
    TAILQ_INIT(&access->strangers);
    *ret_access = access;
}

/* ---- callers ---- */

/* True if the text is valid as an HTTP header value. */
static bool is_sendable(const char *text)
{
    size_t len = strlen(text);
    return len == 0 || (chxa_reason_valid(text) && *text != ' ' && text[len - 1] != ' ');
}

/* The time taken does not reveal where the strings differ. */
static bool is_same_secret(const char *given, const char *secret)
{
    size_t len = strlen(secret);
    unsigned char differs = strlen(given) != len;
    for (size_t i = 0; i < len && given[i]; i++)
        differs |= (unsigned char)(given[i] ^ secret[i]);
    return !differs;
}

char *access_voucher(const struct access_caller *caller)
{
    const struct config *config = caller->access->config;
    char proof[HASH_HEX_BYTES + 1];
    struct hash *hash = hash_new();
    hash_text(hash, caller->login ? caller->login : "");
    hash_text(hash, caller->password);
    hash_text(hash, config->clickhouse_password);
    hash_final(hash, proof);
    return mem_printf("%s %s", config->node, proof);
}

/* True if the voucher is from a node with our password, and for this login. */
static bool is_vouched(const struct access_caller *caller, const char *voucher)
{
    const char *proof = voucher ? strrchr(voucher, ' ') : NULL;
    char *own = proof ? access_voucher(caller) : NULL;
    bool is = own && *caller->access->config->clickhouse_password &&
              is_same_secret(proof, strrchr(own, ' '));
    free(own);
    return is;
}

int access_caller_new(struct access *access, const struct access_credentials *from,
                      struct access_caller **ret_caller, struct error *error)
{
    const char *user = from->user ? from->user : "default", *password = from->password;
    bool is_login = *user && is_sendable(user) && is_sendable(password);
    if (!access->everybody && !is_login)
        return error_set(
            error, CHXA_E_UNAUTHENTICATED,
            "a user's name and password must be UTF-8 text of at most %u bytes, without "
            "control characters and without blanks at their ends",
            CHXA_REASON_BYTES_MAX);
    if (!access->everybody && !access->local && *password == '\0')
        return error_set(error, CHXA_E_UNAUTHENTICATED,
                         "user %s gave no password: chxad requires one, because other machines can "
                         "connect",
                         user);
    struct access_caller *caller = mem_alloc(sizeof *caller);
    caller->references = 1;
    caller->access = access;
    caller->address = mem_strdup(from->address);
    caller->anonymous = from->user == NULL;
    caller->login = is_login ? mem_strdup(user) : NULL;
    caller->password = mem_strdup(password);
    caller->is_remote =
        !user_hosts_is_loopback(from->address) && !is_vouched(caller, from->voucher);
    if (access->everybody) {
        caller->is_node = caller->is_operator = true;
    } else {
        caller->user = mem_strdup(user);
        caller->is_node = strcmp(user, access->config->clickhouse_user) == 0 &&
                          is_same_secret(password, access->config->clickhouse_password);
        caller->is_operator = caller->is_node && access->local;
        caller->signature = caller->is_node && *password == '\0' ? NULL : caller->user;
    }
    *ret_caller = caller;
    return 0;
}

struct access_caller *access_hold(struct access_caller *caller)
{
    if (caller)
        caller->references++;
    return caller;
}

void access_release(struct access_caller *caller)
{
    if (caller == NULL || --caller->references > 0)
        return;
    if (caller->password)
        explicit_bzero(caller->password, strlen(caller->password));
    free(caller->password);
    free(caller->user);
    free(caller->login);
    free(caller->address);
    ch_params_clear(&caller->roles);
    ch_params_clear(&caller->settings);
    free(caller);
}

void access_take_roles(struct access_caller *caller, const char *const *roles, size_t n_roles)
{
    if (n_roles == 0 || caller->access->everybody)
        return;
    ch_params_clear(&caller->roles);
    for (size_t i = 0; i < n_roles; i++)
        ch_params_add(&caller->roles, "role", roles[i]);
    caller->is_node = false;
}

size_t access_account(const struct access_caller *caller,
                      struct ch_param ret_headers[ACCESS_ACCOUNT_HEADERS])
{
    ret_headers[0] = (struct ch_param){"X-ClickHouse-User", caller->login};
    ret_headers[1] = (struct ch_param){"X-ClickHouse-Key", caller->password};
    ret_headers[2] = (struct ch_param){"X-Forwarded-For", caller->address};
    return ACCESS_ACCOUNT_HEADERS;
}

bool access_is_same(const struct access_caller *caller, const struct access_caller *other)
{
    return caller->login && other->login && strcmp(caller->login, other->login) == 0 &&
           is_same_secret(caller->password, other->password);
}

bool access_owns(struct access_caller *caller, const char *signature)
{
    if (caller == NULL || caller->is_operator || signature == NULL ||
        (caller->signature && strcmp(caller->signature, signature) == 0))
        return true;
    caller->wants_operator = true;
    return false;
}

bool access_is_owner(const struct access_caller *caller, const char *signature)
{
    return caller->is_node || signature == NULL || strcmp(caller->user, signature) == 0;
}

bool access_sees_all(const struct access_caller *caller)
{
    return caller == NULL || caller->is_node || caller->is_operator || caller->is_watcher;
}

bool access_sees(const struct access_caller *caller, const char *signature)
{
    return access_sees_all(caller) || access_is_owner(caller, signature);
}

/* True for another password of the node's account. It has two while its password is changed. */
static bool is_second_password(const struct access_caller *caller)
{
    const struct config *config = caller->access->config;
    return *config->clickhouse_password && strcmp(caller->user, config->clickhouse_user) == 0 &&
           !is_same_secret(caller->password, config->clickhouse_password);
}

/* ---- the cache ---- */

static void make_key(const struct access_caller *caller, struct question *question)
{
    struct hash *hash = hash_new();
    hash_update(hash, caller->access->secret, sizeof caller->access->secret);
    hash_text(hash, caller->login);
    hash_text(hash, caller->password);
    hash_text(hash, caller->address);
    hash_text(hash, question->sql);
    for (size_t i = 0; i < question->settings.n; i++) {
        hash_text(hash, question->settings.items[i].name);
        hash_text(hash, question->settings.items[i].value);
    }
    hash_final(hash, question->key);
}

/* INSERT checks get their own half of the cache, so that INSERTs with ever-changing settings cannot
 * evict logins and operators. */
static struct yes *place_of(struct access *access, const struct question *question)
{
    char digits[8] = {0};
    memcpy(digits, question->key, sizeof digits - 1);
    size_t half = YES_MAX / 2, at = strtoul(digits, NULL, 16) % half;
    return &access->yes[question->selects || (question->table && !question->operates) ? half + at
                                                                                      : at];
}

/* Returns the cached success, even if it has expired, or NULL. */
static struct yes *find_yes(struct access *access, const struct question *question)
{
    struct yes *yes = place_of(access, question);
    return yes->told_ms && strcmp(yes->key, question->key) == 0 ? yes : NULL;
}

/* ---- checks ---- */

static void ask_next(struct access *access);

/* The message also says how to allow the INSERT. */
static int refuse_insert(const struct question *question, const struct access_caller *caller,
                         const struct ch_answer *answer, struct error *error)
{
    const char *user = caller->user;
    int ch_code = answer->ch_code;
    char *rights = NULL, *object = NULL;
    struct buf text = {0};
    struct buf grant = {0};
    buf_printf(&text, "user %s may not insert into %s.%s. ", user, question->database,
               question->table);
    for (size_t i = 0; i < caller->roles.n; i++)
        buf_printf(&text, "%s%s%s", i ? ", " : "The request or its session chooses the roles ",
                   caller->roles.items[i].value,
                   i + 1 == caller->roles.n ? "; others do not count. " : "");
    if (ch_code == CH_READONLY)
        buf_puts(&text, "ClickHouse lets this user only read (readonly in the user's profile)");
    else if (ch_code == CH_DATABASE_ACCESS_DENIED)
        buf_printf(&text, "To allow it, add %s to the user's allow_databases in users.xml",
                   question->database);
    else if (ch_denial_read(error_message(answer->error), user, &rights, &object) &&
             strcmp(rights, "INSERT") != 0) /* for a view or a default */
        sql_put(&grant, "GRANT %s ON %s TO %i", rights, object, user);
    else if (rights == NULL && ch_denial_read(error_message(answer->error), NULL, &rights, &object))
        buf_printf(&text, "The DEFINER of a view lacks a grant: %s", error_message(answer->error));
    else
        sql_put(&grant, "GRANT INSERT ON %t TO %i", question->database, question->table, user);
    error_set(error, CHXA_E_ACCESS_DENIED, "%s", buf_str(&text));
    if (grant.len)
        error_advise_grant(error, buf_str(&grant));
    buf_clear(&grant);
    buf_clear(&text);
    free(rights);
    free(object);
    return error->code;
}

static int refuse_delete(const struct question *question, const struct access_caller *caller,
                         const struct ch_answer *answer, struct error *error)
{
    struct buf text = {0};
    buf_printf(&text, "user %s may not overwrite %s.%s, or delete from it.  ", caller->user,
               question->database, question->table);
    if (answer->ch_code == CH_SYNTAX_ERROR)
        buf_puts(&text, "This ClickHouse has no CHECK GRANT, so only chxad's own account may "
                        "overwrite or delete");
    else
        sql_put(&text, "To allow it: GRANT ALTER DELETE ON %t TO %i", question->database,
                question->table, caller->user);
    error_set(error, CHXA_E_ACCESS_DENIED, "%s", buf_str(&text));
    buf_clear(&text);
    return error->code;
}

/* Translates ClickHouse's refusal into our error. */
static int read_refusal(const struct question *question, const struct access_caller *caller,
                        const struct ch_answer *answer, struct error *error)
{
    const char *user = caller->user, *text = error_message(answer->error);
    if (ch_refuses_login(answer->ch_code))
        return error_set(error, CHXA_E_UNAUTHENTICATED, "ClickHouse does not let user %s in: %s",
                         user, text);
    if (question->deletes && (answer->code == 0 || answer->ch_code == CH_SYNTAX_ERROR))
        return refuse_delete(question, caller, answer, error);
    switch (answer->ch_code) {
    case CH_READONLY:
    case CH_DATABASE_ACCESS_DENIED:
    case CH_ACCESS_DENIED:
        if (question->table)
            return refuse_insert(question, caller, answer, error);
        break;
    case CH_UNKNOWN_TABLE:
    case CH_UNKNOWN_DATABASE:
        return error_set(error, CHXA_E_TARGET_NOT_FOUND, "%s", text);
    case CH_QUOTA_EXCEEDED:
    case CH_TOO_MANY_SIMULTANEOUS_QUERIES:
    case CH_TOO_MANY_PARTS: /* ClickHouse refuses even an INSERT without rows */
        return error_set(error, CHXA_E_BUSY, "ClickHouse is overloaded: try again. %s", text);
    }
    if (answer->code == CHXA_E_CLICKHOUSE_REJECTED && !ch_refusal_passes(answer->ch_code))
        return error_set(error, CHXA_E_CLICKHOUSE_REJECTED, "%s", text);
    return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                     "cannot ask ClickHouse what user %s may do: %s", user, text);
}

/* While ClickHouse is down, accepts a recent cached success or the node's own account. */
static bool counts_unanswered(const struct access_caller *caller, struct yes *yes)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (yes == NULL || now_ms - yes->told_ms > LONG_MS)
        return caller->is_node;
    yes->until_ms = now_ms + caller->access->config->access_cache_ms;
    return true;
}

static void question_free(struct question *question)
{
    ch_params_clear(&question->settings);
    free(question->sql);
    free(question->database);
    free(question->table);
    free(question);
}

static void answered(void *arg, const struct ch_answer *answer);

static void question_send(struct question *question)
{
    const struct access_caller *caller = TAILQ_FIRST(&question->askers)->caller;
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    size_t n_account = access_account(caller, account);
    if (question->guesses)
        account[1].value = caller->access->guess;
    const struct ch_statement statement = {
        .sql = question->sql,
        .params = question->settings.items,
        .n_params = question->settings.n,
        .account = account,
        .n_account = n_account,
        .timeout_ms = TIMEOUT_MS,
        .is_patient = true,
    };
    ch_query(caller->access->client, &statement, answered, question);
}

static void operators_made(void *arg, const struct ch_answer *answer)
{
    if (answer->code)
        answered(arg, answer);
    else
        question_send(arg);
}

/* ClickHouse can check INSERT grants only on a table that exists. */
static void make_operators(struct access *access, struct question *question)
{
    struct buf sql = {0};
    sql_put(&sql, "CREATE TABLE IF NOT EXISTS %t (user String) ENGINE = Null", question->database,
            question->table);
    question->made = true;
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .timeout_ms = TIMEOUT_MS, .is_patient = true};
    ch_query(access->client, &statement, operators_made, question);
    buf_clear(&sql);
}

static void existence_told(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    struct error error = {0};
    bool is_hidden = answer->ch_code == CH_ACCESS_DENIED;
    if (answer->code == CHXA_E_CANCELLED) {
        answered(question, answer);
    } else if (!is_hidden && (answer->code || answer->body[0] != '0')) {
        question_send(question);
    } else {
        error_set(&error, CHXA_E_CLICKHOUSE_REJECTED, "the table %s.%s does not exist%s",
                  question->database, question->table,
                  is_hidden ? ", or chxad's account has no grant on it" : "");
        answered(question,
                 &(struct ch_answer){
                     .code = error.code, .ch_code = CH_UNKNOWN_TABLE, .body = "", .error = &error});
    }
    error_clear(&error);
}

/* If a table is missing, ClickHouse looks for a similar name in all databases. A foreign one whose
 * server is away then gives its own error instead. */
static void look_for_table(struct access *access, struct question *question)
{
    question->looked = true;
    ch_run(access->client, NULL, existence_told, question, "EXISTS TABLE %t", question->database,
           question->table);
}

/* ClickHouse accepts any password for a user who has none. So if other machines can connect, we
 * also try a wrong one. */
static bool needs_guess(struct access *access, const struct question *question)
{
    const struct yes *yes = find_yes(access, question);
    bool known = yes && yes->guessed_ms && clock_monotonic_ms() - yes->guessed_ms < LONG_MS;
    return question->table == NULL && !question->selects && !access->local && !question->guesses &&
           !known;
}

/* Evicts a success after a refusal, so that it cannot be used while ClickHouse is down. */
static void forget(struct access *access, const struct question *question)
{
    struct yes *yes = find_yes(access, question);
    if (yes)
        yes->told_ms = 0;
}

static bool is_yes(const struct question *question, const struct ch_answer *answer)
{
    if (question->guesses)
        return ch_refuses_login(answer->ch_code);
    /* ClickHouse checks an INSERT's quorum after its rights. The step "quorum" judges that. */
    if (question->table && answer->ch_code == CH_TOO_FEW_LIVE_REPLICAS)
        return true;
    return answer->code == 0 && (!question->deletes || ch_grants(answer));
}

/* Returns 0 if access is allowed. */
static int read_answer(const struct question *question, const struct access_caller *caller,
                       const struct ch_answer *answer, struct error *error)
{
    if (question->guesses && answer->code == 0) {
        forget(caller->access, question);
        return error_set(error, CHXA_E_UNAUTHENTICATED,
                         "user %s has no password: chxad requires one, because other machines can "
                         "connect",
                         caller->user);
    }
    if (is_yes(question, answer))
        return 0;
    if (answer->code == CHXA_E_CANCELLED) /* do not allow it: the store is already closed */
        return error_set(error, CHXA_E_NOT_READY, "the node is stopping");
    /* No earlier success counts here: the owner of a share must turn to another replica. */
    if (question->table && ch_lacks_keeper(answer->ch_code))
        return error_set_caused(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, CAUSE_TABLE_READ_ONLY,
                                "%s.%s takes no INSERT now: try again. %s", question->database,
                                question->table, error_message(answer->error));
    int code = read_refusal(question, caller, answer, error);
    if (code != CHXA_E_CLICKHOUSE_UNAVAILABLE &&
        answer->ch_code != CH_TOO_MANY_SIMULTANEOUS_QUERIES) {
        forget(caller->access, question);
        return code;
    }
    return counts_unanswered(caller, find_yes(caller->access, question)) ? 0 : code;
}

/* ClickHouse has accepted the caller. yes may be NULL. */
static void accepted(struct access_caller *caller, const struct yes *yes)
{
    caller->is_node |= yes && yes->is_account && caller->roles.n == 0;
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    struct asker *asker = TAILQ_FIRST(&question->askers);
    struct access *access = asker->caller->access;
    if (answer->ch_code == CH_ALL_CONNECTION_TRIES_FAILED && question->table && !question->looked) {
        look_for_table(access, question);
        return;
    }
    if (answer->ch_code == CH_UNKNOWN_TABLE && question->operates && !question->made) {
        make_operators(access, question);
        return;
    }
    if (question->proves && answer->ch_code == CH_SYNTAX_ERROR) {
        /* A server without CHECK GRANT has no tokens either. */
        question->proves = false;
        question->is_account = true;
        mem_replace(&question->sql, "SELECT 1");
        question_send(question);
        return;
    }
    question->is_account |= question->proves && !question->guesses && ch_grants(answer);
    if (answer->code == 0 && needs_guess(access, question)) {
        question->guesses = true;
        question_send(question);
        return;
    }
    TAILQ_REMOVE(&access->running, question, link);
    access->n_running--;
    if (is_yes(question, answer)) {
        struct yes *yes = place_of(access, question);
        if (strcmp(yes->key, question->key) != 0)
            yes->guessed_ms = 0;
        memcpy(yes->key, question->key, sizeof yes->key);
        yes->told_ms = clock_monotonic_ms();
        yes->until_ms = yes->told_ms + access->config->access_cache_ms;
        yes->is_account = question->is_account;
        if (question->guesses)
            yes->guessed_ms = yes->told_ms;
    }
    ask_next(access);
    while ((asker = TAILQ_FIRST(&question->askers))) {
        struct error error = {0};
        int code = read_answer(question, asker->caller, answer, &error);
        TAILQ_REMOVE(&question->askers, asker, link);
        if (code == 0)
            accepted(asker->caller, find_yes(access, question));
        asker->caller->is_operator |= question->operates && code == 0;
        asker->done(asker->arg, code, &error);
        access_release(asker->caller);
        error_clear(&error);
        free(asker);
    }
    question_free(question);
}

static void ask_next(struct access *access)
{
    while (access->n_running < RUNNING_MAX) {
        struct question_list *from = &access->waiting;
        if (TAILQ_EMPTY(from) && access->n_running < STRANGERS_MAX)
            from = &access->strangers;
        struct question *question = TAILQ_FIRST(from);
        if (question == NULL)
            break;
        TAILQ_REMOVE(from, question, link);
        TAILQ_INSERT_TAIL(&access->running, question, link);
        access->n_running++;
        question_send(question);
    }
}

static struct question *find_question(struct question_list *list, const char *key)
{
    struct question *question;
    TAILQ_FOREACH (question, list, link)
        if (strcmp(question->key, key) == 0)
            return question;
    return NULL;
}

/* Takes ownership of `question`. Returns true on a cache hit, without calling done. */
static bool ask(struct access_caller *caller, struct question *question, access_cb *done, void *arg)
{
    struct access *access = caller->access;
    ch_params_append(&question->settings, &caller->roles);
    make_key(caller, question);
    const struct yes *yes = find_yes(access, question);
    if (yes && clock_monotonic_ms() < yes->until_ms) {
        question_free(question);
        accepted(caller, yes);
        return true;
    }
    struct question *same = find_question(&access->running, question->key);
    if (same == NULL)
        same = find_question(&access->waiting, question->key);
    if (same == NULL)
        same = find_question(&access->strangers, question->key);
    if (same) {
        question_free(question);
    } else {
        same = question;
        TAILQ_INIT(&same->askers);
        /* A table check implies that the caller has already logged in. */
        TAILQ_INSERT_TAIL(yes || same->table ? &access->waiting : &access->strangers, same, link);
    }
    struct asker *asker = mem_alloc(sizeof *asker);
    *asker = (struct asker){.caller = access_hold(caller), .done = done, .arg = arg};
    TAILQ_INSERT_TAIL(&same->askers, asker, link);
    ask_next(access);
    return false;
}

/* Returns the place of a check that is made elsewhere. */
static struct yes *place_for(const struct access_caller *caller, const char *what,
                             char ret_key[HASH_HEX_BYTES + 1])
{
    char *text = mem_strdup(what);
    struct question question = {.sql = text, .table = text, .settings = caller->roles};
    make_key(caller, &question);
    memcpy(ret_key, question.key, sizeof question.key);
    struct yes *place = place_of(caller->access, &question);
    free(text);
    return place;
}

static void remember(const struct access_caller *caller, const char *what, uint64_t lifetime_ms)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct yes yes = {.told_ms = now_ms, .until_ms = now_ms + lifetime_ms};
    struct yes *place = place_for(caller, what, yes.key);
    *place = yes;
}

void access_remember(const struct access_caller *caller, const char *what)
{
    remember(caller, what, caller->access->config->access_cache_ms);
}

bool access_remembers(const struct access_caller *caller, const char *what)
{
    char key[HASH_HEX_BYTES + 1];
    const struct yes *yes = place_for(caller, what, key);
    return strcmp(yes->key, key) == 0 && clock_monotonic_ms() < yes->until_ms;
}

/* True if the caller needs no check: see access.h. */
static bool is_known(const struct access_caller *caller)
{
    return caller == NULL || caller->access->everybody ||
           (caller->is_node && caller->access->local);
}

bool access_proxy(struct access_caller *caller, access_cb *done, void *arg)
{
    return caller->access->local || access_enter(caller, done, arg);
}

static bool check_password(struct access_caller *caller, access_cb *done, void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    struct buf sql = {0};
    question->proves = is_second_password(caller);
    if (question->proves)
        sql_put(&sql, "CHECK GRANT " ACCOUNT_RIGHTS " ON %i.*", caller->access->config->database);
    else
        buf_puts(&sql, "SELECT 1");
    question->sql = buf_take(&sql);
    return ask(caller, question, done, arg);
}

/* ---- what ClickHouse cannot check for us: hosts and tokens ---- */

struct entry {
    struct access_caller *caller; /* a counted reference */
    bool transacts;
    bool is_hidden; /* the node's account cannot see the user */
    access_cb *done;
    void *arg;
};

/* Other nodes log in with the account, so its own hosts cannot count. */
static bool needs_host_check(const struct access_caller *caller)
{
    return caller->is_remote && !caller->is_node && !caller->access->caps->lacks_access_control &&
           !access_remembers(caller, IS_FROM_HOST);
}

/* A new token is a new password, which is not in the cache. So a success can be kept for long. */
static bool needs_token_check(const struct access_caller *caller)
{
    const struct access *access = caller->access;
    return !access->everybody && !access->caps->lacks_tokens &&
           (!caller->is_node || is_second_password(caller)) &&
           !access_remembers(caller, HAS_NO_TOKEN);
}

static void entry_end(struct entry *entry, struct error *error)
{
    entry->done(entry->arg, error->code, error);
    error_clear(error);
    access_release(entry->caller);
    free(entry);
}

static void entry_refuse_hidden(struct entry *entry, const char *question)
{
    const char *account = entry->caller->access->config->clickhouse_user;
    struct error error = {0};
    struct buf grant = {0};
    error_set(&error, CHXA_E_ACCESS_DENIED,
              "chxad's account does not see user %s in system.users, so it cannot check %s. ",
              entry->caller->user, question);
    sql_put(&grant, "GRANT SELECT ON system.users TO %i; GRANT SHOW USERS ON *.* TO %i", account,
            account);
    error_advise_grant(&error, buf_str(&grant));
    buf_clear(&grant);
    entry_end(entry, &error);
}

static void entry_continue(void *arg, int code, struct error *error);

static void entry_pass(struct entry *entry, const char *what, uint64_t lifetime_ms)
{
    remember(entry->caller, what, lifetime_ms);
    entry_continue(entry, 0, NULL);
}

/* Handles a check that got no result. While ClickHouse is down, an expired success will do. */
static void entry_unanswered(struct entry *entry, const char *what, const struct ch_answer *answer)
{
    char key[HASH_HEX_BYTES + 1];
    struct error error = {0};
    const struct yes *yes = place_for(entry->caller, what, key);
    if (answer->code == CHXA_E_CANCELLED)
        error_set(&error, CHXA_E_NOT_READY, "the node is stopping");
    else if (answer->ch_code || strcmp(yes->key, key) != 0)
        error_set(&error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot ask ClickHouse what user %s may do: %s", entry->caller->user,
                  error_message(answer->error));
    if (error.code)
        entry_end(entry, &error);
    else
        entry_pass(entry, what, TIMEOUT_MS);
}

/* A server that refuses the login from nowhere goes by X-Forwarded-For, and so has checked the client's
 * address itself. */
static void nowhere_tried(void *arg, const struct ch_answer *answer)
{
    struct entry *entry = arg;
    const struct access_caller *caller = entry->caller;
    struct error error = {0};
    struct buf alter = {0};
    if (ch_refuses_login(answer->ch_code)) {
        entry_pass(entry, IS_FROM_HOST, HOST_MS);
    } else if (answer->code) {
        entry_unanswered(entry, IS_FROM_HOST, answer);
    } else if (entry->is_hidden) {
        entry_refuse_hidden(entry, "from which hosts that user may log in");
    } else {
        sql_put(&alter, "ALTER USER %i ADD HOST IP %q", caller->user, caller->address);
        error_set(&error, CHXA_E_UNAUTHENTICATED,
                  "user %s is limited to some hosts, and chxad does not find %s among them. It "
                  "resolves no names. To allow it: %s",
                  caller->user, caller->address, buf_str(&alter));
        buf_clear(&alter);
        entry_end(entry, &error);
    }
}

static void hosts_read(void *arg, const struct ch_answer *answer)
{
    struct entry *entry = arg;
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    const struct ch_statement statement = {.sql = "SELECT 1",
                                           .account = account,
                                           .n_account = access_account(entry->caller, account),
                                           .timeout_ms = TIMEOUT_MS,
                                           .is_patient = true};
    account[2].value = "0.0.0.0";
    entry->is_hidden = ch_row_count(answer->rows) == 0;
    if (answer->code && answer->ch_code != CH_ACCESS_DENIED)
        entry_unanswered(entry, IS_FROM_HOST, answer);
    else if (user_hosts_have(json_array_get(answer->rows, 0), entry->caller->address))
        entry_pass(entry, IS_FROM_HOST, HOST_MS);
    else
        ch_query(entry->caller->access->client, &statement, nowhere_tried, entry);
}

static void tokens_read(void *arg, const struct ch_answer *answer)
{
    struct entry *entry = arg;
    struct error error = {0};
    if (answer->ch_code == CH_UNKNOWN_IDENTIFIER) { /* this server has no tokens */
        entry_pass(entry, HAS_NO_TOKEN, LONG_MS);
    } else if (answer->code && answer->ch_code != CH_ACCESS_DENIED) {
        entry_unanswered(entry, HAS_NO_TOKEN, answer);
    } else if (ch_row_count(answer->rows) == 0) {
        entry_refuse_hidden(entry, "whether this password is a limited token");
    } else if (ch_number(answer->rows, 0, 0)) {
        error_set(&error, CHXA_E_ACCESS_DENIED,
                  "user %s has a token with limited grants, and ClickHouse does not tell which "
                  "password has logged in. So this user cannot use transactions. Give the job a "
                  "user without tokens. An operator who has none can end the prepared ones",
                  entry->caller->user);
        entry_end(entry, &error);
    } else {
        entry_pass(entry, HAS_NO_TOKEN, LONG_MS);
    }
}

/* Starts the next check of a login whose password is right. Returns false if none is left. */
static bool entry_asks(struct entry *entry)
{
    const struct access_caller *caller = entry->caller;
    if (needs_host_check(caller))
        ch_select_shared(caller->access->client, CH_JSON_ROWS("aaa"), hosts_read, entry,
                         "SELECT " USER_HOSTS_COLUMNS " FROM system.users WHERE name = %q",
                         caller->user);
    else if (entry->transacts && needs_token_check(caller))
        ch_select_shared(caller->access->client, CH_ROWS("n"), tokens_read, entry,
                         "SELECT arrayExists(x -> x != '', auth_grants) FROM system.users"
                         " WHERE name = %q",
                         caller->user);
    else
        return false;
    return true;
}

static void entry_continue(void *arg, int code, struct error *error)
{
    if (code || !entry_asks(arg))
        entry_end(arg, code ? error : &(struct error){0});
}

static bool enter(struct access_caller *caller, bool transacts, access_cb *done, void *arg)
{
    struct entry *entry = mem_alloc(sizeof *entry);
    *entry = (struct entry){
        .caller = access_hold(caller), .transacts = transacts, .done = done, .arg = arg};
    if (!check_password(caller, entry_continue, entry) || entry_asks(entry))
        return false;
    access_release(caller);
    free(entry);
    return true;
}

bool access_enter(struct access_caller *caller, access_cb *done, void *arg)
{
    return is_known(caller) || enter(caller, false, done, arg);
}

bool access_transact(struct access_caller *caller, access_cb *done, void *arg)
{
    return !needs_token_check(caller) || enter(caller, true, done, arg);
}

bool access_enter_to_transact(struct access_caller *caller, access_cb *done, void *arg)
{
    return access_transact(caller, done, arg) && access_enter(caller, done, arg);
}

/* ---- grants ---- */

static struct question *question_insert(const struct access_insert *insert)
{
    struct question *question = mem_alloc(sizeof *question);
    struct buf sql = {0};
    sql_put(&sql, "INSERT INTO %t %s FORMAT TSV", insert->database, insert->table, insert->clauses);
    question->sql = buf_take(&sql);
    question->database = mem_strdup(insert->database);
    question->table = mem_strdup(insert->table);
    ch_params_add_all(&question->settings, insert->settings, insert->n_settings);
    ch_params_add(&question->settings, "database", insert->current_database);
    return question;
}

bool access_insert(struct access_caller *caller, const struct access_insert *insert,
                   access_cb *done, void *arg)
{
    if (is_known(caller))
        return true;
    struct question *question = question_insert(insert);
    ch_params_add(&question->settings, WIDENS_COLUMNS,
                  ch_params_find(caller->settings.items, caller->settings.n, WIDENS_COLUMNS));
    return ask(caller, question, done, arg);
}

bool access_delete(struct access_caller *caller, const char *database, const char *table,
                   access_cb *done, void *arg)
{
    if (is_known(caller) || caller->is_node)
        return true;
    struct question *question = mem_alloc(sizeof *question);
    struct buf sql = {0};
    sql_put(&sql, "CHECK GRANT ALTER DELETE ON %t", database, table);
    question->sql = buf_take(&sql);
    question->database = mem_strdup(database);
    question->table = mem_strdup(table);
    question->deletes = true;
    return ask(caller, question, done, arg);
}

bool access_select(struct access_caller *caller, const char *select, access_cb *done, void *arg)
{
    if (is_known(caller) || caller->is_node)
        return true;
    struct question *question = mem_alloc(sizeof *question);
    question->sql = mem_strdup(select);
    question->selects = true;
    return ask(caller, question, done, arg);
}

bool access_operate(struct access_caller *caller, access_cb *done, void *arg)
{
    if (caller == NULL || caller->is_operator)
        return true;
    const struct access_insert insert = {
        .database = caller->access->config->database, .table = ACCESS_OPERATORS, .clauses = ""};
    struct question *question = question_insert(&insert);
    question->operates = true;
    caller->is_operator = ask(caller, question, done, arg);
    return caller->is_operator;
}

/* ---- watchers ---- */

struct watch {
    struct access_caller *caller;
    access_cb *done;
    void *arg;
};

static void watch_told(void *arg, int code, struct error *error)
{
    struct watch *watch = arg;
    watch->caller->is_watcher = code == 0;
    watch->done(watch->arg, chxa_error_retryable(code) ? code : 0, error);
    free(watch);
}

/* The check for an operator has created the table, if it was missing. */
static void watch_operator_told(void *arg, int code, struct error *error)
{
    struct watch *watch = arg;
    struct access_caller *caller = watch->caller;
    struct buf sql = {0};
    sql_put(&sql, "SELECT user FROM %t LIMIT 0", caller->access->config->database,
            ACCESS_OPERATORS);
    struct question question = {.sql = sql.data, .selects = true, .settings = caller->roles};
    make_key(caller, &question);
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE) /* do not wait for it a second time */
        watch_told(watch, counts_unanswered(caller, find_yes(caller->access, &question)) ? 0 : code,
                   error);
    else if (code == 0 || chxa_error_retryable(code))
        watch_told(watch, code, error);
    else if (access_select(caller, buf_str(&sql), watch_told, watch))
        watch_told(watch, 0, error);
    buf_clear(&sql);
}

bool access_watch(struct access_caller *caller, access_cb *done, void *arg)
{
    struct watch *watch = mem_alloc(sizeof *watch);
    *watch = (struct watch){caller, done, arg};
    if (!access_operate(caller, watch_operator_told, watch))
        return false;
    free(watch);
    return true;
}

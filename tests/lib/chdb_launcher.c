/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the ClickHouse engine of the npm package @chdb/lib-linux-x64-gnu as a server of its own:
 * loads libchdb.so and calls its command line with the arguments given. With SYSTEM START LISTEN in
 * --query it is a real HTTP server of that version.
 *
 *     chdb_launcher /path/to/libchdb.so --path=DIR --http_port=P … --query "…"
 *
 * The engine has replicated tables, but lacks what a server gives them. CHXA_TEST_REPLICA=ID:PORT
 * in the environment (ID: 32 hexadecimal digits) gives it a server id, system.zookeeper, and a server
 * for the other replicas on 127.0.0.2:PORT. PORT has to be its HTTP port, and 127.0.0.2 its first
 * listen_host. For that some code of the library is replaced in memory, in the builds known here.
 * chdb_wheel.py loads this file as the module chdb_replica.so, and calls make_replica for 26.12.
 *
 * It ends with the process that started it, so that a killed test run leaves no server behind, and
 * on SIGTERM at once: what is on disk then is what a crash would leave, which ClickHouse has to
 * cope with anyway.
 */
#include <dlfcn.h>
#include <inttypes.h>
#include <link.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

struct chdb_result;
typedef struct chdb_result *chdb_query_cmdline_fn(int argc, char **argv);

/* The library's C++ objects as they lie in memory. A struct pair is returned in registers. */
struct pair {
    uintptr_t first, second;
};
struct short_string {
    char text[23];
    char bytes;
};
struct long_string {
    const char *text;
    size_t bytes, capacity;
};
struct interserver_address {
    struct short_string host;
    uint16_t port;
};
struct user {
    struct short_string name, password;
};
struct interserver_credentials {
    struct user current;
    const struct user *valid, *valid_end, *valid_capacity;
};

static struct pair server_uuid;
static struct interserver_address interserver_address = {{"127.0.0.2", 9}, 0};

static struct pair get_server_uuid(void)
{
    return server_uuid;
}

static struct interserver_address get_interserver_address(const void *context)
{
    (void)context;
    return interserver_address;
}

static struct short_string get_interserver_scheme(const void *context)
{
    (void)context;
    return (struct short_string){"http", 4};
}

/* A shared pointer that counts no references. */
static struct pair get_interserver_credentials(const void *context)
{
    static const struct user nobody;
    static const struct interserver_credentials credentials = {
        {{"", 0}, {"", 0}}, &nobody, &nobody + 1, &nobody + 1};
    (void)context;
    return (struct pair){(uintptr_t)&credentials, 0};
}

/* Where the library's code is; set before any of it runs. */
static unsigned char *code;

static bool write_code(uintptr_t offset, const void *bytes, size_t n)
{
    const uintptr_t page_bytes = (uintptr_t)sysconf(_SC_PAGESIZE);
    unsigned char *page = code + offset / page_bytes * page_bytes;
    if (mprotect(page, 2 * page_bytes, PROT_READ | PROT_WRITE | PROT_EXEC) != 0)
        return false;
    memcpy(code + offset, bytes, n);
    return mprotect(page, 2 * page_bytes, PROT_READ | PROT_EXEC) == 0;
}

/* mov $function,%rax; jmp *%rax */
struct jump {
    unsigned char bytes[12];
};

static struct jump jump_to(uintptr_t function)
{
    struct jump jump = {{0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0}};
    memcpy(jump.bytes + 2, &function, sizeof function);
    return jump;
}

/*
 * The builds that are known, and where their functions are. To find one in another build: look for
 * the text in the read-only data, for the instruction that refers to it, and in .eh_frame_hdr for the
 * start of the function around that.
 */
#define KNOWN_LIBRARIES "lib-linux-x64-gnu 26.7.3-stable.1 or chdb-core 26.12.0"
static const struct build {
    char id[20];
    /* ServerUUID::get(): "ServerUUID is not initialized yet" */
    uintptr_t get_server_uuid;
    /* Context::getInterserverIOAddress(): "required for replication is not specified in" */
    uintptr_t get_interserver_address;
    /* Its neighbours, Context::getInterserverScheme() and getInterserverCredentials(); the function
     * with "Server requires HTTP Basic authentication" calls the second. */
    uintptr_t get_interserver_scheme, get_interserver_credentials;
    /* createHandlerFactory(): "Unknown HTTP handler factory name" */
    uintptr_t create_handler_factory;
    /* attachSystemTablesServer(): "Exposes data from the [Zoo]Keeper cluster". Here it keeps its
     * argument that says whether there is a ZooKeeper. */
    uintptr_t has_zookeeper;
    const char *keep_true; /* an instruction of the same length */
} builds[] = {
    {"\xd3\xd8\xf5\x51\x75\x77\xad\x52\x77\x5b\x52\x31\x8a\x19\x37\x84\xb2\xfb\x53\x17", 0x12f9d5c0,
     0x1417c9c0, 0x1417cac0, 0x1417c940, 0x18395cc0, 0x11e77211, "\x41\xb4\x01" /* mov $1,%r12b */},
    {"\x30\x00\x12\xa6\x4d\x02\x65\xa7\x28\x97\x20\xc8\x4e\xb8\x34\x13\xc9\xf1\xd4\xf0", 0xf90d080,
     0x113ce740, 0x113ce8c0, 0x113ce6c0, 0x145e6540, 0xe3f59c7, "\xeb\x3d" /* jmp */},
};
static const struct build *build;

static struct jump create_handler_factory_begin;

/* The first HTTP server that it starts is the one for other replicas. 26.7 has fewer arguments. */
static struct pair create_first_handler_factory(void *server, void *config, void *metrics,
                                                const struct long_string *name, void *fifth,
                                                void *sixth, void *seventh)
{
    typedef struct pair create_fn(void *, void *, void *, const struct long_string *, void *,
                                  void *, void *);
    static const char interserver[] = "InterserverIOHTTPHandler-factory";
    const size_t bytes = sizeof interserver - 1;
    const struct long_string other = {interserver, bytes, (bytes + 1) | (size_t)1 << 63};
    (void)name;
    if (!write_code(build->create_handler_factory, &create_handler_factory_begin,
                    sizeof(struct jump)))
        abort();
    create_fn *create = NULL;
    *(void **)&create = code + build->create_handler_factory;
    return create(server, config, metrics, &other, fifth, sixth, seventh);
}

static bool is_build(const struct link_map *library, const struct build *known)
{
    const unsigned char *base = (const unsigned char *)library->l_addr;
    const ElfW(Ehdr) *elf = (const void *)base;
    const ElfW(Phdr) *segment = (const void *)(base + elf->e_phoff);
    for (int i = 0; i < elf->e_phnum; i++) {
        const ElfW(Nhdr) *note = (const void *)(base + segment[i].p_vaddr);
        if (segment[i].p_type == PT_NOTE && note->n_type == NT_GNU_BUILD_ID &&
            note->n_descsz == sizeof known->id)
            return memcmp((const char *)(note + 1) + note->n_namesz, known->id, sizeof known->id) ==
                   0;
    }
    return false;
}

static bool replace_code(void)
{
    const struct {
        uintptr_t offset, function;
    } replacements[] = {
        {build->get_server_uuid, (uintptr_t)get_server_uuid},
        {build->get_interserver_address, (uintptr_t)get_interserver_address},
        {build->get_interserver_scheme, (uintptr_t)get_interserver_scheme},
        {build->get_interserver_credentials, (uintptr_t)get_interserver_credentials},
        {build->create_handler_factory, (uintptr_t)create_first_handler_factory},
    };
    memcpy(&create_handler_factory_begin, code + build->create_handler_factory,
           sizeof(struct jump));
    for (size_t i = 0; i < sizeof replacements / sizeof replacements[0]; i++) {
        const struct jump jump = jump_to(replacements[i].function);
        if (!write_code(replacements[i].offset, &jump, sizeof jump))
            return false;
    }
    return write_code(build->has_zookeeper, build->keep_true, strlen(build->keep_true));
}

bool make_replica(void *handle, const char *replica)
{
    struct link_map *library = NULL;
    if (sscanf(replica, "%16" SCNxPTR "%16" SCNxPTR ":%" SCNu16, &server_uuid.first,
               &server_uuid.second, &interserver_address.port) != 3) {
        fprintf(stderr, "chdb_launcher: CHXA_TEST_REPLICA is not ID:PORT: %s\n", replica);
        return false;
    }
    for (size_t i = 0; i < sizeof builds / sizeof builds[0]; i++)
        if (dlinfo(handle, RTLD_DI_LINKMAP, &library) == 0 && is_build(library, &builds[i]))
            build = &builds[i];
    if (build == NULL) {
        fprintf(stderr, "chdb_launcher: replicated tables need the library of " KNOWN_LIBRARIES
                        ": the addresses in chdb_launcher.c are of those builds\n");
        return false;
    }
    code = (unsigned char *)library->l_addr;
    if (!replace_code()) {
        perror("chdb_launcher: mprotect");
        return false;
    }
    return true;
}

int main(int argc, char **argv)
{
    if (argc < 3) {
        fprintf(stderr, "usage: chdb_launcher LIBCHDB ARGUMENT…\n");
        return 2;
    }
    const pid_t parent = getppid();
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0) {
        perror("chdb_launcher: prctl");
        return 1;
    }
    /* The parent may have died before the call above. */
    if (getppid() != parent)
        return 1;

    void *library = dlopen(argv[1], RTLD_NOW | RTLD_GLOBAL);
    if (library == NULL) {
        fprintf(stderr, "chdb_launcher: %s\n", dlerror());
        return 1;
    }
    void *symbol = dlsym(library, "chdb_query_cmdline");
    if (symbol == NULL) {
        fprintf(stderr, "chdb_launcher: %s has no chdb_query_cmdline\n", argv[1]);
        return 1;
    }
    /* A cast from void * to a function pointer is not ISO C; POSIX has dlsym work this way. */
    chdb_query_cmdline_fn *run = NULL;
    *(void **)&run = symbol;

    const char *replica = getenv("CHXA_TEST_REPLICA");
    if (replica != NULL && !make_replica(library, replica))
        return 1;

    argv[1] = argv[0];
    run(argc - 1, argv + 1);
    /* No static destructors of a library that may still have threads. */
    fflush(NULL);
    _exit(0);
}

# SPDX-License-Identifier: Apache-2.0
"""Runs the ClickHouse in an unpacked Python package of chDB, with the config.xml of the current folder.

    chdb_wheel.py FOLDER MODE [ARGUMENT…]

server   The package has the whole clickhouse-server (24.8, 25.8).
local    It has clickhouse-local, which can open an HTTP port (26.12). The argument is the path of chdb_replica.so.
front    It has no HTTP at all (26.3): chdb_front.py answers for it.
client   Runs the clickhouse-client of 25.8's package, with these arguments.

Only for replicated tables in the mode `local` is code of the library changed: see chdb_launcher.c.
"""
import contextlib
import ctypes
import importlib
import os
import sys
import types

LISTEN = (
    "SYSTEM START LISTEN HTTP; SYSTEM START LISTEN TCP; "
    "SELECT sleepEachRow(3) FROM numbers(100000000) SETTINGS max_block_size=1 FORMAT Null"
)


def load(folder):
    """The extension alone: the package's own Python wants pandas and pyarrow."""
    package = types.ModuleType("chdb")
    package.__path__ = [f"{folder}/chdb"]
    sys.modules["chdb"] = package
    with contextlib.chdir(package.__path__[0]):
        return importlib.import_module("chdb._chdb")


def call_main(engine, symbol, *words):
    return ctypes.CDLL(engine.__file__)[symbol](len(words), (ctypes.c_char_p * (len(words) + 1))(*words, None))


def run_server(engine):
    os.environ["CLICKHOUSE_WATCHDOG_ENABLE"] = "0"
    config = b"--config-file=" + os.getcwdb() + b"/config.xml"
    return call_main(engine, "_Z25mainEntryClickHouseServeriPPc", b"clickhouse-server", config)


def run_client(engine):
    """The library keeps results in memory, unless there is a pager."""
    words = [b"clickhouse-client", b"--pager=cat", *map(os.fsencode, sys.argv[3:])]
    return call_main(engine, "_Z25mainEntryClickHouseClientiPPc", *words)


def run_local(engine):
    if replica := os.environb.get(b"CHXA_TEST_REPLICA"):
        make_replica = ctypes.CDLL(sys.argv[3]).make_replica
        make_replica.restype = ctypes.c_bool
        if not make_replica(ctypes.c_void_p(ctypes.CDLL(engine.__file__)._handle), replica):  # noqa: SLF001
            return 1
    print(engine.query(LISTEN, "TabSeparated", path=f"{os.getcwd()}/data").error_message(), flush=True)
    return 1


def run_front(engine):
    return importlib.import_module("chdb_front").serve(engine)


if __name__ == "__main__":
    sys.setdlopenflags(os.RTLD_LAZY)  # to bind all of its functions at once takes a third of a server's start
    run = {"server": run_server, "local": run_local, "front": run_front, "client": run_client}[sys.argv[2]]
    os._exit(run(load(sys.argv[1])))  # no destructors of a library that still has threads

# SPDX-License-Identifier: Apache-2.0
"""Other versions of ClickHouse, from chDB's packages on PyPI. Each is fetched when a test first needs it.

25.8 is an engine of its own name. CHXA_CLICKHOUSE=24.8 puts that version in the place of 26.12, and the tests still
call it "26.12". CHXA_CLICKHOUSE=18.16 replaces nothing: it chooses the tests that run on that engine.

CHXA_CLICKHOUSE=/usr/bin/clickhouse puts that binary in the place of both 25.8 and 26.12, and its Keeper in ZooKeeper's.
"""
import dataclasses
import functools
import os
import pathlib
import re
import subprocess
import unittest

LIB = pathlib.Path(__file__).resolve().parent
OLDEST, WHOLE, USUAL = "18.16", "25.8", "26.12"  # USUAL is the newest that we have
LIBRARY = "26.7"  # from npm, and not from PyPI
ON_ARM = os.uname().machine == "aarch64"  # where only the quickstart and the short run work
ASKED = os.environ.get("CHXA_CLICKHOUSE") or USUAL
ONLY_OLDEST = ASKED == OLDEST
BINARY = os.path.abspath(ASKED) if "/" in ASKED else None


def version_of(binary: str) -> str:
    said = subprocess.run([binary, "server", "--version"], capture_output=True, text=True, check=False)
    found = re.search(r"ClickHouse server version (\d+\.\d+)\.", said.stdout)
    if not found:
        raise SystemExit(f"CHXA_CLICKHOUSE: `{binary} server --version` names no version of ClickHouse. {said.stderr}")
    return found[1]


CHOSEN = version_of(BINARY) if BINARY else USUAL if ONLY_OLDEST else ASKED
IS_NAMED = bool(os.environ.get("CHXA_CLICKHOUSE"))
# The short run has only the engine "25.8", so there a version that is named takes its place.
FOR_WHOLE = CHOSEN if BINARY or (IS_NAMED and not ONLY_OLDEST and os.environ.get("CHXA_QUICK") == "only") else WHOLE


@dataclasses.dataclass(frozen=True)
class Version:
    package: str
    release: str
    mode: str  # how chdb_wheel.py runs it
    sha256: str

    @functools.cached_property
    def folder(self):
        command = [LIB / "install", "wheel", self.package, self.release, self.sha256]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()[-1]


VERSIONS = {
    "24.8": Version("chdb", "3.2.0", "server",
                    "4f86fbcfca16ab9f6a4c9bbf824aa28b64ad57f572fe6d9ef342f864643e83f1"),
    "25.8": Version("chdb", "3.7.2", "server",
                    "605f121162b55bb3944af07c56a6f2290110b8f298c888047457c70105a0667b" if ON_ARM else
                    "c119f0830c12438a4e4b60b8370859ba50992e8b1b01a8c681e1c57eeb2dc82d"),
    "26.3": Version("chdb-core", "26.3.0", "front",
                    "2b91a47a69db1185908f51aebdb32d1258cf7c0646e7dc6be3d2922cb694e3ad"),
    "26.12": Version("chdb-core", "26.12.0", "local",
                     "018fd6d957fa9c3d70f1aa93cad9c0aa944a38187eb57a7273b6c6d0a8539e4d"),
}

# What the library of 26.7 gets on its command line, or from its launcher.
CONFIG = """
  <path>{folder}/data/</path>
  <http_port>{http_port}</http_port>
  <tcp_port>{tcp_port}</tcp_port>
"""
CHDB_CONFIG = "<log-level>warning</log-level>"
# From 26.8, a server would not start with an element that it does not know, or no longer knows.
BINARY_CONFIG = "<skip_check_for_incorrect_settings>1</skip_check_for_incorrect_settings>"
SERVER_CONFIG = """
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <interserver_http_port>{interserver_port}</interserver_http_port>
  <access_control_path>{folder}/{sql_users}/</access_control_path>
  <mlock_executable>false</mlock_executable>
  <disable_internal_dns_cache>1</disable_internal_dns_cache>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <!-- With the defaults, an idle server takes 6 % of a processor. -->
  <async_insert_threads>1</async_insert_threads>
  <asynchronous_metrics_update_period_s>120</asynchronous_metrics_update_period_s>
"""

# ClickHouse's own defaults where chDB has others, under the first of our versions that needs them.
DEFAULTS = {
    "24.8": {"mutations_sync": 0},
    "26.3": {"allow_introspection_functions": 0, "implicit_select": 0, "storage_file_read_method": "pread"},
    "26.7": {
        "output_format_arrow_use_native_writer": 1,
        "output_format_pretty_max_rows": 1000,
        "output_format_pretty_max_value_width": 10000,
    },
    "26.11": {
        "allow_parallel_distinct": 1,
        "default_format": "",
        "materialize_statistics_on_insert": 1,
        "max_insert_threads": 0,
    },
}


def numbers(version):
    return tuple(int(number) for number in version.split("."))


ALL = sorted([OLDEST, LIBRARY, *VERSIONS], key=numbers)


def config(version, **values):
    own = BINARY_CONFIG if BINARY else CHDB_CONFIG
    return (CONFIG + own + (SERVER_CONFIG if is_whole(version) else "")).format(**values)


def defaults(version):
    """For the default profile of chDB's engines."""
    needed = [settings for since, settings in DEFAULTS.items() if numbers(since) <= numbers(version)]
    return "".join(f"<{name}>{value}</{name}>" for settings in needed for name, value in settings.items())


def has_wildcards(version):
    """Within the name of a grant's database."""
    return numbers(version) >= (24, 10)


def users(version, text):
    return text if has_wildcards(version) else re.sub(r" ON \w+\*\.\*", " ON *.*", text)


def mode_of(version: str) -> str | None:
    """One of chdb_wheel.py, or "library" for 26.7. None for Debian's server."""
    if version == OLDEST:
        return None
    if BINARY:
        return "server"
    return VERSIONS[version].mode if version in VERSIONS else "library"


def is_whole(version):
    return mode_of(version) == "server"


def is_patched(version):
    """It has replicated tables only through chdb_launcher.c."""
    return mode_of(version) in ("library", "local")


def replicates(version):
    return version == OLDEST or is_whole(version) or is_patched(version)


def has_users(version):
    return mode_of(version) != "front"


def skip_unless_users(version):
    if not has_users(version):
        raise unittest.SkipTest(f"chDB's package of {version} has only one user")


def skip_unless_ports(version):
    """For a test that needs sessions, the native port, or the very answers of ClickHouse's HTTP port."""
    if mode_of(version) == "front":
        raise unittest.SkipTest(f"chDB's package of {version} has no ports of its own")


def skip_if_grants_widen(version):
    if version != OLDEST and not has_wildcards(version):
        raise unittest.SkipTest(f"on {version}, the tests' grants on db*.* cover every database")


def skip_if_binary(needed: str) -> None:
    if BINARY:
        raise unittest.SkipTest(f"it needs {needed}, and {BINARY} takes its place")


def skip_unless_possible(version, statement):
    if not replicates(version) and re.match(r"\s*(CREATE|ATTACH) .*ENGINE ?= ?Replicated", statement, re.S):
        raise unittest.SkipTest(f"chDB's package of {version} cannot replicate")
    if version != OLDEST and not is_whole(version) and re.match(r"CREATE (USER|ROLE|ROW POLICY)\b", statement):
        raise unittest.SkipTest(f"chDB's package of {version} has no users that SQL makes")


def command(version):
    """It reads config.xml in the current folder."""
    return ["/usr/bin/python3", "-B", LIB / "chdb_wheel.py", VERSIONS[version].folder, VERSIONS[version].mode]


def client() -> list:
    """The command of clickhouse-client."""
    if BINARY:
        return [BINARY, "client"]
    return ["/usr/bin/python3", "-B", LIB / "chdb_wheel.py", VERSIONS[WHOLE].folder, "client"]


def is_wanted(item):
    """@pytest.mark.versions(since="26.9") leaves a test out on an older engine."""
    mark = item.get_closest_marker("versions")
    if mark is None or "since" not in mark.kwargs:
        return True
    params = item.callspec.params if hasattr(item, "callspec") else {}
    engine = params.get("engine_name", USUAL)
    return numbers({USUAL: CHOSEN, WHOLE: FOR_WHOLE}.get(engine, engine)) >= numbers(mark.kwargs["since"])


if __name__ == "__main__":
    print(*ALL)

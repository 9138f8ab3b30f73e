# SPDX-License-Identifier: Apache-2.0
"""A block of Native stores what its rows of RowBinary do. CHXA_SEED draws other types and values."""

import itertools

import pytest

from block_marks import CONVERTS
from callers import user
from conftest import compile_programs, converse
from flink_kinds import SEED
from rest import Client
from type_samples import permissive

pytestmark = pytest.mark.usefixtures("only_26")

PROFILES = f"<fixed><constraints><{CONVERTS}><const/></{CONVERTS}></constraints></fixed>"
_paths = itertools.count()


class Tables:
    """Does what Blocks.java asks for: it makes the table t with these columns, empties it, or runs a statement."""

    def __init__(self, engines, kind):
        self.engines, self.kind = engines, kind
        self.settings = permissive(engines[0].server)
        self.stored = "t" if kind == "replicated" else "t_local"

    def statements(self, wish, db):
        if wish == "empty":
            return [f"TRUNCATE TABLE {db}.{self.stored}"]
        if not wish.startswith("("):
            return [wish]
        engine = f"ReplicatedMergeTree('/blocks/{db}/{next(_paths)}', 'r')"
        made = [f"DROP TABLE IF EXISTS {db}.{name} SYNC" for name in ("t", "t_local")]
        made.append(f"CREATE TABLE {db}.{self.stored} {wish} ENGINE = {engine} ORDER BY n")
        if self.kind == "shards":
            made.append(f"CREATE TABLE {db}.t {wish} ENGINE = Distributed('all', {db}, t_local, n)")
        return made

    def query(self, wish, settings):
        for engine in self.engines:
            for statement in self.statements(wish, engine.database):
                engine.query(statement, settings=self.settings)


@pytest.fixture(scope="session")
def blocks(jars):
    """blocks(engines, node, methods…): runs methods of Blocks.java."""
    classpath = compile_programs("typed_rows", jars["core"])

    def run(engines, node, *methods, kind="replicated", **properties):
        tables = Tables(engines, kind)
        properties |= {"seed": SEED, "time": "enable_time_time64_type" in tables.settings}
        words = [f"-D{name}={value}" for name, value in properties.items()]
        converse([*words, "-cp", classpath, "chxa.client.Blocks", node.url, engines[0].database, *methods], [tables])

    return run


@pytest.mark.both_pairs
@pytest.mark.versions(since="25.8")
def test_same_values(blocks, engine, node):
    blocks([engine], node, "everyType", "defaults")


@pytest.mark.slow
def test_refusals_and_changes(blocks, engine, node):
    methods = ["dictionaries", "onlyRows", "badRows", "repeated", "changedTables"]
    blocks([engine], node, *methods, other=node.url.replace("127.0.0.1", "localhost"))


@pytest.mark.slow
def test_batched(blocks, engine, node):
    blocks([engine], node, "everyType", "defaults", options='{"batch": true}')
    assert Client(node.url).metrics("batched_writes_total") >= [4]


@pytest.mark.slow
def test_shards(blocks, shards):
    blocks(shards.engines, shards.nodes[0], "everyType", "defaults", kind="shards")


@pytest.mark.slow
def test_constrained_user(blocks, start_shards):
    users = user("fixed", ["SELECT, INSERT ON *.*"]).replace("profile>default", "profile>fixed")
    shards = start_shards(n_shards=1, users=users, profiles=PROFILES)
    blocks(shards.engines, shards.nodes[0], "constrained", user="fixed")

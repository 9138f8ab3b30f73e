# SPDX-License-Identifier: Apache-2.0
"""The replay of a named load goes by its rows: not by their parts, and not by what defaults have added."""

import subprocess

import pytest

from daily_job import COLUMNS, DAY, DELETE, MERGE, MONTHLY, OTHER_DAY, PLAIN, REPLICATED, Job, job  # noqa: F401
from python_package import chxa, engine_name, store_name  # noqa: F401
from tool import CHXA

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
STAMPED = f"{COLUMNS}, at DateTime64(6) DEFAULT now64(6), tag UUID MATERIALIZED generateUUIDv4()"
DOUBT = "may have been deleted"


def replace_day(daily, day, rows):
    """For a monthly table. The tool sends the overwrite before the query, which reads old rows."""
    select = f"SELECT day, id FROM {daily.table} WHERE day != '{day}' UNION ALL SELECT toDate('{day}'), {rows}"
    query = f"INSERT INTO {daily.table} (day, id) SETTINGS chxa_committed_reads = 1 {select}"
    daily.tool("load", "--user", "admin", "--overwrite", "210012", "--query", query)
    return daily


def is_kept(daily, caplog):
    caplog.clear()
    return "deleted" not in daily.stores() + caplog.text


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("way", ["python", "file"])
@pytest.mark.parametrize("columns", [COLUMNS, STAMPED], ids=["bare", "stamped"])
@pytest.mark.parametrize("definition", [PLAIN, REPLICATED], ids=["plain", "replicated"])
def test_rows_in_other_parts(job, engine, caplog, way, columns, definition):
    daily, copy = job(way, definition, columns), engine.table("copy")
    assert is_kept(replace_day(daily, "2100-12-24", "toUInt32(10)"), caplog)

    def create(path, partitions="toYYYYMM(day)"):
        own = definition.replace("{table}", path).replace("toYYYYMM(day)", partitions)
        return f"CREATE TABLE {copy} ({columns}) {own}"

    fill, drop = f"INSERT INTO {copy} SELECT * FROM {{t}}", f"DROP TABLE {copy} SYNC"
    attach = f"ALTER TABLE {copy} ATTACH PARTITION 210012 FROM {{t}}"
    exchange = f"EXCHANGE TABLES {{t}} AND {copy}"
    for steps in (
        [create("a"), fill, f"ALTER TABLE {{t}} REPLACE PARTITION 210012 FROM {copy}", drop],
        [create("b"), fill, exchange, drop],
        [create("c"), attach, "DROP TABLE {t} SYNC", f"RENAME TABLE {copy} TO {{t}}"],
        [create("d", "toYear(day)"), fill, exchange, drop],
    ):
        assert is_kept(daily.then(*steps), caplog), steps
    daily.then("TRUNCATE TABLE {t}", OTHER_DAY).fails_until_freed()


@pytest.mark.slow
def test_rows_that_were_replaced_or_changed(job, engine, caplog):
    daily, copy = job("file").then(OTHER_DAY, "DELETE FROM {t} WHERE id = 10"), engine.table("copy")
    daily.then(f"INSERT INTO {{t}} VALUES ('{DAY}', 11)", "DELETE FROM {t} WHERE id < 10")
    assert is_kept(daily.then(f"INSERT INTO {{t}} VALUES ('{DAY}', 1), ('{DAY}', 2)"), caplog)
    replace_day(daily, DAY, "toUInt32(12)").fails_until_freed()

    fill = f"INSERT INTO {copy} SELECT day + 1, id FROM {{t}}"
    said = daily.then(f"CREATE TABLE {copy} AS {{t}}", fill, f"EXCHANGE TABLES {{t}} AND {copy}").doubts()
    assert "delete those that are left" in said


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["python", "pipe"])
@pytest.mark.parametrize(
    ("definition", "tells_kept"),
    [
        (PLAIN, True),
        (f"ENGINE = ReplacingMergeTree(at) {MONTHLY}", True),
        ("ENGINE = MergeTree PARTITION BY toYear(at) ORDER BY (at, id)", False),
    ],
    ids=["plain", "version", "keys"],
)
def test_a_default_that_differs_in_each_run(job, caplog, way, definition, tells_kept):
    daily = job(way, definition, STAMPED).then(OTHER_DAY, OTHER_DAY.replace("10)", "11)"), MERGE)
    daily.then("DELETE FROM {t} WHERE id = 10")
    assert is_kept(daily, caplog) if tells_kept else daily.doubts()
    daily.then(DELETE).fails_until_freed()


def test_what_proves_nothing(job, node):
    """All rows are there, but the replay has none, or others."""
    daily = job("python", PLAIN, f"{COLUMNS}, n UInt64")
    table, sent = daily.table, iter(range(9))
    clock = "toUInt64(CAST(now64(6) AS Decimal128(6)) * 1000000)"
    inserts = {
        "skips": lambda txn: txn.replay or txn.raw_insert(table, None, f"{DAY},3,0\n", fmt="CSV"),
        "counts": lambda txn: txn.raw_insert(table, None, f"{DAY},4,{next(sent)}\n", fmt="CSV"),
        "values": lambda txn: txn.raw_insert(table, None, f"('{DAY}', 5, {clock})", fmt="Values"),
        "selects": lambda txn: txn.insert_select(table, f"SELECT '{DAY}', 6, rand64()"),
        "has_more": lambda txn: txn.raw_insert(table, None, f'{{"day":"{DAY}","id":7,"z":1}}', fmt="JSONEachRow"),
    }

    def load(name, **options):
        with chxa.transaction(chxa.Node(node.url, user="admin"), name, compare=False, **options) as txn:
            inserts[name](txn)

    for name in inserts:
        load(name)
    daily.then(OTHER_DAY, MERGE, "DELETE FROM {t} WHERE id = 10")
    for name in inserts:
        if name == "has_more":
            daily.then("ALTER TABLE {t} ADD COLUMN z UInt8")
        with pytest.raises(chxa.errors.WriteIdReused, match=DOUBT):
            load(name)
        load(name, accept_deleted=True)
    daily.has([1, 2, 3, 4, 5, 6, 7])


def test_the_same_file_after_add_column(job):
    daily = job("file").then("ALTER TABLE {t} ADD COLUMN z UInt8")
    daily.run(status=0)
    daily.has([1, 2])


@pytest.mark.slow
def test_rows_that_go_to_any_shard(start_shards, tmp_path):
    """A shard gets other rows in each run, so it may doubt, but never says that they are gone."""
    shards = start_shards()
    shards.make("t", STAMPED, "ORDER BY id", key="rand()")
    daily = Job(shards.engines[0], shards.nodes[0], tmp_path, "file", shards.table("t"))
    for step in OTHER_DAY, OTHER_DAY.replace("10)", "11)"), MERGE, "DELETE FROM {t} WHERE id = 10":
        shards.query_all(step.replace("{t}", "{db}.t_local"))
    words = ("load", "-t", daily.table.replace("`", ""), "--format", "CSVWithNames", "--txn", daily.name, daily.file)
    for _ in range(6):
        done = subprocess.run([CHXA, *words], env=daily.tool.environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0 or DOUBT in done.stderr, done.stderr
    daily.has([1, 2])

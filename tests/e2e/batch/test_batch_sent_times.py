# SPDX-License-Identifier: Apache-2.0
"""A default with now() prevents batching only if a row uses it. ClickHouse shows which rows do."""

import json
import random
import struct

import pytest

from twins import Twins, tables

COLUMNS = "k UInt32, s String, at DateTime DEFAULT now()"
NEWEST_WINS = "ReplacingMergeTree(at) ORDER BY k"
# The times that ClickHouse has computed differ between the twins.
ROWS = "SELECT k, s, if(at < '2020-01-01', toString(at), 'now') FROM @t FINAL"
TIME = "2001-09-09 01:46:40"
SECONDS = struct.pack("<I", 10**9)
STAYS_OPEN = {"batch_idle_ms": 20_000, "batch_age_ms": 600_000}

pytestmark = pytest.mark.usefixtures("only_26")


def batched(answers):
    return ["batched" in answer.json for answer in answers]


def text_body(chance, kind, rows):
    """rows: dictionaries, in which `at` may be None or missing. Each format spells that in its own ways."""
    names = chance.sample(["k", "s", "at"], 3) if "Names" in kind else ["k", "s", "at"]
    types = [{"k": "UInt32", "s": "String", "at": "DateTime"}[name] for name in names]
    head = [names, types][: kind.count("Names") + kind.count("Types")]
    if kind == "JSONEachRow":
        return "".join(json.dumps({"other": {"at": 1}, **row}, indent=chance.choice([None, 1])) for row in rows)
    if kind.startswith("JSONCompact"):
        return "".join(json.dumps(line) + "\n" for line in head + [[row.get(name) for name in names] for row in rows])

    def field(value):
        if value is None:
            return chance.choice(["\\N", ""]) if kind.startswith("CSV") else "\\N"
        if kind.startswith("CSV"):
            return '"' + str(value).replace('"', '""') + '"'
        return str(value).replace("\t", "\\t").replace("\n", "\\n")

    if kind == "TSKV":
        return "".join("\t".join(f"{name}={field(value)}" for name, value in row.items()) + "\n" for row in rows)
    separator, end = (",", chance.choice(["\n", "\r\n"])) if kind.startswith("CSV") else ("\t", "\n")
    lines = head + [[field(row.get(name)) for name in names] for row in rows]
    return "".join(separator.join(line) + end for line in lines)


TEXT_FORMATS = (
    "JSONEachRow CSV TSV TSKV JSONCompactEachRow CSVWithNames TSVWithNamesAndTypes JSONCompactEachRowWithNames"
).split()
DECOYS = ["1", '","at":1,"', "a\tat=1", "1,2\n3,4,5", "[1,{"]


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in range(1, 4))])
def test_a_text_is_batched_just_if_no_row_gets_the_default(engine, client, xid, seed):
    chance = random.Random(seed)
    twins = Twins([engine], client, [f"CREATE TABLE @t ({COLUMNS}) ENGINE = {NEWEST_WINS}"])
    writes = []
    for kind in TEXT_FORMATS:
        for gap in ({"at": TIME}, {"at": 10**9}, {"at": None}, {}):
            times = chance.sample([{"at": TIME}, {"at": TIME}, gap], 3)
            rows = [{"k": 3 * len(writes) + n, "s": chance.choice(DECOYS), **at} for n, at in enumerate(times)]
            writes.append((f"FORMAT {kind}", text_body(chance, kind, rows).encode()))
    client.begin(xid, batch=True).ok(201)
    answers = twins.write_each(xid, "@t", writes)
    client.commit(xid).ok()
    twins.same(ROWS)
    stamped = twins.read("SELECT DISTINCT intDiv(k, 3) FROM @t WHERE at > '2020-01-01'", twins.direct)[0]
    assert len(stamped) == len(writes) / 2
    for number, (write, is_batched) in enumerate(zip(writes, batched(answers), strict=True)):
        assert is_batched == (str(number) not in stamped), (write, answers[number])


def test_other_formats_and_settings(engine, client, xid):
    twins = Twins([engine], client, [f"CREATE TABLE @t ({COLUMNS}) ENGINE = {NEWEST_WINS}"])
    cases = [
        ("VALUES", f"(1, 'a', '{TIME}')".encode(), True),
        ("VALUES", b"(2, 'a', NULL)", False),
        ("(k, s) VALUES", b"(3, 'a')", False),
        ("(at, k) FORMAT CSV", f"{TIME},4\n".encode(), True),
        ("FORMAT CSVWithNames", b"k,s\n5,1\n", False),
        ("FORMAT JSONStringsEachRow", b'{"k": "6", "at": "%s"}' % TIME.encode(), True),
        ("FORMAT RowBinaryWithNames", b"\2\2at\1k" + SECONDS + b"\7\0\0\0", True),
        ("FORMAT RowBinaryWithNames", b"\1\1k\10\0\0\0", False),
        ("FORMAT RowBinaryWithDefaults", b"\0\11\0\0\0\1\0" + SECONDS, True),
        ("FORMAT RowBinaryWithDefaults", b"\0\12\0\0\0\1\0" + SECONDS + b"\0\13\0\0\0\1\1", False),
        ("SETTINGS format_tsv_null_representation = '0000000000' FORMAT TSV", b"12\ta\t0000000000\n", False),
        ("SETTINGS format_tsv_null_representation = 'NULL' FORMAT TSV", b"13\ta\t1000000000\n", True),
        (
            "SETTINGS input_format_with_names_use_header = 0 FORMAT JSONCompactEachRowWithNames",
            b'["at", "s", "k"]\n[14, "a", null]\n',
            False,
        ),
    ]
    client.begin(xid, batch=True).ok(201)
    assert batched(twins.write_each(xid, "@t", [case[:2] for case in cases])) == [case[2] for case in cases]
    client.commit(xid).ok()
    twins.same(ROWS)


SENT = [("FORMAT CSV", f"1,{name},{10**9 + second}\n".encode()) for name, second in (("a", 1), ("b", 3), ("c", 2))]
LEFT_OUT = [("(k, s) FORMAT CSV", b"2,d\n")]
# The table behind the view, its SELECT, how to read that table, and whether a write that sends `at` is batched.
VIEWS = [
    (f"(k UInt32, s String, at DateTime) ENGINE = {NEWEST_WINS}", "SELECT * FROM @ev", ROWS, True),
    (f"({COLUMNS}) ENGINE = {NEWEST_WINS}", "SELECT * FROM @ev", ROWS, True),
    (f"({COLUMNS}) ENGINE = {NEWEST_WINS}", "SELECT k, s FROM @ev", ROWS, False),
    (f"({COLUMNS}) ENGINE = {NEWEST_WINS}", "SELECT k, s, now() AS at FROM @ev", ROWS, False),
    (
        "(k UInt32, s AggregateFunction(argMax, String, DateTime)) ENGINE = AggregatingMergeTree ORDER BY k",
        "SELECT k, argMaxState(s, at) AS s FROM @ev GROUP BY k",
        "SELECT k, argMaxMerge(s) FROM @t GROUP BY k",
        True,
    ),
]


@pytest.mark.slow
def test_views_that_compare_the_time(engine, client):
    for behind, select, read, joins in VIEWS:
        twins = Twins(
            [engine],
            client,
            [
                f"CREATE TABLE @ev ({COLUMNS}) ENGINE = MergeTree ORDER BY k",
                f"CREATE TABLE @t {behind}",
                f"CREATE MATERIALIZED VIEW @v TO @t AS {select}",
            ],
        )
        client.begin(xid := twins.ours, batch=True).ok(201)
        assert batched(twins.write_each(xid, "@ev", SENT + LEFT_OUT)) == [joins] * 3 + [False], (behind, select)
        client.commit(xid).ok()
        twins.same(read)


def test_a_default_that_only_sounds_like_a_clock(engine, client, xid):
    columns = f"{COLUMNS}, kind String DEFAULT 'unknown'"
    twins = Twins([engine], client, [f"CREATE TABLE @t ({columns}) ENGINE = ReplacingMergeTree(at) ORDER BY (k, kind)"])
    client.begin(xid, batch=True).ok(201)
    assert all(batched(twins.write_each(xid, "@t", [(f"(k, s, at) {rest}", body) for rest, body in SENT])))
    client.commit(xid).ok()
    twins.same(ROWS)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_distributed_table(start_shards, xid):
    shards = start_shards(**STAYS_OPEN)
    columns = f"{COLUMNS}, loaded DateTime DEFAULT now()"
    twins = Twins(shards.engines, shards.client, tables(columns=columns, cluster="all", engine=NEWEST_WINS))
    native = b"\3\1\1k\6UInt32\4\0\0\0\1s\6String\1e\2at\10DateTime" + SECONDS
    writes = [(f"(k, s, at) {rest}", body) for rest, body in SENT] + [("FORMAT Native", native)] * 2
    shards.client.begin(xid, batch=True).ok(201)
    answers = twins.write_each(xid, "@d", writes + LEFT_OUT + writes[:2])
    assert batched(answers) == [False, True, True, True, True, False, True, True]
    assert "the shards" in answers[0]["not_batched"] and "in the column at" in answers[5]["not_batched"]
    shards.client.commit(xid).ok()
    twins.same(ROWS)

    # Only the shards have the column, so no write can send it.
    own = tables(columns="k UInt32, s String", local=COLUMNS, cluster="all", engine=NEWEST_WINS)
    twins = Twins(shards.engines, shards.client, own)
    shards.client.begin(xid := twins.ours, batch=True).ok(201)
    assert "on a shard" in twins.write_each(xid, "@d", LEFT_OUT * 2)[1]["not_batched"]
    shards.client.commit(xid).ok()
    twins.same(ROWS)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_batch_that_reaches_a_shard_with_another_key(start_shards, xid):
    shards = start_shards(**STAYS_OPEN)
    client, table = shards.client, shards.make("t", COLUMNS)
    shards.engines[1].query(f"DROP TABLE {shards.table('t_local')} SYNC")
    shards.engines[1].make("t_local", COLUMNS, f"ENGINE = {NEWEST_WINS}")

    def write(xid, keys):
        client.begin(xid, batch=True).ok(201)
        return batched(client.write(xid, f"INSERT INTO {table} (k) FORMAT CSV", b"%d\n" % k).ok() for k in keys)

    assert write(xid, (0, 1, 1)) == [False, True, True]
    assert "treats a batch differently" in client.commit(xid).fails("ROLLBACK_ONLY").error["message"]
    client.rollback(xid).ok()
    assert write(f"{xid}:again", (0, 1, 1)) == [False] * 3
    client.commit(f"{xid}:again").ok()
    assert shards.engines[0].rows(f"SELECT DISTINCT k FROM {table} ORDER BY k") == [["0"], ["1"]]

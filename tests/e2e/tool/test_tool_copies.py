# SPDX-License-Identifier: Apache-2.0
"""chxa load with copies, and what the tool and the page say about them."""

import re
import subprocess

import pytest

from rest import until
from takeover import FAULTS, engine_name, pair  # noqa: F401
from tool import Tool

pytestmark = pytest.mark.slow


def lines(first):
    return "".join(f"{n}\n" for n in range(first, first + 10)).encode()


def load(pair, xid, *more):  # noqa: F811
    return ("load", "-t", pair.table, "--format", "TSV", "--txn", xid, "--copies", 2, *more)


def page(machine, path=""):
    return re.sub(r"<[^>]*>", "", machine.client.request("GET", f"/ui/{path}").ok().body.decode())


def test_what_operators_see(pair):  # noqa: F811
    pair.make()
    chxa, other = Tool(*pair.urls), pair.survivor
    assert "1 or 2" in chxa(*load(pair, "x", "--copies-min", 3), exit=2).err
    chxa(*load(pair, "two", "--prepare-only"), input=lines(0))
    chxa("load", "-t", pair.table, "--format", "TSV", "--txn", "one", "--prepare-only", input=lines(10))
    assert "without --copies" in chxa(*load(pair, "one"), input=lines(10), exit=5).err
    assert re.search(r"^copy +on node n2$", chxa("show", "two").out, re.M)
    listed = chxa("list").out
    assert "n1, copy n2" in listed and "prepared rows with only one copy: 10" in listed
    assert "copy: on node n2" in page(other) and "10 prepared rows with only one copy" in page(other)
    copy = chxa.json("show", "two")["transactions"][0]["copy"]
    assert re.search(r"^copy of +two$", chxa("show", copy["id"]).out, re.M)

    pair.gone.lose()
    one, two = sorted(chxa.json("list")["transactions"], key=lambda record: record["xid"])
    assert "Start node n1 again" in one["next"] and "any node can commit it" in two["next"]
    assert chxa.json("list")["prepared_rows_one_copy"] == 20
    assert "1 transaction in doubt waits for it" in " ".join(chxa("nodes").out.split())
    assert "chxa commit two publishes its copy" in chxa(*load(pair, "two"), input=lines(0), exit=6).err
    chxa("commit", "--dry-run", "two")
    chxa("commit", "--dry-run", "one", exit=6)
    chxa("rollback", "--dry-run", "one")
    assert "Give up for lost node" not in page(other, "transactions/two")
    form = {"Content-Type": "application/x-www-form-urlencoded", "Origin": other.node.url}
    other.client.request("POST", "/ui/end", b"xid=two&action=commit&reason=lost", form).ok()
    until(lambda: other.client.get("two")["state"] == "Committed")
    pair.has_once(10)
    said = "node n2 stood in for node n1, and the copy on node n2 has published the rows"
    assert said in chxa("show", "two").out and said in page(other, "transactions/two")
    chxa("rollback", "--force", "one")


@pytest.mark.parametrize("fault", FAULTS)
def test_a_commit_goes_to_the_other_node(pair, fault):  # noqa: F811
    pair.make()
    chxa = Tool(*pair.urls)
    chxa(*load(pair, "x", "--prepare-only"), input=lines(0))
    pair.fail(fault)
    chxa("commit", "x", "--deadline", "4m")
    assert "nothing was loaded again" in chxa(*load(pair, "x"), input=lines(0)).out
    pair.has_once(10)


@pytest.mark.parametrize("fault", FAULTS)
def test_a_load_that_loses_its_node_says_so(pair, fault, tmp_path):  # noqa: F811
    """Its second file is a pipe, which gets its rows when the owner has gone."""
    pair.make()
    chxa, file = Tool(*pair.urls), tmp_path / "first.tsv"
    file.write_bytes(lines(0))
    pipes = {"stdin": subprocess.PIPE, "stderr": subprocess.PIPE}
    with chxa.start(*load(pair, "x", "--as-is", file, "-"), **pipes) as running:
        until(lambda: pair.gone.client.get("x").status == 200 and pair.gone.client.get("x")["rows"])
        pair.fail(fault)
        said = running.communicate(lines(10))[1].decode()
    assert running.returncode and "x was rolled back: load the files again" in said, said
    chxa(*load(pair, "y", "--copies-min", 1, file, "-"), input=lines(10))
    pair.has_once(20)


def test_each_shard_shows_its_copy(start_machines):
    machines = start_machines(n_shards=2, n_replicas=2)
    table = machines.shards.make("t", "k UInt64", engine="ReplicatedMergeTree")
    chxa, first = Tool(*(machine.node.url for machine in machines)), machines[0]
    chxa("load", "-t", table, "--format", "TSV", "--txn", "x", "--copies", 2, "--prepare-only", input=lines(0))
    holder = machines.named(re.search(r"^2 +(n[34]), copy n[34] +Prepared", chxa("show", "x").out, re.M)[1])
    assert all(f"{one.node.node}, copy n" in page(first, "transactions/x") for one in (first, holder))
    assert chxa.json("list")["prepared_rows_one_copy"] == 0 and " 0 prepared rows with only" in page(first)
    holder.lose()
    listed = chxa.json("list")
    assert listed["prepared_rows_one_copy"] == 5 and " 5 prepared rows with only" in page(first)
    assert "It needs node" not in listed["transactions"][0]["next"] + page(first)
    chxa("commit", "x", "--deadline", "4m")
    count = f"SELECT count() FROM {machines.shards.database}.t_local"
    assert [server.value(count) for server in (first.server, holder.sibling)] == ["5", "5"]

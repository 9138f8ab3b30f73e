# SPDX-License-Identifier: Apache-2.0
"""Damage that keeps a file's size never reaches a table, from a copy or from its holder."""

import pytest

from rest import until
from tool import Tool
from two_replicas import ROWS, pair, rows  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def part_of(machine, xid):
    """The folder of the first staged part of t_local."""
    parts = (machine.engine.roots()[0] / "chxa" / f"t-{xid}").glob("*/minmax_k.idx")
    return min(path.parent for path in parts)


def flip(path):
    """Changes one bit in place. A second call undoes that."""
    with path.open("r+b") as file:
        middle = path.stat().st_size // 2
        byte = file.read()[middle]
        file.seek(middle)
        file.write(bytes([byte ^ 1]))


def refuses(client, xid):
    def message():
        answer = client.commit(xid)
        assert answer.status != 200
        return answer.code == "BLOCKED" and answer.error["message"]

    assert "damaged on the disk of node n2" in until(message)


@pytest.mark.slow
def test_a_stand_in_finds_damage_in_each_file(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    for change in ("PROJECTION p (SELECT * ORDER BY v)", "INDEX i v TYPE text(tokenizer = 'default')"):
        owner.engine.query(
            f"ALTER TABLE {pair.table} ADD {change} SETTINGS alter_sync = 2, allow_experimental_full_text_index = 1"
        )
    count = 50_000
    copy = owner.client.prepared("x", pair.table, rows(0, count), copies=2)["copy"]["id"]
    pair.unlock(0, disks=True)
    part = part_of(other, copy)
    files = [path for path in part.rglob("*") if path.is_file() and path.name != "metadata_version.txt"]
    assert {part / "columns.txt", part / "p.proj" / "data.bin"} < set(files)
    for path in (path for path in files if path.stat().st_size):
        flip(path)
        refuses(other.client, "x")
        flip(path)
    assert (other.client.get("x")["state"], pair.seen(1)) == ("Prepared", (0, 0, 0))
    until(lambda: other.client.get("x")["copy"]["files"] == "present")
    until(lambda: other.client.commit("x").status == 200)
    pair.has(count, 1)


def test_a_restored_copy_gives_only_its_sound_parts(pair):  # noqa: F811
    other, chxa = pair[1], Tool(pair[1].node.url)
    copy = pair.prepared("x")["copy"]["id"]
    pair.unlock(0, disks=True)
    part = part_of(other, copy)
    flip(part / "data.bin")
    until(lambda: other.client.get("x")["copy"]["files"] == "missing")
    chxa("abandon", "x", "--force", "--reason", "its machine is gone")
    until(lambda: f"lost/t-{copy}" in other.engine.staged() and other.client.get(copy)["state"] == "Aborted")
    xid = other.client.request("POST", f"/v1/lost?name=t-{copy}&force=1").ok()["xid"]
    refuses(other.client, xid)
    assert pair.seen(1) == (0, 0, 0)
    chxa("resolve", xid, "--discard", "--force", "--reason", "damaged")
    assert pair.seen(1) == (ROWS // 2, ROWS // 2, ROWS)
    until(lambda: f"lost/t-{xid}/{part.name}/data.bin" in other.engine.staged())


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("fate", ["returns", "is dropped"])
def test_a_damaged_part_is_not_offered(pair, fate):  # noqa: F811
    owner, other = pair[0], pair[1]
    other.engine.query(f"SYSTEM STOP FETCHES {pair.table}")
    copy = pair.prepared("x")["copy"]["id"]
    owner.client.commit("x").ok()
    part = part_of(other, copy)
    flip(part / "data.bin")
    pair.unlock(0)
    until(lambda: "this copy are damaged" in (other.client.get("x")["reason"] or ""), lambda: other.client.get(copy))
    assert [each["xid"] for each in Tool(other.node.url).json("list")["transactions"]] == [copy]
    assert len(other.engine.detached("t_local")) == 1
    if fate == "returns":
        owner.start()
    else:
        owner.drop_replica()
    other.engine.query(f"SYSTEM START FETCHES {pair.table}")
    if fate == "is dropped":
        until(lambda: "damaged on the disk" in (other.client.get("x")["reason"] or ""), seconds=200, pause=0.5)
        assert pair.seen(1)[:2] == (ROWS // 2, ROWS // 2)
        Tool(other.node.url)("resolve", copy, "--discard", "--force", "--reason", "damaged")
        until(lambda: f"lost/t-{copy}/{part.name}/data.bin" in other.engine.staged())
        assert other.client.get("x")["copy"]["unproven"]
        assert pair.seen(1)[:2] == (ROWS // 2, ROWS // 2)
    else:
        pair.has(ROWS, 1)
        pair.is_clean(1)


@pytest.mark.slow
def test_the_sound_side_makes_up_for_the_other(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    old = pair.prepared("x")["copy"]["id"]
    flip(part_of(other, old) / "data.bin")
    until(lambda: owner.client.get("x")["copy"]["id"] != old)
    flip(part_of(owner, "x") / "data.bin")
    until(lambda: other.client.get("x")["files"] == "missing")
    assert owner.client.commit("x").ok()["picked"] == "unsent"

    pair.prepared("y", ROWS)
    columns = part_of(owner, "y") / "columns.txt"
    columns.write_text(columns.read_text().replace("`v`", "`w`"))
    assert owner.client.commit("y").ok()["picked"] == "unsent"
    for place in (0, 1):
        pair.has(2 * ROWS, place)
    pair.is_clean(0, 1)

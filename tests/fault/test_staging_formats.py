# SPDX-License-Identifier: Apache-2.0
"""Staging folders and journals of format 1 open whole, in every state. Those of a newer format are not touched."""
import re
import shutil

import pytest

from crash_stories import rows_of
from evidence import answer_doubts, folder_of, insert_and_merge, kinds, until_only_merged_parts
from half_committed import COLUMNS, DEFINITION, Half
from life import Life
from rest import until

pytestmark = pytest.mark.parametrize("engine_name,store_name", [("18.16", "sqlite"), ("25.8", "sqlite")])


def to_format_1(folder, keep="begin|write"):
    (folder / "format").unlink()
    lines = (folder / "journal").read_text().splitlines()
    (folder / "journal").write_text("".join(f"\n{line}\n" for line in lines if re.match(keep, line)))


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "stage", ["decided", "moved", "sent", "attached", pytest.param("merged", marks=pytest.mark.slow)]
)
def test_half_a_commit_into_a_plain_table(engine, store, home, stage):
    """Format 1 handed out the staged parts themselves, and noted no block number."""
    half = Half(engine, store, home, DEFINITION + " SETTINGS old_parts_lifetime = 0", fault="commit.decide:after")
    folder, [path] = folder_of(half), engine.paths(half.name)
    to_format_1(folder)
    names = re.findall(r'"name":"(\d+_(\d+)_\d+_0)"', (folder / "record").read_text())
    assert len(names) == 3
    for name, number in names if stage != "decided" else ():
        (folder / number).rename(path / "detached" / name)
        if stage != "moved":
            with open(folder / "journal", "a") as journal:
                journal.write(f"\nsent {number} ;\n")
        if stage in ("attached", "merged"):
            engine.query(f"ALTER TABLE {half.table} ATTACH PART '{name}'")
    if stage == "merged":
        insert_and_merge(half)
        until_only_merged_parts(half)
        half.start()
        answer_doubts(half, "done")
        half.ends_well()
        return
    half.start("commit.record:before")  # the converted journal must do for the next process
    assert (folder / "journal").read_text().startswith("format 2 ;\n") and (folder / "format").read_text() == "2\n"
    half.start()
    half.ends_well()


@pytest.mark.parametrize("let_go", [0, 2, 3])
def test_half_a_commit_into_a_replica(engine, store, home, let_go):
    """Format 1 removed the staged part once its clone was attached."""
    definition = DEFINITION.replace("MergeTree", f"ReplicatedMergeTree('/tables/{home.name}', 'r1')")
    half = Half(engine, store, home, definition, fault="commit.attach:after")
    to_format_1(folder_of(half), "begin|write|clone|sent")
    for part in sorted(folder_of(half).glob("[0-9]*"))[:let_go]:
        shutil.rmtree(part)
    half.start("commit.record:before")
    half.start()
    half.ends_well()


@pytest.mark.parametrize("prepared", [False, True])
def test_open_with_what_a_crashed_write_left(engine, store, home, prepared):
    """Format 1 has no line for that part."""
    table, life = engine.make("t", COLUMNS, DEFINITION), Life(home, store, engine)
    insert = f"INSERT INTO {table} FORMAT CSV"
    (life.client.prepared if prepared else life.client.written)("a", insert, rows_of(0, 20))
    life.stop()
    staged = engine.roots()[0] / "chxa" / engine.staged_parts()[0]
    shutil.copytree(staged, staged.with_name("17"))
    to_format_1(staged.parent)
    life.start()
    if not prepared:
        life.client.write("a", insert, rows_of(20, 20), write_id="more").ok()
    life.arm("commit.attach:after")
    assert life.call(lambda client: client.commit("a")).ok()["heuristic"] is None
    assert engine.count(table) == (20 if prepared else 40)
    until(lambda: not engine.staged())
    life.stop()


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


@pytest.mark.slow
@pytest.mark.parametrize("file,ours,newer", [("format", "2", "3"), ("journal", "format 2", "format 3")])
def test_a_newer_format(engine, store, home, file, ours, newer):
    half = Half(engine, store, home, fault="commit.decide:after")
    life, insert = half.life, f"INSERT INTO {half.table} FORMAT CSV"
    life.server.extra["CHXA_FAULT"] = "commit.quiet:before:delay=60000"
    life.start()
    life.client.written("open", insert, rows_of(1000, 20))
    life.client.prepared("prepared", insert, rows_of(2000, 20))
    life.server.kill()
    life.dead()
    area = folder_of(half).parent
    shutil.copytree(area / "t-prepared", area / "t-unknown")
    shutil.copytree(area / "t-prepared", area / "lost" / "t-aside")
    files = [*area.glob(f"t-*/{file}"), area / "lost" / "t-aside" / file]
    for path in files:
        path.write_text(path.read_text().replace(ours, newer, 1))
    before = [contents(path.parent) for path in files]

    life.start()
    life.client.prepared("other", insert, rows_of(3000, 20))
    life.client.commit("other").ok()
    for xid, state in (("open", "Initialized"), ("prepared", "Prepared"), (half.xid, "Committing")):
        for ask in (life.client.commit, life.client.rollback):
            assert "has format 3, and this chxad reads up to 2" in ask(xid).fails("INVALID_RECORD").error["message"]
        record = life.client.get(xid).ok()
        assert record["state"] == state and "A newer chxad wrote it" in record["reason"]
    assert life.client.write("open", insert, rows_of(4000, 20), write_id="more").status >= 500
    for method in ("POST", "DELETE"):
        life.client.request(method, "/v1/lost?name=t-aside").fails("INVALID_RECORD")
    assert kinds(life) == ["newer_folder"] * 5
    life.stop()
    assert [contents(path.parent) for path in files] == before

    for path in files:  # as if the newer version ran again
        path.write_text(path.read_text().replace(newer, ours, 1))
    life.start()
    for xid in ("open", "prepared", half.xid):
        life.client.commit(xid).ok()
    assert engine.count(half.table) == 80
    life.stop()

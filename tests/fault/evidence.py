# SPDX-License-Identifier: Apache-2.0
"""Takes away the evidence of what became of a part, and answers the doubts that follow."""

import re
import shutil

from crash_stories import rows_of
from power import BOOT_ID, EARLIER_BOOT_ID
from rest import until


def folder_of(half):
    [folder] = [folder for root in half.engine.roots() for folder in root.glob(f"chxa/t-{half.xid}")]
    return folder


def empty(folder):
    for part in folder.iterdir():
        shutil.rmtree(part)


def insert_and_merge(half):
    """Other rows in each of the transaction's partitions."""
    half.engine.query(f"INSERT INTO {half.table} FORMAT CSV", body=rows_of(1000, 3))
    half.engine.query(f"OPTIMIZE TABLE {half.table} FINAL")


def until_only_merged_parts(half):
    [path] = half.engine.paths(half.name)
    until(lambda: not list(path.glob("2024*_0")), seconds=60)


def answer_doubts(half, word):
    """The operator has looked in the table, and adds the lines that the reasons ask for."""
    for _ in range(3):
        reason = half.life.client.commit(half.xid).fails("BLOCKED").error["message"]
        assert "hazard: it is no longer known" in reason
        journal, line = re.search(rf"the file (\S+)\. If .*'({word} \d+ ;)'", reason).groups()
        with open(journal, "a") as file:
            file.write(f"{line}\n")
        until(lambda line=line: line.split()[1] not in str(half.life.client.commit(half.xid)))


def restart(half, machine):
    """Restarts ClickHouse. With `machine`, the journal is then of an earlier boot."""
    half.engine.server.kill()
    if machine:
        journal = folder_of(half) / "journal"
        journal.write_bytes(journal.read_bytes().replace(BOOT_ID, EARLIER_BOOT_ID))
    half.engine.server.spawn()
    half.engine.server.wait_up()


def kinds(life):
    return [finding["kind"] for finding in life.client.request("GET", "/v1/fsck").ok()["findings"]]

# SPDX-License-Identifier: Apache-2.0
"""The operator of soak_copies.py, for rows that chxa is in doubt about.

It does what chxa advises, and nothing else. It looks for rows in the tables, and does not know what the writers were
told. So advice that loses or doubles a row fails the soak.
"""

import json
import pathlib
import re
import shutil
import time

from rest import Client
from soak_shards import FAILURES
from tool import Tool

LOOK_SECONDS = 4
STALE_SECONDS = 90  # a reason may stay for so long after it was answered
IN_DOUBT = re.compile(
    r"no longer known whether .*? add a line to the file (\S+)/journal\. "
    r"If they are there: '(done (\d+) ;)'\. If not([^']*)'([^']+)'"
)
CLEAR = re.compile(r"chxa (clear \S+ --node \S+)")
RESTORE = re.compile(r"chxa (restore (?:--force )?\S+ --node \S+)")


def staged_parts(folder):
    """{number: (table, name)} of the parts in a transaction's folder."""
    writes = json.loads((folder / "record").read_text().splitlines()[1])
    parts = {str(part["number"]): (write["table"], part["name"]) for write in writes for part in write.get("parts", ())}
    return {number: part for number, part in parts.items() if (folder / number).is_dir()}


def open_parts_like(folder, first):
    """The parts of the same table that the journal calls neither done nor anew."""
    parts = staged_parts(folder)
    settled = " ".join(re.findall(r"(?m)^(?:done|anew) .*", (folder / "journal").read_text())).split()
    return [n for n, (table, _) in parts.items() if first in parts and table == parts[first][0] and n not in settled]


def has_rows(engine, table, name, part_folder):
    """Whether the table has every row of that part, which a private table reads. No two rows of the soak are equal."""
    [(partition, order)] = engine.rows(
        f"SELECT partition_key, sorting_key FROM system.tables WHERE database = 'soak' AND name = '{table}'", timeout=20
    )
    keys = f"PARTITION BY {partition or 'tuple()'} ORDER BY {order}"
    engine.query(f"CREATE OR REPLACE TABLE default.look AS soak.{table} ENGINE = MergeTree {keys}")
    shutil.copytree(part_folder, engine.paths("look", "default")[0] / "detached" / name)
    engine.query(f"ALTER TABLE default.look ATTACH PART '{name}'")
    return engine.value(f"SELECT count() FROM (SELECT * FROM default.look EXCEPT SELECT * FROM soak.{table})") == "0"


class Operator:
    def __init__(self, machines, ledger):
        self.machines = machines
        self.ledger = ledger
        self.answered = {}  # when, by folder and part
        self.next_look = 0

    def did(self, what, why):
        self.ledger.count(f"operator: {what}")
        self.ledger.tell(f"operator: {what}; {why}")

    # ---- reasons ----

    def look(self, machine):
        """At what this machine's node lists."""
        if time.monotonic() < self.next_look:
            return
        try:
            for txn in Client(machine.node.url, timeout=10).list(unfinished=1, branches=1).ok()["transactions"]:
                if advice := IN_DOUBT.search(txn["reason"] or ""):
                    self.follow(txn, *advice.groups())
        except FAILURES as error:
            self.ledger.note(f"operator: {type(error).__name__}: {error}"[:300])
        self.next_look = time.monotonic() + LOOK_SECONDS

    def follow(self, txn, path, line_if_there, first, task_if_not, line_if_not):
        """For a copy that waits, the manual allows answers for all open parts of that table at once."""
        numbers = open_parts_like(pathlib.Path(path), first) if txn.get("cover") == "stuck" else [first]
        for number in numbers:
            there, absent = (line.replace(first, number) for line in (line_if_there, line_if_not))
            self.settle_doubt(txn, path, there, number, task_if_not, absent)

    def settle_doubt(self, txn, path, line_if_there, number, task_if_not, line_if_not):
        folder = pathlib.Path(path)
        if not (folder / number).exists() or time.monotonic() < self.answered.get((path, number), 0) + STALE_SECONDS:
            return
        engine = next(one.engine for one in self.machines if folder.is_relative_to(one.server.folder))
        table, name = staged_parts(folder)[number]
        is_there = has_rows(engine, table, name, folder / number)
        if not is_there and "detached/" in task_if_not:
            for clone in engine.paths(table)[0].glob(f"detached/*{name}*"):
                shutil.rmtree(clone)
        line = line_if_there if is_there else line_if_not
        with open(folder / "journal", "a", encoding="utf-8") as journal:
            print(line, file=journal)
        self.answered[path, number] = time.monotonic()
        self.did(f"added '{line.split()[0]}' to a journal", f"{table} {name} of {txn['xid']}, for {txn.get('parent')}")

    # ---- lost/ ----

    def findings(self):
        """What `chxa fsck` says about lost/, with the machines."""
        found = []
        for machine in self.machines:
            if any((machine.engine.roots()[0] / "chxa" / "lost").glob("*")):
                report = machine.client.request("GET", "/v1/fsck").ok()["findings"]
                found += [(machine, finding) for finding in report if finding["kind"] == "set_aside"]
        return found

    def settle_lost(self, machine, finding):
        folder, chxa = pathlib.Path(finding["path"]), Tool(machine.node.url)
        parts = staged_parts(folder)
        there = [has_rows(machine.engine, *part, folder / number) for number, part in parts.items()]
        why = f"the tables have {sum(there)} of {len(there)} parts of {folder.name} ({finding['message']})"
        if all(there):
            chxa(*CLEAR.search(finding["mend"])[1].split(), "--force")
            self.did("cleared a folder of lost/", why)
        else:
            self.did("restored a folder of lost/", why)
            said = chxa(*RESTORE.search(finding["mend"])[1].split()).out
            if advice := re.search(r"chxa\s+commit\s+(\S+)", said):  # or it ends by itself
                chxa("commit", advice[1])

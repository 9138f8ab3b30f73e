# SPDX-License-Identifier: Apache-2.0
"""The soak's operator for ClickHouse's error 231.

A replica that is killed between renaming a part and telling its ZooKeeper may refuse to load the table, and does not
try again. That also happens to a fetch, and on the replica without chxad, so the soak does not wait for chxad's advice.
"""
import calendar
import pathlib
import re
import time

# A replica that does load its table may log the same sentence as a warning, without the code.
REFUSAL = re.compile(
    r"^(\d{4}\.\d\d\.\d\d \d\d:\d\d:\d\d)(\.\d+) .*Code: 231\. .*local set of parts of table soak\.(\w+) ", re.M
)
PART = re.compile(r"(\d+|all)_(\d+)_(\d+)_\d+(?:_\d+)?")


def overlap(name, other):
    """One of the two parts was made from the other, or they are the same."""
    (partition, first, last), (other_partition, other_first, other_last) = (
        PART.fullmatch(part).groups() for part in (name, other)
    )
    return partition == other_partition and int(first) <= int(other_last) and int(other_first) <= int(last)


class Strays:
    """Of one ClickHouse 26.7. (18.16 ends instead, and the soak starts it with force_restore_data.)"""

    def __init__(self, server):
        self.server = server
        self.log = server.folder / "engine.log"
        self.read_bytes = 0
        self.refused = {}  # table: when it was last refused

    def tables(self):
        """Those that this process has refused to load."""
        with open(self.log, "rb") as log:
            if log.seek(0, 2) < self.read_bytes:  # rotated
                self.read_bytes = 0
            log.seek(self.read_bytes)
            text = log.read().rpartition(b"\n")[0]
        self.read_bytes += len(text)
        for second, fraction, table in REFUSAL.findall(text.decode(errors="replace")):
            self.refused[table] = calendar.timegm(time.strptime(second, "%Y.%m.%d %H:%M:%S")) + float(fraction)
        started = time.time() - (time.monotonic() - self.server.spawned)
        return [table for table, when in self.refused.items() if when > started]

    def find(self):
        """The folders of their parts that ZooKeeper lacks."""
        found = []
        for table in self.tables():
            where = f"database = 'soak' AND table = '{table}'"
            [path] = self.ask(f"SELECT replica_path FROM system.replicas WHERE {where}")
            [folder] = self.ask(f"SELECT data_paths[1] FROM system.tables WHERE {where}")
            known = self.ask(f"SELECT name FROM system.zookeeper WHERE path = '{path}/parts'")
            parts = [part for part in pathlib.Path(folder).iterdir() if PART.fullmatch(part.name)]
            lacking = [part for part in parts if part.name not in known]
            found += [part for part in lacking if not any(overlap(part.name, other) for other in known)] or lacking
        return found

    def ask(self, statement):
        return self.server.query(statement, timeout=2).split()

    @staticmethod
    def set_aside(parts):
        """While ClickHouse is down. chxad finds its own parts there, and the replica fetches the others again."""
        for part in parts:
            to = part.parent / "detached" / f"ignored_{part.name}"
            while to.exists():
                to = to.with_name(f"{to.name}_try1")
            part.rename(to)

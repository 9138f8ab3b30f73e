# SPDX-License-Identifier: Apache-2.0
"""A node's store as it lies in SQLite or ZooKeeper, for tests that look behind chxad or change it."""

import contextlib
import hashlib
import json
import logging
import sqlite3

from kazoo.client import KazooClient

logging.getLogger("kazoo").setLevel(logging.ERROR)


class Sqlite:
    def __init__(self, uri):
        self.path = uri.removeprefix("sqlite:")

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.path, timeout=20)) as db, db:
            return db.execute(statement, values).fetchall()

    def text(self, xid):
        return self.sql("SELECT record FROM txns WHERE xid = ?", xid)[0][0]

    def set_text(self, xid, text):
        self.sql("UPDATE txns SET record = ? WHERE xid = ?", text, xid)

    def bytes_of(self, xid):
        return len(self.text(xid)) + sum(
            len(body) for (body,) in self.sql("SELECT body FROM writes WHERE xid = ?", xid)
        )

    def old_writes(self):
        """How many entries of 8f42924's writes are left."""
        has_table = self.sql("SELECT 1 FROM sqlite_master WHERE name = 'old_writes'")
        return self.sql("SELECT count(*) FROM old_writes")[0][0] if has_table else 0

    def dump(self):
        with contextlib.closing(sqlite3.connect(self.path)) as db:
            pragmas = [
                f"PRAGMA {name} = {db.execute(f'PRAGMA {name}').fetchone()[0]};"
                for name in ("application_id", "user_version")
            ]
            return [*db.iterdump(), *pragmas]

    def load(self, dump):
        with contextlib.closing(sqlite3.connect(self.path)) as db:
            db.executescript("\n".join(dump))

    def close(self):
        pass


class ZooKeeper:
    def __init__(self, uri):
        address, _, path = uri.removeprefix("zookeeper:").partition("/")
        self.base = f"/{path}/main"
        self.zk = KazooClient(address)
        self.zk.start(timeout=60)

    def path(self, xid):
        return f"{self.base}/txns/{hashlib.sha256(xid.encode()).hexdigest()[:2]}/{xid}"

    def get(self, below):
        return self.zk.get(f"{self.base}/{below}")[0].decode()

    def set(self, below, text):
        self.zk.set(f"{self.base}/{below}", text.encode())

    def text(self, xid):
        return self.zk.get(self.path(xid))[0].decode()

    def set_text(self, xid, text):
        self.zk.set(self.path(xid), text.encode())

    def bytes_of(self, xid):
        """As ZooKeeper counts: the paths and contents of all its znodes, those of the indexes too."""
        return sum(
            len(f"{self.base}/{path}") + len(text)
            for path, text in self.dump().items()
            if xid in path.split("/") or path.endswith(f":{xid}")
        )

    def old_writes(self):
        return sum(path.count("/") == 3 and path.startswith("txns/") and "-0000" in path for path in self.dump())

    def dump(self):
        """{path below the cluster's folder: content}, parents first, without the locks."""
        found, level = {}, self.zk.get_children(self.base)
        while level:
            asked = [
                (path, self.zk.get_async(f"{self.base}/{path}"), self.zk.get_children_async(f"{self.base}/{path}"))
                for path in sorted(level)
            ]
            level = []
            for path, content, children in asked:
                content.wait()
                children.wait()
                if content.successful() and children.successful():  # else it has just been removed
                    found[path] = content.get()[0].decode()
                    level += [f"{path}/{child}" for child in children.get() if path != "nodes"]
        return found

    def load(self, dump):
        self.zk.ensure_path(self.base)
        change = self.zk.transaction()
        for path, text in dump.items():
            change.create(f"{self.base}/{path}", text.encode())
        assert not any(isinstance(result, Exception) for result in change.commit())

    def close(self):
        self.zk.stop()
        self.zk.close()


def opened(uri):
    """with stored.opened(node.store) as store: …"""
    return contextlib.closing(Sqlite(uri) if uri.startswith("sqlite:") else ZooKeeper(uri))


def record(store, xid):
    return json.loads(store.text(xid))

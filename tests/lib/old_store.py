# SPDX-License-Identifier: Apache-2.0
"""Makes a store look as if it had been used for a year, and measures what its idle node reads."""

import contextlib
import json
import pathlib
import socket
import time
import uuid

import stored
from proxies import Relay
from rest import Client, split_url, until

HOUR_MS = 3600_000
YEAR_MS = 365 * 24 * HOUR_MS
ROUNDS = r'store_operations_total\{kind="count",result="ok"\}'


def sink_text(**fields):
    return json.dumps({"format": 1, "epoch": 1, "begun": 1, "forgotten_age_ms": 0, **fields}, separators=",:") + "\n"


def create_all(store, znodes):
    """znodes: {path: text}, parents first."""
    items = list(znodes.items())
    for start in range(0, len(items), 500):
        change = store.zk.transaction()
        for path, text in items[start : start + 500]:
            change.create(path, text.encode())
        assert not any(isinstance(result, Exception) for result in change.commit())


def set_age(store, age_ms):
    """A running node takes it over in its next round."""
    text = sink_text(epoch=age_ms, begun=0)
    if isinstance(store, stored.Sqlite):
        store.sql("UPDATE sinks SET entry = ? WHERE sink = '~age'", text)
    else:
        store.set("sinks/~age", text)


def add_names(store, count, label="orders", **fields):
    """Adds the names of loads as 0.5.0 leaves them, and returns them. With fields, they have no checkpoint."""
    sinks = {}
    for number in range(count):
        xid = f"{label}-{uuid.UUID(int=number)}"
        used = sink_text(xid=xid, checkpoint_epoch=1, number=1, created_ms=1, committed_ms=1)
        sinks[f"once:{xid}"] = sink_text(**fields) if fields else used + json.dumps({"sha256": "0" * 64})
    if isinstance(store, stored.Sqlite):
        store.sql("INSERT INTO sinks SELECT key, value FROM json_each(?)", json.dumps(sinks))
    else:
        create_all(store, {f"{store.base}/sinks/{name}": text for name, text in sinks.items()})
        create_all(store, {f"{store.base}/by-sink/{name}": "" for name in sinks})
    return list(sinks)


def add_records(store, like, ages_ms):
    """Copies the finished record `like`, once for each age of the store. Returns the new ids."""
    model = stored.record(store, like)
    ages = {f"{like}-{uuid.UUID(int=age)}": age for age in ages_ms}
    texts = {xid: json.dumps({**model, "xid": xid, "finished_age_ms": ages[xid]}, separators=",:") for xid in ages}
    if isinstance(store, stored.Sqlite):
        store.sql("INSERT INTO txns SELECT key, 1, 0, ?, value FROM json_each(?)", model["owner"], json.dumps(texts))
        store.sql("INSERT INTO writes SELECT key, body FROM json_each(?), writes WHERE xid = ?", json.dumps(ages), like)
        return list(ages)
    writes = store.zk.get(f"{store.path(like)}/writes")[0].decode() if model.get("has_writes") else None
    spans = {f"{age >> 18:08x}" for age in ages_ms} - set(store.zk.get_children(f"{store.base}/done"))
    znodes = {f"{store.base}/done/{span}": "" for span in spans}
    for xid, age in ages.items():
        znodes[store.path(xid)] = texts[xid]
        znodes[f"{store.base}/done/{age >> 18:08x}/{age:012x}:{xid}"] = ""
        if writes:
            znodes[f"{store.path(xid)}/writes"] = writes
    create_all(store, znodes)
    return list(ages)


class Meter(Relay):
    """Counts the bytes that a server sends."""

    count = 0

    def passed(self, way, data, source, to):
        if way == "down":
            self.count += len(data)
        to.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return super().passed(way, data, source, to)


def restart(node, options):
    node.stop()
    node.options = options
    node.spawn()
    node.wait_up()


@contextlib.contextmanager
def metered(node):
    """Restarts the node with a round of retention each second, and so that bytes_read works."""
    usual = node.options
    node.meters = [Meter(split_url(node.clickhouse.url))]
    options = {**usual, "sink_retention_ms": 1000, "clickhouse": node.meters[0].url}
    if node.store.startswith("zookeeper:"):
        address = node.store.removeprefix("zookeeper:").partition("/")[0]
        node.meters.append(Meter(split_url(f"http://{address}")))
        options["store"] = node.store.replace(address, node.meters[1].url.removeprefix("http://"))
    restart(node, options)
    try:
        yield node
    finally:
        restart(node, usual)
        for meter in node.meters:
            meter.close()


def bytes_read(node):
    """From ZooKeeper, ClickHouse and files. The kernel's figure leaves out what recv() reads."""
    from_files = int(pathlib.Path(f"/proc/{node.process.pid}/io").read_text().split()[1])
    return from_files + sum(meter.count for meter in node.meters)


def await_rounds(node, count=2):
    """Waits for the end of so many rounds of retention, and returns the number of all so far."""
    client = Client(node.url)
    goal = sum(client.metrics(ROUNDS)) + count
    until(lambda: sum(client.metrics(ROUNDS)) >= goal, "rounds of retention", pause=0.25)
    return sum(client.metrics(ROUNDS))


def bytes_per_round(node):
    """Of an idle node with a round each second."""
    first, before = await_rounds(node, 1), bytes_read(node)
    time.sleep(2)
    rounds = await_rounds(node, 1) - first
    return (bytes_read(node) - before) / rounds

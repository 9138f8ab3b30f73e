# SPDX-License-Identifier: Apache-2.0
"""A stopped node's store and staging area as one JSON file, to be put beside another ClickHouse 18.16.

Records name inodes and the data folder. So a snapshot notes them, and they are replaced when it is loaded. So are
the boot and the times, or the unprepared transactions would be rolled back.
"""

import base64
import json
import pathlib
import re
import time

import stored


def _boot():
    return pathlib.Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def _inodes(engine):
    """{name: inode} of the staged parts and of the tables' folders."""
    root = engine.roots()[0]
    found = {path: (root / "chxa" / path).stat().st_ino for path in engine.staged_parts()}
    return found | {table: engine.paths(table)[0].stat().st_ino for table in ("t", "r")}


def _places(engine, url):
    return {"root": str(engine.roots()[0]), "boot": _boot(), "store": url}


def take(engine, url):
    area, places = engine.roots()[0] / "chxa", _places(engine, url)

    def general(text):
        for name, value in reversed(places.items()):
            text = text.replace(value, f"<{name}>")
        return text

    texts, parts = {}, {}
    for path in sorted(path for path in area.rglob("*") if path.is_file()):
        name = str(path.relative_to(area))
        if name.count("/") < 2:
            texts[name] = general(path.read_text())
        else:
            parts[name] = base64.b64encode(path.read_bytes()).decode()
    with stored.opened(url) as store:
        dump = json.loads(general(json.dumps(store.dump())))
    return {"store": dump, "texts": texts, "parts": parts, "inodes": _inodes(engine), "taken": int(time.time())}


def put(snapshot, engine, url):
    """The engine must have the tables, in a database of the same name."""
    area = engine.roots()[0] / "chxa"
    for name in (*snapshot["parts"], *snapshot["texts"]):
        (area / name).parent.mkdir(parents=True, exist_ok=True)
    for name, content in snapshot["parts"].items():
        (area / name).write_bytes(base64.b64decode(content))
    now = _inodes(engine)
    inodes = {str(before): str(now[name]) for name, before in snapshot["inodes"].items()}
    later_ms = (int(time.time()) - snapshot["taken"]) * 1000

    def special(text):
        for name, value in _places(engine, url).items():
            text = text.replace(f"<{name}>", value)
        text = re.sub(r'(_ms":|_ms\\":|begin )(\d{13})', lambda found: f"{found[1]}{int(found[2]) + later_ms}", text)
        return re.sub(r'((?:inode|folder)\\*":)(\d+)', lambda found: found[1] + inodes.get(found[2], found[2]), text)

    for name, text in snapshot["texts"].items():
        (area / name).write_text(special(text))
    with stored.opened(url) as store:
        store.load(json.loads(special(json.dumps(snapshot["store"]))))
        if url.startswith("zookeeper:"):  # a loaded tree has another id, and its versions start over
            store.set("epochs/n1", store.get("epochs/n1"))
            (area / "owner").write_text(f"main/n1 1 {_boot()}\n")

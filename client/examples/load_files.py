#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Loads a folder's files into ClickHouse. Kill it at any moment and start it again: every row is in the table once.

    export CHXA=http://127.0.0.1:8124 CHXA_USER=loader CHXA_PASSWORD=…    # a user of ClickHouse
    export SSL_CERT_FILE=ca.pem    # only for https:// with a CA that the system does not know
    until python3 load_files.py flights-loader db.flights CSVWithNames incoming; do sleep 1; done

The first word names this loader; no other may have that name. Each file is one transaction. Move files into the folder
when they are whole; names that begin with a dot are left alone. Files are loaded in the order of their names, part-9
before part-10. A file may arrive late: the loader remembers the last few hundred names, and reports a file that is
older than these.
"""
import json
import os
import pathlib
import re
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "python"))  # in a checkout, chxa needs no install
import chxa

RECENT_BYTES_MAX = 8000  # the node's meta_bytes_max is 16384


def order(name: str) -> str:
    return re.sub(r"[0-9]+", lambda digits: digits[0].zfill(20), name) + "/" + name


# The offsets: `recent` has the last names that were loaded. Of all other names, those up to `floor` count as loaded,
# unless they are greater than `file`, the greatest loaded name as plain text.
def is_below_floor(offsets: dict, name: str) -> bool:
    return name <= offsets["file"] and order(name) <= order(offsets["floor"])


def with_loaded(offsets: dict, names: list[str]) -> dict:
    """Forgets the first names if there are too many, but none behind these: the floor must not pass a waiting file."""
    recent, floor = sorted(offsets["recent"] + names, key=order), offsets["floor"]
    size, last = len(json.dumps(recent)), max(map(order, names), default="")
    while size > RECENT_BYTES_MAX and order(recent[0]) <= last:
        size -= len(json.dumps(recent[0])) + 2
        floor = max(floor, recent.pop(0), key=order)
    return {"file": max([offsets["file"], *names]), "floor": floor, "recent": recent}


def loaded_names(sink: chxa.Sink, begun: int) -> list[str] | None:
    """From the sink's transactions, if the node still has the records of all."""
    records, page = [], {}
    while page.get("next", True):
        page = sink.node.get("transactions", sink=sink.name, page=page.get("next"))
        records += [record for record in page["transactions"] if record["sink_number"] <= begun]
    if len(records) < begun:
        return None
    return [record["meta"]["file"] for record in records if record["state"] == "Committed"]


def main(loader: str, table: str, file_format: str, folder: str) -> None:
    node = chxa.Node(os.environ.get("CHXA", "http://127.0.0.1:8124"),
                     user=os.environ.get("CHXA_USER", "default"), password=os.environ.get("CHXA_PASSWORD", ""))
    # This stops an older process of this loader, wherever it still runs, and rolls back what it left open.
    sink = chxa.Sink(node, loader)
    checkpoint = node.get(f"sinks/{sink.name}")["checkpoint"]
    files = {entry.name: entry for entry in os.scandir(folder) if entry.is_file() and not entry.name.startswith(".")}
    offsets = {"file": "", "floor": "", "recent": [], **(sink.offsets or {})}
    guessed = set()
    if sink.offsets and "recent" not in sink.offsets:  # offsets of version 0.1 have only `file`
        loaded = loaded_names(sink, checkpoint["sink_number"])
        if loaded is None:
            guessed = {name for name in files if name <= offsets["file"]}
        offsets = with_loaded({**offsets, "floor": offsets["file"]}, loaded or list(guessed))

    for name in sorted(files, key=order):
        if name in guessed or is_below_floor(offsets, name):
            if files[name].stat().st_ctime * 1000 > checkpoint["committed_ms"]:
                print(f"skipped {name}: it may have been loaded before; if not, give it a later name", file=sys.stderr)
        elif name not in offsets["recent"]:
            offsets = with_loaded(offsets, [name])
            with sink.transaction(offsets) as txn, open(files[name], "rb") as rows:  # commits rows and name in one step
                txn.raw_insert(table, insert_block=rows, fmt=file_format)
            print("loaded", name)


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    try:
        main(*sys.argv[1:])
    except (chxa.Error, OSError) as error:
        sys.exit(str(error))  # the next start continues after the last commit

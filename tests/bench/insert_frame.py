# SPDX-License-Identifier: Apache-2.0
"""Inserts a pickled frame, and prints the peak of this process's memory meanwhile, in MB. See frames.py."""

import contextlib
import pathlib
import pickle
import re
import sys

import clickhouse_connect

url, table, method, path, xid = sys.argv[1:]
client = clickhouse_connect.get_client(dsn=url)
with open(path, "rb") as file:
    frame = pickle.load(file)
pathlib.Path("/proc/self/clear_refs").write_text("5")  # forgets the peak so far
with contextlib.ExitStack() as stack:
    if xid:
        import chxa

        client = stack.enter_context(chxa.transaction(client, xid))
    getattr(client, method)(table, frame)
print(int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path("/proc/self/status").read_text())[1]) * 1024 / 1e6)

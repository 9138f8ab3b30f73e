# SPDX-License-Identifier: Apache-2.0
"""Many small inserts with clickhouse-connect. tests/e2e/fixtures/small_inserts.py sends the orders."""
import functools
import sys
import urllib.parse

import clickhouse_connect

OPTIONS = {"default": {}, "clear": {"compress": False}, "zstd": {"compress": "zstd"}}


@functools.cache
def connect(url, variant):
    parts = urllib.parse.urlsplit(url)
    return clickhouse_connect.get_client(host=parts.hostname, port=parts.port, **OPTIONS[variant])


for line in sys.stdin:
    url, table, xid, variant, writes, rows = line.split()
    client = connect(url, variant)
    client.headers.pop("X-Chxa-Transaction", None)
    if xid != "-":
        client.headers["X-Chxa-Transaction"] = xid
    context = client.create_insert_context(table)  # so that no insert asks for the columns again
    for write in range(int(writes)):
        client.insert(data=[[write * int(rows) + n, f"name {n}"] for n in range(int(rows))], context=context)
    print("done", flush=True)

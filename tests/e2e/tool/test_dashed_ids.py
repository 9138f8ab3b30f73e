# SPDX-License-Identifier: Apache-2.0
"""An id may look like an option. The commands that chxa suggests for it must run as they stand."""
from tool import Tool

COLUMNS = "n UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY n"


def test_the_suggested_commit_runs(engine, node, client, table):
    tool = Tool(node.url)
    for done, xid in enumerate(["-1", "--all", "--", "a-b"], 1):
        client.prepared(xid, table, b"1\n")
        (record,) = tool.json("list")["transactions"]
        (command,) = [line for line in record["next"].splitlines() if line.startswith("chxa commit")]
        assert command in tool("show", "--", xid).out
        tool(*command.split()[1:])
        assert engine.count(table) == done

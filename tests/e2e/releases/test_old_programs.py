# SPDX-License-Identifier: Apache-2.0
"""C programs of earlier releases (tests/released) with today's library."""
import struct
import subprocess
import zlib

import pytest

from servers import BUILD

COLUMNS = "n UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY n"


@pytest.mark.parametrize("program", ["binary_7a0c8d8", "source_7a0c8d8", "source_8f42924"])
def test_program(program, engine, node, client, table):
    command = [BUILD / "tests" / program, node.url, f"INSERT INTO {table} FORMAT TSV"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert engine.server.query(f"SELECT n FROM {table} ORDER BY n").split() == ["1", "2", "3", "4"]
    batched = client.get("batched").ok()
    assert (batched["batch"], batched["meta"], batched["quorum"]) == (True, 7, 0)
    assert {record["timeout_ms"] for record in client.list(sink="job")["transactions"]} == {123456}
    assert client.list(unfinished=1)["transactions"] == []


def test_the_binary_passes_no_sizes():
    """Otherwise it was built with today's header, and shows nothing."""
    symbols = subprocess.check_output(["nm", "-D", BUILD / "tests" / "binary_7a0c8d8"], text=True)
    assert "chxa_sink_open@CHXA_1" in symbols
    assert "CHXA_2" not in symbols


def test_a_sink_goes_on_from_a_binary_state(engine, node, client, table, tmp_path):
    """The old program died after its checkpoint: the first transaction is in the state, the second is not."""
    def text(value):
        return struct.pack(">H", len(value)) + value.encode()

    client.prepared("job:1:1:0000abcd", table, b"1\n", sink="job", epoch=1)
    client.prepared("job:1:2:0000abcd", table, b"2\n", sink="job", epoch=1)
    state = b"chxs\1\0" + text("job") + struct.pack(">QQQIQ", 1, 1, 1, 1, 1) + text("job:1:1:0000abcd")
    state += struct.pack(">I", zlib.crc32(state))
    source, checkpoint = tmp_path / "rows", tmp_path / "checkpoint"
    source.write_text("1\n2\n3\n")
    checkpoint.write_bytes(b"1 2 %d\n" % len(state) + state)
    command = [BUILD / "examples" / "file_sink", node.url, "job", f"INSERT INTO {table} FORMAT TSV", source, checkpoint]
    subprocess.run(command, check=True)
    assert engine.server.query(f"SELECT n FROM {table} ORDER BY n").split() == ["1", "2", "3"]

# SPDX-License-Identifier: Apache-2.0
"""Today's library continues from the checkpoint that a sink of the first release has stored."""
import struct
import subprocess
import zlib

from servers import BUILD

COLUMNS = "n UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY n"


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

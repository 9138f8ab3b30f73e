# SPDX-License-Identifier: Apache-2.0
"""syslog-ng: a batch whose answer is lost is sent again, and stored once."""

import pytest

import servers
from recipes import LosingRelay, start_kitchen  # noqa: F401
from rest import until

pytestmark = pytest.mark.only_in("tools")
FILES = servers.CACHE / "syslog-ng"
CONFIG = """@version: 3.38
options { time-reopen(1); use-dns(no); dns-cache(no); };
%s
log { source { file("%s" flags(no-parse) log-iw-size(10000)); }; destination(%s); flags(flow-control); };
"""


class Shipper(servers.Server):
    name = "syslog-ng"

    def command(self):
        files = [f"--{option}={self.folder / option}" for option in ("cfgfile", "persist-file", "pidfile", "control")]
        modules = f"--module-path={FILES}/usr/lib/syslog-ng/3.38"
        return [FILES / "usr/sbin/syslog-ng", "--foreground", "--stderr", "--no-caps", modules, *files]

    def environment(self):
        return {"LD_LIBRARY_PATH": f"{FILES}/usr/lib/syslog-ng", "PATH": "/usr/bin:/bin"}


def test_a_lost_answer_in_mid_load(start_kitchen, home):
    kitchen = start_kitchen("implicit_transactions")
    database = kitchen.engine.database
    replicated = f"ENGINE = ReplicatedMergeTree('/recipes/{database}', 'r1') ORDER BY message"
    kitchen.engine.make("logs", "message String", replicated)
    relay, shipper = LosingRelay(kitchen.http, b'"1999"'), Shipper(home / "shipper")
    lines = shipper.folder / "lines"
    lines.write_text("".join(f"{n}\n" for n in range(3000)))
    destination = kitchen.recipe("Shippers", "", relay.port)
    shipper.folder.joinpath("cfgfile").write_text(CONFIG % (destination, lines, database))
    shipper.spawn()
    try:
        until(lambda: set(kitchen.column("logs", "message")) == set(range(3000)), shipper.log_tail)
    finally:
        shipper.stop()
        relay.close()
    assert relay.has_lost
    assert sorted(kitchen.column("logs", "message")) == list(range(3000))

# SPDX-License-Identifier: Apache-2.0
"""tests/lib/cutproxy.c from Python."""
import subprocess

from rest import until
import servers

# Which bytes to ZooKeeper are ClickHouse's commit of a new part: the request that makes both.
PART_COMMIT = "/log/log- /parts/"


class Proxy:
    """tests/lib/cutproxy.c before a server; tell() takes its commands. Ends with the thread that made it."""

    def __init__(self, port):
        self.process = servers.child(
            [str(servers.BUILD / "tests" / "cutproxy"), f"127.0.0.1:{port}"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.port = int(self.process.stdout.readline().split()[1])
        self.url = f"http://127.0.0.1:{self.port}"

    def ask(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()
        return self.process.stdout.readline().strip()

    def tell(self, command):
        answer = self.ask(command)
        assert answer.startswith("ok"), (command, answer)

    def wait_for_trigger(self, mode, seconds=30):
        """After tell("MODE-on TEXT…"): waits until it was met."""
        until(lambda: self.ask("stat") == f"ok stat {mode}", lambda: f"nothing has met {mode}-on", seconds=seconds, pause=0.01)

    def stop(self):
        self.process.kill()
        self.process.wait()

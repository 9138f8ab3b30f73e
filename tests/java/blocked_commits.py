# SPDX-License-Identifier: Apache-2.0
"""Blocks a commit of a sink, whose transactions a test does not know beforehand."""

import re

from proxies import Relay
from rest import Client, until


class Blockade(Relay):
    """In front of the node, which it restarts. After `begin`, the next commit into t is decided, and then blocked."""

    def __init__(self, engine, node):
        super().__init__(("127.0.0.1", int(node.address.split(":")[1])))
        self.engine, self.client = engine, Client(f"http://{node.address}")
        self.is_armed, self.obstacle = False, None
        self.records = []  # of the transactions that were blocked at each end
        node.stop()
        node.options["advertise"] = self.url
        node.start()

    def passed(self, way, data, source, to):
        if self.is_armed and (commit := re.match(rb"POST /v1/transactions/([^/]+)/commit", data)):
            self.is_armed = False
            self.obstacle = self.engine.obstruct("t", self.client.get(commit[1].decode()).ok())
        return super().passed(way, data, source, to)

    def begin(self):
        self.is_armed = True

    def end(self):
        self.records += until(lambda: self.client.list(blocked=1).ok()["transactions"])
        self.obstacle.rmdir()

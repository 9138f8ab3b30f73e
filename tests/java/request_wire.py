# SPDX-License-Identifier: Apache-2.0
"""Shows what a connector sends."""

from proxies import Relay
from rest import split_url


class Wire(Relay):
    """In front of a node with `forward`. It keeps the heads of the requests, and may hold one of them for good."""

    def __init__(self, node):
        super().__init__(split_url(node.url))
        self.heads = []
        self.hold = None  # "up" or "down"; a part of the request's line; how many such requests pass first
        self.is_holding = False
        self.unanswered = set()

    def passed(self, way, data, source, to):
        if way == "up" and data.startswith((b"POST ", b"PUT ")):
            head = data.split(b"\r\n")[0].decode()
            self.heads.append(head)
            if self.hold and self.hold[1] in head and sum(self.hold[1] in one for one in self.heads) > self.hold[2]:
                self.unanswered.add(source if self.hold[0] == "up" else to)
        if source in self.unanswered:
            self.is_holding = True
            return True
        return super().passed(way, data, source, to)

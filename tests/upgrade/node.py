# SPDX-License-Identifier: Apache-2.0
"""A node that changes its release between two starts."""

import released
import servers
from old_data import PlainClient
from rest import Client


class Node(servers.Chxad):
    start_seconds = 60
    program = None
    fault = None
    wrapper = ()

    def command(self):
        return [*self.wrapper, self.program, *super().command()[1:]]

    def environment(self):
        return {**super().environment(), **({"CHXA_FAULT": self.fault} if self.fault else {})}

    def choose(self, revision=None, fault=None):
        """revision: None for today's build. fault: as server/base/fault.h says."""
        self.kill()
        self.fault = fault
        self.program = released.chxad(revision, bool(fault)) if revision else servers.BUILD / "chxad"

    def run(self, revision=None, fault=None):
        """Kills it, starts that release, and returns a client."""
        self.choose(revision, fault)
        self.start()
        return PlainClient(self.url) if revision else Client(self.url)

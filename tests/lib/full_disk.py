# SPDX-License-Identifier: Apache-2.0
"""tests/lib/preload/full_disk.c from Python."""

import servers
import versions


class Disk:
    """The disk of these servers, from their next start on."""

    def __init__(self, link, *users):
        if any(isinstance(server, servers.ClickHouse) for server in users):
            versions.skip_if_binary("a ClickHouse that obeys LD_PRELOAD")
        self.link = link
        library = servers.BUILD / "tests" / "full_disk.so"
        assert library.exists(), f"{library} was not built, and the loader would pass over it"
        added = {"LD_PRELOAD": str(library), "FULL_DISK": str(link)}
        for server in users:
            server.environment = lambda usual=server.environment: {**usual(), **added}

    def fill(self, folder):
        self.link.symlink_to(folder)

    def free(self):
        self.link.unlink(missing_ok=True)

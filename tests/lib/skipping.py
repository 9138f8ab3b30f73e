# SPDX-License-Identifier: Apache-2.0
"""A chxad whose time a test skips, so that a time-out can be long and still expire at once."""

import struct
import time

import servers

SWEEP_S = 0.3  # above SWEEP_MS of coord.c


class Skipping(servers.Chxad):
    """start_node(…, kind=Skipping). See preload/skipped_time.c."""

    skipped = stops_at = 0

    def environment(self):
        self.folder.joinpath("skipped").touch()
        self.skip(0)
        usual = super().environment()
        return {
            **usual,
            "LD_PRELOAD": str(servers.BUILD / "tests" / "skipped_time.so"),
            "SKIPPED_TIME": str(self.folder / "skipped"),
            "ASAN_OPTIONS": usual.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
        }

    def skip(self, seconds):
        self.skipped += seconds
        with open(self.folder / "skipped", "r+b") as file:
            file.write(struct.pack("qq", self.skipped, self.stops_at))

    def idle(self, seconds):
        """Skips, and waits for the node's next sweep. Until then, a commit assumes that the process was suspended."""
        self.skip(seconds)
        time.sleep(SWEEP_S)

    def stop_clock(self):
        """From now on nothing becomes due, and nothing in its caches expires."""
        self.stops_at = int(time.monotonic()) + 1
        self.skip(0)
        time.sleep(max(0, self.stops_at - time.monotonic()))

    def start_clock(self):
        """The clock also makes up for the time that it stood still."""
        self.stops_at = 0
        self.skip(0)

# SPDX-License-Identifier: Apache-2.0
"""What TLS between a client and chxad costs a large write."""

import subprocess
import time
import urllib.parse

from certificates import Authority
from lab import MANY_PARTS, NO_MERGES, LoadFailed
from parts import BODY_COLUMNS, MB
from rounds import Cell

ROW_BYTES = 128


class Uploads:
    """curl sends a file of zeros to a new node."""

    def __init__(self, lab, engine, store, size):
        self.lab, self.engine, self.store = lab, engine, store
        self.rows = size // ROW_BYTES
        self.table = lab.table(engine, BODY_COLUMNS, "tuple()", f"{MANY_PARTS}, {NO_MERGES}")
        self.authority = Authority(lab.folder)
        self.path = lab.folder / "zeros"
        with self.path.open("wb") as file:
            file.truncate(self.rows * ROW_BYTES)

    def curl(self, method, url, *words):
        command = ["curl", "-sS", "--fail-with-body", "--cacert", self.authority.certificate, "-X", method, *words, url]
        done = subprocess.run(command, check=False, capture_output=True, text=True)
        if done.returncode:
            raise LoadFailed(done.stdout + done.stderr)

    def speed(self, **options):
        """Megabytes a second, of the write alone."""
        url = f"{self.lab.node(self.engine, self.store, fresh=True, **options).url}/v1/transactions/t"
        self.table.empty()
        self.curl("PUT", url)
        began = time.monotonic()
        self.curl("POST", f"{url}/writes?query={urllib.parse.quote(self.table.insert('RowBinary'))}", "-T", self.path)
        seconds = time.monotonic() - began
        self.curl("POST", f"{url}/commit")
        self.table.must_hold(self.rows)
        return self.rows * ROW_BYTES / MB / seconds


def tls(lab, engine, store, size):
    """One large write by curl with TLS, against the same without."""
    bytes_ = size.pick(smoke=4 * MB, short=500 * MB, full=2000 * MB)
    uploads = Uploads(lab, engine, store, bytes_)
    certificate, key = uploads.authority.issue()

    def secure():
        return uploads.speed(tls_certificate=certificate, tls_key=key)

    yield Cell("tls", engine, store, f"{bytes_ / 1000 / MB:g} GB", 1, secure, uploads.speed, "MB/s", processor=False)

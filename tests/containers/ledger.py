# SPDX-License-Identifier: Apache-2.0
"""Writes numbers into the table `events`, and knows which of them it must have, each once."""

import contextlib
import http.client
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

from manual import USERS, login, query
from python_package import chxa
from rest import Client, until
from sandbox import HANG_SECONDS

TABLE = "default.events"
_numbers = itertools.count(100, 2)


def soon(condition, told):
    """Like `until`, for a server that may be away."""

    def holds():
        with contextlib.suppress(OSError, http.client.HTTPException):
            return condition()

    return until(holds, told, HANG_SECONDS, pause=0.5)


def wait_ready(*urls):
    for url in urls:
        soon(lambda: Client(url, timeout=5).request("GET", "/readyz").status == 200, f"{url} is ready")


class Ledger:
    def __init__(self, url, user="loader", rows=()):
        self.url, self.user, self.rows = url, user, list(rows)

    def prepare(self, url=None):
        """Prepares an even and an odd row at that node, and returns the first."""
        number = next(_numbers)
        client = Client(url or self.url, timeout=60, headers=login(self.user))
        xid, body = f"x{number}", f"{number}\n{number + 1}\n".encode()
        self._insist(lambda: client.begin(xid))
        self._insist(lambda: client.write(xid, f"INSERT INTO {TABLE} FORMAT TSV", body, "rows"))
        self.last_record = self._insist(lambda: client.prepare(xid))
        return number

    def commit(self, number):
        client = Client(self.url, timeout=60, headers=login(self.user))
        assert self._insist(lambda: client.commit(f"x{number}"))["state"] == "Committed"
        self.rows += [number, number + 1]

    @staticmethod
    def _insist(send):
        """Repeats a request for as long as the protocol tells a client to."""
        answers = []

        def succeeds():
            answers.append(answer := send())
            assert answer.status < 300 or answer.error["retryable"], answer
            return answer.status in (200, 201)

        soon(succeeds, lambda: answers[-1:])
        return answers[-1]

    def check(self, *urls):
        def stored(url):
            return sorted(map(int, query(url, f"SELECT n FROM {TABLE}", self.user).split()))

        for url in urls or [self.url]:
            soon(lambda: stored(url) == sorted(self.rows), lambda: (url, stored(url), self.rows))

    @contextlib.contextmanager
    def job(self):
        """Lets a sink write -1, -2, -3 … meanwhile. Yields a function that waits for two more commits."""
        stop = threading.Event()

        def goes_on():
            before = len(self.rows)
            until(lambda: running.result() if running.done() else len(self.rows) > before + 1, "the job", HANG_SECONDS)

        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(self._run_job, stop)
            try:
                goes_on()
                yield goes_on
                goes_on()
            finally:
                stop.set()
        running.result()

    def _run_job(self, stop):
        node = chxa.Node(self.url, user=self.user, password=USERS[self.user])
        sink = chxa.Sink(node, "job")
        while not stop.wait(0.5):
            done = sink.offsets or 0
            try:
                with sink.transaction(done + 1) as txn:
                    txn.raw_insert(TABLE, insert_block=f"{-1 - done}\n", fmt="CSV")
            except chxa.Error as error:  # rows that are not prepared go with their pod
                print("the job starts again:", error)
                sink = chxa.Sink(node, "job")
            self.rows.extend(-1 - number for number in range(done, sink.offsets or 0))

# SPDX-License-Identifier: Apache-2.0
"""Leaves a request whose node is frozen.

A node that works may take minutes to answer, and so may a frozen one. A ping tells them apart. A blocked HTTP
library cannot be interrupted, so the request runs in a thread, which is left to its own time-out.
"""

import concurrent.futures
import threading
import time
from collections.abc import Callable, Iterable, Iterator

from . import errors

_WATCH_SECONDS = 2.0  # without progress; then the node gets a ping
_PING_SECONDS = 3.0
_WRITE_PING_SECONDS = 10.0  # a write can go nowhere else before its owner has lost its lock
_PING_AGAIN_SECONDS = 1.0
_REMEMBER_SECONDS = 30.0
_silent_until: dict[str, float] = {}  # by URL; such a node gets a short ping before each request


class Upload:
    """The chunks of a write. After `stop`, its thread reads no more, so that another attempt can have their source."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self.moved = time.monotonic()
        self._chunks, self._lock, self._is_stopped = iter(chunks), threading.Lock(), False

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        with self._lock:
            if self._is_stopped:
                raise errors.Lost("the upload was given up")
            chunk = next(self._chunks)
            self.moved = time.monotonic()
            return chunk

    def stop(self) -> None:
        with self._lock:
            self._is_stopped = True


def watch[T](
    url: str, request: Callable[[], T], ignores_ping: Callable[[float], bool], upload: Upload | None = None
) -> T:
    """Returns what `request` returns. Raises Unreachable or Lost if the node at `url` ignores a ping."""
    if time.monotonic() < _silent_until.get(url, 0) and ignores_ping(_PING_AGAIN_SECONDS):
        raise errors.Unreachable(f"{url}: no answer to a ping")
    future: concurrent.futures.Future[T] = concurrent.futures.Future()

    def run() -> None:
        try:
            future.set_result(request())
        except BaseException as error:
            future.set_exception(error)

    def has_moved() -> bool:
        return upload is not None and time.monotonic() - upload.moved < _WATCH_SECONDS

    threading.Thread(target=run, name="chxa request", daemon=True).start()
    seconds = _PING_SECONDS if upload is None else _WRITE_PING_SECONDS
    try:
        while not concurrent.futures.wait([future], _WATCH_SECONDS).done:
            if not has_moved() and ignores_ping(seconds) and not has_moved() and not future.done():
                _silent_until[url] = time.monotonic() + _REMEMBER_SECONDS
                raise errors.Lost(f"{url}: no answer, and none to a ping")
        return future.result()
    finally:
        if upload is not None:
            upload.stop()

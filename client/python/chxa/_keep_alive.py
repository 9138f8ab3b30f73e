# SPDX-License-Identifier: Apache-2.0
"""Keeps a transaction from the node's idle time-out while its program lives."""

import threading
import weakref
from collections.abc import Callable

from ._error import Error
from ._node import Node, log

_PAUSE_SECONDS_MAX = 60


class KeepAlive:
    """Calls the method `touch` in a thread, until it returns False, its object is dropped, or `stop` is called."""

    def __init__(self, node: Node, xid: str, touch: Callable[[], bool]) -> None:
        self._node, self._xid, self._touch = node, xid, weakref.WeakMethod(touch)
        self._stopped = threading.Event()
        threading.Thread(target=self._run, name=f"chxa keeps {xid} alive", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()

    def _run(self) -> None:
        while not self._stopped.wait(min(self._node.idle_seconds / 4, _PAUSE_SECONDS_MAX)) and self._touch_once():
            pass

    def _touch_once(self) -> bool:
        touch = self._touch()
        try:
            return touch is not None and touch()
        except Error as error:
            # The next insert or the commit reports what this means for the rows.
            log.debug("cannot keep %s alive: %s", self._xid, error)
            return True

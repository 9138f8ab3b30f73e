# SPDX-License-Identifier: Apache-2.0
"""Requests to chxad, retried as proto/PROTOCOL.md says."""

from __future__ import annotations

import base64
import json
import logging
import math
import os
import pickle
import random
import re
import time
import urllib.parse
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, TypeVar, cast

from . import _http, _rows, errors
from ._error import Error
from ._login import Login, is_async

if TYPE_CHECKING:
    from clickhouse_connect.driver.client import Client
    from clickhouse_connect.driver.httpclient import HttpClient

Json = dict[str, Any]
T = TypeVar("T")

log = logging.getLogger("chxa")
_CLASSES = {kind.code: kind for kind in Error.__subclasses__()}
_REDIRECTS_MAX = 5
_WAIT_SECONDS = 5.0  # of one request; then the node answers 202, well before a client's or proxy's time-out


def _error_of(answer: _http.Answer, url: str) -> Error:
    text = answer.data.decode(errors="replace").strip()
    if code := answer.headers.get("x-chxa-error"):  # in ClickHouse's form
        return (_CLASSES.get(code) or _unknown(code, "retry-after" in answer.headers, False))(text)
    try:
        whole = json.loads(text)
        found = whole["error"]
        kind = _CLASSES.get(found["code"]) or _unknown(found["code"], found["retryable"], found["outcome"] == "known")
        error = kind(found["message"])
        error.state = whole.get("state")
        return error
    except (ValueError, LookupError, TypeError):
        if answer.status >= 500 or answer.status in (408, 429):  # from a proxy
            return errors.Lost(f"{url} answered {answer.status}: {text[:200]}")
        return errors.BadAnswer(f"{url} is not chxad; it answered {answer.status}: {text[:200]}")


def _unknown(code: str, retryable: bool, outcome_known: bool) -> Callable[[str], Error]:
    """For a code of a newer chxad, which says by itself whether to retry."""

    def make(message: str) -> Error:
        error = errors.UnknownCode(message)
        error.code, error.retryable, error.outcome_known = code, retryable, outcome_known
        return error

    return make


class Node:
    """A chxad, and how long to try. Threads may share it.

    `target` is a clickhouse-connect client, whose address, user and TLS settings are used. It may
    also be an AsyncClient, or a URL with `user` and `password`; with a URL only `raw_insert`
    and `insert_select` can write. A pickled Node contains the password.

    A request that fails is retried for `retry_seconds`. A commit, and the rollback of a prepared
    transaction, are retried for `wait_seconds`; None is no limit. `get` reads any resource of the
    protocol; the other methods are for this package.
    """

    def __init__(
        self,
        target: Client | str,
        *,
        user: str = "default",
        password: str = "",
        retry_seconds: float = 60,
        wait_seconds: float | None = None,
    ) -> None:
        self.retry_seconds = retry_seconds
        self.wait_seconds = math.inf if wait_seconds is None else wait_seconds
        self.idle_seconds = 600.0  # the node's idle_timeout_ms; older nodes do not tell it
        self.client: HttpClient | None = None
        self._client_pid = os.getpid()
        self._client_login: Login | None = None  # in the place of a client
        if isinstance(target, str):
            if not re.fullmatch(r"https?://[^/@?]+(/[^?]*)?", target):
                raise errors.Misuse("the URL of a node looks like http://HOST:PORT, without a user or a password")
            self.url = target.rstrip("/")
            self._login = {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}
        elif is_async(target) or hasattr(getattr(target, "http", None), "urlopen"):
            if (user, password) != ("default", ""):
                raise errors.Misuse("a client has its own user and password")
            if is_async(target):
                self._client_login = Login.of(target)
            else:
                self.client = cast("HttpClient", target)
            self.url = cast("HttpClient", target).url.rstrip("/")
        else:
            raise errors.Misuse(
                f"expected a URL or the result of clickhouse_connect.get_client(), not {type(target).__name__}"
            )

    def detached(self) -> Node:
        """The same node, on connections that are opened by the process that uses them."""
        node = object.__new__(type(self))
        vars(node).update(vars(self))
        if self.client is not None:
            node.client, node._client_login = None, Login.of(self.client)
        return node

    def __getstate__(self) -> Json:
        state = vars(self.detached())
        try:
            pickle.dumps(state)
        except (TypeError, AttributeError, pickle.PicklingError) as error:
            raise errors.Misuse(
                f"this client's connection cannot be pickled ({error}): give the worker txn.ticket for chxa.join"
            ) from error
        return state

    def connect(self) -> HttpClient | None:
        """The client for this process; None for a URL."""
        return self.retry(self._connect_once, self.retry_seconds)

    def _connect_once(self) -> HttpClient | None:
        if self.client is not None and os.getpid() != self._client_pid:
            return Login.of(self.client).client()
        return self._client_login.client() if self._client_login else self.client

    def get(self, path: str, **parameters: object) -> Json:
        """GET /v1/`path`."""
        return self.retry(lambda: self._json("GET", f"{self.url}/v1/{path}", parameters)[1], self.retry_seconds)

    def find(self, xid: str) -> Json | None:
        """The record of a transaction; None if the node does not know it."""
        try:
            return self.get(f"transactions/{xid}")
        except errors.TxnNotFound:
            return None

    def begin(self, xid: str, body: Json, headers: Mapping[str, str], *, alone: bool = True) -> None:
        attempts = 0

        def send() -> tuple[int, Json]:
            nonlocal attempts
            attempts += 1
            return self._json("PUT", f"{self.url}/v1/transactions/{xid}", {}, body, headers)

        if self.retry(send, self.retry_seconds)[0] != 201 and attempts == 1 and alone:
            raise errors.Fenced(f"another writer has begun {xid}")

    def touch(self, xid: str, body: Json, headers: Mapping[str, str]) -> bool:
        """Restarts the idle time by repeating the begin, without retries. False: the transaction is not open."""
        url = f"{self.url}/v1/transactions/{xid}"
        try:
            if self._json("GET", url, {})[1].get("state") != "Initialized":
                return False
        except errors.TxnNotFound:
            return False  # a begin would make a new one
        if self._json("PUT", url, {}, body, headers)[0] == 201:
            raise errors.PartsLost(f"the node has forgotten {xid} and its writes")
        return True

    def write(self, rows: _rows.Rows, parameters: Mapping[str, object]) -> None:
        """The transaction is named in the URL, which no proxy drops, and never on the client."""
        client = self.connect()
        defaults = {**client.params, "database": client.database} if client else {}
        parameters = {**defaults, **parameters, "query": rows.query, "session_id": None, "query_id": None}
        headers = {"Content-Type": "application/octet-stream"} | (
            {"Content-Encoding": rows.encoding} if rows.encoding else {}
        )

        def send() -> _http.Answer:
            try:
                return self._send("POST", f"{self.url}/", parameters, headers, rows.body(), is_long=rows.is_long)
            except Error as error:
                if rows.failure:
                    raise rows.failure from None
                rows.maybe_staged |= not error.outcome_known
                raise

        summary = self.retry(send, self.retry_seconds).headers.get("x-clickhouse-summary")
        if summary and rows.count is None:
            rows.count = int(json.loads(summary)["written_rows"])

    def operate(
        self,
        path: str,
        body: Json,
        *,
        decided: bool = False,
        seconds: float | None = None,
        writes: int | None = None,
        **parameters: object,
    ) -> Json:
        """POSTs /v1/`path` until it has finished. A 202 is no failure, so only `wait_seconds` limits those.

        With `writes`, a node that has fewer refuses a prepare or a commit.
        """
        headers = {} if writes is None else {"X-Chxa-Writes": str(writes)}
        ends = time.monotonic() + (self.wait_seconds if seconds is None else seconds)

        def send() -> tuple[int, Json]:
            wait_ms = int(1000 * max(0.5, min(_WAIT_SECONDS, ends - time.monotonic())))
            return self._json("POST", f"{self.url}/v1/{path}", {**parameters, "wait_ms": wait_ms}, body, headers)

        status = 0
        while True:
            patience = ends - time.monotonic() if decided or seconds is not None else self.retry_seconds
            status, answer = self.retry(send, patience, known=status != 202)
            if status != 202:
                return answer
            pending = errors.Pending(f"{path} is still running: {answer.get('reason') or answer.get('state')}")
            if time.monotonic() >= ends:
                raise pending
            log.warning("%s", pending)
            time.sleep(0.1)

    def _json(
        self,
        method: str,
        url: str,
        parameters: Mapping[str, object],
        body: Json | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> tuple[int, Json]:
        answer = self._send(method, url, parameters, headers or {}, None if body is None else json.dumps(body).encode())
        if (idle_ms := answer.headers.get("x-chxa-idle-timeout-ms", "")).isdecimal():
            self.idle_seconds = int(idle_ms) / 1000
        try:
            return answer.status, dict(json.loads(answer.data))
        except (ValueError, TypeError):
            raise errors.BadAnswer(f"{url} is not chxad; it answered {answer.data[:200]!r}") from None

    def _send(
        self,
        method: str,
        url: str,
        parameters: Mapping[str, object],
        headers: Mapping[str, str],
        body: _http.Body,
        *,
        is_long: bool = False,
    ) -> _http.Answer:
        """One attempt, with its redirects. Raises unless the answer is 2xx."""
        given = {
            name: int(value) if isinstance(value, bool) else value
            for name, value in parameters.items()
            if value is not None
        }
        target = f"{url}?{urllib.parse.urlencode(given)}"
        client = self._connect_once()
        for _ in range(_REDIRECTS_MAX):
            if client is None:
                answer = _http.directly(method, target, {**self._login, **headers}, body, is_long=is_long)
            else:
                answer = _http.through_client(client, method, target, headers, body, is_long=is_long)
            if 200 <= answer.status < 300:
                return answer
            if answer.status != 307 or "location" not in answer.headers or not isinstance(body, bytes):
                error = _error_of(answer, url)
                if (pause := answer.headers.get("retry-after", "")).isdecimal():
                    error.retry_after_seconds = int(pause)
                raise error
            target = answer.headers["location"]
            if self.url.startswith("https:") and not target.startswith("https:"):
                raise errors.Credentials(
                    f"the owner at {target} would get the password in clear; give that node TLS, too"
                )
        raise errors.Redirects(f"{url} was redirected {_REDIRECTS_MAX} times")

    @staticmethod
    def retry(attempt: Callable[[], T], seconds: float, known: bool = True) -> T:
        """Repeats `attempt` while its error is retryable, for `seconds` from the first failure."""
        ends, pause = math.inf, 0.1
        while True:
            try:
                return attempt()
            except Error as error:
                # An earlier attempt may have got through. Only a final answer that saw the transaction settles that.
                if error.retryable or not error.state:
                    known = error.outcome_known = known and error.outcome_known
                ends = min(ends, time.monotonic() + seconds)
                if not error.retryable or time.monotonic() + error.retry_after_seconds >= ends:
                    raise
                log.warning("%s; retrying", error)
                time.sleep(max(error.retry_after_seconds, min(pause * random.uniform(0.5, 1), ends - time.monotonic())))
                pause = min(2 * pause, 10)


def as_node(target: Client | Node) -> Node:
    if is_async(target):
        raise errors.Misuse("these calls would block the event loop; with an AsyncClient, use those of chxa.aio")
    return target if isinstance(target, Node) else Node(target)

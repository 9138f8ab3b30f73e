# SPDX-License-Identifier: Apache-2.0
"""Requests to chxad, retried as proto/PROTOCOL.md says."""

import base64
import contextlib
import dataclasses
import functools
import json
import logging
import math
import os
import pickle
import random
import re
import threading
import time
import urllib.parse
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

from . import _http, _queries, _rows, _session, _watch, errors
from ._error import Error
from ._login import Login, is_async, session_of

if TYPE_CHECKING:
    from clickhouse_connect.driver.client import Client
    from clickhouse_connect.driver.httpclient import HttpClient
    from clickhouse_connect.driver.query import QueryResult

Json = dict[str, Any]

log = logging.getLogger("chxa")
_CLASSES = {kind.code: kind for kind in Error.__subclasses__()}
NO_TABLE = (60, 81)  # ClickHouse does not know the table, or its database
_REDIRECTS_MAX = 5
_WAIT_SECONDS = 5.0  # of one request; then the node answers 202, well before a client's or proxy's time-out
_TAKEOVER_SECONDS = 30.0  # another node stands in for a dead owner; so the pauses stay short for this long
_TAKEOVER_PAUSE_SECONDS = 1.0
_AWAY = (errors.Unreachable, errors.Lost, errors.NotReady, errors.ClickhouseUnavailable)
_TRY_ANOTHER = (*_AWAY, errors.NotOwner, errors.StoreUnavailable)
_turns: weakref.WeakValueDictionary[tuple[int, object], threading.Semaphore] = weakref.WeakValueDictionary()
_turns_lock = threading.Lock()


def _error_of(answer: _http.Answer, url: str) -> Error:
    text = answer.data.decode(errors="replace").strip()
    if code := answer.headers.get("x-chxa-error"):  # in ClickHouse's form
        error = (_CLASSES.get(code) or _unknown(code, "retry-after" in answer.headers, False))(text)
        error.causes = tuple(json.loads(answer.headers.get("x-chxa-causes", "[]")))
        return error
    try:
        whole = json.loads(text)
        found = whole["error"]
        kind = _CLASSES.get(found["code"]) or _unknown(found["code"], found["retryable"], found["outcome"] == "known")
        error = kind(found["message"])
        error.state = whole.get("state")
        error.causes = tuple(found.get("causes", ()))
        return error
    except ValueError, LookupError, TypeError:
        if answer.status == 413:
            return errors.BadAnswer(
                f"{url} answered 413: a proxy in front of chxad limits the size of a body. "
                "Raise that limit; in nginx it is client_max_body_size"
            )
        if answer.status == 504:
            return errors.Lost(
                f"{url} answered 504: a proxy in front of chxad did not wait for the answer. "
                "Raise its time-out, such as nginx's proxy_read_timeout or HAProxy's timeout server"
            )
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


def has_code(error: Exception, *codes: int) -> bool:
    """True if clickhouse-connect reports one of these errors of ClickHouse."""
    is_clients = type(error).__module__.startswith("clickhouse_connect.")
    return is_clients and any(re.search(rf"\bcode:? {code}\b", str(error), re.IGNORECASE) for code in codes)


def _turn_in(session: object) -> contextlib.AbstractContextManager[object]:
    """ClickHouse runs one query of a session at a time, and refuses others. So ours wait for each other."""
    if not session:
        return contextlib.nullcontext()
    with _turns_lock:
        return _turns.setdefault((os.getpid(), session), threading.Semaphore())


def _urls(given: str | Sequence[str]) -> list[str]:
    urls = re.split(r",\s*(?=https?://)", given) if isinstance(given, str) else list(given)
    if not all(isinstance(url, str) and re.fullmatch(r"https?://[^/@?,]+(/[^?]*)?", url) for url in urls):
        raise errors.Misuse("the URL of a node looks like http://HOST:PORT, without a user or a password")
    return [url.rstrip("/") for url in urls]


class Node:
    """A chxad, and how long to try. Threads may share it.

    `target` is a clickhouse-connect client, whose address, user and TLS settings are used. It may
    also be an AsyncClient, or a URL with `user` and `password`; with a URL only `raw_insert`
    and `insert_select` can write. A pickled Node contains the password.

    `target` may be a list of URLs, and `others` adds URLs to a client. They are nodes of one cluster.
    Requests go to `url`, which moves to the next node when one fails.

    A request that fails is retried for `retry_seconds`. A commit, and the rollback of a prepared
    transaction, are retried for `wait_seconds`; None is no limit. `get` reads any resource of the
    protocol; the other methods are for this package.
    """

    def __init__(
        self,
        target: Client | str | Sequence[str],
        *,
        others: str | Sequence[str] = (),
        user: str = "default",
        password: str = "",
        retry_seconds: float = 60,
        wait_seconds: float | None = None,
    ) -> None:
        self.retry_seconds = retry_seconds
        self.wait_seconds = math.inf if wait_seconds is None else wait_seconds
        self.idle_seconds = 600.0  # the node's idle_timeout_ms, until an answer tells it
        self.client: HttpClient | None = None
        self._client_pid = os.getpid()
        self._client_login: Login | None = None  # in the place of a client
        self._session_id: str | None = None  # of the client in whose place that is
        self.queries: _queries.Queries | None = None  # those that the program sends with its client
        if isinstance(target, str) or (isinstance(target, list | tuple) and target):
            urls = _urls(target)
            self._login = {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}
        elif is_async(target) or hasattr(getattr(target, "http", None), "urlopen"):
            if (user, password) != ("default", ""):
                raise errors.Misuse("a client has its own user and password")
            if is_async(target):
                self._client_login, self._session_id = Login.of(target), session_of(target)
            else:
                self.client = cast("HttpClient", target)
            self.queries = _queries.Queries.of(target)
            urls = [cast("HttpClient", target).url.rstrip("/")]
        else:
            raise errors.Misuse(
                f"expected a URL or the result of clickhouse_connect.get_client(), not {type(target).__name__}"
            )
        self.urls = list(dict.fromkeys(urls + _urls(others)))
        self.url = self.urls[0]
        if len({url.startswith("https:") for url in self.urls}) > 1:
            raise errors.Misuse("all nodes must have https, or none")
        self._is_one_cluster = len(self.urls) == 1
        self._held: _session.Held = {}  # by the client's session, when we last saw it
        self._carried: _session.Held = {}  # a worker: by the session of the transaction's client
        if self.client is not None and self.urls[1:]:  # its node may be gone before the first begin
            with contextlib.suppress(Error):
                self._read_session(self.url)

    def detached(self) -> Node:
        """The same node, on connections that are opened by the process that uses them."""
        node = object.__new__(type(self))
        vars(node).update(vars(self), _session_id=self._session(), queries=None)
        if self.client is not None:
            node.client, node._client_login = None, Login.of(self.client)
        return node

    def carrying(self, held: _session.Held) -> Node:
        """The same node for a worker, whose writes get what another client's session holds."""
        node = object.__new__(type(self))
        vars(node).update(vars(self), _carried=held)
        return node

    def __getstate__(self) -> Json:
        state = vars(self.detached()) | {"_session_id": None}
        try:
            pickle.dumps(state)
        except (TypeError, AttributeError, pickle.PicklingError) as error:
            raise errors.Misuse(
                f"this client's connection cannot be pickled ({error}): give the worker txn.ticket for chxa.join"
            ) from error
        return state

    def connect(self) -> HttpClient | None:
        """The client for this process; None for a URL."""
        return self._read(self._connect_once)

    def _connect_once(self, url: str) -> HttpClient | None:
        """Its connections lead to any node."""
        return self.client if self.client is not None and os.getpid() == self._client_pid else self._client_at(url)

    def _client_at(self, url: str) -> HttpClient | None:
        """Its own queries go to this node."""
        if self.client is not None and os.getpid() == self._client_pid and url == self.urls[0]:
            return self.client
        login = self._login_of_client()
        return None if login is None else self._watched(url, dataclasses.replace(login, url=url).client)

    def _login_of_client(self) -> Login | None:
        return self._client_login if self.client is None else Login.of(self.client)

    def query_with[T](self, query: Callable[[HttpClient, dict[str, object]], T]) -> T:
        """Calls `query` with a client of a node that answers, and the settings that give it the session's database.

        Only if `connect` returns a client.
        """

        def attempt(url: str) -> T:
            client, session = cast("HttpClient", self._client_at(url)), self._session_at(url)
            held = self._held_at(url)
            settings: dict[str, object] = {"database": held["database"][0]} if "database" in held else {}
            if session:
                settings["session_id"] = session
            with _turn_in(session):
                return self._watched(url, functools.partial(query, client, settings))

        return self._read(attempt)

    def query(self, xid: str | None, query: str, **arguments: Any) -> QueryResult:
        """A read of that transaction, or of none, with the client's session. Its rows have arrived."""

        def attempt(url: str) -> QueryResult:
            client, session = cast("HttpClient", self._client_at(url)), self._session_at(url)
            held = {name: values[0] if len(values) == 1 else values for name, values in self._held_at(url).items()}
            given = {**held, "session_id": session, "chxa_txn": xid}
            own = arguments.get("settings") or {}
            parameters = {name: value for name, value in given.items() if value is not None and name not in own}

            def read() -> QueryResult:
                result = _queries.with_parameters(client, parameters, lambda: client.query(query, **arguments))
                _ = result.result_set
                return result

            with _turn_in(session):
                return self._watched(url, read)

        return self._read(attempt)

    def _read[T](self, attempt: Callable[[str], T]) -> T:
        """A request through clickhouse-connect. It passes once by each server that has no tables yet."""
        lacking: set[str] = set()

        def read(url: str) -> T:
            try:
                return attempt(url)
            except Exception as error:
                if not has_code(error, *NO_TABLE) or url in lacking or len(lacking) == len(self.urls) - 1:
                    raise
                lacking.add(url)
                raise errors.NotReady(f"{url}: {error}") from error

        return self._request(read)

    def require_one_cluster(self) -> None:
        """A sink would find other offsets in each store. Nodes that do not answer now are left out."""
        members: dict[str, set[tuple[str, str]]] = {}
        for url in () if self._is_one_cluster else self.urls:
            try:
                nodes = self._json("GET", url, "/v1/nodes", {})[1]["nodes"]
            except Error as error:
                if not error.retryable:
                    raise
                continue
            members[url] = {(node["node"], node["url"]) for node in nodes}
            if members[url].isdisjoint(members[first := next(iter(members))]):
                raise errors.Misuse(
                    f"{first} and {url} do not share a store, so rows would double: "
                    f"give both nodes the same ZooKeeper, or use only one address"
                )
        self._is_one_cluster |= len(members) == len(self.urls)

    def get(self, path: str, **parameters: object) -> Json:
        """GET /v1/`path`."""
        return self._request(lambda url: self._json("GET", url, f"/v1/{path}", parameters)[1])

    def post(self, path: str, body: Json) -> Json:
        """POSTs a question to /v1/`path`."""
        return self._request(lambda url: self._json("POST", url, f"/v1/{path}", {}, body)[1])

    def find(self, xid: str) -> Json | None:
        """The record of a transaction; None if the node does not know it."""
        try:
            return self.get(f"transactions/{xid}")
        except errors.TxnNotFound:
            return None

    def begin(self, xid: str, body: Json, headers: Mapping[str, str], *, alone: bool = True) -> None:
        attempts = 0

        def send(url: str) -> tuple[int, Json]:
            nonlocal attempts
            attempts += 1
            # A node may send the begin elsewhere, until all others have done so.
            choice = {"X-Chxa-Fail-Over": "next" if attempts < len(self.urls) else "last"} if self.urls[1:] else {}
            return self._json("PUT", url, f"/v1/transactions/{xid}", {}, body, {**headers, **choice})

        status, record = self._request(send)
        if status != 201 and attempts == 1 and alone:
            raise errors.Fenced(f"another writer has begun {xid}")
        # A repeated begin gets the record that exists, whatever it asks for.
        if any(body.get(name, 1) > record.get(name, 1) for name in ("copies", "copies_min")):
            raise errors.WrongState(f"{xid} was begun with fewer copies than were asked for")

    def touch(self, xid: str, body: Json, headers: Mapping[str, str]) -> bool:
        """Restarts the idle time by repeating the begin, without retries. False: the transaction is not open."""
        path = f"/v1/transactions/{xid}"
        try:
            if self._anywhere(lambda url: self._json("GET", url, path, {}))[1].get("state") != "Initialized":
                return False
        except errors.TxnNotFound:
            return False  # a begin would make a new one
        if self._anywhere(lambda url: self._json("PUT", url, path, {}, body, headers))[0] == 201:
            raise errors.PartsLost(f"the node has forgotten {xid} and its writes")
        return True

    def write(self, rows: _rows.Rows, parameters: Mapping[str, object]) -> None:
        """The transaction is named in the URL, and never on the client."""
        client = self.connect()
        defaults = {name: value for name, value in client.params.items() if name != "session_id"} if client else {}
        if client and client.database:
            defaults["database"] = client.database
        headers = {"Content-Type": "application/octet-stream"} | (
            {"Content-Encoding": rows.encoding} if rows.encoding else {}
        )

        def send(url: str) -> _http.Answer:
            given = {**defaults, **self._held_at(url), "session_id": self._session_at(url), **parameters}
            given |= {"query": rows.query, "query_id": None}
            try:
                with contextlib.ExitStack() as turn:
                    turn.enter_context(_turn_in(given["session_id"]))
                    if not rows.is_query:  # chxad only looks at the session, so threads send rows at the same time
                        turn.close()
                    return self._send("POST", url, "/", given, headers, rows.body(), is_long=rows.is_query)
            except Error as error:
                if rows.failure:
                    raise rows.failure from None
                rows.maybe_staged |= not error.outcome_known
                raise

        answer = self._request(self._moving(str(parameters["chxa_txn"]), send))
        summary = answer.headers.get("x-clickhouse-summary")
        if summary and rows.count is None:
            rows.count = int(json.loads(summary)["written_rows"])

    def held(self) -> _session.Held:
        """What the client's session holds. After a fail-over: what it held before."""
        if self._session() and self.url == self.urls[0]:
            self._read(self._read_session)
        return self._held

    def _read_session(self, url: str) -> None:
        if session := self._session_at(url):
            with _turn_in(session):
                self._held = _session.read(
                    self._connect_once(url),
                    session,
                    lambda parameters: self._send("POST", url, "/", parameters, {}, _session.QUERY).data,
                )

    def _session_at(self, url: str) -> str | None:
        return self._session() if url == self.urls[0] else None

    def _held_at(self, url: str) -> _session.Held:
        """What a request to this node must bring along."""
        return self._carried if self._session_at(url) else self._held | self._carried

    def _session(self) -> str | None:
        """The client's session. A forked process must not share it."""
        if os.getpid() != self._client_pid:
            return None
        return self._session_id if self.client is None else session_of(self.client)

    def operate(
        self,
        path: str,
        body: Json,
        *,
        decided: bool = False,
        seconds: float | None = None,
        writes: int | None = None,
        leaves: str | None = None,
        is_final: Callable[[], bool] | None = None,
        **parameters: object,
    ) -> Json:
        """POSTs /v1/`path` until it has finished. A 202 is no failure, so only `wait_seconds` limits those.

        With `writes`, a node that has fewer refuses a prepare or a commit. The transaction `leaves` may still be open,
        and does not wait for an owner without ClickHouse. `is_final` can end the retries of a blocked commit.
        """
        headers = {} if writes is None else {"X-Chxa-Writes": str(writes)}
        ends = time.monotonic() + (self.wait_seconds if seconds is None else seconds)

        def send(url: str) -> tuple[int, Json]:
            wait_ms = int(1000 * max(0.5, min(_WAIT_SECONDS, ends - time.monotonic())))
            try:
                return self._json("POST", url, f"/v1/{path}", {**parameters, "wait_ms": wait_ms}, body, headers)
            except errors.Blocked as error:
                if {"rows_changed", "overtaken"} & set(error.causes):  # it is undecided, and only a rollback is left
                    error.retryable, error.outcome_known = False, "still_open" in error.causes
                elif is_final and "table_altered" in error.causes and is_final():
                    error.retryable = False
                    error.args = (f"{error.args[0]}. Run the job again: it then starts over",)
                raise

        status, attempt = 0, send if leaves is None else self._moving(leaves, send)
        while True:
            patience = ends - time.monotonic() if decided or seconds is not None else self.retry_seconds
            status, answer = self._request(attempt, patience, known=status != 202)
            if status != 202:
                return answer
            pending = errors.Pending(f"{path} is still running: {answer.get('reason') or answer.get('state')}")
            if time.monotonic() >= ends:
                raise pending
            log.warning("%s", pending)
            time.sleep(0.1)

    def _moving[T](self, xid: str, attempt: Callable[[str], T]) -> Callable[[str], T]:
        """`attempt`, for an open transaction. If that has no write yet, it moves on from an owner that has left it."""
        moves_left = len(self.urls) if self.urls[1:] else 0
        gives_up = False

        def moving(url: str) -> T:
            nonlocal moves_left, gives_up
            try:
                return attempt(url)
            except errors.NotReady as error:
                # An owner that only restarts, or looks for its store, is soon back with the writes.
                gives_up |= "clickhouse_away" in error.causes
                failure: Error = error
            except (errors.NotOwner, errors.OwnerUnavailable, errors.WrongState) as error:
                failure = error
            # Only WrongState ends the round, so then the other nodes are asked, too.
            others = [other for other in self.urls if other != url and isinstance(failure, errors.WrongState)]
            for node in [url, *others] if moves_left else ():
                try:
                    self._json("POST", node, f"/v1/transactions/{xid}/move", {"give_up": gives_up})
                except Error:
                    continue
                moves_left -= 1
                return moving(node)
            raise failure

        return moving

    def _json(
        self,
        method: str,
        url: str,
        path: str,
        parameters: Mapping[str, object],
        body: Json | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> tuple[int, Json]:
        data = None if body is None else json.dumps(body).encode()
        answer = self._send(method, url, path, parameters, headers or {}, data)
        if (idle_ms := answer.headers.get("x-chxa-idle-timeout-ms", "")).isdecimal():
            self.idle_seconds = int(idle_ms) / 1000
        try:
            return answer.status, dict(json.loads(answer.data))
        except ValueError, TypeError:
            raise errors.BadAnswer(f"{url}{path} is not chxad; it answered {answer.data[:200]!r}") from None

    def _send(
        self,
        method: str,
        url: str,
        path: str,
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
        node, target = url, f"{url}{path}?{urllib.parse.urlencode(given, doseq=True)}"
        try:
            client = self._connect_once(url)
        except Exception as refusal:
            if not has_code(refusal, *NO_TABLE):
                raise
            client = self.connect()  # at a server that has its database
        upload = None if body is None or isinstance(body, bytes) else _watch.Upload(body)

        def exchange(target: str) -> _http.Answer:
            if client is None:
                return _http.directly(method, target, {**self._login, **headers}, upload or body, is_long=is_long)
            return _http.through_client(client, method, target, headers, upload or body, is_long=is_long)

        for _ in range(_REDIRECTS_MAX):
            answer = self._watched(node, functools.partial(exchange, target), upload)
            if 200 <= answer.status < 300:
                return answer
            if answer.status != 307 or "location" not in answer.headers or not isinstance(body, bytes):
                error = _error_of(answer, url + path)
                if (pause := answer.headers.get("retry-after", "")).isdecimal():
                    error.retry_after_seconds = int(pause)
                raise error
            target = answer.headers["location"]
            node = _http.origin(target)
            if self.url.startswith("https:") and not target.startswith("https:"):
                raise errors.Credentials(
                    f"the owner at {target} would get the password in clear; give that node TLS, too"
                )
        raise errors.Redirects(f"{url}{path} was redirected {_REDIRECTS_MAX} times")

    def _watched[T](self, url: str, request: Callable[[], T], upload: _watch.Upload | None = None) -> T:
        """Leaves a frozen node, if there is another one."""
        if len(self.urls) == 1 and url == self.url:
            return request()

        def ignores_ping(seconds: float) -> bool:
            login = self._login_of_client()
            return _http.ignores_ping(login and login.pool(), url, seconds)

        return _watch.watch(url, request, ignores_ping, upload)

    def _anywhere[T](self, attempt: Callable[[str], T]) -> T:
        """Calls `attempt` with one URL after the other, until a node serves it. That is how a write finds its owner."""
        first = self.url
        failures: list[Error] = []
        for url in [first] if len(self.urls) == 1 else sorted(self.urls, key=lambda url: url != first):
            try:
                result = attempt(url)
            except _TRY_ANOTHER as error:
                failures.append(error)
            except Error as error:
                if error.retryable or not error.state:
                    error.outcome_known &= all(failure.outcome_known for failure in failures)
                raise
            else:
                self.url = url
                return result
        raise min(failures, key=lambda failure: (failure.outcome_known, not failure.retryable))

    def _request[T](self, attempt: Callable[[str], T], seconds: float | None = None, known: bool = True) -> T:
        """Retries `attempt` at all nodes."""
        seconds = self.retry_seconds if seconds is None else seconds
        return self.retry(lambda: self._anywhere(attempt), seconds, known, has_others=len(self.urls) > 1)

    @staticmethod
    def retry[T](attempt: Callable[[], T], seconds: float, known: bool = True, *, has_others: bool = False) -> T:
        """Repeats `attempt` while its error is retryable, for `seconds` from the first failure."""
        ends, hurry_ends, pause = math.inf, math.inf, 0.1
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
                is_away = isinstance(error, _AWAY) and has_others
                if is_away or isinstance(error, errors.OwnerUnavailable | errors.MemberUnavailable):
                    hurry_ends = min(hurry_ends, time.monotonic() + _TAKEOVER_SECONDS)
                    pause = min(pause, _TAKEOVER_PAUSE_SECONDS) if time.monotonic() < hurry_ends else pause
                time.sleep(max(error.retry_after_seconds, min(pause * random.uniform(0.5, 1), ends - time.monotonic())))
                pause = min(2 * pause, 10)


def as_node(target: Client | Node) -> Node:
    if is_async(target):
        raise errors.Misuse("these calls would block the event loop; with an AsyncClient, use those of chxa.aio")
    return target if isinstance(target, Node) else Node(target)

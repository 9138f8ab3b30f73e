# SPDX-License-Identifier: Apache-2.0
"""One HTTP exchange, through a client's connection pool or through the standard library.

An exchange returns any answer that arrived whole. Otherwise it raises Unreachable if nothing was
sent, Lost if something may have been, or Credentials if a certificate was refused. It never retries.
"""

import contextlib
import http.client
import socket
import ssl
import time
import urllib.parse
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from . import errors

if TYPE_CHECKING:
    from clickhouse_connect.driver.httpclient import HttpClient

Body = bytes | Iterable[bytes] | None
TIMEOUT_SECONDS = 300


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]  # the names are in lower case
    data: bytes


def _answer(status: int, headers: Iterable[tuple[str, str]], data: bytes) -> Answer:
    fields = {name.lower(): value for name, value in headers}
    # http.client takes the end of a connection for the end of a head.
    if not data and not fields.keys() & {"content-length", "transfer-encoding"}:
        raise errors.Lost("the answer was cut short")
    return Answer(status, fields, data)


def origin(url: str) -> str:
    return "{}://{}".format(*urllib.parse.urlsplit(url)[:2])


def through_client(
    client: HttpClient, method: str, url: str, headers: Mapping[str, str], body: Body, *, is_long: bool = False
) -> Answer:
    """With the client's user, certificates, proxy and time-outs. The client is not changed.

    The answer to a long request may take any time.
    """
    from urllib3 import Timeout, exceptions

    headers = {**client.headers, **headers}
    if client.server_host_name:
        headers["Host"] = client.server_host_name
    try:
        answer = client.http.request(
            method,
            url,
            body=body,
            headers=headers,
            timeout=Timeout(connect=client.timeout.connect_timeout, read=None) if is_long else client.timeout,
            retries=False,
            redirect=False,
            assert_same_host=False,
        )
    except exceptions.HTTPError as error:
        if error.args and isinstance(error.args[0], ssl.SSLCertVerificationError):
            raise errors.Credentials(f"{origin(url)}: {error}") from error
        unsent = isinstance(error, exceptions.ConnectTimeoutError | exceptions.NewConnectionError)
        raise (errors.Unreachable if unsent else errors.Lost)(f"{origin(url)}: {error}") from error
    return _answer(answer.status, answer.headers.items(), answer.data)


def directly(method: str, url: str, headers: Mapping[str, str], body: Body, *, is_long: bool = False) -> Answer:
    parts = urllib.parse.urlsplit(url)
    kind = http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
    with contextlib.closing(kind(parts.netloc, timeout=TIMEOUT_SECONDS)) as connection:
        try:
            connection.connect()
        except ssl.SSLCertVerificationError as error:
            raise errors.Credentials(f"{origin(url)}: {error}") from error
        except OSError as error:
            raise errors.Unreachable(f"{origin(url)}: {error}") from error
        try:
            # The node may refuse a request before it has read the body. Its answer says why.
            with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
                connection.request(method, f"{parts.path}?{parts.query}", body, dict(headers))
            if is_long and connection.sock:
                connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
                connection.sock.settimeout(None)
            answer = connection.getresponse()
            return _answer(answer.status, answer.getheaders(), answer.read())
        except (OSError, http.client.HTTPException) as error:
            raise errors.Lost(f"{origin(url)}: {error!r}") from error


def ignores_ping(pool: Any, url: str, seconds: float) -> bool:
    """True if the node at `url` does not react for that long. `pool` is one of urllib3, or None.

    A refused connection is a reaction: a node that stops still answers the requests that it has.
    """
    begun, parts = time.monotonic(), urllib.parse.urlsplit(url)
    if pool is None:
        kind = http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
        with contextlib.suppress(OSError, http.client.HTTPException):
            with contextlib.closing(kind(parts.netloc, timeout=seconds)) as connection:
                connection.request("GET", f"{parts.path}/healthz")
                connection.getresponse()
            return False
    else:
        from urllib3 import exceptions

        with contextlib.suppress(exceptions.HTTPError), pool:
            pool.request("GET", f"{url}/healthz", timeout=seconds, retries=False, assert_same_host=False)
            return False
    return time.monotonic() - begun >= seconds

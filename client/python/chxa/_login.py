# SPDX-License-Identifier: Apache-2.0
"""Connects as a given client of clickhouse-connect does, where that client cannot be used.

A client cannot be pickled, a forked one shares its sockets with the parent, and an AsyncClient belongs to its event
loop. Only this file reads private attributes of clickhouse-connect; the tests run it on the oldest and newest version.
"""

import base64
import dataclasses
import functools
import inspect
import os
import urllib.parse
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from . import errors

if TYPE_CHECKING:
    from clickhouse_connect.driver.httpclient import HttpClient

_POOLS_MAX = 10  # urllib3's default


def is_async(client: object) -> bool:
    return inspect.iscoroutinefunction(getattr(client, "create_insert_context", None))


def session_of(client: Any) -> str | None:
    """An AsyncClient has no session by default."""
    return cast("str | None", client.get_client_setting("session_id"))


def intercept(client: Any, around: Callable[[Callable[..., Any]], Callable[..., Any]]) -> None:
    """Wraps the method that sends each request of this client. It takes itself, the body and the URL's parameters."""
    sender, name = (client._backend, "request") if hasattr(client, "_backend") else (client, "_raw_request")
    # A proxy, so that the client is still freed, and its connections closed, without a garbage collection.
    setattr(sender, name, functools.partial(around(getattr(type(sender), name)), weakref.proxy(sender)))


@dataclasses.dataclass(frozen=True, eq=False, repr=False)
class Login:
    """All that a client sends with a request. It has the password, so it has no repr."""

    url: str
    headers: dict[str, str]
    settings: dict[str, str]
    options: dict[str, Any]  # for get_client
    pool_class: type[Any]
    pool_state: dict[str, Any]  # certificates and proxy, without connections

    @classmethod
    def of(cls, client: Any) -> Login:
        if is_async(client):
            pool, settings = _pool_like(client), client._client_settings
            connect_seconds, read_seconds = client._timeout.sock_connect, client._timeout.sock_read
        else:
            pool, settings = client.http, client.params
            connect_seconds, read_seconds = client.timeout.connect_timeout, client.timeout.read_timeout
        options = {
            "database": client.database,
            "compress": client.write_compression or False,
            "server_host_name": client.server_host_name,
            "connect_timeout": connect_seconds and max(1, connect_seconds),  # get_client drops the fraction
            "send_receive_timeout": read_seconds and max(1, read_seconds),
        }
        return cls(
            client.url,
            dict(client.headers),
            {name: value for name, value in settings.items() if name != "session_id"},
            options,
            type(pool),
            {name: value for name, value in vars(pool).items() if name != "pools"},
        )

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Login) and repr(vars(self)) == repr(vars(other))

    def __hash__(self) -> int:
        return hash(self.url)

    def client(self) -> HttpClient:
        """This process's client. It is kept, because a pool's worker unpickles the login for each task."""
        return _connect(self, os.getpid())

    def pool(self) -> Any:
        """A new pool of urllib3, with the client's certificates and proxy."""
        import urllib3

        pool = object.__new__(self.pool_class)
        vars(pool).update(self.pool_state, pools=urllib3.PoolManager(_POOLS_MAX).pools)
        return pool


def _pool_like(client: Any) -> Any:
    """A pool of urllib3 with the certificates and the proxy of an AsyncClient."""
    import urllib3
    from clickhouse_connect.driver.httputil import get_pool_manager_options

    options = get_pool_manager_options()
    if context := client._backend.ssl_context if hasattr(client, "_backend") else client._ssl_context:
        options |= {"ssl_context": context, "cert_reqs": context.verify_mode, "ca_certs": None}
        if client.server_host_name:
            options["server_hostname"] = client.server_host_name
    return urllib3.ProxyManager(client._proxy_url, **options) if client._proxy_url else urllib3.PoolManager(**options)


@functools.lru_cache(maxsize=16)
def _connect(login: Login, pid: int) -> HttpClient:
    import clickhouse_connect
    from clickhouse_connect.driver.exceptions import OperationalError
    from clickhouse_connect.driver.httpclient import HttpClient

    url = urllib.parse.urlsplit(login.url)
    options = {**login.options, "pool_mgr": login.pool(), "autogenerate_session_id": False, "proxy_path": url.path}
    scheme, _, secret = login.headers.get("Authorization", "").partition(" ")
    if scheme == "Basic":
        options["username"], _, options["password"] = base64.b64decode(secret).decode().partition(":")
    elif scheme == "Bearer":
        options["access_token"] = secret
    if "headers" in inspect.signature(HttpClient).parameters:
        options["headers"] = login.headers
    try:
        made = clickhouse_connect.get_client(
            interface=url.scheme, host=url.netloc.rpartition(":")[0], port=url.port or 0, **options
        )
    except OperationalError as error:
        raise errors.Unreachable(f"{login.url}: {error}") from error
    client = cast("HttpClient", made)
    client.headers.update(login.headers)
    client.params.update(login.settings)
    return client

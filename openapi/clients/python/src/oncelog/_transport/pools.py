"""Makes urllib3's connection pools for a server, with its TLS settings and its proxy."""

from __future__ import annotations

import os
import queue
import re
import ssl
from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress
from functools import cache, partial
from http.client import HTTPResponse
from typing import Any
from urllib.parse import unquote, unquote_to_bytes

import certifi
from urllib3 import HTTPConnectionPool, PoolManager, ProxyManager
from urllib3.connection import HTTPConnection
from urllib3.util import Url

from .errors import is_from_signal_handler
from .messages import NoResponse

File = str | os.PathLike[str]
Verify = bool | File | ssl.SSLContext  #: a file or a directory has the certificates to trust
Cert = File | tuple[File, File] | tuple[File, File, str]  #: the client's certificate, with its key and its password


def pool_factory(
    server: Url, proxy: Url | None, verify: Verify, cert: Cert | None, trust_env: bool
) -> Callable[[], HTTPConnectionPool]:
    """Returns a function that makes a pool with one connection. The pools share their slowly loaded certificates."""
    # With a proxy, urllib3 would turn Nagle's algorithm on, which holds a body back until its head is acknowledged.
    settings: dict[str, Any] = {"socket_options": HTTPConnection.default_socket_options}
    if proxy and proxy.scheme == "https":
        settings["proxy_ssl_context"] = _tls_context(True, None, trust_env)
    if server.scheme == "https":
        context = settings["ssl_context"] = _tls_context(verify, cert, trust_env)
        if not context.check_hostname:
            settings["assert_hostname"] = False  # urllib3 would check the name by itself
    new_manager = partial(_manager_for(proxy), **settings)

    def new_pool() -> HTTPConnectionPool:
        manager = new_manager()
        classes: Any = manager.pool_classes_by_scheme.items()
        manager.pool_classes_by_scheme = {scheme: _pool_class(base, base.ConnectionCls) for scheme, base in classes}
        return manager.connection_from_host(server.host, server.port, server.scheme)

    return new_pool


def basic_authorization(login: str) -> str:
    """Returns the value of a header for the name and the password in a URL."""
    return "Basic " + b64encode(unquote_to_bytes(login if ":" in login else f"{login}:")).decode()


def _manager_for(proxy: Url | None) -> Callable[..., PoolManager]:
    if not proxy:
        return PoolManager
    if proxy.scheme in ("http", "https"):
        login = {"Proxy-Authorization": basic_authorization(proxy.auth)} if proxy.auth else {}
        return partial(ProxyManager, f"{proxy.scheme}://{proxy.netloc}", proxy_headers=login)

    from urllib3.contrib.socks import SOCKSProxyManager  # it needs an optional package

    user, _, password = (unquote(part) or None for part in (proxy.auth or "").partition(":"))
    return partial(SOCKSProxyManager, f"socks5h://{proxy.netloc}", user, password)  # "h": the proxy resolves names


def _tls_context(verify: Verify, cert: Cert | None, trust_env: bool) -> ssl.SSLContext:
    if verify is True:
        from_variables = trust_env and (os.environ.get("SSL_CERT_FILE") or os.environ.get("SSL_CERT_DIR"))
        verify = from_variables or certifi.where()

    if verify is False:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    elif not isinstance(verify, (str, os.PathLike)):
        context = verify
    elif os.path.isdir(verify):
        context = ssl.create_default_context(capath=verify)
    else:
        context = ssl.create_default_context(cafile=verify)

    if isinstance(cert, (str, os.PathLike)):
        context.load_cert_chain(cert)
    elif cert:
        context.load_cert_chain(*cert)
    return context


@cache
def _pool_class(pool_base: Any, connection_base: Any) -> Any:
    """Adapts one of urllib3's pools. It has several, for TLS and for SOCKS, each with its own class of connections."""

    class Connection(connection_base):  # type: ignore[misc]
        response_class = _FinalResponse

        def connect(self) -> None:
            """Marks a failure to connect as such. urllib3 reports one also if a proxy has lost the response."""
            try:
                super().connect()
            except Exception as error:
                if is_from_signal_handler(error):
                    raise
                reason = str(error.__cause__ or error)
                raise NoResponse(reason, may_be_sent=False, retryable=not _is_lasting(error)) from error

        def send(self, data: bytes) -> None:
            """Applies the timeout to each write, and not to all of them together, so that an upload may be slow."""
            if self.sock is None:
                self.connect()

            unsent = memoryview(data)
            with suppress(ssl.SSLEOFError):  # the server may have refused the request early, and has then said why
                while unsent:
                    unsent = unsent[self.sock.send(unsent) :]

    class Pool(pool_base):  # type: ignore[misc]
        ConnectionCls = Connection
        QueueCls: Any = staticmethod(lambda _: queue.SimpleQueue())  # Ctrl-C could leave the usual queue locked

    return Pool


class _FinalResponse(HTTPResponse):
    """Skips all interim responses, such as a proxy's 103. Python skips only a 100, and takes any other for the end.

    The real response would then stay on the connection, where the next request could take it for its own.
    """

    def _read_status(self) -> tuple[str, int, str]:
        version, status, reason = super()._read_status()  # type: ignore[misc]
        return version, 100 if status < 200 else status, reason


def _is_lasting(error: Exception) -> bool:
    """No retry fixes a bad certificate, https to an http port, or a proxy's refusal. A cut handshake may pass."""
    if isinstance(error, ssl.SSLError):
        return error.errno == ssl.SSL_ERROR_SSL and "EOF" not in str(error)
    return bool(re.match("Tunnel connection failed: 40[37]", str(error)))

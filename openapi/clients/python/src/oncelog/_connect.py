"""Makes the HTTP client for a server's address and credentials."""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import partial
from typing import Any

import httpx

from ._runtime.logs import requesting
from ._tokens import TokenSource, unquote
from ._transport.connections import KEEPALIVE, Connections
from ._transport.proxies import proxy_for

# Each reader that follows a topic keeps a connection waiting. With a limit on connections, enough readers would block
# all writes. httpcore also counts busy connections against its limit on idle ones (encode/httpcore#1000), so with many
# readers it would never reuse a connection. Idle connections are therefore limited only by their age.
_CONNECTIONS = httpx.Limits(max_connections=None, max_keepalive_connections=None, keepalive_expiry=KEEPALIVE)


def connect(url: str, token: TokenSource, options: dict[str, Any]) -> httpx.Client:
    """Returns an HTTP client whose base URL has no password, so that errors can show it."""
    # This suppresses the lines that httpx 0.27 logs during its set-up. The program's log handler may send each line
    # as a record, and would then need the client that is still being made.
    before = requesting.set(True)
    try:
        return _connect(url, token, options)
    finally:
        requesting.reset(before)


def _connect(url: str, token: TokenSource, options: dict[str, Any]) -> httpx.Client:
    if not (url := unquote(url)):  # strips quotation marks and white space, and does not decode percent signs
        raise httpx.InvalidURL("the server's URL is empty")
    try:
        base = httpx.URL(url if "://" in url else f"http://{url}")
    except httpx.InvalidURL:  # its message may quote a part of the password
        raise httpx.InvalidURL("the server's URL is not valid") from None
    defaults: dict[str, Any] = {"timeout": 30, "limits": _CONNECTIONS}
    if base.userinfo:
        defaults["auth"] = (base.username, base.password)
    options = {**defaults, **options}
    has_own_routing = options.get("transport") or (options.get("proxy") and options.get("mounts"))
    if not has_own_routing:
        # httpx ignores the proxy variables when it is given a transport, so we read them ourselves.
        proxy = options.pop("proxy", None) or (proxy_for(base) if options.get("trust_env", True) else None)
        options["transport"] = _transport(proxy, options)
    http = httpx.Client(base_url=base.copy_with(userinfo=b""), **options)
    _skip_absent_cookies(http.cookies)
    if callable(token):
        http.auth = _CurrentToken(token, http.auth or httpx.Auth())
    elif token:
        http.headers["Authorization"] = f"Bearer {token}"
    return http


def _skip_absent_cookies(cookies: httpx.Cookies) -> None:
    """Makes httpx look for cookies only in a response that sets one. Finding none takes a tenth of a request's time."""
    extract = cookies.extract_cookies

    def extract_if_set(response: httpx.Response) -> None:
        if "Set-Cookie" in response.headers:
            extract(response)

    cookies.extract_cookies = extract_if_set  # type: ignore[method-assign]


class _CurrentToken(httpx.Auth):
    """Gives each request the current token, and then applies the program's own `auth`, which may be for a proxy."""

    def __init__(self, current_token: Callable[[], str], own_auth: httpx.Auth) -> None:
        self._current_token, self._own_auth = current_token, own_auth

    def sync_auth_flow(self, request: httpx.Request) -> Generator[httpx.Request, httpx.Response, None]:
        request.headers["Authorization"] = f"Bearer {self._current_token()}"
        yield from self._own_auth.sync_auth_flow(request)


def _transport(proxy: httpx.Proxy | httpx.URL | str | None, options: dict[str, Any]) -> httpx.BaseTransport:
    """Returns `Connections`, which avoids httpx's slow connection pool, unless the program's options need it.

    HTTP/2 needs that pool to share a connection among requests, and the program's own `limits` apply to it.
    """
    tls = {name: options[name] for name in ("verify", "cert", "trust_env") if name in options}
    pooling = {name: options[name] for name in ("http1", "http2", "limits") if name in options}

    needs_shared_pool = options.get("http2") or options["limits"] is not _CONNECTIONS
    if needs_shared_pool:
        return httpx.HTTPTransport(proxy=proxy, **tls, **pooling)

    context = httpx.create_ssl_context(**tls)  # only once, because loading the certificates is slow
    return Connections(partial(httpx.HTTPTransport, proxy=proxy, verify=context, **pooling))

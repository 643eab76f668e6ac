"""The address and the credentials of a server."""

from __future__ import annotations

import codecs
import os
import re
from functools import partial
from pathlib import Path
from typing import Any

import httpx

from ._connections import KEEPALIVE, Connections
from ._logs import logger, requesting
from ._proxies import proxy_for

Token = str | bytes | os.PathLike[str]

# Each reader that follows a topic keeps a connection waiting. With a limit, enough of them would hold up all writes.
# httpcore counts busy connections against the limit on idle ones (encode/httpcore#1000), so with many readers it would
# never reuse a connection. Idle connections are therefore limited only by age.
_CONNECTIONS = httpx.Limits(max_connections=None, max_keepalive_connections=None, keepalive_expiry=KEEPALIVE)

# A line of a .env file, or its value alone, with a token that the server has made.
_ENV_LINE = re.compile(r"""(?:(?:export\s+)?\w+\s*=\s*)?(["']?)\s*(oncelog_[\w-]+)\s*\1(?:\s+#.*)?""", re.ASCII)
_LOOKS_COPIED = re.compile(r"""["'#]|[A-Z_][A-Z0-9_]*=[^=]""")


def read_token(token: Token | None) -> str:
    """Returns a token that is given as text, as the bytes of a file, or as the path of one."""
    if isinstance(token, os.PathLike):
        text = read_token(Path(token).read_bytes())
        if not text:
            raise ValueError(f"the token file {token} is empty")
        return text
    if isinstance(token, bytes):
        utf16 = token.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))  # as PowerShell writes it
        token = token.decode("utf-16" if utf16 else "utf-8", "replace")
    # The second is the byte order mark as open() decodes it on Windows.
    text = (token or "").removeprefix("\ufeff").removeprefix("\xef\xbb\xbf").strip()
    if "\0" in text:
        raise ValueError("the token seems to be from a UTF-16 file; pass the file's Path instead of its text")
    text = _unwrap(text)
    if not re.fullmatch(r"[!-~]*", text):  # httpx would put it into its error
        advice = "if you pass a .env file, the file must set only one token"
        raise ValueError(f"the token contains a space, a line break or a character that is not ASCII; {advice}")
    if _LOOKS_COPIED.match(text):  # a proxy's token may really look like that
        logger.warning("the token begins with a quote, # or NAME=; these characters are sent as part of the token")
    return text


def _unwrap(text: str) -> str:
    """Returns a token without the comments, name and quotes that it has in a .env file. Other text stays as it is."""
    lines = [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]
    found = _ENV_LINE.fullmatch(lines[0]) if len(lines) == 1 else None
    if found:
        return found[2]
    return text if _unquote(text) else ""  # "" is a variable that is not set


def _unquote(text: str) -> str:
    """Removes the white space and the quotes that `docker run --env-file` leaves around a value."""
    text = text.strip()
    return text[1:-1].strip() if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'" else text


def connect(url: str, token: str, options: dict[str, Any]) -> httpx.Client:
    """Returns an HTTP client whose base URL has no password, so that errors can show it."""
    before = requesting.set(True)  # httpx 0.27 logs its set-up, and a log handler may need this very client
    try:
        return _connect(url, token, options)
    finally:
        requesting.reset(before)


def _connect(url: str, token: str, options: dict[str, Any]) -> httpx.Client:
    if not (url := _unquote(url)):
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
        # Given a transport, httpx leaves the proxy variables alone.
        proxy = options.pop("proxy", None) or (proxy_for(base) if options.get("trust_env", True) else None)
        options["transport"] = _transport(proxy, options)
    http = httpx.Client(base_url=base.copy_with(userinfo=b""), **options)
    if token:
        http.headers["Authorization"] = f"Bearer {token}"
    return http


def _transport(proxy: httpx.Proxy | httpx.URL | str | None, options: dict[str, Any]) -> httpx.BaseTransport:
    tls = {name: options[name] for name in ("verify", "cert", "trust_env") if name in options}
    pooling = {name: options[name] for name in ("http1", "http2", "limits") if name in options}

    needs_shared_pool = options.get("http2") or options["limits"] is not _CONNECTIONS
    if needs_shared_pool:
        return httpx.HTTPTransport(proxy=proxy, **tls, **pooling)

    context = httpx.create_ssl_context(**tls)  # only once, because loading the certificates is slow
    return Connections(partial(httpx.HTTPTransport, proxy=proxy, verify=context, **pooling))

"""Finds the proxy that the environment variables name for a server.

httpx could read these variables itself. But it sends even requests for this machine to the proxy, and raises an error
for values that other programs accept, such as a range of IPv6 addresses in NO_PROXY.
"""

from __future__ import annotations

import logging
import re
from contextlib import suppress
from importlib.util import find_spec
from ipaddress import ip_address, ip_network
from urllib.request import getproxies

import httpx

from .._runtime.logs import report


def proxy_for(server: httpx.URL) -> httpx.Proxy | None:
    """Returns the proxy for a server, or None for a direct connection.

    An unusable HTTP_PROXY or HTTPS_PROXY raises ValueError. An unusable ALL_PROXY only causes a warning.
    """
    variables = getproxies()  # by their prefixes: "all" is ALL_PROXY, and "no" is NO_PROXY
    name = server.scheme if variables.get(server.scheme, "").strip() else "all"
    text, exceptions = variables.get(name, "").strip(), re.findall(r"[^,\s]+", variables.get("no", "").lower())
    if not text or _is_local(server.host) or any(_matches(server, entry) for entry in exceptions):
        return None
    text = re.sub("^socks://", "socks5://", text if "://" in text else f"http://{text}")
    try:
        proxy = httpx.Proxy(text)
    except (ValueError, httpx.InvalidURL):  # their messages may quote the password
        fault = "is not the URL of an HTTP or SOCKS5 proxy"
    else:
        if not proxy.url.scheme.startswith("socks") or find_spec("socksio"):
            return proxy
        fault = "names a SOCKS proxy, which needs the package httpx[socks]"
    if name != "all":
        raise ValueError(f"{name.upper()}_PROXY {fault}; to do without a proxy, add {server.host} to NO_PROXY")
    # ALL_PROXY is often meant for other programs, and the oncelog command ignores it too.
    report(logging.WARNING, "ALL_PROXY %s; connecting to %s without a proxy", fault, server.host)
    return None


def _is_local(host: str) -> bool:
    with suppress(ValueError):
        address = ip_address(host.removeprefix("::ffff:"))
        return address.is_loopback or address.is_unspecified
    return f".{host}".removesuffix(".").endswith(".localhost")


def _matches(server: httpx.URL, entry: str) -> bool:
    """Tells whether an entry of NO_PROXY covers the server.

    An entry is *, an address, a range of addresses, or a domain with its subdomains. It may have a port.
    """
    scheme, _, entry = entry.rpartition("://")
    if scheme not in ("", "all", server.scheme):
        return False
    if with_port := re.fullmatch(r"(\[.*\]|[^:]*):([0-9]+)/?", entry):
        entry, port = with_port.groups()
        if int(port) != (server.port or (443 if server.scheme == "https" else 80)):
            return False
    with suppress(ValueError):
        return ip_address(server.host) in ip_network(re.sub(r"[][]", "", entry), strict=False)
    return entry == "*" or f".{server.host.rstrip('.')}".endswith("." + entry.strip("*./"))

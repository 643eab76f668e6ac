"""Closes a connection that a proxy has refused with 421 (RFC 9110, section 15.5.20)."""

from __future__ import annotations

import socket
from contextlib import suppress

import httpx


def drop_connection(response: httpx.Response) -> None:
    """Ends the connection of a response. Otherwise httpx would keep it in its pool, and send every retry on it.

    The header `Connection: close` has no effect with HTTP/2, so this shuts the socket down. Other requests on it fail
    and are retried. Closing the socket is left to the pool, because another thread may be using its descriptor.
    """
    stream = response.extensions.get("network_stream")
    connection = stream.get_extra_info("socket") if stream else None
    if not isinstance(connection, socket.socket):  # a mock's response has none
        return

    with suppress(OSError):  # it is closed already
        # SSLSocket's own method first turns TLS off, so another thread could still send a token in the clear.
        socket.socket.shutdown(connection, socket.SHUT_RDWR)

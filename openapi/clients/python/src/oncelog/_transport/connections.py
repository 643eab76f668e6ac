"""An HTTP transport whose cost for a request does not grow with the number of open connections."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

import httpx

KEEPALIVE = 5.0  # seconds; an older idle connection may be dead, and a request on it would wait for the whole timeout


class Connections(httpx.BaseTransport):
    """Gives each request in flight a transport of its own, and reuses that transport's connection afterwards.

    httpcore's pool compares all pairs of its connections under one lock, twice for each request. With the few hundred
    connections that long polls leave behind, a shared pool stalls the whole client for seconds.

    This class takes no lock, because a signal handler may make a request while its thread is in the middle of another.
    """

    def __init__(self, new_transport: Callable[[], httpx.BaseTransport]) -> None:
        self._new_transport = new_transport
        self._open: set[httpx.BaseTransport] = set()
        # The idle transports, each with the time of its last use, oldest first.
        self._idle: deque[tuple[float, httpx.BaseTransport]] = deque()
        self._put_back(self._take())  # so that invalid options fail now, and not at the first request

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        transport = self._take()
        try:
            self._close_idle(longer_than=KEEPALIVE)
            response = transport.handle_request(request)
            if response.status_code == 421:  # a proxy that refuses this connection would refuse the others too
                self._close_idle(longer_than=0)
        except BaseException:
            self._put_back(transport)
            raise

        assert isinstance(response.stream, httpx.SyncByteStream)
        response.stream = _Body(response.stream, partial(self._put_back, transport))
        return response

    def close(self) -> None:
        for transport in self._open.copy():
            transport.close()

    def _take(self) -> httpx.BaseTransport:
        """Returns an idle transport or a new one. It prefers the one that was used last, so that spare ones expire."""
        with suppress(IndexError):
            return self._idle.pop()[1]

        transport = self._new_transport()
        self._open.add(transport)
        return transport

    def _put_back(self, transport: httpx.BaseTransport) -> None:
        self._idle.append((time.monotonic(), transport))

    def _close_idle(self, longer_than: float) -> None:
        with suppress(IndexError):  # none is idle
            while self._idle[0][0] < time.monotonic() - longer_than:
                _, transport = self._idle.popleft()
                self._open.discard(transport)
                transport.close()


class _Body(httpx.SyncByteStream):
    """The body of a response, which reports when its connection is free again."""

    def __init__(self, stream: httpx.SyncByteStream, on_close: Callable[[], None]) -> None:
        self._stream, self._on_close = stream, on_close

    def __iter__(self) -> Iterator[bytes]:
        yield from self._stream

    def close(self) -> None:
        try:
            self._stream.close()
        finally:
            self._on_close()

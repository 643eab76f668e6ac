"""Keeps a handler's call from counting as done until the records that it has passed to `Client.send` are stored.

The worker does not wait after each call. It goes on with the next records of the page, so that the sends of many calls
can share a request, and waits only at the end.
"""

from __future__ import annotations

from collections import deque

from .._handler_sends import SendFuture
from .._record import Outgoing
from .._server import Error


class UnconfirmedCalls:
    """The calls of one batch that have returned, but wait for their own sends or for those of an earlier call.

    Calls are confirmed in order. Each then adds its results, the records that it has sent with `tx`, to `confirmed`.
    """

    def __init__(self, confirmed: list[list[Outgoing]]) -> None:
        self._confirmed = confirmed
        self._calls: deque[tuple[deque[SendFuture], list[Outgoing]]] = deque()
        self.pending_send: SendFuture | None = None  #: the send that the oldest call is waiting for
        self.failure: Error | None = None  #: the error of a send of the first call that is not confirmed

    def add(self, sends: list[SendFuture], results: list[Outgoing]) -> None:
        self._calls.append((deque(sends), results))
        self.confirm()

    def confirm(self) -> None:
        """Confirms the calls whose sends have ended. It stops at a send that is pending, or that fails its call."""
        self.pending_send = self.failure = None
        while self._calls:
            sends, results = self._calls[0]
            while sends and _needs_no_wait(sends[0]):
                sends.popleft()

            if sends:
                return self._stop_at(sends[0])
            self._confirmed.append(results)
            self._calls.popleft()

    def _stop_at(self, send: SendFuture) -> None:
        if isinstance(send.ack_or_error, Error) and send.is_unwatched():
            self.failure = send.ack_or_error
        else:
            self.pending_send = send


def _needs_no_wait(send: SendFuture) -> bool:
    """Tells whether a record is stored, or the program has taken the responsibility for it."""
    if send.is_checked:
        return True
    result = send.ack_or_error
    return result is not None and (send.has_callback or not isinstance(result, Error))

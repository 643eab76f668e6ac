"""The proxy between the client and the server, and the faults that it can cause."""

import asyncio
import contextlib
import json
import math
import random
import re
from collections import deque
from typing import NamedTuple

from line import proxy_page
from messages import Response, exchange, read_request
from ports import reserved_port

_CLOSE_TIMEOUT = 30  # seconds
_IDEMPOTENCY_KEY = re.compile(rb"record \d+")


class Fault(NamedTuple):
    delivers: bool = True  # the request goes to the server at once
    copies: bool = False  # the request goes to the server some time after the client has had its response
    crashes: bool = False  # the server is killed after it has responded
    expires: bool = False  # the producers expire after the server has responded
    response: str | int = "whole"  # or "cut", or "none", or the status of a page that replaces it
    retry_after: int = 0  # seconds; if set, that page is the refusal of a server that is starting
    request_delay: float = 0  # seconds
    response_delay: float = 0


FAULTS = {
    "pass": Fault(),
    # docs/guarantees.md: a retry is not stored twice, and the order holds, also through a crash.
    "lose-request": Fault(delivers=False, response="none"),
    "lose-response": Fault(response="none"),
    "cut-response": Fault(response="cut"),
    "late": Fault(delivers=False, copies=True, response="none"),
    "twice": Fault(copies=True),
    "slow-request": Fault(request_delay=0.2),  # longer than the batches behind it wait for their turn
    "slow-response": Fault(response_delay=0.2),
    "crash": Fault(crashes=True, response="none"),
    # docs/producers.md#handle-errors: the refusal of an expired producer says which of its records are stored.
    "expire": Fault(expires=True, response="none"),
    # docs/producers.md#what-a-failure-means: the clients retry after these pages of a proxy.
    "200-after": Fault(response=200),
    "429": Fault(delivers=False, response=429),
    "502-after": Fault(response=502),
    "503": Fault(delivers=False, response=503),
    "504-after": Fault(response=504, response_delay=0.4),
    "504-late": Fault(delivers=False, copies=True, response=504, response_delay=0.4),
    # The pause is so long that a client misses its deadline if the appends of a burst take turns in waiting.
    "not-ready": Fault(delivers=False, response=503, retry_after=6),
    # After these, a write may fail.
    "403": Fault(delivers=False, response=403),
    "403-after": Fault(response=403),
}
REFUSALS = ["403", "403-after"]
TEMPORARY_FAULTS = [name for name in FAULTS if name not in ("pass", "not-ready", *REFUSALS)]
_TOO_LARGE = Fault(delivers=False, response=413)


def _is_combined(request):
    return request.path == "/appends" and b'"topic"' in request.body  # a probe of the route has no batches


def _is_write(request):
    return _is_combined(request) or request.method == "POST" and bool(re.match("/topics/|/transactions", request.path))


TARGETS = {"all": lambda _: True, "writes": _is_write, "combined": _is_combined}


class Traffic:
    """What the requests of one write have met."""

    def __init__(self):
        self.is_disturbed = False  # some request has not simply got a verdict
        self.is_refused = False  # the proxy has refused a request that the client has no alternative to
        self.combined = 0  # requests with the batches of several partitions, or with several appends
        self.shared = 0  # only the latter
        self.unconfirmed_keys = set()  # the idempotency keys that may be stored without the client's knowledge


class Proxy(contextlib.AsyncExitStack):
    """A request that has arrived is delivered, even if its sender gives up in the meantime."""

    def __init__(self, server, note):
        super().__init__()
        self.body_limit = math.inf
        self.traffic = Traffic()
        self.faults_used_up = asyncio.Event()
        self._server, self._note = server, note

        self._port = self.enter_context(reserved_port())
        self.url = f"http://127.0.0.1:{self._port}"
        self._listener, self._connections = None, {}  # the writer of each connection's task
        self.push_async_callback(self._close)

        self._is_target, self._faults, self._outage = _is_write, deque(), ""
        self._copies, self._dice = [], random.Random(0)  # the requests that arrive late, and what decides when

        self._is_open, self._pauses_after_faults = asyncio.Event(), False
        self._is_open.set()
        self._in_flight, self._request_ended = 0, asyncio.Event()

    async def listen(self):
        self._listener = self._listener or await asyncio.start_server(self._serve, "127.0.0.1", self._port, backlog=512)

    def _refuse_connections(self):
        if self._listener:
            self._listener.close()
        self._listener = None
        for writer in self._connections.values():
            writer.transport.abort()

    async def _close(self):
        self._refuse_connections()
        self._is_open.set()
        if self._connections:
            # A request to a server that hangs would never end, and the hang would not be reported.
            _, unfinished = await asyncio.wait(list(self._connections), timeout=_CLOSE_TIMEOUT)
            for task in unfinished:
                task.cancel()

    # What a scenario asks for

    def begin_faults(self, write):
        """Besides the faults above, an outage can be "refuse", which closes the port."""
        self.traffic = Traffic()
        self._is_target, self._faults = TARGETS[write.target], deque(write.faults)
        self._pauses_after_faults = bool(write.meanwhile)
        self.faults_used_up.clear()
        if not write.faults:
            self._use_up_faults()

        if write.outage == "refuse":
            self.traffic.is_disturbed = True
            self._refuse_connections()
        else:
            self._outage = write.outage

    async def end_faults(self):
        self._faults.clear()
        self._outage = ""
        await self.listen()

    @contextlib.asynccontextmanager
    async def paused(self):
        """Holds new requests back, and lets all others arrive first.

        That includes the copies, because no client can know of one that succeeds after a limit has changed.
        """
        self._pauses_after_faults = False
        self._is_open.clear()
        while self._in_flight:
            self._request_ended.clear()
            await self._request_ended.wait()
        await self._deliver_copies()

        yield
        self._is_open.set()

    # Requests

    async def _serve(self, reader, writer):
        self._connections[asyncio.current_task()] = writer
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            keeps_connection = True
            while keeps_connection:
                request = await read_request(reader)
                async with self._admitted():
                    keeps_connection = await self._handle(request, writer)
        del self._connections[asyncio.current_task()]

    @contextlib.asynccontextmanager
    async def _admitted(self):
        while not self._is_open.is_set():
            await self._is_open.wait()

        self._in_flight += 1
        try:
            yield
        finally:
            self._in_flight -= 1
            self._request_ended.set()

    async def _handle(self, request, writer):
        name, fault = self._choose_fault(request)
        self.traffic.combined += _is_combined(request)
        self.traffic.shared += _is_combined(request) and b'"idempotencyKey"' in request.body
        # The clients take a proxy's 413 as a verdict only on a single batch, and not on a combined request.
        has_verdict = name == "pass" or (name == "too large" and not _is_combined(request))
        self.traffic.is_disturbed |= not has_verdict
        self.traffic.is_refused |= name in REFUSALS and request.path != "/appends"

        await asyncio.sleep(fault.request_delay)
        if fault.delivers:
            response = await self._deliver(request, name)
            await self._after_delivery(request, fault)
        else:
            response = None
            self._note_request(request, name, response)
        if fault.copies:
            self._copies.append(request)
        if _may_store_unnoticed(fault, response):
            keys = _IDEMPOTENCY_KEY.findall(request.headers + request.body)
            self.traffic.unconfirmed_keys.update(key.decode() for key in keys)

        await asyncio.sleep(fault.response_delay)
        return _respond(writer, fault, response)

    async def _after_delivery(self, request, fault):
        if fault.crashes:
            await self._server.crash()
        if fault.expires:
            await self._server.expire_unnamed_producers()

        # The worst time for copies to arrive is when a client has just been told that its batch is not stored.
        asks_for_producer = request.method == "GET" and "/producers/" in request.path
        if asks_for_producer or self._dice.random() < 0.4:
            await self._deliver_copies()

    def _choose_fault(self, request):
        if len(request.body) > self.body_limit:
            return "too large", _TOO_LARGE

        name = self._next_fault() if self._is_target(request) else "pass"
        if FAULTS[name].copies and request.method == "PUT":
            name = "lose-request"  # a late claim of a name would fence its own sender
        return name, FAULTS[name]

    def _next_fault(self):
        if not self._faults:
            return self._outage or "pass"

        if len(self._faults) == 1:
            self._use_up_faults()
        return self._faults.popleft()

    def _use_up_faults(self):
        self.faults_used_up.set()
        if self._pauses_after_faults:
            self._is_open.clear()  # at once, or the next request could come before the operator's steps

    async def _deliver_copies(self):
        copies, self._copies = self._copies, []
        await asyncio.gather(*(self._deliver(request, "copy") for request in copies))

    async def _deliver(self, request, fault_name):
        """Returns None if the server is down."""
        try:
            response = await exchange(self._server.port, request)
        except OSError:
            response = None

        self.traffic.is_disturbed |= not response or response.status == 429
        self._note_request(request, fault_name, response)
        return response

    def _note_request(self, request, fault_name, response):
        result = f"{response.status} {_summary(response.body)}" if response else "no response"
        self._note(f"  {fault_name}: {request.method} {request.path} {_summary(request.body)} -> {result}")


def _may_store_unnoticed(fault, response):
    gets_verdict = fault.response == "whole" and response and response.status < 500
    return fault.copies or fault.delivers and not gets_verdict


def _not_ready(retry_after):
    headers = b"Content-Type: application/problem+json\r\nRetry-After: %d\r\nConnection: close\r\n" % retry_after
    problem = {"status": 503, "code": "not-ready", "detail": "starting", "outcome": "not-applied", "retryable": True}
    return Response(503, headers, json.dumps(problem).encode())


def _respond(writer, fault, response):
    """Returns whether the connection can take another request."""
    if fault.retry_after:
        writer.write(_not_ready(fault.retry_after).encode())
    elif isinstance(fault.response, int):
        writer.write(proxy_page(fault.response))
    elif response and fault.response == "cut":
        writer.write(response.encode()[:-5])
    elif response and fault.response == "whole":
        writer.write(response.encode())
        return True
    return False


def _summary(body):
    """Returns the fields of a JSON body that show what a producer is doing."""
    names = b"partitions?|pid|epoch|baseSeq|code|outcome|expectedSeq|lastSeq|lastEpoch|baseOffset|duplicate"
    fields = re.findall(rb'"(%b)":"?([\w-]+)' % names, body[:1000])
    return " ".join(f"{name.decode()}={value.decode()}" for name, value in fields[:8])

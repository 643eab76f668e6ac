"""The line between a worker and its server: a proxy that can delay and lose requests, and change answers."""

import asyncio
import contextlib
import json
import re

_LANDING_TIME = 0.1  # seconds for which the server keeps a request whose sender has hung up


async def _read_request(requests):
    head = await requests.readuntil(b"\r\n\r\n")
    length = re.search(rb"(?im)^content-length: *(\d+)", head)
    return head, await requests.readexactly(int(length[1]) if length else 0)


class Line:
    """A request that is delayed still reaches the server, even if its sender has given up in the meantime.

    A write is delayed by `delay` seconds, as with a bucket, and a read by a tenth of that. A request is lost if `loses`
    returns True for its body. `change` gets each piece of an answer, and may return None to disconnect. `hold` is
    awaited with each request's body before the request is passed on.
    """

    def __init__(self, port, delay=0, loses=lambda _: False, change=bytes, hold=None):
        self.port, self.delay, self.loses, self.change, self.hold = port, delay, loses, change, hold
        self._flowing = asyncio.Event()
        self._flowing.set()

    @contextlib.contextmanager
    def stalled(self):
        """Holds back all requests and answers until the end of the block."""
        self._flowing.clear()
        yield
        self._flowing.set()

    async def serve(self, requests, client):
        await self._flowing.wait()
        answers, server = await asyncio.open_connection("127.0.0.1", self.port)
        await asyncio.gather(self._carry_requests(requests, server), self._carry_answers(answers, client))

    async def _carry_requests(self, requests, server):
        with contextlib.closing(server):
            with contextlib.suppress(OSError, asyncio.IncompleteReadError):
                while True:
                    head, body = await _read_request(requests)
                    if self.loses(body):
                        return
                    if self.hold:
                        await self.hold(body)
                    await asyncio.sleep(self.delay / 10 if head.startswith(b"GET") else self.delay)
                    await self._flowing.wait()
                    await self.pass_on(head, body, server)
            await asyncio.sleep(_LANDING_TIME)

    async def pass_on(self, head, body, server):
        server.write(head + body)

    async def _carry_answers(self, answers, client):
        with contextlib.closing(client), contextlib.suppress(OSError):
            while (data := await answers.read(1 << 16)) and (data := self.change(data)):
                await self._flowing.wait()
                client.write(data)


class ForgetfulLine(Line):
    """Makes each transaction look like the retry of one that the server has stored and no longer remembers.

    The server answers such a retry with offset-behind. If `proxy_retries`, that is the only answer that the worker
    sees. Otherwise the first answer is lost, and the worker sends the retry itself.
    """

    def __init__(self, port, proxy_retries):
        super().__init__(port)
        self.proxy_retries, self.keys = proxy_retries, set()

    async def pass_on(self, head, body, server):
        key = re.search(rb"(?im)^idempotency-key: *(.*)\r$", head)
        if key and key[1] not in self.keys:
            self.keys.add(key[1])
            answers, other = await asyncio.open_connection("127.0.0.1", self.port)
            with contextlib.closing(other):
                other.write(head.replace(key[1], b"forgotten-%d" % len(self.keys)) + body)
                await answers.readline()
            if not self.proxy_retries:
                raise ConnectionResetError
        await super().pass_on(head, body, server)


class FailingLine:
    """Responds to some requests itself, instead of passing them on. With an empty response, it only disconnects."""

    def __init__(self, port):
        self.port, self._working_paths = port, set()
        self.heal()

    def heal(self):
        self.fail(b"", only=lambda _: False)

    def fail(self, response, only=lambda _: True):
        """From now on, the requests for which `only` returns True get this response."""
        self._response, self._fails, self.failed_paths = response, only, []

    def fail_each_path_once(self, response, only=lambda _: True):
        """It spares the paths on which no request has succeeded yet, because clients take a 404 there as final."""

        def is_due(request):
            path = _method_and_path(request)
            return only(request) and path in self._working_paths and path not in self.failed_paths

        self.fail(response, is_due)

    async def serve(self, requests, client):
        responses, server = await asyncio.open_connection("127.0.0.1", self.port)
        in_flight = []  # the path of this connection's request, until its response begins
        await asyncio.gather(
            self._carry_requests(requests, server, client, in_flight),
            self._carry_responses(responses, client, in_flight),
        )

    async def _carry_requests(self, requests, server, client, in_flight):
        with contextlib.closing(server), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while True:
                request = b"".join(await _read_request(requests))
                if self._fails(request):
                    self.failed_paths.append(_method_and_path(request))
                    client.write(self._response)
                    return
                in_flight.append(_method_and_path(request))
                server.write(request)

    async def _carry_responses(self, responses, client, in_flight):
        with contextlib.closing(client), contextlib.suppress(OSError):
            while data := await responses.read(1 << 16):
                if in_flight and data.startswith(b"HTTP/1.1 2"):
                    self._working_paths.add(in_flight[0])
                in_flight.clear()
                client.write(data)


def _method_and_path(request):
    return re.match(rb"\S+ [^ ?]+", request)[0].decode()


def proxy_page(status):
    """Returns a response that a proxy has made."""
    return _response(status, "Content-Type: text/html\r\nLocation: /sign-in", "<p>A page of the proxy</p>")


def problem(status, code, retryable, **more):
    """Returns an error response in the server's format."""
    fields = {"status": status, "code": code, "detail": code, "outcome": "not-applied", "retryable": retryable}
    return _response(status, "Content-Type: application/problem+json", json.dumps(fields | more))


def _response(status, headers, body):
    head = f"HTTP/1.1 {status} -\r\n{headers}\r\nContent-Length: {len(body)}\r\nConnection: close"
    return f"{head}\r\n\r\n{body}".encode()

"""The line between a worker and its server: a proxy that can delay and lose requests, and change answers."""

import asyncio
import contextlib
import re

_LANDING_TIME = 0.1  # seconds for which the server keeps a request whose sender has hung up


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
                    head = await requests.readuntil(b"\r\n\r\n")
                    length = re.search(rb"(?im)^content-length: *(\d+)", head)
                    body = await requests.readexactly(int(length[1]) if length else 0)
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

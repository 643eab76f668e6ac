"""`AsyncClient.flush` waits for the writes that tasks have begun, because a process may be frozen right after it."""

import asyncio
import time
from unittest import mock

from test_calls import Case

from oncelog import AsyncClient, Error, Request, Response
from oncelog._transport.connections import Connections

_send = Connections.send


def send_slowly(connections: Connections, request: Request) -> Response:
    time.sleep(0.1 if request.method == "POST" else 0)
    return _send(connections, request)


class AsyncFlushTest(Case):
    def test_flush_waits_for_each_kind_of_write(self) -> None:
        topic = self.topic()

        async def transact(log: AsyncClient) -> None:
            async with log.transaction() as tx:
                tx.send(topic, 1)

        async def main() -> None:
            async with AsyncClient(self.server.url) as log:
                writes = [
                    lambda: log.append(topic, 1),
                    lambda: log.append(topic, 1),  # this one can share a request, because the topic is known
                    lambda: log.append_each(topic, [1], idempotency_key_from="digest"),
                    lambda: transact(log),
                ]
                for count, write in enumerate(writes, 1):
                    task = asyncio.create_task(write())
                    await log.flush()
                    self.assertEqual(len(self.values(topic)), count)
                    await task

        with mock.patch.object(Connections, "send", send_slowly):
            asyncio.run(main())

    def test_error_stays_with_its_append(self) -> None:
        async def main() -> None:
            async with AsyncClient(self.server.url) as log:
                task = asyncio.create_task(log.append("missing", 1))
                await log.flush()
                with self.assertRaises(Error):
                    await task

        asyncio.run(main())

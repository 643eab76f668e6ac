"""Closing a client while another thread or task is in the middle of an append or a transaction."""

import asyncio
import math
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from intercepts import after, lost
from test_calls import Case
from test_guarantees import pose_as_gateway, transact

from oncelog import AsyncClient, Client, Request, Response

WRITES = {
    "append": lambda log, topic: log.append(topic, 1),
    "keyed": lambda log, topic: log.append(topic, 1, idempotency_key="1"),
    "each": lambda log, topic: log.append_each(topic, [1], idempotency_key_from="digest"),
    "transaction": lambda log, topic: transact(log, topic, 1),
}


def once_stored(act: Callable[[], object]) -> Callable:
    """Returns an `intercept` that acts when a write is stored, before the client has its response."""

    def hook(request: Request, response: Response) -> None:
        pose_as_gateway(request, response)  # so that an append without a key uses the pool of ids
        if request.path.endswith(("/batches", "/records", "/transactions")):
            act()

    return after(hook)


class ClosingTest(Case):
    def interrupted_by(self, act: Callable[[Client], object]) -> Client:
        log = self.client(self.server.url, give_up_after=math.inf, intercept=once_stored(lambda: act(log)))
        return log

    def test_write_gets_its_result_and_then_closes_the_connections(self) -> None:
        def close_in_another_thread(log: Client) -> None:
            with ThreadPoolExecutor(1) as thread:
                thread.submit(log.close).result()
            self.assertFalse(log._server.http.is_closed, "the connections were closed during the write")

        for kind, write in WRITES.items():
            with self.subTest(kind):
                topic, log = self.topic(kind), self.interrupted_by(close_in_another_thread)

                write(log, topic)

                self.assertEqual(self.values(topic), [1])
                self.assertTrue(log._server.http.is_closed, "the connections are still open after the write")

    def test_lost_response_is_not_retried_and_has_the_outcome_unknown(self) -> None:
        def close_and_lose_response(log: Client) -> None:
            self.assertFalse(log._producer.closed, "the write was retried after close")
            log.close()  # in the write's own thread, as a signal handler would
            raise lost()

        for kind, write in WRITES.items():
            with self.subTest(kind):
                with self.assertCode("unreachable") as raised:
                    write(self.interrupted_by(close_and_lose_response), self.topic(kind))

                self.assertEqual(raised.exception.outcome, "unknown")

    def test_new_write_is_refused_while_an_earlier_one_keeps_the_connections_open(self) -> None:
        topic = self.topic()

        def close_and_write(log: Client) -> None:
            log.close()
            for write in WRITES.values():
                self.assertRaisesRegex(RuntimeError, "closed", write, log, topic)

        self.interrupted_by(close_and_write).append(topic, "earlier")

        self.assertEqual(self.values(topic), ["earlier"])

    def test_client_that_is_reopened_during_a_write_stays_open(self) -> None:
        topic, log = self.topic(), self.interrupted_by(lambda log: (log.close(), log.__enter__()))

        log.append(topic, 1)

        self.assertEqual(log.describe_topic(topic)["name"], topic)

    def test_async_close_waits_for_the_append_of_another_task(self) -> None:
        topic, released = self.topic(), threading.Event()
        log = AsyncClient(self.server.url, intercept=once_stored(lambda: released.wait(60)))

        async def main() -> None:
            append, close = asyncio.create_task(log.append(topic, 1)), asyncio.create_task(log.close())
            done, _ = await asyncio.wait([close], timeout=0.1)
            released.set()
            await close

            self.assertFalse(done, "close has not waited for the append")
            self.assertEqual((await append).offset, 0)

        asyncio.run(main())

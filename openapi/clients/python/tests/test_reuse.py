"""A program may change its buffers and objects as soon as a call has returned."""

import asyncio
import inspect

from test_calls import Case

from oncelog import AsyncClient, Client


class ReuseTest(Case):
    def test_value_is_copied(self) -> None:
        topic, buffer = self.topic(), bytearray(b"\xfe")
        with self.log.transaction() as tx:
            self.log.send(topic, buffer)
            tx.send(topic, buffer)
            buffer[0] = 0xFF

        self.log.flush()
        self.assertEqual(self.values(topic), [b"\xfe"] * 2)

    def test_topic_readers_keep_their_conditions(self) -> None:
        topic, where = self.topic(values=[{"n": 0}, {"n": 1}]), {"body:/n": ["0"]}

        async def read_each_way() -> list[object]:
            async with AsyncClient(self.server.url) as log:
                blocking = self.log.read_topic(topic, where=where)
                asynchronous = log.read_topic(topic, where=where)
                where["body:/n"][0] = "1"

                values = [record.value for record in blocking]
                return values + [record.value async for record in asynchronous]

        self.assertEqual(asyncio.run(read_each_way()), [{"n": 0}] * 2)

    def test_read_is_a_generator_function(self) -> None:
        """Frameworks check this to decide whether to stream, so `read` cannot copy `where` before its first step."""
        self.assertTrue(inspect.isgeneratorfunction(Client.read), "Client.read is a plain function")
        self.assertTrue(inspect.isasyncgenfunction(AsyncClient.read), "AsyncClient.read is a plain function")

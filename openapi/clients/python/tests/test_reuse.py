"""A program may change its buffers and objects as soon as a call has returned."""

import asyncio

from test_calls import Case

from oncelog import AsyncClient


class ReuseTest(Case):
    def test_value_is_copied(self) -> None:
        topic, buffer = self.topic(), bytearray(b"\xfe")
        with self.log.transaction() as tx:
            self.log.send(topic, buffer)
            tx.send(topic, buffer)
            buffer[0] = 0xFF

        self.log.flush()
        self.assertEqual(self.values(topic), [b"\xfe"] * 2)

    def test_readers_keep_their_conditions(self) -> None:
        topic = self.topic(values=[{"n": 0}, {"n": 1}])

        async def read_each_way(method: str) -> list[object]:
            where = {"body:/n": ["0"]}
            async with AsyncClient(self.server.url) as log:
                blocking = getattr(self.log, method)(topic, where=where)
                asynchronous = getattr(log, method)(topic, where=where)
                where["body:/n"][0] = "1"

                values = [record.value for record in blocking]
                return values + [record.value async for record in asynchronous]

        for method in "read", "read_topic":
            self.assertEqual(asyncio.run(read_each_way(method)), [{"n": 0}] * 2)

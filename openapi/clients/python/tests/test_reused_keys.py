"""`append_each` with values whose idempotency keys belong to different records."""

import asyncio
import pickle
from functools import partial

from test_calls import Case

from oncelog import AsyncClient, EachAck

STORED = [{"id": 1, "total": 10}, {"id": 2, "total": 20}, {"id": 3, "total": 30}]
CORRECTED = [{"id": 1, "total": 11}, {"total": 20, "id": 2}, {"id": 4, "total": 40}, {"id": 3, "total": 33}]


class ReusedKeysTest(Case):
    def append_each_with_asyncio(self, *args, **options):
        async def main():
            async with AsyncClient(self.server.url) as log:
                return await log.append_each(*args, **options)

        return asyncio.run(main())

    def in_each_client(self):
        """Yields a topic with the values in STORED, and a function that appends to it."""
        for append_each in self.log.append_each, self.append_each_with_asyncio:
            topic = self.topic(append_each.__name__)
            append = partial(append_each, topic, idempotency_key_from="/id")
            append(STORED)
            yield topic, append

    def test_error_names_the_refused_values_and_the_others_are_stored(self):
        for topic, append in self.in_each_client():
            with self.assertCode("key-reused") as raised:
                append(CORRECTED)

            error = pickle.loads(pickle.dumps(raised.exception))
            self.assertEqual((error.refused_indexes, error.problem["refused"]), ((0, 3), 2))
            self.assertEqual(error.others, EachAck(partition=0, offset=3, count=1, duplicates=1))
            self.assertEqual(self.values(topic), [*STORED, CORRECTED[2]])

    def test_list_of_one_refused_value(self):
        for _, append in self.in_each_client():
            with self.assertCode("key-reused") as raised:
                append(CORRECTED[:1])

            error = raised.exception
            self.assertEqual((error.refused_indexes, error.others.count, error.outcome), ((0,), 0, "not-applied"))

    def test_unchecked_leaves_them_out_as_duplicates(self):
        for topic, append in self.in_each_client():
            ack = append(CORRECTED, unchecked=True)

            self.assertEqual((ack.count, ack.duplicates, self.values(topic)), (1, 3, [*STORED, CORRECTED[2]]))

    def test_duplicate_of_an_erased_record_is_counted_as_uncompared(self):
        for topic, append in self.in_each_client():
            self.log.erase(topic, 0, [0])

            ack = append(CORRECTED[:2])

            self.assertEqual((ack.duplicates, ack.uncompared), (2, 1))

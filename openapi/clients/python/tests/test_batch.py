"""Records that join a waiting batch without the checks of `Producer.send`, and futures that share a batch's result."""

import json
import unittest
import weakref
from typing import Any
from unittest import mock

from test_calls import Case

from oncelog import Client, Error
from oncelog._record import json_bytes, record_json


class BatchTest(Case):
    def warm_client(self, **settings: Any) -> tuple[Client, str]:
        topic, log = self.topic(**settings), self.client(self.server.url)
        log.send(topic, -1, partition=0).result()
        return log, topic

    def test_only_the_first_record_of_a_batch_passes_all_checks(self) -> None:
        log, topic = self.warm_client(partitions=3)

        with log._producer._lock, mock.patch.object(log._producer, "send", wraps=log._producer.send) as checked:
            sent = [log.send(topic, n) for n in range(30)]

        self.assertEqual(checked.call_count, 3)
        self.assertEqual([one.result()[:2] for one in sent], [(n % 3, n // 3 + (n % 3 == 0)) for n in range(30)])

    def test_future_that_the_program_drops_is_not_kept(self) -> None:
        log, topic = self.warm_client()

        with log._producer._lock:
            dropped = [weakref.ref(log.send(topic, n)) for n in range(3)]
            self.assertEqual([future() for future in dropped], [None] * 3)

        log.flush()
        self.assertEqual(self.values(topic), [-1, 0, 1, 2])

    def test_full_buffer_stops_the_shortcut(self) -> None:
        with mock.patch("oncelog._producer.buffer._MAX_PENDING_RECORDS", 10):
            log, topic = self.warm_client()

        with log._producer._lock:
            sent = [log.send(topic, n) for n in range(11)]
            self.assertTrue(sent[0].done(), "the eleventh record has not waited")

    def test_small_record_does_not_overtake_one_that_began_a_new_batch(self) -> None:
        log, topic = self.warm_client(max_batch_bytes=1000)
        values = ["a" * 600, "b" * 600, "c"]

        with log._producer._lock:
            for value in values:
                log.send(topic, value)

        log.flush()
        self.assertEqual(self.values(topic), [-1, *values])

    def test_futures_follow_their_records_through_a_split(self) -> None:
        log, topic = self.warm_client()
        with log._producer._lock:
            sent = [log.send(topic, n, headers={"not text": 1} if n == 6 else None) for n in range(10)]
            sent[8].add_done_callback(called := mock.Mock())

        self.assertRaises(Error, log.flush)
        log.close()

        self.assertTrue(sent[6].exception())
        self.assertEqual([one.result().offset for one in sent if not one.exception()], list(range(1, 10)))
        called.assert_called_once_with(sent[8])


class EncoderTest(unittest.TestCase):
    def test_same_bytes_as_json_dumps(self) -> None:
        value = {"a": [1e16, 1e-5, 2**70, "é\x00\u2028", (None, True)], 1: {}, None: -0.0, 1.5: []}
        self.assertEqual(json_bytes(value), json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode())

    def test_bytes_that_a_resumed_import_compares(self) -> None:
        for value, key, expected in [
            ("é\n", "ö", '{"valueText":"é\\n","key":"ö"}'),
            ("\ud83d", None, '{"value":"\\ud83d"}'),
            (bytearray(b"\xff"), b"\x00", '{"valueBase64":"/w==","keyBase64":"AA=="}'),
            (None, "", '{"value":null,"key":""}'),
        ]:
            self.assertEqual(record_json(value, key, None, None, None), expected.encode())

    def test_error_leaves_no_trace(self) -> None:
        value = {"a": [{1}]}
        self.assertRaises(Error, json_bytes, value)

        value["a"].clear()
        self.assertEqual(json_bytes(value), b'{"a":[]}')

    def test_cycle_is_refused(self) -> None:
        value: list[object] = ["x" * 1_000_000]
        value.append(value)
        self.assertRaisesRegex(Error, "Circular", json_bytes, value)

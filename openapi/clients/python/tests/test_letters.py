"""Dead letters, the story of a record, and erasing."""

import time
from collections.abc import Callable
from unittest import mock

from test_worker import Case

from oncelog import Request, Response

SECRET = "whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGUgb2YgYSB0ZXN0"


class LetterTest(Case):
    flags = ("--push-allow", "127.0.0.1/32")

    def bury(self, topic, dead):
        """Gives up every record before "last"."""

        def handle(record):
            if record.value != "last":
                raise RuntimeError("no")
            self.stop.set()

        self.log.append(topic, "last")
        self.log.work(topic, "c", handle, dead_letter_topic=dead, max_attempts=1, stop=self.stop)

    def open_offsets(self, topic):
        return [letter["offset"] for letter in self.log.list_dead_letters(topic, "c")["items"]]

    def test_list_and_dismiss(self):
        topic, key = self.topic(values=[0, 1]), "müller\n" * 50
        self.log.append(topic, 2, idempotency_key=key)
        self.bury(topic, self.topic("dead"))
        self.assertEqual(self.open_offsets(topic), [0, 1, 2])
        story = self.log.story(topic, idempotency_key=key)
        self.assertEqual((story["offset"], story["consumers"][0]["state"]), (2, "dead-letter"))
        self.assertEqual(self.log.dismiss_dead_letter(topic, "c", 0, 0), {"dismissed": 1})
        self.assertEqual(self.log.story(topic, partition=0, offset=0)["consumers"][0]["state"], "dismissed")
        self.assertEqual(self.log.dismiss_all_dead_letters(topic, "c"), {"dismissed": 2})
        self.assertEqual(self.open_offsets(topic), [])

    def test_field_that_the_server_lacks_makes_no_dead_letter(self) -> None:
        topic, results, dead = self.topic(values=[0, 1]), self.topic("results"), self.topic("dead")
        self.log.close_topic(topic)

        def add_field(request: Request, send: Callable[[Request], Response]) -> Response:
            request.body = request.body.replace(b'"valueText":"result"', b'"newField":1,"valueText":"result"')
            return send(request)

        log = self.client(self.server.url, intercept=add_field)
        with self.assertCode("malformed-request"):
            log.transform(topic, "c", lambda _, tx: tx.send(results, "result"), dead_letter_topic=dead, max_attempts=1)

        self.assertEqual(self.values(dead), [])

    def test_letters_of_one_record_key(self):
        topic = self.topic()
        for key in ("anna", "ben", "anna"):
            self.log.append(topic, 0, key=key)
        self.bury(topic, self.topic("dead"))
        [letter] = self.log.list_dead_letters(topic, "c", key="ben")["items"]
        self.assertEqual(letter["offset"], 1)
        for no_key in (None, ""):
            with self.assertCode("malformed-request"):
                self.log.dismiss_all_dead_letters(topic, "c", key=no_key)
        self.assertEqual(self.log.dismiss_all_dead_letters(topic, "c", key="anna"), {"dismissed": 2})
        self.assertEqual(self.open_offsets(topic), [1])

    def test_letter_always_fits(self):
        topic, dead = self.topic(), self.topic("dead", max_batch_bytes=500)
        self.log.append(topic, "x" * 490, key="anna", headers={"trace": "1"})
        self.log.append(topic, "small", key="ben", headers={f"h{n}": "" for n in range(64)})
        self.log.append(topic, "small", key="x" * 490)
        self.bury(topic, dead)
        letters = list(self.log.read(dead))
        self.assertEqual([(letter.key, letter.value) for letter in letters], [("anna", b""), ("ben", b""), (None, b"")])
        added = {"oncelog-origin": f"{topic}/0/0", "oncelog-error": "RuntimeError: no", "oncelog-consumer": "c"}
        self.assertEqual(dict(letters[0].headers), {**added, "oncelog-omitted": "true"})
        self.assertEqual(self.open_offsets(topic), [0, 1, 2])

    def test_resend(self):
        outbox, inbox, dead = self.topic("out", values=[{"n": 1}]), self.topic("in"), self.topic("dead")
        self.log.set_source(inbox, "standard", SECRET)
        self.patch(inbox, maxBatchBytes=1)  # its 413 is a failure that counts
        url = f"{self.server.url}/hooks/{inbox}"
        self.log.set_push(outbox, "c", url, SECRET, dead_letter_topic=dead, max_attempts=1)
        while not self.open_offsets(outbox) and not self.stop.is_set():
            time.sleep(0.05)
        [letter] = self.log.list_dead_letters(outbox, "c")["items"]
        self.assertEqual(self.log.resend(outbox, "c", 0, 0)["result"], "failed")
        self.patch(inbox, maxBatchBytes=1000)
        self.assertEqual(self.log.resend(outbox, "c", 0, 0)["result"], "accepted")
        self.assertEqual((self.open_offsets(outbox), self.log.story(inbox, event_id=letter["id"])["offset"]), ([], 0))

    def patch(self, topic, **settings):
        self.http.patch(f"/topics/{topic}", json=settings).raise_for_status()


class EraseTest(Case):
    def test_readers_and_workers_skip_holes(self):
        topic, seen = self.topic(values=range(10)), []
        reader = self.log.read_topic(topic)
        self.assertEqual([next(reader).value for _ in range(3)], [0, 1, 2])
        self.assertEqual(self.log.erase(topic, 0, {0, 2, 3, 5, 8, 9}), {"erased": 6})
        self.assertEqual(self.log.erase(topic, 0, range(2, 4)), {"erased": 0})
        self.assertEqual([record.value for record in self.log.read(topic)], [1, 4, 6, 7])
        self.assertEqual([record.value for record in self.log.read_topic(topic, cursor=reader.cursor)], [4, 6, 7])
        self.log.close_topic(topic)
        self.log.work(topic, "c", lambda record: seen.append(record.value), max_records=2, stop=self.stop)
        self.assertEqual((seen, self.positions(topic)), ([1, 4, 6, 7], [(10, None)]))


class WarningTest(Case):
    scopes = ("admin", "consume", "produce,consume")

    def work(self, scope, dead):
        """Returns what a worker has handled and logged, from its start to the end of a closed topic."""
        topic, seen = self.topic(scope.replace(",", "-"), values=[1]), []
        self.log.close_topic(topic)
        worker = self.client(self.server.url, token=self.server.tokens[scope])
        with mock.patch("oncelog._worker.dead_letters.logger") as logger:
            worker.work(topic, "c", lambda record: seen.append(record.value), dead_letter_topic=dead, stop=self.stop)
        return seen, [call.args[0] % call.args[1:] for call in logger.warning.call_args_list]

    def test_token_cannot_write_letters(self):
        dead = self.topic("dead")
        seen, [warning] = self.work("consume", dead)
        self.assertRegex(warning, f"cannot write to the topic {dead}: .*produce")
        self.assertEqual((seen, self.work("produce,consume", dead), self.values(dead)), ([1], ([1], []), []))

    def test_closed_dead_letter_topic(self):
        self.log.close_topic(dead := self.topic("dead"))
        _, [warning] = self.work("admin", dead)
        self.assertIn("the topic is closed", warning)

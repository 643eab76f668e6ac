"""A named producer that stops says so once, also to a program that ignores the results of `send`."""

import math
from contextlib import suppress

from intercepts import after, before, refused
from test_guarantees import WarningsCase
from test_hosts import HEAD, Program

from oncelog import Client, Error


class StoppedTest(WarningsCase):
    is_down = False

    def careless(self, **options):
        """Returns a `send` that ignores its errors, and whose link is down while `is_down` is set."""

        def refuse_if_down(_):
            if self.is_down:
                raise refused()

        def send(topic, value, partition=0):
            with suppress(Error):
                log.send(topic, value, partition=partition).result()

        log = Client(self.server.url, give_up_after=0, intercept=before(refuse_if_down), **options)
        self.addCleanup(self.close_quietly, log)
        self.logger.reset_mock()
        return send

    def close_quietly(self, log):
        with suppress(Error):
            log.close()

    def assert_one_warning(self, pattern):
        warnings = self.warnings("has stopped")
        self.assertEqual(len(warnings), 1, warnings)
        self.assertRegex(warnings[0], pattern)

    def test_outage(self):
        for resume, where in (False, "to partition 0 of test_outageFalse"), (True, "at all"):
            with self.subTest(resume=resume):
                topic = self.topic(str(resume), 2)
                send = self.careless(producer=topic, resume=resume)
                send(topic, "before")

                for self.is_down in True, False:
                    for n in range(4):
                        send(topic, "lost", n % 2)

                self.assertEqual(self.values(topic), ["before"])
                self.assert_one_warning(f'"{topic}" has stopped.*{where}.*new client.*unreachable')

    def test_other_causes(self):
        causes = {"unknown-topic": ("nowhere", 1), "malformed-request": ("", math.nan), "sequence-reused": ("", "new")}
        for code, (other_topic, value) in causes.items():
            with self.subTest(code):
                topic = self.topic(code)
                with Client(self.server.url, producer=topic, resume=True) as first_run:
                    first_run.send(topic, "first")
                send = self.careless(producer=topic, resume=True)

                send(other_topic or topic, value)
                send(topic, "later")

                self.assert_one_warning(f"at all.*{code}")

    def test_record_behind_a_failed_lookup_does_not_take_the_failed_ones_place(self):
        behind = []

        def create_topic_and_send(_, response):
            if response.status == 404:
                behind.append(log.send(self.topic(), "second"))

        log = Client(self.server.url, producer=self.name, intercept=after(create_topic_and_send))
        self.addCleanup(self.close_quietly, log)
        log.place(self.name)

        with self.assertCode("unknown-topic"):
            log.send(self.name, "first").result()
        with self.assertCode("stopped"):
            behind[0].result()

        self.assertEqual(self.values(self.name), [])

    def test_producer_without_a_name_goes_on(self):
        topic, send = self.topic(), self.careless()

        for n, self.is_down in enumerate([False, True, False]):
            send(topic, n)

        self.assertEqual((self.values(topic), self.warnings("has stopped")), ([0, 2], []))

    def test_end_of_a_stream_is_no_stop(self):
        topic, send = self.topic(), self.careless(producer=self.name)
        send(topic, 1)

        self.log.close_topic(topic)
        send(topic, 2)

        self.assertEqual((self.values(topic), self.warnings("has stopped")), ([1], []))

    def test_records_behind_the_end_of_a_stream_are_no_stop(self):
        topic, behind = self.topic(), []

        def send_behind_refusal(_, response):
            if response.status == 409:
                behind.append(log.send(topic, 3))

        log = Client(self.server.url, producer=topic, intercept=after(send_behind_refusal))
        self.addCleanup(self.close_quietly, log)
        log.send(topic, 1).result()
        self.log.close_topic(topic)

        codes = [log.send(topic, 2).exception().code, behind[0].exception().code]

        self.assertEqual((codes, self.warnings("has stopped")), (["topic-closed", "stopped"], []))


class DefaultLoggingTest(Program):
    def test_warning_reaches_standard_error(self):
        code = """
            log = Client(url, producer=topic)
            for value in "x" * 200, "short", "short":
                log.send(topic, value)
        """
        said = self.run_program(self.topic(max_batch_bytes=100), HEAD, code)

        self.assertEqual(said.count("has stopped"), 1, said)

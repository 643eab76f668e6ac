"""Threads that get a copy of the context of one of the client's threads, as all do on free-threaded Python."""

import logging
import threading
import time
from concurrent.futures import Future
from contextvars import copy_context

from intercepts import before
from test_calls import Case

from oncelog._runtime.threads import complete_future


def start_with_context(call, outcome):
    threading.Thread(target=copy_context().run, args=(complete_future, outcome, call), daemon=True).start()


class InheritedContextTest(Case):
    def test_thread_of_a_callback_waits_for_its_records(self):
        topic, added, place = self.topic(), threading.Event(), Future()

        def delay(request):
            if request.path.endswith("/batches"):
                added.wait(60), time.sleep(0.1)

        def send_more():
            for n in range(9):
                log.send(topic, n)
            return log.place(topic).next_seq

        log = self.client(self.server.url, producer=self.name, intercept=before(delay))
        log.send(topic, "first").add_done_callback(lambda _: start_with_context(send_more, place))
        added.set()
        self.assertEqual(place.result(60), 10)

    def test_thread_that_intercept_starts_is_logged_as_usual(self):
        logged = Future()

        def start(_):
            start_with_context(lambda: logging.getLogger("urllib3.connectionpool").info("of another client"), logged)

        with self.assertLogs("urllib3.connectionpool") as logs:
            self.client(self.server.url, intercept=before(start)).list_topics()
            logged.result(60)
        self.assertEqual([line.message for line in logs.records], ["of another client"])

    def test_intercept_of_a_pipelined_batch_does_not_wait_for_room(self):
        """Its thread works for the sender, which could not make room while it waits."""
        topic, notes, queued = self.topic(max_batch_bytes=300), self.topic("-notes"), threading.Event()
        noted_by = set()

        def note(request):
            if request.path == "/producers":
                queued.wait(60)
            elif request.path.startswith(f"/topics/{topic}/"):
                noted_by.add(threading.current_thread().name)
                log.send(notes, "x" * 2000), log.send(notes, "x" * 2000)

        log = self.client(self.server.url, buffer_bytes=2000, intercept=before(note))
        sent = [log.send(topic, "x" * 100) for _ in range(10)]
        queued.set()
        self.assertEqual([one.result(60).offset for one in sent], list(range(10)))
        self.assertIn("oncelog-batch", noted_by)

"""The HTTP transport: its connections, and exceptions that httpx does not know."""

import itertools
import signal
import threading
import time

import httpx
from test_calls import Case

from oncelog import Ack


class TimeLimit(Exception):
    pass


class BrokenStream(httpx.SyncByteStream):
    def __iter__(self):
        raise TypeError("a race")


class TransportTest(Case):
    def through(self, handle, **options):
        return self.client(self.server.url, transport=httpx.MockTransport(handle), **options)

    def test_unexpected_exception_counts_as_a_lost_response(self):
        """It comes after the server has stored the batch: once from the request, and once from the response's body."""
        topic, attempts, real = self.topic(), itertools.count(), httpx.HTTPTransport()
        self.addCleanup(real.close)

        def handle(request):
            response = real.handle_request(request)
            response.read()
            attempt = next(attempts) if request.url.path.endswith("/batches") else None
            if attempt == 0:
                raise TypeError("a race")
            return httpx.Response(200, stream=BrokenStream()) if attempt == 1 else response

        self.assertEqual(self.through(handle).send(topic, 1).result(), Ack(0, 0, True))
        self.assertEqual(self.values(topic), [1])

    def test_unexpected_exception_is_named_when_the_client_gives_up(self):
        with self.assertCode("unreachable") as raised:
            self.through(lambda _: 1 / 0, give_up_after=0).list_topics()
        self.assertIn("ZeroDivisionError", str(raised.exception))
        self.assertEqual(raised.exception.outcome, "unknown")

    def test_exceptions_of_hooks_and_of_a_closed_client_are_not_retried(self):
        for event in "request", "response":
            with self.assertRaises(ZeroDivisionError):
                self.client(self.server.url, give_up_after=0, event_hooks={event: [lambda _: 1 / 0]}).list_topics()
        closed = self.client(self.server.url, give_up_after=0)
        closed.close()
        with self.assertRaisesRegex(RuntimeError, "closed"):
            closed.list_topics()

    def test_exception_of_a_signal_handler_ends_a_request(self):
        """That is how Celery's soft time limit works."""

        def with_names(number, frame):
            raise TimeLimit

        def with_varargs(*_):
            raise TimeLimit

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.getsignal(signal.SIGUSR1))
        log = self.through(lambda _: signal.raise_signal(signal.SIGUSR1), give_up_after=0)
        for handler in with_names, with_varargs:
            signal.signal(signal.SIGUSR1, handler)
            with self.assertRaises(TimeLimit):
                log.list_topics()

    def test_connections_are_reused_beside_many_readers(self):
        idle, busy, waiting, opened = self.topic("-idle"), self.topic(), set(), []

        def trace(event, _):
            if event == "connection.connect_tcp.started" and threading.current_thread() is threading.main_thread():
                opened.append(event)
            elif event == "http11.receive_response_headers.started":
                waiting.add(threading.current_thread())

        def watch(request):
            if request.method == "POST" or int(request.url.params.get("waitMs", 0)):
                request.extensions["trace"] = trace

        log = self.client(self.server.url, event_hooks={"request": [watch]})
        readers = [threading.Thread(target=lambda: list(log.read(idle, follow=True)), daemon=True) for _ in range(101)]
        for reader in readers:
            reader.start()
        deadline = time.monotonic() + 120
        while len(waiting) < len(readers):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)
        for n in range(30):
            log.append(busy, n)
        self.log.close_topic(idle)
        for reader in readers:
            reader.join()
        self.assertLess(len(opened), 15)

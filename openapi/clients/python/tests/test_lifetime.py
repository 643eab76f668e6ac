"""Whole programs: records are stored, or their errors are logged, however late they are sent."""

import subprocess
import sys
import textwrap

from test_calls import Case

HEAD = """
import asyncio, atexit, multiprocessing, os, sys, threading, time
url, topic = sys.argv[1:]
"""

# Each uses a client that the program has used before, and stores 1 and then 2.
USES = {
    "send": """
        from oncelog import Client
        log = Client(url)
        log.append(topic, 0)
        def use():
            log.send(topic, 1), log.send(topic, 2)
    """,
    "work": """
        from oncelog import Client
        log, stop = Client(url), threading.Event()
        log.send(topic, 0).result()
        def use():
            handle = lambda record: stop.set() if record.value == 2 else log.send(topic, record.value + 1)
            log.work(topic, "c", handle, workers=2, stop=stop)
    """,
    "asyncio-send": """
        from oncelog import AsyncClient
        log = AsyncClient(url)
        asyncio.run(log.send(topic, 0)), asyncio.run(log.describe_topic(topic))
        def use():
            asyncio.run(log.send(topic, 1)), asyncio.run(log.append(topic, 2)), asyncio.run(log.flush())
    """,
    "asyncio-work": """
        from oncelog import AsyncClient
        log, stop = AsyncClient(url), threading.Event()
        asyncio.run(log.send(topic, 0))
        def use():
            handle = lambda record, tx: stop.set() if record.value == 2 else tx.send(topic, record.value + 1)
            asyncio.run(log.transform(topic, "c", handle, stop=stop))
    """,
}

# The code before and after the above.
TIMES = {
    "after-main": ("", "threading.Thread(target=lambda: (threading.main_thread().join(), use())).start()"),
    "atexit": ("", "atexit.register(use)"),
    "last-atexit": ("atexit.register(lambda: use())", ""),
    "fork": ("", "os.wait() if os.fork() else use()"),
    "multiprocessing": ("", "multiprocessing.get_context('fork').Process(target=use).start()"),
}

NO_THREADS = """
def refuse(_):
    raise RuntimeError("can't create new thread at interpreter shutdown")
threading.Thread.start = refuse
"""


class LifetimeTest(Case):
    def run_program(self, topic, *parts):
        """Returns what it has written to standard error."""
        code = "\n".join(map(textwrap.dedent, (HEAD, *parts)))
        command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", code, self.server.url, topic]
        return subprocess.run(command, stderr=subprocess.PIPE, text=True, timeout=120, check=True).stderr

    def test_late_and_forked(self):
        for use, code in USES.items():
            for when, (before, after) in TIMES.items():
                with self.subTest(use=use, when=when):
                    topic = self.topic(f"-{use}-{when}")
                    said = self.run_program(topic, before, code, after)
                    self.assertEqual(self.values(topic), [0, 1, 2], said)

    def test_without_threads(self):
        for use in ("send", "work", "asyncio-send"):
            topic = self.topic(use)
            self.run_program(topic, NO_THREADS, USES[use], "use()")
            self.assertEqual(self.values(topic), [0, 1, 2])

    def test_imported_in_atexit(self):
        topic = self.topic()
        self.run_program(topic, "atexit.register(lambda: __import__('oncelog').Client(url).send(topic, 1))")
        self.assertEqual(self.values(topic), [1])

    def test_client_is_dropped_before_its_record_is_stored(self):
        code = """
            import gc
            from oncelog import Client
            slow = lambda request, send: (request.path.endswith("/batches") and time.sleep(1), send(request))[1]
            Client(url, intercept=slow).send(topic, 1)
            gc.collect()
        """
        self.run_program(topic := self.topic(), code)
        self.assertEqual(self.values(topic), [1])

    def test_daemon_that_sends_does_not_hold_up_the_end(self):
        topic = self.topic()
        daemon = """
            def tick():
                while True:
                    log.send(topic, "tick"), time.sleep(0.0005)
            for _ in range(3):
                threading.Thread(target=tick, daemon=True).start()
            time.sleep(0.1), use()
        """
        self.run_program(topic, USES["send"], daemon)
        self.assertEqual([value for value in self.values(topic) if value != "tick"], [0, 1, 2])

    def test_error_that_nobody_waits_for(self):
        topic = self.topic(max_batch_bytes=100)
        in_failing_block = "try:\n with log: log.send(topic, 'x' * 200), 1 / 0\nexcept ZeroDivisionError: pass"
        for code in ("log.send(topic, 'x' * 200)", in_failing_block):
            self.assertIn("too-large", self.run_program(topic, USES["send"], code))
        cancelled = """
            async def main():
                asyncio.create_task(log.send(topic, "x" * 200))
                while not log._client._parts.producer._buffer._pending:
                    await asyncio.sleep(0)
            log._client._server.http._intercept = lambda request, send: time.sleep(0.5) or send(request)
            asyncio.run(main())
        """
        self.assertIn("too-large", self.run_program(topic, USES["asyncio-send"], cancelled))

    def test_error_that_is_raised_is_not_logged(self):
        topic = self.topic(max_batch_bytes=100)
        log = self.faulty("503 before", "pass")  # the error comes when the test is waiting
        for wait in (lambda sent: log.flush(), lambda sent: sent.result()):
            with self.assertNoLogs("oncelog", "ERROR"), self.assertCode("too-large"):
                wait(log.send(topic, "x" * 200, headers={"n": "1"}))
        with self.assertCode("too-large"):
            log.close()
        with self.assertRaisesRegex(RuntimeError, "closed"):
            log.send(topic, 1)

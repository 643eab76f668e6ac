"""Whole programs in the places where people run them: gevent, uWSGI, Celery, pools of processes, and a terminal."""

import signal
import subprocess
import sys
import sysconfig
import tempfile
import textwrap
import time
import unittest
from pathlib import Path

from signals import await_sleep
from test_calls import Case

HEAD = """
import asyncio, logging, multiprocessing, os, signal, sys, threading, time
from oncelog import AsyncClient, Client
url, topic = os.environ["URL"], os.environ["TOPIC"]
before = lambda hook: lambda request, send: (hook(request), send(request))[1]
DISTANT = {"intercept": before(lambda _: time.sleep(0.1))}
"""

PATCH = "from gevent import monkey; monkey.patch_all()"


class Program(Case):
    def start(self, topic, *parts, url=None):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        Path(folder.name, "app.py").write_text("\n".join(map(textwrap.dedent, parts)))
        command = ["env", f"URL={url or self.server.url}", f"TOPIC={topic}", sys.executable, "-Wignore", "-u", "app.py"]
        program = subprocess.Popen(command, cwd=folder.name, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(program.__exit__, None, None, None)
        self.addCleanup(program.kill)
        return program

    def run_program(self, topic, *parts):
        """Returns what it has written to standard error."""
        program = self.start(topic, *parts)
        said = program.communicate(timeout=120)[1]
        self.assertEqual(program.returncode, 0, said)
        return said


@unittest.skipIf(sysconfig.get_config_var("Py_GIL_DISABLED"), "gevent needs the GIL")
class GeventTest(Program):
    def test_child_takes_no_part_in_what_its_parent_is_sending(self):
        """The forks come while the parent sends a request, while it waits for an answer, and while it is idle."""
        code = """
            sent_by = open("requests", "a", buffering=1)
            log = Client(url, intercept=before(lambda _: print(os.getpid(), file=sent_by)))
            children = []
            for n in range(8):
                log.send(topic, n), time.sleep(n * 0.001), children.append(os.fork())
                if not children[-1]:
                    time.sleep(1.2), os._exit(0)
            log.flush()
            for child in children:
                os.waitpid(child, 0)
            assert set(open("requests").read().split()) == {str(os.getpid())}
        """
        self.assertEqual(self.run_program(topic := self.topic(), PATCH, HEAD, code), "")
        self.assertEqual(self.values(topic), list(range(8)))

    def test_patched_after_the_client_was_made(self):
        """As with gunicorn's --preload. An idle sender must not block the other greenlets."""
        before = """
            from oncelog._runtime import threads
            log = Client(url); log.append(topic, 0); threads._IDLE_TIME = 600
        """
        after = "for n in 1, 2: log.send(topic, n).result()"
        self.run_program(topic := self.topic(), HEAD, before, PATCH, after)
        self.assertEqual(self.values(topic), [0, 1, 2])


class UwsgiTest(Program):
    def test_fork_that_python_is_not_told_of(self):
        """The master leaves no thread waiting, and the worker's record is not taken for a retry of the master's."""
        code = """
            import ctypes, types, oncelog._runtime.threads
            oncelog._runtime.threads._IDLE_TIME = 600
            uwsgi = sys.modules["uwsgi"] = types.SimpleNamespace(worker_id=lambda: 0)
            log = Client(url)
            log.send(topic, "tick").result()
            for thread in set(threading.enumerate()) - {threading.main_thread()}:
                thread.join(30)
            assert threading.active_count() == 1, "a thread of the master waits for work"
            if (worker := ctypes.PyDLL(None).fork()) == 0:
                uwsgi.worker_id = lambda: 1
                log.send(topic, "tick").result(60)
                os._exit(0)
            assert os.waitpid(worker, 0)[1] == 0
            log.send(topic, "tick").result()
        """
        self.assertEqual(self.run_program(topic := self.topic(), HEAD, code), "")
        self.assertEqual(self.values(topic), ["tick"] * 3)


class ChildrenTest(Program):
    def test_pool_that_is_terminated(self):
        code = """
            log = Client(url, **DISTANT)
            def note(n):
                log.send(topic, n)
            if __name__ == "__main__":
                for first, method in (0, "fork"), (4, "spawn"):
                    with multiprocessing.get_context(method).Pool(2) as pool:
                        pool.map(note, range(first, first + 4))
        """
        self.run_program(topic := self.topic(), HEAD, code)
        self.assertEqual(sorted(self.values(topic)), list(range(8)))

    def test_terminated_child_still_dies_of_the_signal(self):
        code = """
            def child():
                Client(url, **DISTANT).send(topic, 1), sent.set(), time.sleep(600)
            context = multiprocessing.get_context("fork")
            process, sent = context.Process(target=child), context.Event()
            process.start(), sent.wait(), process.terminate(), process.join()
            assert process.exitcode == -signal.SIGTERM, process.exitcode
        """
        self.run_program(topic := self.topic(), HEAD, code)
        self.assertEqual(self.values(topic), [1])

    def test_handler_is_there_only_until_the_child_has_seen_that_nothing_waits(self):
        """With the handler, `terminate` could not end a child during a long call into C."""
        code = """
            import socket
            def child():
                socket.setdefaulttimeout(0.01)
                answer = threading.Event()
                log = Client(url, timeout=60, intercept=before(lambda r: r.method == "GET" or answer.wait()))
                is_default = lambda: signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
                for see in (lambda sent: sent.result()), (lambda sent: sent.exception()), (lambda sent: log.flush()):
                    answer.set(), (earlier := log.send(topic, 0)).result(), answer.clear()
                    sent = log.send(topic, 1)
                    earlier.result()
                    assert not is_default()
                    time.sleep(0.05), answer.set(), see(sent)
                    assert is_default() and signal.set_wakeup_fd(-1) == -1
            process = multiprocessing.get_context("fork").Process(target=child)
            process.start(), process.join()
        """
        self.assertEqual(self.run_program(self.topic(), HEAD, code), "")

    def test_send_waits_where_no_handler_can_be_installed(self):
        code = """
            import oncelog._producer.flush
            oncelog._producer.flush.GRACE = 600
            def child():
                thread = threading.Thread(target=Client(url, **DISTANT).send, args=(topic, 1))
                thread.start(), thread.join(), os.kill(os.getpid(), signal.SIGTERM)
            process = multiprocessing.get_context("fork").Process(target=child)
            process.start(), process.join()
            assert process.exitcode == -signal.SIGTERM, process.exitcode
        """
        self.run_program(topic := self.topic(), HEAD, code)
        self.assertEqual(self.values(topic), [1])

    def test_send_waits_if_the_handler_is_being_removed(self) -> None:
        """The main thread has found that no record is pending, and another thread sends one before the removal."""
        code = """
            import oncelog._producer.flush
            from oncelog._runtime.sigterm import SigtermHandler
            oncelog._producer.flush.GRACE = 600

            def child():
                log = Client(url, **DISTANT)
                thread = threading.Thread(target=log.send, args=(topic, 2))
                remove = SigtermHandler._remove

                def send_and_remove(handler):
                    thread.start()
                    thread.join(0.05)
                    remove(handler)

                SigtermHandler._remove = send_and_remove
                log.send(topic, 1).result()
                thread.join()
                os.kill(os.getpid(), signal.SIGTERM)

            process = multiprocessing.get_context("fork").Process(target=child)
            process.start(), process.join()
            assert process.exitcode == -signal.SIGTERM, process.exitcode
        """
        self.run_program(topic := self.topic(), HEAD, code)

        self.assertEqual(self.values(topic), [1, 2])

    def test_send_that_has_waited_in_vain_says_so(self):
        code = """
            import oncelog._producer.flush
            oncelog._producer.flush.GRACE = 0.1
            def child():
                log = Client(url, intercept=before(lambda _: time.sleep(600)))
                thread = threading.Thread(target=log.send, args=(topic, 1))
                thread.start(), thread.join(), os.kill(os.getpid(), signal.SIGTERM)
            process = multiprocessing.get_context("fork").Process(target=child)
            process.start(), process.join()
        """
        self.assertIn("1 record perhaps not stored", self.run_program(self.topic(), HEAD, code))

    def test_celery_replaces_its_children(self):
        code = """
            from celery import Celery
            app, log = Celery("app", broker="filesystem://"), Client(url, **DISTANT)
            app.conf.broker_transport_options = dict(data_folder_in=".", data_folder_out=".", polling_interval=0.05)
            @app.task
            def note(n):
                log.send(topic, n), os.write(1, b"task done\\n")
            note.delay(0), time.sleep(0.01), note.delay(1)  # this broker shuffles tasks of the same millisecond
            quiet = ["--without-mingle", "--without-gossip", "--without-heartbeat", "--hostname", "test@localhost"]
            app.worker_main(["worker", "--concurrency=1", "--max-tasks-per-child=1", *quiet])
        """
        program = self.start(topic := self.topic(), HEAD, code)
        for _ in range(2):
            self.assertIn("task done\n", program.stdout)

        # The worker is killed afterwards. Celery's warm shutdown can hang if it comes while a child is being replaced.
        deadline = time.monotonic() + 60
        while len(self.values(topic)) < 2 and time.monotonic() < deadline:
            time.sleep(0.1)
        self.assertEqual(self.values(topic), [0, 1])


class LogHandlerTest(Program):
    HANDLER = """
        log = Client(url)
        class ToTopic(logging.Handler):
            def emit(self, line):
                print(line.getMessage(), file=sys.stderr), store(line.getMessage())
        logging.basicConfig(level=logging.DEBUG, handlers=[ToTopic()])
    """

    def test_requests_of_the_client_are_not_logged(self):
        code = """
            store = lambda text: log.send(topic, text)
            logging.info("hello"), log.flush(), list(log.read_topic(topic, contains="private"))
            logging.getLogger("urllib3.connectionpool").info("of another client")
        """
        self.run_program(topic := self.topic(), HEAD, self.HANDLER, code)
        self.assertEqual(self.values(topic), ["hello", "of another client"])

    def test_failure_of_a_failure_is_not_logged(self):
        code = "store = lambda text: log.send(topic, text * 10); logging.info('refused')"
        said = self.run_program(self.topic(max_batch_bytes=20), HEAD, self.HANDLER, code)
        self.assertEqual(said.count("too-large"), 1)

    def test_handler_may_wait_while_the_sender_warns(self):
        code = """
            faults = [ConnectionError("refused")]
            def fail_once(request):
                if faults and request.path.endswith("/batches"):
                    raise faults.pop()
            log = Client(url, intercept=before(fail_once))
            store = lambda text: log.send(topic, text).result()
            logging.info("hello")
        """
        self.run_program(topic := self.topic(), HEAD, self.HANDLER, code)
        self.assertEqual(self.values(topic)[0], "hello")

    def test_handler_may_wait_while_place_claims_the_name(self):
        code = """
            faults = [ConnectionError("refused")]
            def fail_once(request):
                if faults and request.method == "PUT":
                    raise faults.pop()
            log = Client(url, producer=topic, intercept=before(fail_once))
            store = lambda text: log.send(topic, text).result(30)
            log.place(topic)
        """
        self.run_program(topic := self.topic(), HEAD, self.HANDLER, code)
        self.assertRegex("".join(self.values(topic)), "refused.*; trying again$")

    def test_handler_may_wait_while_the_token_is_suspect(self):
        code = """
            log = Client(url, token=lambda: f"#{time.monotonic()}")
            store = lambda text: log.send(topic, text).exception(30)
            logging.info("hello")
        """
        said = self.run_program(self.topic(), HEAD, self.HANDLER, code)
        self.assertIn("the token begins with", said)

    def test_warning_of_a_proxy_does_not_loop_after_a_fork(self):
        """Another thread logs the warning, so each process waits until its handler has written to a pipe."""
        code = """
            reader, writer = os.pipe()
            store = lambda text: (log.flush(), os.write(writer, b"."))
            os.environ.update(ALL_PROXY="ftp://127.0.0.1", HTTP_PROXY="", http_proxy="", NO_PROXY="", no_proxy="")
            os.environ.pop("all_proxy", None)
            log = Client("http://oncelog.test")  # it makes no request
            os.read(reader, 1)
            if not os.fork():
                log.flush(), os.read(reader, 1), os._exit(0)
            sys.exit(os.wait()[1])
        """
        said = self.run_program(self.topic(), HEAD, self.HANDLER, code)
        self.assertEqual(said.count("without a proxy"), 2)


class InterruptTest(Program):
    def test_one_ctrl_c_ends_the_wait_for_a_server_that_is_down(self):
        """The program says when it has begun to wait for its last records."""
        head = """
            from oncelog._producer.partition_sender import Sender
            signal.signal(signal.SIGINT, signal.default_int_handler)
            drain, hang = Sender.drain, {"intercept": before(lambda _: time.sleep(600))}
            Sender.drain = lambda *args: (print("waiting"), drain(*args))[1]
        """
        in_asyncio = """
            async def main():
                async with AsyncClient(url, **hang) as log:
                    asyncio.create_task(log.send(topic, 1))
            asyncio.run(main())
        """
        in_block = "with Client(url, **hang) as log: log.send(topic, 1)"
        for code in in_block, "Client(url, **hang).send(topic, 1)", in_asyncio:
            program = self.start("orders", HEAD, head, code)
            self.assertEqual(program.stdout.readline(), "waiting\n")
            await_sleep(program)
            program.send_signal(signal.SIGINT)
            self.assertEqual(program.communicate(timeout=60)[1].count("orders: 1 record perhaps not stored"), 1, code)

    def test_ctrl_c_that_is_raised_in_the_closing_task(self):
        """Only asyncio.run turns Ctrl-C into a cancellation, and only the first one."""
        code = """
            def interrupted(thread):
                raise KeyboardInterrupt
            async def main():
                async with AsyncClient(url, intercept=before(lambda _: time.sleep(600))) as log:
                    asyncio.create_task(log.send(topic, 1))
                    await asyncio.sleep(0)
                    threading.Thread.start = interrupted
            asyncio.run(main())
        """
        said = self.start("orders", HEAD, code).communicate(timeout=60)[1]
        self.assertIn("KeyboardInterrupt", said)
        self.assertEqual(said.count("orders: 1 record perhaps not stored"), 1, said)

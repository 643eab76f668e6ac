"""A web application under a real uWSGI, which is stopped while the records of answered requests are still pending."""

import http.client
import importlib.util
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from test_calls import Case

APPLICATION = """
import faulthandler, os, signal, time, uwsgi
from pathlib import Path
from oncelog import Client

def held(request, send):
    while request.path.endswith("/batches") and not os.path.exists("released"):
        time.sleep(0.02)
    return send(request)

def await_graceful_stop():
    while "Gracefully killing worker" not in Path("output").read_text():
        time.sleep(0.02)

log = Client(os.environ["URL"], intercept=held)
exec(os.environ["WHILE_LOADING"])

def application(environ, respond):
    exec(environ["HTTP_RUN"], globals())
    respond("200 OK", [])
    return [b"ok"]
"""

GEVENT = "--master", "--gevent", "10", "--gevent-early-monkey-patch"
DUMP_AT_STOP = "faulthandler.register(signal.SIGINT, open('dump', 'w'), chain=True)"
OWN_EXIT = "uwsgi.atexit = Path('exited').touch"


@unittest.skipUnless(importlib.util.find_spec("pyuwsgi"), "uWSGI has no build for this Python")
class UwsgiTest(Case):
    def start(self, *flags, while_loading=""):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.topic()
        (self.folder / "web.py").write_text(APPLICATION)
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.port, descriptor = listener.getsockname()[1], listener.fileno()

        command = [sys.executable, "-c", "import pyuwsgi, sys; pyuwsgi.run(sys.argv[1:])", "--die-on-term"]
        command += ["--http-socket", f"fd://{descriptor}", "--wsgi-file", "web.py", "--need-app", "--logto", "output"]
        command += flags
        variables = os.environ | {"URL": self.server.url, "WHILE_LOADING": while_loading}
        self.uwsgi = subprocess.Popen(
            command, cwd=self.folder, env=variables, stderr=subprocess.DEVNULL, pass_fds=[descriptor], process_group=0
        )
        self.addCleanup(self.kill)

    def kill(self):
        if self.uwsgi.poll() is None:
            os.killpg(self.uwsgi.pid, signal.SIGKILL)
            self.uwsgi.wait()

    def begin_request(self, code):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        self.addCleanup(connection.close)
        connection.request("GET", "/", headers={"Run": code})
        return connection

    def request(self, code):
        self.assertEqual(self.begin_request(code).getresponse().read(), b"ok")

    def send(self, *numbers):
        for n in numbers:
            self.request(f"log.send({self.name!r}, {n})")

    def begin_slow_request(self, code="time.sleep(600)"):
        self.begin_request(f"Path('busy').touch(); {code}")
        deadline = time.monotonic() + 60
        while not (self.folder / "busy").exists():
            self.assertLess(time.monotonic(), deadline, "the request has not begun")
            time.sleep(0.02)

    def stop(self):
        """Lets the pending records through only after the worker has got its signal."""
        self.uwsgi.terminate()
        time.sleep(0.5)
        (self.folder / "released").touch()
        self.uwsgi.wait(50)  # after a minute, the master would kill a worker that does not end

    def assert_stop_during_a_request_loses_nothing(self):
        self.send(0, 1, 2)
        self.begin_slow_request()

        self.stop()

        self.assertEqual(self.values(self.name), [0, 1, 2])

    def test_stop_during_a_request(self):
        self.start("--master")
        self.assert_stop_during_a_request_loses_nothing()

    def test_stop_during_a_request_with_threads(self):
        self.start("--master", "--threads", "4", "--lazy-apps")
        self.assert_stop_during_a_request_loses_nothing()

    def test_stop_during_a_request_without_a_master(self):
        self.start()
        self.assert_stop_during_a_request_loses_nothing()

    def test_registration_with_faulthandler_that_uwsgi_has_replaced(self):
        self.start("--master", while_loading=DUMP_AT_STOP)
        self.assert_stop_during_a_request_loses_nothing()

    def test_terminated_child_does_not_stop_the_worker(self):
        self.start("--master")
        self.send(0)

        fork = "child = os.fork() or time.sleep(600)"
        self.request(f"{fork}; time.sleep(0.2); os.kill(child, signal.SIGTERM); os.waitpid(child, 0)")
        self.send(1)  # this would wait for its record if the worker were stopping
        self.begin_slow_request()
        self.stop()

        self.assertEqual(self.values(self.name), [0, 1])

    def test_worker_ends_and_logs_its_records_if_they_cannot_be_stored(self):
        self.start("--master")
        self.send(0, 1)
        self.begin_slow_request()

        self.uwsgi.terminate()
        self.uwsgi.wait(50)

        self.assertRegex((self.folder / "output").read_text(), "2 record")

    def test_programs_dump_from_before_the_first_record_is_kept(self):
        self.start("--master")
        self.request(DUMP_AT_STOP)
        self.send(0)
        self.begin_slow_request()

        self.stop()

        self.assertIn("in application", (self.folder / "dump").read_text())

    def test_programs_dump_from_after_the_first_record_is_kept(self):
        self.start("--master")
        self.send(0)
        self.request(DUMP_AT_STOP)
        self.begin_slow_request()

        self.stop()

        self.assertIn("in application", (self.folder / "dump").read_text())

    def assert_stop_runs_programs_exit_function(self):
        self.stop()

        self.assertEqual(self.values(self.name), [0, 1])
        self.assertTrue((self.folder / "exited").exists(), (self.folder / "output").read_text())

    def test_programs_exit_function(self):
        self.start("--master", while_loading=OWN_EXIT)
        self.send(0, 1)
        self.assert_stop_runs_programs_exit_function()

    def test_programs_exit_function_after_a_request_that_has_begun_during_the_stop(self):
        self.assert_busy_worker_runs_programs_exit_function("SIG_DFL")

    def test_programs_exit_function_of_a_busy_worker_under_nohup(self):
        self.assert_busy_worker_runs_programs_exit_function("SIG_IGN")

    def assert_busy_worker_runs_programs_exit_function(self, inherited_handler):
        patience = "import oncelog._runtime.uwsgi as guard; guard._REQUEST_WAIT = 40"  # for a busy machine
        inherit = f"signal.signal(signal.SIGHUP, signal.{inherited_handler})"
        self.start("--master", while_loading=f"{OWN_EXIT}; {patience}; {inherit}")
        self.send(0)

        self.uwsgi.terminate()
        self.begin_slow_request(f"log.send({self.name!r}, 1); await_graceful_stop()")

        self.assert_stop_runs_programs_exit_function()

    def test_programs_exit_function_with_gevent(self):
        self.start(*GEVENT, while_loading=OWN_EXIT)
        self.send(0, 1)
        self.assert_stop_runs_programs_exit_function()

    def test_programs_later_exit_function_with_gevent(self):
        self.start(*GEVENT)
        self.send(0)
        self.request(OWN_EXIT)
        self.send(1)
        self.assert_stop_runs_programs_exit_function()

"""The client under libraries that replace parts of urllib3, and in a subinterpreter.

Each test runs a program of its own, because those libraries change the whole process.
"""

import subprocess
import sys
import tempfile

from test_calls import Case

CASSETTES = """
import vcr

def append_in_cassette(log, mode, value):
    with vcr.use_cassette(cassette, record_mode=mode):
        log = log or Client(url, give_up_after=0)
        log.append(topic, value, idempotency_key=value, partition=0)
    return log

cassette = f"{folder}/cassette.yaml"
"""

MOCKET = """
from mocket import Mocketizer
from mocket.mocks.mockhttp import Entry

with Mocketizer():
    kept_alive = {"Connection": "keep-alive"}
    Entry.single_register("DELETE", f"{url}/topics/{topic}", status=204, headers=kept_alive, match_querystring=False)
    log = Client(url, give_up_after=0)
    log.delete_topic(topic)
    log.delete_topic(topic)
"""

MOCKED_CONNECTION = """
from unittest import mock
from urllib3 import HTTPResponse
from urllib3.connection import HTTPConnection

getresponse, connect = mock.Mock(return_value=HTTPResponse(status=204)), mock.Mock()
with mock.patch.multiple(HTTPConnection, request=mock.Mock(), getresponse=getresponse, connect=connect):
    Client(url, give_up_after=0).delete_topic(topic)
connect.assert_not_called()
"""

SUBINTERPRETER = """
from concurrent.futures import InterpreterPoolExecutor

program = "from oncelog import Client\\nwith Client(url) as log: log.send(topic, 1).result()"
with InterpreterPoolExecutor() as pool:
    pool.submit(exec, program, {"url": url, "topic": topic}).result()
"""


class ProgramCase(Case):
    def run_program(self, topic: str, code: str) -> None:
        head = "import sys\nfrom oncelog import Client\nurl, topic, folder = sys.argv[1:]\n"
        with tempfile.TemporaryDirectory() as folder:
            command = [sys.executable, "-c", head + code, self.server.url, topic, folder]
            done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)


class MocksTest(ProgramCase):
    def test_replay_of_a_cassette_does_not_reach_the_server(self) -> None:
        clients = {"made-before": "Client(url, give_up_after=0)", "made-in-the-first": "None"}
        for name, client in clients.items():
            steps = (
                f"log = append_in_cassette({client}, 'all', 'recorded')",
                "append_in_cassette(log, 'none', 'replayed')",
                "log.append(topic, 'afterwards')",
            )
            with self.subTest(name):
                self.run_program(topic := self.topic(name), CASSETTES + "\n".join(steps))

                self.assertEqual(self.values(topic), ["recorded", "afterwards"])

    def test_mocked_socket_keeps_a_deletion_from_the_server(self) -> None:
        self.log.append(topic := self.topic(), "kept")

        self.run_program(topic, MOCKET)

        self.assertEqual(self.values(topic), ["kept"])

    def test_mocked_request_opens_no_connection(self) -> None:
        self.run_program(self.topic(), MOCKED_CONNECTION)


class SubinterpreterTest(ProgramCase):
    def test_send_works_without_daemon_threads(self) -> None:
        self.run_program(topic := self.topic(), SUBINTERPRETER)

        self.assertEqual(self.values(topic), [1])

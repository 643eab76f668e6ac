"""Runs the example of docs/streams.md in Chromium, with answers that are slow, empty, stopped, refused or abandoned.

It runs as written, but for the ports, and for the model, which makes a piece whenever this test says so.
It needs the Python client, FastAPI and uvicorn.
"""

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "python" / "tests"))

import httpx
from ports import reserved_port

GUIDE = Path(__file__).resolve().parents[3] / "docs" / "streams.md"

# Takes the place of the guide's model. Each call connects to the test, and yields the pieces that it sends.
REMOTE_MODEL = """
guides_model = model

async def model():
    reader, writer = await asyncio.open_connection("127.0.0.1", %d)
    try:
        async for line in reader:
            if line == b"None\\n":
                async for piece in guides_model():
                    yield piece
            else:
                yield eval(line)
    finally:
        writer.close()
"""


def until(what, condition):
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        with suppress(httpx.TransportError):
            if result := condition():
                return result
        time.sleep(0.05)
    raise TimeoutError(what)


def start(*command, **options):
    process = ends.enter_context(subprocess.Popen(command, **options))
    ends.callback(process.kill)
    return process


class Browser:
    """Chromium, driven over the DevTools protocol."""

    def __init__(self, program):
        flags = ["--headless", "--remote-debugging-pipe", "--disable-background-networking", "--user-data-dir=profile"]
        flags += ["--no-sandbox"] if os.geteuid() == 0 else []
        on_pipes = 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1'  # the protocol uses the descriptors 3 and 4
        self.process = start("sh", "-c", on_pipes, "sh", program, *flags, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        ends.callback(self.close)
        self.streams = []  # the URLs that an EventSource has asked for

    def call(self, method, session, **params):
        self.process.stdin.write(json.dumps({"id": 1, "method": method, "params": params, **session}).encode())
        self.process.stdin.write(b"\0")
        self.process.stdin.flush()
        while "id" not in (message := self.receive()):
            if message["method"] == "Network.requestWillBeSent" and message["params"].get("type") == "EventSource":
                self.streams.append(message["params"]["request"]["url"])
        return message.get("result", {})

    def receive(self):
        data = bytearray()
        while (byte := self.process.stdout.read(1)) != b"\0":
            assert byte, "the browser has ended"
            data += byte
        return json.loads(data)

    def close(self):
        self.process.stdin.close()  # it ends with its pipe, and then no longer writes to its profile
        self.process.wait(60)


class Answer:
    """A tab that has asked for an answer, and the model that writes it."""

    def __init__(self):
        target = browser.call("Target.createTarget", {}, url="about:blank")
        self.session = browser.call("Target.attachToTarget", {}, flatten=True, **target)
        browser.call("Network.enable", self.session)
        browser.call("Page.navigate", self.session, url=site)
        self.model = ends.enter_context(models.accept()[0])
        self.model.settimeout(120)
        url = until("the page's request", lambda: self.evaluate("sessionStorage.url"))
        self.topic = httpx.URL(url).path.removesuffix("/records")

    def evaluate(self, expression):
        return browser.call("Runtime.evaluate", self.session, expression=expression).get("result", {}).get("value")

    def write(self, *pieces):
        self.model.sendall("".join(f"{piece!a}\n" for piece in pieces).encode())

    def end(self):
        self.model.shutdown(socket.SHUT_WR)

    def shows(self, answer, state):
        shown = "`${answer.innerText}|${state.innerText}`"
        try:
            until("the page's text", lambda: self.evaluate(f"!window.isOld && {shown}") == f"{answer}|{state}")
        except TimeoutError:
            raise AssertionError(f"the page shows {self.evaluate(shown)}, not {answer}|{state}") from None

    def reload(self):
        self.evaluate("window.isOld = true; location.reload()")

    def press_stop(self):
        self.evaluate("document.querySelector('button').click()")

    def await_end_of_model(self):
        assert self.model.recv(1) == b""


def answer_as_a_proxy_without_its_server():
    """Answers 502 until an EventSource has got that, and so has given up."""
    asked = []

    class BadGateway(BaseHTTPRequestHandler):
        timeout = 1  # browsers open connections in advance

        def do_GET(self):
            self.send_response(502)
            self.send_header("Access-Control-Allow-Origin", "*")
            self.end_headers()
            asked.append(self.headers["Accept"])

        do_POST = do_GET

        def log_message(self, *_):
            pass

    with HTTPServer(("127.0.0.1", ports["8080"]), BadGateway) as proxy:
        proxy.timeout = 1
        until("a reconnection", lambda: proxy.handle_request() or "text/event-stream" in asked)


def start_backend():
    uvicorn = [sys.executable, "-m", "uvicorn", "backend:app", f"--port={ports['8000']}", "--log-level=warning"]
    process = start(*uvicorn, stderr=backend_log)
    until("the backend", lambda: httpx.get(site).is_success)
    return process


def check_empty():
    answer = Answer()
    answer.end()
    answer.shows("", "done")


def check_split_characters():
    answer = Answer()
    answer.write(b"caf\xc3", "", b"\xa9 \xf0\x9f", b"", b"\x98\x80", " a\ud83d", "\ude00b\n", "  42", b"!")
    answer.end()
    answer.shows("café 😀 a😀b\n  42!", "done")


def check_stop():
    early = Answer()
    early.press_stop()
    early.shows("", "done")

    late = Answer()
    late.write("one ")
    late.shows("one ", "writing")
    late.press_stop()
    late.shows("one ", "done")
    late.write("two ")
    late.await_end_of_model()
    late.reload()
    late.shows("one ", "done")
    early.await_end_of_model()  # although its model has never made a piece


def check_failed_piece():
    answer = Answer()
    answer.write("one ")
    answer.shows("one ", "writing")
    answer.model.sendall(b"'x' * 2_000_000\n")
    answer.await_end_of_model()
    until("the backend's error", lambda: "too-large" in Path("backend.log").read_text())
    assert "closedAt" not in admin.get(answer.topic).json()
    Path("backend.log").write_text("")
    admin.delete(answer.topic).raise_for_status()  # or this tab would reconnect during the crashes too
    answer.shows("one ", "gone")


def check_failed_model():
    answer = Answer()
    answer.model.sendall(b"'one '\n1 / 0\n")
    answer.shows("one ", "failed")
    answer.reload()
    answer.shows("one ", "failed")
    until("the backend's error", lambda: "ZeroDivisionError" in Path("backend.log").read_text())
    assert "closedAt" not in admin.get(answer.topic).json()
    Path("backend.log").write_text("")


def check_crashes(server, backend):
    answer = Answer()
    answer.write("Each ", "of ")
    answer.shows("Each of ", "writing")

    answer.reload()
    answer.write("these ")
    answer.shows("Each of these ", "writing")

    # The EventSource reconnects by itself, with the same ticket.
    server.kill(), server.wait()
    answer.write("words ")
    server = start(*serve)
    answer.shows("Each of these words ", "writing")

    # After an error status, the page opens a new one.
    server.kill(), server.wait()
    answer.write("arrives ", "once. ")
    answer.end()
    answer.await_end_of_model()  # the model has got to its end, so no piece has waited for the one before it
    answer_as_a_proxy_without_its_server()
    start(*serve)
    answer.shows("Each of these words arrives once. ", "done")
    assert "&cursor=" in browser.streams[-1], browser.streams

    # A heartbeat from the outage may still wait for its next attempt, which would create the expired topic again.
    backend.kill(), backend.wait()
    start_backend()
    assert admin.get(answer.topic).json()["expireAfterMs"] == 3_600_000
    admin.patch(answer.topic, json={"expireAfterMs": 1000}).raise_for_status()
    until("the expiry", lambda: admin.get(answer.topic).status_code == 404)
    answer.reload()
    answer.shows("", "gone")


chromium = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)
if not chromium:
    print("skipped: there is no Chromium")
    sys.exit(1 if os.environ.get("ONCELOG_REQUIRE_PROGRAMS") else 0)

ends = ExitStack()
ports = {in_guide: ends.enter_context(reserved_port()) for in_guide in ("8080", "8000")}
guide = re.sub(r"(?<=127\.0\.0\.1:)80[08]0", lambda port: str(ports[port[0]]), GUIDE.read_text())
blocks = dict(re.findall(r"^```(\w+)\n(.*?)^```", guide, re.S | re.M))
oncelog = os.environ["ONCELOG_BINARY"]
create_token, serve = (shlex.quote(oncelog) + line.removeprefix("oncelog") for line in blocks["sh"].splitlines())
serve = [*shlex.split(serve), "--listen", f"127.0.0.1:{ports['8080']}", "--retention-interval=1s", "--log-level=error"]
site = f"http://127.0.0.1:{ports['8000']}"

with ends:
    os.chdir(ends.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    models = ends.enter_context(socket.create_server(("127.0.0.1", 0)))
    models.settimeout(120)
    backend_log = ends.enter_context(open("backend.log", "a"))
    ends.callback(lambda: sys.stderr.write(Path("backend.log").read_text()))
    Path("backend.py").write_text(blocks["python"] + REMOTE_MODEL % models.getsockname()[1])
    Path("index.html").write_text(blocks["html"])
    subprocess.run(create_token, shell=True, check=True, stderr=subprocess.DEVNULL)
    create_admin = [oncelog, "token", "create", "--data=stream-data", "--scope=admin"]
    token = subprocess.check_output(create_admin, stderr=subprocess.DEVNULL, text=True)
    bearer = {"Authorization": f"Bearer {token.strip()}"}
    admin = httpx.Client(base_url=f"http://127.0.0.1:{ports['8080']}", headers=bearer)
    server = start(*serve)
    until("the server", lambda: admin.get("/readyz").is_success)
    backend = start_backend()
    browser = Browser(chromium)

    # The answers that take long wait in tabs of their own, while the others are checked.
    abandoned = Answer()
    abandoned.write("Half ")
    abandoned.shows("Half ", "writing")
    backend.kill(), backend.wait()
    backend = start_backend()
    slow, slow_since = Answer(), time.monotonic()
    slow.evaluate("said = []; new MutationObserver(() => said.push(state.innerText)).observe(state, {childList: 1})")
    as_written = Answer()
    as_written.write(None)
    as_written.end()

    check_empty()
    check_split_characters()
    check_stop()
    as_written.shows("Each of these words arrives once. ", "done")

    abandoned.shows("Half ", "interrupted")
    # It may be the connection that has died, so the page opens another one.
    until("a new stream", lambda: abandoned.evaluate("1") and sum(abandoned.topic in s for s in browser.streams) > 1)
    admin.post(f"{abandoned.topic}/records", content="more", headers={"Content-Type": "text/plain"}).raise_for_status()
    abandoned.shows("Half more", "writing")
    admin.delete(abandoned.topic).raise_for_status()
    abandoned.shows("Half more", "gone")

    time.sleep(max(0, slow_since + 17 - time.monotonic()))  # longer than the page waits for a heartbeat
    slow.write("At last")
    slow.end()
    slow.shows("At last", "done")
    assert slow.evaluate("said.join()") == "done"
    assert Path("backend.log").read_text() == ""

    check_failed_model()
    check_failed_piece()
    check_crashes(server, backend)
print("docs/streams.md: the example works")

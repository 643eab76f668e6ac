"""Runs the example of docs/streams.md in Chromium, through a reload and a crash of the server.

It runs as written, but for the ports, and for the model, which makes a word whenever this test says so.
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

import httpx

GUIDE = Path(__file__).resolve().parents[3] / "docs" / "streams.md"


def until(what, condition):
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        with suppress(httpx.TransportError):
            if result := condition():
                return result
        time.sleep(0.05)
    raise TimeoutError(what)


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def start(*command, **options):
    process = ends.enter_context(subprocess.Popen(command, **options))
    ends.callback(process.kill)
    return process


class Browser:
    """One tab, driven over the DevTools protocol."""

    def __init__(self, program):
        flags = ["--headless", "--remote-debugging-pipe", "--disable-background-networking", "--user-data-dir=profile"]
        flags += ["--no-sandbox"] if os.geteuid() == 0 else []
        on_pipes = 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1'  # the protocol uses the descriptors 3 and 4
        self.process = start("sh", "-c", on_pipes, "sh", program, *flags, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        ends.callback(self.close)
        self.session, self.streams = {}, []  # the URLs that an EventSource has asked for
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        self.call("Network.enable")

    def call(self, method, **params):
        self.process.stdin.write(json.dumps({"id": 1, "method": method, "params": params, **self.session}).encode())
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

    def evaluate(self, expression):
        return self.call("Runtime.evaluate", expression=expression).get("result", {}).get("value")

    def shows(self, answer, state):
        shown = "`${answer.textContent}|${state.textContent}`"
        try:
            until("the page's text", lambda: self.evaluate(f"!window.isOld && {shown}") == f"{answer}|{state}")
        except TimeoutError:
            raise AssertionError(f"the page shows {self.evaluate(shown)}, not {answer}|{state}") from None

    def reload(self):
        self.evaluate("window.isOld = true; location.reload()")

    def close(self):
        self.process.stdin.close()  # it ends with its pipe, and then no longer writes to its profile
        self.process.wait(60)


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


def write_words(count):
    backend.stdin.write(b"\n" * count)
    backend.stdin.flush()


chromium = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)
if not chromium:
    print("skipped: there is no Chromium")
    sys.exit(1 if os.environ.get("ONCELOG_REQUIRE_BROWSER") else 0)

ports = {"8080": free_port(), "8000": free_port()}
guide = re.sub(r"(?<=127\.0\.0\.1:)80[08]0", lambda port: str(ports[port[0]]), GUIDE.read_text())
blocks = dict(re.findall(r"^```(\w+)\n(.*?)^```", guide, re.S | re.M))
oncelog = os.environ["ONCELOG_BINARY"]
create_token, serve = (shlex.quote(oncelog) + line.removeprefix("oncelog") for line in blocks["sh"].splitlines())
serve = [*shlex.split(serve), "--listen", f"127.0.0.1:{ports['8080']}", "--retention-interval=1s", "--log-level=error"]
site = f"http://127.0.0.1:{ports['8000']}"

with ExitStack() as ends:
    os.chdir(ends.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    Path("backend.py").write_text(blocks["python"].replace("time.sleep(1)", "input()"))
    Path("index.html").write_text(blocks["html"])
    subprocess.run(create_token, shell=True, check=True, stderr=subprocess.DEVNULL)
    token = subprocess.check_output([oncelog, "token", "create", "--scope=admin"], stderr=subprocess.DEVNULL, text=True)
    bearer = {"Authorization": f"Bearer {token.strip()}"}
    admin = httpx.Client(base_url=f"http://127.0.0.1:{ports['8080']}", headers=bearer)
    server = start(*serve)
    uvicorn = [sys.executable, "-m", "uvicorn", "backend:app", f"--port={ports['8000']}", "--log-level=warning"]
    backend = start(*uvicorn, stdin=subprocess.PIPE)
    until("the servers", lambda: admin.get("/readyz").is_success and httpx.get(site).is_success)

    # The page connects before there is a topic.
    browser = Browser(chromium)
    browser.call("Page.navigate", url=site)
    [first] = until("an EventSource", lambda: browser.evaluate("true") and browser.streams)
    topic = httpx.URL(first).path.removesuffix("/records")
    assert admin.get(topic).status_code == 404
    write_words(2)
    browser.shows("Each of ", "writing")

    browser.reload()
    write_words(1)
    browser.shows("Each of these ", "writing")

    # The EventSource reconnects by itself, with the same ticket.
    server.kill(), server.wait()
    write_words(1)
    server = start(*serve)
    browser.shows("Each of these words ", "writing")

    # After an error status, the page opens a new one.
    server.kill(), server.wait()
    write_words(2)
    answer_as_a_proxy_without_its_server()
    server = start(*serve)
    browser.shows("Each of these words arrives once. ", "done")
    assert "&cursor=" in browser.streams[-1], browser.streams

    assert admin.get(topic).json()["expireAfterMs"] == 3_600_000
    admin.patch(topic, json={"expireAfterMs": 1000}).raise_for_status()
    until("the expiry", lambda: admin.get(topic).status_code == 404)
    browser.reload()
    browser.shows("", "gone")
print("docs/streams.md: the example works")

"""Runs the examples of a client's README in order, in the current folder, as written but for the addresses.

    readme.py README INTERPRETER
"""

import json
import re
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "python" / "tests"))

from faults import Server
from signals import await_sleep

# Starts the FastAPI example, makes a request, and stops it.
USE_APP = """
async def use():
    import httpx
    async with app.router.lifespan_context(app), httpx.AsyncClient(transport=httpx.ASGITransport(app)) as http:
        (await http.put("http://app/orders/21")).raise_for_status()
asyncio.run(use())
"""


def call(method, path):
    with urllib.request.urlopen(urllib.request.Request(server.url + path, method=method)) as answer:
        return json.load(answer)


def has_caught_up(topic, consumer):
    try:
        return call("GET", f"/topics/{topic}/consumers/{consumer}")["lag"] == 0
    except urllib.error.HTTPError:  # the worker has not claimed yet
        return False


def interrupt(program, code):
    await_sleep(program)
    program.send_signal(signal.SIGTERM if "SIGTERM" in code else signal.SIGINT)
    assert program.wait(60) in (0, -signal.SIGINT), code


def save(language, code):
    file = Path("readme_example.py" if language == "python" else "readme_example.mjs")
    code = code.replace("http://127.0.0.1:8080", server.url).replace("https://shop.example", server.url)
    file.write_text(code + (USE_APP if "FastAPI" in code else ""))
    return file


def start(language, code):
    # A shell starts its background jobs with SIGINT ignored.
    return subprocess.Popen(
        [interpreter, *(["-u"] if language == "python" else []), save(language, code)],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    )


def run(language, code):
    worker = re.search(r'\)\.(?:work|transform)\("(\w+)", "(\w+)"', code)
    with start(language, code) as program:
        try:
            if worker:
                deadline = time.monotonic() + 60
                while not has_caught_up(*worker.groups()):
                    assert program.poll() is None and time.monotonic() < deadline, code
                    time.sleep(0.05)
                interrupt(program, code)
                assert call("GET", "/topics/{}/consumers/{}".format(*worker.groups()))["held"] == 0, code
            elif "until Ctrl-C" in code:
                assert any("application/json" in line for line in program.stdout), code
                interrupt(program, code)
            else:
                assert program.wait(60) == 0, code
        finally:
            program.kill()
            sys.stderr.write(said := program.stderr.read())
    assert not said, code


def check_ctrl_c_ends_hanging_worker(language, code):
    """Runs a worker under a new consumer name, with a handler that never returns."""
    if language == "python":
        code = re.sub(r"def \w+\(record.*\n", r'\g<0>    print("hanging"), threading.Event().wait()\n', code)
    else:
        hang = 'console.log("hanging"); return new Promise(() => setInterval(() => {}, 1000));'
        code = re.sub(r"\(record.*=> \{", rf"\g<0> {hang}", code)
    assert "hanging" in code, f"found no handler in {code}"

    with start(language, code.replace('("orders", "', '("orders", "hanging-')) as program:
        try:
            assert "hanging" in program.stdout.readline(), code
            deadline = time.monotonic() + 60
            while program.poll() is None:
                assert time.monotonic() < deadline, f"Ctrl-C does not end {code}"
                program.send_signal(signal.SIGINT)
                time.sleep(0.2)
        finally:
            program.kill()


def check_importer(language, code):
    """Runs the importer on a file that is cut within a character, a line break and a long line, and then replaced."""

    def run_on(content):
        Path("events.log").write_bytes(content)
        return subprocess.run([interpreter, save(language, code)], capture_output=True, text=True, timeout=60)

    lines = ["started", "stopped", "Zoë", "", "ü" * 200_000]
    whole = "".join(line + "\r\n" for line in lines).encode("utf-8-sig")
    within_character = whole.index("ë".encode()) + 1
    for end in (within_character, within_character + 2, len(whole) - 100, len(whole)):
        done = run_on(whole[:end])
        is_cut = end < len(whole)
        assert (done.returncode != 0, "no line break" in done.stderr) == (is_cut, is_cut), done.stderr

    for other, error in ((b"other\n" * 9, "sequence-reused"), (b"other\n", "sequence-overlap")):
        done = run_on(other)
        assert done.returncode != 0 and error in done.stderr, done.stderr
    assert [record["valueText"] for record in call("GET", "/topics/events/records")["records"]] == lines


readme, interpreter = sys.argv[1:]
text = Path(readme).read_text()
examples = re.findall(r"^```(python|ts)\n(.*?)^```", text, re.S | re.M)
subprocess.run(["sh", "-c", *re.findall(r"^    (printf .* > events\.log)$", text, re.M)], check=True)
server = Server("--push-allow", "127.0.0.1/32")
try:
    for name in ("orders", "orders-failed", "invoices", "events"):
        call("PUT", f"/topics/{name}")
    for example in examples:
        run(*example)
        if "SIGTERM" in example[1]:
            check_ctrl_c_ends_hanging_worker(*example)
    counts = [len(call("GET", f"/topics/{name}/records")["records"]) for name in ("invoices", "events")]
    assert counts == [6, 2], counts  # the transaction's invoice and one for each of five orders; the lines of the file
    check_importer(*next(example for example in examples if '"importer"' in example[1]))
finally:
    server.close()
print(f"{readme}: {len(examples)} examples")

"""Makes the fixtures of a release, which TestReleases in cmd/oncelog/endtoend opens.

usage: bash .ci/minio -- python3 .ci/fixtures.py RELEASE

It builds a release of .ci/releases, such as 0.15, and fills a server with it. Each of these becomes an archive in
store/bolt/testdata/RELEASE:

    stopped   the directory of the stopped server
    killed    the directory of the killed server, with a key file as Windows saves it
    backup    a backup
    bucket    the objects in a bucket, the directory of their killed writer, and such a key file
    slices    a backup whose idempotency keys are sorted into slices and merged. A slice takes 6 MiB of
              keys, so a build with a lower threshold writes it; nothing else differs

Each archive also has exchanges.json: requests, and what the release itself answers and pushes when it is
started on that data. Run this once for each new line in .ci/releases, and never again for an old one.
"""

import hmac
import http.client
import http.server
import io
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
MIB = 1 << 20
CENTURY = 100 * 365 * 86_400_000  # ms; nothing in a fixture may expire
# A store counts at most 15 minutes of the time for which it was stopped. So a topic that expires after a day is still
# there whenever a test opens the fixture.
DAY = 86_400_000
ENV = {k: v for k, v in os.environ.items() if not k.startswith(("ONCELOG_", "OTEL_", "AWS_"))}
LASTING = {"producerExpiryMs": CENTURY, "segmentMs": CENTURY, "idempotencyMs": CENTURY}
WINDOWS_KEY = b"\xef\xbb\xbf" + b"0123456789abcdef" * 4 + b"\r\n"
ERASED = "this text is erased, and must leave the files"
FLAGS = ["--durable-streams"]
SOURCE_SECRET = "the secret of a source"  # noqa: S105 - it protects nothing
STREAM_HEADERS = ("Content-Type", "Stream-", "Producer-")  # how the headers begin that Durable Streams answers with

Json = dict[str, Any]


def request(method: str, path: str, body: Json | None = None, who: str = "root", key: str = "") -> Json:
    """Describes a request. key is its idempotency key."""
    return {"method": method, "path": path, "body": body, "who": who, "key": key}


def partition(topic: str, number: int = 0) -> str:
    return f"/topics/{topic}/partitions/{number}"


def append(topic: str, pid: int, epoch: int, seq: int, value: object, who: str = "root") -> Json:
    body = {"pid": pid, "epoch": epoch, "baseSeq": seq, "records": [{"value": value}, {"value": seq}]}
    return request("POST", partition(topic) + "/batches", body, who)


def hook(event: str, kind: str, secret: str = SOURCE_SECRET) -> Json:
    """Describes a webhook as GitHub signs it: without a time, so that it stays valid."""
    body = {"type": kind, "id": event}
    signature = "sha256=" + hmac.new(secret.encode(), compact(body).encode(), "sha256").hexdigest()
    headers = {"X-Hub-Signature-256": signature, "X-GitHub-Delivery": event, "X-GitHub-Event": kind}
    return request("POST", "/hooks/events", body) | {"headers": headers}


def stream_write(stream: str, producer: str, epoch: int, seq: int, more: dict[str, str] | None = None) -> Json:
    """Describes a producer's write to a Durable Stream."""
    headers = {"Producer-Id": producer, "Producer-Epoch": str(epoch), "Producer-Seq": str(seq)} | (more or {})
    body = {"from": producer, "epoch": epoch, "seq": seq}
    return request("POST", f"/v1/stream/{stream}", body) | {"headers": headers}


def compact(body: Json) -> str:
    return json.dumps(body, separators=(",", ":"))


def wait_for(what: str, happened: Callable[[], object]) -> None:
    deadline = time.monotonic() + 90
    while not happened():
        if time.monotonic() > deadline:
            sys.exit(f"waited in vain for {what}")
        time.sleep(0.05)


class Target:
    """The target of the pushes. It refuses events of the type "refused", and notes all requests."""

    def __init__(self) -> None:
        self.received: list[Json] = []
        received = self.received

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"])).decode()
                headers = {name: value for name, value in self.headers.items() if name != "User-Agent"}
                received.append({"path": self.path, "headers": headers, "body": body})
                self.send_response(422 if "refused" in body else 204)
                self.end_headers()
                if "refused" in body:
                    self.wfile.write(b"an answer that may quote the record")

            def log_message(self, *_: object) -> None:
                pass

        # The address is sealed, so the test has to listen there. Systems do not hand out ports this low.
        self.address = f"127.0.0.1:{random.SystemRandom().randrange(5000, 10000)}"
        server = http.server.HTTPServer(("127.0.0.1", int(self.address.split(":")[1])), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()


class Bucket:
    """A new bucket in the MinIO that .ci/minio has started."""

    def __init__(self) -> None:
        self.endpoint = os.environ["ONCELOG_TEST_MINIO"]
        self.user, self.password = os.environ["ONCELOG_TEST_MINIO_USER"], os.environ["ONCELOG_TEST_MINIO_PASSWORD"]
        self.env = {"AWS_ACCESS_KEY_ID": self.user, "AWS_SECRET_ACCESS_KEY": self.password}
        self.env["ONCELOG_BUCKET_ENDPOINT"] = self.endpoint
        self.url = "s3://fixture"
        self.send("PUT", "")

    def send(self, method: str, path: str) -> bytes:
        signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{self.user}:{self.password}"]
        url = f"{self.endpoint}/fixture/{path}"
        return subprocess.check_output(["curl", "-fsS", "--noproxy", "*", "-X", method, *signed, url])

    def download(self, to: Path) -> None:
        for name in re.findall(r"<Key>(.*?)</Key>", self.send("GET", "").decode()):
            (to / name).parent.mkdir(parents=True, exist_ok=True)
            (to / name).write_bytes(self.send("GET", name))


class Server:
    """A server of the release, on a free port."""

    def __init__(self, binary: Path, data: Path, tokens: dict[str, str], env: dict[str, str]) -> None:
        self.tokens = tokens
        address = data.with_suffix(".url")
        address.unlink(missing_ok=True)
        flags = ["--listen", "127.0.0.1:0", "--listen-file", str(address), "--log-level", "error"]
        self.process = subprocess.Popen([binary, "serve", "--data", data, *flags, *FLAGS], env=ENV | env)
        while self.process.poll() is None:
            self.url = address.read_text().strip() if address.exists() else ""
            if self.url and self.send(request("GET", "/readyz"))["status"] == http.HTTPStatus.OK:
                return
            time.sleep(0.05)
        sys.exit("the server has ended")

    def send(self, r: Json) -> Json:
        """Returns the status and the answer. For a Durable Stream, it also returns the protocol's headers."""
        headers = {"Authorization": "Bearer " + self.tokens[r["who"]], "Content-Type": "application/json"}
        headers |= r.get("headers", {})
        if r["key"]:
            headers["Idempotency-Key"] = r["key"]
        body = None if r["body"] is None else compact(r["body"])
        connection = http.client.HTTPConnection(self.url.removeprefix("http://").rstrip("/"), timeout=60)
        connection.request(r["method"], r["path"], body, headers)
        response = connection.getresponse()
        text = response.read()
        connection.close()
        result: Json = {"status": response.status, "answer": text.decode() or None}
        if text and "json" in response.getheader("Content-Type", ""):
            result["answer"] = json.loads(text)
        if r["path"].startswith("/v1/stream/"):
            result["answerHeaders"] = {k: v for k, v in response.getheaders() if k.startswith(STREAM_HEADERS)}
        return result

    def do(self, r: Json) -> Any:
        result = self.send(r)
        if result["status"] >= http.HTTPStatus.BAD_REQUEST:
            sys.exit(f"{r['method']} {r['path']}: {result}")
        return result["answer"]

    def stop(self, how: signal.Signals) -> None:
        self.process.send_signal(how)
        self.process.wait()


def fill(s: Server) -> list[Json]:
    """Stores some of everything. Returns requests that show whether retries and refusals are still the same."""
    for name, count in {"kinds": 2, "epochs": 1, "trimmed": 1, "shop.orders": 1, "deleted": 1}.items():
        s.do(request("PUT", f"/topics/{name}", {"partitions": count, "maxProducers": 500, **LASTING}))
    s.do(request("POST", partition("deleted") + "/batches", {"records": [{"value": "gone"}]}))
    s.do(request("DELETE", "/topics/deleted"))
    busy, expired, unused = (s.do(request("POST", "/producers"))["pid"] for _ in range(3))
    owned = s.do(request("POST", "/producers", who="shop"))["pid"]
    records = [
        {"key": "k", "value": {"n": 9007199254740993, "s": "é"}, "headers": [{"name": "h", "value": "1"}]},
        {"keyBase64": "AP8=", "valueBase64": "AAEC/w=="},
        {"valueText": "long " * 8000, "timestamp": "2020-02-03T04:05:06.789Z"},
        {"key": "tombstone", "value": None},
    ]
    s.do(request("POST", partition("kinds") + "/batches", {"records": records}))
    retries = [
        append("epochs", busy, 0, 0, "a"),
        append("epochs", expired, 1, 0, "b"),
        append("epochs", busy, 3, 0, "c"),
    ]
    for r in retries:
        s.do(r)
    s.do(request("POST", "/snapshots", {"topic": "epochs", "partition": 0}))
    s.do(request("DELETE", partition("epochs") + f"/producers/{expired}"))
    for i in range(8):
        retries.append(append("trimmed", busy, 0, 2 * i, i))
        s.do(retries[-1])
        if i in (3, 5):
            s.do(request("POST", partition("trimmed") + "/roll"))
    s.do(request("DELETE", partition("trimmed") + "/records?before=9"))
    last = [append("shop.orders", owned, 0, 0, "paid", "shop")]
    later = [
        append("epochs", busy, 3, 0, "other"),
        append("epochs", busy, 3, 2, "next"),
        append("epochs", unused, 0, 0, "first use"),
        append("shop.orders", owned, 0, 2, "not mine"),
        append("shop.orders", owned, 0, 2, "mine", "shop"),
        append("kinds", owned, 0, 0, "outside the prefix", "shop"),
        request("GET", "/topics", who="revoked"),
    ]
    named = s.do(request("PUT", "/producers/importer"))
    last.append(append("kinds", named["pid"], named["epoch"], 0, "named"))
    consumer = "/topics/trimmed/consumers/billing"
    claim = s.do(request("POST", consumer + "/claim", {"member": "w1"}))["claims"][0]
    commit = {"topic": "trimmed", "consumer": "billing", "partition": 0, "nextOffset": 11}
    commit["generation"] = claim["generation"]
    appends = [{"topic": t, "partition": 0, "records": [{"value": "both"}]} for t in ("kinds", "trimmed")]
    last.append(request("POST", "/transactions", {"appends": appends, "commits": [commit]}, key="transaction"))
    numbered = {"pid": s.do(request("POST", "/producers"))["pid"], "epoch": 0, "appends": [appends[0] | {"baseSeq": 0}]}
    last.append(request("POST", "/transactions", numbered | {"commits": [commit | {"nextOffset": 12}]}))
    last += [
        request("POST", partition("kinds", 1) + "/batches", {"records": [{"value": i}]}, key=f"k{i}")
        for i in range(5)
    ]
    later += [request("GET", consumer), request("PUT", "/producers/importer")]
    for r in last:  # right before a kill, so that the file does not have them yet
        s.do(r)
    return retries + last + later


def fill_webhooks(s: Server, target: Target) -> list[Json]:
    """Adds a source and two paused pushes. One has an open and a dismissed dead letter, and a record to send."""
    for name in "events", "events-failed":
        s.do(request("PUT", f"/topics/{name}", {"partitions": 1, **LASTING}))
    source = {"preset": "github", "secrets": ["a newer secret of a source", SOURCE_SECRET], "keyFrom": "body:/type"}
    s.do(request("PUT", "/topics/events/source", source))
    shop, idle = "/topics/events/consumers/shop", "/topics/events-failed/consumers/idle"
    settings = {
        "url": f"http://{target.address}/events?code=sealed",
        "preset": "github",
        "secrets": ["the secret of a push"],
        "headers": {"Authorization": "Bearer sealed"},
        "filter": {"body:/type": ["paid", "refused"]},
        "deadLetterTopic": "events-failed",
        "maxAttempts": 1,
    }
    s.do(request("PUT", shop + "/push", settings))
    s.do(request("PUT", idle + "/push", {"url": f"http://{target.address}/idle"}))
    s.do(request("PATCH", idle + "/push", {"paused": True}))
    hooks = [hook(f"evt_{i}", kind) for i, kind in enumerate(["paid", "refused", "skipped", "refused", "paid"])]
    for r in hooks:
        s.do(r)
    wait_for("the push", lambda: s.do(request("GET", shop))["lag"] == 0)
    s.do(request("POST", shop + "/dead-letters/dismiss", {"partition": 0, "offset": 3}))
    s.do(request("PATCH", shop + "/push", {"paused": True}))
    time.sleep(1)  # until its worker has stopped
    hooks.append(hook("evt_waiting", "paid"))
    s.do(hooks[-1])
    paths = ["/topics/events/source", "/topics/events/source/keys/evt_1", shop, shop + "/push", idle + "/push"]
    paths += [shop + "/dead-letters", *(f"/topics/events/story?partition=0&offset={offset}" for offset in (0, 1, 3))]
    return [
        *(request("GET", p) for p in paths),
        *hooks,
        hook("evt_new", "skipped"),
        hook("evt_forged", "paid", "another secret"),
        request("PATCH", shop + "/push", {"paused": False}),
    ]


def fill_keys(s: Server) -> list[Json]:
    """Stores keys of requests and of records in ten checkpoints. If each becomes a slice, eight of them are merged."""
    s.do(request("PUT", "/topics/keys", {"partitions": 1, **LASTING}))
    each = "/topics/keys/records?idempotencyKeyFrom=each:/id"
    retries = []
    for i in range(10):
        retries.append(request("POST", "/topics/keys/records", {"request": i}, key=f"request-{i}"))
        retries.append(request("POST", each) | {"body": [{"id": f"line-{i}-{n}"} for n in range(3)]})
        for r in retries[-2:]:
            s.do(r)
        s.do(request("POST", partition("keys") + "/roll"))  # gives the round some work, and so a checkpoint
        s.do(request("POST", "/tidy"))
    time.sleep(3)  # the server looks for slices to merge each second
    return [*retries, request("POST", each) | {"body": [{"id": "line-0-0"}, {"id": "new"}, {"id": "line-9-2"}]}]


def fill_record_keys(s: Server) -> list[Json]:
    """Stores lines whose record keys choose their partitions, and a line without an id."""
    s.do(request("PUT", "/topics/spread", {"partitions": 3, **LASTING}))
    each = "/topics/spread/records?idempotencyKeyFrom=each:/id&keyFrom=body:/customer&missingKey=store"
    lines = [{"id": f"line-{n}", "customer": f"cus_{n % 4}"} for n in range(6)]
    s.do(request("POST", each) | {"body": [*lines, {"customer": "cus_0"}]})
    return [request("POST", each) | {"body": body} for body in (lines, [{"id": "new", "customer": "cus_1"}, lines[2]])]


def fill_done(s: Server, target: Target) -> list[Json]:
    """Adds a worker with 600 ranges of done offsets and a dead letter among them, and a paused concurrent push."""
    for name in "scattered", "scattered-failed":
        s.do(request("PUT", f"/topics/{name}", {"partitions": 1, **LASTING}))
    s.do(request("POST", partition("scattered") + "/batches", {"records": [{"value": n} for n in range(1204)]}))
    worker, wide = "/topics/scattered/consumers/worker", "/topics/scattered-failed/consumers/wide"
    s.do(request("PUT", wide + "/push", {"url": f"http://{target.address}/wide", "concurrency": 16}))
    s.do(request("PATCH", wide + "/push", {"paused": True}))
    time.sleep(1)  # until its worker has stopped
    claim = s.do(request("POST", worker + "/claim", {"member": "w1", "limit": 1}))["claims"][0]
    position = {"nextOffset": 2, "generation": claim["generation"]}
    s.do(request("PUT", worker + "/partitions/0", position | {"done": ",".join(map(str, range(5, 1204, 2)))}))
    headers = [{"name": "oncelog-origin", "value": "scattered/0/3"}, {"name": "oncelog-error", "value": "KeyError"}]
    letter = {"topic": "scattered-failed", "partition": 0, "records": [{"value": 3, "headers": headers}]}
    commit = position | {"topic": "scattered", "consumer": "worker", "partition": 0, "done": "3"}
    giving_up = request("POST", "/transactions", {"appends": [letter], "commits": [commit]}, key="letter")
    s.do(giving_up)
    paths = [worker, worker + "/dead-letters", wide + "/push"]
    paths += [f"/topics/scattered/story?partition=0&offset={offset}" for offset in (1, 3, 4, 5)]
    return [giving_up, *(request("GET", p) for p in paths)]


def fill_past(s: Server, target: Target) -> list[Json]:
    """Adds a scheduled consumer that has skipped a record, a push with a rate and a former filter, and a cursor."""
    s.do(request("PUT", "/topics/past", {"partitions": 1, **LASTING}))
    records = [{"value": {"type": kind}} for kind in ("paid", "other", "paid", "paid")]
    s.do(request("POST", partition("past") + "/batches", {"records": records}))
    nightly, slow = "/topics/past/consumers/nightly", "/topics/past/consumers/slow"
    for position, handled in (1, True), (2, False), (3, True):
        s.do(request("PUT", nightly + "/partitions/0", {"nextOffset": position, "handled": handled}))
    s.do(request("PATCH", nightly, {"scheduled": True}))
    settings = {"url": f"http://{target.address}/slow", "rate": 20, "filter": {"body:/type": ["paid"]}}
    s.do(request("PUT", slow + "/push", settings))
    wait_for("the push with a rate", lambda: s.do(request("GET", slow))["lag"] == 0)
    s.do(request("PATCH", slow + "/push", {"filter": None, "paused": True}))
    cursor = s.do(request("GET", "/topics/past/records?limit=2"))["cursor"]
    paths = [nightly, slow + "/push", f"{partition('past')}/records?cursor={cursor}"]
    paths += [f"/topics/past/story?partition=0&offset={offset}" for offset in range(4)]
    return [request("GET", p) for p in paths]


def fill_removals(s: Server) -> list[Json]:
    """Trims half of a batch, and all records of a Durable Stream's producers. The next round removes their bytes."""
    s.do(request("PUT", "/topics/halved", {"partitions": 1, **LASTING}))
    pid = s.do(request("POST", "/producers"))["pid"]
    s.do(request("PUT", "/v1/stream/emptied"))
    retries = [
        append("halved", pid, 0, 0, ERASED),
        stream_write("emptied", "model", 2, 0, {"Stream-Seq": "b"}),
        stream_write("emptied", "tool", 0, 0),
    ]
    for r in retries:
        s.do(r)
    s.do(request("DELETE", partition("halved") + "/records?before=1"))
    s.do(request("DELETE", partition("ds.emptied") + "/records?before=2"))
    return [
        *retries,
        append("halved", pid, 0, 0, "other"),
        stream_write("emptied", "model", 1, 0),  # a fenced epoch
        stream_write("emptied", "tool", 0, 1, {"Stream-Seq": "a"}),  # sorts before the last Stream-Seq
        stream_write("emptied", "model", 2, 1),
    ]


def fill_erased_letter(s: Server, target: Target) -> list[Json]:
    """Adds a dead letter whose record was erased and then trimmed. Only a mark still hides the target's answer."""
    for name in "private", "private-failed":
        s.do(request("PUT", f"/topics/{name}", {"partitions": 1, **LASTING}))
    crm = "/topics/private/consumers/crm"
    settings = {"url": f"http://{target.address}/private", "deadLetterTopic": "private-failed", "maxAttempts": 1}
    s.do(request("PUT", crm + "/push", settings))
    s.do(request("POST", partition("private") + "/batches", {"records": [{"value": "refused"}]}))
    wait_for("the dead letter", lambda: s.do(request("GET", crm + "/dead-letters"))["items"])
    s.do(request("PATCH", crm + "/push", {"paused": True}))
    s.do(request("POST", partition("private") + "/erase", {"offsets": [0]}))
    s.do(request("POST", partition("private") + "/roll"))
    s.do(request("DELETE", partition("private") + "/records?before=1"))
    return [
        request("GET", crm + "/dead-letters"),
        request("GET", "/topics/private/story?partition=0&offset=0"),
        request("POST", crm + "/push/resend", {"partition": 0, "offset": 0}),
    ]


def fill_packs(s: Server) -> list[Json]:
    """Stores two packs and a batch after them. A round has removed erased records from the first pack."""
    s.do(request("PUT", "/topics/packed", {"partitions": 1, **LASTING}))
    pid = s.do(request("POST", "/producers"))["pid"]
    retries = [append("packed", pid, 0, 2 * i, f"packed record {i} " * 20) for i in range(7)]
    retries.append(append("packed", pid, 0, 14, ERASED))
    for i, r in enumerate(retries):
        s.do(r)
        if i in (3, 6):
            s.do(request("POST", partition("packed") + "/roll"))
    s.do(request("POST", "/tidy"))
    s.do(request("POST", partition("packed") + "/erase", {"offsets": [1, 2, 3, 4]}))
    s.do(request("POST", "/tidy"))
    return [*retries, append("packed", pid, 0, 16, "next")]


def fill_tails(s: Server) -> list[Json]:
    """Adds enough partitions for tails. One tail has two rows, and another follows a row that is obsolete."""
    s.do(request("PUT", "/topics/tails", {"partitions": 65, **LASTING}))
    writes = []
    for turn, values in enumerate([{0: "quiet", 1: "flushed"}, {1: "x" * 70_000}, {0: "again", 1: "in a new tail"}]):
        for number, value in values.items():
            body = {"records": [{"value": value}]}
            writes.append(request("POST", partition("tails", number) + "/batches", body, key=f"{turn}-{number}"))
            s.do(writes[-1])
        s.do(request("POST", "/snapshots", {"topic": "tails", "partition": 1}))  # it waits for a checkpoint
    return writes


def fill_erasures(s: Server) -> list[Json]:
    """Erases records of the second pack of fill_packs, and of the batch after it. No round has removed them yet."""
    erase = request("POST", partition("packed") + "/erase", {"offsets": [9, 10, 14]})
    s.do(erase)
    return [erase]


def fill_endings(s: Server) -> list[Json]:
    """Adds a closed topic and one that expires."""
    s.do(request("PUT", "/topics/closed", {"partitions": 2, **LASTING}))
    s.do(request("PUT", "/topics/expiring", {"partitions": 1, "expireAfterMs": DAY, "label": "a day", **LASTING}))
    retries = [
        request("POST", partition(topic) + "/batches", {"records": [{"value": topic}]}, key=topic)
        for topic in ("closed", "expiring")
    ]
    for r in retries:
        s.do(r)
    s.do(request("POST", "/topics/closed/close"))
    return [
        request("GET", "/topics/closed"),
        request("GET", "/topics/expiring"),
        *retries,
        request("POST", partition("closed", 1) + "/batches", {"records": [{"value": "too late"}]}),
    ]


def fill_streams(s: Server) -> list[Json]:
    """Adds Durable Streams with producers: an open one of JSON, and a closed one of text."""
    text = {"Content-Type": "text/plain"}
    s.do(request("PUT", "/v1/stream/chat") | {"headers": {"Stream-TTL": str(DAY // 1000)}})
    s.do(request("PUT", "/v1/stream/ended") | {"headers": text})
    retries = [
        stream_write("chat", "model", 1, 0),
        stream_write("chat", "tool", 0, 0, {"Stream-Seq": "b"}),
        stream_write("chat", "model", 1, 1),
        stream_write("ended", "model", 0, 0, text | {"Stream-Closed": "true"}),
    ]
    fenced = stream_write("chat", "model", 0, 0)
    for r in fenced, *retries:
        s.do(r)
    return [
        *retries,
        fenced,
        stream_write("chat", "model", 0, 1),  # what the fenced epoch would send next
        stream_write("chat", "model", 1, 3),  # after a gap
        stream_write("chat", "tool", 0, 1, {"Stream-Seq": "a"}),  # sorts before the last Stream-Seq
        stream_write("chat", "model", 1, 2),
        stream_write("chat", "tool", 0, 1, {"Stream-Seq": "c"}),
        stream_write("ended", "model", 0, 1, text),
        request("HEAD", "/v1/stream/chat"),
        *(request("GET", f"/v1/stream/{name}?offset=-1") for name in ("chat", "ended")),
    ]


def reads(s: Server) -> list[Json]:
    """Returns requests that read everything."""
    paths = ["/topics"]
    for topic in s.do(request("GET", "/topics"))["items"]:
        for number in range(topic["partitions"]):
            paths += [
                partition(topic["name"], number) + p for p in ("", "/records?limit=1000", "/batches", "/producers")
            ]
    for snapshot in s.do(request("GET", "/snapshots"))["items"]:
        if snapshot["reason"] != "startup":  # which this very start has taken
            paths.append("/snapshots/{topic}/{partition}/{offset}".format(**snapshot))
    return [request("GET", p) for p in paths]


def record(s: Server, writes: list[Json], target: Target) -> Json:
    """Returns what a server answers and pushes, and its metrics."""
    earlier = target.received.copy()
    try:
        exchanges = [r | s.send(r) for r in reads(s) + writes]
        wait_for("the resumed push", lambda: len(target.received) > len(earlier))
        metrics = re.findall(r"(?m)^# TYPE oncelog_.*", s.do(request("GET", "/metrics")))
    finally:
        s.stop(signal.SIGTERM)
    push = {"address": target.address, "earlier": earlier, "resumed": target.received[len(earlier)]}
    setup = {"flags": FLAGS, "tokens": s.tokens}
    return setup | {"exchanges": exchanges, "push": push, "metrics": metrics, "erased": ERASED}


def make(binary: Path, writer: Path, kind: str, work: Path) -> Path:
    """Makes one fixture, and returns its folder. writer is the build that fills the store."""
    env = {"ONCELOG_PUSH_ALLOW": "127.0.0.1"}

    def run(*args: str | Path, **more: str) -> str:
        return subprocess.check_output([binary, *args], env=ENV | env | more, text=True).strip()

    fixture, data, copy = work / "fixture", work / "data", work / "copy"
    is_backup, is_killed = kind in ("backup", "slices"), kind in ("killed", "bucket")
    scopes = {"root": ["admin"], "revoked": ["admin"], "shop": ["produce", "--topic-prefix", "shop."]}
    tokens = {
        name: run("token", "create", "--data", data, "--name", name, "--scope", *scope)
        for name, scope in scopes.items()
    }
    run("token", "revoke", "--data", data, "--name", "revoked")
    (fixture / "data").mkdir(parents=True)
    if is_killed:
        (fixture / "key").write_bytes(WINDOWS_KEY)
        env["ONCELOG_SECRET_KEY_FILE"] = str(fixture / "key")
    bucket = Bucket() if kind == "bucket" else None
    if bucket:  # its base has the tokens and a record, and its log all the rest
        s = Server(binary, data, tokens, env)
        s.do(request("PUT", "/topics/based", {"partitions": 1, **LASTING}))
        s.do(request("POST", partition("based") + "/batches", {"records": [{"value": "in the base"}]}))
        s.stop(signal.SIGTERM)
        run("bucket", "init", bucket.url, "--from", data, **bucket.env)
        env |= bucket.env | {"ONCELOG_BUCKET": bucket.url}
    s, target = Server(writer, data, tokens, env), Target()
    try:
        webhooks = fill_webhooks(s, target)  # its requests go last, because they resume a push
        writes = fill_keys(s) + fill_record_keys(s) + fill_removals(s) + fill_erased_letter(s, target)
        writes += fill_done(s, target) + fill_past(s, target)
        writes += fill_packs(s)  # it runs the last round of tidying
        writes += fill_tails(s)
        writes += fill(s) + fill_erasures(s) + fill_endings(s) + fill_streams(s) + webhooks
        if is_backup:
            run("backup", fixture / "backup.db", ONCELOG_URL=s.url, ONCELOG_TOKEN=tokens["root"])
    finally:
        s.stop(signal.SIGKILL if is_killed else signal.SIGTERM)
    for file in data.iterdir():
        if not is_backup or file.name.startswith(("access.json", "secret.key")):
            shutil.copy(file, fixture / "data")
    if bucket:
        bucket.download(fixture / "bucket")
    shutil.copytree(fixture / "data", copy)
    if is_backup:
        run("restore", fixture / "backup.db", copy)
    recorded = record(Server(binary, copy, tokens, env), writes, target)
    (fixture / "exchanges.json").write_text(json.dumps(recorded, indent=1))
    return fixture


def pack(fixture: Path, archive: Path) -> None:
    with tarfile.open(archive, "w:bz2") as tar:
        for file in sorted(f for f in fixture.rglob("*") if f.is_file()):
            entry = tarfile.TarInfo(file.relative_to(fixture).as_posix())
            content = file.read_bytes()
            if file.name == "oncelog.db":  # without most of the 64 MiB that it has reserved
                content = content[: (len(content.rstrip(b"\0")) // MIB + 2) * MIB]
            entry.size, entry.mode = len(content), 0o600
            tar.addfile(entry, io.BytesIO(content))


def build(source: Path, binary: Path) -> Path:
    subprocess.run(["go", "build", "-o", binary, "./cmd/oncelog"], cwd=source, check=True)
    return binary


def lower_slice_threshold(source: Path) -> None:
    for file in (source / "store/bolt").rglob("*.go"):
        lowered, count = re.subn(r"(?im)^(\t|const )(sliceBytes) = \d.*", r"\1\2 = 64", file.read_text())
        if count == 1:
            file.write_text(lowered)
            return
    sys.exit("store/bolt has no constant sliceBytes any more")


def find_commit(release: str) -> str:
    listed = re.search(rf"^(\w+) \d+ {re.escape(release)} ", (ROOT / ".ci/releases").read_text(), re.MULTILINE)
    if not listed:
        sys.exit(f".ci/releases has no release {release}")
    return listed[1]


def main(release: str) -> None:
    commit = find_commit(release)
    out = ROOT / "store/bolt/testdata" / release
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as name:
        temp = Path(name)
        source = subprocess.check_output(["git", "archive", "--prefix=source/", commit], cwd=ROOT)
        subprocess.run(["tar", "-x", "-C", temp], input=source, check=True)
        binary = build(temp / "source", temp / "oncelog")
        lower_slice_threshold(temp / "source")
        slicing = build(temp / "source", temp / "oncelog-slicing")
        for kind in "stopped", "killed", "backup", "bucket", "slices":
            pack(make(binary, slicing if kind == "slices" else binary, kind, temp / kind), out / f"{kind}.tar.bz2")


if __name__ == "__main__":
    if len(sys.argv[1:]) != 1:
        sys.exit(__doc__)
    main(sys.argv[1])

"""Each tool gets every record of an export, and fails if the export does."""

import base64
import http.client
import json
import os
import random
import re
import signal
import socket
import subprocess
import threading
import zlib
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import patch

import duckdb
import httpx
from guide import Case, blocks, shell, until

# What CSV readers tend to get wrong. Each is a record key and a value.
TEXTS = ["007", "1e3", "", " a ", "NA", "null", "NULL", "\\N", "2026-01-02", "true", "=1+1", "'quoted'", "-5", "#no"]
TEXTS += ['"', 'a,"b"', "a\nb", "a\r\nb\rc\n", "\n\n", "\\", "a\n\\.\nb", 'a\n\\."\r\n\\.\r\n', "\ufeffzoë 😀", "\t;|"]
DOCUMENTS = ['{ "a" : 1.0,\r\n"b": 1e2 }', '{"n":12345678901234567890}', '"\\u0000"', '"\\ud83d"', '["\\u00eb\\/"]']


def with_duckdb(url, query=""):
    shell(blocks("DuckDB", "sh", url)[0].replace("escape=none", "escape=none" + query))
    db = duckdb.connect(config={"autoinstall_known_extensions": False})
    db.execute(blocks("DuckDB", "sql")[0])
    return db


def with_pandas(url, query=""):
    names = {}
    exec(blocks("pandas", "python", url)[0].replace("escape=none", "escape=none" + query), names)
    return names["orders"]


def with_jq(url):
    """Follows the advice of find.md: download the .gz version, and unpack it before you load it."""
    shell(f"curl -fsS -o orders.ndjson.gz {url}/topics/orders/export.ndjson.gz && gunzip -f orders.ndjson.gz")
    return json.loads(shell("jq --slurp . orders.ndjson"))


def with_psql(url):
    return shell(blocks("With curl and psql", "sh", url)[0], "sh")


def with_psql_in_a_pipe(url):
    """This is not in the guide, because it cannot notice a crash of the server. But people will type it."""
    shell(f"curl -s {url}/topics/orders/export.csv | psql -Xc '\\copy orders FROM pstdin (FORMAT csv, HEADER)'")


def bytes_of(text, encoded=None):
    if encoded is not None:
        return base64.b64decode(encoded)
    return None if text is None else text.encode()


def record_of(partition, offset, key, key_base64, form, value, headers):
    """Turns the cells of a row into what was stored."""
    value = bytes_of(value, value if form == "base64" else None)
    return int(partition), int(offset), bytes_of(key, key_base64), value, json.loads(headers)


class WholeExportTest(Case):
    def fill(self, log):
        """Stores awkward records among many plain ones, and returns them all in the order of an export."""
        log.create_topic("orders", 3)
        sent = [(str(n % 100), str(n), None) for n in range(25_000)]  # a tool that guesses types sees only numbers
        sent += [(text, text, None) for text in TEXTS] + [(None, text, "application/json") for text in DOCUMENTS]
        sent += [(b"\xff", b"\xff\xfe", None), ("a\0b", "a\0b", None), ("large", '"' * 1_000_000, None)]
        sent += [("gone", "old", None), ("gone", None, None)]
        records, trace = [], 'a,"b"\\'
        for key, value, media in sent:
            ack = log.send("orders", value, key=key, content_type=media, headers={"trace": trace})
            records.append((ack, *(part.encode() if isinstance(part, str) else part for part in (key, value))))
        headers = [{"name": "trace", "value": trace}]
        return sorted((*ack.result()[:2], key, value, headers) for ack, key, value in records)

    def assertSame(self, got, expected):
        """assertEqual would take minutes to describe a difference between such lists."""
        self.assertEqual(len(got), len(expected))
        for one, other in zip(got, expected, strict=True):
            self.assertTrue(one == other, f"{one!a:.300} is not {other!a:.300}")

    def test_every_tool_gets_every_byte(self):
        server, log = self.serve()
        stored = self.fill(log)
        columns = 'partition, "offset", key, keyBase64, form, value, headers'
        _, parquet, latest = blocks("DuckDB", "sql")
        last = {key: value for _, _, key, value, _ in stored if key not in (None, b"\xff", b"a\0b")}
        newest = sorted((key.decode(), value.decode()) for key, value in last.items() if value is not None)

        with self.subTest("DuckDB"), with_duckdb(server.url) as db:
            db.execute(parquet)
            for table in ("orders", "'orders.parquet'"):
                rows = db.execute(f"SELECT {columns} FROM {table} ORDER BY 1, 2").fetchall()
                self.assertSame([record_of(*row) for row in rows], stored)
            self.assertSame(sorted(db.execute(latest).fetchall()), newest)

        with self.subTest("psql"):
            with_psql(server.url)
            columns = columns.replace("keyBase64", "key_base64") + "::text"
            rows = self.rows(f"SELECT {columns} FROM orders ORDER BY 1, 2")
            self.assertSame([record_of(*row) for row in rows], stored)
            self.assertSame(sorted(self.rows(latest)), newest)

        with self.subTest("pandas"):  # it cannot tell a missing key or value from an empty one
            got = [
                record_of(r.partition, r.offset, r.key, r.keyBase64 or None, r.form, r.value, r.headers)
                for r in with_pandas(server.url).itertuples()
            ]
            self.assertSame(got, [(p, o, key or b"", value or b"", headers) for p, o, key, value, headers in stored])

        with self.subTest("jq"):
            got = with_jq(server.url)
            self.assertEqual(len(got), len(stored))
            for r, (*place, key, value, headers) in zip(got, stored, strict=True):
                self.assertEqual([r["partition"], r["offset"], r["headers"]], [*place, headers])
                self.assertEqual(bytes_of(r.get("key"), r.get("keyBase64")), key)
                if "valueText" in r or "valueBase64" in r or value is None:
                    self.assertEqual(bytes_of(r.get("valueText"), r.get("valueBase64")), value)
                else:  # jq writes JSON anew, and its numbers are floats
                    self.assertEqual(*(json.loads(text, parse_int=float) for text in (json.dumps(r["value"]), value)))

    def test_output_is_as_printed(self):
        server, log = self.serve()
        log.create_topic("orders")
        log.append("orders", {"order": 17}, key="anna")
        log.append("orders", "paid")
        [printed] = blocks("With curl and psql", "text")
        self.assertEqual([with_psql(server.url), with_psql(server.url)], [printed, printed.replace("COPY 2", "COPY 0")])

    def test_ticket(self):
        server, log = self.serve(scopes=("admin", "consume"))
        log.create_topic("orders")
        log.append("orders", "paid")
        [command] = blocks("A tool that accepts only a URL", "sh", server.url)
        answer = shell(command, ONCELOG_TOKEN=server.tokens["consume"])
        query = "&ticket=" + json.loads(answer)["ticket"]
        with with_duckdb(server.url, query) as db:
            self.assertEqual(db.execute("SELECT value FROM orders").fetchall(), [("paid",)])
        self.assertEqual(list(with_pandas(server.url, query).value), ["paid"])

    def test_token(self):
        server, log = self.serve(scopes=("admin", "consume"))
        log.create_topic("orders")
        log.append("orders", "paid")
        with patch.dict(os.environ, ONCELOG_TOKEN=server.tokens["consume"]):
            self.assertEqual(list(with_pandas(server.url).value), ["paid"])
            self.assertIn("COPY 1\n", with_psql(server.url))


def unpack(suffix, body):
    return zlib.decompressobj(wbits=31).decompress(body) if suffix.endswith(".gz") else body


def pack(suffix, text):
    """Returns an export that has been cut right after a text."""
    packer = zlib.compressobj(level=0, wbits=31)
    return packer.compress(text) + packer.flush(zlib.Z_SYNC_FLUSH) if suffix.endswith(".gz") else text


class Replay(BaseHTTPRequestHandler):
    """Repeats what the server has sent in an export that failed, so that each tool meets the very same failure."""

    protocol_version = "HTTP/1.1"

    def do_HEAD(self):
        headers, _ = self.server.answers[self.path.partition("?")[0].partition(".")[2]]
        self.send_response_only(200)
        for name, value in headers:
            self.send_header(name, value)
        self.end_headers()

    def do_GET(self):
        self.do_HEAD()
        _, body = self.server.answers[self.path.partition("?")[0].partition(".")[2]]
        self.close_connection = True
        self.server.downloads += 1
        with suppress(ConnectionError):
            self.wfile.write(b"%x\r\n%b\r\n" % (len(body), body) + (b"0\r\n\r\n" if self.server.ends_cleanly else b""))


class BrokenExportTest(Case):
    def setUp(self):
        super().setUp()
        self.server, self.log = self.serve(scopes=("admin", "consume"))
        self.log.create_topic("orders")
        noise = random.Random(1)
        for _ in range(2_400):  # much more than the buffers of a connection hold, even when it is compressed
            self.log.send("orders", base64.b64encode(noise.randbytes(7_500)).decode())
        self.log.flush()
        self.replay = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Replay))
        threading.Thread(target=self.replay.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(self.replay.shutdown)

    def begin_export(self, suffix):
        connection = self.enterContext(closing(http.client.HTTPConnection(self.server.listen, timeout=60)))
        connection.connect()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
        authorization = {"Authorization": f"Bearer {self.server.tokens['consume']}"}
        connection.request("GET", f"/topics/orders/export.{suffix}", headers=authorization)
        answer = connection.getresponse()
        self.assertEqual(answer.status, 200)
        return answer, bytearray(answer.read(30_000))  # the headers can come long before the first rows

    def record(self, failure):
        """Returns the headers and the body of some exports, with a failure after their first rows."""
        begun = {suffix: self.begin_export(suffix) for suffix in ("csv", "csv.gz", "ndjson.gz")}
        failure()
        answers = {}
        for suffix, (answer, body) in begun.items():
            with self.assertRaises((http.client.IncompleteRead, ConnectionError)):
                while part := answer.read1():
                    body += part
            answers[suffix] = answer.getheaders(), bytes(body)
        return answers

    def assertAllFail(self, answers, ends_cleanly, *more_tools):
        self.replay.answers, self.replay.ends_cleanly = answers, ends_cleanly
        errors = duckdb.Error, subprocess.CalledProcessError, http.client.IncompleteRead, ValueError, EOFError
        for tool in (with_duckdb, with_pandas, with_jq, with_psql, *more_tools):
            with self.subTest(tool.__name__, bytes=len(answers["csv.gz"][1]), ends_cleanly=ends_cleanly):
                self.replay.downloads = 0
                with self.assertRaises(errors):
                    tool(f"http://127.0.0.1:{self.replay.server_port}")
                self.assertGreater(self.replay.downloads, 0, "it has failed for another reason")
        self.assertEqual(self.rows("SELECT count(*) FROM orders"), [(0,)])
        self.assertEqual(self.rows("SELECT cursor FROM cursors WHERE name = 'orders'"), [("",)])

    def assertNoticed(self, failure):
        """Also tries an export that has failed very early, and a proxy that hides the broken connection."""
        whole = self.record(failure)
        short = {}
        for suffix, (headers, body) in whole.items():
            lines = unpack(suffix, body).splitlines(keepends=True)
            short[suffix] = headers, pack(suffix, re.sub(rb"[\w+/]{10000}", b"x", b"".join(lines[:2] + lines[-1:])))
        for answers, ends_cleanly in ((whole, False), (whole, True), (short, True)):
            self.assertAllFail(answers, ends_cleanly, with_psql_in_a_pipe)

    def test_deleted(self):
        self.assertNoticed(lambda: self.log.delete_topic("orders"))

    def test_replaced(self):
        def replace():
            self.log.delete_topic("orders")
            self.log.create_topic("orders")
            self.log.append_each("orders", range(3_000), idempotency_key_from="digest")

        self.assertNoticed(replace)

    def test_trimmed(self):
        url = f"{self.server.url}/topics/orders/partitions/0/records?before=2300"
        authorization = {"Authorization": f"Bearer {self.server.tokens['admin']}"}
        self.assertNoticed(lambda: httpx.delete(url, headers=authorization, timeout=60).raise_for_status())

    def test_revoked(self):
        def revoke():
            token = self.server.tokens["consume"]
            data, its_id = f"--data {self.server.folder.name}/data", "awk '/consume/ {print $1}'"
            shell(f'"$ONCELOG_BINARY" token revoke {data} "$("$ONCELOG_BINARY" token list {data} | {its_id})"')
            url, authorization = f"{self.server.url}/topics/orders", {"Authorization": f"Bearer {token}"}
            until("the revocation", lambda: httpx.get(url, headers=authorization).status_code == 401)

        self.assertNoticed(revoke)

    def test_shutdown(self):
        def is_stopping():
            try:
                return not httpx.get(f"{self.server.url}/readyz").is_success
            except httpx.TransportError:
                return True

        def shut_down():
            self.server.process.send_signal(signal.SIGTERM)
            until("the shutdown", is_stopping)

        self.assertNoticed(shut_down)

    def test_crash(self):
        """The worst crash comes between two rows, where the part that has arrived looks whole.

        Caddy 2.6.2 also ends its answer cleanly when the server's connection breaks, so that curl succeeds.
        """
        answers, between_rows = self.record(self.server.kill), {}
        for suffix, (headers, body) in answers.items():
            text = unpack(suffix, body)
            between_rows[suffix] = headers, pack(suffix, text[: text.rindex(b"\n") + 1])
        for cut, ends_cleanly in ((answers, True), (between_rows, True), (between_rows, False)):
            self.assertAllFail(cut, ends_cleanly)

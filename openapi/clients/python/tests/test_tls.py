"""A server with TLS, reached directly and through proxies."""

import os
import shutil
import socket
import socketserver
import ssl
import subprocess
import tempfile
import threading
import unittest
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from unittest import mock

from faults import Line
from test_calls import Case
from test_hosts import HEAD, PATCH, Program

from oncelog import Error


class Proxy(socketserver.ThreadingTCPServer):
    """Connects its clients to one server, whichever they ask for. It notes how each has introduced itself."""

    daemon_threads = True

    def __init__(self, handler, target):
        super().__init__(("127.0.0.1", 0), handler)
        self.target, self.greetings, self.address = target, [], f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()


class Relay(socketserver.StreamRequestHandler):
    rbufsize = 0

    def relay(self):
        def copy(source, target):
            with suppress(OSError):
                while data := source.recv(65536):
                    target.sendall(data)
                target.shutdown(socket.SHUT_WR)

        host, port = self.server.target.listen.split(":")
        with socket.create_connection((host, port)) as server:
            threading.Thread(target=copy, args=(server, self.request), daemon=True).start()
            copy(self.request, server)


class Connect(Relay):
    def handle(self):
        head = b"".join(iter(self.rfile.readline, b"\r\n"))
        self.server.greetings.append(head)
        if b"Proxy-Authorization: Basic YW5uYTpzQGNyZXQ=" not in head:
            return self.wfile.write(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")

        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        self.relay()


class Socks(Relay):
    def handle(self):
        """Each step is one short packet: the ways to log in, the login, and the address."""
        for reply in b"\x05\x02", b"\x01\x00", b"\x05\x00\x00\x01" + bytes(6):
            self.server.greetings.append(self.request.recv(1024))
            self.wfile.write(reply)
        self.relay()


@unittest.skipUnless(shutil.which("openssl"), "it needs openssl")
class TlsCase(Case):
    needs_client_certificate = False

    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.certificate, cls.key = Path(folder.name, "certificate.pem"), Path(folder.name, "key.pem")
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test".split()
        command += ["-addext", "subjectAltName=IP:127.0.0.1", "-out", cls.certificate, "-keyout", cls.key]
        subprocess.run(command, check=True, capture_output=True)

        cls.flags = ("--tls-cert", cls.certificate, "--tls-key", cls.key, "--max-body-bytes", "1MiB")
        if cls.needs_client_certificate:
            cls.flags += ("--tls-client-ca", cls.certificate, "--tls-client-require")
        super().setUpClass()

    def trusting(self, **options):
        return self.client(self.server.url, verify=self.certificate, **options)

    def assert_fails_for_good(self, log):
        with self.assertCode("unreachable") as raised:
            log.create_topic(self.name)
        self.assertEqual((raised.exception.retryable, raised.exception.outcome), (False, "not-applied"))


class TlsTest(TlsCase, Program):
    def test_ways_to_trust_a_certificate(self):
        for verify in self.certificate, str(self.certificate), ssl.create_default_context(cafile=self.certificate):
            self.assertIsInstance(self.client(self.server.url, verify=verify).list_topics(), list)

        with self.assertWarnsRegex(Warning, "Unverified"):
            self.client(self.server.url, verify=False).list_topics()

    def test_untrusted_certificate_or_wrong_name_is_not_retried(self):
        other_name = self.server.url.replace("127.0.0.1", "localhost")
        for log in self.log, self.client(other_name, verify=self.certificate):
            self.assert_fails_for_good(log)

    def test_context_can_turn_the_check_of_the_name_off(self):
        context = ssl.create_default_context(cafile=self.certificate)
        context.check_hostname = False

        log = self.client(self.server.url.replace("127.0.0.1", "localhost"), verify=context)

        self.assertIsInstance(log.list_topics(), list)

    def test_name_is_checked_although_pyopenssl_has_changed_the_context(self):
        context = ssl.create_default_context(cafile=self.certificate)
        other_name = self.server.url.replace("127.0.0.1", "localhost")

        with mock.patch("urllib3.util.ssl_.IS_PYOPENSSL", True):
            self.client(self.server.url, verify=context).list_topics()
            self.assertFalse(context.check_hostname)

            self.assert_fails_for_good(self.client(other_name, verify=context))

    def test_verify_none_means_the_default(self):
        self.assert_fails_for_good(self.client(self.server.url, verify=None))

        with mock.patch.dict(os.environ, SSL_CERT_FILE=str(self.certificate)):
            self.assertIsInstance(self.client(self.server.url, verify=None).list_topics(), list)

    def test_variable_names_the_certificates_unless_trust_env_is_false(self):
        with mock.patch.dict(os.environ, SSL_CERT_FILE=str(self.certificate)):
            self.client(self.server.url).list_topics()
            self.assert_fails_for_good(self.client(self.server.url, trust_env=False))

    def test_refusal_that_comes_during_an_upload_is_read(self):
        log = self.trusting(give_up_after=0)
        log.create_topic(self.name)

        with self.assertCode("too-large"):
            log.append(self.name, "x" * (32 << 20))

    @unittest.skipUnless(find_spec("gevent"), "it needs gevent")
    def test_gevent_that_patches_after_the_client_was_made(self):
        topic = self.trusting().create_topic(self.name)["name"]
        before = f"log = Client(url, verify={str(self.certificate)!r}); log.append(topic, 0)"

        self.run_program(topic, HEAD, before, PATCH, "log.send(topic, 1).result(), log.append(topic, 2)")

        self.assertEqual([record.value for record in self.trusting().read(topic)], [0, 1, 2])


class ClientCertificateTest(TlsCase):
    needs_client_certificate = True

    def test_client_presents_its_certificate(self):
        both = self.key.with_name("both.pem")
        both.write_text(self.certificate.read_text() + self.key.read_text())

        for cert in (self.certificate, self.key), str(both):
            with self.assertRaisesRegex(Error, "certificate is valid, but there is no grant for it.*CN=test"):
                self.trusting(cert=cert).list_topics()
        with self.assertCode("unreachable"):
            self.trusting(give_up_after=0).list_topics()


class TunnelTest(TlsCase):
    def proxy(self, handler):
        proxy = Proxy(handler, self.server)
        self.addCleanup(proxy.stop)
        return proxy

    def test_proxy_gets_its_login_and_not_the_token(self):
        proxy = self.proxy(Connect)
        log = self.trusting(proxy=f"http://anna:s%40cret@{proxy.address}", token="token")

        log.create_topic(self.name)

        self.assertEqual((log.append(self.name, 1).offset, b"token" in proxy.greetings[0]), (0, False))

    def test_refusal_of_the_proxy_is_not_retried(self):
        self.assert_fails_for_good(self.trusting(proxy=self.proxy(Connect).address))

    @unittest.skipUnless(find_spec("socks"), "it needs PySocks")
    def test_socks_proxy_gets_its_login(self):
        proxy = self.proxy(Socks)

        self.trusting(proxy=f"socks5://anna:s%40cret@{proxy.address}").create_topic(self.name)

        self.assertEqual(proxy.greetings[1], b"\x01\x04anna\x06s@cret")


class ForwardingTest(Case):
    def test_outcome_is_unknown_if_a_proxy_loses_the_response(self):
        """urllib3 reports that as a failure to connect to the proxy."""
        topic, line = self.topic(), Line(self.server, "lost answer")
        self.addCleanup(line.server_close)

        with self.assertCode("unreachable") as raised:
            self.client(self.server.url, proxy=line.url, give_up_after=0).append(topic, 1)

        self.assertEqual((raised.exception.outcome, self.values(topic)), ("unknown", [1]))

    def test_trust_env_false_ignores_the_proxy_variables(self):
        with mock.patch("oncelog._transport.proxies.getproxies", return_value={}) as read_variables:
            self.client(self.server.url, trust_env=False)
            read_variables.assert_not_called()

            self.client(self.server.url)
            read_variables.assert_called()

"""What httpx would do by itself, if the client did not manage its own connections."""

import os
from unittest import mock

import httpx
from ports import reserved_port
from test_calls import Case


class ConnectionsTest(Case):
    def test_trust_env_false_ignores_the_proxy_variables(self):
        with mock.patch("oncelog._transport.proxies.getproxies", return_value={}) as read_variables:
            self.client(self.server.url, trust_env=False)
            read_variables.assert_not_called()

            self.client(self.server.url)
            read_variables.assert_called()

    def test_trust_env_false_ignores_the_certificate_variables(self):
        with mock.patch.dict(os.environ, SSL_CERT_FILE=__file__):
            self.client(self.server.url, trust_env=False)

            with self.assertRaises(OSError):  # the file has no certificates
                self.client(self.server.url)

    def test_outage_leaves_no_transports_behind(self):
        with reserved_port() as unused, mock.patch("httpx.HTTPTransport", wraps=httpx.HTTPTransport) as new_transport:
            log = self.client(f"http://127.0.0.1:{unused}", give_up_after=0)
            for _ in range(3):
                with self.assertCode("unreachable"):
                    log.list_topics()

        self.assertEqual(new_transport.call_count, 1)

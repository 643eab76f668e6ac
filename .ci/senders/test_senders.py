"""Standard Webhooks, Stripe, Slack and Twilio: their libraries sign for our sources, and verify our pushes."""

import base64
import hmac
import http.client
import json
import os
import queue
import threading
import time
import unittest
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlencode, urlsplit

import standardwebhooks
import stripe
from slack_sdk.signature import SignatureVerifier
from twilio.request_validator import RequestValidator

NEW, OLD, WRONG = ("whsec_" + base64.b64encode(name * 8).decode() for name in (b"new.", b"old.", b"bad."))
FORM = "application/x-www-form-urlencoded"


def event(name):
    """Returns a body whose bytes change if anybody parses it and writes it again."""
    return (
        f'{{\n  "id": "{name}", "event_id": "{name}", "object": "event",\n'
        '  "note": "Zoë paid 5 € \\u003c&>", "amount": 1.50\n}\n'
    )


def call(method, path, body="", headers=None):
    connection = http.client.HTTPConnection(urlsplit(os.environ["ONCELOG_URL"]).netloc, timeout=60)
    try:
        connection.request(method, path, body.encode(), {"Content-Type": "application/json", **(headers or {})})
        answer = connection.getresponse()
        answer.text = answer.read().decode()
        return answer
    finally:
        connection.close()


class Case(unittest.TestCase):
    """Each test has a topic of its own."""

    def setUp(self):
        self.topic = self.id().removeprefix("__main__.")
        self.put("", {})

    def put(self, path, body):
        answer = call("PUT", f"/topics/{self.topic}{path}", json.dumps(body))
        self.assertEqual(answer.status, 201, answer.text)

    def source(self, preset, **more):
        self.put("/source", {"preset": preset, "secrets": [NEW, OLD], **more})

    def post(self, status, body, headers, query=""):
        answer = call("POST", f"/hooks/{self.topic}{query}", body, headers)
        self.assertEqual(answer.status, status, answer.text)
        return answer

    def assert_stored(self, *bodies):
        page = json.loads(call("GET", f"/topics/{self.topic}/records?from=earliest&values=base64").text)
        self.assertEqual([base64.b64decode(r["valueBase64"]).decode() for r in page["records"]], list(bodies))

    def check_intake(self, preset, sign):
        """sign(secret, id, body, seconds) returns the sender's headers."""
        self.source(preset)
        now, first, second = int(time.time()), event("evt_1"), event("evt_2")
        forged = first.replace("1.50", "9.50")
        self.post(401, forged, sign(WRONG, "evt_1", forged, now))
        self.post(401, forged, sign(NEW, "evt_1", first, now))
        self.post(401, first, sign(NEW, "evt_1", first, now - 600))
        self.post(200, first, sign(NEW, "evt_1", first, now - 60))
        self.post(200, first, sign(NEW, "evt_1", first, now))
        self.post(200, second, sign(OLD, "evt_2", second, now))
        self.assert_stored(first, second)

    def pushed(self, preset):
        """Pushes the topic's first record to a receiver, and returns the request's body and headers."""
        requests = queue.Queue()

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                requests.put((body, dict(self.headers)))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *args):
                pass

        with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
            threading.Thread(target=receiver.serve_forever, daemon=True).start()
            url = f"http://127.0.0.1:{receiver.server_port}/events"
            try:
                self.put("/consumers/shop/push", {"url": url, "preset": preset, "secrets": [NEW, OLD]})
                return requests.get(timeout=60)
            finally:
                call("DELETE", f"/topics/{self.topic}/consumers/shop/push")
                receiver.shutdown()


class Standard(Case):
    @staticmethod
    def sign(secret, name, body, seconds):
        at = datetime.fromtimestamp(seconds, UTC)
        signature = standardwebhooks.Webhook(secret).sign(name, at, body)
        return {"webhook-id": name, "webhook-timestamp": str(seconds), "webhook-signature": signature}

    def test_in_and_out(self):
        self.check_intake("standard", self.sign)
        body, headers = self.pushed("standard")
        for secret in NEW, OLD:
            self.assertEqual(standardwebhooks.Webhook(secret).verify(body, headers)["id"], "evt_1")
        with self.assertRaises(standardwebhooks.WebhookVerificationError):
            standardwebhooks.Webhook(WRONG).verify(body, headers)

    def test_verification_without_a_library(self):
        """Follows the steps of "Verify a signature without a library" in docs/pushes.md."""
        self.check_intake("standard", self.sign)
        body, headers = self.pushed("standard")
        headers = {name.lower(): value for name, value in headers.items()}

        def is_valid(secret):
            key = base64.b64decode(secret.removeprefix("whsec_"))
            signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
            expected = "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
            return any(hmac.compare_digest(expected, part) for part in headers["webhook-signature"].split(" "))

        self.assertEqual([is_valid(secret) for secret in (NEW, OLD, WRONG)], [True, True, False])
        self.assertAlmostEqual(int(headers["webhook-timestamp"]), time.time(), delta=5 * 60)

    def test_secret_without_its_prefix(self):
        bare = NEW.removeprefix("whsec_")
        self.put("/source", {"preset": "standard", "secrets": [bare]})
        self.post(200, "{}", self.sign(bare, "evt_1", "{}", int(time.time())))

    def test_handshake(self):
        self.source("standard")
        answer = self.post(204, "", {"webhook-challenge": "a-challenge"})
        response = answer.headers["webhook-challenge-response"]
        standardwebhooks.Webhook(NEW).verify_endpoint_verification_response("a-challenge", response)
        self.assert_stored()


class Stripe(Case):
    @staticmethod
    def sign(secret, _, body, seconds):
        return {"Stripe-Signature": stripe.WebhookSignature.generate_signature_header(body, secret, seconds)}

    def test_in_and_out(self):
        self.check_intake("stripe", self.sign)
        body, headers = self.pushed("stripe")
        for secret in NEW, OLD:
            self.assertEqual(stripe.Webhook.construct_event(body, headers["Stripe-Signature"], secret).id, "evt_1")
        with self.assertRaises(stripe.SignatureVerificationError):
            stripe.Webhook.construct_event(body, headers["Stripe-Signature"], WRONG)


class Slack(Case):
    @staticmethod
    def sign(secret, _, body, seconds):
        signature = SignatureVerifier(secret).generate_signature(timestamp=str(seconds), body=body)
        return {"X-Slack-Request-Timestamp": str(seconds), "X-Slack-Signature": signature}

    def test_in_and_out(self):
        self.check_intake("slack", self.sign)
        body, headers = self.pushed("slack")
        self.assertTrue(SignatureVerifier(NEW).is_valid_request(body, headers))
        self.assertFalse(SignatureVerifier(WRONG).is_valid_request(body, headers))

    def test_handshake(self):
        self.source("slack")
        body = json.dumps({"type": "url_verification", "challenge": "a-challenge"})
        self.post(401, body, self.sign(WRONG, "", body, int(time.time())))
        self.assertEqual(self.post(200, body, self.sign(NEW, "", body, int(time.time()))).text, "a-challenge")
        self.assert_stored()

    def test_command(self):
        self.source("slack")
        body = urlencode({"command": "/ship", "text": "order 17 für Zoë"})
        for _ in range(2):
            headers = {**self.sign(NEW, "", body, int(time.time())), "Content-Type": FORM}
            self.assertEqual(self.post(200, body, headers).text, "")
        self.assert_stored(body)


class Form(dict):
    """A form whose fields have lists of values, like those of Django."""

    def getlist(self, name):
        return self[name]


class Twilio(Case):
    """A push cannot sign like Twilio, so this is only intake."""

    URL = "https://log.example/hooks/sms"
    FIELDS = Form(To=["+15550100"], Body=["Zoë & co = 5 €"], MediaUrl=["b", "a", "a"], Empty=[""])
    BODY = urlencode(FIELDS, doseq=True)

    def setUp(self):
        super().setUp()
        self.source("twilio", publicUrl=self.URL)

    def sign(self, name, url=URL, secret=NEW, fields=FIELDS, algorithm=None):
        signature = RequestValidator(secret).compute_signature(url, fields, algorithm)
        return {"X-Twilio-Signature": signature, "I-Twilio-Idempotency-Token": name, "Content-Type": FORM}

    def test_form(self):
        self.post(401, self.BODY, self.sign("1", secret=WRONG))
        self.post(401, self.BODY + "&From=x", self.sign("1"))
        self.post(401, self.BODY, self.sign("1"), "?unsigned=1")
        for _ in range(2):
            self.assertEqual(self.post(200, self.BODY, self.sign("1")).text, "<Response/>")
        self.assert_stored(self.BODY)

    def test_port_and_query(self):
        self.post(200, self.BODY, self.sign("1", "https://log.example:443/hooks/sms"))
        self.post(200, self.BODY, self.sign("2", self.URL + "?b=1&a=%C3%AB", OLD), "?b=1&a=%C3%AB")
        self.assert_stored(self.BODY, self.BODY)

    def test_other_port_without_the_token(self):
        url = "https://log.example:8443/hooks/sms"
        source = {"preset": "twilio", "secrets": [NEW], "publicUrl": url}
        self.assertEqual(call("PUT", f"/topics/{self.topic}/source", json.dumps(source)).status, 200)
        for signed in url, self.URL:
            headers = self.sign("", signed)
            del headers["I-Twilio-Idempotency-Token"]
            self.assertTrue(RequestValidator(NEW).validate(url, self.FIELDS, headers["X-Twilio-Signature"]))
            self.post(200, self.BODY, headers)
        self.assert_stored(self.BODY)

    def test_sha256(self):
        settings = {"X-Twilio-Webhooks-Signature-Settings": "key=webhooks_sharedkey_1,algorithm=HMAC_SHA256"}
        self.post(401, self.BODY, {**self.sign("1"), **settings})
        self.post(200, self.BODY, {**self.sign("1", algorithm="HMAC_SHA256"), **settings})
        self.assert_stored(self.BODY)

    def test_json(self):
        body = event("evt_1")
        query = "?bodySHA256=" + RequestValidator(NEW).compute_hash(body)
        headers = {**self.sign("1", self.URL + query, fields={}), "Content-Type": "application/json"}
        self.post(401, event("evt_2"), headers, query)
        self.post(200, body, headers, query)
        self.assert_stored(body)


if __name__ == "__main__":
    unittest.main()

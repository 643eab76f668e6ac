"""Values and errors that an earlier release has pickled, as a checkpoint file or a task queue keeps them."""

import pickle
import unittest
from base64 import b64decode
from datetime import datetime

from oncelog import Ack, EachAck, Error, Place, Record

# Written by release 0.24 with protocol 4. Each names the private module of its class.
PICKLES = {
    "place": "gASVJgAAAAAAAACMEG9uY2Vsb2cuX2JhdGNoZXOUjAVQbGFjZZSTlEsDSweGlIGULg==",
    "ack": "gASVJAAAAAAAAACMD29uY2Vsb2cuX3JlY29yZJSMA0Fja5STlEsBSweJh5SBlC4=",
    "each_ack": (
        "gASVaQAAAAAAAACMD29uY2Vsb2cuX3JlY29yZJSMB0VhY2hBY2uUk5QpgZR9lCiMCXBhcnRpdGlvbpRLAYwGb2Zmc2V0lEsH"
        "jAVjb3VudJRLAowKZHVwbGljYXRlc5RLAIwLd2l0aG91dF9rZXmUSwB1Yi4="
    ),
    "record": (
        "gASVgQAAAAAAAACMD29uY2Vsb2cuX3JlY29yZJSMBlJlY29yZJSTlChLAUsHjAhkYXRldGltZZSMCGRhdGV0aW1llJOUQwoH"
        "6gECAAAAAAAAlIWUUpSMBGFubmGUSxFdlHSUgZR9lIwMY29udGVudF90eXBllIwQYXBwbGljYXRpb24vanNvbpRzYi4="
    ),
    "error": (
        "gASVhQAAAAAAAACMD29uY2Vsb2cuX3NlcnZlcpSMBUVycm9ylJOUjAt1bnJlYWNoYWJsZZSMCW5vIGFuc3dlcpSMB3Vua25v"
        "d26Uh5RSlH2UKIwEY29kZZRoA4wHb3V0Y29tZZRoBYwJcmV0cnlhYmxllIiMB3Byb2JsZW2UfZSMBnN0YXR1c5RN9gFzdWIu"
    ),
    "invalid": (
        "gASViwAAAAAAAACMD29uY2Vsb2cuX3NlcnZlcpSMB0ludmFsaWSUk5SMEW1hbGZvcm1lZC1yZXF1ZXN0lIwDYmFklIwLbm90"
        "LWFwcGxpZWSUh5RSlH2UKIwEY29kZZRoA4wHb3V0Y29tZZRoBYwJcmV0cnlhYmxllImMB3Byb2JsZW2UfZSMBnN0YXR1c5RN"
        "kAFzdWIu"
    ),
    "input_rejected": (
        "gASVhQAAAAAAAACMDm9uY2Vsb2cuX2JsYW1llIwNSW5wdXRSZWplY3RlZJSTlIwPc2VxdWVuY2UtcmV1c2VklIwHZGlmZmVy"
        "c5SMC25vdC1hcHBsaWVklIeUUpR9lCiMBGNvZGWUaAOMB291dGNvbWWUaAWMCXJldHJ5YWJsZZSJjAdwcm9ibGVtlH2UdWIu"
    ),
    "client_closed": "gASVMAAAAAAAAACMDm9uY2Vsb2cuX2JsYW1llIwMQ2xpZW50Q2xvc2VklJOUjAZjbG9zZWSUhZRSlC4=",
}


def load(name):
    return pickle.loads(b64decode(PICKLES[name]))


class PickleTest(unittest.TestCase):
    def test_values(self):
        for name, expected in [
            ("place", Place(3, 7)),
            ("ack", Ack(1, 7, False)),
            ("each_ack", EachAck(1, 7, 2, 0)),
            ("record", Record(1, 7, datetime(2026, 1, 2), "anna", 17, [])),
        ]:
            with self.subTest(name):
                self.assertEqual((type(load(name)), load(name)), (type(expected), expected))
        self.assertEqual(load("record").content_type, "application/json")

    def test_errors(self):
        for name, base_class, text in [
            ("error", Error, "no answer (unreachable)"),
            ("invalid", ValueError, "bad (malformed-request)"),
            ("input_rejected", Error, "differs (sequence-reused)"),
            ("client_closed", RuntimeError, "closed"),
        ]:
            with self.subTest(name):
                self.assertIsInstance(load(name), base_class)
                self.assertEqual(str(load(name)), text)

        error = load("error")
        self.assertEqual((error.outcome, error.retryable, error.problem), ("unknown", True, {"status": 502}))

"""Dead letters: what a worker stores in place of a record that it gives up."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Iterator
from typing import Any

from ._record import JSON, Outgoing, encode


def dead_letters(
    topic: str, record: dict[str, Any], origin: str, consumer: str, failure: BaseException
) -> Iterator[Outgoing]:
    """Returns the forms of a letter, to be tried in order. Its headers say where it is from and why.

    The first is a copy, byte for byte. A record that barely fits leaves no room for those headers, and would block its
    partition for ever. So the second has only them and the record key, and the third is as short as can be.
    """
    reason = f"{type(failure).__name__}: {failure}"[:1000].encode(errors="replace").decode()
    added = {"oncelog-origin": origin, "oncelog-error": reason, "oncelog-consumer": consumer}
    headers = [(h["name"], h["value"]) for h in record["headers"] if h["name"] not in added] + list(added.items())
    key = b64decode(record["keyBase64"]) if "keyBase64" in record else record.get("key")
    value = record.get("valueText", b64decode(record["valueBase64"]) if "valueBase64" in record else None)
    content_type = record.get("contentType", JSON if "value" in record and value is not None else None)
    yield encode(topic, value, key, None, headers, None, content_type)
    short = {**added, "oncelog-omitted": "true"}
    yield encode(topic, b"", key, None, short, None, None)
    yield encode(topic, b"", None, None, {**short, "oncelog-error": reason[:100]}, None, None)

"""The results of writes."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class EachAck:
    """What has become of a list of values with an idempotency key in each."""

    partition: int
    offset: int | None  #: of the first that was stored now; None if there is none
    count: int  #: how many were stored now
    duplicates: int  #: how many were left out, because their idempotency keys were known
    without_key: int = 0  #: with missing_key="store": how many had no idempotency key; the counts above include them
    uncompared: int = 0  #: how many of the duplicates the server could not compare with the stored records

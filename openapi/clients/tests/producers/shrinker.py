"""Searches for the shortest scenario that still fails."""

import asyncio
import time
from dataclasses import replace

from steps import Part


async def shrink(scenario, fails, at_once, seconds):
    """`fails` plays a scenario. A failure that needs a race may not recur, so all variants get a second chance."""
    deadline = time.monotonic() + seconds
    for _ in range(2):
        tried = set()
        while time.monotonic() < deadline and (variants := _untried_variants(scenario, tried)[:at_once]):
            tried.update(map(repr, variants))
            results = await asyncio.gather(*map(fails, variants))
            scenario = next((variant for variant, failed in zip(variants, results, strict=True) if failed), scenario)
    return scenario


def _untried_variants(scenario, tried):
    """Returns the shortest first."""
    variants = {repr(variant): variant for variant in _simpler(scenario)}
    return [variants[text] for text in sorted(variants, key=len) if text not in tried]


def _simpler(value):
    """Yields simpler forms of a scenario, or of anything in it."""
    if isinstance(value, Part):
        yield from _simpler_parts(value)
    elif isinstance(value, list):
        yield from _simpler_lists(value)


def _simpler_parts(part):
    for name, default in part.defaults().items():
        if getattr(part, name) != default:
            yield replace(part, **{name: default})

    for name, value in vars(part).items():
        yield from (replace(part, **{name: simpler}) for simpler in _simpler(value))
        if name == "records" and value > 2:
            yield replace(part, records=value // 2)


def _simpler_lists(items):
    length = len(items)
    while length := length // 2:
        yield from (items[:start] + items[start + length :] for start in range(0, len(items), length))

    for position, item in enumerate(items):
        yield from ([*items[:position], simpler, *items[position + 1 :]] for simpler in _simpler(item))

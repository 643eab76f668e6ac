"""An importer for ../../tests/import_kills.py: importer.py [--asyncio] URL TOPIC."""

import asyncio
import sys
from itertools import islice

from oncelog import AsyncClient, Client

url, topic = sys.argv[-2:]
numbers = map(int, sys.stdin)


async def import_with_asyncio():
    async with AsyncClient(url, producer=topic, resume=True) as log:
        while chunk := list(islice(numbers, 500)):
            await asyncio.gather(*(log.send(topic, n, key=f"k{n % 37}") for n in chunk))


if "--asyncio" in sys.argv:
    asyncio.run(import_with_asyncio())
else:
    with Client(url, producer=topic, resume=True) as log:
        for n in numbers:
            log.send(topic, n, key=f"k{n % 37}")

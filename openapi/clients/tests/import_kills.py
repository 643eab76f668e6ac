"""An importer sends keyed numbers to four partitions, while it, the server, or both are killed six times.

    import_kills.py [--kafka BROKERS] COMMAND...

COMMAND gets the URL and a topic, which is also its producer name. It sends each number N on its standard input with
the key "kM", where M is N modulo 37. Each number must be stored once, in order, and with the others of its key.
"""

import subprocess
import time
from uuid import uuid4

from rig import Rig

KILLS = [("importer",), ("server",), ("importer", "server")] * 2
PARTITIONS, SHARE = 4, 4_000
TOTAL = (len(KILLS) + 1) * SHARE


def text_of(numbers):
    return "".join(f"{n}\n" for n in numbers)


def feed(numbers):
    pipe = rig.workers["importer"].stdin
    pipe.write(text_of(numbers))
    pipe.flush()


def start_importer():
    rig.workers["importer"] = subprocess.Popen(rig.command, stdin=subprocess.PIPE, text=True)


def stored():
    return [[record["value"] for record in rig.records(topic, partition)] for partition in range(PARTITIONS)]


def wait_for_records(count):
    rig.wait(lambda: sum(p["nextSeq"] for p in rig.call("GET", f"/producers/{topic}")["partitions"]) >= count)


topic, began = f"import-{uuid4().hex}", time.monotonic()
with Rig(topic) as rig:
    rig.call("PUT", f"/topics/{topic}", {"partitions": PARTITIONS})
    start_importer()
    for turn, victims in enumerate(KILLS):
        # Each kill comes as soon as the first records of a new share are stored, so that others are in flight.
        start, end = turn * SHARE, (turn + 1) * SHARE
        feed(range(start, end))
        wait_for_records(start + 1)

        if "importer" in victims:
            rig.kill("importer")
        if "server" in victims:
            rig.server.kill()
            rig.server.start()
        if "importer" in victims:
            start_importer()
            feed(range(end))

    feed(range(TOTAL - SHARE, TOTAL))
    rig.workers["importer"].stdin.close()
    assert rig.workers["importer"].wait(300) == 0, "the last run has failed"
    rig.kill("importer")

    changed = text_of([37 * TOTAL, *range(1, TOTAL + 100)])
    done = subprocess.run(rig.command, input=changed, capture_output=True, text=True, timeout=300)
    assert done.returncode != 0 and "sequence-reused" in done.stderr, done.stderr

    if rig.on_kafka:  # Kafka shows a transaction a moment later
        rig.wait(lambda: sum(map(len, stored())) >= TOTAL)
    partitions = stored()
    assert sum(map(len, partitions)) == TOTAL and set().union(*partitions) == set(range(TOTAL)), "lost or duplicated"
    for number, values in enumerate(partitions):
        keys = {n % 37 for n in values}
        assert keys and values == [n for n in range(TOTAL) if n % 37 in keys], f"partition {number} is wrong"
print(f"import: {TOTAL} records, each once and in order after {len(KILLS)} kills, in {time.monotonic() - began:.0f} s")

"""The Python client as a scriptOrderProducer, whose comment describes the input and the output."""

import sys

from oncelog import Client, Error

url, name = sys.argv[1:]
log = Client(url, producer=name or None)


def send(*values):
    futures = [log.send("orders", value) for value in values]
    acks = [future.result() for future in futures]
    return "duplicate" if acks[-1].duplicate else "stored"


def transact(value):
    with log.transaction() as tx:
        tx.send("orders", value)
    return "stored"


for line in sys.stdin:
    call, *arguments = line.split()
    try:
        print({"send": send, "transact": transact}[call](*arguments), flush=True)
    except Error as error:
        print(error.code, error, flush=True)

"""The workers behind `work` and `transform`. Start reading at worker.py.

A worker claims partitions of a topic, and gets a lease on each (claim.py). It calls the program's handler for their
records, and commits its progress (commit.py). A serial worker makes one call at a time (serial.py). A concurrent worker
makes up to `concurrency` calls at once (pool.py). Throughout this package, a "call" is a call of the handler.
"""

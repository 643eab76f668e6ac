"""The requests that a concurrent worker makes after a wide claim. The tests own the clock, and end each call."""

import unittest
from concurrent.futures import Future
from unittest import mock

from oncelog._worker.claim_policy import ClaimPolicy
from oncelog._worker.job import Options
from oncelog._worker.lease import PartitionLease, RecordPage
from oncelog._worker.pool import PoolDispatcher
from oncelog._worker.pool_partition import PoolPartition

PARTITIONS, PERMITS = 100, 10


class WideClaimTest(unittest.TestCase):
    def setUp(self):
        self.now, self.running = 1000.0, []
        clock = mock.patch("time.monotonic", lambda: self.now)
        clock.start()
        self.addCleanup(clock.stop)

    def claim(self, records, handler_time=0.0):
        self.handler_time = handler_time
        policy = ClaimPolicy()
        policy.note_claim(self.now, range(PARTITIONS), held=PARTITIONS)
        policy.note_handler_time(handler_time)

        self.claims = mock.Mock(policy=policy, is_over=lambda: False, may_keep=lambda _: False)
        self.job = mock.Mock(halted=False, options=Options(concurrency=PERMITS), start_call=self.start_call)
        self.dispatcher = PoolDispatcher(self.job, self.claims)
        for partition in range(PARTITIONS):
            lease = PartitionLease("member", partition, 1, 30, None, records, "", 0)
            page = RecordPage(lease, [{"offset": offset} for offset in range(records)], records)
            self.dispatcher._partitions.append(PoolPartition(page, 500, assumes_end=True))
        self.dispatcher._step()

    def start_call(self, batch):
        self.running.append((batch, future := Future()))
        return future

    def end_calls(self, after):
        self.now += after
        ending, self.running = self.running, []
        for batch, future in ending:
            batch.results, batch.took = [[]], self.handler_time
            future.set_result(None)
            self.dispatcher._inbox.get_nowait()()
        self.dispatcher._step()

    def requests(self, function):
        return [call.args[0].args for call in self.job.start.call_args_list if call.args[0].func is function]

    def commit_sizes(self):
        return [len(progress) for progress, _ in self.requests(self.claims.commits.commit_with_dead_letters)]

    def test_fast_calls_share_one_commit(self):
        self.claim(records=1)
        while self.running:
            self.end_calls(after=0.005)
        self.assertEqual(self.commit_sizes(), [PARTITIONS])

    def test_call_that_hangs_does_not_hold_the_commit_back(self):
        self.claim(records=1)
        self.running.pop()
        while self.running:
            self.end_calls(after=0.005)
        self.assertEqual(self.commit_sizes(), [PARTITIONS - 1])

    def test_backlog_does_not_hold_the_commit_back(self):
        self.claim(records=50)
        for _ in range(13):
            self.end_calls(after=0.01)
        self.assertEqual(self.commit_sizes(), [PERMITS])

    def test_slower_calls_are_committed_at_once(self):
        self.claim(records=1, handler_time=0.01)
        self.end_calls(after=0.01)
        self.assertEqual(self.commit_sizes(), [PERMITS])

    def test_partition_is_read_on_only_when_no_record_waits_there(self):
        self.claim(records=3)
        self.end_calls(after=0.3)
        self.assertEqual(self.requests(self.claims.read), [])

        self.end_calls(after=0.3)
        self.assertEqual(len(self.requests(self.claims.read)), PERMITS)

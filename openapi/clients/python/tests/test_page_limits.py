"""The shortening of a partition's pages after the server has refused a result."""

import unittest

from oncelog._worker.lease import PartitionLease, RecordPage
from oncelog._worker.page_limits import PageLimits


class PageLimitsTest(unittest.TestCase):
    def test_shortened_page_ends_at_the_first_record_left_out(self) -> None:
        """Erasures and Kafka's transactions leave gaps in the offsets. An earlier end would store results twice."""
        lease = PartitionLease("w", partition=0, generation=1, ttl=30, cursor=None, read_to=20, done="", position=10)
        page = RecordPage(lease, [{"offset": offset} for offset in (10, 13, 17, 19)], end=20, is_last=True)
        limits = PageLimits()
        limits.note_commit(partition=0, calls=4, stored=1)

        limits.shorten(page)

        self.assertEqual([record["offset"] for record in page.records], [10, 13])
        self.assertEqual(page.end, 17)
        self.assertFalse(page.is_last)

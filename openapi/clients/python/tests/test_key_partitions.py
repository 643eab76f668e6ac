"""The client and the server choose the same partition for a key."""

import httpx
from test_calls import Case

from oncelog._record import partition_of


class KeyPartitionTest(Case):
    def test_keys_of_every_length(self):
        url = f"{self.server.url}/topics/{self.topic(partitions=97)}/records"
        with httpx.Client() as http:
            for key in ("customer-1234"[:length] + last for length in range(13) for last in "zü🚲"):
                stored = http.post(url, params={"key": key}, json=1).json()
                self.assertEqual(partition_of(key, 97), stored["partition"], key)

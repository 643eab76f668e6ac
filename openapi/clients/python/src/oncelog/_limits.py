"""What a server can do. Older ones refuse the parameters that they do not know."""

from __future__ import annotations

from dataclasses import dataclass

from ._server import Server, Stopped


@dataclass(frozen=True)
class Limits:
    closes_topics: bool
    stream_prefixes: tuple[str, ...]
    auto_partitions: int

    @staticmethod
    def ask(server: Server, deadline: float, stop: Stopped | None) -> Limits:
        answer = server.call("GET", "/limits", "maxBodyBytes", deadline, stop)
        prefixes = tuple(stream["prefix"] for stream in answer.get("streamPrefixes") or ())
        return Limits("streams" in answer.get("capabilities", ()), prefixes, answer.get("autoCreateTopics") or 0)

    def is_stream(self, topic: str) -> bool:
        return topic.startswith(self.stream_prefixes)

    def new_partitions(self, topic: str) -> int:
        """Returns the number of partitions with which an append creates a missing topic; 0 if it does not."""
        return 1 if self.is_stream(topic) else self.auto_partitions

"""The server's capabilities and limits. For what older servers lack, see docs/upgrade.md#with-older-servers."""

from __future__ import annotations

from dataclasses import dataclass

from ._server import Error, Server, Stopped


@dataclass(frozen=True)
class Limits:
    capabilities: frozenset[str]
    stream_prefixes: tuple[str, ...]
    auto_partitions: int
    max_done_ranges: int | None

    @staticmethod
    def ask(server: Server, deadline: float, stop: Stopped | None) -> Limits:
        response = server.call("GET", "/limits", "maxBodyBytes", deadline, stop)
        prefixes = tuple(stream["prefix"] for stream in response.get("streamPrefixes") or ())
        capabilities = frozenset(response.get("capabilities", ()))
        return Limits(capabilities, prefixes, response.get("autoCreateTopics") or 0, response.get("maxDoneRanges"))

    @property
    def closes_topics(self) -> bool:
        return "streams" in self.capabilities

    @property
    def is_gateway(self) -> bool:
        """Only a gateway has "done" without "streams". Every release of a single server with "done" has both."""
        return "done" in self.capabilities and not self.closes_topics

    def require(self, capability: str, feature: str, since: str = "0.5") -> None:
        """Raises "unsupported" unless the server has the capability that a feature needs."""
        if capability not in self.capabilities:
            detail = f'the server does not support {feature}: its /limits lacks the capability "{capability}"'
            raise Error("unsupported", f"{detail}; upgrade it to oncelog {since} or newer", "not-applied", status=501)

    def is_stream(self, topic: str) -> bool:
        return topic.startswith(self.stream_prefixes)

    def new_partitions(self, topic: str) -> int:
        """Returns the number of partitions with which an append creates a missing topic; 0 if it does not."""
        return 1 if self.is_stream(topic) else self.auto_partitions

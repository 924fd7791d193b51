"""Runs `tests/interop/members/python/writer.py`, a producer of numbered records."""

import json
from collections.abc import Mapping

from harness.third_party.client_process import ClientProcess, python_command

from long_runs.cluster_kills.verdict import Row

_FLUSH_TIMEOUT_S = 330  # The program's delivery timeout is 300 s.


class Writer(ClientProcess):
    """A producer process. `acked` is the number of its acknowledged records so far, and `least`
    is the lowest such number of any partition.
    """

    def __init__(
        self,
        library: str,
        bootstrap: str,
        topic: str,
        partitions: int,
        rate: int,
        request_timeout_ms: int | None = None,
        login: Mapping[str, str] | None = None,
    ) -> None:
        """`login` holds further arguments of the program, and may replace `bootstrap`."""
        self.name = library
        self.acked = self.least = 0
        self._gaps_ms: list[int] = []
        settings = {"library": library, "client": library, "bootstrap": bootstrap, "topic": topic}
        settings |= {"partitions": str(partitions), "rate": str(rate), **(login or {})}
        if request_timeout_ms is not None:
            settings["request_timeout_ms"] = str(request_timeout_ms)
        super().__init__(python_command("writer"), settings)

    def _on_stdout_line(self, line: str) -> None:
        event = json.loads(line)
        if event["event"] == "progress":
            self.acked, self.least = event["acked"], event["least"]
        elif event["event"] == "gap":
            self._gaps_ms.append(event["ms"])
        else:
            self.events.append(event)

    def assert_healthy(self) -> None:
        self.assert_alive()
        assert not self._events_of("failure"), self.diagnostics()

    def longest_gap_ms(self) -> int:
        """Return the longest time without an acknowledgement since the previous call.

        Gaps of up to 100 ms count as 0.
        """
        gaps_ms, self._gaps_ms = self._gaps_ms, []
        return max(gaps_ms, default=0)

    def stop(self) -> dict[Row, int]:
        """Flush and stop the producer. Return the number of acknowledged records per partition."""
        self.tell("stop")
        self._wait_for_exit(_FLUSH_TIMEOUT_S)
        assert self._events_of("totals"), self.diagnostics()
        assert not self._events_of("failure"), self.diagnostics()
        (totals,) = self._events_of("totals")
        assert totals["acked"] == totals["sent"], self.diagnostics()
        return {(self.name, index): count for index, count in enumerate(totals["acked"])}

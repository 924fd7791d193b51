"""Writes metrics in the Prometheus text format, version 0.0.4 (docs/design/tools.md#metrics).

prometheus-client would replace only twenty lines. It takes a lock per increment, creates an object
per sample, and renders everything in one call, which would block the event loop or, in a thread,
read changing state.
"""

from typing import Final

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
_PIECE_BYTES: Final = 256 << 10
"""The size of each chunk of output. The output is split into chunks because resizing a single
buffer of tens of megabytes would take 10 ms.
"""


def label(name: str, value: str) -> str:
    """Format a Prometheus label as `name="value"`, with special characters in the value escaped."""
    text = value.encode(errors="backslashreplace").decode()
    text = text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
    return f'{name}="{text}"'


class Family:
    """Holds all samples of one metric, because the Prometheus text format requires them to appear
    on consecutive lines.

    Samples are stored as text, because a million sample objects would slow down garbage collection.
    """

    __slots__ = ("_name", "pieces")

    def __init__(self, name: str) -> None:
        self._name = name
        self.pieces: list[bytearray] = []

    def add(self, value: float, labels: str = "") -> None:
        """Add one sample to this Prometheus metric. A boolean value is written as 0 or 1."""
        name, pieces = self._name, self.pieces
        line = f"{name}{{{labels}}} {+value}\n" if labels else f"{name} {+value}\n"
        if pieces and len(pieces[-1]) < _PIECE_BYTES:
            pieces[-1] += line.encode()
        else:
            pieces.append(bytearray(line.encode()))


class Exposition:
    """Collects the metrics for one Prometheus scrape. Metrics without samples are omitted from the
    output.
    """

    def __init__(self) -> None:
        self._families: dict[str, Family] = {}

    def gauge(self, name: str, help_text: str) -> Family:
        return self._family(name, "gauge", help_text)

    def counter(self, name: str, help_text: str) -> Family:
        return self._family(name, "counter", help_text)

    def _family(self, name: str, kind: str, help_text: str) -> Family:
        head = f"# HELP {name} {help_text}\n# TYPE {name} {kind}\n"
        return self._families.setdefault(head, Family(name))

    def take_text(self) -> list[bytes | bytearray]:
        """Return the collected metrics as chunks of Prometheus text, and remove the samples from
        this object.
        """
        found: list[bytes | bytearray] = []
        for head, family in self._families.items():
            if family.pieces:
                found += head.encode(), *family.pieces
                family.pieces.clear()
        return found

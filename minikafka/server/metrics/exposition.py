"""Prometheus's text format, version 0.0.4, written sample by sample (ADR 45)."""

from __future__ import annotations

from typing import Final

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
_PIECE_BYTES: Final = 256 << 10
"""One buffer of tens of megabytes takes 10 ms to move when it grows."""


def label(name: str, value: str) -> str:
    """`name="value"`, whatever the value holds. Several are joined by commas."""
    text = value.encode(errors="backslashreplace").decode()
    text = text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
    return f'{name}="{text}"'


class Family:
    """The samples of one name, which must stand together.

    They are kept as text: objects for a million of them would keep the garbage collector busy.
    """

    __slots__ = ("_name", "pieces")

    def __init__(self, name: str) -> None:
        self._name = name
        self.pieces: list[bytearray] = []

    def add(self, value: float, labels: str = "") -> None:
        """One sample; a bool is 0 or 1."""
        name, pieces = self._name, self.pieces
        line = f"{name}{{{labels}}} {+value}\n" if labels else f"{name} {+value}\n"
        if pieces and len(pieces[-1]) < _PIECE_BYTES:
            pieces[-1] += line.encode()
        else:
            pieces.append(bytearray(line.encode()))


class Exposition:
    """The families of one scrape. Those without samples are left out."""

    def __init__(self) -> None:
        self._families: dict[str, Family] = {}

    def gauge(self, name: str, meaning: str) -> Family:
        """A value that may go up and down."""
        return self._family(name, "gauge", meaning)

    def counter(self, name: str, meaning: str) -> Family:
        """A value that only grows while the process lives."""
        return self._family(name, "counter", meaning)

    def _family(self, name: str, kind: str, meaning: str) -> Family:
        head = f"# HELP {name} {meaning}\n# TYPE {name} {kind}\n"
        return self._families.setdefault(head, Family(name))

    def take_text(self) -> list[bytes | bytearray]:
        """The whole text in pieces, which are no longer kept here."""
        found: list[bytes | bytearray] = []
        for head, family in self._families.items():
            if family.pieces:
                found += head.encode(), *family.pieces
                family.pieces.clear()
        return found

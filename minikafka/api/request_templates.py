"""Requests that are recognized by their bytes, and responses that are filled in (ADR 5).

A client's requests for one partition differ only in their records or their offset. The codec makes
a template of such a message: it is encoded with `MARK` in the fields that vary, and cut there.
"""

from __future__ import annotations

from collections.abc import Hashable
from functools import lru_cache
from struct import Struct
from typing import Any, Final

MARK_BYTES: Final = bytes.fromhex("7ef8c0fdc1f5fef9")
"""Not UTF-8, so that no name contains it."""
MARK: Final = int.from_bytes(MARK_BYTES)
MAX_TEMPLATE_BYTES: Final = 512
_MAX_TEMPLATES: Final = 1 << 14

layout_of = lru_cache(Struct)
"""Templates of different partitions share their few layouts."""


class RequestTemplates(dict[Hashable, Any]):
    """A broker's templates by the bytes that do not vary; enough for ten thousand partitions.

    `by_head` leads to some of them by their client id as well, which saves parsing it.
    `shape` is the `RequestShape` of the latest burst of produces that were of one size.
    """

    def __init__(self) -> None:
        self.by_head: dict[Hashable, Any] = {}
        self.shape: Any = None

    def remember(self, key: Hashable, template: object) -> None:
        """Keep a template. When there are too many, those still in use are learned again."""
        if len(self) >= _MAX_TEMPLATES:
            self.clear()
        self[key] = template

    def remember_head(self, head: Hashable, found: object) -> None:
        """The same for `by_head`: many client ids do not displace the templates."""
        if len(self.by_head) >= _MAX_TEMPLATES:
            self.by_head.clear()
        self.by_head[head] = found

    def clear(self) -> None:
        """Forget all, and so let go of their partitions."""
        super().clear()
        self.by_head.clear()
        self.shape = None

"""What a console is started with."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

LOOPBACK: Final = "127.0.0.1"


@dataclass(frozen=True)
class ConsoleOptions:
    """`client` has the SDK's connection options, such as those for TLS and SASL.

    Port 0 is a free one. A console on another `host` than the loopback interface makes itself a
    `token` unless it is given one. `idle_s` after the last request no page counts as open.
    """

    bootstrap: str
    client: Mapping[str, Any] = field(default_factory=dict, repr=False)
    host: str = LOOPBACK
    port: int = 0
    token: str | None = field(default=None, repr=False)
    read_only: bool = False
    schema_registry: str | None = field(default=None, repr=False)
    idle_s: float = 10.0

"""Defines the options with which a console is started."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

LOOPBACK: Final = "127.0.0.1"


@dataclass(frozen=True)
class ConsoleOptions:
    """The configuration of the web console.

    `client` holds the SDK's connection options, such as those for TLS and SASL. Port 0 selects a
    free port. If `host` is not a loopback address and no `token` is given, the console generates an
    access token. After `idle_s` seconds without an HTTP request, the console assumes that no
    browser has it open and disconnects from the cluster.
    """

    bootstrap: str
    client: Mapping[str, Any] = field(default_factory=dict, repr=False)
    host: str = LOOPBACK
    port: int = 0
    token: str | None = field(default=None, repr=False)
    read_only: bool = False
    schema_registry: str | None = field(default=None, repr=False)
    idle_s: float = 10.0

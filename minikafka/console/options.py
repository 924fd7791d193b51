"""Defines the options with which a console is started."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from minikafka_client.schema_registry import SchemaRegistry

LOOPBACK: Final = "127.0.0.1"


@dataclass(frozen=True)
class ConsoleOptions:
    """The configuration of the web console.

    `client` holds the SDK's connection options, such as those for TLS and SASL. Port 0 selects a
    free port. If no `token` is given, the console generates one if `requires_token` is true or
    `host` is not a loopback address. After `idle_s` seconds without an HTTP request, the console
    assumes that no browser has it open and disconnects from the cluster. `registry_client` holds
    the options of the `SchemaRegistry` client for the URL `schema_registry`, such as its
    credentials.
    """

    bootstrap: str
    client: Mapping[str, Any] = field(default_factory=dict, repr=False)
    host: str = LOOPBACK
    port: int = 0
    token: str | None = field(default=None, repr=False)
    read_only: bool = False
    schema_registry: str | None = field(default=None, repr=False)
    idle_s: float = 10.0
    registry_client: Mapping[str, Any] = field(default_factory=dict, repr=False)
    requires_token: bool = False

    def new_registry(self) -> SchemaRegistry | None:
        """Return a client for the schema registry, if there is one. Raises ConfigError."""
        given = {"timeout_ms": 3000, "max_lag_ms": 0, **self.registry_client}
        return None if (url := self.schema_registry) is None else SchemaRegistry(url, **given)

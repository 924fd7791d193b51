"""Converts a script's options to arguments for an SDK client, and retries the first connection
until a timeout, as Kafka's Java tools do.
"""

import asyncio
import os
import sys
from argparse import Namespace
from collections.abc import Callable, Mapping
from typing import Any, Final, Protocol

from minikafka.cli.connecting.client_configs import ADMIN, Arguments, configured_arguments
from minikafka.cli.connecting.client_security import is_security_key
from minikafka.cli.exits import UsageError
from minikafka.runtime.printable import printable
from minikafka.server.node.configuration_files import read_properties
from minikafka.text.text_file import TextFileError
from minikafka_client import Timeout
lazy from minikafka.scripts.jaas_login import jaas_login

Table = Mapping[str, tuple[str, Callable[[str], Any]]]

_CONNECT_TIMEOUT_MS: Final = 10_000


class _Client(Protocol):
    async def start(self) -> None: ...


def client_arguments(
    file: str | None, table: Table = ADMIN, properties: Mapping[str, str] | None = None
) -> Arguments:
    """Convert the client settings in a properties file to SDK arguments. The settings in
    `properties` override those in the file.

    An unsupported setting in `properties` causes a warning instead of an error, because Kafka's
    Java clients also accept unknown settings.
    """
    words = []
    for key, value in (properties or {}).items():
        if key in table or is_security_key(key):
            words.append(f"{key}={value.strip()}")
        else:
            print(f"minikafka: the property {printable(key)} is ignored", file=sys.stderr)
    options = Namespace(command_config=file, configs=words, bootstrap_server="")
    try:
        found = configured_arguments(options, table)
    except UsageError as error:
        raise UsageError(str(error).removeprefix("-X ")) from None
    found.pop("bootstrap", None)
    uses_sasl = str(found.get("security_protocol")).upper().startswith("SASL")
    if uses_sasl and found.keys().isdisjoint(("sasl_username", "sasl_token_provider")):
        found |= jaas_login(os.environ)
    return found


def file_properties(path: str | None) -> dict[str, str]:
    """Read a properties file, or return an empty dictionary if `path` is None. Raises OSError if
    the file cannot be read, and UsageError if its content is invalid.
    """
    try:
        return {} if path is None else read_properties(path)
    except TextFileError as error:
        raise UsageError(str(error)) from None


def with_time_limit(arguments: Arguments, limit_ms: float) -> Arguments:
    """Return a copy of a client's arguments in which `connect_timeout_ms` is at most `limit_ms`."""
    attempt_ms = min(arguments.get("connect_timeout_ms", _CONNECT_TIMEOUT_MS), max(limit_ms, 1))
    return arguments | {"connect_timeout_ms": attempt_ms}


async def start_within(client: _Client, limit_ms: float) -> None:
    """Start a client, retrying until a broker responds or `limit_ms` has passed.

    Kubernetes init containers rely on these retries when they run `kafka-topics --list` to wait for
    a broker to start.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + limit_ms / 1000
    while True:
        try:
            return await client.start()
        except Timeout:
            if loop.time() >= deadline:
                raise

"""Creates the schema registry client for a command, and rewrites the client's error messages to use
the setting names that the user knows.
"""

from __future__ import annotations

import os
import re
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from minikafka.cli.connecting.arguments import DEFAULT_REGISTRY
from minikafka.cli.connecting.client_configs import REGISTRY, Arguments
from minikafka.cli.connecting.java_stores import tls_arguments
from minikafka.cli.exits import ToolError, UsageError
from minikafka.text.variables import REGISTRY_VARIABLE, TEST_CLUSTER_VARIABLE
from minikafka_client import ClientError, ConfigError

if TYPE_CHECKING:
    from minikafka_client.schema_registry import SchemaRegistry


@contextmanager
def registry_extra() -> Iterator[None]:
    """Convert a ModuleNotFoundError inside the `with` block to a ToolError. The error's message
    names the optional dependency to install.
    """
    try:
        yield
    except ModuleNotFoundError as error:
        raise ToolError(str(error)) from None


def names_registry(options: Namespace) -> bool:
    """Return whether a schema registry's URL was given on the command line, with
    `--schema-registry` or `-X schema.registry.url`.

    A URL in a properties file is ignored here, because users also pass that file when they work
    with topics that have no schemas.
    """
    is_set = any(word.startswith("schema.registry.url=") for word in options.configs)
    return is_set or options.schema_registry is not None


def new_registry(options: Namespace, arguments: Arguments) -> SchemaRegistry:
    """Create a schema registry client with the result of `registry_connection`."""
    url, keywords = registry_connection(options, arguments)
    from minikafka_client.schema_registry import SchemaRegistry  # noqa: PLC0415  # It needs an extra.

    return SchemaRegistry(url, **keywords)


def registry_connection(options: Namespace, arguments: Arguments) -> tuple[str, Arguments]:
    """Return the URL and the keyword arguments for a schema registry client. They come from the
    `--schema-registry` option and from `arguments`, the registry settings of `-X` and `-F`.

    Raises UsageError for an invalid setting, and ToolError if the client's optional dependencies
    are not installed.
    """
    with registry_extra():
        from minikafka_client.schema_registry import SchemaRegistry  # noqa: PLC0415  # It needs an extra.

    arguments = dict(arguments)
    # The source needs no handling, because credentials are used wherever they are given.
    arguments.pop("credentials_source", None)
    url = arguments.pop("url", os.environ.get(REGISTRY_VARIABLE) or None)
    if options.schema_registry is not None:
        url = options.schema_registry
    if url is None:
        # With --proto, the client is created but sends no request.
        if TEST_CLUSTER_VARIABLE in os.environ and not getattr(options, "proto", None):
            raise UsageError(
                f"this test cluster has no schema registry, and {DEFAULT_REGISTRY} may be a real "
                "one; to start its own, use {registry} in the command of `up` or of the drill, or "
                "name another with --schema-registry"
            )
        url = DEFAULT_REGISTRY
    if "http://" in url.lower() and any(name.startswith("ssl") for name in arguments):
        raise UsageError("the schema.registry.ssl.* settings need a URL that starts with https://")
    if "basic_auth" in arguments:
        user, colon, password = arguments["basic_auth"].partition(":")
        if not colon:
            raise UsageError("basic.auth.user.info must have the form USER:PASSWORD")
        arguments["basic_auth"] = user, password
    tls = {name: arguments.pop(name) for name in list(arguments) if name.startswith("ssl")}
    try:
        arguments |= tls_arguments(tls)
        SchemaRegistry(url, **arguments)  # This validates the arguments, and opens no connection.
    except UsageError as error:
        raise UsageError(re.sub(r"(?<![\w./])ssl\.", "schema.registry.ssl.", str(error))) from None
    except ConfigError as error:
        raise UsageError(explained(error)) from None
    return url, arguments


def explained(error: ClientError) -> str:
    """Return the message of a schema registry client's error, with each SDK argument name replaced
    by the setting that the user types, such as `basic.auth.user.info` for `basic_auth`.
    """
    keys: dict[str, str] = {}
    for key, (name, _) in REGISTRY.items():
        keys.setdefault(name.removeprefix("registry."), key)
    return re.sub(r"\w+_\w+", lambda word: keys.get(word[0], word[0]), str(error))

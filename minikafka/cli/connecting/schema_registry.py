"""Creates a command's schema registry client, and words its errors for the command's user."""

from __future__ import annotations

import os
import re
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from minikafka.cli.connecting.arguments import DEFAULT_REGISTRY, REGISTRY_VARIABLE
from minikafka.cli.connecting.client_configs import REGISTRY, Arguments
from minikafka.cli.connecting.java_stores import tls_arguments
from minikafka.cli.exits import ToolError, UsageError
from minikafka_client.errors import ClientError, ConfigError

if TYPE_CHECKING:
    from minikafka_client.schema_registry import SchemaRegistry


@contextmanager
def registry_extra() -> Iterator[None]:
    """Raise ToolError, naming the extra to install, if an import in the block lacks a package."""
    try:
        yield
    except ModuleNotFoundError as error:
        raise ToolError(str(error)) from None


def names_registry(options: Namespace) -> bool:
    """Return whether the command line itself contains a registry's URL.

    A URL in a properties file does not count, because the same file serves topics without schemas.
    """
    is_set = any(word.startswith("schema.registry.url=") for word in options.configs)
    return is_set or options.schema_registry is not None


def new_registry(options: Namespace, arguments: Arguments) -> SchemaRegistry:
    """Return a client for `--schema-registry` and the arguments from the `REGISTRY` settings.

    Raises UsageError for an invalid setting, and ToolError if the client's extra is missing.
    """
    with registry_extra():
        from minikafka_client.schema_registry import SchemaRegistry

    arguments = dict(arguments)
    # The source needs no handling, because credentials are used wherever they are given.
    arguments.pop("credentials_source", None)
    url = arguments.pop("url", os.environ.get(REGISTRY_VARIABLE) or DEFAULT_REGISTRY)
    if options.schema_registry is not None:
        url = options.schema_registry
    if "http://" in url.lower() and any(name.startswith("ssl") for name in arguments):
        raise UsageError("the schema.registry.ssl.* settings need a URL that starts with https://")
    if "basic_auth" in arguments:
        user, colon, password = arguments["basic_auth"].partition(":")
        if not colon:
            raise UsageError("basic.auth.user.info must have the form USER:PASSWORD")
        arguments["basic_auth"] = user, password
    tls = {name: arguments.pop(name) for name in list(arguments) if name.startswith("ssl")}
    try:
        return SchemaRegistry(url, **arguments, **tls_arguments(tls))
    except UsageError as error:
        raise UsageError(re.sub(r"(?<![\w./])ssl\.", "schema.registry.ssl.", str(error))) from None
    except ConfigError as error:
        raise UsageError(explained(error)) from None


def explained(error: ClientError) -> str:
    """Return an error's message with the names of settings in place of the SDK's arguments."""
    keys: dict[str, str] = {}
    for key, (name, _) in REGISTRY.items():
        keys.setdefault(name.removeprefix("registry."), key)
    return re.sub(r"\w+_\w+", lambda word: keys.get(word[0], word[0]), str(error))

"""Implements `minikafka up --registry`, which serves a schema registry beside the brokers."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, NoReturn

from minikafka.cli.commands.registry.starting import listen, serve_registry, url_of


@contextmanager
def planned_registry(
    host: str, port: int, bootstrap: str
) -> Iterator[tuple[str, Callable[[], Coroutine[Any, Any, NoReturn]]]]:
    """Open the schema registry's port and print its URL. Yield the URL and a coroutine function
    that runs the registry.

    Clients can already connect, but they get no response until the caller runs that function.
    Raises ToolError if the port cannot be opened.
    """
    with listen(host, port) as listener:
        print(f"minikafka: the schema registry is at {url_of(listener)}", flush=True)
        yield url_of(listener), partial(serve_registry, listener, bootstrap=bootstrap, client={})

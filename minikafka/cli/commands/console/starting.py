"""Starts the web console for `minikafka console` and `minikafka up`.

The console is imported only when it is started, so that other commands start faster.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any

from minikafka.cli.commands.console.arguments import DEFAULT_PORT, TOKEN_VARIABLE
from minikafka.cli.exits import ToolError

if TYPE_CHECKING:
    from minikafka.testing.cluster import Cluster

_PORT_TAKEN = (errno.EADDRINUSE, errno.EACCES)
"""Windows reports EACCES for a port that Hyper-V has reserved."""


@contextmanager
def running_console(
    bootstrap: str, port: int | None, breakable: Cluster | None = None, **more: Any
) -> Iterator[str]:
    """Run the web console for the duration of the `with` block, and yield its URL.

    `breakable` is a test cluster into which the console may inject faults. Extra keyword arguments
    are passed to `ConsoleOptions`. If `port` is None, the default port is tried first and then any
    free port. Raises ToolError if the console's dependencies are not installed or it cannot listen.
    """
    try:
        from minikafka.console import ConsoleOptions, ConsoleThread  # noqa: PLC0415  # It needs an extra.
    except ModuleNotFoundError as error:
        raise ToolError(str(error)) from error

    token = os.environ.get(TOKEN_VARIABLE) or None
    with ExitStack() as running:
        for tried in (DEFAULT_PORT, 0) if port is None else (port,):
            options = ConsoleOptions(bootstrap, port=tried, token=token, **more)
            try:
                url = running.enter_context(ConsoleThread(options, breakable)).url
                break
            except (OSError, OverflowError) as error:
                if port is not None or not tried or getattr(error, "errno", 0) not in _PORT_TAKEN:
                    reason = getattr(error, "strerror", None) or error
                    text = f"the console cannot listen on {options.host}:{tried}: {reason}"
                    raise ToolError(text) from error
        yield url

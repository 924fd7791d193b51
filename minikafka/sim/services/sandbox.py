"""Patches the standard library while an application's code runs in the simulation.

The brokers reach the operating system only through interfaces that the simulation replaces, but an
application can call anything. The patches catch mistakes. They are not a security boundary.
"""

import asyncio
import logging
import os
import random
import signal
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from multiprocessing.process import BaseProcess
from typing import Any, Final, NoReturn
from unittest.mock import patch

from minikafka.runtime import clock
from minikafka.sim.errors import NotSimulated
from minikafka.sim.loop import SimLoop
from minikafka.sim.network import LOCAL_HOSTS

_SOCKETS: Final = "real sockets"
_REFUSED: Final[tuple[tuple[str, object, str], ...]] = (
    ("threads", threading.Thread, "start"),  # noqa: TID251  # The sandbox forbids it.
    ("subprocesses", subprocess.Popen, "__init__"),
    ("subprocesses", BaseProcess, "start"),
    ("subprocesses", os, "system fork posix_spawn"),
    ("subprocesses", SimLoop, "subprocess_exec subprocess_shell"),
    ("pipes", SimLoop, "connect_read_pipe connect_write_pipe"),
    (_SOCKETS, socket, "getaddrinfo gethostbyname"),
    (_SOCKETS, socket.socket, "connect connect_ex listen sendto"),
    (_SOCKETS, SimLoop, "sock_connect sock_accept sock_recv sock_recv_into sock_sendall"),
    (_SOCKETS, SimLoop, "add_reader add_writer create_datagram_endpoint"),
    (_SOCKETS, SimLoop, "create_unix_connection create_unix_server"),
)


class Sandbox:
    """The patches for one run.

    A refused call raises `NotSimulated`. The error is also passed to `fail`, because the
    application's retries would otherwise hide it.
    """

    def __init__(self, loop: SimLoop, fail: Callable[[BaseException], None]) -> None:
        self._loop = loop
        self._fail = fail
        self._create_connection = loop.create_connection
        self._create_server = loop.create_server

    @contextmanager
    def applied(self) -> Iterator[None]:
        """Apply the patches for the duration of the `with` block."""
        loop = self._loop
        replacements: list[tuple[object, str, Callable[..., object]]] = [
            # Real handlers would outlive a crashed service, and would swallow the user's Ctrl-C.
            (signal, "signal", self._set_signal_handler),
            (signal, "getsignal", self._signal_handler),
            # A service that cancels all tasks at shutdown must not cancel those of the brokers.
            (asyncio, "all_tasks", self._own_tasks),
            # The SDK measures how long handlers block, which must not depend on the real machine.
            (clock, "monotonic", loop.time),
            (loop, "create_connection", self._connect),
            (loop, "getaddrinfo", self._resolve),
            (loop, "create_server", self._listen),
        ]
        replacements += [
            (owner, name, partial(self._refuse, feature))
            for feature, owner, names in _REFUSED
            for name in names.split()
            if hasattr(owner, name)
        ]
        with ExitStack() as stack:
            for owner, name, replacement in replacements:
                either = _in_this_thread(replacement, getattr(owner, name))
                stack.enter_context(patch.object(owner, name, either))
            stack.callback(random.setstate, random.getstate())  # noqa: TID251  # The run must be repeatable.
            random.seed(loop.seed)  # noqa: TID251  # The run must be repeatable.
            # The brokers' messages would bury those of the application.
            logger = logging.getLogger("minikafka")
            stack.callback(logger.setLevel, logger.level)
            logger.setLevel(logging.ERROR)
            yield

    def _refuse(self, feature: str, /, *_: object, **__: object) -> NoReturn:
        error = NotSimulated(
            f"{feature} cannot be used in the simulation. Replace this dependency with an "
            "in-memory fake, or test against real brokers with the kafka_cluster fixture."
        )
        self._fail(error)
        raise error

    async def _resolve(self, host: Any, port: Any, **_: Any) -> list[Any]:
        self._require_simulated(host, port)
        return await SimLoop.getaddrinfo(self._loop, host, port)

    async def _connect(self, factory: Any, host: Any = None, port: Any = None, **rest: Any) -> Any:
        self._require_simulated(host, port)
        if rest.get("ssl"):
            self._refuse("TLS")
        return await self._create_connection(factory, host, port)

    async def _listen(self, *args: Any, sock: object = None, **options: Any) -> Any:
        if sock is not None:
            self._refuse(_SOCKETS)
        return await self._create_server(*args, **options)

    def _require_simulated(self, host: str | None, port: int) -> None:
        loop = self._loop
        is_own_port = (loop.current.machine.name, port) in loop.network.servers
        if host not in loop.machines and not (is_own_port and host in LOCAL_HOSTS):
            self._refuse(f"{_SOCKETS} (to {host}:{port})" if host else _SOCKETS)

    def _signal_handler(self, number: int) -> object:
        return self._loop.current.signal_handlers.get(number, signal.SIG_DFL)

    def _set_signal_handler(self, number: int, handler: object) -> object:
        previous = self._signal_handler(number)
        self._loop.current.signal_handlers[number] = handler
        return previous

    def _own_tasks(self, loop: object = None) -> set[asyncio.Task[Any]]:
        return {task for task in self._loop.current.tasks if not task.done()}


def _in_this_thread(
    replacement: Callable[..., object], original: Callable[..., object]
) -> Callable[..., object]:
    """Return a function that calls `replacement` in this thread, and `original` in all others."""
    thread = threading.get_ident()

    def call(*args: object, **options: object) -> object:
        return (replacement if threading.get_ident() == thread else original)(*args, **options)

    return call

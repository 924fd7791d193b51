"""Looks up host names so that a lookup that hangs delays nothing else.

A call of `getaddrinfo` cannot be cancelled. asyncio and uvloop make these calls in small thread
pools, which the retries for one hanging name soon fill, and a process waits for both pools when it
exits. Here each name gets a daemon thread, and callers that want the same name at the same time
share it. An answer is never kept for later callers. If a lookup hangs, up to two more start beside
it, five seconds apart, since the name server may have recovered.
"""

import asyncio
import socket
from contextlib import suppress
from typing import Any, Final

from minikafka.runtime.threads import start_thread
from minikafka.runtime.unpatched import without_gevent

_REPEAT_AFTER_S: Final = 5.0
"""How long a lookup runs alone. The name server may have recovered since it began to hang."""
_THREADS_PER_NAME: Final = 3
_THREADS_PER_LOOP: Final = 256

_Lookup = asyncio.Future[list[Any] | OSError | ValueError]
_RUNNING: Final[dict[_Lookup, tuple[str, float]]] = {}
"""The host name and the start time of each lookup whose thread is running."""


async def look_up(host: str, port: int | None = None) -> list[str]:
    """Return the IP addresses of a host, however long that takes.

    Raises `OSError` if the host is unknown, and `UnicodeError` if its name is invalid.
    """
    loop = asyncio.get_running_loop()
    if getattr(loop.getaddrinfo, "__module__", None) in ("asyncio.base_events", "uvloop.loop"):
        found = await _look_up_in_thread(loop, host)
    else:  # This loop has its own resolver, as that of the simulation does.
        found = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    # The fourth item of an IPv6 socket address is the interface of a link-local address.
    ips = (f"{at[0]}%{at[3]}" if len(at) == 4 and at[3] else str(at[0]) for *_, at in found)
    return list(dict.fromkeys(ips))


async def _look_up_in_thread(loop: asyncio.AbstractEventLoop, host: str) -> list[Any]:
    awaited: set[_Lookup] = set()
    while not (done := [each for each in awaited if each.done()]):
        awaited |= _join_or_start(loop, host)
        await asyncio.wait(awaited, timeout=_REPEAT_AFTER_S, return_when=asyncio.FIRST_COMPLETED)
    answer = done[0].result()
    if isinstance(answer, Exception):
        raise type(answer)(*answer.args)  # Each caller needs its own traceback.
    return answer


def _join_or_start(loop: asyncio.AbstractEventLoop, host: str) -> set[_Lookup]:
    """Return the running lookups of a name, after starting one if that is due and allowed."""
    running = {each: what for each, what in _RUNNING.copy().items() if each.get_loop() is loop}
    began = {each: at for each, (name, at) in running.items() if name == host}
    is_due = all(loop.time() - at >= 0.9 * _REPEAT_AFTER_S for at in began.values())
    if is_due and len(began) < _THREADS_PER_NAME and len(running) < _THREADS_PER_LOOP:
        with suppress(RuntimeError):  # The process has reached its limit of threads.
            return {*began, _start(loop, host)}
    if not began:
        raise socket.gaierror(socket.EAI_AGAIN, "no thread is available for the lookup")
    return set(began)


def _start(loop: asyncio.AbstractEventLoop, host: str) -> _Lookup:
    lookup: _Lookup = loop.create_future()
    getaddrinfo = without_gevent("socket", "getaddrinfo")
    # Python imports the codec on first use, which must not happen in a thread during a fork.
    "".encode("idna")

    def work() -> None:
        # If a patched resolver raises another error, the callers must not wait forever.
        answer: list[Any] | OSError | ValueError = OSError("the resolver failed")
        try:
            answer = getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except (OSError, ValueError) as error:
            answer = error
        finally:
            del _RUNNING[lookup]
            with suppress(RuntimeError):  # The loop has been closed.
                loop.call_soon_threadsafe(lookup.set_result, answer)

    _RUNNING[lookup] = host, loop.time()
    try:
        start_thread(work, "minikafka-lookup")
    except RuntimeError:
        del _RUNNING[lookup]
        raise
    return lookup

"""A client in a separate process that measures how long a busy broker takes to respond."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing import get_context
from multiprocessing.connection import Connection

PAUSE_S = 0.001


@contextmanager
def bystander(
    ask: Callable[[], object], clock: Callable[[], float] = time.perf_counter
) -> Iterator[list[float]]:
    """Call `ask` every millisecond in a child process during the block.

    After the block, the yielded list contains the duration of each call in milliseconds, as
    measured by `clock`, which counts seconds.
    """
    context = get_context("fork")
    ours, theirs = context.Pipe()
    process = context.Process(target=_probe_until_stopped, args=(ask, clock, theirs))
    process.start()
    theirs.close()
    waits: list[float] = []
    try:
        ours.recv()
        yield waits
        ours.send("stop")
        waits += ours.recv()
    finally:
        ours.close()
        process.kill()
        process.join()


def _probe_until_stopped(
    ask: Callable[[], object], clock: Callable[[], float], parent: Connection
) -> None:
    ask()
    parent.send("ready")
    waits = []
    while not parent.poll(PAUSE_S):
        sent_at = clock()
        ask()
        waits.append((clock() - sent_at) * 1000)
    parent.send(waits)

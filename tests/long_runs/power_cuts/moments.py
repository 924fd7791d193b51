"""The moments at which the power fails.

Each function cuts the power, and returns the name of the moment that it has really hit.
"""

import math
import os
import select
import signal
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from random import Random

from long_runs.power_cuts.drives import libc
from long_runs.power_cuts.rack import PoweredNode, Rack

ANYWHERE = "anywhere"
_IN_MOVED_TO, _IN_CREATE = 0x80, 0x100
_WATCHING_S = 5

Moment = Callable[[Rack, Sequence[PoweredNode], Random], str]


def _request_count(random: Random, at_most: int) -> int:
    """Draw a number of requests. Small ones are likelier, because most changes are short."""
    return round(math.pow(at_most, random.random() ** 0.6))


def _never() -> bool:
    return False


def anywhere(rack: Rack, victims: Sequence[PoweredNode], random: Random) -> str:
    request_count = _request_count(random, 40)
    for disk in victims[0].disks:
        disk.write_back(random)
    rack.cut(victims, request_count, _never, _WATCHING_S)
    return ANYWHERE


@dataclass(frozen=True)
class AtFile:
    """The moment when a name with this suffix appears in folders that match a glob pattern."""

    name: str
    folders: str
    suffix: str

    def __call__(self, rack: Rack, victims: Sequence[PoweredNode], random: Random) -> str:
        has_appeared = self._wait(victims[0])
        if random.random() < 0.6:
            rack.cut(victims, _request_count(random, 40), _never, _WATCHING_S)
        else:
            for node in victims:
                node.pause()
            for node in victims:
                for disk in node.disks:
                    disk.write_back(random)
            rack.cut(victims, 1, lambda: True)
        return self.name if has_appeared else ANYWHERE

    def _wait(self, node: PoweredNode) -> bool:
        watcher, deadline = libc("inotify_init"), time.monotonic() + _WATCHING_S
        try:
            for folder in node.find(self.folders) if self.folders else node.log_dirs:
                with suppress(FileNotFoundError):
                    libc("inotify_add_watch", watcher, bytes(folder), _IN_CREATE | _IN_MOVED_TO)
            while (left_s := deadline - time.monotonic()) > 0:
                is_readable = select.select([watcher], [], [], left_s)[0]
                if is_readable and f"{self.suffix}\0".encode() in os.read(watcher, 1 << 16):
                    return True
            return False
        finally:
            os.close(watcher)


def clean_stop(rack: Rack, victims: Sequence[PoweredNode], random: Random) -> str:
    for node in victims:
        node.signal(signal.SIGTERM)

    def have_exited() -> bool:
        return all(node.has_exited for node in victims)

    request_count = _request_count(random, 1000 * len(victims))
    return "clean stop" if rack.cut(victims, request_count, have_exited) else "after a clean stop"


def start(rack: Rack, victims: Sequence[PoweredNode], random: Random, name: str) -> str:
    """Start the victims, and cut their power before or just after they are ready."""

    def is_ready() -> bool:
        rack.assert_alive()
        try:
            with victims[0].peer(0.2) as peer:
                return victims[0].node_id in peer.broker_ids()
        except OSError:
            return False

    rack.spawn()
    was_starting = rack.cut(victims, _request_count(random, 150 * len(victims)), is_ready)
    return name if was_starting else f"after a {name}"


def restart(rack: Rack, victims: Sequence[PoweredNode], random: Random) -> str:
    """Kill the victims first, so that they recover data that is only in the page cache."""
    for node in victims:
        node.kill()
    return start(rack, victims, random, "restart after a kill")


MOVE: Moment = AtFile("move", "", "-future")
MOMENTS: tuple[Moment, ...] = (
    anywhere,
    AtFile("roll with preallocate", "padded-0", ".log"),
    AtFile("retention", "purged-?", ".log.deleted"),
    AtFile("compaction", "table-0", ".log.cleaned"),
    AtFile("compaction", "table-0", ".log.swap"),
    AtFile("topic creation", "", "-1"),
    AtFile("topic deletion", "", "-delete"),
    AtFile("metadata snapshot", "../*/__cluster_metadata-0", ".checkpoint"),
    clean_stop,
    restart,
)

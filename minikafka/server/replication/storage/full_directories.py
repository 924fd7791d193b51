"""Log directories whose disk is full, until there is room again.

Kafka takes such a directory offline, and only a restart brings it back. Here what needs room is
refused with KAFKA_STORAGE_ERROR, everything else goes on, and what could not be done is tried
again as soon as the file system has room. A lack of file descriptors is treated the same way.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from minikafka.runtime.descriptors import has_free_descriptor, lacks_descriptors
from minikafka.server.log.directory import LogDirectory

logger = logging.getLogger("minikafka.replicas")

CHECK_INTERVAL_S = 1.0
ROOM_BYTES = 64 << 10
"""With less than this free a file system counts as full."""


class FullDirectories:
    """The directories that are full, checked every second.

    `on_room` is called when one of them has room again, `on_failure` with one whose free space
    cannot be read.
    """

    def __init__(
        self, on_room: Callable[[], None], on_failure: Callable[[LogDirectory, OSError], None]
    ) -> None:
        self._on_room = on_room
        self._on_failure = on_failure
        self._full: list[LogDirectory] = []
        self._timer: asyncio.TimerHandle | None = None

    def add(self, directory: LogDirectory, error: OSError) -> None:
        """There was no room in `directory`; the first time is logged."""
        if directory not in self._full:
            lack = "file descriptor" if lacks_descriptors(error) else "room"
            logger.error(
                "log directory %s has no %s: what needs it is refused, until there is again: %s",
                directory.path,
                lack,
                error,
            )
            self._full.append(directory)
        self._check_later()

    def _check_later(self) -> None:
        if self._full and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(CHECK_INTERVAL_S, self._check)

    def _check(self) -> None:
        self._timer = None
        for directory in list(self._full):
            try:
                free_bytes = directory.space()[1]
            except OSError as error:
                self._full.remove(directory)
                self._on_failure(directory, error)
                continue
            if free_bytes >= ROOM_BYTES and has_free_descriptor():
                self._full.remove(directory)
                logger.info("log directory %s has room again", directory.path)
                self._on_room()
        self._check_later()

    def close(self) -> None:
        """Check no more."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

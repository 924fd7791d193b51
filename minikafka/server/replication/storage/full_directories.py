"""Tracks the log directories whose disk is full, until space is available again.

Kafka takes a full directory offline until the next restart. minikafka rejects only the operations
that need space, with `KAFKA_STORAGE_ERROR`, and retries the pending work once space is available.
Running out of file descriptors is handled in the same way.
"""

import asyncio
import logging
from collections.abc import Callable

from minikafka.runtime.descriptors import has_free_descriptor, lacks_descriptors
from minikafka.server.disk_reserve import MIN_FREE_BYTES, SpaceLevel
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.directories.space_monitor import CHECK_INTERVAL_S

logger = logging.getLogger("minikafka.replicas")


class FullDirectories:
    """Checks the full log directories for free space once per second.

    `on_space_available` is called when a directory has space again. `on_failure` is called if a
    directory's free space cannot be read.
    """

    def __init__(
        self,
        on_space_available: Callable[[], None],
        on_failure: Callable[[LogDirectory, OSError], None],
    ) -> None:
        self._on_space_available = on_space_available
        self._on_failure = on_failure
        self._full: list[LogDirectory] = []
        self._timer: asyncio.TimerHandle | None = None

    def add(self, directory: LogDirectory, error: OSError) -> None:
        """Record that a log directory has run out of disk space or file descriptors, and check once
        per second whether it has recovered.

        An error is logged only when the shortage begins.
        """
        directory.space_state.write_failed(error)
        if directory not in self._full:
            lack = "file descriptors" if lacks_descriptors(error) else "disk space"
            logger.error(
                "log directory %s has run out of %s; affected requests fail until the shortage "
                "ends: %s",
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
        self._check_later()  # This comes first, so that an exception cannot end the checks.
        for directory in list(self._full):
            try:
                free_bytes = directory.disk.free_space(directory.path)
            except OSError as error:
                self._full.remove(directory)
                self._on_failure(directory, error)
                continue
            if free_bytes >= MIN_FREE_BYTES and has_free_descriptor():
                if directory.space_state.level < SpaceLevel.RESERVE:
                    self._full.remove(directory)
                    logger.info("log directory %s is writable again", directory.path)
                # Recovery and the logs of internal topics may use the reserve.
                self._on_space_available()

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

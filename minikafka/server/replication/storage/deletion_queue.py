"""Spreads the deletion of many logs over turns of the event loop (ADR 41).

Their replicas are served no more; what waits here is closing and renaming the files.
"""

from collections.abc import Callable
from itertools import islice

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.slices import Steps, run_in_slices
from minikafka.server.log.directory import LogDirectory
from minikafka.server.replication.storage.log_manager import LogManager
from minikafka.server.settings.topic import TopicSettings

LOGS_AT_ONCE = 64
"""So many are gone before their change is acknowledged, however slow the disk is."""


class LogDeletionQueue:
    """Deletes the logs in `waiting`, which the owner adds with their last settings."""

    def __init__(
        self, logs: LogManager, on_failure: Callable[[LogDirectory, OSError], None]
    ) -> None:
        self.waiting: dict[TopicPartition, TopicSettings] = {}
        self._logs = logs
        self._on_failure = on_failure
        self._is_running = False

    def run(self) -> None:
        """Begin with what has been added."""
        for key in list(islice(reversed(self.waiting), LOGS_AT_ONCE)):
            self.finish(key)
        if self.waiting and not self._is_running:
            self._is_running = True
            run_in_slices(self._delete_all())

    def finish(self, key: TopicPartition) -> None:
        """Delete this log now if it waits: another is to have its name."""
        settings = self.waiting.pop(key, None)
        if settings is not None:
            self._delete(key, settings)

    def finish_all(self) -> None:
        """Delete now all that wait: the next start would take them for strays."""
        for key in list(self.waiting):
            self.finish(key)

    def _delete_all(self) -> Steps[None]:
        while self.waiting:
            self._delete(*self.waiting.popitem())
            yield
        self._is_running = False

    def _delete(self, key: TopicPartition, settings: TopicSettings) -> None:
        directory = self._logs.directory_of(*key)
        try:
            self._logs.delete_log(*key, settings)
        except OSError as error:
            assert directory is not None, "nothing was written"
            self._on_failure(directory, error)

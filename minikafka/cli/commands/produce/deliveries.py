"""Finds the first input record of `minikafka produce` that the brokers did not acknowledge."""

from typing import Final

from minikafka_client import ClientError, Delivery, Producer

_RECORDS_MAX: Final = 50_000
_BYTES_MAX: Final = 32 << 20
_READS_MAX: Final = 2_000
"""This limits a slow input, in which each record keeps a batch of its own in memory."""


class Deliveries:
    """Keeps the handles of the latest records, and examines them only after a failure."""

    def __init__(self) -> None:
        self.recent: list[Delivery | None] = []
        """The handle of each input record since the last flush, or None for a skipped line."""
        self.failed_count = 0
        self._skipped_count = 0
        self._earlier_count = self._size_bytes = self._read_count = 0

    @property
    def sent_count(self) -> int:
        return self._earlier_count + len(self.recent) - self._skipped_count

    def skip(self) -> None:
        """Note a line that holds no record."""
        self.recent.append(None)
        self._skipped_count += 1

    async def trim(self, producer: Producer, read_bytes: int) -> None:
        """Count a read of the input. If many handles are kept, wait for them and drop them."""
        self._size_bytes += read_bytes
        self._read_count += 1
        if (
            len(self.recent) >= _RECORDS_MAX
            or self._size_bytes >= _BYTES_MAX
            or self._read_count >= _READS_MAX
        ):
            await producer.flush()
            if not self.failed_count:
                self._earlier_count += len(self.recent)
                self._size_bytes = self._read_count = 0
                self.recent.clear()

    def first_failure(self) -> tuple[int, ClientError] | None:
        """Return the number, counted from 1, and the error of the first record that has failed.

        The producer must be closed, so that no earlier record can still fail.
        """
        for number, each in enumerate(self.recent, self._earlier_count + 1):
            if each is not None and each.failure is not None:
                return number, each.failure
        return None

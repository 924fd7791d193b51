"""Logs the batches that the leader refuses or cannot check.

Kafka's error codes for such batches carry no message, so only the log can say what is wrong.
"""

import logging
from typing import Final

from minikafka.records.batch import read_header
from minikafka.records.errors import InvalidHeaderError, InvalidRecordsError, OversizedBatchError
from minikafka.records.rules import ProduceRules
from minikafka.records.validation import is_ordinary

logger = logging.getLogger("minikafka.validation")

_SETTING_HELPS: Final = "would store such batches, although consumers may fail to read them"
_SETTING_DOES_NOT_HELP: Final = (
    "does not apply, because of the topic's configs or the batch's timestamps"
)


def warn_of_refusal(
    error: InvalidRecordsError,
    batch: memoryview,
    rules: ProduceRules,
    wall_ms: int,
    topic_partition: str,
    client_id: str | None,
) -> None:
    """Log why `validate` has raised `error`, unless its code already says that."""
    header = read_header(batch)
    if header.codec and error.reason and not isinstance(error, InvalidHeaderError):
        logger.warning(
            "refused a compressed batch for %s from client %s with %s: %s. Correct the producer; "
            "minikafka.trust.compressed.batches=true %s",
            topic_partition,
            client_id,
            error.code.name,
            error.reason,
            _SETTING_HELPS if is_ordinary(header, rules, wall_ms) else _SETTING_DOES_NOT_HELP,
        )
    else:
        warn_if_unexplained(error, topic_partition, client_id)


def warn_if_unexplained(
    error: InvalidRecordsError, topic_partition: str, client_id: str | None
) -> None:
    """Log the reason for a refusal, unless the response has it. The batch may lack a header."""
    if error.reason and not error.message:
        logger.warning(
            "refused a batch for %s from client %s with %s: %s. Correct the producer",
            topic_partition,
            client_id,
            error.code.name,
            error.reason,
        )


class UncheckedBatches:
    """Logs the first batch that a node accepts unchecked for each cause."""

    def __init__(self) -> None:
        self._causes: set[str] = set()

    def warn(self, topic_partition: str, excess: OversizedBatchError) -> None:
        """Report a batch that exceeds a limit."""
        if excess.unit in self._causes:
            return
        self._causes.add(excess.unit)
        logger.warning(
            "storing a compressed batch for %s unchecked, and later ones of its kind without "
            "this warning: %s. Make the producer's batches smaller",
            topic_partition,
            excess.reason,
        )

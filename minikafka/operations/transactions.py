"""Lists and describes transactions, and finds and aborts hanging transactions (KIP-664).

A transaction is hanging if it is open in a partition but unknown to its coordinator. It blocks
`read_committed` consumers indefinitely and prevents log compaction.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from minikafka.operations.coordinators import list_from_coordinators
from minikafka.operations.errors import OperationError
from minikafka.operations.survey import Survey
from minikafka.operations.topics import leaders_of, partition_name
from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka_client import (
    BrokerError,
    ErrorCode,
    ProducerDescription,
    TopicPartition,
    TransactionDescription,
    TransactionListing,
)


async def list_transactions(
    survey: Survey,
    *,
    states: Sequence[str] = (),
    producer_ids: Sequence[int] = (),
    running_longer_than_ms: int | None = None,
    id_pattern: str | None = None,
) -> list[TransactionListing]:
    """List the transactions of all responding coordinators. See `Admin.list_transactions` for the
    filters.
    """

    async def ask(broker_id: int, timeout_ms: float) -> list[TransactionListing]:
        return await survey.admin.list_transactions(
            states=states,
            producer_ids=producer_ids,
            running_longer_than_ms=running_longer_than_ms,
            id_pattern=id_pattern,
            node_id=broker_id,
            timeout_ms=timeout_ms,
        )

    return sorted(
        await list_from_coordinators(survey, TRANSACTION_STATE_TOPIC, "transactions", ask)
    )


async def describe_transactions(
    survey: Survey, ids: Iterable[str], *, if_exists: bool = False
) -> list[TransactionDescription]:
    """Describe the transactions with the given transactional ids.

    An id that cannot be described is omitted and recorded as a failure in `survey`. If `if_exists`
    is true, an unknown id is not a failure.
    """

    async def ask(transactional_id: str, timeout_ms: float) -> TransactionDescription | None:
        try:
            return await survey.admin.describe_transaction(transactional_id, timeout_ms=timeout_ms)
        except BrokerError as error:
            if if_exists and error.code is ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
                return None
            raise

    found = await survey.each(ids, "transactional id {}".format, ask)
    return [each for each in found.values() if each is not None]


async def find_hanging(
    survey: Survey, topic_partitions: Iterable[TopicPartition], silent_since_ms: int
) -> list[tuple[TopicPartition, ProducerDescription]]:
    """Return a (partition, producer) pair for each hanging transaction whose producer has not
    written since `silent_since_ms`.

    A transaction is hanging if it is open in a partition but unknown to its coordinator. If any
    coordinator is unavailable, that cannot be determined. The result is then empty, and the
    suspected partitions are recorded as failures in `survey`.
    """
    leaders = await leaders_of(survey, topic_partitions)
    producers = await survey.each(
        leaders,
        partition_name,
        lambda topic_partition, ms: survey.admin.describe_producers(topic_partition, timeout_ms=ms),
        leaders.get,
    )
    suspects = [
        (topic_partition, producer)
        for topic_partition, of_partition in producers.items()
        for producer in of_partition
        if producer.transaction_start_offset >= 0 and producer.last_timestamp_ms < silent_since_ms
    ]
    if not suspects:
        return []
    lookup = survey.for_optional_data()
    listed = await list_transactions(
        lookup, producer_ids=sorted({p.producer_id for _, p in suspects})
    )
    ids = [each.transactional_id for each in listed]
    known = {
        (topic_partition, each.producer_id)
        for each in await describe_transactions(lookup, ids, if_exists=True)
        for topic_partition in each.partitions
    }
    unknown = [
        (topic_partition, each)
        for topic_partition, each in suspects
        if (topic_partition, each.producer_id) not in known
    ]
    if not lookup.gaps:
        return unknown
    for topic_partition, _ in unknown:
        survey.record_gap(
            partition_name(topic_partition),
            f"cannot determine whether an open transaction is hanging ({lookup.gaps[0]})",
        )
    return []


async def abort_at(survey: Survey, topic_partition: TopicPartition, offset: int) -> None:
    """Abort the open transaction that starts at `offset`, or raise OperationError if none does."""
    describe = survey.admin.describe_producers
    for producer in await survey.request(lambda ms: describe(topic_partition, timeout_ms=ms)):
        if producer.transaction_start_offset == offset:
            return await survey.admin.abort_transaction(
                topic_partition,
                producer_id=producer.producer_id,
                producer_epoch=producer.epoch,
                coordinator_epoch=max(0, producer.coordinator_epoch),
            )
    raise OperationError(
        f"{partition_name(topic_partition)} has no open transaction that starts at offset {offset}"
    )

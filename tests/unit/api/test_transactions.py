"""Tests of the transaction APIs with encoded requests and real logs of the internal topics.

Unless a test says otherwise, producers add their partitions themselves, as before Kafka 4.0.
"""

from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from minikafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from minikafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.messages.end_txn import EndTxnRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.list_transactions import ListTransactionsRequest

STATE, OFFSETS = "__transaction_state", "__consumer_offsets"
ID = "payments"
Producer = tuple[int, int]


@pytest.fixture
async def ready(cluster: Any) -> Any:
    """A cluster with running coordinators and a topic `t` of two partitions."""
    cluster.add_topic("t", 2)
    cluster.add_topic(OFFSETS, 3)
    cluster.add_topic(STATE, 2)
    cluster.services.groups.start()
    cluster.services.transactions.start()
    cluster.services.producer_ids.start()
    await cluster.settle()
    return cluster


async def init(cluster: Any, version: int = 5, **fields: Any) -> Any:
    request = InitProducerIdRequest(
        **({"transactional_id": ID, "transaction_timeout_ms": 60_000} | fields)
    )
    return await cluster.ask(request, version)


async def new_producer(cluster: Any) -> Producer:
    answer = await init(cluster)
    assert answer.error_code == ErrorCode.NONE
    return answer.producer_id, answer.producer_epoch


async def add(
    cluster: Any, producer: Producer, *partitions: tuple[str, int], version: int = 3
) -> dict[tuple[str, int], int]:
    request = AddPartitionsToTxnRequest(
        v3_and_below_transactional_id=ID,
        v3_and_below_producer_id=producer[0],
        v3_and_below_producer_epoch=producer[1],
        v3_and_below_topics=[
            AddPartitionsToTxnTopic(name=topic, partitions=[index]) for topic, index in partitions
        ],
    )
    return codes((await cluster.ask(request, version)).results_by_topic_v3_and_below)


def codes(topics: Any) -> dict[tuple[str, int], int]:
    return {
        (topic.name, partition.partition_index): partition.partition_error_code
        for topic in topics
        for partition in topic.results_by_partition
    }


async def end(cluster: Any, producer: Producer, *, commit: bool = True, version: int = 4) -> Any:
    request = EndTxnRequest(
        transactional_id=ID,
        producer_id=producer[0],
        producer_epoch=producer[1],
        committed=commit,
    )
    return await cluster.ask(request, version)


async def state(cluster: Any) -> tuple[str, list[tuple[str, list[int]]]]:
    answer = await cluster.ask(DescribeTransactionsRequest(transactional_ids=[ID]), 0)
    (found,) = answer.transaction_states
    assert found.error_code == ErrorCode.NONE
    return found.transaction_state, [(topic.topic, topic.partitions) for topic in found.topics]


async def test_first_find_coordinator_creates_the_transaction_topic(cluster: Any) -> None:
    request = FindCoordinatorRequest(key_type=1, coordinator_keys=[ID, "other"])
    first = await cluster.ask(request, 4)
    assert {each.error_code for each in first.coordinators} == {
        int(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    }
    await cluster.settle()
    assert len(cluster.image.topics[STATE].partitions) == 50
    found = await cluster.ask(request, 4)
    assert [(each.key, each.node_id) for each in found.coordinators] == [(ID, 1), ("other", 1)]


async def test_commit_writes_a_marker_to_every_partition(ready: Any) -> None:
    producer = await new_producer(ready)
    assert await state(ready) == ("Empty", [])
    assert await add(ready, producer, ("t", 0), ("t", 1)) == {("t", 0): 0, ("t", 1): 0}
    assert await state(ready) == ("Ongoing", [("t", [0, 1])])
    assert (await end(ready, producer)).error_code == ErrorCode.NONE
    assert await state(ready) == ("CompleteCommit", [])
    for index in (0, 1):
        log = ready.replicas.partition("t", index).log
        assert log.log_end_offset == 1, "a marker each"
        assert log.producers.entries[producer[0]].epoch == producer[1]


async def test_a_client_cannot_add_an_internal_topic(ready: Any) -> None:
    producer = await new_producer(ready)
    assert await add(ready, producer, ("t", 0), (OFFSETS, 0)) == {
        ("t", 0): ErrorCode.OPERATION_NOT_ATTEMPTED,
        (OFFSETS, 0): ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    }


async def test_one_unknown_partition_prevents_adding_the_others(ready: Any) -> None:
    producer = await new_producer(ready)
    assert await add(ready, producer, ("t", 0), ("t", 9)) == {
        ("t", 0): int(ErrorCode.OPERATION_NOT_ATTEMPTED),
        ("t", 9): int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    }
    assert await state(ready) == ("Empty", [])


@pytest.mark.parametrize(
    ("version", "code"), [(1, ErrorCode.INVALID_PRODUCER_EPOCH), (2, ErrorCode.PRODUCER_FENCED)]
)
async def test_old_versions_report_fencing_as_invalid_producer_epoch(
    ready: Any, version: int, code: int
) -> None:
    zombie = await new_producer(ready)
    await new_producer(ready)
    assert await add(ready, zombie, ("t", 0), version=version) == {("t", 0): code}
    assert (await end(ready, zombie, version=version)).error_code == code
    offsets = AddOffsetsToTxnRequest(
        transactional_id=ID, producer_id=zombie[0], producer_epoch=zombie[1], group_id="g"
    )
    assert (await ready.ask(offsets, version)).error_code == code
    again = await init(ready, version + 2, producer_id=zombie[0], producer_epoch=7)
    assert again.error_code == code


@pytest.mark.parametrize(
    ("version", "code"), [(4, ErrorCode.INVALID_TXN_STATE), (5, ErrorCode.TRANSACTION_ABORTABLE)]
)
async def test_brokers_can_verify_several_transactions_in_one_request(
    ready: Any, version: int, code: int
) -> None:
    producer = await new_producer(ready)
    await add(ready, producer, ("t", 0))
    topics = [AddPartitionsToTxnTopic(name="t", partitions=[0, 1])]
    request = AddPartitionsToTxnRequest(
        transactions=[
            AddPartitionsToTxnTransaction(
                transactional_id=transactional_id,
                producer_id=producer[0],
                producer_epoch=producer[1],
                verify_only=True,
                topics=topics,
            )
            for transactional_id in (ID, "unknown")
        ]
    )
    known, unknown = (await ready.ask(request, version)).results_by_transaction
    assert codes(known.topic_results) == {("t", 0): 0, ("t", 1): code}
    assert set(codes(unknown.topic_results).values()) == {ErrorCode.INVALID_PRODUCER_ID_MAPPING}
    assert await state(ready) == ("Ongoing", [("t", [0])])


async def test_list_transactions_applies_its_filters(ready: Any) -> None:
    await new_producer(ready)

    async def listed(**fields: Any) -> Any:
        answer = await ready.ask(ListTransactionsRequest(**fields), 2)
        assert answer.error_code == ErrorCode.NONE
        return [each.transactional_id for each in answer.transaction_states]

    assert await listed() == [ID]
    assert await listed(state_filters=["Ongoing"]) == []
    assert await listed(transactional_id_pattern="pay.*") == [ID]
    assert await listed(transactional_id_pattern="pay") == []
    answer = await ready.ask(ListTransactionsRequest(state_filters=["Nonsense"]), 2)
    assert (answer.unknown_state_filters, answer.transaction_states) == (["Nonsense"], [])
    broken = await ready.ask(ListTransactionsRequest(transactional_id_pattern="(a"), 2)
    assert broken.error_code == ErrorCode.INVALID_REGULAR_EXPRESSION


async def test_unknown_transactional_id_is_not_found(ready: Any) -> None:
    answer = await ready.ask(DescribeTransactionsRequest(transactional_ids=["nobody"]), 0)
    assert answer.transaction_states[0].error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND

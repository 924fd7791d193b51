"""Transactions by the bytes of their requests: one broker, real logs of Kafka's own topics.

The producers here add their partitions themselves, as all did before Kafka 4.0, unless a test says
otherwise.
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
    """A cluster with topic `t` of two partitions, and coordinators."""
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
    assert answer.error_code == 0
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
    assert found.error_code == 0
    return found.transaction_state, [(topic.topic, topic.partitions) for topic in found.topics]


async def test_the_first_client_has_the_topic_created(cluster: Any) -> None:
    request = FindCoordinatorRequest(key_type=1, coordinator_keys=[ID, "other"])
    first = await cluster.ask(request, 4)
    assert {each.error_code for each in first.coordinators} == {
        int(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    }
    await cluster.settle()
    assert len(cluster.image.topics[STATE].partitions) == 50
    found = await cluster.ask(request, 4)
    assert [(each.key, each.node_id) for each in found.coordinators] == [(ID, 1), ("other", 1)]


async def test_a_transaction_ends_in_all_its_partitions(ready: Any) -> None:
    producer = await new_producer(ready)
    assert await state(ready) == ("Empty", [])
    assert await add(ready, producer, ("t", 0), ("t", 1)) == {("t", 0): 0, ("t", 1): 0}
    assert await state(ready) == ("Ongoing", [("t", [0, 1])])
    assert (await end(ready, producer)).error_code == 0
    assert await state(ready) == ("CompleteCommit", [])
    for index in (0, 1):
        log = ready.replicas.partition("t", index).log
        assert log.log_end_offset == 1, "a marker each"
        assert log.producers.entries[producer[0]].epoch == producer[1]


async def test_a_client_cannot_add_an_internal_topic(ready: Any) -> None:
    producer = await new_producer(ready)
    assert await add(ready, producer, ("t", 0), (OFFSETS, 0)) == {("t", 0): 55, (OFFSETS, 0): 29}


async def test_one_unknown_partition_keeps_the_others_out(ready: Any) -> None:
    producer = await new_producer(ready)
    assert await add(ready, producer, ("t", 0), ("t", 9)) == {
        ("t", 0): int(ErrorCode.OPERATION_NOT_ATTEMPTED),
        ("t", 9): int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    }
    assert await state(ready) == ("Empty", [])


@pytest.mark.parametrize(("version", "code"), [(1, 47), (2, 90)])
async def test_old_clients_know_a_fenced_producer_by_another_code(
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


@pytest.mark.parametrize(("version", "code"), [(4, 48), (5, 120)])
async def test_brokers_ask_for_many_transactions_at_once(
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
    assert set(codes(unknown.topic_results).values()) == {49}
    assert await state(ready) == ("Ongoing", [("t", [0])])


async def test_transactions_are_listed_by_what_is_asked_for(ready: Any) -> None:
    await new_producer(ready)

    async def listed(**fields: Any) -> Any:
        answer = await ready.ask(ListTransactionsRequest(**fields), 2)
        assert answer.error_code == 0
        return [each.transactional_id for each in answer.transaction_states]

    assert await listed() == [ID]
    assert await listed(state_filters=["Ongoing"]) == []
    assert await listed(transactional_id_pattern="pay.*") == [ID]
    assert await listed(transactional_id_pattern="pay") == []
    answer = await ready.ask(ListTransactionsRequest(state_filters=["Nonsense"]), 2)
    assert (answer.unknown_state_filters, answer.transaction_states) == (["Nonsense"], [])
    broken = await ready.ask(ListTransactionsRequest(transactional_id_pattern="(a"), 2)
    assert broken.error_code == ErrorCode.INVALID_REGULAR_EXPRESSION


async def test_an_unknown_id_is_said_to_be_unknown(ready: Any) -> None:
    answer = await ready.ask(DescribeTransactionsRequest(transactional_ids=["nobody"]), 0)
    assert answer.transaction_states[0].error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND

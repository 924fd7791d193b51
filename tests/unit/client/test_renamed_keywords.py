"""Keyword arguments that released versions accepted still work after their parameter is renamed."""

import inspect
from typing import Any

import pytest

from minikafka.records.batch import read_header
from minikafka.records.builder import build_batch
from minikafka_client import Admin, Closed, Consumer, FetchedBatch, TopicPartition

PARTITION = TopicPartition("t", 0)
NEVER_CONNECTED = "127.0.0.1:1"
NEW_NAMES = {"place": "topic_partition", "places": "partitions", "asked": "timestamps"}

OLD_CALLS: list[tuple[type, str, dict[str, Any]]] = [
    (Admin, "abort_transaction", {"place": PARTITION, "producer_id": 1, "producer_epoch": 0}),
    (Admin, "delete_group_offsets", {"group_id": "g", "places": [PARTITION]}),
    (Admin, "describe_producers", {"place": PARTITION}),
    (Admin, "elect_leaders", {"places": [PARTITION]}),
    (Admin, "list_group_offsets", {"group_id": "g", "places": [PARTITION]}),
    (Admin, "list_offsets", {"asked": {PARTITION: 0}}),
    (Admin, "list_replica_offsets", {"node_id": 0, "places": [PARTITION]}),
    (Admin, "list_share_group_offsets", {"group_id": "g", "places": [PARTITION]}),
    (Admin, "read_batches", {"place": PARTITION, "offset": 0}),
    (Admin, "try_list_offsets", {"asked": {PARTITION: 0}}),
    (Consumer, "assign", {"places": [PARTITION]}),
    (Consumer, "beginning_offsets", {"places": [PARTITION]}),
    (Consumer, "committed", {"places": [PARTITION]}),
    (Consumer, "end_offsets", {"places": [PARTITION]}),
    (Consumer, "lag", {"place": PARTITION}),
    (Consumer, "position", {"place": PARTITION}),
    (Consumer, "seek", {"place": PARTITION, "offset": 0}),
]


async def call(client: type, name: str, keywords: dict[str, Any]) -> None:
    method = getattr(client(NEVER_CONNECTED), name)
    if inspect.iscoroutinefunction(method):
        await method(**keywords)
    else:
        method(**keywords)


@pytest.mark.parametrize(("client", "name", "old"), OLD_CALLS, ids=[each[1] for each in OLD_CALLS])
async def test_method_accepts_the_old_or_the_new_keyword_but_not_both(
    client: type, name: str, old: dict[str, Any]
) -> None:
    new = {NEW_NAMES.get(keyword, keyword): value for keyword, value in old.items()}
    for keywords in (old, new):
        # The client is not started, so Closed shows that the method's body was reached.
        with pytest.raises(Closed):
            await call(client, name, keywords)
    with pytest.raises(TypeError, match="got both"):
        await call(client, name, old | new)


def test_fetched_batch_accepts_the_old_keyword() -> None:
    data = memoryview(build_batch([(0, None, b"value", ())]))
    keywords: Any = {"data": data, "header": read_header(data), "first_offset": 0, "next_offset": 1}
    batch = FetchedBatch(**keywords, place=PARTITION)
    assert (batch.topic, batch.partition, batch.values()) == ("t", 0, [b"value"])

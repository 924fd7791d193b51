"""One command writes little to the metadata log, unless the size of the cluster requires more."""

from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import alter_client_quotas as quotas
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest


def set_quotas(count: int, name_length: int) -> quotas.AlterClientQuotasRequest:
    entries = [
        quotas.AlterClientQuotasRequestEntryData(
            entity=[quotas.EntityData(entity_type="user", entity_name=str(n).zfill(name_length))],
            ops=[quotas.OpData(key="producer_byte_rate", value=1000.0)],
        )
        for n in range(count)
    ]
    return quotas.AlterClientQuotasRequest(entries=entries)


@pytest.mark.parametrize(
    ("allowed", "refused", "name_length", "text"),
    [(10_000, 10_001, 8, "excessively large"), (200, 220, 20_000, "4194304 bytes")],
)
def test_records_and_bytes_are_limited(
    bench: Any, allowed: int, refused: int, name_length: int, text: str
) -> None:
    assert len(bench.decide(set_quotas(allowed, name_length)).records) == allowed
    with pytest.raises(KafkaError, match=text) as caught:
        bench.decide(set_quotas(refused, name_length))
    assert caught.value.code == ErrorCode.POLICY_VIOLATION


def test_broker_with_many_partitions_can_leave_and_its_topics_can_be_deleted(bench: Any) -> None:
    for name in "ab":
        topic = CreatableTopic(name=name, num_partitions=5100, replication_factor=1)
        bench.take(bench.decide(CreateTopicsRequest(topics=[topic])))
    before = len(bench.log)
    assert bench.heartbeat(1, want_fence=True).is_fenced
    assert len(bench.log) - before > 10_200
    bench.take(bench.decide(DeleteTopicsRequest(topic_names=["a", "b"]), 5))
    assert not bench.image.topics

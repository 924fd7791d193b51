"""Tests the requests of a node that reads metadata without storing it."""

from types import SimpleNamespace

import pytest

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.fetch import FetchableTopicResponse, FetchResponse
from minikafka.protocol.messages.fetch_snapshot import (
    FetchSnapshotResponse,
    FetchSnapshotResponseTopicSnapshot,
)
from minikafka.server.raft_runtime.read_ahead import _Leader


@pytest.mark.parametrize("topic_count", [0, 1])
async def test_response_without_a_partition_is_a_failed_request(topic_count):
    async def call(_request, kind, _timeout_s):
        if kind is FetchResponse:
            return FetchResponse(responses=[FetchableTopicResponse()] * topic_count)
        return FetchSnapshotResponse(topics=[FetchSnapshotResponseTopicSnapshot()] * topic_count)

    leader = _Leader(SimpleNamespace(call=call), "cluster", 1, 1.0)
    with pytest.raises(KafkaError, match="no partition"):
        await leader.fetch(0, -1, 100)
    with pytest.raises(KafkaError, match="no partition"):
        await leader.fetch_snapshot(5, 1)

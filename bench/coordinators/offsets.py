"""Measures how long committed offsets are unavailable when a broker restarts after `kill -9`."""

import time

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer

from bench.coordinators.traffic import GROUP, find_coordinator, retry_until_ready
from bench.scenario import Figure, Figures, Scenario
from bench.storage.traffic import TIMEOUT_S, connect
from minikafka.experiments.lab.meters import cpu_s
from minikafka.protocol.messages import offset_commit, offset_fetch

GROUPS = 10_000
COMMITS_PER_GROUP = 50
PARTITIONS = 4
TOPIC = "consumed"
_CONNECTIONS = 200


class OffsetsLoad(Scenario):
    """Sends 500,000 offset commits from 10,000 groups, then kills and restarts the broker.

    Each commit covers four partitions.
    """

    name = "offsets-load"
    fresh = True
    figures = (
        Figure("readable_s", "time from start until committed offsets are readable", "s"),
        Figure("cpu_s", "broker CPU until committed offsets are readable", "s"),
        Figure("longest_ms", "longest response time while offsets are loading", "ms"),
    )

    def run(self, broker: RunningBroker) -> Figures:
        broker.kill()
        broker.configure({"offsets.topic.num.partitions": "50"})  # Kafka's default
        broker.start()
        with connect(broker) as peer:
            peer.create_topic(TOPIC, PARTITIONS)
            find_coordinator(peer, GROUP)
            _until_readable(peer, -1)
        _commit_all(broker)
        broker.kill()
        started = time.perf_counter()
        broker.start(TIMEOUT_S)
        with connect(broker) as peer:
            longest_s = _until_readable(peer, COMMITS_PER_GROUP)
        return {
            "readable_s": time.perf_counter() - started,
            "cpu_s": cpu_s([broker.pid]),
            "longest_ms": longest_s * 1000,
        }


def _commit_all(broker: RunningBroker) -> None:
    peers = [connect(broker) for _ in range(_CONNECTIONS)]
    for offset in range(1, COMMITS_PER_GROUP + 1):
        partitions = [
            offset_commit.OffsetCommitRequestPartition(
                partition_index=index, committed_offset=offset
            )
            for index in range(PARTITIONS)
        ]
        topics = [offset_commit.OffsetCommitRequestTopic(name=TOPIC, partitions=partitions)]
        for first in range(0, GROUPS, _CONNECTIONS):
            for number, peer in enumerate(peers, first):
                peer.send(
                    offset_commit.OffsetCommitRequest(group_id=f"group-{number}", topics=topics), 8
                )
            for peer in peers:
                assert not peer.receive().topics[0].partitions[0].error_code
    for peer in peers:
        peer.socket.close()


def _until_readable(peer: Peer, offset: int) -> float:
    """Wait until the group coordinator serves committed offsets, and assert that they equal
    `offset`.

    Return the longest response time during the wait, in seconds. The function queries 300 groups in
    order to cover all partitions of `__consumer_offsets`.
    """
    topics = [offset_fetch.OffsetFetchRequestTopic(name=TOPIC, partition_indexes=[0])]
    waits_s = []

    def fetch(group_id: str) -> object:
        started = time.perf_counter()
        response = peer.call(offset_fetch.OffsetFetchRequest(group_id=group_id, topics=topics), 7)
        waits_s.append(time.perf_counter() - started)
        return response

    for number in range(300):
        response = retry_until_ready(fetch, f"group-{number}")
        assert response.topics[0].partitions[0].committed_offset == offset, response
    return max(waits_s)

"""Tests a quorum of three voters on real directories and sockets."""

import asyncio
import socket
from collections.abc import AsyncIterator
from pathlib import Path
from uuid import UUID

import pytest
from harness.brokers.broker import free_port
from harness.quorum.quorum_process import CLUSTER_ID, QuorumProcess, node_settings, values
from harness.waiting import eventually

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchRequest, FetchResponse
from minikafka.protocol.messages.fetch_snapshot import FetchSnapshotResponse
from minikafka.protocol.messages.vote import VoteResponse
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.raft_core.election_messages import vote_request
from minikafka.server.raft_core.fetch_messages import fetch_request, fetch_snapshot_request

Voters = dict[int, QuorumProcess]
UNKNOWN_REPLICA = (9, UUID(int=9))


def first_fetch(cluster_id: str | None, epoch: int, *, max_wait_ms: int) -> FetchRequest:
    """Build the Fetch request that a replica with an empty log would send."""
    return fetch_request(
        cluster_id,
        UNKNOWN_REPLICA,
        epoch=epoch,
        offset=0,
        last_epoch=0,
        high_watermark=-1,
        max_wait_ms=max_wait_ms,
        max_bytes=1 << 20,
    )


class Quorum:
    """Starts and stops three voters. `running` holds the running voters by id."""

    def __init__(self, path: Path) -> None:
        self.addresses = {node_id: ("127.0.0.1", free_port()) for node_id in (1, 2, 3)}
        self.running: Voters = {}
        self._path = path

    async def start(self, node_id: int) -> None:
        settings = node_settings(node_id, self.addresses, str(self._path / str(node_id)))
        process = QuorumProcess(settings, LocalDisk("data"), LocalDisk("metadata"))
        self.running[node_id] = process
        await process.start()

    async def stop(self, node_id: int) -> None:
        await self.running.pop(node_id).stop()

    def leader(self) -> QuorumProcess | None:
        return next((p for p in self.running.values() if p.quorum.is_leader), None)

    async def elected(self) -> QuorumProcess:
        leader = await eventually(self.leader)
        assert leader is not None
        return leader

    async def open(self, node_id: int) -> Channel:
        host, port = self.addresses[node_id]
        return await open_channel(host, port, client_id="test", timeout_s=10)


@pytest.fixture
async def quorum(tmp_path: Path) -> AsyncIterator[Quorum]:
    made = Quorum(tmp_path)
    for node_id in made.addresses:
        await made.start(node_id)
    yield made
    for node_id in list(made.running):
        await made.running.pop(node_id).stop(resign=False)


async def test_stopped_leader_is_replaced_and_catches_up_after_restart(
    quorum: Quorum,
) -> None:
    first = await quorum.elected()
    offset = await first.write("a", "1")
    await eventually(lambda: all(p.quorum.image.offset >= offset for p in quorum.running.values()))
    stopped = first.quorum.node_id
    await quorum.stop(stopped)
    second = await quorum.elected()
    assert second.quorum.node_id != stopped
    offset = await second.write("b", "2")
    await quorum.start(stopped)
    again = quorum.running[stopped].quorum
    await eventually(lambda: again.image.offset >= offset)
    assert values(again.image) == {"a": "1", "b": "2"}
    assert again.leader_id == second.quorum.node_id
    assert not any(process.failures for process in quorum.running.values())


async def test_last_voter_resigns_without_waiting_for_a_successor(quorum: Quorum) -> None:
    last = (await quorum.elected()).quorum
    others = [node_id for node_id in quorum.running if node_id != last.node_id]
    assert await last.may_have_majority()
    await quorum.running.pop(others[0]).stop(resign=False)
    assert await last.may_have_majority()
    await quorum.running.pop(others[1]).stop(resign=False)
    assert not await last.may_have_majority()
    async with asyncio.timeout(30):
        await last.resign(1000)


async def test_response_gives_the_leaders_address_on_the_listener_of_the_request(
    quorum: Quorum,
) -> None:
    leader = (await quorum.elected()).quorum
    fetch = first_fetch(CLUSTER_ID, leader.leader_epoch, max_wait_ms=0)
    for listener, expected in (("CONTROLLER", [quorum.addresses[leader.node_id]]), ("OTHER", [])):
        response = await leader.serve(fetch, 17, listener)
        assert [(each.host, each.port) for each in response.node_endpoints] == expected


async def test_responses_to_unknown_nodes(quorum: Quorum) -> None:
    leader = (await quorum.elected()).quorum
    channel = await quorum.open(leader.node_id)
    vote = vote_request(
        "another-cluster-000000",
        UNKNOWN_REPLICA,
        (-1, UUID(int=0)),
        epoch=1,
        last_epoch=0,
        end_offset=0,
        pre_vote=True,
    )
    assert (await channel.call(vote, VoteResponse, 10)).error_code == (
        ErrorCode.INCONSISTENT_CLUSTER_ID
    )
    fetch = first_fetch(CLUSTER_ID, leader.leader_epoch, max_wait_ms=0)
    response = await channel.call(fetch, FetchResponse, 10)
    (partition,) = response.responses[0].partitions
    assert partition.error_code == ErrorCode.NONE
    assert partition.records
    fetch.topics[0].topic_id = UUID(int=77)
    response = await channel.call(fetch, FetchResponse, 10)
    assert response.error_code == ErrorCode.INVALID_REQUEST
    snapshot = fetch_snapshot_request(
        CLUSTER_ID,
        UNKNOWN_REPLICA,
        epoch=leader.leader_epoch,
        snapshot=(77, 1),
        position=0,
        max_bytes=1 << 20,
    )
    missing = await channel.call(snapshot, FetchSnapshotResponse, 10)
    assert missing.topics[0].partitions[0].error_code == ErrorCode.SNAPSHOT_NOT_FOUND
    channel.close()


async def test_follower_names_the_leader_in_its_fetch_error(quorum: Quorum) -> None:
    leader = (await quorum.elected()).quorum
    others = [p.quorum for p in quorum.running.values() if p.quorum is not leader]
    await eventually(lambda: all(other.leader_id == leader.node_id for other in others))
    channel = await quorum.open(others[0].node_id)
    fetch = first_fetch(None, leader.leader_epoch, max_wait_ms=500)
    response = await channel.call(fetch, FetchResponse, 10)
    (partition,) = response.responses[0].partitions
    assert partition.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert partition.current_leader.leader_id == leader.node_id
    assert [(e.host, e.port) for e in response.node_endpoints] == [quorum.addresses[leader.node_id]]
    channel.close()


@pytest.mark.parametrize("code", [socket.EAI_NONAME, socket.EAI_AGAIN])
async def test_voter_has_stopped_if_its_name_is_gone_but_not_if_dns_is_down(
    quorum, monkeypatch, code
):
    async def resolve(host, port):
        raise socket.gaierror(code, "no address")

    monkeypatch.setattr("minikafka.channel.tcp.resolve", resolve)
    assert await quorum.running[1].quorum.may_have_majority() == (code == socket.EAI_AGAIN)

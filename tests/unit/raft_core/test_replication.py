"""Tests which fetches a Raft leader counts and serves, and which responses a follower applies."""

from typing import Any

import pytest
from unit.log.making import batch
from unit.raft_core.driven_node import DrivenNode, key, voters

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.fetch_snapshot import FetchSnapshotRequest
from minikafka.server.raft_core.control_records import kraft_version_record
from minikafka.server.raft_core.events import (
    AppendRequested,
    Flushed,
    RequestReceived,
    SnapshotRejected,
    WriteFailed,
)
from minikafka.server.raft_core.fetch_messages import (
    fetch_request,
    fetch_response,
    fetch_snapshot_request,
    fetch_snapshot_response,
    is_for_metadata,
)
from minikafka.server.raft_core.leader import MAX_REPLAYED_RECORDS
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.leader_state import ReplicaFetchState
from minikafka.server.raft_core.snapshots import control_batch
from minikafka.server.raft_core.timeouts import MAX_FETCH_WAIT_MS, FetchSizes
from minikafka.server.raft_core.voters import NO_REPLICA, VoterSetHistory

LEADER = LeaderAndEpoch(2, 3)
FOLLOWER = key(2)


@pytest.fixture
def leader() -> DrivenNode:
    """The leader of epoch 4, whose flushed records have the epochs 1, 1, 3, 3 and 4."""
    driven = DrivenNode(fetch_sizes=FetchSizes(100, 200)).become("Leader")
    driven.flush()
    return driven


@pytest.fixture
def follower() -> DrivenNode:
    """A follower of `LEADER`, whose flushed records have the epochs 1, 1, 3 and 3."""
    return DrivenNode().become("Follower")


def fetch(offset: int, last_epoch: int, replica: Any = FOLLOWER, **fields: int) -> FetchRequest:
    defaults = {"epoch": 4, "high_watermark": -1, "max_wait_ms": 0, "max_bytes": 100}
    return fetch_request(None, replica, offset=offset, last_epoch=last_epoch, **defaults | fields)


def fetch_snapshot(epoch: int = 4, max_bytes: int = 100) -> FetchSnapshotRequest:
    return fetch_snapshot_request(
        None, key(2), epoch=epoch, snapshot=(4, 3), position=0, max_bytes=max_bytes
    )


# -- the leader -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("offset", "last_epoch", "diverging"), [(2, 2, (1, 2)), (3, 1, (1, 2)), (0, 2, (1, 2))]
)
def test_replica_learns_where_its_log_diverges(
    leader: DrivenNode, offset: int, last_epoch: int, diverging: tuple[int, int]
) -> None:
    found = leader.ask(fetch(offset, last_epoch)).diverging_epoch
    assert (found.epoch, found.end_offset) == diverging


@pytest.mark.parametrize(("offset", "last_epoch"), [(-1, 4), (5, 5), (5, -1)])
def test_impossible_fetch_is_invalid(leader: DrivenNode, offset: int, last_epoch: int) -> None:
    assert leader.ask(fetch(offset, last_epoch)).error_code == ErrorCode.INVALID_REQUEST


def test_fetch_of_anything_but_the_metadata_partition_is_recognized() -> None:
    other_partition, two_partitions, two_topics = (fetch(0, 0) for _ in range(3))
    other_partition.topics[0].partitions[0].partition = 1
    two_partitions.topics[0].partitions *= 2
    two_topics.topics *= 2
    assert not any(map(is_for_metadata, (other_partition, two_partitions, two_topics)))


@pytest.mark.parametrize(
    ("log_start_offset", "offset", "last_epoch", "needs_snapshot"),
    [(0, 0, 0, True), (0, 1, 1, False), (4, 3, 3, True), (4, 4, 1, True), (4, 4, 3, False)],
)
def test_snapshot_goes_to_a_replica_that_is_empty_or_needs_deleted_records(
    leader: DrivenNode, log_start_offset: int, offset: int, last_epoch: int, needs_snapshot: bool
) -> None:
    leader.log.latest_snapshot, leader.log.log_start_offset = (4, 3), log_start_offset
    named = leader.ask(fetch(offset, last_epoch)).snapshot_id
    assert (named is not None and named.end_offset == 4) is needs_snapshot


def test_snapshot_of_a_new_cluster_is_never_sent(leader: DrivenNode) -> None:
    leader.log.latest_snapshot = (0, 0)
    named = leader.ask(fetch(0, 0)).snapshot_id
    assert named is None or named.end_offset < 0


def test_snapshot_goes_to_a_replica_that_is_far_behind(leader: DrivenNode) -> None:
    leader.step(AppendRequested(b"batch", MAX_REPLAYED_RECORDS))
    leader.log.latest_snapshot = (MAX_REPLAYED_RECORDS + 5, 4)
    assert leader.ask(fetch(4, 3)).snapshot_id.end_offset == MAX_REPLAYED_RECORDS + 5


def test_leader_does_not_count_its_own_fetch_or_that_of_a_consumer() -> None:
    driven = DrivenNode().become("Leader")
    for replica in (key(1), NO_REPLICA, key(2)):
        driven.ask(fetch(5, 4, replica))
    assert driven.node.high_watermark == -1
    assert list(driven.node.leader_state.replica_states) == [key(2)]


def test_late_fetch_does_not_take_back_an_acknowledgement() -> None:
    driven = DrivenNode().become("Leader")
    driven.ask(fetch(5, 4))
    driven.ask(fetch(4, 3))
    driven.flush()
    assert driven.node.high_watermark == 5


def test_new_leader_is_current_only_after_its_first_commit(follower: DrivenNode) -> None:
    follower.answer(follower.last(FetchRequest), fetch_response(LEADER, high_watermark=2))
    leader = follower.become("Leader")
    leader.flush()
    assert (leader.node.high_watermark, leader.node.is_current(5)) == (-1, False)
    leader.ask(fetch(5, 4))
    assert (leader.node.high_watermark, leader.node.is_current(5)) == (5, True)


@pytest.mark.parametrize(("asked", "limits"), [(50, [50, 50]), (999, [100, 200]), (-1, [0, 0])])
def test_response_size_is_limited_by_the_request_and_the_settings(
    leader: DrivenNode, asked: int, limits: list[int]
) -> None:
    requests = fetch(4, 3, max_bytes=asked), fetch_snapshot(max_bytes=asked)
    sent = [leader.step(RequestReceived("token", request)).send[0] for request in requests]
    assert [each.max_bytes for each in sent] == limits


@pytest.mark.parametrize(("asked_ms", "wait_ms"), [(100, 100), (60_000, MAX_FETCH_WAIT_MS)])
def test_fetch_waits_as_long_as_it_asks_up_to_a_limit(
    leader: DrivenNode, asked_ms: int, wait_ms: int
) -> None:
    assert leader.ask(fetch(5, 4, high_watermark=5, max_wait_ms=asked_ms)) is None
    assert [len(leader.wait(ms).send) for ms in (wait_ms - 1, 1)] == [0, 1]


@pytest.mark.parametrize(("epoch", "role"), [(4, "Leader"), (3, "Resigned")])
def test_snapshot_download_in_its_epoch_keeps_the_leader_from_resigning(
    leader: DrivenNode, epoch: int, role: str
) -> None:
    leader.wait(2000)
    leader.ask(fetch_snapshot(epoch))
    leader.wait(2000)
    assert leader.role[0] == role


def test_replica_is_caught_up_with_what_the_leader_had_at_a_fetch() -> None:
    replica, times_ms = ReplicaFetchState(), []
    for fetch_offset, leader_end_offset, now_ms in (5, 5, 1), (6, 9, 2), (7, 9, 3), (9, 12, 4):
        replica.fetched(fetch_offset, leader_end_offset, now_ms)
        times_ms.append(replica.last_caught_up_ms)
    assert times_ms == [1, 1, 1, 3]


def test_leader_continues_after_the_records_that_a_full_disk_has_refused() -> None:
    driven = DrivenNode(voter_ids=[1])
    driven.node.step(AppendRequested(b"refused", 3), 0)
    driven.step(WriteFailed())
    (appended,) = driven.step(AppendRequested(b"batch", 1)).persist.batches
    assert appended.base_offset == 5


# -- the follower ---------------------------------------------------------------------------------


def receive(follower: DrivenNode, node_id: int | None = None, **fields: Any) -> None:
    follower.answer(follower.last(FetchRequest), fetch_response(LEADER, **fields), node_id)


def record_at(offset: int) -> Any:
    response = fetch_response(LEADER)
    response.responses[0].partitions[0].records = bytes(batch(base_offset=offset, leader_epoch=3))
    return response


@pytest.mark.parametrize(
    ("diverging", "end_offset"), [((1, 1), 1), ((1, 3), 2), ((2, 1), 2), ((3, 3), 3), ((3, 9), 4)]
)
def test_follower_truncates_to_the_records_that_both_logs_may_share(
    follower: DrivenNode, diverging: tuple[int, int], end_offset: int
) -> None:
    receive(follower, diverging=diverging)
    assert follower.last(FetchRequest).message.topics[0].partitions[0].fetch_offset == end_offset


@pytest.mark.parametrize("committed_by", ["high watermark", "snapshot"])
def test_follower_never_truncates_committed_records(
    follower: DrivenNode, committed_by: str
) -> None:
    if committed_by == "snapshot":
        follower.log.latest_snapshot = (3, 3)
    else:
        receive(follower, high_watermark=3)
    receive(follower, diverging=(1, 1))
    assert follower.log.log_end_offset == 3


def test_record_that_replaces_a_flushed_one_is_acknowledged_after_its_own_flush(
    follower: DrivenNode,
) -> None:
    receive(follower, diverging=(1, 2))
    sent = follower.last(FetchRequest)
    follower.answer(sent, record_at(2))
    follower.step(Flushed(2, 3))  # This flush began in an earlier epoch.
    assert follower.last(FetchRequest) is sent
    follower.flush()
    assert follower.last(FetchRequest) is not sent


def test_high_watermark_of_a_follower_never_falls(follower: DrivenNode) -> None:
    for high_watermark in (3, 4, -1):
        receive(follower, high_watermark=high_watermark)
    assert (follower.node.high_watermark, follower.node.initial_high_watermark) == (4, 3)


def test_follower_stores_records_only_from_its_leader(follower: DrivenNode) -> None:
    follower.answer(follower.last(FetchRequest), record_at(4), node_id=3)
    assert follower.log.log_end_offset == 4


def test_follower_ignores_the_response_to_a_fetch_of_an_earlier_epoch(follower: DrivenNode) -> None:
    sent = follower.last(FetchRequest)
    follower.announce(2, 4)
    follower.answer(sent, fetch_response(LEADER, diverging=(1, 2)))
    assert follower.log.log_end_offset == 4


def test_follower_fetches_again_only_after_the_outcome_of_a_snapshot(follower: DrivenNode) -> None:
    receive(follower, snapshot=(100, 3))
    response = fetch_snapshot_response(LEADER)
    chunk = response.topics[0].partitions[0]
    chunk.snapshot_id.end_offset, chunk.snapshot_id.epoch = 100, 3
    chunk.size, chunk.unaligned_records = 2, b"ab"
    follower.answer(follower.last(FetchSnapshotRequest), response)
    assert not follower.wait(100).send
    follower.step(SnapshotRejected())
    (sent,) = follower.wait(100).send
    assert sent.message.topics[0].partitions[0].fetch_offset == 4


def test_follower_learns_the_kraft_version_from_the_log(follower: DrivenNode) -> None:
    response = fetch_response(LEADER)
    data = control_batch([kraft_version_record(1)], base_offset=4, epoch=3, wall_ms=0)
    response.responses[0].partitions[0].records = data
    follower.answer(follower.last(FetchRequest), response)
    assert follower.node.kraft_version == 1


# -- the voter set --------------------------------------------------------------------------------


def test_voter_set_follows_the_log() -> None:
    history = VoterSetHistory(voters(1, 2), 0)
    history.add(3, None, 1)
    history.add(5, voters(2, 3), None)
    assert history.voters_before(5) == (1, voters(1, 2))
    assert history.voters_before(6) == (1, voters(2, 3))
    assert [history.may_still_be_voter(key(1), offset) for offset in (5, 6)] == [True, False]
    history.truncate(5)
    assert (history.kraft_version, history.voters.ids) == (1, (1, 2))

"""A write that the log refuses is noticed by nobody but who asked for it, and leaves no trace."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from harness.waiting import eventually
from unit.coordinators.shards import Asked, Room, commit, committed, fetch, join

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.coordinators.group.consumer.heartbeat import heartbeat
from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext

Shard = CoordinatorContext[GroupCoordinatorShard]
SUBSCRIPTION = b"\0\0\0\0\0\1\0\1t\xff\xff\xff\xff"


@pytest.fixture
async def room(tmp_path: Path) -> Any:
    made = Room(
        tmp_path,
        group_consumer_session_timeout_ms="50",
        group_consumer_min_session_timeout_ms="50",
        group_consumer_heartbeat_interval_ms="10",
        group_consumer_min_heartbeat_interval_ms="10",
        offset_metadata_max_bytes="2000000",
    )
    yield made
    made.log.close(clean=False)


@contextmanager
def refusing_writes(room: Room) -> Iterator[None]:
    """The ISR is below its minimum."""
    usual, room.partition.effective_min_isr = room.partition.effective_min_isr, 2
    yield
    room.partition.effective_min_isr = usual


def beat(shard: Shard, member_id: str, epoch: int, group_id: str = "new") -> Asked:
    request = ConsumerGroupHeartbeatRequest(
        group_id=group_id, member_id=member_id, member_epoch=epoch
    )
    if not epoch:
        request.rebalance_timeout_ms = 10_000
        request.subscribed_topic_names, request.topic_partitions = ["t"], []
    asked, client = Asked(), Client("c", "/127.0.0.1", 1)
    shard.write(
        asked,
        lambda groups, decision, now: heartbeat(
            groups.state, request, client, asked, decision, now
        ),
    )
    return asked


def groups(shard: Shard) -> list[tuple[str, str, str]]:
    asked = Asked()
    shard.read(asked, lambda each: list(each.list_groups((), ())))
    return [(each.group_id, each.group_type, each.group_state) for each in asked.response]


async def test_a_group_whose_first_record_is_refused_was_never_there(room: Room) -> None:
    shard = room.shard()
    neighbour = join(shard, "neighbour")
    with refusing_writes(room):
        assert join(shard, "g").error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert [group_id for group_id, *_ in groups(shard)] == ["neighbour"]
    again = join(shard, "g")
    assert again.error is neighbour.error is None
    assert not again.told.is_set()
    shard.close()


async def test_what_no_record_can_hold_is_told_to_who_asked(room: Room) -> None:
    shard = room.shard()
    neighbour = join(shard, "neighbour")
    partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=1)
    request = OffsetCommitRequest(
        group_id="g" * 40_000,
        topics=[OffsetCommitRequestTopic(name="t", partitions=[partition])],
    )
    asked = Asked()
    shard.write(asked, lambda each, decision, now: each.commit(request, 9, asked, decision, now))
    assert asked.error is ErrorCode.UNKNOWN_SERVER_ERROR
    assert commit(shard, 5).response is not None
    assert not neighbour.told.is_set()
    shard.close()


async def test_one_record_too_large_keeps_the_others_of_its_request_out_of_the_log(
    room: Room,
) -> None:
    shard = room.shard()
    commit(shard, 5, partitions=3)
    end_offset = room.log.log_end_offset
    asked = Asked()
    request = OffsetCommitRequest(
        group_id="g",
        topics=[
            OffsetCommitRequestTopic(
                name="t",
                partitions=[
                    OffsetCommitRequestPartition(
                        partition_index=index, committed_offset=6, committed_metadata="x" * length
                    )
                    for index, length in enumerate((700_000, 700_000, 1_100_000))
                ],
            )
        ],
    )
    shard.write(asked, lambda each, decision, now: each.commit(request, 9, asked, decision, now))
    assert asked.error is ErrorCode.UNKNOWN_SERVER_ERROR
    assert room.log.log_end_offset == end_offset
    assert committed(fetch(shard)) == [5] * 3


async def test_a_member_that_fell_silent_is_taken_out_as_soon_as_the_log_takes_it(
    room: Room, caplog: pytest.LogCaptureFixture
) -> None:
    shard = room.shard()
    assert beat(shard, "m", 0).error is None
    with refusing_writes(room):
        await eventually(lambda: "could not append coordinator records" in caplog.text)
        assert groups(shard) == [("new", "consumer", "Stable")]
    await eventually(lambda: groups(shard) == [("new", "consumer", "Empty")])
    shard.close()


async def test_a_classic_group_goes_on_when_its_upgrade_is_refused(room: Room) -> None:
    room.settings.group_initial_rebalance_delay_ms = 60_000
    shard = room.shard()
    request = JoinGroupRequest(
        group_id="g",
        session_timeout_ms=10_000,
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name="range", metadata=SUBSCRIPTION)],
    )
    waiting, client = Asked(), Client("c", "/127.0.0.1", 3)
    shard.write(
        waiting, lambda each, decision, now: each.join(request, client, waiting, decision, now)
    )
    with refusing_writes(room):
        assert beat(shard, "m", 0, "g").error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert waiting.error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    waiting.error = None
    assert groups(shard) == [("g", "classic", "PreparingRebalance")]
    shard.close()
    assert waiting.error is None, "answered twice"

"""Tests that streams groups (KIP-1071) behave as in Kafka 4.4, apart from its known bugs."""

from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.classic_member import ClassicMember
from unit.coordinators.group.stream_thread import AT_ONCE, Thread, described, settle, subtopology

from minikafka.protocol.coordinator_records import GROUP
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import offset_commit, txn_offset_commit
from minikafka.protocol.messages.streams_group_heartbeat import (
    CopartitionGroup,
    Endpoint,
    Subtopology,
    TaskIds,
    TaskOffset,
    Topology,
)
from minikafka.server.coordinators.group.offsets import commits, transactional_commits
from minikafka.server.coordinators.group.streams.configured_topology import StatusCode


@pytest.fixture
def bench() -> Bench:
    made = Bench(**AT_ONCE, group_streams_max_size="3")
    made.add_topic("t", 4)
    return made


def written(bench: Bench) -> list[int]:
    """Return the types of the records written since the last call, negated for tombstones."""
    found = [GROUP.decode_key(key).api_key * (1 if value else -1) for key, value in bench.log]
    bench.log.clear()
    return found


def epochs(bench: Bench) -> tuple[str, int, int]:
    group = described(bench)
    return group.group_state, group.group_epoch, group.assignment_epoch


def commit(bench: Bench, index: int, member_id: str = "", epoch: int = -1) -> tuple[int, int]:
    """Commit an offset with OffsetCommit and with TxnOffsetCommit, and return both error codes."""
    plain = offset_commit.OffsetCommitRequest(
        group_id="g",
        member_id=member_id,
        generation_id_or_member_epoch=epoch,
        topics=[
            offset_commit.OffsetCommitRequestTopic(
                name="t",
                topic_id=bench.image.topics["t"].topic_id,
                partitions=[offset_commit.OffsetCommitRequestPartition(partition_index=index)],
            )
        ],
    )
    partition = txn_offset_commit.TxnOffsetCommitRequestPartition(partition_index=index)
    staged = txn_offset_commit.TxnOffsetCommitRequest(
        group_id="g",
        member_id=member_id,
        generation_id_or_member_epoch=epoch,
        topics=[txn_offset_commit.TxnOffsetCommitRequestTopic(name="t", partitions=[partition])],
    )
    answers = (
        bench.ask(lambda *rest: commits.commit(bench.shard.state, plain, 9, *rest)),
        bench.ask(lambda *rest: transactional_commits.commit(bench.shard.state, staged, 5, *rest)),
    )
    first, second = (each.code if isinstance(each, KafkaError) else 0 for each in answers)
    return first, second


def test_first_member_waits_for_internal_topics_and_the_initial_delay() -> None:
    bench = Bench()
    bench.add_topic("t", 2)
    a = Thread(bench, "a", subtopology("0", "t", logs="log"))
    assert a.beat().active_tasks == []
    assert (a.epoch, sorted(a.statuses), a.missing_topics) == (1, [3, 5], {"log": 2})
    assert (epochs(bench), written(bench)) == (("NotReady", 2, 1), [19, 23, 17, 22])
    assert described(bench).topology.subtopologies[0].state_changelog_topics[0].partitions == 0
    bench.add_topic("log", 2)
    bench.wait(2999)
    assert a.beat().active_tasks is None
    assert (list(a.statuses), epochs(bench)) == ([5], ("Assigning", 3, 1))
    bench.wait(1)
    a.beat()
    assert (a.epoch, a.statuses, a.active) == (3, {}, {("0", 0), ("0", 1)})
    assert (epochs(bench), written(bench)) == (("Stable", 3, 3), [17, 21, 20, 22])
    assert described(bench).topology.subtopologies[0].state_changelog_topics[0].partitions == 2
    a.beat(member_epoch=-1)
    assert written(bench) == [-22, -21, -19, 17, 20]
    a.abandon()
    a.beat()
    assert "initial rebalance delay" in a.statuses[5], "an emptied group waits again"


@pytest.mark.parametrize(
    ("subtopologies", "sizes"),
    [
        (
            [subtopology("0", "two t", sinks="r"), subtopology("1", reads="r", logs="l")],
            {"r": 4, "l": 4},
        ),
        (
            [subtopology("0", "t", sinks="r"), subtopology("1", reads="r:5", logs="l")],
            {"r": 5, "l": 5},
        ),
        (
            [subtopology("0", "t", sinks="r"), subtopology("1", "two", reads="r", joins=True)],
            {"r": 2},
        ),
        (
            [
                subtopology("3", reads="s"),
                subtopology("2", reads="q r", sinks="s", joins=True),
                subtopology("1", "t", sinks="r"),
                subtopology("0", "two", sinks="q"),
            ],
            {"q": 4, "r": 4, "s": 4},
        ),
        (
            [subtopology("0", "two", reads="q", sinks="r"), subtopology("1", reads="r", sinks="q")],
            {"q": 2, "r": 2},
        ),
        ([subtopology("0", "t", logs="t", sinks="unread")], {}),
    ],
)
def test_sizes_of_internal_topics(
    bench: Bench, subtopologies: list[Subtopology], sizes: dict[str, int]
) -> None:
    bench.add_topic("two", 2)
    a = Thread(bench, "a", *subtopologies)
    a.beat()
    assert a.missing_topics == sizes
    for name, size in sizes.items():
        bench.add_topic(name, size)
    settle(a)
    assert (a.statuses, epochs(bench)[0]) == ({}, "Stable")


def test_tasks_are_revoked_while_partition_counts_mismatch(bench: Bench) -> None:
    def remake(name: str, size: int) -> None:
        bench.remove_topic(name)
        bench.add_topic(name, size)
        settle(a)

    a = Thread(bench, "a", subtopology("0", "t u", logs="log", joins=True))
    settle(a)
    assert (a.statuses, a.missing_topics) == ({1: "Source topics u are missing."}, {})
    bench.add_topic("u", 3)
    bench.add_topic("log", 4)
    settle(a)
    assert a.statuses[StatusCode.INCORRECTLY_PARTITIONED_TOPICS].endswith("[{t=4, u=3}]")
    remake("u", 4)
    assert (a.statuses, len(a.active)) == ({}, 4)
    remake("log", 5)
    assert a.statuses[StatusCode.INCORRECTLY_PARTITIONED_TOPICS].endswith("expected 4, found 5")
    assert (a.active, epochs(bench)[0]) == (set(), "NotReady")


def test_source_topic_recreated_with_fewer_partitions_removes_tasks(bench: Bench) -> None:
    a = Thread(bench, "a")
    settle(a)
    bench.remove_topic("t")
    bench.add_topic("t", 1)
    settle(a)
    assert a.active == {("0", 0)}


_STRAY = Subtopology(source_topics=["t"], copartition_groups=[CopartitionGroup(source_topics=[1])])


@pytest.mark.parametrize(
    ("code", "fields"),
    [
        (ErrorCode.INVALID_REQUEST, {"instance_id": " "}),
        (ErrorCode.INVALID_REQUEST, {"task_offsets": [TaskOffset(), TaskOffset(offset=1)]}),
        (ErrorCode.INVALID_REQUEST, {"topology": None}),
        (ErrorCode.INVALID_REQUEST, {"rebalance_timeout_ms": -1}),
        (ErrorCode.INVALID_REQUEST, {"member_id": " "}),
        (ErrorCode.INVALID_REQUEST, {"standby_tasks": None}),
        (
            ErrorCode.INVALID_REQUEST,
            {"topology": Topology(subtopologies=[Subtopology(source_topic_regex=["t"])])},
        ),
        *(
            (
                ErrorCode.STREAMS_INVALID_TOPOLOGY,
                {"topology": Topology(subtopologies=subtopologies)},
            )
            for subtopologies in (
                [subtopology("0")],
                [subtopology("0", reads="r")],
                [subtopology("0", reads="r:-1")],
                [subtopology("0", reads="q", sinks="r"), subtopology("1", reads="r", sinks="q")],
                [subtopology("0", "t"), subtopology("0", "u")],
                [_STRAY],
            )
        ),
    ],
)
def test_a_refused_join_leaves_no_group(bench: Bench, code: int, fields: dict[str, Any]) -> None:
    assert Thread(bench, "a").beat(**fields) == code
    assert not bench.log


def test_order_of_the_joined_topics_is_no_topology_update(bench: Bench) -> None:
    def join(member_id: str, *joins: list[int]) -> Any:
        joined = subtopology("0", "t u v w")
        joined.copartition_groups = [CopartitionGroup(source_topics=each) for each in joins]
        return Thread(bench, member_id, joined).beat()

    join("a", [1, 0], [2, 3])
    assert join("b", [3, 2], [0, 1]).error_code == 0
    assert join("c", [0, 2], [1, 3]) == ErrorCode.INVALID_REQUEST


def test_tasks_are_described_under_their_owner_until_revoked(bench: Bench) -> None:
    a = Thread(bench, "a")
    a.beat()
    Thread(bench, "b").beat()
    for held_count in (4, 2):
        a.beat()
        (member,) = (each for each in described(bench).members if each.member_id == "a")
        assert (len(a.active), len(member.assignment.active_tasks[0].partitions)) == (2, held_count)


def test_topology_updates_are_rejected(bench: Bench) -> None:
    both = [subtopology("0", "t"), subtopology("1", "u")]
    Thread(bench, "a").beat(topology=Topology(epoch=1, subtopologies=both))
    b = Thread(bench, "b")
    assert b.beat(topology=Topology(epoch=1, subtopologies=both[:1])) == ErrorCode.INVALID_REQUEST
    assert b.beat(topology=Topology(epoch=2, subtopologies=both)) == ErrorCode.INVALID_REQUEST
    b.beat(topology=Topology(epoch=1, subtopologies=both[::-1]))
    stale = Thread(bench, "c", subtopology("x"))
    stale.beat()
    assert (0 in b.statuses, 0 in stale.statuses) == (False, True)


def test_task_is_reassigned_after_its_owner_revokes_it(bench: Bench) -> None:
    a, b = Thread(bench, "a"), Thread(bench, "b")
    settle(a)
    first_epoch = a.epoch
    b.beat()
    a.beat()
    a.beat(active_tasks=None, standby_tasks=None, warmup_tasks=None)
    b.beat()
    assert (len(a.active), a.epoch, b.active) == (2, first_epoch, set())
    assert commit(bench, 3, "a", a.epoch) == (0, 0), "it commits what it gives up"
    settle(a, b)
    assert b.active == {("0", 2), ("0", 3)}
    assert commit(bench, 0, "a", first_epoch) == (0, 0)
    assert commit(bench, 3, "a", first_epoch) == (
        ErrorCode.STALE_MEMBER_EPOCH,
        ErrorCode.ILLEGAL_GENERATION,
    )
    assert commit(bench, 0, "a", a.epoch + 1) == (
        ErrorCode.STALE_MEMBER_EPOCH,
        ErrorCode.ILLEGAL_GENERATION,
    )
    assert commit(bench, 0, "x", a.epoch) == (
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.UNKNOWN_MEMBER_ID,
    )
    given_up = [TaskIds(subtopology_id="0", partitions=[3])]
    assert a.beat(member_epoch=first_epoch, active_tasks=given_up) == ErrorCode.FENCED_MEMBER_EPOCH
    assert a.beat(member_epoch=first_epoch).member_epoch == b.epoch
    assert (
        a.beat(active_tasks=[TaskIds(subtopology_id="0", partitions=[4])])
        == ErrorCode.INVALID_REQUEST
    )


def test_member_that_does_not_revoke_in_time_is_removed(bench: Bench) -> None:
    a, b = Thread(bench, "a", rebalance_timeout_ms=2000), Thread(bench, "b")
    settle(a)
    b.beat()
    a.beat()
    bench.wait(2000)
    settle(b)
    assert (a.beat(), len(b.active)) == (ErrorCode.UNKNOWN_MEMBER_ID, 4)


def test_member_of_a_full_group_can_rejoin(bench: Bench) -> None:
    """This covers KAFKA-19233. The response must contain the member's tasks."""
    threads = [Thread(bench, name) for name in "abc"]
    settle(*threads)
    assert Thread(bench, "d").beat() == ErrorCode.GROUP_MAX_SIZE_REACHED
    had = threads[0].active
    threads[0].abandon()
    threads[0].beat()
    assert threads[0].active == had


def test_members_receive_all_endpoints(bench: Bench) -> None:
    def reported(response: Any) -> Any:
        return {
            each.user_endpoint.host: {p.topic: p.partitions for p in each.active_partitions}
            for each in response.partitions_by_user_endpoint
        }

    bench.add_topic("one", 1)
    reads = subtopology("0", "t one")
    a, b = (Thread(bench, m, reads, user_endpoint=Endpoint(host=m)) for m in "ab")
    settle(a, b)
    assert a.beat().partitions_by_user_endpoint is None
    everything = {"a": {"t": [0, 1], "one": [0]}, "b": {"t": [2, 3]}}
    assert reported(a.beat(endpoint_information_epoch=0)) == everything
    bench.configure("g", streams_assignment_interval_ms=1000)
    b.beat(member_epoch=-1)
    assert list(reported(a.beat())) == ["a"], "also before its tasks have a new owner"


def test_shutdown_request_is_reported_until_the_group_is_empty(bench: Bench) -> None:
    a, b, c = (Thread(bench, name) for name in "abc")
    settle(a, b)
    a.beat(member_epoch=-1, shutdown_application=True)
    settle(b, c)
    assert "member a encountered" in b.statuses[4] == c.statuses[4]
    for thread in (b, c):
        thread.beat(member_epoch=-1)
    a.abandon()
    a.beat()
    assert a.statuses == {}


@pytest.mark.parametrize("compacted", [False, True])
def test_group_is_unchanged_after_reloading(bench: Bench, compacted: bool) -> None:
    """A loaded group is stable and has its topology before a heartbeat (KAFKA-19661, -19730)."""
    bench.add_topic("log", 4)
    bench.configure("g", streams_num_standby_replicas=1)
    a, b = (Thread(bench, name, subtopology("0", "t", logs="log")) for name in "ab")
    settle(a, b)
    a.beat(rack_id="moved")  # Its metadata record now follows its assignment record.
    settle(a, b)
    before = described(bench)
    assert (before.group_state, a.standby) == ("Stable", b.active)
    bench.restart(compacted=compacted)
    after = described(bench)
    for group in (before, after):
        group.members.sort(key=lambda member: member.member_id)
    assert after == before
    # Kafka's number for "stable" is 1 in these records.
    current = next(value for key, value in reversed(bench.log) if key[1] == 22)
    assert GROUP.decode_value(22, current)[0].state == 1
    bench.log.clear()
    settle(a, b)
    assert not bench.log


def test_a_stopped_application_changes_its_protocol_and_keeps_its_offsets(bench: Bench) -> None:
    commit(bench, 1)
    written(bench)
    a = Thread(bench, "a")
    assert a.beat().member_epoch == 2
    assert written(bench)[0] == -2
    assert ClassicMember(bench).join() == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    a.beat(member_epoch=-1)
    assert ConsumerMember(bench, "c").beat() == ErrorCode.GROUP_ID_NOT_FOUND
    written(bench)
    ClassicMember(bench).join()
    assert written(bench)[:4] == [-20, -17, -23, 2]
    assert Thread(bench, "b").beat() == ErrorCode.GROUP_ID_NOT_FOUND
    assert list(bench.shard.state.offsets["g"]["t"]) == [1]


def test_an_empty_group_expires_with_its_offsets(bench: Bench) -> None:
    a = Thread(bench, "a")
    settle(a)
    commit(bench, 0, "a", a.epoch)
    bench.now_ms += bench.settings.offsets_retention_minutes * 60_000
    written(bench)
    bench.decide(bench.shard.remove_expired)
    assert written(bench) == []
    a.beat(member_epoch=-1)
    bench.decide(bench.shard.remove_expired)
    stopped = bench.shard.state.stopped_groups
    stopped.log_starts = dict.fromkeys(stopped.wanted_starts, 1000)
    bench.decide(bench.shard.remove_expired)
    assert written(bench)[-4:] == [-1, -20, -17, -23]
    assert not bench.shard.state.has("g")
    assert not bench.shard.state.announcements


def test_tasks_are_sent_again_after_a_lost_response(bench: Bench) -> None:
    one, two = Thread(bench, "one"), Thread(bench, "two")
    settle(one)
    two.beat()
    one.beat(), one.beat()
    two.beat()
    given, two.active = two.active, set()
    assert len(given) == 2
    two.beat()
    assert two.active == given
    assert two.beat().active_tasks is None


def test_heartbeat_with_the_previous_epoch_only_repeats_the_assignment(bench: Bench) -> None:
    one, two, three = (Thread(bench, name) for name in ("one", "two", "three"))
    settle(one, two)
    earlier = one.epoch, one.active
    two.beat(member_epoch=-1)
    one.beat()
    everything = one.active
    assert len(everything) == 4
    three.beat()
    for one.epoch, one.active in (earlier, (earlier[0], everything)):
        assert one.beat().active_tasks is not None
        assert one.active == everything
        three.beat()
        assert three.active == set()
    settle(one, three)
    assert len(one.active) == len(three.active) == 2

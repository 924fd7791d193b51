"""Tests the KIP-966 rules for a partition's ISR, leader and eligible leader replicas."""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from minikafka.server.controller_core.replicas.partition_change import (
    PartitionRules,
    PartitionTarget,
    change_partition,
)
from minikafka.server.metadata.replay import merge_partition_change
from minikafka.server.metadata.topic_image import PartitionImage

TOPIC = UUID(int=5)
ELR = PartitionRules(elr=True, min_isr=2, unclean=False)
PLAIN = PartitionRules(elr=False, min_isr=2, unclean=False)


def partition(isr: Sequence[int], leader: int, **fields: Any) -> PartitionImage:
    values = {"replicas": [1, 2, 3], "leader_epoch": 4, "partition_epoch": 9} | fields
    return PartitionImage(isr=isr, leader=leader, **values)


def change(
    before: PartitionImage,
    isr: Sequence[int],
    up: Sequence[int],
    rules: PartitionRules = ELR,
    unclean_shutdown: int | None = None,
) -> PartitionImage | None:
    target = PartitionTarget(before)
    target.isr = isr
    record = change_partition(
        TOPIC,
        0,
        target,
        may_lead=lambda replica: replica in up,
        rules=rules,
        unclean_shutdown=unclean_shutdown,
    )
    return None if record is None else merge_partition_change(before, record)


def test_unchanged_partition_produces_no_record() -> None:
    assert change(partition([1, 2, 3], 1), [1, 2, 3], [1, 2, 3]) is None


def test_removing_a_follower_keeps_the_leader_epoch() -> None:
    after = change(partition([1, 2, 3], 1), [1, 2], [1, 2])
    assert after is not None
    assert (after.isr, after.leader, after.leader_epoch) == ([1, 2], 1, 4)
    assert (after.partition_epoch, after.elr) == (10, [])


def test_next_in_sync_replica_replaces_the_leader_in_a_new_epoch() -> None:
    after = change(partition([1, 2, 3], 1), [2, 3], [2, 3])
    assert after is not None
    assert (after.isr, after.leader, after.leader_epoch) == ([2, 3], 2, 5)


def test_election_uses_replica_order_not_isr_order() -> None:
    after = change(partition([3, 2, 1], 1), [3, 2], [2, 3])
    assert after is not None
    assert after.leader == 2


def test_replicas_that_leave_below_min_isr_stay_eligible() -> None:
    after = change(partition([1, 2], 1), [1], [1])
    assert after is not None
    assert (after.isr, after.leader, after.elr) == ([1], 1, [2])


def test_unclean_shutdown_removes_a_replica_from_the_elr() -> None:
    after = change(partition([1], 1, elr=[2]), [1], [1], unclean_shutdown=2)
    assert after is not None
    assert (after.isr, after.elr) == ([1], [])


def test_empty_isr_records_the_last_known_leader() -> None:
    after = change(
        partition([1], 1, replicas=[1]), [], [], PartitionRules(elr=True, min_isr=1, unclean=False)
    )
    assert after is not None
    assert (after.isr, after.leader, after.leader_epoch) == ([], -1, 5)
    assert (after.elr, after.last_known_elr) == ([1], [1])


def test_eligible_replica_leads_when_the_isr_is_empty() -> None:
    before = partition([], -1, elr=[2, 3], last_known_elr=[1])
    after = change(before, [], [3])
    assert after is not None
    assert (after.isr, after.leader, after.leader_epoch) == ([3], 3, 5)
    assert (after.elr, after.last_known_elr, after.leader_recovery_state) == ([2], [], 0)


def test_last_known_leader_is_elected_uncleanly() -> None:
    before = partition([], -1, last_known_elr=[3])
    assert change(before, [], [1, 2]) is None
    after = change(before, [], [1, 2, 3])
    assert after is not None
    assert (after.isr, after.leader, after.leader_recovery_state) == ([3], 3, 1)
    assert after.last_known_elr == []


def test_elr_is_cleared_when_the_isr_reaches_the_minimum() -> None:
    after = change(partition([1], 1, elr=[2, 3]), [1, 2], [1, 2])
    assert after is not None
    assert (after.isr, after.elr) == ([1, 2], [])


def test_unclean_election_picks_any_online_replica() -> None:
    rules = PartitionRules(elr=True, min_isr=2, unclean=True)
    after = change(partition([1], 1), [], [3], rules)
    assert after is not None
    # Broker 1 stopped cleanly but is offline, and the topic prefers availability to durability.
    assert (after.isr, after.leader, after.leader_recovery_state) == ([3], 3, 1)
    assert after.elr == []


def test_without_elr_the_last_replica_stays_in_the_isr() -> None:
    after = change(partition([1], 1), [], [], PLAIN)
    assert after is not None
    assert (after.isr, after.leader, after.leader_epoch) == ([1], -1, 5)
    assert (after.elr, after.last_known_elr) == ([], [])
    back = change(after, after.isr, [1], PLAIN)
    assert back is not None
    assert (back.isr, back.leader, back.leader_epoch) == ([1], 1, 6)
    assert back.leader_recovery_state == 0


def test_epochs_never_decrease() -> None:
    now = partition([1, 2, 3], 1)
    epochs = [(now.leader_epoch, now.partition_epoch)]
    for isr, up in ([1], [1]), ([], []), ([], [2]), ([2], [2, 1]), ([2, 1], [1]), ([1], [1, 3]):
        after = change(now, isr, up)
        if after is not None:
            now = after
            epochs.append((now.leader_epoch, now.partition_epoch))
    assert epochs == sorted(epochs)
    assert len({partition_epoch for _, partition_epoch in epochs}) == len(epochs)


def test_last_known_leader_waits_for_the_eligible_replicas() -> None:
    assert change(partition([], -1, elr=[2], last_known_elr=[1]), [], [1, 3]) is None


def test_last_known_leader_is_not_elected_once_it_is_no_replica() -> None:
    assert change(partition([], -1, last_known_elr=[4]), [], [4]) is None


def test_without_elr_a_formerly_eligible_replica_does_not_lead() -> None:
    after = change(partition([1], 1, elr=[2], last_known_elr=[3]), [], [2, 3], PLAIN)
    assert after is not None
    assert (after.isr, after.leader, after.elr) == ([1], -1, [])


def test_at_old_metadata_versions_only_a_smaller_isr_starts_a_leader_epoch() -> None:
    rules = PartitionRules(elr=False, min_isr=1, unclean=False, shrink_starts_epoch=True)
    changed = [change(partition([1, 2], 1), isr, [1, 2, 3], rules) for isr in ([1], [1, 2, 3])]
    assert [after and after.leader_epoch for after in changed] == [5, 4]


def test_reassignment_that_keeps_the_size_does_not_wait_for_a_lagging_old_replica() -> None:
    before = partition([3], 3, removing_replicas=[3], adding_replicas=[2])
    after = change(before, [3, 2], [1, 2, 3])
    assert after is not None
    assert (after.replicas, after.isr, after.leader) == ([1, 2], [2], 2)

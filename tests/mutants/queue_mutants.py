"""Planted bugs of share groups and streams groups, each with the guarantees that it may violate."""

from dataclasses import replace as changed
from functools import partial
from typing import Any

import pytest
from mutants.mutant import Mutant, Plant
from mutants.transaction_mutants import assign_what_others_own, replace, wrap

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.broker_services.share import truncation
from minikafka.server.broker_services.share.dead_letters import writer
from minikafka.server.broker_services.share.dead_letters.originals import Originals
from minikafka.server.broker_services.share.dead_letters.topics import DeadLetterTopics
from minikafka.server.broker_services.share.led_partition import LedSharePartition
from minikafka.server.broker_services.share.log_batches import LogBatches
from minikafka.server.broker_services.share.share_partition import SharePartition
from minikafka.server.coordinators.group.assignors import sticky
from minikafka.server.coordinators.group.share import partition_states
from minikafka.server.coordinators.group.streams import heartbeat
from minikafka.server.coordinators.group.streams.group import StreamsGroup
from minikafka.server.coordinators.share import records
from minikafka.server.coordinators.share.coordinator_shard import ShareCoordinatorShard
from minikafka.sim.cluster.cluster import AVAILABLE
from minikafka.sim.queues import scenario
from minikafka.sim.queues.dead_letter_checker import NONE_LOST, TRUTHFUL, WAITS
from minikafka.sim.queues.parameters import FAULTS, NOT_ENABLED, READY
from minikafka.sim.queues.queue_checker import (
    GENUINE,
    LIMITED,
    NONE_SKIPPED,
    NOT_AGAIN,
    NOT_EMPTY,
    ONE_HOLDER,
)
from minikafka.sim.queues.scenario import run_queues
from minikafka.sim.queues.task_checker import ONCE_IN_A_PROCESS, ONE_ACTIVE
from minikafka_client.share.runtime import ShareRuntime


def shift_the_limit(by: int) -> Plant:
    @wrap(SharePartition, "_released")
    def released(original: Any, partition: Any, config: Any, held: Any) -> Any:
        limit = config.delivery_count_limit + by
        return original(partition, config._replace(delivery_count_limit=limit), held)

    return released


@wrap(SharePartition, "expire_locks")
def end_all_locks_with_the_first(original: Any, partition: Any, config: Any, now_ms: int) -> Any:
    return original(partition, config, now_ms + config.record_lock_duration_ms)


@wrap(SharePartition, "release_member")
def release_everybody(original: Any, partition: Any, member_id: str, config: Any) -> None:
    for each in partition.held():
        original(partition, each.delivery.member_id, config)


@wrap(SharePartition, "_require_held")
def accept_acknowledgements_from_any_member(
    original: Any, partition: Any, member_id: str, first: int, last: int
) -> Any:
    held = (each for each in partition.held() if each.first_offset <= first <= each.last_offset)
    original(partition, next((each.delivery.member_id for each in held), member_id), first, last)


@wrap(LedSharePartition, "acknowledge")
def answer_before_the_write(
    original: Any, led: Any, member_id: str, batches: Any, done: Any
) -> None:
    original(led, member_id, batches, lambda _: None)
    done(None)


@wrap(records, "updated")
def forget_earlier_batches(original: Any, state: Any, update: Any) -> Any:
    return original(changed(state, batches=()), update)


@wrap(SharePartition, "__init__")
def load_past_gaps(original: Any, partition: Any, start: int, written: int, stored: Any) -> None:
    original(partition, min((each[0] for each in stored), default=start), written, stored)


@wrap(partition_states, "awaited")
def begin_added_partitions_by_config(original: Any, group: Any) -> Any:
    epoch, offsets = original(group)
    by_config = {topic_id: dict.fromkeys(each, -1) for topic_id, each in offsets.items()}
    return partition_states.Initialization(epoch, by_config)


@wrap(LedSharePartition, "_find_start")
def reset_start_offset_at_each_load(original: Any, led: Any, result: Any) -> Any:
    if led._config().auto_offset_reset == "latest":
        result.start_offset, result.state_batches = -1, []
    return original(led, result)


@wrap(truncation, "rewind")
def rewind_past_the_first_record(original: Any, stored: Any, offset: int) -> Any:
    return original(stored, offset + 1)


@wrap(ShareCoordinatorShard, "first_needed_offset")
def prune_everything(original: Any, shard: Any) -> Any:
    return shard._next_offset


@wrap(SharePartition, "_released")
def archive_exhausted_records_directly(
    original: Any, partition: Any, config: Any, held: Any
) -> Any:
    return original(partition, config._replace(dead_letter_topic=""), held)


@wrap(SharePartition, "__init__")
def load_archiving_as_archived(
    original: Any, partition: Any, start: int, written: int, stored: Any
) -> None:
    original(partition, start, written, [(a, z, 4 if s == 3 else s, n) for a, z, s, n in stored])


@wrap(DeadLetterTopics, "append")
async def drop_dead_letters_after_a_failure(original: Any, *arguments: Any) -> None:
    try:
        await original(*arguments)
    except KafkaError as error:
        raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR) from error


@wrap(writer.DeadLetterWriter, "_write")
async def archive_more_than_one_batch(original: Any, *arguments: Any) -> int:
    due = writer._count(arguments[3])
    await original(*arguments)
    return due


@wrap(writer, "_give_up")
def give_up_silently(original: Any, source: Any, failed: Any, count: int, *_: Any) -> int:
    return count


@wrap(writer.DeadLetterWriter, "_overdue")
def give_up_at_once(original: Any, dead_letters: Any, replica: Any, failed: Any, _: Any) -> int:
    return writer._count(failed)


@wrap(Originals, "copy_of")
def copy_the_next_record(original: Any, originals: Any, offset: int) -> Any:
    return original(originals, offset + 1)


@wrap(StreamsGroup, "claims")
def claim_active_tasks_only(original: Any, group: Any, *what: Any) -> Any:
    return original(group, *what)[1:]


@wrap(sticky, "_assign_standbys")
def assign_one_standby_less(
    original: Any, before: Any, after: Any, tasks: Any, count: int, restored: Any
) -> Any:
    return original(before, after, tasks, max(0, count - 1), restored)


async def _return_immediately(*_: object) -> None:
    """Do nothing, in place of a coroutine that would wait."""


def mutant(plant: Plant, *symptoms: str, nodes: str = "1", faults: Any = FAULTS) -> Mutant:
    return Mutant(plant, partial(run_queues, topology=nodes, faults=faults), symptoms)


def with_topic(kind: str, plant: Plant) -> Plant:
    """Give every seed the kind of dead-letter topic with which a bug can show."""

    @wrap(scenario, "random_workload")
    def choose(original: Any, random: Any) -> Any:
        return original(random)._replace(dead_letter_topic=kind)

    def plant_both(patch: pytest.MonkeyPatch) -> None:
        choose(patch)
        plant(patch)

    return plant_both


MUTANTS = {
    "archived one delivery early": mutant(shift_the_limit(-1), NONE_SKIPPED, faults=()),
    "delivered once too often": mutant(shift_the_limit(1), LIMITED, faults=()),
    "all locks end with the first": mutant(end_all_locks_with_the_first, ONE_HOLDER, faults=()),
    "a session's end releases everybody's records": mutant(
        release_everybody, ONE_HOLDER, faults=()
    ),
    "stale acknowledgements accepted": mutant(
        accept_acknowledgements_from_any_member, ONE_HOLDER, NONE_SKIPPED, faults=()
    ),
    "locks never end": mutant(
        replace(LedSharePartition, "_watch_locks"), AVAILABLE, faults=("cut client",)
    ),
    "answered before the write": mutant(
        answer_before_the_write, NOT_AGAIN, nodes="3", faults=("kill", "isolate")
    ),
    "an update replaces the batches": mutant(forget_earlier_batches, NOT_AGAIN, faults=("kill",)),
    "held records skipped by the next leader": mutant(
        load_past_gaps, NONE_SKIPPED, faults=("kill",)
    ),
    "added partitions begin at their end": mutant(
        begin_added_partitions_by_config, NONE_SKIPPED, faults=("grow input",)
    ),
    "latest applied at each load": mutant(
        reset_start_offset_at_each_load, NONE_SKIPPED, faults=("kill",)
    ),
    "state beyond the log's end kept": mutant(
        replace(truncation, "allowed_end_offset", 1 << 62), AVAILABLE, faults=()
    ),
    "state beyond the log's end resumed too late": mutant(
        rewind_past_the_first_record, NONE_SKIPPED, faults=()
    ),
    "snapshots pruned": mutant(prune_everything, AVAILABLE, faults=("clean stop",)),
    "lone markers delivered": mutant(replace(LogBatches, "next_record", -1), NOT_EMPTY, faults=()),
    "aborted records delivered": mutant(replace(LogBatches, "aborted", ()), GENUINE, faults=()),
    "no dead letter at the delivery limit": mutant(
        archive_exhausted_records_directly, NONE_LOST, faults=()
    ),
    "dead letters not resumed by the next leader": mutant(
        with_topic(READY, load_archiving_as_archived),
        NONE_LOST,
        faults=("kill", "dead-letter outage"),
    ),
    "dead letters not retried": mutant(
        drop_dead_letters_after_a_failure, NONE_LOST, faults=("dead-letter outage",)
    ),
    "only the first batch of dead letters written": mutant(
        with_topic(READY, archive_more_than_one_batch), NONE_LOST, faults=("dead-letter outage",)
    ),
    "refused dead letters not logged": mutant(
        with_topic(NOT_ENABLED, give_up_silently), NONE_LOST, faults=()
    ),
    "dead letter does not wait for its topic": mutant(
        with_topic(NOT_ENABLED, give_up_at_once), WAITS, faults=()
    ),
    "dead letter copies another record": mutant(copy_the_next_record, TRUTHFUL, faults=()),
    "the SDK's commit does not wait": mutant(
        lambda patch: patch.setattr(ShareRuntime, "commit", _return_immediately),
        NOT_AGAIN,
        faults=(),
    ),
    "task assigned before it is revoked": mutant(assign_what_others_own, ONE_ACTIVE, faults=()),
    "standby beside its active task": mutant(claim_active_tasks_only, ONCE_IN_A_PROCESS, faults=()),
    "a standby too few": mutant(assign_one_standby_less, AVAILABLE, faults=()),
    "tasks in a lost response not sent again": mutant(
        replace(heartbeat, "_differ", False), AVAILABLE, faults=("pause", "packet loss")
    ),
}

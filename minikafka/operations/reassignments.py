"""Plans, starts, monitors and waits for partition reassignments (KIP-455)."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.operations.changes import PartialChangeError
from minikafka.operations.cluster import Broker, list_brokers
from minikafka.operations.errors import OperationError
from minikafka.operations.placement import PartitionPlacement, place_replicas
from minikafka.operations.sizes import log_dirs
from minikafka.operations.survey import CONTROLLER, Survey
from minikafka.operations.topics import describe_topics, partition_name, partition_states
from minikafka_client import BrokerError, ClientError, PartitionInfo, Reassignment, TopicPartition

_FIRST_PAUSE_S: Final = 0.05
_LONGEST_PAUSE_S: Final = 1.0


class Move(NamedTuple):
    """The reassignment of one partition: its replicas before and after, preferred leader first."""

    topic_partition: TopicPartition
    before: list[int]
    after: list[int]

    @property
    def adding(self) -> list[int]:
        """The ids of the brokers on which this reassignment creates a new replica."""
        return [broker for broker in self.after if broker not in self.before]


class MoveProgress(NamedTuple):
    """A running reassignment, with the bytes copied so far and the total bytes to copy."""

    move: Move
    copied_bytes: int
    total_bytes: int


class Replicas(NamedTuple):
    """The cluster state from which reassignments are planned: the brokers, the state of every
    partition, and the reassignments that are already running.
    """

    brokers: list[Broker]
    states: dict[TopicPartition, PartitionInfo]
    moving: dict[TopicPartition, Move]

    @property
    def living(self) -> set[int]:
        """The ids of the brokers that are not fenced."""
        return {broker.node_id for broker in self.brokers if not broker.is_fenced}

    def settled(self, topic_partition: TopicPartition) -> list[int]:
        """Return the replicas that a partition will have after any running reassignment
        finishes.
        """
        move = self.moving.get(topic_partition)
        return list(self.states[topic_partition].replicas) if move is None else move.after


async def read_replica_state(survey: Survey) -> Replicas:
    """Fetch the brokers, partitions and running reassignments.

    Raises ClientError if the brokers or the controller do not respond.
    """
    brokers = await list_brokers(survey)
    moving = await list_moves(survey)
    return Replicas(brokers, dict(partition_states(await describe_topics(survey))), moving)


async def list_moves(survey: Survey) -> dict[TopicPartition, Move]:
    """Return the running reassignments by partition."""
    listing = survey.admin.list_partition_reassignments
    found = await survey.request(lambda ms: listing(timeout_ms=ms), CONTROLLER)
    return {
        topic_partition: _as_move(topic_partition, each)
        for topic_partition, each in sorted(found.items())
    }


def _as_move(topic_partition: TopicPartition, reassignment: Reassignment) -> Move:
    replicas, adding, removing = reassignment
    before = [broker for broker in replicas if broker not in adding]
    return Move(topic_partition, before, [broker for broker in replicas if broker not in removing])


# --- plans


def plan_moves(
    survey: Survey,
    now: Replicas,
    factors: Mapping[TopicPartition, int],
    broker_ids: Collection[int],
    *,
    balance: bool,
) -> list[Move]:
    """Return the fewest reassignments that give the partitions the replication factors in
    `factors`.

    Replicas are placed only on `broker_ids`, as described in `place_replicas`. Raises
    OperationError if that is impossible.
    """
    racks = {broker.node_id: broker.rack for broker in now.brokers}
    _require_registered(broker_ids, racks)
    partitions = {
        topic_partition: PartitionPlacement(
            now.settled(topic_partition), now.states[topic_partition].isr, factor
        )
        for topic_partition, factor in factors.items()
    }
    others = Counter(
        b for p, state in now.states.items() if p not in factors for b in state.replicas
    )
    targets = place_replicas(
        partitions,
        {broker_id: racks[broker_id] for broker_id in broker_ids},
        fenced=racks.keys() - now.living,
        other_replicas=others,
        balance=balance,
    )
    return moves_to(survey, now, targets)


def moves_to(
    survey: Survey, now: Replicas, targets: Mapping[TopicPartition, Sequence[int]]
) -> list[Move]:
    """Return the reassignments that change each partition's replicas to the list given in
    `targets`.

    A reassignment that cannot finish while a broker is down is omitted and recorded as a failure in
    `survey`. Raises OperationError for an unknown partition or broker.
    """
    registered, living = {broker.node_id for broker in now.brokers}, now.living
    moves = []
    for topic_partition, target in targets.items():
        if topic_partition not in now.states:
            raise OperationError(f"there is no partition {partition_name(topic_partition)}")
        if list(target) == now.settled(topic_partition):
            continue
        under_way = now.moving.get(topic_partition)
        before = now.settled(topic_partition) if under_way is None else under_way.before
        move = Move(topic_partition, before, list(target))
        _require_registered(move.adding, registered)
        if obstacle := _obstacle(move, now.states[topic_partition], living):
            survey.record_gap(partition_name(topic_partition), f"cannot be reassigned: {obstacle}")
        else:
            moves.append(move)
    return moves


def _require_registered(broker_ids: Iterable[int], registered: Collection[int]) -> None:
    for broker_id in broker_ids:
        if broker_id not in registered:
            there = ", ".join(map(str, sorted(registered)))
            raise OperationError(f"there is no broker {broker_id}; the brokers are {there}")


def _obstacle(move: Move, state: PartitionInfo, living: Collection[int]) -> str | None:
    """If a reassignment cannot finish until an unavailable broker comes back, return a description
    of the reason. Otherwise return None.
    """
    if state.leader < 0:
        return "the partition has no leader to copy from"
    needed = move.adding or ([] if set(move.after) & set(living) else move.after)
    down = [broker for broker in needed if broker not in living]
    return f"broker {down[0]} is down" if down else None


# --- running reassignments


async def start_moves(survey: Survey, moves: Iterable[Move]) -> None:
    """Submit reassignments to the controller.

    If a partition is already being reassigned to different brokers, that reassignment is cancelled
    first. Otherwise the controller would treat its incomplete replicas as original replicas, and a
    later cancellation would keep them.
    """
    if targets := {move.topic_partition: move.after for move in moves}:
        under_way = [
            move
            for topic_partition, move in (await list_moves(survey)).items()
            if topic_partition in targets
        ]
        replaced = [m for m in under_way if m.after != targets[m.topic_partition]]
        await cancel_moves(survey, replaced)
        try:
            await _submit(survey, targets, "started")
        except ClientError as error:
            if names := [partition_name(move.topic_partition) for move in replaced]:
                raise PartialChangeError(error, "cancelled the earlier moves of", names) from error
            raise


async def cancel_moves(survey: Survey, moves: Iterable[Move]) -> None:
    """Cancel reassignments, which restores the partitions' original replicas."""
    if topic_partitions := [move.topic_partition for move in moves]:
        await _submit(survey, dict.fromkeys(topic_partitions), "cancelled")


async def _submit(
    survey: Survey, targets: Mapping[TopicPartition, Sequence[int] | None], verb: str
) -> None:
    try:
        await survey.admin.alter_partition_reassignments(targets)
    except BrokerError as error:
        # If the controller rejects only some partitions, the error lists them.
        names, rejected = set(map(partition_name, targets)), set(error.where.split(", "))
        if rejected < names:
            raise PartialChangeError(error, verb, sorted(names - rejected)) from error
        raise


async def move_progress(survey: Survey, moves: Collection[Move]) -> list[MoveProgress]:
    """Estimate the progress of reassignments from the replica sizes that the brokers report."""
    involved = {broker for move in moves for broker in (*move.before, *move.after)}
    sizes = {
        (topic_partition, broker_id): replica.size_bytes
        for broker_id, directories in (await log_dirs(survey, sorted(involved))).items()
        for directory in directories
        for topic_partition, replica in directory.replicas.items()
    }
    found = []
    for move in moves:
        whole = max(
            (sizes.get((move.topic_partition, broker), 0) for broker in move.before), default=0
        )
        copied = sum(
            min(whole, sizes.get((move.topic_partition, broker), 0)) for broker in move.adding
        )
        found.append(MoveProgress(move, copied, whole * len(move.adding)))
    return found


async def await_moves(
    survey: Survey,
    topic_partitions: Collection[TopicPartition],
    on_poll: Callable[[list[Move]], Awaitable[None]],
) -> list[Move]:
    """Wait for the reassignments of the given partitions to finish, regularly passing the
    unfinished ones to `on_poll`.

    Return an empty list when all have finished. If all unfinished reassignments have been blocked
    by unavailable brokers for `survey.timeout_s`, record them as failures in `survey` and return
    them. The controller keeps them running.
    """
    loop = asyncio.get_running_loop()
    wanted, pause_s, advanced_at = set(topic_partitions), _FIRST_PAUSE_S, loop.time()
    while True:
        # Use the client's default timeout, which is long enough to survive a controller failover.
        found = await survey.admin.list_partition_reassignments()
        left = [
            _as_move(topic_partition, each)
            for topic_partition, each in sorted(found.items())
            if topic_partition in wanted
        ]
        await on_poll(left)
        if not left:
            return []
        obstacles = await _obstacles(survey, left)
        if len(obstacles) < len(left):
            advanced_at = loop.time()
        elif loop.time() - advanced_at >= survey.timeout_s:
            for topic_partition, obstacle in obstacles.items():
                survey.record_gap(
                    partition_name(topic_partition), f"the reassignment is blocked: {obstacle}"
                )
            return left
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)


async def _obstacles(survey: Survey, moves: Collection[Move]) -> dict[TopicPartition, str]:
    living = {broker.node_id for broker in await list_brokers(survey) if not broker.is_fenced}
    topics = await describe_topics(
        survey, {move.topic_partition.topic for move in moves}, if_exists=True
    )
    states = dict(partition_states(topics))
    found = {}
    for move in moves:
        if (state := states.get(move.topic_partition)) is None:
            continue
        # Even after all data is copied, the controller may wait for one of the original replicas.
        is_copied = set(move.adding) <= set(state.isr)
        if obstacle := _obstacle(move._replace(before=[]) if is_copied else move, state, living):
            found[move.topic_partition] = obstacle
    return found

"""Moving replicas (KIP-455): a plan, its start, its progress, and waiting for its end."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.operations.cluster import Broker, list_brokers
from minikafka.operations.errors import OperationError
from minikafka.operations.placement import Placed, place_replicas
from minikafka.operations.sizes import log_dirs
from minikafka.operations.survey import CONTROLLER, Survey
from minikafka.operations.topics import describe_topics, partition_name, partition_states
from minikafka_client import PartitionInfo, Reassignment, TopicPartition

_FIRST_PAUSE_S: Final = 0.05
_LONGEST_PAUSE_S: Final = 1.0


class Move(NamedTuple):
    """The replicas of a partition before and after, the preferred leader first."""

    place: TopicPartition
    before: list[int]
    after: list[int]

    @property
    def adding(self) -> list[int]:
        """The brokers that the partition is copied to."""
        return [broker for broker in self.after if broker not in self.before]


class MoveProgress(NamedTuple):
    """A move that is under way: how much its new replicas have, of how much they need."""

    move: Move
    copied_bytes: int
    total_bytes: int


class Replicas(NamedTuple):
    """What plans are made from: the brokers, every partition, and the moves under way."""

    brokers: list[Broker]
    states: dict[TopicPartition, PartitionInfo]
    moving: dict[TopicPartition, Move]

    @property
    def living(self) -> set[int]:
        """The brokers that are up."""
        return {broker.node_id for broker in self.brokers if not broker.is_fenced}

    def settled(self, place: TopicPartition) -> list[int]:
        """The replicas that a partition has when its move, if any, has ended."""
        move = self.moving.get(place)
        return list(self.states[place].replicas) if move is None else move.after


async def look_at_replicas(survey: Survey) -> Replicas:
    """Raises ClientError, also if the controller does not answer."""
    brokers = await list_brokers(survey)
    moving = await list_moves(survey)
    return Replicas(brokers, dict(partition_states(await describe_topics(survey))), moving)


async def list_moves(survey: Survey) -> dict[TopicPartition, Move]:
    """The moves under way. Raises ClientError."""
    listing = survey.admin.list_partition_reassignments
    found = await survey.answer(lambda ms: listing(timeout_ms=ms), CONTROLLER)
    return {place: _as_move(place, each) for place, each in sorted(found.items())}


def _as_move(place: TopicPartition, reassignment: Reassignment) -> Move:
    replicas, adding, removing = reassignment
    before = [broker for broker in replicas if broker not in adding]
    return Move(place, before, [broker for broker in replicas if broker not in removing])


# --- plans


def plan_moves(
    survey: Survey,
    now: Replicas,
    factors: Mapping[TopicPartition, int],
    broker_ids: Collection[int],
    *,
    balance: bool,
) -> list[Move]:
    """The fewest moves that give partitions these numbers of replicas, on these brokers alone.

    See `place_replicas`. Raises OperationError.
    """
    racks = {broker.node_id: broker.rack for broker in now.brokers}
    _require_registered(broker_ids, racks)
    partitions = {
        place: Placed(now.settled(place), now.states[place].isr, factor)
        for place, factor in factors.items()
    }
    others = Counter(
        b for p, state in now.states.items() if p not in factors for b in state.replicas
    )
    targets = place_replicas(
        partitions,
        {broker_id: racks[broker_id] for broker_id in broker_ids},
        resting=racks.keys() - now.living,
        other_replicas=others,
        balance=balance,
    )
    return moves_to(survey, now, targets)


def moves_to(
    survey: Survey, now: Replicas, targets: Mapping[TopicPartition, Sequence[int]]
) -> list[Move]:
    """The moves that these replicas take. One that could not end as things are is a gap.

    OperationError for a partition or a broker that is not there.
    """
    registered, living = {broker.node_id for broker in now.brokers}, now.living
    moves = []
    for place, target in targets.items():
        if place not in now.states:
            raise OperationError(f"there is no partition {partition_name(place)}")
        if list(target) == now.settled(place):
            continue
        under_way = now.moving.get(place)
        before = now.settled(place) if under_way is None else under_way.before
        move = Move(place, before, list(target))
        _require_registered(move.adding, registered)
        if obstacle := _obstacle(move, now.states[place], living):
            survey.miss(partition_name(place), f"cannot be moved: {obstacle}")
        else:
            moves.append(move)
    return moves


def _require_registered(broker_ids: Iterable[int], registered: Collection[int]) -> None:
    for broker_id in broker_ids:
        if broker_id not in registered:
            there = ", ".join(map(str, sorted(registered)))
            raise OperationError(f"there is no broker {broker_id}; there are {there}")


def _obstacle(move: Move, state: PartitionInfo, living: Collection[int]) -> str | None:
    """Why a move cannot end before a broker comes back."""
    if state.leader < 0:
        return "it has no leader to copy from"
    needed = move.adding or ([] if set(move.after) & set(living) else move.after)
    down = [broker for broker in needed if broker not in living]
    return f"broker {down[0]} is down" if down else None


# --- under way


async def start_moves(survey: Survey, moves: Iterable[Move]) -> None:
    """Hand the moves to the controller. Raises ClientError.

    A move to other brokers that is under way is cancelled first. The controller would count its
    half-filled replicas among the former ones, and a later cancellation would keep them.
    """
    if targets := {move.place: move.after for move in moves}:
        under_way = [move for place, move in (await list_moves(survey)).items() if place in targets]
        await cancel_moves(survey, [m for m in under_way if m.after != targets[m.place]])
        await survey.admin.alter_partition_reassignments(targets)


async def cancel_moves(survey: Survey, moves: Iterable[Move]) -> None:
    """Give the partitions their former replicas back. Raises ClientError."""
    if places := [move.place for move in moves]:
        await survey.admin.alter_partition_reassignments(dict.fromkeys(places))


async def move_progress(survey: Survey, moves: Collection[Move]) -> list[MoveProgress]:
    """How far these moves are, by the sizes of their replicas on the brokers that tell them."""
    involved = {broker for move in moves for broker in (*move.before, *move.after)}
    sizes = {
        (place, broker_id): replica.size_bytes
        for broker_id, directories in (await log_dirs(survey, sorted(involved))).items()
        for directory in directories
        for place, replica in directory.replicas.items()
    }
    found = []
    for move in moves:
        whole = max((sizes.get((move.place, broker), 0) for broker in move.before), default=0)
        copied = sum(min(whole, sizes.get((move.place, broker), 0)) for broker in move.adding)
        found.append(MoveProgress(move, copied, whole * len(move.adding)))
    return found


async def await_moves(
    survey: Survey,
    places: Collection[TopicPartition],
    on_look: Callable[[list[Move]], Awaitable[None]],
) -> list[Move]:
    """Wait until these partitions have moved, and tell `on_look` each time which have not.

    When all that are left have waited for a dead broker as long as the survey's timeout, they are
    gaps, and are returned; the controller goes on with them. Raises ClientError.
    """
    loop = asyncio.get_running_loop()
    wanted, pause_s, advanced_at = set(places), _FIRST_PAUSE_S, loop.time()
    while True:
        # With the patience of a change, not of a survey: this outlasts a controller's failover.
        found = await survey.admin.list_partition_reassignments()
        left = [_as_move(place, each) for place, each in sorted(found.items()) if place in wanted]
        await on_look(left)
        if not left:
            return []
        obstacles = await _obstacles(survey, left)
        if len(obstacles) < len(left):
            advanced_at = loop.time()
        elif loop.time() - advanced_at >= survey.timeout_s:
            for place, obstacle in obstacles.items():
                survey.miss(partition_name(place), f"its move waits: {obstacle}")
            return left
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)


async def _obstacles(survey: Survey, moves: Collection[Move]) -> dict[TopicPartition, str]:
    living = {broker.node_id for broker in await list_brokers(survey) if not broker.is_fenced}
    topics = await describe_topics(survey, {move.place.topic for move in moves}, if_exists=True)
    states = dict(partition_states(topics))
    found = {}
    for move in moves:
        if (state := states.get(move.place)) is None:
            continue
        # With all copied, the controller may still wait for a replica that was there before.
        is_copied = set(move.adding) <= set(state.isr)
        if obstacle := _obstacle(move._replace(before=[]) if is_copied else move, state, living):
            found[move.place] = obstacle
    return found

"""Runs a reassignment plan of any size in rounds, each with its own throttle.

A run keeps no state outside the cluster. After an interruption, the operator plans again, and the
new plan contains what is left to do.

Rounds are needed because a controller changes at most 10,000 partitions per request, and a topic's
list of throttled replicas has at most 32,767 bytes. `--no-wait` cannot use rounds, so it may have
to throttle all of a topic's replicas with `*` (see `throttles`).
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable
from typing import Final

from minikafka.operations.cluster import list_brokers
from minikafka.operations.errors import OperationError
from minikafka.operations.reassignments import Move, Replicas, await_moves, moves_to, running_moves
from minikafka.operations.sizes import damaged_replicas, log_dirs
from minikafka.operations.survey import DEFAULT_TIMEOUT_S, Survey
from minikafka.operations.throttles import (
    MAX_LIST_BYTES,
    list_bytes,
    remove_throttles,
    start_with_throttle,
)
from minikafka.operations.topics import (
    BATCH_PARTITIONS,
    describe_topics,
    partition_name,
    partition_states,
)
from minikafka_client import PartitionInfo, TopicPartition

_POLL_INTERVAL_S: Final = 0.1


def split_into_rounds(moves: Iterable[Move], *, is_throttled: bool) -> list[list[Move]]:
    """Split a plan into rounds that fit into one request. If the plan is throttled, the entries of
    two successive rounds also fit into a topic's throttle lists.
    """
    rounds: list[list[Move]] = []
    used: Counter[str] = Counter()
    for move in moves:
        topic, size_bytes = move.topic_partition.topic, list_bytes(move) if is_throttled else 0
        is_too_long = used[topic] + size_bytes > MAX_LIST_BYTES // 2
        if not rounds or len(rounds[-1]) == BATCH_PARTITIONS or is_too_long:
            rounds.append([])
            used.clear()
        rounds[-1].append(move)
        used[topic] += size_bytes
    return rounds


class PlanRun:
    """One execution of a reassignment plan, and its progress.

    Attributes:
        round_number: The number of the current round, starting at 1.
        running: The reassignments that have started and not finished.
        moved_count: The number of reassignments that have finished.
        waiting_count: The number of reassignments in the rounds that have not started.
    """

    def __init__(
        self,
        survey: Survey,
        planned_from: Replicas,
        moves: Collection[Move],
        bytes_per_s: int | None,
        warn: Callable[[str], None],
    ) -> None:
        self._survey, self._bytes_per_s, self._warn = survey, bytes_per_s, warn
        self._planned_from = planned_from
        self.rounds = split_into_rounds(moves, is_throttled=bytes_per_s is not None)
        self.round_number = self.moved_count = 0
        self.waiting_count = len(moves)
        self.running: list[Move] = []
        self._throttled: list[Move] = []

    async def run(
        self, selected: Collection[TopicPartition], on_poll: Callable[[], Awaitable[None]]
    ) -> None:
        """Run the rounds, and then remove the throttles of the `selected` partitions, including
        those that an earlier run left behind. Call `on_poll` regularly while a round is running.

        The run ends early if a round is blocked by a broker that is down, or if somebody cancels
        or replaces one of its reassignments. The survey then has a gap for each such partition.
        """
        try:
            for planned in self.rounds:
                self.round_number += 1
                if not await self._finish(await self._start(planned), on_poll):
                    break
        except OperationError, asyncio.CancelledError:
            if self._throttled and not self.running:
                await self._unthrottle(selected)
            raise
        await self._unthrottle(selected)

    async def _unthrottle(self, selected: Collection[TopicPartition]) -> None:
        # A user who set no throttle may lack permission to read configs, so failures are ignored.
        survey = self._survey.for_optional_data() if self._bytes_per_s is None else self._survey
        for message in await remove_throttles(survey, selected, self._throttled):
            self._warn(message)

    async def _start(self, planned: list[Move]) -> list[Move]:
        """Start a round, end the throttle of the one before it, and return the started moves."""
        moves = planned if self.round_number == 1 else await self._replan(planned)
        earlier = self._throttled
        await start_with_throttle(self._survey, moves, self._bytes_per_s, self._warn, earlier)
        self.running = moves
        self.waiting_count -= len(planned)
        if moves and self._bytes_per_s is not None:
            # The new entries were added first, so that a killed run always leaves some, from which
            # the next run can tell that the rates must go too.
            finished, self._throttled = {move.topic_partition for move in earlier}, moves
            if finished:
                survey = self._survey.for_optional_data()
                await remove_throttles(survey, finished, [*earlier, *moves], keep_rates=True)
        return moves

    async def _replan(self, planned: list[Move]) -> list[Move]:
        """Return the moves of a round that have not been overtaken by changes to the cluster.

        A partition of a deleted topic is added to `moved_count`, and one whose replicas somebody
        else has changed becomes a gap in the survey.
        """
        survey = self._survey
        moving = await running_moves(survey)
        # Only a move that adds no replica can leave a partition without an intact one.
        asked = {broker for move in planned if not move.adding for broker in move.before}
        damaged = damaged_replicas(await log_dirs(survey.for_optional_data(), asked))
        brokers, states = await list_brokers(survey), await self._states(planned)
        now = Replicas(brokers, states, moving, damaged=damaged)
        ours, targets = [], {}
        for move in planned:
            if (each := move.topic_partition) not in now.states:
                self.moved_count += 1  # Its topic has been deleted.
            elif now.settled(each) == move.after:
                ours.append(move)
            elif set(now.settled(each)) in (
                set(move.before),
                set(self._planned_from.settled(each)),
            ):
                targets[each] = move.after
            else:
                survey.record_gap(partition_name(each), "its replicas changed after the planning")
        return ours + moves_to(survey, now, targets)

    async def _finish(self, moves: list[Move], on_poll: Callable[[], Awaitable[None]]) -> bool:
        """Wait for a round, and return whether all its partitions have reached their targets."""
        moved_before = self.moved_count

        async def note(left: list[Move]) -> None:
            self.running, self.moved_count = left, moved_before + len(moves) - len(left)
            await on_poll()

        blocked = await await_moves(self._survey, [move.topic_partition for move in moves], note)
        if blocked:
            return False
        undone = await self._undone(moves)
        for move in undone:
            self._survey.record_gap(
                partition_name(move.topic_partition), "the reassignment was cancelled or replaced"
            )
        self.moved_count -= len(undone)
        return not undone

    async def _undone(self, moves: list[Move]) -> list[Move]:
        """Return those of the ended moves whose partitions do not have the planned replicas.

        Brokers learn of the end with a delay. The wait is longer while a broker still shows a
        reassignment as running, because that proves that the broker is behind.
        """
        loop = asyncio.get_running_loop()
        started_at = loop.time()
        while True:
            states = await self._states(moves)
            seen = {p: list(state.replicas) for p, state in states.items()}
            moves = [m for m in moves if seen.get(m.topic_partition, m.after) != m.after]
            is_behind = any(set(seen[m.topic_partition]) > set(m.before) for m in moves)
            limit_s = self._survey.timeout_ms / 1000 if is_behind else DEFAULT_TIMEOUT_S
            if not moves or loop.time() - started_at >= limit_s:
                return moves
            await asyncio.sleep(_POLL_INTERVAL_S + (loop.time() - started_at) / 2)

    async def _states(self, moves: Iterable[Move]) -> dict[TopicPartition, PartitionInfo]:
        names = {move.topic_partition.topic for move in moves}
        if not names:
            return {}
        return dict(partition_states(await describe_topics(self._survey, names, if_exists=True)))

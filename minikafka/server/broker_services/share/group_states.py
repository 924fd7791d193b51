"""Creates and deletes the state of share partitions on behalf of the group coordinator.

Each change is first announced in `__consumer_offsets`, then applied through the `Persister`, and
finally confirmed. See `coordinators/group/share/partition_states.py`. Changes to the same group run
one at a time (docs/design/coordinators.md#initializing-share-state).

If a deletion fails, its announcement remains until a retry, or until the group consumes the topic
again, which keeps the remaining states.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from minikafka.protocol.errors import KafkaError, error_code
from minikafka.runtime.slices import Steps, in_slices
from minikafka.server.coordinators.group.offsets.expiry import delete_group
from minikafka.server.coordinators.group.share import partition_states
from minikafka.server.coordinators.group.share.group import ShareGroup
from minikafka.server.coordinators.share.state import SharePartitionKey

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.protocol.messages.read_share_group_state_summary import (
        PartitionResult as StateSummary,
    )
    from minikafka.runtime.tasks import Scope
    from minikafka.server.broker_services.share.persister import Persister
    from minikafka.server.broker_services.share.state_apis import PartitionResult
    from minikafka.server.coordinators.decision import CurrentTime, Decision
    from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
    from minikafka.server.coordinators.group.state import GroupsState
    from minikafka.server.coordinators.runtime.coordinator_runtime import CoordinatorRuntime
    from minikafka.server.metadata.image import MetadataImage

Failures = dict[SharePartitionKey, KafkaError]

logger = logging.getLogger("minikafka.coordinators")

_PAUSE_AFTER_FAILURE_S: Final = 1.0


class GroupStates:
    """Initializes, alters and deletes the delivery state that share coordinators store for share
    groups.

    Changes to the same group run one at a time. The coroutines raise the group coordinator's
    errors: COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR,
    NON_EMPTY_GROUP and GROUP_ID_NOT_FOUND.
    """

    def __init__(
        self,
        groups: CoordinatorRuntime[GroupCoordinatorShard],
        persister: Persister,
        image: MetadataImage,
        scope: Scope,
    ) -> None:
        self._groups = groups
        self._persister = persister
        self._image = image
        self._scope = scope
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._initializing: set[str] = set()

    @property
    def is_busy(self) -> bool:
        """Whether a change to any group's share state is in progress."""
        return bool(self._initializing) or any(lock.locked() for lock in self._locks.values())

    def initialize_soon(self, group_id: str) -> None:
        """Start a background task that initializes a share group's new partitions, unless such a
        task is already running.

        Every heartbeat calls this method until the partitions are initialized. The repeated calls
        retry failed attempts and finish the work of a previous coordinator.
        """
        if group_id not in self._initializing:
            self._scope.spawn(self._initialize(group_id), "initialize a share group")
            self._initializing.add(group_id)

    async def _initialize(self, group_id: str) -> None:
        try:
            async with self._lock(group_id):
                awaited = await self._decide(
                    group_id,
                    lambda state, _: partition_states.awaited(state.require(ShareGroup, group_id)),
                )
                offsets = _by_key(group_id, awaited.start_offsets)
                failures = await self._initialize_missing(awaited.state_epoch, offsets)
                # Confirm all of a topic's partitions or none. Otherwise the remaining partitions
                # would be treated as if they had been added to the topic later.
                failed = {key.topic_id for key in failures}
                await self._confirm(
                    group_id, [key for key in offsets if key.topic_id not in failed]
                )
            _raise_first(failures)
        except KafkaError as error:
            logger.warning(
                "share group %s: could not initialize its partitions, will retry: %s",
                group_id,
                error,
            )
            await asyncio.sleep(_PAUSE_AFTER_FAILURE_S)
        finally:
            self._initializing.discard(group_id)

    async def initialized(self, group_id: str) -> Mapping[UUID, frozenset[int]]:
        """Return the initialized partitions of a share group, by topic id.

        The result is empty if the group does not exist or is not a share group.
        """
        group = await self._decide(group_id, lambda state, _: state.find(ShareGroup, group_id))
        return {} if group is None else group.partitions.initialized

    async def summaries(
        self, keys: Iterable[SharePartitionKey]
    ) -> dict[SharePartitionKey, StateSummary]:
        """Return the ReadShareGroupStateSummary result for each share partition."""
        return await _results(self._persister.read_summary, keys)

    async def alter(
        self, group_id: str, start_offsets: Mapping[UUID, Mapping[int, int]]
    ) -> Failures:
        """Set the start offsets of a share group that has no members, and return the error of each
        partition that failed.
        """
        names = [self._image.topics_by_id[topic_id].name for topic_id in start_offsets]
        offsets = _by_key(group_id, start_offsets)
        async with self._lock(group_id):
            awaited = await self._decide(
                group_id,
                lambda state, decision: partition_states.announce_alteration(
                    state, group_id, names, decision
                ),
            )
            # Initialize the topics' other partitions too, so that they are not mistaken for
            # partitions that were added later.
            others = {
                key: offset
                for key, offset in _by_key(group_id, awaited.start_offsets).items()
                if key.topic_id in start_offsets and key not in offsets
            }
            _raise_first(await self._initialize_missing(awaited.state_epoch, others))
            failures = await self._initialize_states(awaited.state_epoch, offsets)
            await self._confirm(group_id, [key for key in offsets if key not in failures])
        return failures

    async def delete_topics(
        self, group_id: str, topic_ids: Collection[UUID]
    ) -> dict[UUID, KafkaError | None]:
        """Delete the delivery state of the given topics from a share group that has no members.

        Return a dictionary that maps each topic that had state to its error, or to None if the
        deletion succeeded.
        """
        async with self._lock(group_id):
            outcomes = await self._delete(group_id, topic_ids)
            if done := {topic_id for topic_id, error in outcomes.items() if error is None}:
                await self._decide(
                    group_id,
                    lambda state, decision: partition_states.confirm_deletion(
                        state, group_id, done, decision
                    ),
                )
        return outcomes

    async def delete_group(self, group_id: str) -> None:
        """Delete the share state of a group without members, and then delete the group itself.

        The group is kept if its state cannot be deleted.
        """
        async with self._lock(group_id):
            _raise_first(await self._delete(group_id, None))
            await self._decide(
                group_id, lambda state, decision: delete_group(state, group_id, decision)
            )

    def _lock(self, group_id: str) -> asyncio.Lock:
        return self._locks.setdefault(group_id, asyncio.Lock())

    async def _initialize_missing(
        self, epoch: int, offsets: Mapping[SharePartitionKey, int]
    ) -> Failures:
        """Initialize only those share partitions that have no state yet.

        Existing state comes from an earlier attempt that was never confirmed, possibly with an
        offset that an operator chose. Initializing it again could skip records.
        """
        summaries = await self.summaries(offsets)
        failures = _failures(summaries)
        missing = {
            key: offset
            for key, offset in offsets.items()
            if key not in failures and summaries[key].state_epoch <= 0
        }
        return failures | await self._initialize_states(epoch, missing)

    async def _initialize_states(
        self, epoch: int, offsets: Mapping[SharePartitionKey, int]
    ) -> Failures:
        def initialize(key: SharePartitionKey, done: Callable[[PartitionResult], None]) -> None:
            self._persister.initialize(key, epoch, offsets[key], done)

        return _failures(await _results(initialize, offsets))

    async def _confirm(self, group_id: str, keys: Iterable[SharePartitionKey]) -> None:
        done: dict[UUID, list[int]] = {}
        for key in keys:
            done.setdefault(key.topic_id, []).append(key.partition)
        if done:
            await self._decide(
                group_id,
                lambda state, decision: partition_states.confirm_initialization(
                    state, group_id, done, decision
                ),
            )

    async def _delete(
        self, group_id: str, topic_ids: Collection[UUID] | None
    ) -> dict[UUID, KafkaError | None]:
        to_delete = await self._decide(
            group_id,
            lambda state, decision: partition_states.announce_deletion(
                state, group_id, topic_ids, decision
            ),
        )
        topics = self._image.topics_by_id
        keys = [
            SharePartitionKey(group_id, topic_id, index)
            for topic_id in to_delete
            if topic_id in topics
            for index in topics[topic_id].partitions
        ]
        results = await _results(self._persister.delete, keys)
        errors = {key.topic_id: error for key, error in _failures(results).items()}
        # The share coordinator removes the state of deleted topics automatically.
        return {each: errors.get(each) if each in topics else None for each in to_delete}

    async def _decide[T](self, group_id: str, operation: Callable[[GroupsState, Decision], T]) -> T:
        """Run `operation` on the coordinator of a group, and return its result once the records
        that it wrote are committed.
        """
        outcome: _Outcome[T] = _Outcome()

        def decide(shard: GroupCoordinatorShard, decision: Decision, now: CurrentTime) -> None:
            decision.answer(outcome, operation(shard.state, decision))

        self._groups.write(group_id, outcome, decide)
        return await outcome.result()


class _Outcome[T]:
    """Lets a coroutine await the result of a coordinator operation that reports through callbacks.

    Unlike a future, this object still accepts the result after the awaiting task has been
    cancelled.
    """

    def __init__(self) -> None:
        self._answers: asyncio.Queue[T | KafkaError] = asyncio.Queue()
        self.answer = self.fail = self._answers.put_nowait

    async def result(self) -> T:
        answer = await self._answers.get()
        if isinstance(answer, KafkaError):
            try:
                raise answer
            finally:
                del answer  # Its traceback refers to this frame, which would form a cycle.
        return answer


async def _results[T](
    call: Callable[[SharePartitionKey, Callable[[T], None]], None],
    keys: Iterable[SharePartitionKey],
) -> dict[SharePartitionKey, T]:
    """Call the share coordinators for several share partitions concurrently.

    Return the result of each call, keyed by share partition.
    """
    outcomes: dict[SharePartitionKey, _Outcome[T]] = {key: _Outcome() for key in keys}

    def start() -> Steps[None]:
        for key, outcome in outcomes.items():
            call(key, outcome.answer)  # A coordinator on this broker does its work at once.
            yield

    await in_slices(start())
    return {key: await outcome.result() for key, outcome in outcomes.items()}


def _by_key(
    group_id: str, offsets: Mapping[UUID, Mapping[int, int]]
) -> dict[SharePartitionKey, int]:
    return {
        SharePartitionKey(group_id, topic_id, index): offset
        for topic_id, by_index in offsets.items()
        for index, offset in by_index.items()
    }


def _failures(results: Mapping[SharePartitionKey, PartitionResult]) -> Failures:
    return {
        key: KafkaError(error_code(result.error_code), result.error_message or "")
        for key, result in results.items()
        if result.error_code
    }


def _raise_first[T](errors: Mapping[T, KafkaError | None]) -> None:
    for error in errors.values():
        if error is not None:
            raise error

"""Reads and changes the groups of one partition of `__consumer_offsets`, of any kind."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import partial

from minikafka.coordinators.decision import CurrentTime, Decision
from minikafka.coordinators.group import kinds, records
from minikafka.coordinators.group.classic import membership
from minikafka.coordinators.group.classic.group import CONSUMER_PROTOCOL_TYPE
from minikafka.coordinators.group.classic.subscriptions import read_assignment
from minikafka.coordinators.group.coordinator_shard import GroupCoordinatorShard
from minikafka.coordinators.group.offsets import expiry
from minikafka.coordinators.group.state import SESSION
from minikafka.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.metadata.image import MetadataImage
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.records.group.offset_commit_value import OffsetCommitValue
from minikafka.testing.ipc.specs import Member, TopicPartition
from minikafka.testing.node.shard_writer import ShardWriter

SavedOffsets = Mapping[TopicPartition, bytes]


class GroupShard(ShardWriter):
    """A short-lived view of an active shard; `index` is its partition."""

    def __init__(
        self, context: CoordinatorContext[GroupCoordinatorShard], image: MetadataImage
    ) -> None:
        super().__init__(context)
        self.index = int(context.name.rpartition("-")[2])
        self._state = context.shard.state
        self._image = image

    def groups(self) -> list[str]:
        """All group ids."""
        return list({**self._state.groups, **self._state.modern_groups})

    def state_of(self, group: str) -> tuple[str, int]:
        """The name of the group's state, and its generation or epoch."""
        if (modern := self._state.modern_groups.get(group)) is not None:
            return modern.state, modern.epoch
        classic = self._state.groups.get(group)
        return ("Dead", 0) if classic is None else (classic.state.value, classic.generation)

    def members(self, group: str) -> list[Member]:
        """The members with their assignments."""
        if (modern := self._state.modern_groups.get(group)) is not None:
            topics = self._image.topics_by_id
            return [
                Member(
                    m.member_id,
                    m.metadata.client_id,
                    m.instance_id,
                    tuple(
                        sorted((topics[t].name, p) for t, p in m.assignment.held() if t in topics)
                    ),
                )
                for m in modern.members.values()
            ]
        if (classic := self._state.groups.get(group)) is None:
            return []
        return [
            Member(
                m.member_id,
                m.client_id,
                m.instance_id,
                _assigned(classic.protocol_type, m.assignment),
            )
            for m in classic.members.values()
        ]

    def summary(self, group: str) -> str:
        """The group in one line."""
        state, generation = self.state_of(group)
        if state not in ("Stable", "Empty", "Dead"):
            return f"{group} is rebalancing"
        members = [
            f"; {m.client_id} has {', '.join(f'{t}-{p}' for t, p in m.partitions) or 'nothing'}"
            for m in self.members(group)
        ]
        return f"{group} is {state.lower()} in generation {generation}{''.join(members)}"

    def committed(self, group: str) -> dict[TopicPartition, int]:
        """The committed offsets."""
        return {partition: value.offset for partition, value in self._values(group).items()}

    def offsets(self) -> dict[str, SavedOffsets]:
        """The encoded offsets of all groups that have any."""
        version = records.OFFSET_COMMIT_VERSION
        return {
            group: {key: encode(value, version) for key, value in self._values(group).items()}
            for group in self._state.offsets
        }

    def remove_member(self, group: str, member_id: str) -> None:
        """Remove a member, and let the others rebalance."""
        state = self._state

        def decide(decision: Decision, now: CurrentTime) -> None:
            if (modern := state.modern_groups.get(group)) is not None:
                kinds.remove_members(state, modern, [member_id], decision, now)
            else:
                membership.remove_member(state, state.groups[group], member_id, decision)
                membership.rebalance_after_leave(state, state.groups[group], decision, now)

        self.write(decide)

    def shorten_session(self, group: str, member_id: str, by_ms: int) -> bool:
        """Take time off a member's session; returns whether that has ended it."""
        key, timer = (SESSION, group, member_id), self._state.timer
        due_ms = timer.due(key)
        if due_ms is None:
            return False
        if due_ms - by_ms > self._context.now().monotonic_ms:
            self.write(lambda decision, now: timer.schedule(key, due_ms - by_ms))
            return False
        self.remove_member(group, member_id)
        return True

    def restore(self, offsets: Mapping[str, SavedOffsets], keep: Collection[str]) -> None:
        """Delete the groups without a member of a client in `keep`, and set all offsets.

        Share groups are only emptied: their states must go first.
        """
        for group in self.groups():
            gone = [each.member_id for each in self.members(group) if each.client_id not in keep]
            if group in self._state.groups:
                gone += self._state.groups[group].pending_join_members
            for member_id in gone:
                self.remove_member(group, member_id)
            if not self.members(group) and not self._is_share_group(group):
                self.write(partial(self._delete, group))
        for group in {**self._state.offsets, **offsets}:
            self.write(partial(self._set_offsets, group, offsets.get(group, {})))

    def empty_share_groups(self) -> list[str]:
        """Those that `restore` has left."""
        return [g for g in self.groups() if self._is_share_group(g) and not self.members(g)]

    def _is_share_group(self, group: str) -> bool:
        modern = self._state.modern_groups.get(group)
        return modern is not None and not modern.kind.commits_offsets

    def _delete(self, group: str, decision: Decision, now: CurrentTime) -> None:
        expiry.delete_group(self._state, group, decision)

    def _set_offsets(
        self, group: str, saved: SavedOffsets, decision: Decision, now: CurrentTime
    ) -> None:
        for partition in self._values(group).keys() - saved.keys():
            decision.records.append(records.offset_tombstone(group, *partition))
        for partition, encoded in saved.items():
            value, _ = decode(OffsetCommitValue, records.OFFSET_COMMIT_VERSION, encoded)
            decision.records.append(records.offset_commit(group, *partition, value))

    def _values(self, group: str) -> dict[TopicPartition, OffsetCommitValue]:
        topics = self._state.offsets.get(group, {})
        return {(topic, index): v for topic in topics for index, v in topics[topic].items()}


def _assigned(protocol_type: str | None, assignment: bytes) -> tuple[TopicPartition, ...]:
    topics = read_assignment(assignment) if protocol_type == CONSUMER_PROTOCOL_TYPE else {}
    return tuple(sorted((topic, index) for topic in topics for index in topics[topic]))

"""The state of a classic group: its members, generation, protocol and leader.

    Empty                The group has no members but may have offsets.
    PreparingRebalance   The coordinator waits until all members rejoin or time out.
    CompletingRebalance  The coordinator waits for the leader to send the assignment.
    Stable               Every member has an assignment.

A generation is the set of members that results from one rebalance.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Never

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.coordinators.group.classic.subscriptions import subscribed_topics

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from minikafka.protocol.messages.join_group import JoinGroupResponse
    from minikafka.server.coordinators.decision import Waiter
    from minikafka.server.coordinators.group.classic.member import Member, Protocols

CONSUMER_PROTOCOL_TYPE = "consumer"


class GroupState(Enum):
    """The states of a classic group. The values are the names that clients see."""

    EMPTY = "Empty"
    PREPARING_REBALANCE = "PreparingRebalance"
    COMPLETING_REBALANCE = "CompletingRebalance"
    STABLE = "Stable"


class ClassicGroup:
    """A group that uses the classic rebalance protocol (JoinGroup and SyncGroup).

    `timestamp` is the wall clock time of the group's last state change, in milliseconds.
    """

    __slots__ = (
        "_supporters",
        "_topics",
        "generation",
        "group_id",
        "is_initial_rebalance",
        "joined_count",
        "leader",
        "members",
        "new_member_added",
        "pending_join_members",
        "pending_sync_members",
        "protocol",
        "protocol_type",
        "remaining_delay_ms",
        "state",
        "static_members",
        "timestamp",
    )

    def __init__(self, group_id: str, wall_ms: int) -> None:
        self.group_id = group_id
        self.state = GroupState.EMPTY
        self.timestamp = wall_ms
        self.generation = 0
        self.protocol_type: str | None = None
        self.protocol: str | None = None
        self.leader: str | None = None
        self.members: dict[str, Member] = {}
        self.static_members: dict[str, str] = {}
        """The member id of each static member, by instance id."""
        self.pending_join_members: dict[str, None] = {}
        """The member ids that the coordinator has returned with MEMBER_ID_REQUIRED, and with which
        no client has joined yet (KIP-394).
        """
        self.pending_sync_members: dict[str, None] = {}
        """The members of this generation that have not sent SyncGroup yet."""
        self.joined_count = 0
        self.is_initial_rebalance = False
        self.new_member_added = False
        self.remaining_delay_ms = 0
        """The remaining time, in ms, by which the arrival of new members can extend the group's
        first rebalance.
        """
        self._supporters: dict[str, int] = {}
        self._topics: frozenset[str] | None = frozenset()

    # -- states -----------------------------------------------------------------------------------

    def enter(self, state: GroupState, wall_ms: int) -> None:
        self.state = state
        self.timestamp = wall_ms

    @property
    def is_preparing(self) -> bool:
        """Whether the group is in the PreparingRebalance state, in which the coordinator waits for
        the members to rejoin.
        """
        return self.state is GroupState.PREPARING_REBALANCE

    @property
    def has_all_members_joined(self) -> bool:
        """Whether every member of the group has a pending JoinGroup request, and no client that was
        given a member id has yet to join.
        """
        return self.joined_count == len(self.members) and not self.pending_join_members

    @property
    def rebalance_timeout_ms(self) -> int:
        """The longest rebalance timeout of any member of the group."""
        return max((member.rebalance_timeout_ms for member in self.members.values()), default=0)

    # -- members ----------------------------------------------------------------------------------

    def add(self, member: Member, protocol_type: str) -> None:
        """Add a member to the classic group. The first member becomes the group leader and sets the
        protocol type.
        """
        self._recount([], member.protocols)
        if not self.members:
            self.protocol_type = protocol_type
        if self.leader is None:
            self.leader = member.member_id
        self.members[member.member_id] = member
        self.pending_join_members.pop(member.member_id, None)
        if member.instance_id is not None:
            self.static_members[member.instance_id] = member.member_id

    def remove(self, member_id: str) -> Member | None:
        """Remove a member from the classic group and return it, or return None if there is no such
        member.

        The caller must respond to the member's pending JoinGroup and SyncGroup requests.
        """
        self.pending_join_members.pop(member_id, None)
        self.pending_sync_members.pop(member_id, None)
        member = self.members.get(member_id)
        if member is None:
            return None
        self._recount(member.protocols, [])
        del self.members[member_id]
        if member.instance_id is not None:
            self.static_members.pop(member.instance_id, None)
        if member.join_waiter is not None:
            self.joined_count -= 1
        if self.leader == member_id:
            # The newest member is the most likely to be alive. A client that is killed and
            # restarted leaves old members behind that would never send an assignment.
            self.leader = next(reversed(self.members), None)
        return member

    def replace_member_id(self, member: Member, member_id: str) -> None:
        """Give a restarted static member its new member id.

        The member keeps its position in the member list, and remains the group leader if it was the
        leader.
        """
        assert member.instance_id is not None
        self.members = {
            (member_id if each is member else each.member_id): each
            for each in self.members.values()
        }
        if self.leader == member.member_id:
            self.leader = member_id
        if member.member_id in self.pending_sync_members:
            del self.pending_sync_members[member.member_id]
            self.pending_sync_members[member_id] = None
        self.static_members[member.instance_id] = member_id
        member.member_id = member_id

    def set_protocols(self, member: Member, protocols: Protocols) -> None:
        self._recount(member.protocols, protocols)
        member.protocols = protocols

    def park_join(self, member: Member, waiter: Waiter[JoinGroupResponse]) -> None:
        """Hold a member's JoinGroup request until the next generation begins."""
        assert member.join_waiter is None, "the member's earlier request must be answered first"
        self.joined_count += 1
        member.join_waiter = waiter

    def take_join(self, member: Member) -> Waiter[JoinGroupResponse] | None:
        """Remove and return a member's pending JoinGroup request, or None if there is none."""
        waiter, member.join_waiter = member.join_waiter, None
        if waiter is not None:
            self.joined_count -= 1
        return waiter

    def waiters(self) -> Iterator[Waiter[Never]]:
        """Yield the group's pending JoinGroup and SyncGroup requests."""
        for member in self.members.values():
            for waiter in (member.join_waiter, member.sync_waiter):
                if waiter is not None:
                    yield waiter

    def check_member(self, member_id: str, instance_id: str | None) -> Member:
        """Return the group member with the given member id and instance id.

        Raises UNKNOWN_MEMBER_ID if there is no such member, and FENCED_INSTANCE_ID if the instance
        id now belongs to another member.
        """
        if instance_id is not None:
            owner = self.static_members.get(instance_id)
            if owner is None:
                raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
            if owner != member_id:
                raise KafkaError(ErrorCode.FENCED_INSTANCE_ID)
        member = self.members.get(member_id)
        if member is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
        return member

    def check_generation(self, generation: int) -> None:
        """Raise ILLEGAL_GENERATION unless `generation` is the group's current generation."""
        if generation != self.generation:
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION)

    # -- protocols --------------------------------------------------------------------------------

    def _recount(self, before: Protocols, after: Protocols) -> None:
        """Count the change of a member's protocols in one step, which must precede that change.

        A count that an exception has left wrong would refuse every later member.
        """
        old, new = dict(before), dict(after)
        for name in old | new:
            self._supporters[name] = self._supporters.get(name, 0) + (name in new) - (name in old)
            if not self._supporters[name]:
                del self._supporters[name]

    def candidate_protocols(self) -> set[str]:
        """Return the names of the assignment protocols that every member of the group supports."""
        member_count = len(self.members)
        return {name for name, supporters in self._supporters.items() if supporters == member_count}

    def supports_protocols(self, protocol_type: str, names: Iterable[str]) -> bool:
        """Return whether a client's protocols allow it to join the classic group.

        The client must have the group's protocol type and a protocol that all members support. An
        empty group accepts any client that names a protocol type and at least one protocol.
        """
        if not self.members:
            return bool(protocol_type) and any(True for _ in names)
        return self.protocol_type == protocol_type and not self.candidate_protocols().isdisjoint(
            names
        )

    def select_protocol(self) -> str:
        """Return the assignment protocol that most group members prefer among those that all
        members support.
        """
        candidates = self.candidate_protocols()
        votes: dict[str, int] = {}
        for member in self.members.values():
            choice = member.vote(candidates)
            votes[choice] = votes.get(choice, 0) + 1
        return max(votes, key=lambda name: votes[name])

    # -- generations ------------------------------------------------------------------------------

    def begin_generation(self, wall_ms: int) -> None:
        """Start the classic group's next generation, and select its protocol. The group enters
        CompletingRebalance, or Empty if it has no members.
        """
        self.generation += 1
        self.pending_sync_members = {}
        self.is_initial_rebalance = False
        if self.members:
            self.protocol = self.select_protocol()
            self.enter(GroupState.COMPLETING_REBALANCE, wall_ms)
        else:
            self.protocol = None
            self.leader = None
            self.enter(GroupState.EMPTY, wall_ms)
        self.update_subscribed_topics()

    def update_subscribed_topics(self) -> None:
        """Recompute the group's subscribed topics from its members' protocol metadata."""
        self._topics = None
        if not self.members:
            self._topics = frozenset()
        elif self.protocol_type == CONSUMER_PROTOCOL_TYPE and self.protocol is not None:
            self._topics = subscribed_topics(
                member.metadata(self.protocol) for member in self.members.values()
            )

    def subscribed_topics(self) -> frozenset[str] | None:
        """Return the topics that the members subscribe to, or None if they are unknown."""
        return self._topics

    def is_subscribed_to(self, topic: str) -> bool:
        """Return whether any member of the group may be consuming `topic`.

        The result is true if the subscriptions are unknown, and always false if the group's
        protocol type is not `consumer`.
        """
        if self.protocol_type != CONSUMER_PROTOCOL_TYPE:
            return False
        return self._topics is None or topic in self._topics

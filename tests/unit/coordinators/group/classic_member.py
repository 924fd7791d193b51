"""A well-behaved client of the classic group protocol, for tests."""

from typing import Any

from unit.coordinators.group.bench import Bench

from minikafka.protocol.codec import encode
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.consumer_protocol_subscription import (
    ConsumerProtocolSubscription,
    TopicPartition,
)
from minikafka.protocol.messages.heartbeat import HeartbeatRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from minikafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from minikafka.server.coordinators.group.classic import joining, membership, syncing
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.coordinators.group.classic.subscriptions import (
    read_assignment,
    write_assignment,
)

CLIENT = Client("c", "/192.0.2.1", 9)


class ClassicMember:
    """A classic member. `joined` and `synced` hold its latest responses, which may arrive late."""

    def __init__(
        self,
        bench: Bench,
        topics: list[str] | None = None,
        *,
        instance_id: str | None = None,
        protocol_type: str = "consumer",
        protocol: str = "range",
    ) -> None:
        self.bench = bench
        self.topics = ["t"] if topics is None else topics
        self.instance_id = instance_id
        self.protocol_type = protocol_type
        self.protocol = protocol
        self.member_id = ""
        self.generation = -1
        self.owned: dict[str, list[int]] = {}
        self.asked = ""
        self.joined: Any = None
        self.synced: Any = None

    def answer(self, response: Any) -> None:
        """Process a JoinGroup or SyncGroup response as a real client would."""
        if isinstance(response, KafkaError):
            response = response.code
        setattr(self, self.asked, response)
        if isinstance(response, ErrorCode) or response.error_code:
            return
        if self.asked == "joined":
            self.member_id, self.generation = response.member_id, response.generation_id
        else:
            self.owned = read_assignment(response.assignment)

    def _decide(self, operation: Any) -> Any:
        error = self.bench.decide(operation)
        if error is not None:
            self.answer(error)
        return None if error is None else error.code

    def join(self, version: int = CLIENT.version) -> Any:
        """Send JoinGroup. Return the response, an error code, or None if the request is waiting."""
        self.asked, self.joined = "joined", None
        owned = [TopicPartition(topic=t, partitions=p) for t, p in self.owned.items()]
        metadata = ConsumerProtocolSubscription(topics=self.topics, owned_partitions=owned)
        request = JoinGroupRequest(
            group_id="g",
            session_timeout_ms=10_000,
            rebalance_timeout_ms=6_000,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
            protocol_type=self.protocol_type,
            protocols=[
                JoinGroupRequestProtocol(name=self.protocol, metadata=b"\0\1" + encode(metadata, 1))
            ],
        )
        error = self._decide(
            lambda decision, now: joining.join(
                self.bench.shard.state,
                request,
                CLIENT._replace(version=version),
                self,
                decision,
                now,
            )
        )
        joined = self.joined
        if getattr(joined, "error_code", 0) == ErrorCode.MEMBER_ID_REQUIRED:
            self.member_id = self.joined.member_id
            return self.join()
        return error or self.joined

    def sync(self, shares: dict[str, dict[str, list[int]]] | None = None) -> Any:
        """Send SyncGroup and return as `join` does. A leader passes `shares` by member id."""
        self.asked, self.synced = "synced", None
        request = SyncGroupRequest(
            group_id="g",
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
            protocol_type=self.protocol_type,
            protocol_name=self.protocol,
            assignments=[
                SyncGroupRequestAssignment(
                    member_id=member_id, assignment=write_assignment(share, b"\0\1")
                )
                for member_id, share in (shares or {}).items()
            ],
        )
        error = self._decide(
            lambda decision, now: syncing.sync(
                self.bench.shard.state, request, 5, self, decision, now
            )
        )
        return error or self.synced

    @property
    def synced_badly(self) -> bool:
        """Whether the member's last SyncGroup failed."""
        return isinstance(self.synced, ErrorCode) or bool(getattr(self.synced, "error_code", 0))

    def beat(self) -> int:
        request = HeartbeatRequest(
            group_id="g",
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
        )
        response = self.bench.ask(
            lambda waiter, decision, now: membership.heartbeat(
                self.bench.shard.state, request, waiter, decision, now
            )
        )
        return int(response.code if isinstance(response, KafkaError) else response.error_code)

    def follow(self) -> int:
        """Send one heartbeat, and rejoin and sync if a rebalance is in progress."""
        code = self.beat()
        if code == ErrorCode.REBALANCE_IN_PROGRESS and self.join() is not None:
            self.sync()
        return code

    @property
    def partitions(self) -> list[int]:
        return sorted(index for indexes in self.owned.values() for index in indexes)


def leave(bench: Bench, *identities: tuple[str, str | None]) -> list[tuple[str, str | None, int]]:
    """Remove members with an administrator's LeaveGroup request."""
    members = [MemberIdentity(member_id=m, group_instance_id=i) for m, i in identities]
    request = LeaveGroupRequest(group_id="g", members=members)
    response = bench.ask(
        lambda waiter, decision, now: membership.leave(
            bench.shard.state, request, 5, waiter, decision, now
        )
    )
    return [(r.member_id, r.group_instance_id, r.error_code) for r in response.members]

"""Records how partitions are assigned in the classic group protocol and in KIP-848."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from minikafka.channel.channel import Channel
from minikafka.experiments.answer import TRANSCRIPT, Answer, Claim, Messages
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.group import PROTOCOLS, Group
from minikafka.experiments.lab.world import TOPIC, Transcript, World, observing, simulate
from minikafka.experiments.table import Row, Table
from minikafka.protocol.codec import decode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from minikafka.protocol.messages.heartbeat import HeartbeatResponse
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from minikafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from minikafka.protocol.types import Buffer, Message

_REQUESTS: Final[Mapping[int, type[Message]]] = {
    each.api_key: each
    for each in (JoinGroupRequest, SyncGroupRequest, ConsumerGroupHeartbeatRequest)
}
_COORDINATOR: Final = "coordinator"


@measurement(Venue.SIMULATION, TRANSCRIPT)
def classic(options: Options) -> Iterator[Row]:
    """Member A has four partitions, and B joins: classic protocol, range assignor. Heartbeats
    without news are left out."""
    yield from simulate(_join, PROTOCOLS["range"])


@measurement(Venue.SIMULATION, TRANSCRIPT)
def modern(options: Options) -> Iterator[Row]:
    """The same with KIP-848, where every message is a ConsumerGroupHeartbeat or its response."""
    yield from simulate(_join, PROTOCOLS["KIP-848"])


async def _join(world: World, protocol: Mapping[str, Any]) -> list[Row]:
    group = Group(world, {TOPIC: 4}, revoke_s=0)
    await group.form({"A": protocol})
    log = Transcript(world)

    def called(
        response: asyncio.Future[Message],
        _channel: Channel,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        *_: object,
    ) -> None:
        member = world.loop.current.machine.name
        if api_key in _REQUESTS:
            request = decode(_REQUESTS[api_key], version, b"".join(body))[0]
            log.add(member, _COORDINATOR, _describe_request(request))

        def answered(_: object) -> None:
            if not response.cancelled() and response.exception() is None:
                log.add(_COORDINATOR, member, _describe_response(response.result()))

        response.add_done_callback(answered)

    with observing(Channel, "call_encoded", called):
        group.join("B", protocol)
        await group.settle()
    return log.rows


def _describe_request(request: Message) -> str:
    match request:
        case JoinGroupRequest() if request.member_id:
            return "JoinGroup"
        case SyncGroupRequest():
            return "SyncGroup with plan" if request.assignments else "SyncGroup"
        case ConsumerGroupHeartbeatRequest(member_epoch=0):
            return "I subscribe"
        case ConsumerGroupHeartbeatRequest(topic_partitions=[owned]):
            return f"I own {sorted(owned.partitions)}"
        case _:
            return ""


def _describe_response(response: Message) -> str:
    match response:
        case HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS):
            return "rejoin"
        case JoinGroupResponse(error_code=ErrorCode.NONE):
            return f"you lead {len(response.members)} members" if response.members else "you follow"
        case SyncGroupResponse(error_code=ErrorCode.NONE):
            return f"{len(response.assignment)} opaque bytes"
        case ConsumerGroupHeartbeatResponse() if response.assignment is not None:
            topics = response.assignment.topic_partitions
            return f"you get {sorted(index for each in topics for index in each.partitions)}"
        case _:
            return ""


def explain(classic: Table, modern: Table) -> Answer:
    """Build the answer, which shows where each protocol computes the assignment."""
    plans = classic.where(message="SyncGroup with plan").distinct("sender")
    joiners = classic.where(message="JoinGroup").distinct("sender")
    steps = [(row["sender"], row["receiver"]) for row in modern.rows if "," in str(row["message"])]
    handover = [(_COORDINATOR, "A"), ("A", _COORDINATOR), (_COORDINATOR, "B")]
    return Answer(
        summary="""So that applications could bring their own strategy without a broker upgrade.
            The price is a barrier for the whole group, which KIP-848 removes by assigning on the
            broker.""",
        finding=f"""In the classic protocol the coordinator waits until all {len(joiners)} members
            have joined, hands their subscriptions to one of them, and passes that member's plan on
            as bytes that it need not understand. This took {classic.largest("ms")} ms, mostly
            until A's next heartbeat. With KIP-848 the coordinator has the plan. It tells A what to
            keep, waits for A's confirmation, and only then gives the rest to B. This took
            {modern.largest("ms")} ms, again spent waiting for heartbeats, but A never gave up the
            partitions that it keeps.""",
        advice="""Opaque assignments let consumers, Kafka Connect and Kafka Streams share one
            protocol. But a coordinator that does not know the plan cannot tell who is affected, so
            everyone must rejoin, and every client library needs its own assignors. KIP-848 trades
            that freedom for thin clients and incremental changes: members pick one of the broker's
            assignors with `group.remote.assignor`. Stay with the classic protocol if you need an
            assignor in the client.""",
        charts=[
            Messages("Classic: a member makes the plan", classic),
            Messages("KIP-848: the coordinator makes it", modern),
        ],
        claims=[
            Claim("Classic: one member sends the plan", len(plans) == 1),
            Claim("Classic: every member must rejoin", len(joiners) == 2),
            Claim(
                "KIP-848: B gets partitions after A has released them",
                list(dict.fromkeys(steps))[:3] == handover,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="who-assigns",
    question="Why does a member assign the partitions, and not the coordinator?",
    expectation="The plan should go to the coordinator in one protocol, and from it in the other.",
    measurements=(classic, modern),
    explain=explain,
    quick_s=1,
    full_s=1,
)

"""Records how partitions are assigned in the classic group protocol and in KIP-848."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from minikafka.channel.channel import Channel
from minikafka.experiments.answer import TRANSCRIPT, Answer, Claim, SequenceDiagram
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.group import PROTOCOLS, Group
from minikafka.experiments.lab.simulated_cluster import (
    TOPIC,
    SimulatedCluster,
    Transcript,
    observing,
    simulate,
)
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


@measurement(Environment.SIMULATION, TRANSCRIPT)
def classic(options: Options) -> Iterator[Row]:
    """This measurement lists the messages of a rebalance in the classic group protocol.

    Member A owns four partitions, and member B joins the group. The group uses the classic protocol
    and the range assignor. Heartbeats that carry no new information are omitted.
    """
    yield from simulate(_join, PROTOCOLS["range"])


@measurement(Environment.SIMULATION, TRANSCRIPT)
def modern(options: Options) -> Iterator[Row]:
    """This measurement lists the messages of a rebalance in the KIP-848 group protocol.

    Member A owns four partitions, and member B joins a group that uses KIP-848. Every message is a
    ConsumerGroupHeartbeat request or response.
    """
    yield from simulate(_join, PROTOCOLS["KIP-848"])


async def _join(cluster: SimulatedCluster, protocol: Mapping[str, Any]) -> list[Row]:
    group = Group(cluster, {TOPIC: 4}, revoke_s=0)
    await group.form({"A": protocol})
    log = Transcript(cluster)

    def called(
        response: asyncio.Future[Message],
        _channel: Channel,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        *_: object,
    ) -> None:
        member = cluster.loop.current.machine.name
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


def _lists_partitions(row: Row) -> bool:
    message = str(row["message"])
    return message.startswith(("you get", "I own")) and not message.endswith("[]")


def explain(classic: Table, modern: Table) -> Answer:
    plans = classic.where(message="SyncGroup with plan").distinct("sender")
    joiners = classic.where(message="JoinGroup").distinct("sender")
    steps = [(row["sender"], row["receiver"]) for row in modern.rows if _lists_partitions(row)]
    handover = [(_COORDINATOR, "A"), ("A", _COORDINATOR), (_COORDINATOR, "B")]
    return Answer(
        summary="""The classic protocol lets applications use their own assignment strategy without
            a broker upgrade. The drawback is that every rebalance must wait for the whole group.
            KIP-848 removes that wait by computing the assignment on the broker.""",
        finding=f"""In the classic protocol, the coordinator waits until every member has joined
            ({len(joiners)} members in this run). It sends their subscriptions to one member, the
            group leader, and forwards that member's assignment as bytes that it does not need to
            understand. This rebalance took {classic.largest("ms")} ms, most of it waiting for
            member A's next heartbeat.

            With KIP-848, the coordinator computes the assignment. It tells member A which
            partitions to keep, waits for A's confirmation, and only then assigns the other
            partitions to member B. This rebalance took {modern.largest("ms")} ms, again mostly
            waiting for heartbeats, but A could consume its remaining partitions throughout.""",
        advice="""Because the coordinator does not interpret assignments, consumers, Kafka Connect
            and Kafka Streams can all use the classic protocol. However, a coordinator that cannot
            read the assignment does not know which members a change affects, so all members must
            rejoin. Every client library must also implement the assignors itself. KIP-848 gives up
            client-side assignors in exchange for simpler clients and incremental changes. Members
            select one of the broker's assignors with `group.remote.assignor`. Stay with the classic
            protocol if you need a client-side assignor.""",
        charts=[
            SequenceDiagram("Classic protocol: a member computes the assignment", classic),
            SequenceDiagram("KIP-848: the coordinator computes the assignment", modern),
        ],
        claims=[
            Claim(
                "In the classic protocol, exactly one member sends the assignment", len(plans) == 1
            ),
            Claim(
                "In the classic protocol, every member must rejoin the group during a rebalance",
                len(joiners) == 2,
            ),
            Claim(
                "With KIP-848, member B receives partitions only after member A has given them up",
                list(dict.fromkeys(steps))[:3] == handover,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="who-assigns",
    question="Why does a group member assign the partitions instead of the coordinator?",
    expectation="""In the classic protocol, a member should send the assignment to the coordinator.
        With KIP-848, the coordinator should send it to the members.""",
    measurements=(classic, modern),
    explain=explain,
    quick_s=1,
    full_s=1,
    # Saved results contain the texts on the left, so only the pages can use better ones.
    labels={
        "rejoin": "REBALANCE_IN_PROGRESS",
        "you follow": "joined as follower",
        "you lead": "joined as leader of",
        "SyncGroup with plan": "SyncGroup with assignment",
        "I subscribe": "join and subscribe",
        "I own": "owned partitions",
        "you get": "assigned partitions",
    },
)

"""A streams group member that accepts and revokes tasks like a stream thread, but does not run
them.
"""

import asyncio
from contextlib import closing
from itertools import count
from typing import Any, Final

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    Subtopology,
    TaskIds,
    TopicInfo,
    Topology,
)
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.server.coordinators.group.streams.records import ACTIVE, STANDBY
from minikafka.sim.cluster.parameters import Random
from minikafka.sim.queues.context import QueueContext
from minikafka.sim.queues.parameters import APPLICATION, EVENTS, HEARTBEAT_S, JOBS, SESSION_S
from minikafka.sim.queues.task_checker import STATEFUL, STATELESS, Task, tasks_of
from minikafka.sim.transactions.client import Call, ProtocolClient, Route

_JOIN, _LEAVE = 0, -1
_COORDINATOR: Final = Route(CONSUMER_OFFSETS_TOPIC, APPLICATION)


async def run_thread(process_id: str, context: QueueContext, name: str, random: Random) -> None:
    """Run a simulated Kafka Streams thread until the simulation ends.

    After the thread leaves its streams group or gets an error, it rejoins with a new member id.
    """
    with closing(ProtocolClient(context.cluster, name)) as client:
        for number in count():
            if context.is_over:
                return
            member_id = f"{name}.{number}"
            context.tasks.joins(member_id, process_id)
            try:
                await _run_membership(context, client, member_id, process_id, random)
            except KafkaError as error:
                if not error.code.retriable:
                    context.cluster.findings.reach("thread fenced")
            context.tasks.runs(member_id, [])
            await asyncio.sleep(HEARTBEAT_S)


async def _run_membership(
    context: QueueContext, client: ProtocolClient, member_id: str, process_id: str, random: Random
) -> None:
    """Join the streams group, send heartbeats for a random time, and leave. Raises `KafkaError` on
    failure.

    Like Kafka's client, the member repeats a regular heartbeat that got no response.
    """
    joining = _heartbeat(member_id, _JOIN, [])
    joining.process_id, joining.topology = process_id, _topology()
    joining.rebalance_timeout_ms = int(1000 * SESSION_S)
    response = await client.call_once(Call(_COORDINATOR, joining, 0))
    running: list[Task] = []
    given: list[Task] = []
    while not context.is_over and not context.chance(random, 0.02):
        if response.active_tasks is not None:
            given = tasks_of(response.active_tasks, response.standby_tasks)
        if not context.chance(random, 0.4):  # Otherwise it is still closing its old tasks.
            running = given
        context.tasks.runs(member_id, running)
        await asyncio.sleep(HEARTBEAT_S * (0.5 + 0.5 * random()))
        request = _heartbeat(member_id, response.member_epoch, running)
        response = await client.call(Call(_COORDINATOR, request, 0))
    context.tasks.runs(member_id, [])
    await client.call_once(Call(_COORDINATOR, _heartbeat(member_id, _LEAVE, []), 0))


def _heartbeat(member_id: str, epoch: int, running: list[Task]) -> StreamsGroupHeartbeatRequest:
    def listed(role: str) -> list[Any]:
        return [
            TaskIds(subtopology_id=task.subtopology_id, partitions=[task.partition])
            for task in running
            if task.role == role
        ]

    return StreamsGroupHeartbeatRequest(
        group_id=APPLICATION,
        member_id=member_id,
        member_epoch=epoch,
        active_tasks=listed(ACTIVE),
        standby_tasks=listed(STANDBY),
        warmup_tasks=[],
    )


def _topology() -> Topology:
    """Return the topology of the streams application.

    The subtopology whose source topic can grow has no changelog, because the changelog's partition
    count would no longer match.
    """
    changelog = TopicInfo(name=f"{APPLICATION}-changelog", replication_factor=1)
    return Topology(
        subtopologies=[
            Subtopology(
                subtopology_id=STATEFUL, source_topics=[EVENTS], state_changelog_topics=[changelog]
            ),
            Subtopology(subtopology_id=STATELESS, source_topics=[JOBS]),
        ]
    )

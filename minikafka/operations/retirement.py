"""Decommissions a broker by moving its replicas away and then unregistering it."""

from __future__ import annotations

from minikafka.operations.cluster import list_brokers
from minikafka.operations.errors import OperationError
from minikafka.operations.reassignments import Move, Replicas, plan_moves
from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics, partition_name, partition_states
from minikafka.wording import counted
from minikafka_client import TopicPartition


def plan_retirement(
    survey: Survey, now: Replicas, broker_id: int, *, allow_fewer_replicas: bool = False
) -> list[Move]:
    """Return the reassignments that move all replicas off a broker and leave other replicas in
    place.

    A partition that cannot be copied, for example because its only replica is on a stopped broker,
    is omitted and recorded as a failure in `survey`. Raises OperationError if the broker is unknown
    or is the only one. Unless `allow_fewer_replicas` is true, also raises it if too few brokers
    would remain for a partition's replication factor.
    """
    staying = [broker.node_id for broker in now.brokers if broker.node_id != broker_id]
    held = [
        topic_partition
        for topic_partition in now.states
        if broker_id in now.settled(topic_partition)
    ]
    if len(staying) == len(now.brokers) and not held:
        there = ", ".join(map(str, staying))
        raise OperationError(f"there is no broker {broker_id}; the brokers are {there}")
    if not staying:
        raise OperationError(f"broker {broker_id} cannot be retired, because it is the only broker")
    factors = {topic_partition: len(now.settled(topic_partition)) for topic_partition in held}
    for topic_partition, factor in factors.items():
        if factor > len(staying) and not allow_fewer_replicas:
            raise OperationError(
                f"{partition_name(topic_partition)} has {counted(factor, 'replica')}, but only "
                f"{counted(len(staying), 'broker')} would remain; add a broker, or use "
                "--allow-fewer-replicas"
            )
    factors = {
        topic_partition: min(factor, len(staying)) for topic_partition, factor in factors.items()
    }
    return plan_moves(survey, now, factors, staying, balance=False)


async def finish_retirement(survey: Survey, broker_id: int) -> bool:
    """Unregister a stopped broker and return True.

    Return False if the broker is still running, because it would register again. Raises
    OperationError if the broker still holds a replica, for example of a newly created topic.
    """
    held: list[TopicPartition] = []

    async def is_empty() -> bool:
        states = partition_states(await describe_topics(survey))
        held[:] = [
            topic_partition for topic_partition, state in states if broker_id in state.replicas
        ]
        return not held

    if not await survey.until(is_empty):
        names = ", ".join(map(partition_name, held[:5])) + (", …" if len(held) > 5 else "")
        raise OperationError(
            f"broker {broker_id} cannot be unregistered, because it still holds replicas of {names}"
        )
    for broker in await list_brokers(survey):
        if broker.node_id == broker_id:
            if not broker.is_fenced:
                return False
            await survey.admin.unregister_broker(broker_id)
    return True

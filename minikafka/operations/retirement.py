"""Taking a broker out of its cluster for good: first its replicas, then its registration."""

from __future__ import annotations

from minikafka.operations.cluster import list_brokers
from minikafka.operations.errors import OperationError
from minikafka.operations.reassignments import Move, Replicas, plan_moves
from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics, partition_name, partition_states
from minikafka_client import TopicPartition


def plan_retirement(
    survey: Survey, now: Replicas, broker_id: int, *, allow_fewer_replicas: bool = False
) -> list[Move]:
    """The moves that leave a broker without replicas; other replicas stay where they are.

    A partition that cannot be copied, such as one whose only replica is on this broker while it is
    down, is a gap. Raises OperationError.
    """
    staying = [broker.node_id for broker in now.brokers if broker.node_id != broker_id]
    held = [place for place in now.states if broker_id in now.settled(place)]
    if len(staying) == len(now.brokers) and not held:
        there = ", ".join(map(str, staying))
        raise OperationError(f"there is no broker {broker_id}; there are {there}")
    if not staying:
        raise OperationError(f"broker {broker_id} is the only one")
    factors = {place: len(now.settled(place)) for place in held}
    for place, factor in factors.items():
        if factor > len(staying) and not allow_fewer_replicas:
            raise OperationError(
                f"{partition_name(place)} has {factor} replicas, and {len(staying)} brokers would "
                "be left: add a broker, or give --allow-fewer-replicas"
            )
    factors = {place: min(factor, len(staying)) for place, factor in factors.items()}
    return plan_moves(survey, now, factors, staying, balance=False)


async def finish_retirement(survey: Survey, broker_id: int) -> bool:
    """Unregister the broker if it is stopped; False while it runs, for it would register again.

    OperationError while it holds a replica, also of a topic that was made meanwhile.
    """
    held: list[TopicPartition] = []

    async def is_empty() -> bool:
        states = partition_states(await describe_topics(survey))
        held[:] = [place for place, state in states if broker_id in state.replicas]
        return not held

    if not await survey.until(is_empty):
        names = ", ".join(map(partition_name, held[:5])) + (", …" if len(held) > 5 else "")
        raise OperationError(f"broker {broker_id} stays: it still holds {names}")
    for broker in await list_brokers(survey):
        if broker.node_id == broker_id:
            if not broker.is_fenced:
                return False
            await survey.admin.unregister_broker(broker_id)
    return True

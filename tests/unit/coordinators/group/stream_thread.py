"""A streams group member for the `Bench`, and a builder of test topologies."""

from typing import Any

from unit.coordinators.group.bench import Bench, with_members

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.streams_group_heartbeat import (
    CopartitionGroup,
    StreamsGroupHeartbeatRequest,
    Subtopology,
    TaskIds,
    TopicInfo,
    Topology,
)
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.coordinators.group.streams.descriptions import describe
from minikafka.server.coordinators.group.streams.heartbeat import heartbeat

AT_ONCE = {
    "group_streams_initial_rebalance_delay_ms": "0",
    "group_streams_assignment_interval_ms": "0",
}


def subtopology(
    name: str,
    sources: str = "",
    *,
    sinks: str = "",
    reads: str = "",
    logs: str = "",
    joins: bool = False,
) -> Subtopology:
    """Build a subtopology from space-separated topic names.

    `r:5` in `reads` is a repartition topic of 5 partitions. `joins` copartitions all inputs.
    """
    repartitions = [
        TopicInfo(name=topic, partitions=int(size or 0))
        for topic, _, size in (word.partition(":") for word in reads.split())
    ]
    joined = CopartitionGroup(
        source_topics=list(range(len(sources.split()))),
        repartition_source_topics=list(range(len(repartitions))),
    )
    return Subtopology(
        subtopology_id=name,
        source_topics=sources.split(),
        repartition_sink_topics=sinks.split(),
        repartition_source_topics=repartitions,
        state_changelog_topics=[TopicInfo(name=topic) for topic in logs.split()],
        copartition_groups=[joined] if joins else [],
    )


def tasks(listed: list[Any]) -> set[tuple[str, int]]:
    return {(each.subtopology_id, index) for each in listed for index in each.partitions}


def described(bench: Bench) -> Any:
    return with_members(*describe(bench.shard.state, "g"))


class Thread:
    """A well-behaved stream thread that runs its assigned tasks and reports them in heartbeats."""

    def __init__(
        self, bench: Bench, member_id: str, *subtopologies: Subtopology, **first: Any
    ) -> None:
        self.bench = bench
        self.member_id = member_id
        self.first = {
            "topology": Topology(subtopologies=list(subtopologies or [subtopology("0", "t")])),
            "process_id": member_id,
            "rebalance_timeout_ms": 10_000,
            **first,
        }
        self.epoch = self.endpoint_epoch = 0
        self.active: set[tuple[str, int]] = set()
        self.standby: set[tuple[str, int]] = set()
        self.statuses: dict[int, str] = {}
        self.missing_topics: dict[str, int] = {}

    def beat(self, port: int = 0, **fields: Any) -> Any:
        """Send one heartbeat and return the response or the error code."""
        owned = {
            f"{role}_tasks": [
                TaskIds(subtopology_id=name, partitions=[index]) for name, index in held
            ]
            for role, held in (("active", self.active), ("standby", self.standby), ("warmup", ()))
        }
        request = StreamsGroupHeartbeatRequest(
            **{
                "group_id": "g",
                "member_id": self.member_id,
                "member_epoch": self.epoch,
                "endpoint_information_epoch": self.endpoint_epoch,
                **owned,
                **({} if self.epoch else self.first),
                **fields,
            }
        )
        client = Client("c", "/192.0.2.1", 1, port=port)
        result = self.bench.ask(
            lambda *rest: heartbeat(self.bench.shard.state, request, client, *rest)
        )
        if isinstance(result, KafkaError):
            return result.code
        response = result.response
        self.epoch, self.endpoint_epoch = response.member_epoch, response.endpoint_information_epoch
        self.statuses = {each.status_code: each.status_detail for each in response.status}
        self.missing_topics = {each.name: each.num_partitions for each in result.missing_topics}
        if response.active_tasks is not None:
            self.active, self.standby = tasks(response.active_tasks), tasks(response.standby_tasks)
        return response

    def abandon(self) -> None:
        """Drop all tasks and reset the epoch, like a client that was removed from the group."""
        self.epoch, self.active, self.standby = 0, set(), set()


def settle(*threads: Thread) -> None:
    """Send heartbeats until the threads' assignments have converged."""
    for _ in range(6):
        for thread in threads:
            assert not isinstance(thread.beat(), ErrorCode)

"""The operations that the console's failure demonstrations use to create a temporary topic, inject
faults and report the state of the test cluster.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import asdict
from functools import partial
from itertools import count
from typing import Any, Final

from minikafka.console.arguments import Json, RequestError, long
from minikafka.console.reading.entries import records_of
from minikafka.console.views.cluster import describe_brokers
from minikafka.console.watching.history import TimelineEvent
from minikafka.console.watching.logs import describe_partitions, replica_offsets
from minikafka.console.watching.session import Session
from minikafka.console.watching.topology import Topology
from minikafka.console.what_if.batches import describe_batches
from minikafka.console.what_if.clients import Clients, TrackedRecord
from minikafka.console.what_if.cut_off import CutOffBrokers, OwnView
from minikafka.console.what_if.faults import FAULT_KINDS, FaultInjector
from minikafka.console.what_if.labels import LogLabels
from minikafka.operations.unclean_elections import plan_unclean_elections
from minikafka.testing.awaitable import in_thread
from minikafka.testing.cluster import Cluster
from minikafka_client import (
    Admin,
    ClientError,
    LogMark,
    NewTopic,
    PartitionInfo,
    Producer,
    ResourceType,
    TopicPartition,
)

_POLL_INTERVAL_S: Final = 0.1
_WAIT_S: Final = 60.0
_PARTITIONS_SHOWN: Final = 12
_BY_HAND: Final = "-by-hand"


class Stage:
    """Manages the temporary topic, the clients and the faults of one failure demonstration in the
    console, and removes them in `close`.

    `controller` is the active controller at the start of the demonstration, and `others` lists the
    remaining nodes, voters first. Methods raise ClientError or ClusterError on failure, and
    RequestError if a wait times out.
    """

    def __init__(self, session: Session, cluster: Cluster, found: Topology) -> None:
        if found.quorum is None or len(found.live) < len(cluster.addresses) or found.down:
            raise RequestError("All brokers must be running before a scene can start.")
        names = (f"what-if-{number}" if number > 1 else "what-if" for number in count(1))
        self.topic = next(n for n in names if found.topics.keys().isdisjoint((n, n + _BY_HAND)))
        self.second_topic = self.topic + _BY_HAND
        self.addresses = cluster.addresses
        self.nodes = sorted(cluster.addresses)
        self.racks = {each.node_id: each.rack for each in found.brokers}
        self.controller = found.quorum.leader_id
        self.voters = sorted(voter.replica_id for voter in found.quorum.voters)
        self.others = [node for node in self.nodes if node != self.controller]
        self.clients = Clients(session, self.topic)
        self.faults = FaultInjector(cluster, session.scope)
        self.handovers: list[Json] = []
        self.shows_racks = False
        """Whether the diagram shows the rack of each replica instead of its log."""
        self.captions: dict[int, str] = {}
        """The words that the diagram shows beside the number of a partition."""
        self.readers: list[Json] = []
        """The committed offsets to show in the diagram, as last fetched by `show_offsets`."""
        self.seen = found
        """The state of the cluster's brokers, quorum and partitions, as last fetched by `until` or
        `until_log_end`.
        """
        self._session = session
        self._cluster = cluster
        self._labels: dict[TopicPartition, LogLabels] = {}
        self._found = found
        self._cut_off = CutOffBrokers(self.topic, self._connect_to)
        self._topics: list[str] = []
        self._min_in_sync: int | None = None

    def partition(self, number: int = 0) -> PartitionInfo:
        """Return the most recently observed state of a partition of the failure demonstration's
        topic.
        """
        return self.seen.topic(self.topic).partitions[number]

    async def create_topic(
        self, replicas: Sequence[Sequence[int]], min_in_sync: int, name: str | None = None
    ) -> None:
        """Create the failure demonstration's topic and wait until it appears in the metadata.
        `replicas` lists the broker ids for each partition, with the leader first. Pass
        `second_topic` as `name` to create a further topic.
        """
        await self._create(name or self.topic, min_in_sync, assignments=dict(enumerate(replicas)))

    async def place_topic(self, partition_count: int) -> None:
        """Create the demonstration's topic with three replicas, which the controller places."""
        await self._create(self.topic, 2, partitions=partition_count, replication_factor=3)

    async def spread_topic(self, partition_count: int) -> None:
        """Create the failure demonstration's topic with up to three replicas per partition,
        assigned to the brokers in round-robin order.

        If the partitions have more than one replica, min.insync.replicas is set so that one replica
        can fail.
        """
        ring, copies = self.nodes * (partition_count + 3), min(3, len(self.nodes))
        replicas = [ring[first : first + copies] for first in range(partition_count)]
        await self.create_topic(replicas, max(1, copies - 1))

    async def configure(self, configs: Mapping[str, str | int]) -> None:
        """Change the configs of the topic that the current demonstration uses."""
        await (await self._session.admin()).alter_configs(ResourceType.TOPIC, self.topic, configs)

    async def grow_topic(self, partition_count: int) -> None:
        """Add partitions to the demonstration's topic, and wait until every broker reports them."""
        admin = await self._session.admin()
        await admin.create_partitions(self.topic, partition_count)

        async def check() -> bool:
            self.seen = await self._session.poll()
            views = [await admin.describe_topics_at(node) for node in self.seen.live]
            views.append(self.seen.topics)
            return all(len(each[self.topic].partitions) == partition_count for each in views)

        await _wait("every broker knows the new partitions", check)

    async def show_offsets(self) -> int | None:
        """Fetch the committed offsets of the demonstration's consumer group, and show them in the
        diagram. Return the committed offset for partition 0, or None if there is none.
        """
        (group,) = self.clients.groups
        offsets = await (await self._session.admin()).list_group_offsets(group)
        by_number = {each.partition: long(offset) for each, offset in offsets.items()}
        self.readers = [{"group": "committed offset", "offsets": by_number}]
        return offsets.get(TopicPartition(self.topic, 0))

    async def backdate(self, producer: Producer, age_s: int, *labels: str) -> None:
        """Write records that retention takes to be `age_s` seconds old."""
        at_ms = self._session.now_ms() - age_s * 1000
        await self.clients.write(producer, *labels, timestamp_ms=at_ms)
        # Once a test has moved the brokers' clocks, they date records by their arrival.
        if await in_thread(partial(self._cluster.advance, 0)):
            await in_thread(partial(self._cluster.advance, age_s))

    async def until_removed(self, *labels: str) -> None:
        """Run retention and compaction, without moving any clock, until they have removed the
        records with the given labels from partition 0.
        """

        async def check() -> bool:
            await in_thread(partial(self._cluster.advance, 0))
            records = (await self.picture())["partitions"][0]["records"]
            return {*labels} <= {each["label"] for each in records if each["isRemoved"]}

        await _wait("the broker has removed the records", check)

    async def inject_fault(self, node: int, how: str) -> None:
        """Stop, kill, pause or disconnect a node, and report this in the console's event timeline.
        `how` selects the fault and must be a key of `FAULT_KINDS`.
        """
        label, why = FAULT_KINDS[how]
        self.note(TimelineEvent("bad", f"Broker {node} is {label}.", why))
        await self.faults.inject_fault(node, how)

    async def restore(self, node: int) -> None:
        """Remove the fault that was injected into a node, and report this in the console's event
        timeline.
        """
        self.note(TimelineEvent("good", f"Broker {node} is being restored."))
        await self.faults.heal(node)

    async def elect(self, *, lost: Sequence[int] = ()) -> None:
        """Run a preferred leader election for the failure demonstration's topic, or an unclean
        election that gives up the brokers in `lost`.
        """
        survey, partitions = await self._session.survey(), self._partitions_of(self.seen)
        if lost:
            partitions = list((await plan_unclean_elections(survey, partitions, lost)).partitions)
            if not partitions:
                raise RequestError(str(survey.gaps[-1]) if survey.gaps else "There is a leader.")
        await survey.admin.elect_leaders(partitions, unclean=bool(lost))

    async def until(self, what: str, condition: Callable[[], object]) -> None:
        """Poll the cluster until `condition` returns true. Raises RequestError after 60 seconds.

        `what` describes the condition for the error message, for example "the topic exists".
        """

        async def check() -> bool:
            self.seen = await self._session.poll()
            return bool(condition())

        await _wait(what, check)

    async def until_answered(self, tracked_records: Sequence[TrackedRecord]) -> None:
        """Wait until each of the records has been acknowledged or refused."""
        await self.until(
            "the producer has received its responses",
            lambda: all(each.state != "waiting" for each in tracked_records),
        )

    async def until_log_end(self, offset: int, *nodes: int) -> None:
        """Wait until the given replicas of partition 0 have the given log end offset."""
        topic_partition = TopicPartition(self.topic, 0)

        async def check() -> bool:
            self.seen = await self._session.poll()
            ends = await replica_offsets(
                self._session, self.seen, [topic_partition], LogMark.LOG_END
            )
            return all(ends.get((node, topic_partition)) == offset for node in nodes)

        await _wait(f"the log end offset is {offset}", check)

    async def mark_lost(self) -> list[str]:
        """Find the records that were acknowledged to the producer but are missing from partition 0,
        mark them as lost, and return their names.
        """
        await self.until("the partition has a leader", lambda: self.partition().leader >= 0)
        # The session's client could read from an old leader that has not noticed the election.
        async with self._connect_to(self.partition().leader) as admin:
            batches = await admin.read_batches(TopicPartition(self.topic, 0), 0)
        stored = {record.value for batch in batches for record in records_of(batch)}
        tracked_records = self.clients.tracked_records.values()
        lost = [
            s
            for s in tracked_records
            if s.state == "acknowledged" and s.name.encode() not in stored
        ]
        for tracked in lost:
            tracked.state = "lost"
        return [tracked.name for tracked in lost]

    async def picture(self) -> Json:
        """Return the current state of the brokers, partitions and clients as JSON, from which the
        browser draws the diagram of a failure demonstration.
        """
        session, load = self._session, self.clients.load
        session.cache.peek(session.topology_query)
        # Do not wait for a fresh topology, because all nodes may be down.
        topology = session.history.topology or self.seen
        drawable = [] if self.handovers else self._partitions_of(topology)
        topic_partitions = drawable[:_PARTITIONS_SHOWN]
        partitions = await describe_partitions(session, topology, topic_partitions, None)
        cut_off = await self._cut_off.views(self.faults.labels, topology.down)
        for each, partition in zip(topic_partitions, partitions, strict=True):
            partition |= {"topic": each.topic, "probe": self.clients.probes.get(each)}
            partition["caption"] = self.captions.get(each.partition)
            views = {n: own[each.partition] for n, own in cut_off.items() if each.partition in own}
            for replica in partition["replicas"]:
                if view := views.get(replica["broker"]):
                    replica.update(view.as_json())
            # A workload writes too many records to label.
            if load is None and not self.shows_racks:
                await self._label(each, partition, views)
        return {
            "brokers": describe_brokers(session, topology),
            "isOutdated": session.is_blind,
            "quorumEpoch": topology.quorum and topology.quorum.leader_epoch,
            "showsRacks": self.shows_racks,
            "faults": dict(self.faults.labels),
            "partitions": partitions,
            "partitionCount": len(drawable),
            "readers": self.readers,
            "minInSync": self._min_in_sync,
            "letters": [
                {
                    "name": each.name,
                    "acks": each.acks,
                    "state": each.state,
                    "offset": long(each.offset),
                    "isRead": each.is_read,
                }
                for each in self.clients.tracked_records.values()
            ],
            "batches": describe_batches(self.faults.batches),
            "load": load and asdict(load),
            "hasReader": self.clients.has_reader,
            "handovers": list(self.handovers),
        }

    async def still(self, *log_ends: int, showing: Callable[[Json], bool] = bool) -> Json:
        """Return a JSON snapshot of the brokers, partitions and clients, which the console can show
        later in place of the live diagram. Retry until every replica has reported its offsets,
        until the replicas of all partitions have the given `log_ends`, if there are any, and until
        `showing` accepts the snapshot.
        """
        taken: Json = {}

        async def check() -> bool:
            taken.update(await self.picture())
            partitions = taken["partitions"]
            ends = [replica["logEnd"] for each in partitions for replica in each["replicas"]]
            is_expected = not log_ends or ends == [long(each) for each in log_ends]
            is_labelled = all(
                (high := each["highWatermark"]) is not None and len(each["records"]) >= int(high)
                for each in partitions
            )
            return is_expected and is_labelled and None not in ends and showing(taken)

        await _wait("every replica reports the expected log", check)
        return taken

    def note(self, event: TimelineEvent) -> None:
        """Add an event to the console's timeline. Use this method for events that the console
        cannot derive from the cluster's metadata.
        """
        self._session.history.timeline.add(self._session.now_ms(), event)

    async def close(self) -> None:
        """Remove the faults, consumer groups and topic that a failure demonstration created, and
        move back any leaders that it displaced from their preferred replicas.
        """
        await self.clients.stop()
        try:
            await self.faults.heal_all()
        finally:
            try:
                await self.clients.close()
            finally:
                admin = await self._session.admin()
                for name in self._topics:
                    await admin.delete_topic(name, if_exists=True)
        before = self._found.partitions
        moved = [
            topic_partition
            for topic_partition, now in (await self._session.poll()).partitions.items()
            if now.leader != now.replicas[0]
            and (topic_partition not in before or before[topic_partition].leader == now.replicas[0])
        ]
        if moved:
            await admin.elect_leaders(moved)

    def _partitions_of(self, topology: Topology) -> list[TopicPartition]:
        topics = [topology.topics[name] for name in self._topics if name in topology.topics]
        return [TopicPartition(each.name, number) for each in topics for number in each.partitions]

    async def _create(self, name: str, min_in_sync: int, **placement: Any) -> None:
        self._topics.append(name)
        self._min_in_sync = self._min_in_sync or min_in_sync
        configs = {"min.insync.replicas": min_in_sync, "unclean.leader.election.enable": False}
        admin = await self._session.admin()
        await admin.create_topic(NewTopic(name, configs=configs, **placement))
        await self.until("the topic exists", lambda: name in self.seen.topics)

    def _connect_to(self, node: int) -> Admin:
        return Admin(self.addresses[node], **self._session.connection())

    async def _label(
        self, topic_partition: TopicPartition, partition: Json, views: Mapping[int, OwnView]
    ) -> None:
        """Label the records of a partition, and those of each old leader among its replicas."""
        labels = self._labels.setdefault(topic_partition, LogLabels(topic_partition))
        sent, leader = self.clients.tracked_records.values(), partition["leader"]
        shared = nullcontext(await self._session.admin("records"))
        # The session's client would keep reading from an old leader, which reports no error.
        async with self._connect_to(leader) if views and leader >= 0 else shared as admin:
            partition["records"] = await labels.describe(admin, partition, sent)
        for replica in partition["replicas"]:
            if (view := views.get(replica["broker"])) and view.high_watermark is not None:
                replica["cutOff"]["records"] = labels.describe_old_leader(
                    replica["broker"], view.high_watermark, sent
                )


async def _wait(what: str, check: Callable[[], Awaitable[bool]]) -> None:
    now_s = asyncio.get_running_loop().time
    until_s, reason = now_s() + _WAIT_S, ""
    while now_s() < until_s:
        try:
            if await check():
                return
        except ClientError as error:  # The request may have gone to the node with the fault.
            reason = f" ({error})"
        await asyncio.sleep(_POLL_INTERVAL_S)
    raise RequestError(f"The scene timed out waiting until {what}{reason}.")

"""Runs the commands of the transcripts in this directory on a simulated cluster.

    > brokers N                                 start N combined nodes (or a layout such as 3+3)
    > topic NAME 0=1,2,3 … [KEY=VALUE …]        create a topic; the first replica is preferred
    > send NAME-0 VALUE [acks=1] [via=ID]       produce a record, by default with acks=all;
                                                `via` is the bootstrap broker
    > read NAME-0 [via=ID]                      read the partition with a new consumer
    > kill IDS, power IDS, stop IDS, start IDS  `controller` as an id means the quorum leader
    > pause ID, resume ID
    > split IDS                                 separate these nodes from all other nodes
    > cut A B                                   cut the link between two nodes
    > heal                                      restore all links
    > reassign NAME-0 1,2,4
    > wait SECONDS
    > logs NAME-0                               print the records on each broker's disk
    > state                                     print each partition's leader, epoch, ISR and ELR
    > controller                                print whether the controller has changed

After each command, the transcript lists the events that happened during the command, grouped by
broker or partition. Controller elections are left out, because the winner does not matter. The
command's own result follows in square brackets.
"""

import asyncio
from collections.abc import Coroutine, Sequence
from contextlib import ExitStack
from random import Random
from typing import Any

from minikafka.records.record import decode_records
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.log_files import LogReader, log_end
from minikafka.sim.cluster.parameters import ClusterParameters, random_parameters
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR
from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition
from minikafka_client.errors import BrokerError, ClientError, Timeout

_TIMEOUT_MS = 3_000
_OPTIONS: Any = {
    "api_timeout_ms": _TIMEOUT_MS,
    "request_timeout_ms": _TIMEOUT_MS / 3,
}


def fault_free_parameters(topology: str) -> ClusterParameters:
    """Return parameters without faults, with Kafka's defaults except for shorter timeouts."""
    parameters = random_parameters(Random("calm").random, topology, ())
    settings = {
        "minikafka.emulate.kafka": "true",  # The transcripts show what acks=1 means in Kafka.
        "broker.session.timeout.ms": "3000",
        "broker.heartbeat.interval.ms": "500",
        "replica.lag.time.max.ms": "2000",
        "replica.fetch.wait.max.ms": "100",
        "auto.leader.rebalance.enable": "false",
    }
    return parameters._replace(
        settings=settings,
        dynamic_voters=False,
        topics=(),
        flush_s=0.002,
        jitter_s=0.0003,
        rates=(1.0,),
    )


class Stage:
    """The simulated cluster on which one transcript runs."""

    def __init__(self) -> None:
        self._open = ExitStack()
        self._events_shown = 0
        self._cuts: list[tuple[str, str]] = []
        self._clients = 0
        self._controller_was: tuple[int, int] | None = None
        self._cluster: SimCluster

    def close(self) -> None:
        self._open.close()

    def play(self, command: str) -> list[str]:
        name, *words = command.split()
        output = getattr(self, f"_{name}")(words)
        timeline = self._cluster.findings.timeline
        by_subject: dict[str, list[str]] = {}
        for _, event in timeline[self._events_shown :]:
            subject = _subject(event)
            if subject != "controller":
                by_subject.setdefault(subject, []).append(f"  {event}")
        self._events_shown = len(timeline)
        return [*(line for subject in sorted(by_subject) for line in by_subject[subject]), *output]

    # -- time -------------------------------------------------------------------------------------

    def _run(self, work: Coroutine[Any, Any, Any]) -> Any:
        return self._cluster.loop.run_until_complete(work)

    def _wait(self, words: list[str]) -> list[str]:
        self._run(asyncio.sleep(float(words[0])))
        return []

    # -- nodes ------------------------------------------------------------------------------------

    def _brokers(self, words: list[str]) -> list[str]:
        # With this seed, node 1 does not lead the quorum. Failover takes longer if the partition
        # leader and the quorum leader die together.
        loop = self._open.enter_context(simulation("a"))
        self._cluster = SimCluster(loop, fault_free_parameters(words[0]))
        for node in self._cluster.nodes.values():
            node.start()
        self._run(asyncio.sleep(3))
        self._events_shown = len(self._cluster.findings.timeline)  # Startup events are not shown.
        return []

    def _ids(self, words: list[str]) -> list[int]:
        leaders = self._cluster.metadata.leaders
        return [leaders[max(leaders)] if word == "controller" else int(word) for word in words]

    def _kill(self, words: list[str]) -> list[str]:
        for node_id in self._ids(words):
            self._cluster.nodes[node_id].crash(power=False)
        return []

    def _power(self, words: list[str]) -> list[str]:
        for node_id in self._ids(words):
            self._cluster.nodes[node_id].disk.loss = "lose"
            self._cluster.nodes[node_id].crash(power=True)
        return []

    def _stop(self, words: list[str]) -> list[str]:
        for node_id in self._ids(words):
            node = self._cluster.nodes[node_id]
            node.stop()
            self._run(node.down.wait())
        return []

    def _start(self, words: list[str]) -> list[str]:
        for node_id in self._ids(words):
            self._cluster.nodes[node_id].start()
        self._run(asyncio.sleep(2))
        return []

    def _pause(self, words: list[str]) -> list[str]:
        for node_id in self._ids(words):
            self._cluster.nodes[node_id].machine.pause()
        return []

    def _resume(self, words: list[str]) -> list[str]:
        for node_id in self._ids(words):
            self._cluster.nodes[node_id].machine.resume()
        return []

    # -- network ----------------------------------------------------------------------------------

    def _split(self, words: list[str]) -> list[str]:
        nodes = self._cluster.nodes
        side = self._ids(words)
        pairs = [(one, other) for one in side for other in nodes if other not in side]
        self._hold([(nodes[a].machine.name, nodes[b].machine.name) for a, b in pairs])
        return []

    def _cut(self, words: list[str]) -> list[str]:
        one, other = (self._cluster.nodes[node_id].machine.name for node_id in self._ids(words))
        self._hold([(one, other)])
        return []

    def _hold(self, pairs: list[tuple[str, str]]) -> None:
        for pair in pairs:
            self._cluster.loop.network.cut(*pair, lose=True)
            self._cuts.append(pair)

    def _heal(self, words: list[str]) -> list[str]:
        cuts, self._cuts = self._cuts, []
        for pair in cuts:
            self._cluster.loop.network.heal(*pair)
        return []

    # -- clients ----------------------------------------------------------------------------------

    def _as_client(self, work: Coroutine[Any, Any, list[str]]) -> list[str]:
        self._clients += 1
        machine = self._cluster.loop.machine(f"client{self._clients}")

        async def told() -> list[str]:
            try:
                return await work
            except Timeout:
                return ["[no answer]"]
            except BrokerError as error:
                return [f"[{error.code.name}]"]
            except ClientError as error:
                return [f"[{error}]"]

        task = machine.start(told)

        async def until_done() -> list[str]:
            return await task

        output: list[str] = self._run(until_done())
        return output

    def _topic(self, words: list[str]) -> list[str]:
        options = dict(word.split("=") for word in words[1:])
        replicas = {
            int(key): [int(each) for each in value.split(",")]
            for key, value in options.items()
            if key.isdecimal()
        }
        configs = {key: value for key, value in options.items() if not key.isdecimal()}
        topic = NewTopic(words[0], assignments=replicas, configs=configs)

        async def create() -> list[str]:
            async with Admin(_bootstrap(self._cluster), **_OPTIONS) as admin:
                await admin.create_topic(topic)
            return []

        return [*self._as_client(create()), *self._state([])]

    def _send(self, words: list[str]) -> list[str]:
        topic, _, index = words[0].rpartition("-")
        acks: Any = 1 if "acks=1" in words else "all"

        async def send() -> list[str]:
            async with Producer(
                _bootstrap(self._cluster, words),
                acks=acks,
                delivery_timeout_ms=_TIMEOUT_MS,
                request_timeout_ms=_TIMEOUT_MS / 3,
            ) as producer:
                told = await producer.send(topic, words[1].encode(), partition=int(index))
            return [f"[acknowledged at offset {told.offset}]"]

        return self._as_client(send())

    def _read(self, words: list[str]) -> list[str]:
        topic, _, index = words[0].rpartition("-")
        topic_partition = (topic, int(index))

        async def read() -> list[str]:
            found: list[str] = []
            async with Consumer(
                _bootstrap(self._cluster, words), start="earliest", **_OPTIONS
            ) as consumer:
                (end,) = (await consumer.end_offsets([topic_partition])).values()
                consumer.assign([topic_partition])
                while await consumer.position(topic_partition) < end:
                    batch = await consumer.next_batch(timeout_ms=_TIMEOUT_MS)
                    if batch is None:
                        return [*found, "[no answer]"]
                    found += [(record.value or b"").decode() for record in batch.records()]
            return [f"[{' '.join(found) or 'nothing'}]"]

        return self._as_client(read())

    def _reassign(self, words: list[str]) -> list[str]:
        topic, _, index = words[0].rpartition("-")
        replicas = [int(each) for each in words[1].split(",")]

        async def reassign() -> list[str]:
            async with Admin(_bootstrap(self._cluster), **_OPTIONS) as admin:
                await admin.alter_partition_reassignments(
                    {TopicPartition(topic, int(index)): replicas}
                )
                await asyncio.sleep(2)
            return []

        return self._as_client(reassign())

    def _controller(self, words: list[str]) -> list[str]:
        leaders = self._cluster.metadata.leaders
        before, self._controller_was = self._controller_was, max(leaders.items())
        if before is None:
            return ["[a controller is active]"]
        return [
            "[the controller is unchanged]"
            if before == self._controller_was
            else "[a new controller is active]"
        ]

    # -- inspection -------------------------------------------------------------------------------

    def _logs(self, words: list[str]) -> list[str]:
        lines = []
        for node_id, node in self._cluster.nodes.items():
            directory = f"{LOG_DIR}/{words[0]}"
            if node.disk.names.find(directory) is None:
                continue
            reader = LogReader(node.disk, directory)
            values = [
                (record.value or b"").decode()
                for batch in reader.below(log_end(node.disk, directory))
                for record in decode_records(batch.data)
            ]
            down = " (down)" if node.down.is_set() else ""
            lines.append(f"[on {node_id}{down}: {' '.join(values) or 'nothing'}]")
        return lines

    def _state(self, words: list[str]) -> list[str]:
        image = self._cluster.metadata.image
        return [
            f"[{topic.name}-{index}: {_leader(p.leader)} in epoch {p.leader_epoch}, "
            f"ISR {_ids(p.isr)}{f', ELR {_ids(p.elr)}' if p.elr else ''}]"
            for topic, index, p in image.partitions()
            if not topic.name.startswith("__")
        ]


def _bootstrap(cluster: SimCluster, words: Sequence[str] = ()) -> str:
    """Return the addresses of the running brokers, so that no client waits for a dead broker."""
    named = [int(word.removeprefix("via=")) for word in words if word.startswith("via=")]
    up = [
        node
        for node_id in named or cluster.nodes
        if not (node := cluster.nodes[node_id]).down.is_set()
    ]
    return ",".join(node.address for node in up if node.machine.name.startswith("b"))


def _subject(event: str) -> str:
    """Return the key for grouping an event: its partition, `broker N`, or its first word."""
    words = event.split()
    if words[0] == "node" and words[2] == "truncates":
        return f"{words[3]}:"
    return f"{words[0]} {words[1]}" if words[0] == "broker" else words[0]


def _leader(broker_id: int) -> str:
    return "no leader" if broker_id < 0 else f"leader {broker_id}"


def _ids(brokers: list[int]) -> str:
    return " ".join(map(str, sorted(brokers))) or "empty"

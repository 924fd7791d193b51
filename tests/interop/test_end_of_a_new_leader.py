"""Running consumers of every client wait for the end that a new leader reports.

That end is above the readable records (docs/design/replication.md#the-end-of-a-new-leaders-log).
A client that moved its position there would skip them.
"""

import asyncio
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT
from harness.protocol.peer import Peer
from harness.protocol.relay import Proxy, Stream
from harness.third_party import apache
from harness.third_party.client_process import ClientProcess, wait_for_clients
from harness.third_party.members import LIBRARIES, OUR_SDK, READERS, Member, member_class
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol import codec, framing
from minikafka.protocol.apis import ApiKey, response_header_version
from minikafka.protocol.messages.fetch import FetchResponse
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from minikafka.testing import Cluster
from minikafka_client import NewTopic
from minikafka_client.blocking import Admin, Producer

pytestmark = pytest.mark.kills

# Nodes 1 to 3 are the controllers, so the quorum does not notice the two that stop.
OLD_LEADER, NEW_LEADER, FOLLOWER, COORDINATOR = 4, 1, 5, 2
READABLE, END = 10, 20
SESSION_MS = 120_000
# All clients and nodes share one machine, so a step can take long.
TOGETHER_S = 4 * TIMEOUT_S
PATIENT = {
    "broker.session.timeout.ms": 600_000,
    "replica.lag.time.max.ms": 600_000,
    "controller.quorum.fetch.timeout.ms": 10_000,
}
"""With these settings, only the test changes a leader or an ISR."""
LOST_LEADER = re.compile(r"kafka: error while consuming t/0: (EOF|(dial|read|write) tcp)")
"""What sarama reports if the old leader stops before it can refuse a fetch."""


@dataclass
class Address:
    host: str = "127.0.0.1"
    port: int = 0


class FetchRecorder(Proxy):
    """Watches the Fetch responses of the node that advertises this proxy."""

    def __init__(self) -> None:
        self.node = Address()
        super().__init__(self.node)
        self.responses: Counter[str | None] = Counter()
        """The responses to each client id, from the first one that reports `END`."""

    async def _forward(self, client: Stream, broker: Stream) -> None:
        while True:
            broker.writer.write(request := await client.read_frame())
            client.writer.write(response := await broker.read_frame())
            header, _ = framing.split_request(request[4:])
            if header.request_api_key == ApiKey.FETCH:
                self._record(header.client_id, header.request_api_version, response)

    def _record(self, client: str | None, version: int, frame: bytes) -> None:
        start = 4 + len(framing.response_header(0, response_header_version(ApiKey.FETCH, version)))
        topics = codec.decode(FetchResponse, version, frame[start:])[0].responses
        ends = [each.high_watermark for topic in topics for each in topic.partitions]
        # A fetch session repeats a partition only when it changes.
        if END in ends or client in self.responses:
            self.responses[client] += 1


def write(kafka: Cluster, count: int, topic: str = "t") -> None:
    with Producer(kafka.addresses[COORDINATOR], acks=1, enable_idempotence=False) as producer:
        for _ in range(count):
            producer.send(topic, b"value")


def log_end_offset(node: Address) -> int:
    topic = ListOffsetsTopic(name="t", partitions=[ListOffsetsPartition(timestamp=-1)])
    with Peer(node.host, node.port) as peer:
        response = peer.call(ListOffsetsRequest(replica_id=-2, topics=[topic]), 5)
    return int(response.topics[0].partitions[0].offset)


def expect_records(members: list[Member], count: int) -> None:
    def have_read() -> bool:
        return all(each.read and each.read[-1].offset >= count - 1 for each in members)

    wait_for_clients(members, have_read, what=f"{count} records", timeout_s=TOGETHER_S)
    for member in members:
        assert [each.offset for each in member.read] == list(range(count)), member.diagnostics()


def fail_over(kafka: Cluster, node: Address) -> None:
    """Elect a leader that has `END` records, and whose high watermark stays at `READABLE`."""
    kafka.faults.stop(FOLLOWER)  # The ISR is now below its minimum.
    write(kafka, END - READABLE)
    wait_until(lambda: log_end_offset(node) == END)
    kafka.faults.stop(OLD_LEADER)


@contextmanager
def cluster_with_records(recorder: FetchRecorder) -> Iterator[Cluster]:
    advertised = {NEW_LEADER: {"advertised.listeners": f"PLAINTEXT://{recorder.bootstrap}"}}
    with Cluster(5, config=PATIENT, broker_config=advertised) as kafka:
        recorder.node.port = int(kafka.addresses[NEW_LEADER].rpartition(":")[2])
        with Admin(kafka.addresses[COORDINATOR]) as admin:
            for name in "__consumer_offsets", "healthy":
                admin.create_topic(NewTopic(name, assignments={0: [COORDINATOR]}))
            replicas, configs = [OLD_LEADER, NEW_LEADER, FOLLOWER], {"min.insync.replicas": "3"}
            admin.create_topic(NewTopic("t", assignments={0: replicas}, configs=configs))
        write(kafka, READABLE)
        yield kafka


def read_through_a_failover(recorder: FetchRecorder, isolation: str) -> None:
    with cluster_with_records(recorder) as kafka, ExitStack() as until:
        members = {}
        for library in *LIBRARIES, *READERS, OUR_SDK:
            name = library.name
            arguments = library, kafka.addresses[COORDINATOR], name, "t", name, SESSION_MS
            member = member_class(library)(*arguments, isolation=isolation, errors="all")
            members[name] = until.enter_context(member)
        everyone = list(members.values())
        expect_records(everyone, READABLE)
        # After any change of the leader, kafkajs rejoins and resumes at its committed offset.
        assert members["kafkajs"].commit()

        fail_over(kafka, recorder.node)
        # kafka-go looks up the latest offset before it fetches, which the new leader refuses.
        refused = members.pop("kafka-go")
        refused.wait_until(lambda: "Leader Not Available" in str(refused.failures), TOGETHER_S)
        wait_for_clients(
            everyone,
            lambda: all(recorder.responses[name] >= 2 for name in members),
            what="a response with the raised end, and another fetch",
            timeout_s=TOGETHER_S,
        )
        expect_records(everyone, READABLE)

        kafka.faults.restart(FOLLOWER)
        kafka.faults.restart(OLD_LEADER)
        expect_records(everyone, END)
        for name, member in members.items():
            member.assert_alive()
            failures = [each for each in member.failures if not LOST_LEADER.match(each)]
            assert failures == [], name


@pytest.mark.parametrize("isolation", ["read_uncommitted", "read_committed"])
async def test_running_members_get_every_record_once(isolation: str) -> None:
    async with FetchRecorder() as recorder:
        await asyncio.to_thread(read_through_a_failover, recorder, isolation)


def expect_values(count: int, *tasks: ClientProcess) -> None:
    wait_for_clients(
        tasks, lambda: all(len(each.events) == count for each in tasks), timeout_s=TOGETHER_S
    )


def merge_through_a_failover(recorder: FetchRecorder, state: Path) -> None:
    source = PROJECT / "tests/interop/members/streams/Merge.java"
    command = apache.command(str(source), [], apache.TOOL_FLAGS, apache.streams_jars())

    def start(name: str, settings: dict[str, str]) -> ClientProcess:
        settings |= {"client": name, "bootstrap.servers": kafka.addresses[COORDINATOR]}
        return ClientProcess(command, settings | {"state.dir": str(state / name)})

    def wait_for_fetches() -> None:
        def count() -> int:  # Kafka Streams adds a suffix to the client id.
            return sum(n for name, n in recorder.responses.copy().items() if "ordered" in str(name))

        seen = count()
        ordered.wait_until(lambda: count() >= seen + 3, TOGETHER_S)

    with (
        cluster_with_records(recorder) as kafka,
        start("ordered", {}) as ordered,
        start("eager", {"max.task.idle.ms": "-1"}) as eager,
    ):
        expect_values(READABLE, ordered, eager)
        fail_over(kafka, recorder.node)
        wait_for_fetches()
        write(kafka, 1, "healthy")
        expect_values(READABLE + 1, eager)
        wait_for_fetches()
        assert len(ordered.events) == READABLE

        kafka.faults.restart(FOLLOWER)
        kafka.faults.restart(OLD_LEADER)
        expect_values(END + 1, ordered, eager)


async def test_a_streams_task_waits_for_that_end_unless_it_may_not_idle(tmp_path: Path) -> None:
    async with FetchRecorder() as recorder:
        await asyncio.to_thread(merge_through_a_failover, recorder, tmp_path)

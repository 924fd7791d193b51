"""Runs each row of "What to set in each client", and the recipe that the table links to.

`make client-groups` runs the same programs through rebalances and failovers.
"""

import asyncio
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.brokers.cluster import RunningCluster
from harness.project_files import ROOT
from harness.promises import shows
from harness.protocol.relay import Proxy, Stream
from harness.third_party import apache, copiers, group_queries
from harness.third_party.client_process import ClientProcess, wait_for_clients
from harness.third_party.copiers import RECIPES, RecipeProcess
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol import codec, framing
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.produce import ProduceRequest
from minikafka_client import NewTopic
from minikafka_client.blocking import Admin, Consumer, Producer

ADVICE = copiers.advice()
LIBRARIES = [each for each in ADVICE if each != "minikafka"]
START_S = 3 * TIMEOUT_S
"""For waits that include a client's start, which has taken 30 seconds on a crowded machine."""
FREEZE = {
    "aiokafka": (
        "await asyncio.sleep(0.1)",
        "if records[0].offset == 0: import os; "
        "print('frozen', flush=True); os.kill(os.getpid(), %d)",
    ),
    "kafkajs": (
        "await sleep(100);",
        "if (messages[0].offset == 0) { console.log('frozen'); process.kill(process.pid, %d); }",
    ),
}
"""The work of each recipe, and a replacement that sends a signal during the first transaction."""
ID_PER_INSTANCE = {
    "aiokafka": {"-{source.topic}-{source.partition}": "-first"},
    "kafkajs": {"-${topic}-${partition}": "-first"},
}
FREEZE_WHILE_REJOINING = """
import kafka, signal

class Freezer(kafka.ConsumerRebalanceListener):
    def on_partitions_assigned(self, assigned): ...
    def on_partitions_revoked(self, revoked):
        if globals().pop("has_copied", False):
            print("frozen", flush=True)
            signal.raise_signal(signal.SIGSTOP)

consumer.subscribe(["input"], listener=Freezer())
"""


class AcksRecorder(Proxy):
    def __init__(self, broker: RunningBroker) -> None:
        super().__init__(broker)
        self.acks: set[int] = set()

    async def _forward(self, client: Stream, broker: Stream) -> None:
        while True:
            broker.writer.write(frame := await client.read_frame())
            header, start = framing.split_request(request := frame[4:])
            api, version = ApiKey(header.request_api_key), header.request_api_version
            if api is ApiKey.PRODUCE:
                self.acks.add(
                    acks := codec.decode(ProduceRequest, version, request[start:])[0].acks
                )
                if acks == 0:
                    continue
            client.writer.write(self._for_client(api, await broker.read_frame()))


class Obstacle(Proxy):
    """Can keep a member in a rebalance, and can cut the connections on which it fetches."""

    def __init__(self, broker: RunningBroker) -> None:
        super().__init__(broker)
        self.holds_joins = self.has_held_join = self.cuts_fetches = False

    async def _forward(self, client: Stream, broker: Stream) -> None:
        while True:
            frame = await client.read_frame()
            api = ApiKey(framing.split_request(frame[4:])[0].request_api_key)
            if api is ApiKey.FETCH and self.cuts_fetches:
                return
            if api is ApiKey.JOIN_GROUP and self.holds_joins:
                self.has_held_join = True
                await asyncio.Event().wait()
            broker.writer.write(frame)
            client.writer.write(self._for_client(api, await broker.read_frame()))


@pytest.fixture
def own_broker(tmp_path: Path) -> Iterator[RunningBroker]:
    """A broker with the topics `input` and `copies`."""
    settings = {"transaction.state.log.num.partitions": "1"}
    with RunningBroker(tmp_path / "broker", settings) as running:
        with Admin(running.bootstrap) as admin:
            for name in "input", "copies":
                admin.create_topic(NewTopic(name, 1))
            # This starts the group coordinator, for which some clients wait only a few seconds.
            admin.list_group_offsets("copies")
        yield running


def write(broker: RunningBroker, *values: bytes, is_aborted: bool = False) -> None:
    with Producer(broker.bootstrap, transactional_id="input") as producer:
        producer.begin_transaction()
        for value in values:
            producer.post("input", value)
        producer.flush()
        with Consumer(broker.bootstrap, isolation_level="read_uncommitted") as consumer:
            ends = consumer.end_offsets([("input", 0)])
            (producer.abort_transaction if is_aborted else producer.commit_transaction)()
            wait_until(lambda: consumer.end_offsets([("input", 0)]) != ends, what="the marker")


def copies(broker: RunningBroker) -> list[bytes | None]:
    with Consumer(broker.bootstrap, "copies", until="end") as consumer:
        return [record.value for record in consumer]


def committed(broker: RunningBroker) -> int:
    with broker.connect() as wire:
        return group_queries.committed(wire, "copies", "input", 1).get(0, -1)


def wait_for_copy(broker: RunningBroker, copier: ClientProcess, value: bytes) -> None:
    seen: list[bytes | None] = []
    with Consumer(broker.bootstrap, "copies", start="earliest") as consumer:

        def has_arrived() -> bool:
            seen.extend(record.value for record in consumer.poll(timeout_ms=500))
            return value in seen

        wait_for_clients([copier], has_arrived, what=f"the copy {value!r}", timeout_s=START_S)


@pytest.mark.parametrize("library", LIBRARIES)
def test_the_table_names_the_tested_version(library: str) -> None:
    locks = "constraints.txt", "interop/members/go/go.mod", "interop/members/node/package.json"
    text = "".join((ROOT / "tests" / each).read_text() for each in locks)
    text += f"java=={apache.REFERENCE}\n"
    version = ADVICE[library].version
    spellings = f"{library}=={version}\n", f"/{library} v{version}\n", f'"{library}": "{version}"'
    assert any(each in text for each in spellings)


@pytest.mark.parametrize("library", [each for each in ADVICE if each != "kafka-go"])
async def test_a_client_copies_each_committed_record_with_all_acks(
    own_broker: RunningBroker, library: str
) -> None:
    await assert_copies(own_broker, library, [b"OLD", b"LAST"])


@shows("kafka-go delivers aborted records", "Read such topics with another client.")
async def test_kafka_go_also_copies_aborted_records_and_markers(own_broker: RunningBroker) -> None:
    """The remedy is the previous test. A marker's value is six zeros, for the version and epoch."""
    expected = [b"OLD", bytes(6), b"ABORTED", bytes(6), b"LAST"]
    await assert_copies(own_broker, "kafka-go", expected, consumer="IsolationLevel: ReadCommitted")


async def assert_copies(
    broker: RunningBroker, library: str, expected: list[bytes], **arguments: str
) -> None:
    """Run a new group on existing records, and then a second member where the first has stopped."""
    arguments["session_ms"] = "45000"  # A lost session would repeat records.

    def copy(bootstrap: str) -> None:
        write(broker, b"old")
        write(broker, b"aborted", is_aborted=True)
        with Producer(broker.bootstrap) as producer:
            last = producer.send("input", b"last").offset
            with copiers.start_copier(library, bootstrap, "copies", **arguments) as first:
                wait_for_copy(broker, first, b"LAST")
                first.wait_until(lambda: committed(broker) == last + 1)
                first.process.terminate()
                first.process.wait()
            producer.send("input", b"later")
        with copiers.start_copier(library, bootstrap, "copies", **arguments) as second:
            wait_for_copy(broker, second, b"LATER")

    async with AcksRecorder(broker) as proxy:
        await asyncio.to_thread(copy, proxy.bootstrap)
    assert await asyncio.to_thread(copies, broker) == [*expected, b"LATER"]
    assert proxy.acks == {-1}


@pytest.mark.parametrize("library", RECIPES)
def test_the_recipe_has_the_settings_of_the_table(library: str) -> None:
    row = ADVICE[library]
    settings = f"{row.producer}, {row.consumer}".split(", ")
    assert [each for each in settings if each not in copiers.recipe(library)] == []


@shows("aiokafka and kafkajs commit the offsets", "Use one transactional id per partition.")
@pytest.mark.parametrize("library", ID_PER_INSTANCE)
@pytest.mark.parametrize("id_per", ["instance", "partition"])
def test_only_an_id_per_partition_fences_the_previous_owner(
    own_broker: RunningBroker, tmp_path: Path, library: str, id_per: str
) -> None:
    """The first instance freezes in its transaction, and continues after the second has copied."""
    work, freeze = FREEZE[library]
    edits = {work: freeze % signal.SIGSTOP}
    if id_per == "instance":
        edits |= ID_PER_INSTANCE[library]
    write(own_broker, b"order")
    with ExitStack() as stack:

        def start(name: str, changes: dict[str, str]) -> RecipeProcess:
            program = tmp_path / f"{name}_{RECIPES[library]}"
            process = RecipeProcess(library, own_broker.bootstrap, "copies", program, changes)
            return stack.enter_context(process)

        first = start("first", edits)
        first.wait_until(lambda: "frozen" in first.errors, START_S)
        second = start("second", {})
        wait_for_copy(own_broker, second, b"ORDER")
        second.kill()
        first.process.send_signal(signal.SIGCONT)
        write(own_broker, b"last")
        wait_for_copy(own_broker, first, b"LAST")
    assert copies(own_broker) == [b"ORDER"] * (2 if id_per == "instance" else 1) + [b"LAST"]


@shows(
    "kafka-python keeps its old positions", "Seek to the committed offsets in each new generation."
)
@pytest.mark.parametrize("does_seek", [False, True])
def test_only_a_seek_keeps_kafka_python_from_repeating_another_members_work(
    own_broker: RunningBroker, tmp_path: Path, does_seek: bool
) -> None:
    """The first instance freezes as it begins to rejoin, and returns after the second's copy."""
    patient = {"TIMEOUT_S * 1000": "600_000", "later(TIMEOUT_S": "later(600"}
    edits = {
        'consumer.subscribe(["input"])': FREEZE_WHILE_REJOINING,
        "    copy(batches, group)": "    copy(batches, group); "
        "has_copied = any(each[-1].value == b'order' for each in batches.values())",
    }
    if not does_seek:
        edits["group.generation_id != generation"] = "False"
    write(own_broker, b"order")
    with ExitStack() as stack:

        def start(name: str, changes: dict[str, str]) -> RecipeProcess:
            where = own_broker.bootstrap, "copies", tmp_path / f"{name}.py"
            return stack.enter_context(RecipeProcess("kafka-python", *where, patient | changes))

        first = start("first", edits)
        wait_for_copy(own_broker, first, b"ORDER")
        second = start("second", {})
        first.wait_until(lambda: "frozen" in first.errors, START_S)
        write(own_broker, b"between")
        wait_for_copy(own_broker, second, b"BETWEEN")
        second.kill()
        first.process.send_signal(signal.SIGCONT)
        write(own_broker, b"last")
        wait_for_copy(own_broker, first, b"LAST")
    assert copies(own_broker) == [b"ORDER", *[b"BETWEEN"] * (1 if does_seek else 2), b"LAST"]


async def test_platformatic_exits_if_its_stream_fails_while_a_commit_waits(
    own_broker: RunningBroker,
) -> None:
    """This is the remedy for a known bug in docs/reference/compatibility.md."""

    def start(bootstrap: str) -> ClientProcess:
        return copiers.start_copier("@platformatic/kafka", bootstrap, "copies", session_ms="45000")

    def fail_in_a_rebalance(proxy: Obstacle) -> None:
        # Under another name, Metadata gets a connection on which it does not wait for JoinGroup.
        alias = proxy.bootstrap.replace(own_broker.host, "localhost")
        with Producer(own_broker.bootstrap) as producer, start(alias) as first:
            producer.send("input", b"before")
            first.wait_until(lambda: committed(own_broker) == 1, START_S)
            proxy.holds_joins = True
            with start(own_broker.bootstrap):
                first.wait_until(lambda: proxy.has_held_join, START_S)
                producer.send("input", b"during")
                wait_for_copy(own_broker, first, b"DURING")
                proxy.cuts_fetches = True
                assert first.process.wait(TIMEOUT_S) == 1
        assert "fetch failed" in first.events[-1]["message"]

    async with Obstacle(own_broker) as obstacle:
        await asyncio.to_thread(fail_in_a_rebalance, obstacle)


def test_kafkajs_leaves_a_stopped_follower_when_its_metadata_expires(tmp_path: Path) -> None:
    """This is the remedy for a known bug in docs/reference/compatibility.md."""
    selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
    cluster = RunningCluster(tmp_path, settings={"replica.selector.class": selector})
    for node in cluster.nodes:
        node.configure(cluster.node_settings | {"broker.rack": f"rack-{node.node_id}"})
    leader, follower = cluster[0], cluster[2]
    options = f'{ADVICE["kafkajs"].consumer}, rackId: "rack-2", metadataMaxAge: 5000'
    with cluster:
        cluster.create_topic("input", assignment=[[0, 1, 2]])
        cluster.create_topic("copies", assignment=[[0, 1]])
        with copiers.start_copier(
            "kafkajs", leader.bootstrap, "copies", consumer=options
        ) as copier:
            write(leader, b"before")
            wait_for_copy(leader, copier, b"BEFORE")
            follower.stop()
            write(leader, b"after")
            wait_for_copy(leader, copier, b"AFTER")

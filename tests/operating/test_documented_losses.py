"""Causes the losses of guarantees.md that need the system's programs, root or a real cluster."""

import asyncio
import subprocess
from contextlib import AsyncExitStack, ExitStack, suppress

import confluent_kafka
import pytest
from aiokafka import AIOKafkaProducer
from harness.brokers.broker import BrokerDied, RunningBroker, free_port
from harness.brokers.cluster import RunningCluster
from harness.promises import needs, shows
from harness.waiting import TIMEOUT_S, eventually, wait_until

from minikafka.testing import Cluster
from minikafka_client import Admin, NewTopic
from minikafka_client.blocking import Consumer, Producer

PROTOCOLS = "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"


def write(bootstrap, *values, topic="t"):
    with Producer(bootstrap) as producer:
        for value in values:
            producer.send(topic, value)


def stored(bootstrap, topic="t"):
    options = {"start": "earliest", "until": "end", "isolation_level": "read_committed"}
    with Consumer(bootstrap, topic, **options) as consumer:
        return [record.value for record in consumer]


@shows("The system cleans a temporary folder", "Set `log.dirs` to a permanent directory.")
@pytest.mark.parametrize("folder", ["tmp", "var"])
def test_the_cleaner_of_temporary_folders_deletes_a_stopped_nodes_data(tmp_path, folder):
    (rules := tmp_path / "tmp.conf").write_text(f"d {tmp_path}/tmp - - - 0\n")
    with RunningBroker(tmp_path, {"log.dirs": f"{tmp_path}/{folder}/kafka-logs"}) as node:
        write(node.bootstrap, b"before")
        node.stop()
        subprocess.run(["systemd-tmpfiles", "--clean", f"--prefix={tmp_path}", rules], check=True)
        node.format()
        node.start()
        write(node.bootstrap, b"after")
        assert stored(node.bootstrap) == [b"before"] * (folder == "var") + [b"after"]


@shows("Two nodes reach one directory", "Use a local ext4, XFS or btrfs.")
@needs("root")
@pytest.mark.parametrize("is_local", [False, True])
def test_two_nodes_overwrite_each_others_records_through_different_mounts(tmp_path, is_local):
    """Like sshfs, bindfs does not pass locks on, whereas a bind mount is the same file system."""
    with RunningBroker(tmp_path / "first") as first, ExitStack() as stack:
        write(first.bootstrap, b"before")
        second = RunningBroker(tmp_path / "second")
        second.log_dir.mkdir()
        mount = ["mount", "--bind"] if is_local else ["bindfs"]
        subprocess.run([*mount, first.log_dir, second.log_dir], check=True)
        stack.callback(subprocess.run, ["umount", second.log_dir], check=True)
        stack.callback(second.kill)
        if is_local:
            with pytest.raises(BrokerDied, match="lock"):
                second.start()
        else:
            second.start()
            write(second.bootstrap, b"second")
        write(first.bootstrap, b"first.")
        data = b"".join(each.read_bytes() for each in first.log_dir.glob("t-0/*.log"))
        assert (b"first." in data, b"second" in data) == (True, False)


@shows("With `acks=0`, a failover", "which is not aiokafka's default.")
@pytest.mark.parametrize("options", [{}, {"acks": "all"}])
async def test_a_failover_loses_what_aiokafka_sends_by_default(options):
    async with Cluster(3, topics=["t"]) as kafka:
        leader = await kafka.aio.leader("t")
        async with AIOKafkaProducer(bootstrap_servers=kafka.bootstrap, **options) as producer:
            await producer.send_and_wait("t", b"before")
            await eventually(lambda: kafka.aio.records("t"))
            await kafka.aio.faults.cut(leader, peers=sorted({1, 2, 3} - {leader}))
            sent = await producer.send("t", b"during")
            await asyncio.wait([sent], timeout=2 if options else None)
            assert sent.done() == (not options)
            await kafka.aio.faults.kill(leader)
            await sent
        await kafka.aio.leader("t")
        values = {record.value for record in await kafka.aio.records("t")}
    assert (b"during" in values) == bool(options)


class Proxy:
    """Forwards a port, and closes and refuses its connections while it is down."""

    def __init__(self, target):
        self.port, self._target, self._tasks = free_port(), target, set()

    async def start(self):
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", self.port)

    def refuse_new_connections(self):
        self._server.close()

    async def stop(self):
        # A connection that is still being accepted would miss the cancellation, and leak.
        for listening in self._server.sockets:
            asyncio.get_running_loop().remove_reader(listening.fileno())
        for _ in range(5):
            await asyncio.sleep(0)
        self.refuse_new_connections()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _accept(self, reader, writer):
        task = asyncio.create_task(self._forward(reader, writer))
        task.add_done_callback(lambda _: writer.transport.abort())
        self._tasks.add(task)

    async def _forward(self, reader, writer):
        async def copy(source, sink):
            with suppress(ConnectionError):
                while data := await source.read(1 << 16):
                    sink.write(data)
            sink.close()

        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self._target)
        try:
            await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
        finally:
            far_writer.transport.abort()


class ProxiedCluster(RunningCluster):
    """Node 1 is the only controller. Broker 2 reaches it, and is reached, only through proxies."""

    def __init__(self, directory, settings):
        settings = settings | {"min.insync.replicas": "1", "transaction.state.log.min.isr": "1"}
        super().__init__(directory, 2, settings, first_id=1)
        first, second = self.nodes
        ports = free_port(), free_port()
        self.between_nodes = to_controller, to_broker = (
            Proxy(first.controller_port),
            Proxy(ports[1]),
        )
        self.for_clients = Proxy(second.port)
        self._quorum_port = to_controller.port
        self._listen(
            first,
            "broker,controller",
            PLAINTEXT=(first.port, first.port),
            INTERNAL=(ports[0], ports[0]),
            CONTROLLER=(first.controller_port, to_controller.port),
        )
        self._listen(
            second,
            "broker",
            PLAINTEXT=(second.port, self.for_clients.port),
            INTERNAL=(ports[1], to_broker.port),
        )

    def _listen(self, node, roles, **listeners):
        """Configure a node with the bound port and the advertised port of each listener."""
        bound, advertised = (
            ",".join(f"{name}://{node.host}:{ports[index]}" for name, ports in listeners.items())
            for index in (0, 1)
        )
        own = {
            "process.roles": roles,
            "controller.quorum.voters": f"1@{node.host}:{self._quorum_port}",
            "listeners": bound,
            "advertised.listeners": advertised,
            "inter.broker.listener.name": "INTERNAL",
            "listener.security.protocol.map": PROTOCOLS,
        }
        node.configure(self.settings | own)

    def group_coordinator(self):
        (topic,) = self.metadata("__consumer_offsets", among=[self[1]]).topics
        return topic.partitions[0].leader_id


def committed_offsets(consumer):
    """Return the group's offsets, or None if the coordinator has moved during the call."""
    try:
        return consumer.committed(consumer.assignment(), TIMEOUT_S)
    except confluent_kafka.KafkaException as error:
        if error.args[0].name() not in ("NOT_COORDINATOR", "_WAIT_COORD", "_TRANSPORT"):
            raise
        return None


def copy_exactly_once(consumer, address):
    """Run the usual exactly-once loop on two inputs. Its first attempt at the last one aborts."""
    write(address, b"first", b"last", topic="input")
    producer = confluent_kafka.Producer({"bootstrap.servers": address, "transactional.id": "p"})
    producer.init_transactions(TIMEOUT_S)
    has_aborted = False
    while True:
        record = wait_until(lambda: consumer.poll(0.1), lambda each: each and not each.error())
        producer.begin_transaction()
        producer.produce("t", record.value())
        if record.value() == b"last" and not has_aborted:
            has_aborted = True
            producer.abort_transaction(TIMEOUT_S)
            for committed in wait_until(lambda: committed_offsets(consumer)):
                committed.offset = max(committed.offset, 0)
                consumer.seek(committed)
            continue
        position = consumer.position(consumer.assignment())
        group = consumer.consumer_group_metadata()
        producer.send_offsets_to_transaction(position, group, TIMEOUT_S)
        producer.commit_transaction(TIMEOUT_S)
        if record.value() == b"last":
            return


LONG_SESSION = {"broker.session.timeout.ms": "600000"}
OUTAGES = {
    "longer than a session": ({}, True, False),
    "shorter than a session": (LONG_SESSION, False, False),
    "replaced before it doubts itself": (LONG_SESSION, True, True),
}


@shows("Beside an isolated coordinator", "No remedy is known.")
@pytest.mark.parametrize("outage", OUTAGES)
async def test_confluent_kafka_repeats_outputs_only_until_the_coordinator_doubts(tmp_path, outage):
    settings, is_moved, is_early = OUTAGES[outage]
    cluster = ProxiedCluster(tmp_path, settings)
    address = cluster[1].bootstrap
    async with AsyncExitStack() as stack:
        for proxy in *cluster.between_nodes, cluster.for_clients:
            await proxy.start()
            stack.push_async_callback(proxy.stop)
        await asyncio.to_thread(stack.enter_context, cluster)
        async with Admin(address) as admin:
            await admin.create_topic(NewTopic("__consumer_offsets", assignments={0: [2, 1]}))
            for name in "__transaction_state", "input", "t":
                await admin.create_topic(NewTopic(name, assignments={0: [1]}))
        options = {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        consumer = confluent_kafka.Consumer({"bootstrap.servers": address, **options})
        stack.push_async_callback(asyncio.to_thread, consumer.close)
        consumer.subscribe(["input"])
        await eventually(lambda: consumer.poll(0) or consumer.assignment())

        for proxy in cluster.between_nodes:
            await proxy.stop()
        if is_early:
            async with Admin(address) as admin:
                await admin.unregister_broker(2)
        if is_moved:
            await eventually(cluster.group_coordinator, lambda node_id: node_id == 1)
            # Otherwise, it would be left to chance which broker the producer asks.
            cluster.for_clients.refuse_new_connections()
        working = asyncio.ensure_future(asyncio.to_thread(copy_exactly_once, consumer, address))
        await asyncio.wait([working], timeout=None if is_moved else 2)
        assert cluster.group_coordinator() == (1 if is_moved else 2)
        for proxy in cluster.between_nodes:
            await proxy.start()
        await working
        outputs = await eventually(
            lambda: asyncio.to_thread(stored, address), lambda found: b"last" in found
        )
    assert outputs == [b"first"] * (1 + is_early) + [b"last"]

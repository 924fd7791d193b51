"""Runs the commands of docs/operating/cluster.md in a shell, exactly as the page shows them."""

import asyncio
import json
import shutil
import signal
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.documents import shell_blocks
from harness.hosts import systemctl
from harness.hosts.machines import Machine, assert_orders, block, machines, write_orders

from minikafka_client import Admin, Producer

START = "Starting a new cluster of three nodes"
NODE = "Replacing a failed node"
MOVE = "Moving nodes to new addresses"
SECURE = "Securing a running cluster"
UNTIL_HEALTHY = "until minikafka cluster health; do sleep 1; done"


def run_step(machine: Machine, heading: str, number: int = 0) -> str:
    """Run one block of the page, with the machine's user and the addresses of all three nodes."""
    script = shell_blocks("operating/cluster.md", heading)[number]
    script = script.replace("chown -R minikafka", f"chown -R {machine.user}")
    # The stand-in for systemctl does not start units at boot, so it has nothing to disable.
    script = script.replace("systemctl disable --now", "systemctl stop")
    servers = "10.0.0.1:9092,10.0.0.2:9092,10.0.0.3:9092"
    return machine.run(f"export MINIKAFKA_BOOTSTRAP_SERVER={servers}\n{script}")


def run_concurrently(nodes: Sequence[Machine], script: str) -> None:
    """Run a start command on all nodes together, because each start waits for a majority."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(lambda node: node.run(script), nodes))


def voter_ids(machine: Machine) -> list[int]:
    quorum = json.loads(machine.run(f"minikafka cluster quorum --json -b {machine.bootstrap}"))
    return sorted(voter["nodeId"] for voter in quorum["voters"])


def replica_counts(machine: Machine) -> dict[int, int]:
    """Return the number of replicas on each broker of a cluster with one directory per broker."""
    directories = json.loads(machine.run("minikafka cluster log-dirs --json"))
    return {each["broker"]: len(each["replicas"]) for each in directories}


def assert_no_problems(machine: Machine) -> None:
    machine.run(f"{UNTIL_HEALTHY}\nminikafka doctor /etc/minikafka/server.properties")


def set_rack(machine: Machine) -> None:
    """Put the machines 1, 4 and 7 on one host, 2, 5 and 8 on a second, and the rest on a third."""
    machine.run(f"echo broker.rack=host{machine.number % 3} >> /etc/minikafka/server.properties")


def start_cluster(all_machines: list[Machine], *, racks: bool = False) -> None:
    """Install the software on all machines, and start a cluster on the first three."""
    first, *others = cluster = all_machines[:3]
    for machine in all_machines:
        machine.borrow_software()
    run_step(first, START, 0)
    for machine in others:
        shutil.copy(first.root / "cluster.env", machine.root)
    for machine in cluster:
        run_step(machine, START, 1)
        if racks:
            set_rack(machine)
        run_step(machine, START, 2)
    run_concurrently(cluster, block("Install", 2))
    run_step(first, START, 3)
    assert voter_ids(first) == [1, 2, 3]


@pytest.fixture
def nodes() -> Iterator[list[Machine]]:
    """A new cluster on three machines, and a fourth machine that has only the software."""
    with machines(4) as all_machines:
        start_cluster(all_machines)
        yield all_machines


async def test_one_node_and_then_all_nodes_move_to_new_addresses(nodes: list[Machine]) -> None:
    first, second, third, _ = nodes
    await write_orders(first, b"before")
    for machine in (third, second, first):
        run_step(machine, MOVE)
        machine.run(f"systemctl restart minikafka\n{UNTIL_HEALTHY}")
    assert_no_problems(first)
    await write_orders(first, b"one")

    for machine in nodes[:3]:
        moves = "s/10.0.0.1:/10.0.0.7:/g; s/10.0.0.2:/10.0.0.8:/g; s/10.0.0.6:/10.0.0.9:/g"
        machine.run(f"sed -i '{moves}' /etc/minikafka/server.properties; systemctl stop minikafka")
    run_concurrently(nodes[:3], "systemctl start minikafka")
    first.bootstrap = first.localized("10.0.0.7:9092")
    first.run(f"export MINIKAFKA_BOOTSTRAP_SERVER=10.0.0.7:9092\n{UNTIL_HEALTHY}")
    await write_orders(first, b"all")
    await assert_orders(first, b"before", b"one", b"all")


CERTIFICATES = """
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
$new -subj /CN=authority -keyout ca.key -out ca.pem
$new -subj /CN=node -CA ca.pem -CAkey ca.key -keyout node.pem -out node.pem \\
  -addext subjectAltName=IP:10.0.0.1,IP:10.0.0.2,IP:10.0.0.3,IP:10.0.0.4 \\
  -addext basicConstraints=CA:FALSE
"""
PLAINTEXT = "-b 10.0.0.1:9092,10.0.0.2:9092"
WITH_TLS = (
    "-b 10.0.0.1:9094,10.0.0.2:9094 -X security.protocol=SSL "
    "-X ssl.ca.location=/etc/minikafka/ca.pem -X ssl.key.location=/etc/minikafka/node.pem "
    "-X ssl.certificate.location=/etc/minikafka/node.pem"
)


def test_running_cluster_is_secured_without_an_outage(nodes: list[Machine]) -> None:
    first, *_, broker = nodes
    run_step(broker, "Adding a broker", 0)
    broker.run(block("Install", 2))
    first.run(CERTIFICATES + "minikafka topics create orders")
    for machine in nodes:
        machine.run(f"install -o minikafka {first.root}/*.pem /etc/minikafka")
    written = []
    for step, at in enumerate((PLAINTEXT, PLAINTEXT, WITH_TLS)):
        for machine in nodes:
            run_step(machine, SECURE, step)
            if machine is broker:
                broker.run("sed -i 's|,CONTROLLER_SSL://.*||' /etc/minikafka/server.properties")
            machine.run("systemctl stop minikafka")
            # The other nodes must be able to commit both metadata and records.
            written.append(name := f"{step}-{machine.number}")
            first.run(f"minikafka topics create t{name} {at}")
            first.run(f"echo {name} | minikafka produce orders {at}")
            machine.run("systemctl start minikafka")
            first.run(f"until minikafka cluster health {at}; do sleep 1; done")
    assert first.run(f"minikafka consume orders -e {WITH_TLS}").split() == written
    assert not any("PLAINTEXT://" in machine.properties.read_text() for machine in nodes)


async def test_failed_node_is_replaced_by_a_new_node(nodes: list[Machine]) -> None:
    first, second, third, fourth = nodes
    await write_orders(first, b"before")
    systemctl.stop(third.unit, signal.SIGKILL)
    run_step(fourth, START, 1)
    fourth.run(block("Install", 2))
    run_step(fourth, NODE, 0)
    assert "Broker 3 is unregistered." in run_step(fourth, NODE, 1)
    for machine in (first, second, fourth):
        run_step(machine, NODE, 2)
    assert voter_ids(fourth) == [1, 2, 4]
    assert_no_problems(first)

    first.run("systemctl stop minikafka")
    await write_orders(fourth, b"after")
    await assert_orders(fourth, b"before", b"after")


async def test_broker_is_added_and_decommissioned(nodes: list[Machine]) -> None:
    first, *_, fourth = nodes
    await write_orders(first, b"three")
    run_step(fourth, "Adding a broker", 0)
    fourth.run(block("Install", 2))
    run_step(first, "Adding a broker", 1)
    assert replica_counts(first)[4] > 0
    assert voter_ids(first) == [1, 2, 3]
    await write_orders(fourth, b"four")

    assert "Stop the broker" in run_step(first, "Decommissioning a broker", 0)
    assert "Broker 4 is unregistered." in run_step(fourth, "Decommissioning a broker", 1)
    assert sorted(replica_counts(first)) == [1, 2, 3]
    assert_no_problems(first)
    await assert_orders(first, b"three", b"four")


def add_brokers(first: Machine, added: list[Machine]) -> None:
    for machine in added:
        settings = shell_blocks("operating/cluster.md", "Adding a broker")[0]
        machine.run(settings.replace("id=4 host=10.0.0.4", "id=1 host=10.0.0.1"))
        set_rack(machine)
    run_concurrently(added, block("Install", 2))
    run_step(first, "Adding a broker", 1)


def remove_brokers(first: Machine, leaving: list[Machine]) -> None:
    run_step(first, "Decommissioning several brokers", 0)
    run_concurrently(leaving, "systemctl stop minikafka")
    assert run_step(first, "Decommissioning several brokers", 1).count("is unregistered") == 6


async def replicas_per_broker(machine: Machine) -> Counter[int]:
    """Count the replicas of `orders`, and assert that no partition has two on one host."""
    async with Admin(machine.bootstrap) as admin:
        topics = await admin.describe_topics()
    for topic in topics.values():
        for partition in topic.partitions.values():
            assert sorted(broker % 3 for broker in partition.replicas) == [0, 1, 2]
    return Counter(b for each in topics["orders"].partitions.values() for b in each.replicas)


async def test_cluster_grows_to_nine_brokers_and_shrinks_to_three_under_load() -> None:
    with machines(9) as all_machines:
        first, added = all_machines[0], all_machines[3:]
        start_cluster(all_machines, racks=True)
        first.run("minikafka topics create orders -p 18")
        written: list[str] = []

        async def under_load(change) -> None:
            changing = asyncio.ensure_future(asyncio.to_thread(change, first, added))
            try:
                async with Producer(first.bootstrap) as producer:
                    while not changing.done():
                        value = str(len(written))
                        await producer.send("orders", value.encode(), partition=len(written) % 18)
                        written.append(value)
                        await asyncio.wait([changing], timeout=0.05)
            finally:
                await changing

        await under_load(add_brokers)
        assert await replicas_per_broker(first) == dict.fromkeys(range(1, 10), 6)
        await under_load(remove_brokers)
        assert await replicas_per_broker(first) == dict.fromkeys((1, 2, 3), 18)
        assert_no_problems(first)
        assert "throttled" not in first.run("minikafka configs describe topic orders")
        assert sorted(first.run("minikafka consume orders -e").split(), key=int) == written

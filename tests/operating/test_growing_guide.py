"""Runs procedures of docs/operating/growing.md and security.md on clusters without authentication.

`make systemd` runs the others on the secured cluster.
"""

import asyncio
import re
from collections import Counter
from collections.abc import Iterator

import pytest
from harness.brokers.broker import free_port
from harness.documents import shell_blocks
from harness.hosts.machines import (
    FORMAT,
    SERVERS,
    SETTINGS,
    UNIT,
    UNTIL_HEALTHY,
    Machine,
    assert_no_problems,
    assert_orders,
    machines,
    run_concurrently,
    start_cluster,
    write_orders,
)

from minikafka_client import Admin, Producer

MOVE = "Moving nodes to new addresses"
SECURE = "Securing a running cluster"
# The machines 1, 4 and 7 are on one host, 2, 5 and 8 on a second, and the rest on a third.
SET_RACK = "id=1\necho broker.rack=host$((id % 3)) >> /etc/minikafka/server.properties"


def run_step(machine: Machine, heading: str, number: int = 0, page: str = "growing.md") -> str:
    """Run one block of a page, with the addresses of all three nodes."""
    script = shell_blocks(f"operating/{page}", heading)[number]
    return machine.run(f"export MINIKAFKA_BOOTSTRAP_SERVER={SERVERS}\n{script}")


def write_broker_settings(machine: Machine) -> None:
    machine.write_cluster_settings()
    run_step(machine, "Adding a broker", 0)


@pytest.fixture
def nodes() -> Iterator[list[Machine]]:
    """A new cluster on three machines, and a fourth machine that has only the software."""
    with machines(4) as all_machines:
        start_cluster(all_machines)
        yield all_machines


@pytest.mark.parametrize("quorum", ["bootstrap.servers=", "voters=1@"])
async def test_one_node_grows_to_three_that_survive_losing_the_first(quorum: str) -> None:
    heading = "From one node to three"
    with machines(3) as (first, *others):
        first.borrow_software()
        formatting = FORMAT.replace("--standalone", "") if quorum.startswith("voters") else FORMAT
        first.run(SETTINGS.replace("bootstrap.servers=", quorum) + formatting + UNIT)
        await write_orders(first, b"alone")
        first.run("minikafka topics create _schemas --config min.insync.replicas=1")
        if quorum.startswith("voters"):
            run_step(first, heading, 3)
        for machine in others:
            machine.borrow_software()
            machine.run(SETTINGS + UNIT)
            run_step(machine, heading, 0)
        for machine in (first, *others):
            run_step(machine, heading, 1)
        assert "No problems were found.\n" in run_step(first, heading, 2)
        for topic in ("__transaction_state", "_schemas"):
            configs = first.run(f"minikafka configs describe topic {topic}")
            assert re.search(r"^min\.insync\.replicas +2 ", configs, re.MULTILINE)

        await write_orders(first, b"three")
        first.run("systemctl stop minikafka")
        await write_orders(others[0], b"two")
        await assert_orders(others[0], b"alone", b"three", b"two")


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
    write_broker_settings(broker)
    broker.run(UNIT)
    first.run(CERTIFICATES + "minikafka topics create orders")
    for machine in nodes:
        machine.run(f"install -m 600 {first.root}/*.pem /etc/minikafka")
    written = []
    for step, at in enumerate((PLAINTEXT, PLAINTEXT, WITH_TLS)):
        for machine in nodes:
            run_step(machine, SECURE, step, "security.md")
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
    for machine in nodes:
        machine.run(f"minikafka doctor /etc/minikafka/server.properties --for-kafka {WITH_TLS}")
    assert not any("PLAINTEXT://" in machine.properties.read_text() for machine in nodes)


def test_stored_listeners_move_into_the_file_before_a_node_is_secured() -> None:
    file, port = "/etc/minikafka/server.properties", free_port()
    protocols = "listener.security.protocol.map"
    stored = {
        "listeners": f"PLAINTEXT://10.0.0.1:9092,CONTROLLER://10.0.0.1:9093,OLD://10.0.0.1:{port}",
        protocols: "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OLD:PLAINTEXT",
    }
    with machines(1) as (machine,):
        machine.borrow_software()
        machine.run(SETTINGS + FORMAT + UNIT + CERTIFICATES + "install -m 600 *.pem /etc/minikafka")
        changes = " ".join(f"--set {key}={value}" for key, value in stored.items())
        machine.run(f"minikafka configs alter broker 1 {changes}")
        machine.run(f"until echo old | minikafka produce orders -b 10.0.0.1:{port}; do :; done")

        described = machine.run("minikafka configs describe broker 1")
        for key, value in stored.items():
            assert re.search(rf"(?m)^{key} .*OLD:.* dynamic", described), described
            machine.run(f"sed -i '/^{key}=/d' {file}; echo {key}={value} >> {file}")
        machine.run("systemctl restart minikafka")
        for key in stored:
            machine.run(f"minikafka configs alter broker 1 --delete {key}")

        run_step(machine, SECURE, 0, "security.md")
        machine.run(f"sed -i 's/CONTROLLER_SSL:SSL$/&,OLD:PLAINTEXT/' {file}")
        machine.run("systemctl restart minikafka")
        for at in (WITH_TLS, f"-b 10.0.0.1:{port}"):
            assert machine.run(f"minikafka consume orders -e {at}").split() == ["old"]


def add_brokers(first: Machine, added: list[Machine]) -> None:
    for machine in added:
        write_broker_settings(machine)
        machine.run(SET_RACK)
    run_concurrently(added, UNIT)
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
        start_cluster(all_machines, SET_RACK)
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

"""Runs the section "Several nodes on one host" of docs/operating/growing.md."""

import asyncio
import json
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from threading import Event

from harness.documents import shell_blocks
from harness.hosts import systemctl
from harness.hosts.machines import (
    UNTIL_HEALTHY,
    assert_orders,
    machines,
    start_cluster,
    verify_unit,
    write_orders,
)

from minikafka.testing import connect
from minikafka_client import Producer

PAGE = "operating/growing.md"
RACK, TEMPLATE, BROKERS, RESTART = shell_blocks(PAGE, "Several nodes on one host")
SPREAD = shell_blocks(PAGE, "Adding a broker")[1]


def hosts_of_replicas(machine, topic):
    """Return the hosts of each partition's replicas, and the ids of all their brokers."""
    brokers = json.loads(machine.run("minikafka cluster describe --json"))["brokers"]
    hosts = {each["id"]: each["host"] for each in brokers}
    (described,) = json.loads(machine.run(f"minikafka topics describe {topic} --json"))
    replicas = [each["replicas"] for each in described["partitions"]]
    return [{hosts[id_] for id_ in each} for each in replicas], set().union(*replicas)


def doctor_codes(machine):
    report = json.loads(machine.run("minikafka doctor --json || true"))
    return [each["code"] for each in report["findings"]]


@contextmanager
def under_load(bootstrap):
    """Write numbers to `load` during the block, and yield the acknowledged ones."""
    written, is_done = [], Event()

    def write():
        with connect(Producer, bootstrap) as producer:
            for number in count():
                producer.send("load", b"%d" % number, partition=number % 18)
                written.append(number)
                if is_done.wait(0.1):
                    return

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            yield written
        finally:
            is_done.set()
        writing.result()


async def test_single_host_spreads_its_partitions_over_three_nodes():
    with machines(1) as (host,):
        host.set_up()
        host.run("minikafka topics create wide -p 6")
        await write_orders(host, b"one")
        for step in (RACK, TEMPLATE, BROKERS, SPREAD, RESTART):
            await asyncio.to_thread(host.run, step)
        verify_unit(host.unit.with_stem("minikafka@11"))
        assert hosts_of_replicas(host, "wide")[1] == {1, 11, 12}
        assert doctor_codes(host) == []
        await write_orders(host, b"three")
        await assert_orders(host, b"one", b"three")


def test_three_hosts_grow_to_nine_brokers_lose_a_host_and_shrink_under_load():
    with machines(3) as hosts:
        first, second, third = hosts
        start_cluster(hosts)
        first.run("minikafka topics create load -p 18")
        with under_load(",".join(host.bootstrap for host in hosts)) as written:
            for host in hosts:
                host.run(f"export MINIKAFKA_BOOTSTRAP_SERVER={host.bootstrap}\n{RACK}")
            for host in hosts:
                host.run(TEMPLATE + BROKERS)
            first.run("minikafka topics create crowded --replica-assignment 1:11:12")
            first.run(UNTIL_HEALTHY)
            assert doctor_codes(first) == ["replicas-on-one-host"]
            first.run(SPREAD + UNTIL_HEALTHY)
            spread, brokers = hosts_of_replicas(first, "load")
            assert ({len(each) for each in spread}, len(brokers)) == ({3}, 9)
            assert doctor_codes(first) == []

            for unit in systemctl.running_units(third.unit.parent):
                systemctl.stop(unit, signal.SIGKILL)
            first.run("minikafka topics create later -r 2\nseq 3 | minikafka produce crowded")
            third.run("systemctl start minikafka minikafka@31 minikafka@32\n" + UNTIL_HEALTHY)
            second.run(RESTART)

            retire = "minikafka cluster retire 11 12 21 22 31 32\n"
            first.run(retire)
            for host in hosts:
                host.run("systemctl stop 'minikafka@*'")
            first.run(retire + UNTIL_HEALTHY)
        spread, brokers = hosts_of_replicas(first, "load")
        assert ({len(each) for each in spread}, brokers) == ({3}, {1, 2, 3})
        assert sorted(map(int, first.run("minikafka consume load -e").split())) == written

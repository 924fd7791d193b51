"""Follows docs/operating/doctor.md and docs/operating/recovery.md on broken nodes."""

import re
import shutil

from harness.guides import blocks
from harness.hosts.machines import (
    assert_no_problems,
    assert_orders,
    machines,
    run_concurrently,
    start_cluster,
    write_orders,
)
from harness.hosts.terminal import Terminal
from harness.tools.advice import flip_bit
from harness.waiting import wait_until

from minikafka_client import Producer

PAGE = "operating/recovery.md"
HEADING = "Recovering the metadata"


async def test_the_doctor_finds_a_stopped_node_and_its_wrong_setting() -> None:
    with machines(3) as nodes, Terminal(nodes[2]) as terminal:
        first, _, third = nodes
        start_cluster(nodes)
        await write_orders(first, b"before")
        third.run("systemctl stop minikafka")
        third.run("echo log.retention.hours=7d >> /etc/minikafka/server.properties")
        terminal.expect_report("operating/doctor.md", "Check the cluster")
        terminal.expect_report("operating/doctor.md", "Check a node")


async def test_a_partition_without_an_intact_replica_is_repaired() -> None:
    with machines(1) as (machine,), Terminal(machine) as terminal:
        machine.set_up()
        async with Producer(machine.bootstrap) as producer:
            for batch in range(10):
                await producer.send_many("orders", [b"%d" % batch * 100] * 10)
        machine.run("systemctl stop minikafka")
        flip_bit(machine.root / f"var/lib/minikafka/data/orders-0/{0:020d}.log", 5000)
        machine.run("systemctl start minikafka")
        terminal.follow(PAGE, "Repairing a partition")
        offsets = machine.run(r"minikafka consume orders -e -f '%o\n'").split()
        assert list(map(int, offsets)) == [*range(40), *range(50, 100)]


async def test_the_metadata_is_recovered_after_two_voters_have_lost_their_disks() -> None:
    with machines(3) as nodes, Terminal(nodes[0]) as terminal:
        first, second, third = nodes
        start_cluster(nodes)
        await write_orders(first, b"before")
        # The node with the data stops first, so it is no longer in sync.
        for machine in nodes:
            machine.run("systemctl stop minikafka")
        for machine in (second, third):
            shutil.rmtree(machine.root / "var/lib/minikafka/data")
        terminal.follow(PAGE, HEADING)
        _, cluster_id, voters = (" ".join(each.lines) for each in terminal.started.values())
        (script,) = (each.text for each in blocks(PAGE, HEADING) if each.language == "bash")
        script = script.replace("CLUSTER", cluster_id.removeprefix("cluster.id="))
        for number, directory_id in re.findall(r'(\d) "voterDirectoryId":"(.*?)"', voters):
            script = script.replace(f":ID{number}", f":{directory_id}")
        for machine in (second, third):
            machine.run(script.replace("chown -R minikafka", f"chown -R {machine.user}"))

        settings = second.properties.read_text()
        second.properties.write_text(re.sub("broker,|PLAINTEXT:[^,]*,", "", settings))
        run_concurrently([first, second], "systemctl start minikafka")
        wait_until(lambda: "2, 3" in first.run("minikafka cluster health || true"), interval_s=1)
        first.run("minikafka partitions elect --unclean --lost 2,3")
        second.properties.write_text(settings)
        third.run("systemctl start minikafka")
        second.run("systemctl restart minikafka")
        assert_no_problems(first)
        await assert_orders(third, b"before")

"""Follows docs/operating/doctor.md and docs/operating/recovery.md on broken nodes."""

import re
import shutil
import signal
import time

import pytest
from harness.brokers.broker import free_port
from harness.documents import shell_blocks
from harness.guides import blocks
from harness.hosts import systemctl
from harness.hosts.machines import (
    FORMAT,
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
from harness.hosts.terminal import Terminal
from harness.project_files import ROOT
from harness.promises import needs, plain, shows
from harness.tools.advice import flip_bit
from harness.waiting import wait_until

from minikafka_client import Producer

PAGE = "operating/recovery.md"
HEADING = "Recovering the metadata"
DATA = "var/lib/minikafka/data"
METADATA = f"{DATA}/__cluster_metadata-0"
EAGER_RETENTION = "printf 'log.initial.task.delay.ms=0\\n' >> /etc/minikafka/server.properties\n"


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


@shows("A restored node wins", "Follow all three steps, including the election.")
@needs("Linux")
async def test_a_node_that_is_restored_after_a_crash_catches_up() -> None:
    saving, restoring = shell_blocks("operating/backups.md", "Back up and restore")
    page = plain((ROOT / "docs" / PAGE).read_text())
    (option,) = re.findall("Restore it with `(.*?)`", page)
    (election,) = re.findall("`([^`]*)`, where 3 is the restored node", page)
    with machines(3) as nodes:
        first, second, restored = nodes
        start_cluster(nodes)
        await write_orders(first, b"saved")
        restored.run(saving + UNTIL_HEALTHY)
        await write_orders(first, b"newer")
        await assert_orders(first, b"saved", b"newer")
        for machine in nodes:
            systemctl.stop(machine.unit, signal.SIGKILL)
        restored.run(f"{restoring.strip()} {option}")
        assert not systemctl.is_running(restored.unit)

        run_concurrently([first, second], "systemctl start minikafka")
        health = "minikafka cluster health || true"
        wait_until(lambda: re.search(r"brokers down +1 +3\b", first.run(health)), interval_s=1)
        first.run(election)
        restored.run(f"systemctl start minikafka\n{UNTIL_HEALTHY}")
        await assert_orders(restored, b"saved", b"newer")


@shows("A majority of the voters", "or recover the metadata.")
@needs("Linux")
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


async def outdate_the_metadata(machine: Machine, loss: str) -> None:
    """Keep old records by a config that comes after the damage, and lose the voter's metadata."""
    segment = machine.root / METADATA / f"{0:020d}.log"
    position = segment.stat().st_size + 65
    machine.run("minikafka configs alter topic orders --set retention.ms=-1")
    machine.run("systemctl restart minikafka\necho young | minikafka produce newer")
    async with Producer(machine.bootstrap) as producer:
        month_ago_ms = int(1000 * time.time()) - 30 * 86_400_000
        for value in b"old", b"older":
            await producer.send("orders", value, timestamp_ms=month_ago_ms)
    machine.run("systemctl stop minikafka")
    if loss == "corrupt":
        flip_bit(segment, position)
    else:
        shutil.rmtree(segment.parent)
    if loss == "outdated":
        machine.run(f"cp -a /var/backups/metadata /{METADATA}")
    for line in "systemctl start minikafka", "minikafka doctor /etc/minikafka/server.properties":
        said = " ".join(machine.run(f"! {line}").split())
        assert "recovery.md#a-corrupt-metadata-log" in said
        assert "committed-offset" not in said


@shows("A node starts with older metadata", "Use another broker's copy of the metadata")
@needs("Linux")
@pytest.mark.parametrize("loss", ["corrupt", "gone"])
async def test_another_brokers_copy_of_the_metadata_keeps_everything(loss: str) -> None:
    heading = "Using another broker's copy"
    with machines(2) as (voter, broker), Terminal(broker) as terminal:
        voter.borrow_software()
        voter.run(SETTINGS + EAGER_RETENTION + FORMAT + UNIT)
        await write_orders(voter, b"first")
        broker.borrow_software()
        broker.run(re.sub(",controller|,CONTROLLER:.*", "", SETTINGS) + UNIT)
        await outdate_the_metadata(voter, loss)
        broker.run("systemctl stop minikafka")
        terminal.follow(PAGE, heading)
        shutil.copytree(broker.root / METADATA, voter.root / "var/backups/longest")
        voter.run(*(each.text for each in blocks(PAGE, heading) if each.language == "bash"))
        broker.run("systemctl start minikafka")
        voter.run(f"{UNTIL_HEALTHY}\necho last | minikafka produce orders")
        await assert_orders(voter, b"first", b"old", b"older", b"last")
        assert voter.run("minikafka consume newer -e") == "young\n"


@shows("A node starts with older metadata", "or export the records and restore the whole node.")
@needs("Linux")
@pytest.mark.parametrize(
    ("loss", "is_restored"), [("corrupt", True), ("gone", False), ("outdated", True)]
)
async def test_newer_records_are_exported_from_a_copy(loss: str, is_restored: bool) -> None:
    """A node that is restored has a dynamic quorum, and the other has a static one."""
    saving, restoring = shell_blocks("operating/backups.md", "Back up and restore")
    ports = {"19092": str(free_port()), "19093": str(free_port())}
    copying, starting, exporting, importing = (
        re.sub("1909[23]", lambda port: ports[port[0]], each.text)
        for each in blocks(PAGE, "Exporting the records")
    )
    static = SETTINGS.replace("bootstrap.servers=", "voters=1@")
    with machines(1) as (machine,), Terminal(machine) as terminal:
        machine.borrow_software()
        static += FORMAT.replace(" --standalone", "")
        machine.run((SETTINGS + FORMAT if is_restored else static) + UNIT)
        await write_orders(machine, b"first")
        machine.run(f"{saving}cp -a /{METADATA} /var/backups/metadata")
        await outdate_the_metadata(machine, loss)
        originals = {path: path.read_bytes() for path in (machine.root / DATA).glob("*/*.log")}

        machine.run(copying)
        if loss == "gone":
            machine.run("cp -a /var/backups/metadata /var/backups/export/data/__cluster_metadata-0")
        copy = terminal.start(starting)
        copy.expect("...Server started...")
        machine.run(exporting)
        copy.stop()
        assert "young" in machine.run(f"minikafka dump-log --print-data-log /{DATA}/newer-0/*.log")
        assert {path: path.read_bytes() for path in originals} == originals

        anew = f"mv /{DATA} /{DATA}.before\n{SETTINGS}{FORMAT}systemctl start minikafka"
        machine.run(restoring if is_restored else f"{anew}\nminikafka topics create orders")
        machine.run("minikafka configs alter topic orders --set retention.ms=-1")
        machine.run(importing.replace("100", "2" if is_restored else "0"))
        assert machine.run("minikafka consume orders -e").split() == ["first", "old", "older"]
        assert (machine.root / f"{DATA}.before/newer-0").exists()

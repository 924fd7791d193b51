"""The only voter does not start without its metadata, but nothing else is taken for that loss."""

import asyncio
import re
from contextlib import suppress

import pytest
from harness.guides import blocks
from simulation.node.test_descriptor_shortage import start
from simulation.node.test_power_failures import DYNAMIC, LAYOUTS, run, write
from simulation.quorum.test_lost_disks import play

from minikafka.server.node.formatting.broker_epoch import BROKER_EPOCH_FILE
from minikafka.server.raft_runtime.committed import COMMITTED_FILE
from minikafka.server.raft_runtime.storage import METADATA_LOG
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.node import LOG_DIR
from minikafka_client import EARLIEST, Admin, NewTopic, TopicPartition

SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": "1"}
LOSSES = {
    "deleted": lambda disk, path: disk.unlink(path),
    "emptied": lambda disk, path: disk.replace(path, b""),
    "torn": lambda disk, path: disk.replace(path, disk.read_bytes(path)[:70]),
    "zeroed": lambda disk, path: disk.replace(path, bytes(len(disk.read_bytes(path)))),
    "folder": lambda disk, path: disk.rename(path.rpartition("/")[0], "/elsewhere"),
}


async def stop(node):
    node.stop()
    await node.down.wait()


def metadata_of(node):
    return f"{node.settings.metadata_directory}/{METADATA_LOG}"


def all_files(node):
    return [node.copy_files(path) for path in node.settings.directories]


def segments(node):
    return [path for path in node.copy_files(metadata_of(node)) if path.endswith(".log")]


@pytest.mark.parametrize(
    ("layout", "quorum", "has_snapshot", "loss"),
    [
        *(("one", {}, True, loss) for loss in LOSSES),
        *(("two and separate", DYNAMIC, False, loss) for loss in LOSSES),
        ("separate", {}, False, "deleted"),
        ("in the second", {}, False, "folder"),
    ],
)
def test_each_start_is_refused_until_the_metadata_is_back(layout, quorum, has_snapshot, loss):
    async def scenario(node):
        if has_snapshot:
            node.configure(SNAPSHOTS)
            await start(node)
            await asyncio.sleep(2)
            await stop(node)
            node.configure(dict.fromkeys(SNAPSHOTS, "1000000"))
        await start(node)
        async with Admin(node.address) as admin:
            await admin.create_topic(NewTopic("t", 2))
        await write(node)
        await stop(node)
        saved, disk = node.copy_files(metadata_of(node)), node.disk.mount()
        LOSSES[loss](disk, *segments(node))
        before = all_files(node)
        for _ in range(2):
            await start(node)
            assert "partition directories exist (t-" in str(node.failure)
            assert "recovery.md#a-corrupt-metadata-log" in str(node.failure)
            assert all_files(node) == before
        (disk := node.disk.mount()).mkdir(metadata_of(node), parents=True)
        for path, content in saved.items():
            disk.replace(path, content)
        await start(node)
        async with Admin(node.address) as admin:
            assert await admin.list_topics() == ["t"]

    run(scenario, LAYOUTS[layout] | quorum)


def test_empty_metadata_disk_leads_to_the_recovery_steps():
    async def scenario(node):
        await start(node)
        directory = node.settings.metadata_directory
        backup = node.copy_files(directory)[f"{directory}/meta.properties"]
        await write(node)
        await stop(node)
        longest = node.copy_files(metadata_of(node))
        node.disk.mount().rename(directory, "/elsewhere")
        await start(node)
        assert "recovery.md#a-corrupt-metadata-log" in str(node.failure)
        (disk := node.disk.mount()).mkdir(metadata_of(node), parents=True)
        for path, content in (longest | {f"{directory}/meta.properties": backup}).items():
            disk.replace(path, content)
        await start(node)
        assert await write(node) == 1

    run(scenario, LAYOUTS["separate"] | DYNAMIC)


def test_log_that_ends_early_starts_with_a_warning_and_can_be_completed(caplog):
    async def scenario(node):
        await start(node)
        await write(node)
        await stop(node)
        (path,), disk = segments(node), node.disk.mount()
        complete = {name: data for name, data in node.copy_files().items() if METADATA_LOG in name}
        disk.replace(path, disk.read_bytes(path)[:700])
        disk.unlink(f"{LOG_DIR}/{BROKER_EPOCH_FILE}")  # The log now lacks the registration too.
        await start(node)
        assert node.is_serving
        await stop(node)
        others = {
            re.sub(r"\.\w+-stray", "", name): data
            for name, data in node.copy_files().items()
            if METADATA_LOG not in name
        }
        node.replace_files(others | complete)
        await start(node)
        assert await write(node) == 1

    run(scenario, {})
    assert "the log ends early" in caplog.text


@pytest.mark.parametrize("loss", ["deleted", "folder"])
def test_node_without_partitions_starts(loss):
    async def scenario(node):
        await start(node)
        await stop(node)
        LOSSES[loss](node.disk.mount(), *segments(node))
        await start(node)
        assert await write(node) == 0

    run(scenario, LAYOUTS["separate"])


@pytest.mark.parametrize("has_committed_file", [True, False], ids=["today", "earlier release"])
def test_snapshot_that_has_every_change_needs_no_log(has_committed_file):
    async def scenario(node):
        await start(node)
        await write(node)
        await asyncio.sleep(3)
        node.crash(power=False)
        for path in segments(node):
            node.disk.mount().unlink(path)
        if not has_committed_file:
            node.disk.mount().unlink(f"{metadata_of(node)}/{COMMITTED_FILE}")
        await start(node)
        assert await write(node) == 1

    run(scenario, SNAPSHOTS)


@pytest.mark.parametrize("seed", range(12))
def test_power_failure_around_the_first_topic_is_no_loss(seed):
    async def scenario(node):
        await start(node)
        node.disk.loss = "mixed"
        node.disk.crash_at(1 + 3 * seed, power=True, moment="after")
        with suppress(TimeoutError):
            async with asyncio.timeout(2):
                await write(node)
        node.crash(power=True)
        await start(node)
        assert node.is_serving, node.failure

    run(scenario, LAYOUTS["two and separate"] | (SNAPSHOTS if seed % 2 else DYNAMIC), seed)


def test_broker_with_partitions_can_become_the_only_voter():
    async def scenario(nodes):
        controller, broker, *_ = nodes
        controller.start()
        await start(broker)
        await write(broker)
        await stop(broker)
        await stop(controller)
        assert any(path.startswith(f"{LOG_DIR}/t-0") for path in broker.copy_files())
        broker.configure(
            {
                "process.roles": "broker,controller",
                "listeners": "PLAINTEXT://b1:9092,CONTROLLER://b1:9093",
                "controller.quorum.voters": "1@b1:9093",
                "controller.quorum.bootstrap.servers": "b1:9093",
            }
        )
        await start(broker)
        assert await write(broker) == 1

    play("1+3", scenario)


@pytest.mark.parametrize("remedy", ["a broker's copy", "rolling back"])
def test_voters_that_have_all_lost_their_last_records_get_a_leader(remedy, caplog):
    async def scenario(nodes):
        voters, broker = nodes[:3], nodes[3]
        for node in nodes:
            node.start()
        await asyncio.sleep(5)
        await write(broker)
        await asyncio.sleep(1)
        for node in nodes:
            node.crash(power=False)
        for node in voters:
            (path,), disk = segments(node), node.disk.mount()
            disk.replace(path, disk.read_bytes(path)[:700])
            node.start()
        await asyncio.sleep(10)
        assert not any(quorum_of(node.broker).is_leader for node in voters)
        assert "If none of them has it, see docs/operating/recovery.md#" in caplog.text
        for node in voters:
            node.crash(power=False)
        if remedy == "rolling back":
            for node in voters:
                node.disk.mount().unlink(f"{metadata_of(node)}/{COMMITTED_FILE}")
        else:
            files = voters[0].copy_files()
            own = {name: data for name, data in files.items() if METADATA_LOG not in name}
            voters[0].replace_files(own | broker.copy_files(metadata_of(broker)))
        for node in voters:
            node.start()
        await asyncio.sleep(10)
        (leader,) = (each for node in voters if (each := quorum_of(node.broker)).is_leader)
        assert ("t" in leader.image.topics) == (remedy != "rolling back")

    play("3+3", scenario)


@pytest.mark.parametrize("is_as_documented", [True, False])
def test_settings_of_the_export_keep_expired_records(is_as_documented):
    async def scenario(node):
        await start(node)
        async with Admin(node.address) as admin:
            await admin.create_topic(NewTopic("t", 1, configs={"retention.ms": 1}))
            await write(node)
            await asyncio.sleep(35)
            found = await admin.list_offsets({TopicPartition("t", 0): EARLIEST})
        assert found["t", 0].offset == (not is_as_documented)

    block, *_ = blocks("operating/recovery.md", "Exporting the records")
    settings = dict(re.findall(r"(?m)^(log\.(?!dirs).*)=(.*)", block.text))
    run(scenario, settings if is_as_documented else {})

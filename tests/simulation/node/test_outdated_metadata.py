"""The only voter refuses metadata from before its last start, and nothing else is taken for it."""

import asyncio
import errno
import re
import shlex
from itertools import count

import pytest
from simulation.node.test_descriptor_shortage import start
from simulation.node.test_lost_metadata import SNAPSHOTS, all_files, metadata_of, segments, stop
from simulation.node.test_power_failures import DYNAMIC, LAYOUTS, run, write
from simulation.quorum.test_lost_disks import play

from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.node.formatting.broker_epoch import BROKER_EPOCH_FILE
from minikafka.server.raft_runtime.committed import COMMITTED_FILE
from minikafka.server.raft_runtime.inspection import inspect_stored
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR

FILE = f"{LOG_DIR}/{BROKER_EPOCH_FILE}"
FAR_AHEAD = b"1000000\n"
REFUSAL = "ends before this node's last start"


def put_metadata(node, files):
    disk = node.disk.mount()
    for path in node.copy_files(metadata_of(node)):
        disk.unlink(path)
    for path, content in files.items():
        disk.replace(path, content)


def override(node):
    """Run the command that the refusal names."""
    program, *paths = shlex.split(re.findall("`(.*?)`", str(node.failure))[-1])
    assert program == "rm"
    for path in paths:
        node.disk.mount().unlink(path)


async def outdate(node, ending="stop"):
    """Write in two runs, and restore the metadata of the first. Return that of the second."""
    await start(node)
    await write(node)
    await asyncio.sleep(2)
    await stop(node)
    older = node.copy_files(metadata_of(node))
    await start(node)
    await write(node)
    if ending == "stop":
        await stop(node)
    else:
        node.crash(power=False)
        assert any(node.disk.mount().exists(f"{each}/{JOURNAL_FOLDER}") for each in node.log_dirs)
    current = node.copy_files(metadata_of(node))
    put_metadata(node, older)
    return current


@pytest.mark.parametrize("ending", ["stop", "crash"])
@pytest.mark.parametrize(
    "settings",
    [{}, SNAPSHOTS, LAYOUTS["two and separate"] | DYNAMIC],
    ids=["plain", "snapshots", "dynamic"],
)
def test_each_start_is_refused_until_the_current_metadata_is_back(settings, ending):
    async def scenario(node):
        current = await outdate(node, ending)
        before = all_files(node)
        for _ in range(2):
            await start(node)
            assert REFUSAL in str(node.failure)
            assert f"at offset {int(node.copy_files()[FILE])}," in str(node.failure)
            assert "recovery.md#a-corrupt-metadata-log" in str(node.failure)
            assert all_files(node) == before
        put_metadata(node, current)
        await start(node)
        assert await write(node) == 2

    run(scenario, settings)


def test_a_restore_of_the_whole_node_starts():
    async def scenario(node):
        await start(node)
        await write(node)
        node.crash(power=False)
        backup = node.copy_files()
        await outdate(node, "crash")
        await start(node)
        assert REFUSAL in str(node.failure)
        node.replace_files(backup)
        await start(node)
        assert await write(node) == 1

    run(scenario, {})


@pytest.mark.parametrize("is_full", [False, True])
def test_false_evidence_costs_only_the_named_command(is_full):
    async def scenario(node):
        await start(node)
        for topic in "tu":  # Each directory gets a partition.
            await write(node, topic)
        node.crash(power=False)
        for path in node.log_dirs:
            node.disk.mount().replace(f"{path}/{BROKER_EPOCH_FILE}", FAR_AHEAD)
        usual = node.disk.capacity
        node.disk.capacity = node.disk.used if is_full else usual
        await start(node)
        assert REFUSAL in str(node.failure)
        override(node)
        node.disk.capacity = usual
        for offset in 1, 2:
            await start(node)
            assert await write(node) == offset
            await stop(node)

    run(scenario, LAYOUTS["two"])


@pytest.mark.parametrize(("distance", "starts"), [(1, True), (0, False)])
def test_the_log_must_hold_the_registration(distance, starts):
    async def scenario(node):
        await start(node)
        await write(node)
        await stop(node)
        end_offset = inspect_stored(disk := node.disk.mount(), LOG_DIR).end_offset
        disk.replace(FILE, b"%d\n" % (end_offset - distance))
        await start(node)
        assert node.is_serving == starts

    run(scenario, {})


@pytest.mark.parametrize("has_journal", [False, True])
def test_a_directory_without_partitions_counts_only_with_a_journal(has_journal):
    async def scenario(node):
        await start(node)
        await stop(node)
        node.disk.mount().replace(FILE, FAR_AHEAD)
        if has_journal:
            node.disk.mount().mkdir(f"{LOG_DIR}/{JOURNAL_FOLDER}")
            await start(node)
            assert REFUSAL in str(node.failure)
            override(node)
        for offset in 0, 1:  # The first start replaces the false number.
            await start(node)
            assert await write(node) == offset
            await stop(node)

    run(scenario, {})


@pytest.mark.parametrize("content", [None, b"", bytes(8), b"\xff text", b"-1\n", b"9" * 5000])
def test_a_missing_or_damaged_file_is_written_again(content):
    async def scenario(node):
        await start(node)
        await write(node)
        await stop(node)
        node.disk.mount().unlink(FILE)
        if content is not None:
            node.disk.mount().replace(FILE, content)
        await start(node)
        assert await write(node) == 1
        epoch = node.broker.quorum.image.brokers[node.settings.node_id].epoch
        assert node.copy_files()[FILE] == b"%d\n" % epoch

    run(scenario, {})


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EROFS, errno.EIO])
def test_a_file_that_cannot_be_read_or_written_takes_nothing_offline(error, caplog):
    async def scenario(node):
        await start(node)
        await write(node)
        node.crash(power=False)
        for operation in "open", "pread", "create", "rename":
            node.disk.fail(operation, FILE, error=error, times=None)
        await start(node)
        assert await write(node) == 1

    run(scenario, {})
    assert "the broker's epoch was not stored" in caplog.text


def test_a_new_directory_gets_the_file_in_its_first_run():
    async def scenario(node):
        await start(node)
        await stop(node)
        node.configure(LAYOUTS["two"])
        await start(node)
        added = node.copy_files(SECOND_LOG_DIR)[f"{SECOND_LOG_DIR}/{BROKER_EPOCH_FILE}"]
        assert added == node.copy_files()[FILE]

    run(scenario, {})


def test_a_damaged_log_is_left_to_recovery():
    async def scenario(node):
        await start(node)
        await write(node)
        await stop(node)
        node.disk.mount().replace(FILE, FAR_AHEAD)
        ((path, content),) = ((each, node.copy_files()[each]) for each in segments(node))
        node.disk.flip(path, len(content) - 1)
        node.disk.mount().unlink(f"{metadata_of(node)}/{COMMITTED_FILE}")
        await start(node)
        assert await write(node) == 1

    run(scenario, {})


def test_a_corrupt_length_is_reported_as_corruption():
    async def scenario(node):
        await start(node)
        await write(node)
        await stop(node)
        (path,) = segments(node)
        content = bytearray(node.copy_files()[path])
        content[9] ^= 0x40  # The first batch now seems to extend past the end of the file.
        node.disk.mount().replace(path, bytes(content))
        await start(node)
        assert "corrupt at byte 0" in str(node.failure)

    run(scenario, {})


def test_an_older_copy_with_an_incomplete_batch_is_refused():
    async def scenario(node):
        await outdate(node)
        (path,), disk = segments(node), node.disk.mount()
        disk.replace(path, disk.read_bytes(path)[:-5])
        await start(node)
        assert REFUSAL in str(node.failure)

    run(scenario, {})


@pytest.mark.slow
@pytest.mark.parametrize(
    "settings",
    [{}, LAYOUTS["two and separate"] | DYNAMIC | SNAPSHOTS | {"minikafka.emulate.kafka": "true"}],
    ids=["plain", "unflushed"],
)
def test_a_power_failure_at_any_operation_of_a_restart_is_no_evidence(settings):
    async def scenario(node):
        await start(node)
        await write(node)
        node.disk.loss = "mixed"
        for operation in count(1):
            node.crash(power=False)
            node.disk.crash_at(operation, power=True, moment="after")
            await start(node)
            if node.is_serving:
                assert operation > 20
                return
            await start(node)
            assert node.is_serving, node.failure

    run(scenario, settings)


@pytest.mark.parametrize("topology", ["3", "1+3"])
def test_false_evidence_on_all_nodes_stops_no_broker_that_fetches_its_metadata(topology):
    async def scenario(nodes):
        for has_run in False, True:
            for node in nodes:
                node.start()
            await asyncio.sleep(15)
            assert await write(nodes[-1]) == has_run
            for node in nodes:
                node.crash(power=False)
                assert node.copy_files().get(FILE) == (FAR_AHEAD if has_run else None)
                node.disk.mount().replace(FILE, FAR_AHEAD)

    play(topology, scenario)

"""What real file systems do in a power failure loses no flushed record and reuses no offset."""

import pytest
from unit.log.making import NOW_MS, settings
from unit.log.stored_node import SIZE, Node, segment

from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.partition_log import PartitionLog

pytestmark = pytest.mark.usefixtures("quiet")


def node_with(**values):
    node = Node()
    node.options["settings"] = node.log.settings = settings(**values)
    return node


async def preallocated():
    """Return a node whose active segment has zeros after the flushed offsets 1 and 2."""
    node = node_with(preallocate=True, segment_bytes=10 * SIZE)
    node.replicate(0)
    node.log.roll(NOW_MS)
    node.replicate(1, 2)
    await node.checkpoint()
    assert len(node.device.surely(segment(1))) == 10 * SIZE
    return node


def cut(node, **options):
    node.device.loss = "lose"
    node.device.crash(power=True)
    node.disk = node.device.mount()
    node.start(**options)


def durable_size(node, base_offset):
    return len(node.device.names.file(segment(base_offset)).durable)


async def test_a_roll_flushes_the_trimmed_segment():
    node = await preallocated()
    node.log.roll(NOW_MS)
    node.replicate(3)
    await node.log.flush()
    cut(node)
    assert node.records() == [0, 1, 2, 3]


@pytest.mark.parametrize("is_killed", [False, True])
async def test_a_roll_at_the_recovery_point_is_finished_after_a_crash(is_killed):
    node = await preallocated()
    node.log.roll(NOW_MS)
    if is_killed:
        await node.stop(clean=False)
        node.start()
    else:
        node.disk.fsync_dir_now("/d/t-0")
        cut(node)
    node.replicate(3)
    await node.checkpoint()
    cut(node)
    assert node.records() == [0, 1, 2, 3]
    assert not node.names(".cut") + node.names(".damaged")


@pytest.mark.parametrize("position", [SIZE + 11, 2 * SIZE - 1])
async def test_finishing_a_roll_leaves_a_damaged_batch_in_place(position):
    node = await preallocated()
    node.log.roll(NOW_MS)
    await node.log.flush()
    node.device.flip(segment(1), position, 4)
    cut(node)
    assert node.disk.stat(segment(1)).size == 2 * SIZE
    assert not node.can_read(2)


async def test_the_truncation_of_a_recovery_is_flushed():
    node = await preallocated()
    cut(node)
    await node.log.flush()
    assert durable_size(node, 1) == 2 * SIZE


@pytest.mark.parametrize("has_written_indexes", [False, True])
async def test_a_clean_stop_flushes_the_trimmed_segment(has_written_indexes):
    node = await preallocated()
    node.log.segments.active.indexes.is_written = has_written_indexes
    await node.stop(clean=True)
    assert durable_size(node, 1) == 2 * SIZE


@pytest.mark.parametrize("is_flushed", [False, True])
async def test_a_roll_flushes_the_sealed_segment_once(is_flushed):
    node = Node()
    node.replicate(0)
    await node.log.flush()
    if not is_flushed:
        node.replicate(1)
    node.log.roll(NOW_MS)
    node.replicate(node.log.log_end_offset)
    flushed = []
    node.device.before_change.append(lambda *call: flushed.append(call[:2]))
    await node.log.flush()
    files = [path for operation, path in flushed if operation == "fsync"]
    assert files.count(segment(0)) == 1
    assert len(files) == len(set(files)) == 5


async def emptied(*, is_checkpointed):
    """Return a node whose retention has deleted offsets 0 to 2, and that lacks the next segment."""
    node = node_with(retention_ms=1)
    await node.checkpoint()
    node.replicate(0, 1, 2)
    await (node.checkpoint() if is_checkpointed else node.log.flush())
    assert node.log.delete_old_segments(NOW_MS + 10**6, 3) == 1
    node.disk.unlink(segment(3))
    node.disk.fsync_dir_now("/d/t-0")
    return node


@pytest.mark.parametrize("is_only_copy", [False, True])
@pytest.mark.parametrize("is_checkpointed", [False, True])
async def test_retention_reuses_no_offset_if_the_new_segment_is_lost(is_only_copy, is_checkpointed):
    node = await emptied(is_checkpointed=is_checkpointed)
    for _ in range(2):
        cut(node, is_only_copy=is_only_copy)
        assert (node.log.log_start_offset, node.log.log_end_offset) == (3, 3)
        assert not damage_of(node.log)
        assert not node.names("lost-") + node.names(".skipped")


@pytest.mark.parametrize("is_only_copy", [False, True])
async def test_an_index_that_outlasts_its_deleted_segment_is_no_loss(is_only_copy):
    """The old index returns if the power failure loses the file that had just replaced it."""
    node = await emptied(is_checkpointed=True)
    node.disk.open("/d/t-0/00000000000000000000.index").close()
    node.disk.fsync_dir_now("/d/t-0")
    cut(node, is_only_copy=is_only_copy)
    assert (node.log.log_start_offset, node.log.log_end_offset) == (3, 3)
    assert not damage_of(node.log)
    assert not node.names("lost-") + node.names(".skipped")


async def test_an_inventory_beyond_all_segments_does_not_hide_a_loss():
    """`rm DIRECTORY/*` leaves the inventory, which is newer than the backup that follows."""
    node = Node()
    node.replicate(0)
    node.log.roll(NOW_MS)
    node.replicate(1)
    await node.stop(clean=True)
    node.disk.rename("/d/t-0/.segments-0-2", "/d/t-0/.segments-1000-2")
    node.disk.unlink(segment(0))
    node.start()
    assert damage_of(node.log)


async def test_segments_that_an_operator_has_deleted_can_be_restored():
    """The inventory then looks as if retention had emptied the log."""
    node = await emptied(is_checkpointed=True)
    cut(node)
    node.replicate(3, 4)
    await node.log.flush()
    await node.stop(clean=False)
    backup = node.disk.read_bytes(segment(3))
    node.remove_segment(3)
    node.start(is_only_copy=True)
    await node.stop(clean=True)
    node.disk.replace(segment(3), backup)
    node.start(is_only_copy=True)
    assert node.records() == [3, 4]


async def test_an_inventory_below_the_recovery_point_does_not_hide_a_loss():
    node = await emptied(is_checkpointed=True)
    cut(node)
    node.replicate(3, 4)
    await node.checkpoint()
    await node.stop(clean=False)
    node.remove_segment(3)
    node.start(is_only_copy=True)
    assert (node.log.log_end_offset, list(node.log.lost_offsets)) == (5, [range(3, 5)])


def test_the_marks_of_a_loss_are_durable_before_the_renames_that_they_explain():
    node = Node()
    node.disk.fsync_dir_now("/d")
    node.log.marks.add_skipped(range(5))
    assert node.device.surely("/d/t-0/.skipped-0-4") == b""
    node.log.marks.note_expiry()
    assert node.device.surely("/d/t-0/.expired") == b""


def test_an_emptied_metadata_log_starts_over_despite_its_inventory():
    """`rm DIRECTORY/*` leaves the inventory, and the node must fetch everything again."""
    node = Node()
    node.disk.mkdir("/m")
    node.disk.open("/m/.segments-500-2").close()
    options = node.options | {"topic": METADATA_TOPIC, "partition": 0, "clean": False}
    assert PartitionLog.open(node.disk, "/m", **options).log_end_offset == 0

"""Tests how a follower saves the committed records that its leader lacks before it removes them."""

from errno import EIO, ENOSPC
from types import SimpleNamespace

import pytest
from unit.replication.test_truncation import context, partition

from minikafka.server.log.errors import CorruptLogError
from minikafka.server.metadata.image import MetadataImage
from minikafka.server.replication.follower import truncation
from minikafka.server.replication.follower.partition_fetch_state import PartitionFetchState
from minikafka.server.replication.follower.truncation import handle_offset_out_of_range, truncate

__all__ = ["context", "partition"]  # fixtures


@pytest.mark.parametrize("policy", ["delete", "compact"])
async def test_error_names_the_copy_and_whether_compaction_may_be_the_cause(
    simulated, context, partition, caplog, policy
):
    simulated.configure("t", "cleanup.policy", policy)
    await truncate(context, PartitionFetchState(partition), 2)
    assert f"they are saved in {partition.log.directory}" in caplog.text
    assert ("by compaction" in caplog.text) is (policy == "compact")


async def test_error_says_if_there_was_nothing_to_save(context, partition, caplog):
    partition.log.truncate_fully_and_start_at(5)
    await truncate(context, PartitionFetchState(partition), 2)
    assert "none of them was left" in caplog.text


async def test_elected_follower_reports_no_loss(simulated, context, partition, caplog):
    fetch_state = PartitionFetchState(partition)
    simulated.change("t", leader=1)
    await truncate(context, fetch_state, 2)
    assert partition.log.log_end_offset == 5
    assert "lacks" not in caplog.text


async def test_disk_error_during_the_copy_keeps_the_records(sim_disk, context, partition):
    sim_disk.fail("create", partition.log.directory, error=EIO)
    with pytest.raises(OSError, match="Input/output"):
        await truncate(context, PartitionFetchState(partition), 2)
    assert partition.log.log_end_offset == 5


@pytest.mark.parametrize("error", [OSError(ENOSPC, "full"), CorruptLogError("0.log", 0, "damaged")])
async def test_full_disk_or_damage_does_not_prevent_the_truncation(
    context, partition, monkeypatch, caplog, error
):
    def save_tail(*_):
        yield
        raise error

    monkeypatch.setattr(truncation, "save_tail", save_tail)
    await truncate(context, PartitionFetchState(partition), 2)
    assert partition.log.log_end_offset == 2
    assert "they could not all be saved" in caplog.text


@pytest.mark.parametrize(
    ("adding", "is_deleted", "is_saved"),
    [([1], False, True), ([], False, False), ([1], True, False)],
)
async def test_only_a_new_replica_saves_the_start_that_its_leader_has_lost(
    simulated, context, partition, adding, is_deleted, is_saved
):
    async def list_offset(*_):
        return 7

    simulated.change("t", adding_replicas=adding)
    context.image = MetadataImage() if is_deleted else simulated.image
    fetch_state = PartitionFetchState(partition)
    fetch_state.blocked_offset = 5
    await handle_offset_out_of_range(context, fetch_state, SimpleNamespace(list_offset=list_offset))
    names = simulated.disk.listdir(partition.log.directory)
    assert (partition.log.log_start_offset, any(".cut" in n for n in names)) == (7, is_saved)

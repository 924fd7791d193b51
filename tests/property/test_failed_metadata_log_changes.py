"""Fails every disk call of the changes to a metadata log (docs/design/log.md#atomic-changes)."""

from pathlib import Path

import pytest
from harness.quorum.controller_node import node_settings
from property.failing_calls import FAILURES, Failure, each_call
from unit.log.making import stored
from unit.raft_runtime.test_history_check import OURS, batch, snapshot

from minikafka.runtime.clock import WallClock
from minikafka.server.raft_core.effects import ReplicatedBatches, SnapshotChunk
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.sim.disk import SimDisk

SETTINGS = node_settings(Path("/sim"))
COMMITTED = batch(OURS, 0)


def open_log(disk: SimDisk) -> RaftLog:
    log = RaftLog(SETTINGS, disk.mount(), "/metadata-0", WallClock())
    log.require_snapshot_before_start()
    return log


async def replicate(log: RaftLog, epoch: int) -> None:
    offset = log.log_end_offset
    log.write(ReplicatedBatches(batch(OURS, offset, epoch), offset, 1, epoch))
    assert await log.flush() == offset + 1


async def truncate(log: RaftLog) -> None:
    log.truncate(1)


async def install_snapshot(log: RaftLog) -> None:
    data = snapshot(OURS, 9).encode(epoch=4, wall_ms=0)
    log.write_snapshot_chunk(SnapshotChunk(9, 4, 0, data, is_last=True))
    await log.install_snapshot(9, 4, lambda _: True)


@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize(
    ("change", "expected"),
    [(truncate, COMMITTED + batch(OURS, 1, 5)), (install_snapshot, batch(OURS, 9, 5))],
    ids=["truncate", "install a snapshot"],
)
async def test_voter_keeps_what_it_has_acknowledged(change, expected, failure: Failure) -> None:
    for seed, fault in enumerate(each_call(failure)):
        log = open_log(disk := SimDisk(seed))
        for epoch in (1, 2, 3):
            await replicate(log, epoch)
            if epoch == 2:
                log.log.roll(0)
        disk.faults.append(fault)
        try:
            await change(log)
            await replicate(log, 5)
        except OSError:  # The node stops, and follows its leader again after a restart.
            disk.heal()
            disk.crash(failure.ending == "power")
            log = open_log(disk)
            assert log.latest_snapshot == (9, 4) or stored(log.log).startswith(COMMITTED)
            await change(log)
            await replicate(log, 5)
        disk.heal()
        disk.crash(power=True)
        log = open_log(disk)
        assert (stored(log.log), log.last_epoch) == (expected, 5)

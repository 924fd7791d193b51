"""Power failures reveal a bug that is planted in the recovery of the metadata log."""

import pytest
from simulation.quorum.test_old_metadata import run_power_failures

from minikafka.server.log.recovery.segment_recovery import SegmentRecovery


def test_a_recovery_that_drops_the_batches_after_the_snapshot_is_caught(monkeypatch):
    resume = SegmentRecovery.resume

    def resume_and_cut(recovery, segment, *arguments):
        offset = yield from resume(recovery, segment, *arguments)
        if offset > segment.base_offset:
            segment.open_file().truncate(segment.size)
        return offset

    monkeypatch.setattr("minikafka.server.log.producers.snapshots.MIN_SEGMENT_BYTES", 1)
    monkeypatch.setattr(SegmentRecovery, "resume", resume_and_cut)
    with pytest.raises(AssertionError, match="committed"):
        list(map(run_power_failures, range(5)))

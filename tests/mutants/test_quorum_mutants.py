"""Injects bugs into the Raft runtime and checks that the randomized fault tests detect each."""

from __future__ import annotations

from typing import Any

import pytest
from harness.quorum_faults import SHORT_LOGS, simulate, storm
from harness.simulated_quorum import Violation

from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.raft_core.election_state import FILE_NAME, ElectionState
from minikafka.server.raft_core.voters import VoterSet
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.server.raft_runtime.replay import MetadataReplay

SEEDS = 16


async def report_unflushed_offset_as_flushed(self: RaftLog) -> int:
    return self.log.log_end_offset


truncate_log = PartitionLog.truncate_to


def ignore_truncation_during_flush(self: PartitionLog, offset: int) -> None:
    """Truncate the log, but wrongly keep trusting a flush that overlapped the truncation."""
    truncations, recovery_point = self.segments.truncation_count, self.recovery_point
    truncate_log(self, offset)
    self.segments.truncation_count, self.recovery_point = truncations, recovery_point


def keep_pending(self: MetadataReplay, end_offset: int) -> None:
    return None


def keep_uncommitted_decisions(self: MetadataReplay) -> None:
    self._is_leading = False


def forget_votes(self: RaftLog, state: ElectionState, version: int, voters: VoterSet) -> None:
    self.disk.replace(f"{self.directory}/{FILE_NAME}", state.encode(version, voters))


MUTANTS: list[tuple[type, str, Any]] = [
    (RaftLog, "flush", report_unflushed_offset_as_flushed),
    (PartitionLog, "truncate_to", ignore_truncation_during_flush),
    (MetadataReplay, "truncate", keep_pending),
    (MetadataReplay, "deposed", keep_uncommitted_decisions),
    (RaftLog, "write_election_state", forget_votes),
]


def survives() -> bool:
    for seed in range(SEEDS):
        try:
            simulate(seed, storm, observers=1, **(SHORT_LOGS if seed % 2 else {}))
        except (AssertionError, Violation):
            return False
    return True


def name_of(value: object) -> str:
    """Return a test id for a class, method name or mutant that is the same in every process."""
    return value if isinstance(value, str) else getattr(value, "__name__", type(value).__name__)


@pytest.mark.slow
@pytest.mark.parametrize(("owner", "name", "mutant"), MUTANTS, ids=name_of)
def test_injected_bug_is_detected(
    owner: type, name: str, mutant: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owner, name, mutant)
    assert not survives()

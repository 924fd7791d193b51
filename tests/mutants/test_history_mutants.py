"""Plants bugs in the metadata history check. The `disks` workload must find each bug."""

from functools import partial
from typing import Any

import pytest
from simulation.mutant import Mutant

from minikafka.server.raft_runtime.committed import CommittedOffset
from minikafka.server.raft_runtime.history_check import HistoryCheck
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.sim.cluster.lost_disks import GROWN, KEPT, REPLACED, run_lost_disks


def nothing(*_: Any) -> None:
    return None


#: Each value is (class, name of the method to disable, first seed to try).
MUTANTS: dict[str, tuple[object, str, int]] = {
    "batches compared only by offset and epoch": (RaftLog, "header_before", 12),
    "majority in a past epoch not detected": (HistoryCheck, "_check_epoch", 4),
    "any snapshot is installed": (HistoryCheck, "check_snapshot", 19),
    "committed offset not inferred without its file": (CommittedOffset, "infer_from", 7),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_planted_bug_is_found(name: str) -> None:
    owner, function, first_seed = MUTANTS[name]
    run = partial(run_lost_disks, faults=[GROWN, REPLACED])
    mutant = Mutant(lambda patch: patch.setattr(owner, function, nothing), run, (KEPT,))
    assert mutant.find(first_seed) is not None

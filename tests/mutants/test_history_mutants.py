"""Plants bugs in the check of a leader's history, and expects the workload `disks` to find each."""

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


#: (owner, the function that does nothing any more, a seed that finds it)
MUTANTS: dict[str, tuple[object, str, int]] = {
    "offsets and epochs are believed": (RaftLog, "header_before", 12),
    "a majority in a past epoch is waited for": (HistoryCheck, "_check_epoch", 4),
    "any snapshot is installed": (HistoryCheck, "check_snapshot", 19),
    "nothing is known without the file": (CommittedOffset, "infer_from", 7),
}


@pytest.mark.parametrize("name", MUTANTS)
def test_a_planted_bug_is_found(name: str) -> None:
    owner, function, first_seed = MUTANTS[name]
    run = partial(run_lost_disks, faults=[GROWN, REPLACED])
    mutant = Mutant(lambda patch: patch.setattr(owner, function, nothing), run, (KEPT,))
    assert mutant.find(first_seed) is not None

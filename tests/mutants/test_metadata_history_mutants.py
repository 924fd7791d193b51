"""Plants bugs in the metadata history check. The `disks` workload must find each bug."""

from functools import partial

import pytest
from mutants.mutant import Mutant

from minikafka.server.raft_runtime.batches import BatchIdentity
from minikafka.server.raft_runtime.committed import CommittedOffset
from minikafka.server.raft_runtime.history_check import HistoryCheck
from minikafka.sim.cluster.lost_disks import GROWN, KEPT, REPLACED, run_lost_disks

#: Each value is (class, name of the method to disable, its constant result, first seed to try).
MUTANTS: dict[str, tuple[object, str, object, int]] = {
    "batches compared only by offset and epoch": (BatchIdentity, "is_same_batch", True, 12),
    "majority in a past epoch not detected": (HistoryCheck, "_check_epoch", None, 4),
    "any snapshot is installed": (HistoryCheck, "check_snapshot", True, 19),
    "committed offset not inferred without its file": (CommittedOffset, "infer_from", None, 7),
}


@pytest.mark.weekly
@pytest.mark.parametrize("name", MUTANTS)
def test_planted_bug_is_found(name: str) -> None:
    owner, function, result, first_seed = MUTANTS[name]
    run = partial(run_lost_disks, faults=[GROWN, REPLACED])
    mutant = Mutant(lambda patch: patch.setattr(owner, function, lambda *_: result), run, (KEPT,))
    assert mutant.find(first_seed) is not None

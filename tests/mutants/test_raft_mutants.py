"""Injects bugs into the Raft state machine and checks that `test_raft_cluster` detects each."""

from collections.abc import Callable
from typing import Any

import pytest
from harness.quorum.raft_cluster import RaftCluster, settle, storm
from harness.quorum.raft_voter_storm import storm_with_changes

from minikafka.protocol.errors import ErrorCode
from minikafka.server.raft_core import follower
from minikafka.server.raft_core.follower import Follower
from minikafka.server.raft_core.leader import Leader
from minikafka.server.raft_core.leader_state import UNKNOWN_OFFSET, LeaderState
from minikafka.server.raft_core.quorum_state import QuorumState
from minikafka.server.raft_core.states import ProspectiveState, UnattachedState
from minikafka.server.raft_core.vote_handler import VoteHandler
from minikafka.server.raft_core.voter_changes import VoterChanges
from minikafka.server.raft_core.voters import VoterSet, VoterSetHistory

SEEDS = 10
FIRST_SEEDS = {"_is_log_up_to_date": 7, "_grant_vote": 2, "truncate": 9}
"""The seed to try first for each replaced method, because it detected the bug last time."""


def vote_without_looking_at_the_log(self: VoteHandler, asked: Any) -> bool:
    return True


def vote_twice(self: VoteHandler, asked: Any) -> bool:
    state = self._quorum.state
    is_free = isinstance(state, (UnattachedState, ProspectiveState)) and state.leader_id < 0
    return is_free and self._is_log_up_to_date(asked)


next_request_ms = Follower.next_request_ms


def acknowledge_before_the_fsync(self: Follower) -> int:
    quorum = self._quorum
    flushed, quorum.flushed_offset = quorum.flushed_offset, quorum.next_offset
    try:
        return next_request_ms(self)
    finally:
        quorum.flushed_offset = flushed


def never_truncate(self: Follower, epoch: int, end_offset: int) -> None:
    return None


def never_diverge(self: Leader, asked: Any) -> tuple[int, int] | None:
    return None


def half_is_a_majority(self: VoterSet) -> int:
    return max(1, len(self) // 2)


def allow_concurrent_changes(*asked: Any) -> tuple[ErrorCode, str]:
    return ErrorCode.NONE, ""


refusal = VoterChanges.refusal


def change_before_epoch_is_committed(
    self: VoterChanges, state: LeaderState, what: str
) -> tuple[ErrorCode, str]:
    """Let a new leader change the voters before it has committed a record of its epoch."""
    if self._pending is None and state.high_watermark == UNKNOWN_OFFSET:
        return ErrorCode.NONE, ""
    return refusal(self, state, what)


def change_before_the_last_is_committed(
    self: VoterChanges, state: LeaderState, what: str
) -> tuple[ErrorCode, str]:
    """Accept the next voter change before the previous change is committed."""
    if self._pending is None and state.high_watermark != UNKNOWN_OFFSET:
        return ErrorCode.NONE, ""
    return refusal(self, state, what)


def keep_truncated_voters(self: VoterSetHistory, end_offset: int) -> None:
    return None


def see_no_change(batch: memoryview) -> list[Any]:
    """Make followers ignore changes to the voter set."""
    return []


handle_high_watermark = VoterChanges.handle_high_watermark


def keep_leading_after_removal(self: VoterChanges, high_watermark: int) -> bool:
    handle_high_watermark(self, high_watermark)
    return False


def never_stand_after_uncommitted_removal(self: QuorumState) -> bool:
    return self.is_voter


MUTANTS: list[tuple[type, str, Any]] = [
    (VoteHandler, "_is_log_up_to_date", vote_without_looking_at_the_log),
    (VoteHandler, "_grant_vote", vote_twice),
    (Follower, "next_request_ms", acknowledge_before_the_fsync),
    (Follower, "_truncate_to_divergence", never_truncate),
    (Leader, "_diverging_epoch", never_diverge),
    (VoterSet, "majority", property(half_is_a_majority)),
]


def survives(run: Callable[[int], RaftCluster], first: int = 0) -> bool:
    for seed in (*range(first, SEEDS), *range(first)):
        try:
            settle(run(seed))
        except AssertionError:
            return False
    return True


MUTANTS_OF_VOTER_CHANGES: list[tuple[object, str, Any]] = [
    (VoterChanges, "refusal", allow_concurrent_changes),
    (VoterChanges, "refusal", change_before_epoch_is_committed),
    (VoterChanges, "refusal", change_before_the_last_is_committed),
    (VoterChanges, "handle_high_watermark", keep_leading_after_removal),
    (VoterSetHistory, "truncate", keep_truncated_voters),
    (follower, "voter_set_changes", see_no_change),
    (QuorumState, "can_become_candidate", property(never_stand_after_uncommitted_removal)),
]


def name_of(value: object) -> str:
    """Return a test id for a class, method name or mutant that is the same in every process."""
    return value if isinstance(value, str) else getattr(value, "__name__", type(value).__name__)


@pytest.mark.weekly
@pytest.mark.parametrize(("owner", "name", "mutant"), MUTANTS, ids=name_of)
def test_injected_bug_is_detected(
    owner: type, name: str, mutant: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owner, name, mutant)
    assert not survives(storm, FIRST_SEEDS.get(name, 0))


@pytest.mark.weekly
@pytest.mark.parametrize(("owner", "name", "mutant"), MUTANTS_OF_VOTER_CHANGES, ids=name_of)
def test_injected_voter_change_bug_is_detected(
    owner: object, name: str, mutant: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owner, name, mutant)
    assert not survives(storm_with_changes, FIRST_SEEDS.get(name, 0))


def test_unmodified_code_passes() -> None:
    assert survives(storm)

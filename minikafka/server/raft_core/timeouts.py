"""The quorum's timeouts in milliseconds (`controller.quorum.*`), and how much one fetch brings.

The two pre-vote delays have no counterpart in Kafka, which always waits for a timeout: they let a
cluster elect the next leader within a fraction of a second (ADR 8).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    Random = Callable[[], float]
    """A random number in [0, 1)."""

NEVER: Final = 1 << 62
"""A deadline that does not come."""
MAX_FETCH_WAIT_MS: Final = 500
"""The longest that a leader delays the response to a fetch."""
_PRE_VOTE_DELAY_WITHOUT_LEADER_MS: Final = 100
_PRE_VOTE_DELAY_AFTER_REFUSAL_MS: Final = 150
_FIRST_BACKOFF_MS: Final = 50


class FetchSizes(NamedTuple):
    """The most that one fetch brings of the log, and of a snapshot."""

    records_bytes: int = 1 << 20
    snapshot_bytes: int = 1 << 20


class Timeouts(NamedTuple):
    """The configured timeouts, and those that are drawn at random so that voters do not all stand
    for election at the same moment.
    """

    election_timeout_ms: int = 1000
    fetch_timeout_ms: int = 2000
    election_backoff_max_ms: int = 1000
    request_timeout_ms: int = 2000
    retry_backoff_ms: int = 20

    @property
    def max_fetch_wait_ms(self) -> int:
        """`max_wait_ms` of this node's fetches. At most half of the fetch timeout: a follower that
        hears nothing for that long starts an election, even if the leader had no news for it.
        """
        return min(MAX_FETCH_WAIT_MS, self.fetch_timeout_ms // 2, self.request_timeout_ms // 2)

    @property
    def check_quorum_timeout_ms(self) -> int:
        """A leader resigns when no majority has fetched from it for this long."""
        return self.fetch_timeout_ms * 3 // 2

    @property
    def begin_quorum_epoch_interval_ms(self) -> int:
        """How often a leader sends BeginQuorumEpoch to voters that do not fetch."""
        return self.fetch_timeout_ms // 2

    def random_election_timeout_ms(self, random: Random) -> int:
        """One to two election timeouts."""
        return self.election_timeout_ms + int(random() * self.election_timeout_ms)

    def random_fetch_timeout_ms(self, random: Random) -> int:
        """The fetch timeout and up to a twentieth more: followers that lose their leader at the
        same moment would split the votes.
        """
        return self.fetch_timeout_ms + int(random() * self.fetch_timeout_ms / 20)

    def random_election_backoff_ms(self, lost_elections: int, random: Random) -> int:
        """Doubles with every election lost in a row (from 1); half of it is random."""
        limit_ms = min(_FIRST_BACKOFF_MS << min(lost_elections, 10), self.election_backoff_max_ms)
        return max(1, int(limit_ms * (0.5 + random() / 2)))

    def pre_vote_delay_without_leader_ms(self, random: Random) -> int:
        """Before the pre-vote of a voter that knows from a majority that there is no leader."""
        return 1 + int(random() * _PRE_VOTE_DELAY_WITHOUT_LEADER_MS)

    def pre_vote_delay_after_refusal_ms(self, random: Random) -> int:
        """Before the pre-vote of a voter whose leader has refused a connection."""
        return 1 + int(random() * _PRE_VOTE_DELAY_AFTER_REFUSAL_MS)

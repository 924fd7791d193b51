"""The quorum's timeouts in milliseconds (`controller.quorum.*`) and its fetch size limits.

The two pre-vote delays do not exist in Kafka, which always waits for a timeout. They let a cluster
elect a new leader within a fraction of a second (docs/design/quorum.md#elections).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    Random = Callable[[], float]
    """A function that returns a random number in [0, 1)."""

NEVER: Final = 1 << 62
"""A deadline that is never reached."""
MAX_FETCH_WAIT_MS: Final = 500
"""The maximum time for which the leader delays a Fetch response."""
_PRE_VOTE_DELAY_WITHOUT_LEADER_MS: Final = 100
_PRE_VOTE_DELAY_AFTER_REFUSAL_MS: Final = 150
_FIRST_BACKOFF_MS: Final = 50


class FetchSizes(NamedTuple):
    """The maximum number of bytes in a Fetch response and in a FetchSnapshot response."""

    records_bytes: int = 1 << 20
    snapshot_bytes: int = 1 << 20


class Timeouts(NamedTuple):
    """The configured Raft timeouts, and the randomized variants that prevent split votes."""

    election_timeout_ms: int = 1000
    fetch_timeout_ms: int = 2000
    election_backoff_max_ms: int = 1000
    request_timeout_ms: int = 2000
    retry_backoff_ms: int = 20

    @property
    def max_fetch_wait_ms(self) -> int:
        """The `max_wait_ms` of this node's Fetch requests.

        It is at most half the fetch timeout, so that a follower of an idle leader gets a response
        before it would start an election.
        """
        return min(MAX_FETCH_WAIT_MS, self.fetch_timeout_ms // 2, self.request_timeout_ms // 2)

    @property
    def check_quorum_timeout_ms(self) -> int:
        """The time after which a Raft leader resigns unless a majority of the voters has fetched
        from it.
        """
        return self.fetch_timeout_ms * 3 // 2

    @property
    def begin_quorum_epoch_interval_ms(self) -> int:
        return self.fetch_timeout_ms // 2

    def random_election_timeout_ms(self, random: Random) -> int:
        """Return a random duration between one and two election timeouts."""
        return self.election_timeout_ms + int(random() * self.election_timeout_ms)

    def random_fetch_timeout_ms(self, random: Random) -> int:
        """Return the fetch timeout plus up to 5% of jitter.

        Without jitter, followers that lose their leader at the same moment would split the vote.
        """
        return self.fetch_timeout_ms + int(random() * self.fetch_timeout_ms / 20)

    def random_election_backoff_ms(self, lost_elections: int, random: Random) -> int:
        """Return how long to wait after a lost election.

        The wait doubles with each consecutive lost election, up to a limit. Half of the wait is
        fixed, and the other half is random.
        """
        limit_ms = min(_FIRST_BACKOFF_MS << min(lost_elections, 10), self.election_backoff_max_ms)
        return max(1, int(limit_ms * (0.5 + random() / 2)))

    def pre_vote_delay_without_leader_ms(self, random: Random) -> int:
        """Return a short random time for which a node waits before it starts a pre-vote, after a
        majority of the voters has reported that there is no leader.
        """
        return 1 + int(random() * _PRE_VOTE_DELAY_WITHOUT_LEADER_MS)

    def pre_vote_delay_after_refusal_ms(self, random: Random) -> int:
        return 1 + int(random() * _PRE_VOTE_DELAY_AFTER_REFUSAL_MS)

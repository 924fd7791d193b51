"""Fetches from many partitions in few round trips, with a bound on the bytes in flight.

A broker returns the first batch of each response whatever its size, so concurrent fetches of single
partitions have no useful bound. The partitions of one leader therefore share a request, and the
broker leaves out those that do not fit. Sizes are estimated from earlier responses. A wrong
estimate costs bytes or another round, but never a record.
"""

import asyncio
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from minikafka.console.watching.logs import leader_offsets
from minikafka.console.watching.topology import Topology
from minikafka.operations import Survey
from minikafka_client import ClientError, LogMark, StoredBatch, Timeout, TopicPartition
from minikafka_client.admin.logs import read_batches_together

ROUND_MAX_BYTES: Final = 4 << 20
ROUND_MIN_BYTES: Final = 256 << 10
_ROUND_S: Final = 2.0
"""How long a round should occupy the link. Requests of other pages wait behind its responses."""
_REQUESTS_AT_ONCE: Final = 4
USUAL_BATCH_BYTES: Final = 16 << 10
"""The default `batch.size` of Kafka's producer."""
_HEADROOM: Final = 1.25

Outcome = list[StoredBatch] | ClientError


class _Sizes(NamedTuple):
    """The average record and the largest batch that a fetch returned for one partition."""

    record_bytes: int
    batch_bytes: int


@dataclass(eq=False, kw_only=True)
class Read(ABC):
    """The need for about `wanted_count` records of a partition.

    The fetcher keeps what it has learned about the partition in the other fields.
    """

    topic_partition: TopicPartition
    wanted_count: int = 1
    sizes: _Sizes | None = None
    min_bytes: int = 0
    asked_bytes: int = 0

    @abstractmethod
    def aim(self, count: int) -> int:
        """Return the offset for a fetch that has room for about `count` records."""


class BatchFetcher:
    """Fetches the batches for one HTTP request, in rounds of concurrent Fetch requests.

    The requests of a round share a byte budget, which follows the speed of the link. A response
    exceeds its share only if it consists of one batch. The first round has one request, and later
    rounds have only as many as the budget has room for the largest batch so far.
    """

    def __init__(
        self, survey: Survey, topology: Topology, refresh: Callable[[], Awaitable[Topology]]
    ) -> None:
        self._survey = survey
        self._topology = topology
        self._refresh = refresh
        self._budget_bytes = ROUND_MIN_BYTES
        self._largest_bytes = 0
        self._typical = _Sizes(record_bytes=1024, batch_bytes=0)

    async def fetch[R: Read](self, reads: Sequence[R]) -> dict[R, Outcome]:
        """Run one round, and return the batches or the error of each read that it served.

        The first read is always served. Pass those that were left out to a later call.
        """
        room = self._budget_bytes // self._largest_bytes if self._largest_bytes else 1
        groups = self._by_request(reads)[: min(max(1, room), _REQUESTS_AT_ONCE)]
        now_s = asyncio.get_running_loop().time
        started_s, max_bytes = now_s(), self._budget_bytes // len(groups)
        answers = await asyncio.gather(*(self._request(each, max_bytes) for each in groups))
        outcomes = {read: outcome for answer in answers for read, outcome in answer.items()}
        self._adapt_to_link(sum(map(size_of, outcomes.values())), now_s() - started_s)
        if timeout := next((each for each in outcomes.values() if isinstance(each, Timeout)), None):
            for read in await self._unreachable(reads):
                outcomes.setdefault(read, timeout)
        return outcomes

    def _by_request[R: Read](self, reads: Sequence[R]) -> list[list[R]]:
        """Group the reads by leader. A request can name each partition only once."""
        groups: dict[tuple[int, int], list[R]] = {}
        seen: Counter[TopicPartition] = Counter()
        for read in reads:
            leader = self._topology.partitions[read.topic_partition].leader
            groups.setdefault((leader, seen[read.topic_partition]), []).append(read)
            seen[read.topic_partition] += 1
        return list(groups.values())

    async def _request[R: Read](self, reads: list[R], max_bytes: int) -> dict[R, Outcome]:
        wanted, share_bytes = {}, int(max_bytes / len(reads) / _HEADROOM)
        for read in reads:
            record_bytes, batch_bytes = read.sizes or self._typical
            count = max(1, min(read.wanted_count, share_bytes // record_bytes))
            expected_bytes = max(count * record_bytes, batch_bytes)
            read.asked_bytes = max(read.min_bytes, int(_HEADROOM * expected_bytes))
            wanted[read.topic_partition] = read.aim(count), read.asked_bytes
        try:
            found = await read_batches_together(self._survey.admin, wanted, max_bytes)
        except ClientError as error:
            return {reads[0]: error}
        spare_bytes = max_bytes - sum(map(size_of, found.values()))
        for read in reads:
            if batches := found.get(read.topic_partition):
                count = sum(max(1, each.header.record_count) for each in batches)
                largest_bytes = max(len(each.data) for each in batches)
                read.sizes = _Sizes(max(1, size_of(batches) // count), largest_bytes)
                self._largest_bytes = max(self._largest_bytes, largest_bytes)
            elif read.asked_bytes <= spare_bytes:  # Its next batch is larger than expected.
                read.sizes, read.min_bytes = None, max(USUAL_BATCH_BYTES, 2 * read.asked_bytes)
        # Only the first partition is a fair sample, because the others appear only if they fit.
        self._typical = reads[0].sizes or self._typical
        return {r: found[r.topic_partition] for r in reads if r.topic_partition in found}

    def _adapt_to_link(self, received_bytes: int, elapsed_s: float) -> None:
        possible = int(received_bytes * _ROUND_S / max(elapsed_s, 0.001))
        # A quick round with few bytes does not show that the link is thin.
        least = self._budget_bytes if elapsed_s < _ROUND_S else ROUND_MIN_BYTES
        self._budget_bytes = min(max(least, possible), ROUND_MAX_BYTES)

    async def _unreachable[R: Read](self, reads: Sequence[R]) -> list[R]:
        """Return the reads whose partitions no longer have a leader that responds. Each of them
        would otherwise wait for a timeout of its own.
        """
        ends = {}
        with suppress(ClientError):  # No broker responds.
            topology, survey = await self._refresh(), self._survey.for_optional_data()
            known = sorted(topology.partitions.keys() & {each.topic_partition for each in reads})
            ends = await leader_offsets(survey, topology, known, LogMark.HIGH_WATERMARK)
        return [each for each in reads if each.topic_partition not in ends]


def size_of(outcome: Outcome) -> int:
    return 0 if isinstance(outcome, ClientError) else sum(len(each.data) for each in outcome)

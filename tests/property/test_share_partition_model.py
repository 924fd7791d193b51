"""Compares the range-based share partition with a model that tracks each record separately.

Also tests how the share coordinator merges state batches.
"""

from dataclasses import dataclass
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.share_acknowledge import AcknowledgementBatch
from minikafka.server.broker_services.share.acknowledgements import AcknowledgeType
from minikafka.server.broker_services.share.in_flight import FINISHED, RecordState
from minikafka.server.broker_services.share.share_partition import AcquireRequest, SharePartition
from minikafka.server.coordinators.share.state import StateBatch, combine
from minikafka.server.settings.group_configs import DeliveryConfig

SIZE, LOCK_MS, WINDOW = 120, 100, 25
MEMBERS = "abc"


@dataclass
class Record:
    is_finished: bool = False
    count: int = 0
    holder: str = ""
    lock_ends_ms: int = 0


class Batches:
    """Some batches of a log, each represented as a range of offsets."""

    def __init__(self, batches, aborted, real):
        self._real = real
        self._batches = batches
        self._aborted = aborted
        self.first_offset = batches[0].start

    def end_of_batch(self, offset):
        return next((each for each in self._batches if offset < each.stop), self._batches[-1])[-1]

    def borders(self, first, last):
        return [each.start for each in self._batches if first < each.start <= last]

    def aborted(self, first, last):
        return [(n, n) for n in range(first, last + 1) if n in self._aborted]

    def next_record(self, first, last):
        end = self.end_of_batch(last) + 1
        return next((n for n in range(first, end) if n in self._real), end)


class World:
    """A share partition, its model, and the state that the coordinator has stored."""

    def __init__(self, seed):
        random = self.random = Random(seed)
        borders = sorted({0, SIZE, *random.sample(range(SIZE), 30)})
        batches = list(map(range, borders, borders[1:], strict=False))
        self.log = [each for each in batches[:-1] if random.random() > 0.1] + batches[-1:]
        self.aborted = {n for each in self.log if random.random() < 0.15 for n in each}
        self.real = {n for each in self.log for n in each if random.random() > 0.2} - self.aborted
        self.config = DeliveryConfig(LOCK_MS, random.randint(2, 6), WINDOW, True, True, "earliest")
        self.partition = SharePartition(0, 0)
        self.records = [Record() for _ in range(SIZE)]
        self.stored_start, self.stored = 0, ()
        self.now_ms = 0

    def fetch(self):
        random, offset = self.random, self.partition.next_fetch_offset(self.config)
        if offset is None or offset >= SIZE:
            return
        readable = [each for each in self.log if offset < each.stop][: random.randint(1, 8)]
        demand = AcquireRequest(
            random.choice(MEMBERS), random.randint(1, 15), 5, random.random() < 0.5
        )
        open_offsets = [n for n in sorted(self.real) if self._is_available(n)]
        start, end = self.partition.in_flight.start_offset, self.partition.in_flight.end_offset
        acquired = self.partition.acquire(
            demand, Batches(readable, self.aborted, self.real), self.config, self.now_ms
        )
        counts = {n: count for first, last, count in acquired for n in range(first, last + 1)}
        real = [n for n in counts if n in self.real]
        assert real == open_offsets[: len(real)], "the lowest first"
        assert real or not counts, "markers and gaps never arrive alone"
        assert not demand.is_record_limit or len(counts) <= demand.max_records
        assert end - start < WINDOW or offset < end
        for n, count in counts.items():
            assert self._is_available(n)
            assert n not in self.aborted
            assert n < readable[-1].stop
            assert count == self.records[n].count + 1 <= self.config.delivery_count_limit
            assert count < max(3, self.config.delivery_count_limit) or len(counts) == 1
            self.records[n] = Record(False, count, demand.member_id, self.now_ms + LOCK_MS)

    def _is_available(self, offset):
        return not self.records[offset].is_finished and not self.records[offset].holder

    def acknowledge(self):
        random, start = self.random, self.partition.in_flight.start_offset
        held = [n for n, record in enumerate(self.records) if record.holder]
        first = random.choice(held) if held else random.randrange(SIZE)
        member = self.records[first].holder or "a"
        offsets = range(first, min(SIZE, first + random.randint(1, 6)))
        types = random.choices(list(AcknowledgeType), (1, 4, 5, 1, 1), k=len(offsets))
        if random.random() < 0.5:
            types = types[:1]
        batch = AcknowledgementBatch(
            first_offset=first, last_offset=offsets[-1], acknowledge_types=types
        )
        if not all(self.records[n].holder == member for n in offsets if n >= start):
            with pytest.raises(KafkaError):
                self.partition.acknowledge(member, [batch], self.config, self.now_ms)
            return
        self.partition.acknowledge(member, [batch], self.config, self.now_ms)
        for n, kind in zip(offsets, types * len(offsets), strict=False):
            if n < start:
                continue
            if kind == AcknowledgeType.RENEW:
                self.records[n].lock_ends_ms = self.now_ms + LOCK_MS
            elif kind == AcknowledgeType.RELEASE:
                self._release(n)
            else:
                self.records[n] = Record(True)

    def _release(self, offset):
        count = self.records[offset].count
        self.records[offset] = Record(count >= self.config.delivery_count_limit, count)

    def pass_time(self):
        self.now_ms += self.random.randrange(40)
        self.partition.expire_locks(self.config, self.now_ms)
        for n, record in enumerate(self.records):
            if record.holder and record.lock_ends_ms <= self.now_ms:
                self._release(n)

    def end_session(self):
        member = self.random.choice(MEMBERS)
        self.partition.release_member(member, self.config)
        for n, record in enumerate(self.records):
            if record.holder == member:
                self._release(n)

    def delete_records(self):
        offset = min(SIZE, self.partition.in_flight.start_offset + self.random.randrange(4))
        self.partition.follow_log_start(offset, self.config)
        self.records[:offset] = [Record(True) for _ in range(offset)]

    def write(self):
        """Store the pending state. Sometimes the response to the write is lost."""
        update = self.partition.unwritten()
        self.stored_start = update.start_offset
        batches = [*self.stored, *map(StateBatch._make, update.batches)]
        self.stored = combine(batches, update.start_offset)
        finished = [b for b in self.stored if b.delivery_state in FINISHED]
        count = sum(each.last_offset - each.first_offset + 1 for each in finished)
        assert update.delivery_complete_count == count
        if self.random.random() < 0.8:
            self.partition.written(update)

    def change_leader(self):
        """Move the partition to a new leader, where acquired records become available again."""
        self.write()
        self.partition = SharePartition(self.stored_start, self.stored_start, self.stored)
        for record in self.records:
            if record.holder:
                record.holder, record.count = "", record.count - 1

    def check(self):
        in_flight = self.partition.in_flight
        found = {n: d for first, last, d in in_flight.ranges for n in range(first, last + 1)}
        assert list(found) == list(range(in_flight.start_offset, in_flight.end_offset))
        available = [r for r in in_flight.ranges if r.delivery.state is RecordState.AVAILABLE]
        assert in_flight.available == available
        assert in_flight.finished_count == sum(each.state in FINISHED for each in found.values())
        assert not found or found[in_flight.start_offset].state not in FINISHED
        for n in self.real:
            record, delivery = self.records[n], found.get(n)
            if delivery is None:
                assert record.is_finished == (n < in_flight.start_offset)
            elif record.is_finished:
                assert delivery.state in FINISHED
            else:
                state = RecordState.ACQUIRED if record.holder else RecordState.AVAILABLE
                assert (delivery.state, delivery.member_id) == (state, record.holder)
                assert delivery.delivery_count == record.count


@pytest.mark.parametrize("seed", range(25))
def test_ranges_behave_like_single_records_until_all_are_finished(seed):
    world = World(seed)
    steps = {
        world.fetch: 30,
        world.acknowledge: 40,
        world.pass_time: 8,
        world.write: 8,
        world.end_session: 2,
        world.change_leader: 2,
        world.delete_records: 1,
    }
    for step in world.random.choices(list(steps), list(steps.values()), k=10_000):
        step()
        world.check()
        if world.partition.in_flight.start_offset == SIZE:
            return
    pytest.fail("the queue is stuck")


offsets = st.integers(0, 20)
batches = st.builds(StateBatch, offsets, offsets, st.sampled_from([0, 2, 4]), st.integers(0, 3))


@given(st.lists(batches, max_size=8), offsets)
def test_merge_keeps_the_highest_delivery_count_and_then_state(written, start_offset):
    expected = {}
    for first, last, state, count in written:
        for n in range(max(first, start_offset), last + 1):
            expected[n] = max(expected.get(n, (0, 0)), (count, state))
    combined = combine(written, start_offset)
    found = [(n, (c, state)) for first, last, state, c in combined for n in range(first, last + 1)]
    assert found == sorted(expected.items())
    assert len(combined) == sum(expected.get(n - 1) != each for n, each in expected.items())

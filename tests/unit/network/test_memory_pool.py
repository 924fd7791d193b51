"""Tests how the memory pool grants request memory and queues the connections that must wait."""

import sys

import pytest

from minikafka.server.network.memory_pool import MemoryPool, RequestBuffer

KIB = 1 << 10
MIB = 1 << 20


class Owner:
    """A stand-in for a connection that holds a buffer from the pool."""

    def __init__(self, memory: MemoryPool, size: int, head: bytes = b"head") -> None:
        self.memory = memory
        self.buffer: RequestBuffer = memory.allocate(size, memoryview(head))
        self.waits = False

    def fill(self) -> None:
        """Simulate the arrival of all granted bytes, and request more if needed."""
        self.buffer.filled = self.buffer.granted
        if self.buffer.filled < self.buffer.size:
            self.waits = not self.memory.grow(self, self.buffer)

    def fill_all(self) -> None:
        while self.buffer.filled < self.buffer.size and not self.waits:
            self.fill()

    def memory_granted(self, size: int) -> None:
        self.waits = False
        self.buffer.grant(size)

    def finish(self) -> None:
        self.memory.free(self, self.buffer)


def test_small_request_is_granted_its_full_size() -> None:
    memory = MemoryPool(64 * MIB, MIB)
    owner = Owner(memory, 20 * KIB, b"abc")
    assert owner.buffer.granted == 20 * KIB
    assert bytes(owner.buffer.view[:3]) == b"abc"
    assert len(owner.buffer.view) == 20 * KIB
    assert len(owner.buffer.window()) == 20 * KIB - 3
    assert memory.held_bytes == 20 * KIB
    owner.finish()
    assert memory.held_bytes == 0


def test_large_request_is_granted_four_times_the_received_bytes() -> None:
    memory = MemoryPool(512 * MIB, 200 * MIB)
    owner = Owner(memory, 100 * MIB)
    assert memory.held_bytes == 4
    grants = []
    while owner.buffer.filled < owner.buffer.size:
        owner.fill()
        grants.append(owner.buffer.granted)
        assert memory.held_bytes == owner.buffer.granted
    assert grants[:4] == [64 * KIB, 256 * KIB, MIB, 4 * MIB]
    owner.finish()
    assert memory.used_bytes == 0, "a large mapping is given back"


def test_spare_mapping_is_reused_for_a_similar_request() -> None:
    memory = MemoryPool(64 * MIB, MIB)
    first = Owner(memory, 1_000_100)
    first.fill_all()
    first.finish()
    assert memory.held_bytes == 0
    spare = memory.used_bytes
    assert 1_000_100 <= spare <= 1_000_100 + 64 * KIB
    second = Owner(memory, 1_000_300)
    assert second.buffer.mapping is first.buffer.mapping
    assert second.buffer.granted == 1_000_300
    assert memory.held_bytes == memory.used_bytes == spare
    second.finish()
    memory.drop_spares()
    assert memory.used_bytes == 0


def test_spare_mappings_are_dropped_when_requests_need_memory() -> None:
    memory = MemoryPool(4 * MIB, 2 * MIB)
    spare = Owner(memory, MIB)
    spare.fill_all()
    spare.finish()
    assert memory.used_bytes == MIB
    small = [Owner(memory, 32 * KIB) for _ in range(64)]
    assert memory.held_bytes == memory.used_bytes == 2 * MIB
    for owner in small:
        owner.finish()


def test_only_one_connection_may_exceed_the_shared_budget() -> None:
    memory = MemoryPool(4 * MIB, 2 * MIB)
    owners = [Owner(memory, 2 * MIB) for _ in range(6)]
    for _ in range(10):
        for owner in owners:
            if not owner.waits and owner.buffer.filled < owner.buffer.size:
                owner.fill()
            assert memory.held_bytes <= memory.capacity
    done = [owner for owner in owners if owner.buffer.filled == owner.buffer.size]
    waiting = [owner for owner in owners if owner.waits]
    assert done
    assert len(done) + len(waiting) == 6
    assert memory.is_short
    assert len(memory.scratch) == 4 * KIB
    # Each finished request lets the next one proceed, so there is no deadlock.
    while waiting:
        done.pop().finish()
        for owner in waiting:
            owner.fill_all()
            assert memory.held_bytes <= memory.capacity
        done += [owner for owner in waiting if owner.buffer.filled == owner.buffer.size]
        waiting = [owner for owner in waiting if owner.waits]
    for owner in done:
        owner.finish()
    assert memory.held_bytes == 0
    assert not memory.is_short
    assert memory.overdraft_owner is None
    assert len(memory.scratch) == 256 * KIB


def test_small_request_waits_behind_a_large_one() -> None:
    memory = MemoryPool(3 * MIB, 2 * MIB)
    hog = Owner(memory, 2 * MIB)
    hog.fill_all()
    overdrawing = Owner(memory, 2 * MIB)
    overdrawing.fill_all()
    assert memory.overdraft_owner in (hog, overdrawing)
    large, small = Owner(memory, 2 * MIB), Owner(memory, 40 * KIB)
    large.fill()
    small.fill()
    assert large.waits
    assert small.waits
    overdrawing.finish()
    hog.finish()
    assert not large.waits
    assert not small.waits
    large.fill_all()
    large.finish()
    small.finish()


def test_express_lane_is_bounded_and_reused() -> None:
    memory = MemoryPool(2 * MIB, 2 * MIB)
    overdrawing = Owner(memory, 2 * MIB)
    overdrawing.fill_all()
    for _ in range(2):
        small = [Owner(memory, 32 * KIB) for _ in range(40)]
        for owner in small:
            owner.fill_all()
        assert [owner.waits for owner in small] == [False] * 32 + [True] * 8
        for owner in small:
            owner.finish()
    overdrawing.finish()
    assert memory.held_bytes == 0


def test_closed_connection_is_removed_from_the_wait_queue() -> None:
    memory = MemoryPool(2 * MIB, 2 * MIB)
    overdrawing = Owner(memory, 2 * MIB)
    overdrawing.fill()
    assert memory.overdraft_owner is overdrawing
    gone, next_one = Owner(memory, MIB), Owner(memory, MIB)
    gone.fill()
    next_one.fill()
    gone.finish()
    assert next_one.waits
    overdrawing.finish()
    assert not next_one.waits
    next_one.fill_all()
    assert next_one.buffer.filled == MIB
    next_one.finish()
    assert memory.held_bytes == 0


def test_closed_connection_is_not_granted_memory() -> None:
    memory = MemoryPool(2 * MIB, MIB)
    hog = Owner(memory, MIB)
    hog.fill_all()
    overdrawing = Owner(memory, MIB)
    overdrawing.fill()
    overdrawing.fill()
    assert memory.overdraft_owner is overdrawing
    leaver = Owner(memory, MIB)
    leaver.fill()
    assert leaver.waits
    # Freeing its own bytes would satisfy its request, so it must leave the queue first.
    hog.buffer.charged += leaver.buffer.charged
    memory.charge(leaver.buffer.charged)
    leaver.finish()
    assert leaver.waits
    hog.finish()
    assert leaver.waits
    overdrawing.finish()
    assert memory.held_bytes == 0


def test_exceeding_the_budget_shrinks_the_scratch_buffer() -> None:
    memory = MemoryPool(2 * MIB, MIB)
    memory.charge(MIB)
    assert len(memory.scratch) == 256 * KIB
    memory.charge(1)
    assert len(memory.scratch) == 4 * KIB
    memory.release(1)
    assert len(memory.scratch) == 256 * KIB
    memory.release(MIB)


def test_the_budget_is_never_below_one_request() -> None:
    memory = MemoryPool(MIB, 8 * MIB)
    owner = Owner(memory, 8 * MIB)
    owner.fill_all()
    assert owner.buffer.filled == 8 * MIB
    owner.finish()
    assert memory.held_bytes == 0


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux zeroes released pages at once")
@pytest.mark.parametrize("event", ["freed", "spares dropped", "spare too small"])
def test_pages_are_released_while_their_buffer_is_still_referenced(event: str) -> None:
    memory = MemoryPool(256 * MIB, 64 * MIB)
    owner = Owner(memory, 20 * MIB if event == "freed" else MIB)
    owner.finish()
    if event != "freed":
        assert owner.buffer.view[:4] == b"head"
    if event == "spares dropped":
        memory.drop_spares()
    elif event == "spare too small":
        Owner(memory, 2 * MIB)
    assert owner.buffer.view[:4] == bytes(4)

"""A receiver allocates memory as a frame arrives, and reuses it only when no view is alive."""

import tracemalloc

import pytest

from minikafka.channel.frame_receiver import FrameReceiver

LARGE = 100_000


def receive(receiver, body):
    frames, stream = [], len(body).to_bytes(4) + body
    receiver.frame_received = frames.append
    while stream:
        count = min(len(stream), len(receiver.get_buffer(-1)))
        receiver.get_buffer(-1)[:count], stream = stream[:count], stream[count:]
        receiver.buffer_updated(count)
    assert frames == [body]
    return frames.pop()


@pytest.mark.parametrize("reuses", [False, True])
def test_memory_is_reused_only_while_it_is_free_and_frames_stay_large(reuses):
    receiver = FrameReceiver()
    receiver.reuses_buffer = reuses
    held = receive(receiver, b"a" * LARGE)[-3:]
    memory = receive(receiver, b"b" * LARGE).obj
    assert held == b"aaa"
    assert (receive(receiver, b"c" * (LARGE - 1)).obj is memory) == reuses
    memory = receive(receiver, b"d" * (LARGE + 1)).obj
    receive(receiver, b"small")
    assert receive(receiver, b"e" * LARGE).obj is not memory


def test_memory_grows_with_the_bytes_that_arrive_and_not_with_the_announced_size():
    receiver, arrived = FrameReceiver(), 0
    tracemalloc.start()
    try:
        receiver.get_buffer(-1)[:4] = (1 << 30).to_bytes(4)
        receiver.buffer_updated(4)
        while arrived < 2 << 20:
            assert tracemalloc.get_traced_memory()[1] < 100_000 + 6 * arrived
            count = min(50_000, len(receiver.get_buffer(-1)))
            receiver.buffer_updated(count)
            arrived += count
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("size", [65_533, 65_537, 262_128, 262_129, 262_145, 5_000_003])
def test_frame_survives_the_growth_of_its_buffer(size):
    receive(FrameReceiver(), (bytes(range(251)) * (size // 251 + 1))[:size])

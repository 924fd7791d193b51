"""A receiver reuses a large frame's memory only when no view of the frame is alive."""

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

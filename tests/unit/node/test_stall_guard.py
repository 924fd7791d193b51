"""Tests which of the watchdog's findings a node logs."""

from types import SimpleNamespace

import pytest

from minikafka.runtime.disk.calls import DiskCall
from minikafka.runtime.stalls import Sample
from minikafka.server.metrics.status import NodeStatus, Phase
from minikafka.server.node.stall_guard import StallGuard
from minikafka.server.settings.broker import BrokerSettings


def new_guard(phase, log_dirs="/data"):
    status, watchdog = NodeStatus(), SimpleNamespace(report=lambda log: log())
    status.enter(phase)
    settings = BrokerSettings.parse({"log.dirs": log_dirs})
    return StallGuard(settings, status, watchdog, None, None), status


async def test_slow_calls_are_all_counted_but_logged_at_a_limited_rate(caplog):
    guard, status = new_guard(Phase.RUNNING)
    for now_s, duration_s in ((0, 2), (10, 3), (20, 7), (30, 2), (90, 1)):
        calls = [DiskCall("flush", "/data/f")]
        for sample in (Sample(now_s, 0, calls), Sample(now_s, duration_s, calls), Sample(now_s, 0)):
            guard.observe(sample)
    assert caplog.messages == [
        f"the disk of /data is slow: flush of /data/f took about {each}.0 s" for each in (2, 7, 1)
    ]
    assert status.stalls.slow_calls["/data"].count == 5


@pytest.mark.parametrize(("phase", "line_count"), [(Phase.RUNNING, 1), (Phase.RECOVERING, 0)])
async def test_hung_loop_is_logged_and_left_to_the_service_manager(phase, line_count, caplog):
    guard, status = new_guard(phase)
    status.keep_alive = lambda: pytest.fail("only a wait for a disk keeps the node alive")
    for now_s in range(20):
        guard.observe(Sample(now_s, 1, loop_location="spin", working=["/data"]))
    assert caplog.messages == ["the event loop has been blocked for 10 s in spin"] * line_count


async def test_opening_node_names_a_hanging_directory_without_probing_any(caplog):
    guard, _ = new_guard(Phase.OPENING, "/data,/other")
    hanging = DiskCall("lock", "/data/.lock")
    slow_calls = [DiskCall("stat", "/other") for _ in range(60)]
    for step, call in enumerate(slow_calls + [hanging] * 60):
        assert not guard.observe(Sample(step / 4, 0.25, loop_location="open", loop_call=call))
    (line,) = caplog.messages
    assert line.startswith("the disk of /data has stalled")
    assert line.endswith("this node waits until the disk responds")

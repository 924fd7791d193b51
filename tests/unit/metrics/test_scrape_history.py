"""Tests the state that is kept between scrapes for rates and for time-based consumer lag."""

from uuid import UUID

import pytest

from minikafka.server.metrics.exposition import Exposition
from minikafka.server.metrics.partition_offsets import OffsetHistory
from minikafka.server.metrics.recent import RecentIncrease
from minikafka.server.metrics.series import process


def test_rate_covers_the_last_minute_at_any_scrape_interval():
    growth = RecentIncrease(0, 0)
    for second in range(1, 300):
        growth.rate(min(second, 100) * 10, second)
    assert growth.rate(1000, 300) == 0
    assert RecentIncrease(0, 0).rate(6000, 600) == 10


def test_lag_in_time_counts_from_the_scrape_that_first_saw_the_record():
    history = OffsetHistory(UUID(int=1))
    for end_offset, now_ms in ((10, 1000), (10, 2000), (30, 3000)):
        history.add(end_offset, now_ms)
    assert [history.lag_ms(offset, 5000) for offset in (0, 9, 10, 30)] == [4000, 4000, 2000, 0]


def test_truncated_log_reports_its_new_end_offset():
    history = OffsetHistory(UUID(int=1))
    for end_offset in (10, 30, 50, 20):
        history.add(end_offset, end_offset)
    assert (history.lag(5), history.lag(25), history.lag_ms(25, 100)) == (15, 0, 0)


def test_thinned_history_keeps_the_oldest_time_and_never_overstates_lag():
    history = OffsetHistory(UUID(int=1))
    for step in range(1, 1001):
        history.add(step, step)
    assert history.lag_ms(0, 1000) == 999
    assert all(history.lag_ms(offset, 1000) <= 999 - offset for offset in range(1000))


@pytest.mark.parametrize(
    ("waits_s", "idle"), [((1, 6), 0.125), ((None, None), 0.75), ((9, None), 0.75)]
)
def test_waiting_for_a_cpu_is_not_idle_time(monkeypatch, waits_s, idle):
    clocks = {"real_time_s": (0, 8), "thread_cpu_s": (0, 2), "thread_cpu_wait_s": waits_s}
    for name, readings in clocks.items():
        monkeypatch.setattr(process, name, iter(readings).__next__)
    process.LoopLoad().write(out := Exposition())
    assert float(b"".join(out.take_text()).split()[-1]) == idle

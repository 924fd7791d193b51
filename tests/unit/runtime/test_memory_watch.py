"""A shortage of memory causes one warning, and the page cache does not count as memory."""

import mmap
from queue import SimpleQueue

from minikafka.runtime import memory_watch
from minikafka.runtime.memory_watch import MemoryUsage, MemoryWatch, ShortageAlarm
from minikafka.runtime.process_usage import private_memory_bytes

MIB = 1 << 20


def warnings(percentages, interval_s):
    alarm = ShortageAlarm()
    samples = enumerate(percentages)
    return [
        each for n, each in samples if alarm.should_warn(MemoryUsage(each, 100), n * interval_s)
    ]


def test_warning_is_repeated_only_after_a_relief():
    assert warnings([50, 80, 81, 95, 75, 82, 70, 83, 99], interval_s=3600) == [81, 83]


def test_memory_that_swings_causes_a_warning_every_ten_minutes():
    assert warnings([81, 50, 82, 50, 83, 50, 84, 50], interval_s=100) == [81, 84]


def test_samples_are_frequent_only_just_below_the_warning():
    alarm = ShortageAlarm()
    waits = [alarm.wait_s(MemoryUsage(used * MIB, 4000 * MIB)) for used in (30, 3100, 3199, 3201)]
    assert waits == [5, 0.5, 0.05, 5]


def test_watch_notices_that_the_limit_was_lowered(monkeypatch):
    monkeypatch.setattr(memory_watch, "_LIMIT_INTERVAL_S", 0)
    warned = SimpleQueue()
    with MemoryWatch(1 << 50, lambda: MIB, warned.put) as watch:
        assert warned.get(timeout=60).limit_bytes == watch.usage().limit_bytes == MIB


def test_own_memory_counts_but_mapped_files_do_not(tmp_path):
    with (tmp_path / "file").open("w+b") as file:
        file.truncate(64 * MIB)
        before = private_memory_bytes()
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped:
            assert mapped.find(b"x") < 0
            assert private_memory_bytes() < before + 32 * MIB
    # A `bytes` object could reuse resident memory that earlier tests have freed.
    with mmap.mmap(-1, 64 * MIB, access=mmap.ACCESS_COPY) as held:
        for _ in range(64):
            held.write(b"x" * MIB)
        assert private_memory_bytes() > before + len(held) / 2

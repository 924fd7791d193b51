"""The blocking clients start their threads without a lock, which Ctrl-C could leave held."""

import threading
from concurrent.futures import ThreadPoolExecutor

from harness.waiting import wait_until

from minikafka_client.blocking import process, undelivered


def test_racing_callers_keep_one_loop_thread(monkeypatch):
    class Racing(process.ClientThread):
        def __init__(self, owner):
            super().__init__(owner)
            started.append(self)
            both_started.wait(30)

    started, both_started, owner = [], threading.Barrier(2), process.Process()
    monkeypatch.setattr(process, "ClientThread", Racing)
    with ThreadPoolExecutor(2) as callers:
        (kept,) = set(callers.map(lambda _: owner.thread, range(2)))
    assert [each for each in started if not each.loop.is_closed()] == [kept]
    kept.close()


def test_a_repeated_start_leaves_one_thread_for_undelivered_records():
    earlier, reporter = set(threading.enumerate()), undelivered.UndeliveredReporter(print)
    reporter.start()
    reporter._has_thread = False  # This is the state after an interrupt or in a racing thread.
    reporter.start()
    wait_until(lambda: len(set(threading.enumerate()) - earlier) == 1)
    reporter.end()
    wait_until(lambda: not set(threading.enumerate()) - earlier)

"""Tests how paused work is started, checked, shared and cancelled.

The tests keep a reference to each generator, so that only an explicit `close` can finalize it.
"""

import asyncio
from types import SimpleNamespace

import pytest

from minikafka.runtime.jobs import Job, observing, restarting, start_eagerly, while_valid
from minikafka.runtime.slices import at_pace, in_slices, run_to_completion, slices_of


def count_to(limit, events, wait=None):
    try:
        for number in range(limit):
            events.append(number)
            yield wait
        return limit
    finally:
        events.append("closed")


def test_eager_start_returns_the_result_or_the_rest_of_the_work():
    events = []
    assert start_eagerly(count_to(0, [])) == 0
    job = start_eagerly(count_to(2, events))
    assert events == [0]
    run_to_completion(job.join())
    assert (job.result(), events) == (2, [0, 1, "closed"])


def test_job_outlives_a_caller_that_leaves():
    events = []
    job = Job(count_to(3, events))
    run_to_completion(while_valid(job.join(), lambda: not events))
    assert events == [0]
    run_to_completion(job.join())
    assert events == [0, 1, 2, "closed"]


def test_cancelled_job_is_closed_and_never_reports():
    events, slices = [], []
    job = Job(count_to(3, events))
    job.run(slices.append, lambda: events.append("done"))
    with slices_of(0):
        slices.pop()()
        job.cancel()
        slices.pop()()
    assert (events, slices) == ([0, "closed"], [])


async def test_background_job_waits_and_keeps_its_error():
    def fail():
        yield lambda: loaded
        raise OSError("unreadable")

    loaded, done, job = asyncio.Future(), asyncio.Event(), Job(fail())
    job.run(lambda run_slice: run_slice(), done.set)
    assert not job.has_ended
    loaded.set_result(None)
    await done.wait()
    with pytest.raises(OSError, match="unreadable"):
        job.result()


def test_invalid_work_is_closed_before_its_next_step():
    events = []
    steps = count_to(5, events)
    assert run_to_completion(while_valid(steps, lambda: len(events) < 2)) is None
    assert events == [0, 1, "closed"]


def test_work_is_closed_and_starts_over_when_its_data_changes():
    events, data = [], SimpleNamespace(version=0)
    attempts = [count_to(2, events), count_to(2, events)]
    steps = restarting(lambda: attempts[data.version], data, lambda: events.append("restart"))
    run_to_completion(observing(steps, lambda: setattr(data, "version", 1)))
    assert events == [0, "closed", "restart", 0, 1, "closed"]


@pytest.mark.parametrize("run", [in_slices, lambda steps: at_pace(steps, None)])
async def test_cancelling_a_task_closes_its_work(run):
    def wait():
        task.cancel()
        return asyncio.Future()

    events = []
    steps = count_to(2, events, wait)
    task = asyncio.ensure_future(run(steps))
    await asyncio.wait([task])
    assert events == [0, "closed"]

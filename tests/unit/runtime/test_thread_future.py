"""`ThreadFuture` replaces a private attribute of `Future`, so this runs on several Pythons."""

import asyncio
import sys
from concurrent.futures import CancelledError, as_completed, wait
from contextlib import suppress
from itertools import count

import pytest

from minikafka.runtime.threads import ThreadFuture


async def test_thread_future_works_with_the_standard_library():
    good, bad, cancelled = futures = [ThreadFuture() for _ in range(3)]
    wrapped = asyncio.gather(*map(asyncio.wrap_future, futures), return_exceptions=True)
    assert "pending" in repr(good)
    assert not wait(futures, 0).done
    with pytest.raises(TimeoutError):
        good.result(0.001)
    await asyncio.to_thread(good.set_result, 1)
    bad.complete_with(lambda: 1 / 0)
    assert cancelled.cancel()
    assert (good.result(), type(bad.exception())) == (1, ZeroDivisionError)
    with pytest.raises(CancelledError):
        cancelled.result()
    assert set(as_completed([good, bad])) == {good, bad}
    assert list(map(type, await wrapped)) == [int, ZeroDivisionError, asyncio.CancelledError]


@pytest.mark.parametrize("method", ["done", "cancel", "cancelled", "result", "exception"])
def test_an_interrupt_after_any_call_leaves_the_future_unlocked(method):
    def interrupt(frame, event, _):
        if event == "c_return" and next(steps) == step:
            raise KeyboardInterrupt

    for step in count():
        steps, future = count(), ThreadFuture()
        future.set_result(1)
        with suppress(KeyboardInterrupt):
            try:
                sys.setprofile(interrupt)
                getattr(future, method)()
                break
            finally:
                sys.setprofile(None)
        assert not future._condition._is_owned(), step


def test_an_error_in_a_nested_call_leaves_the_lock_to_the_outer_call():
    future = ThreadFuture()
    future.complete_with(lambda: 1 / 0)
    with future._condition, pytest.raises(ZeroDivisionError):
        future.result()

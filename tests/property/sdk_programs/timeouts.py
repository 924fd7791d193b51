"""A timeout that counts suspensions instead of seconds, so that it reaches every `await`."""

import asyncio
from itertools import count


class StepTimeout:
    """Awaits `work` as if under an `asyncio.timeout` that expires at suspension number `step`.

    If `is_late`, it expires when the awaited future is done, but before the task has resumed.
    """

    def __init__(self, work, step, *, is_late):
        self._work = work
        self._step = step
        self._is_late = is_late
        self._has_expired = self._has_ended = False

    def __await__(self):
        self._task = asyncio.current_task()
        earlier_cancellations = self._task.cancelling()
        steps, error = self._work.__await__(), None
        try:
            for step in count():
                future = steps.send(None) if error is None else steps.throw(error)
                if step == self._step and self._is_late and future is not None:
                    future.add_done_callback(self._expire)
                elif step == self._step:
                    self._task.get_loop().call_soon(self._expire)
                try:
                    error = yield future
                except (Exception, asyncio.CancelledError) as thrown:  # noqa: BLE001  # `work` gets it.
                    error = thrown
        except BaseException as end:
            self._has_ended = True
            is_timeout = self._has_expired and self._task.uncancel() <= earlier_cancellations
            if isinstance(end, StopIteration):
                return end.value
            if is_timeout and isinstance(end, asyncio.CancelledError):
                raise TimeoutError from None
            raise

    def _expire(self, _future=None):
        if not self._has_ended:
            self._has_expired = True
            self._task.cancel()

"""The threads in which a `LocalDisk` waits for its storage device.

If the process cannot start another thread, the thread that asked for it does the work itself.
"""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from threading import Thread
from time import sleep

from minikafka.runtime.descriptors import lacks_descriptors
from minikafka.runtime.disk.hints import Hints
from minikafka.runtime.tasks import yield_to_loop

_DESCRIPTOR_WAIT_S = 0.02


class WorkerThread:
    """A thread that runs blocking calls in submission order. It starts on first use.

    If a call fails for lack of file descriptors, the thread schedules `on_exhausted` on the event
    loop and retries the call. A call that has begun continues if its caller is cancelled. Its
    error, or None, is then passed to `on_unclaimed`, in any thread.
    """

    def __init__(
        self,
        name: str,
        on_exhausted: Callable[[], object],
        hints: Hints,
        on_unclaimed: Callable[[BaseException | None], None] = lambda error: None,
    ) -> None:
        self._on_unclaimed = on_unclaimed
        self._name = name
        self._on_exhausted = on_exhausted
        self._hints = hints
        self._is_closing = False
        self._executor: Executor | None = None

    async def run(self, work: Callable[..., None], *arguments: object) -> None:
        loop = asyncio.get_running_loop()
        executor = self._executor or ThreadPoolExecutor(1, thread_name_prefix=self._name)
        try:
            call = executor.submit(self._do, loop, work, arguments)
        except RuntimeError as error:
            # The executor is dropped, because it has queued the call and would repeat it later.
            self._hints.failed(f"the thread {self._name}", error)
            work(*arguments)
            await yield_to_loop()
            return
        self._executor = executor
        try:
            await asyncio.wrap_future(call)
        except asyncio.CancelledError:
            if not call.cancel():
                call.add_done_callback(lambda _: self._on_unclaimed(call.exception()))
            raise

    def after_calls(self, callback: Callable[[], None]) -> None:
        """Call `callback` on the event loop once all earlier calls have ended."""
        if self._executor is None:
            callback()
        else:
            ended = asyncio.wrap_future(self._executor.submit(lambda: None))
            ended.add_done_callback(lambda _: callback())

    def _do(
        self,
        loop: asyncio.AbstractEventLoop,
        work: Callable[..., None],
        arguments: Sequence[object],
    ) -> None:
        while True:
            try:
                return work(*arguments)
            except OSError as error:
                if self._is_closing or not lacks_descriptors(error):
                    raise
            loop.call_soon_threadsafe(self._on_exhausted)
            sleep(_DESCRIPTOR_WAIT_S)

    def close(self) -> None:
        if self._executor is not None:
            self._is_closing = True
            self._executor.shutdown(wait=True)
            self._is_closing = False
            self._executor = None


def run_in_parallel(work: Callable[[str], None], paths: Sequence[str], thread_count: int) -> None:
    """Call `work` for each path, and block until all calls have ended. Raise the first error.

    An executor would not do. If one of its threads cannot start, another may run that call, and
    nobody would receive its error.
    """
    errors: list[Exception] = []

    def run_share(first: int) -> None:
        try:
            for path in paths[first::thread_count]:
                work(path)
        except Exception as error:  # noqa: BLE001  # The waiting thread raises it.
            errors.append(error)

    started = []
    for first in range(min(thread_count, len(paths))):
        thread = Thread(target=run_share, args=(first,), name="minikafka-sync")
        try:
            thread.start()
        except RuntimeError:
            run_share(first)
        else:
            started.append(thread)
    for thread in started:
        thread.join()
    if errors:
        # The caller repeats its work after a lack of descriptors, which would hide another error.
        raise min(errors, key=lacks_descriptors)

"""Tests that a `Scope` reports task failures immediately and leaves no task running."""

import asyncio
from contextvars import Context, ContextVar, copy_context

import pytest

from minikafka.runtime.tasks import Scope


class Reports:
    def __init__(self) -> None:
        self.seen: list[tuple[str, str]] = []

    def __call__(self, name: str, failure: BaseException) -> None:
        self.seen.append((name, repr(failure)))


async def test_failure_is_reported_and_other_tasks_continue() -> None:
    reports = Reports()
    scope = Scope("host", reports)
    goes_on = asyncio.Event()

    async def fail() -> None:
        raise ValueError("broken")

    async def stay() -> None:
        await goes_on.wait()

    scope.spawn(fail(), "fails")
    staying = scope.spawn(stay(), "stays")
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    assert reports.seen == [("host/fails", "ValueError('broken')")]
    assert len(scope) == 1
    goes_on.set()
    await staying
    assert len(scope) == 0


async def test_close_cancels_and_waits_for_the_clean_up() -> None:
    reports = Reports()
    scope = Scope("host", reports)
    events: list[str] = []

    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            events.append("cleaned up")

    scope.spawn(work(), "work")
    await asyncio.sleep(0)
    await scope.close()
    assert events == ["cleaned up"]
    assert reports.seen == []
    assert len(scope) == 0


async def test_a_failure_while_closing_is_reported() -> None:
    reports = Reports()
    scope = Scope("host", reports)

    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            raise OSError("disk gone")

    scope.spawn(work(), "work")
    await asyncio.sleep(0)
    await scope.close()
    assert reports.seen == [("host/work", "OSError('disk gone')")]


async def test_a_closed_scope_starts_nothing() -> None:
    scope = Scope("host", Reports())
    await scope.close()

    async def work() -> None:
        raise AssertionError("must not run")

    with pytest.raises(RuntimeError, match="closed"):
        scope.spawn(work(), "work")


async def test_a_task_may_close_its_own_scope() -> None:
    scope = Scope("host", Reports())
    closed = scope.spawn(scope.close(), "closer")
    await closed
    assert len(scope) == 0


async def test_awaitable_is_closed_if_its_task_never_starts() -> None:
    async def outer(inner):
        await inner

    scope, inner = Scope("host", lambda *_: None), asyncio.Event().wait()
    scope.spawn(outer(inner), "task", awaits=inner)
    await scope.close()
    assert inner.cr_frame is None


@pytest.mark.parametrize("factory", ["eager", "lazy"])
async def test_under_a_task_factory_a_task_begins_after_spawn(factory: str) -> None:
    asyncio.get_running_loop().set_task_factory(
        lambda loop, coroutine, **options: asyncio.Task(
            coroutine, loop=loop, **options | {"eager_start": factory == "eager"}
        )
    )
    scope, begun = Scope("host", Reports(), Context()), []

    async def work(name: str) -> str:
        begun.append(name)
        return name

    task = scope.spawn(work("kept"), "work")
    scope.spawn(work("cancelled"), "work").cancel()
    assert begun == []
    assert await task == "kept"
    await scope.close()
    assert begun == ["kept"]


async def test_each_task_begins_with_the_context_of_its_scope() -> None:
    variable = ContextVar("variable", default="")
    variable.set("owner")
    scope = Scope("host", Reports(), copy_context())
    variable.set("spawner")

    async def work() -> str:
        return variable.set("task").old_value

    assert [await scope.spawn(work(), "work") for _ in range(2)] == ["owner", "owner"]


async def test_the_starting_code_decides_what_a_failure_means() -> None:
    reports, fatal = Reports(), Reports()
    scope = Scope("host", reports)
    scope.on_fatal = fatal

    async def fail_at_first() -> None:
        if len(reports.seen) < 2:
            raise ValueError("broken")

    await scope.spawn_vital(fail_at_first(), "vital")
    await scope.keep_running(fail_at_first, "lasting")
    assert fatal.seen == [("host/vital", "ValueError('broken')")]
    assert reports.seen == 2 * [("host/lasting", "ValueError('broken')")]
    assert len(scope) == 0

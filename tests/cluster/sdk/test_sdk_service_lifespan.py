"""`async with service` runs a service in the background, and drains it however the block ends."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator
from typing import Any

import anyio
import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.service_stage import QUICK, Stage, staged
from harness.waiting import eventually

from minikafka_client import Closed, HandlerError, Retry, Service, Timeout


@pytest.fixture
async def stage(shared_broker: RunningBroker) -> AsyncIterator[Stage]:
    async with staged(shared_broker) as stage:
        yield stage


def service_of(stage: Stage, handler: Any = None, **options: Any) -> Service[Any, Any]:
    options = {**QUICK, "group": stage.topic, "value_deserializer": int, **options}
    return Service(handler or stage.handle, stage.broker.bootstrap, stage.topic, **options)


@pytest.mark.parametrize("ending", ["return", "raise", "cancel", "cancel scope"])
async def test_the_end_of_the_block_drains_the_service(stage: Stage, ending: str) -> None:
    await stage.fill("ab", block=(0,))
    service, before = service_of(stage), signal.getsignal(signal.SIGTERM)
    scope = anyio.CancelScope() if ending == "cancel scope" else None

    async def application() -> None:
        with scope or contextlib.nullcontext():
            async with service:
                assert service.health().state == "running"
                assert signal.getsignal(signal.SIGTERM) == before
                await eventually(lambda: stage.handled == [1])
                if ending == "raise":
                    raise LookupError
                if ending != "return":
                    (scope or task).cancel()
                    await asyncio.Event().wait()

    task = asyncio.create_task(application())
    await eventually(lambda: service.health().state == "draining")
    if ending == "cancel":
        task.cancel()
    assert await stage.committed() == 0
    assert task.cancelling() <= 2, "a cancel scope must not cancel the waiting task in a loop"
    stage.blocked[0].set()
    (outcome,) = await asyncio.gather(task, return_exceptions=True)
    expected = {"raise": LookupError, "cancel": asyncio.CancelledError}
    assert type(outcome) is expected.get(ending, type(None))
    assert (service.health().state, await stage.committed()) == ("stopped", 2)
    with pytest.raises(Closed):
        await service.__aenter__()


async def test_a_fatal_error_is_reported_at_once_and_raised_on_exit(
    stage: Stage, caplog: pytest.LogCaptureFixture
) -> None:
    await stage.fill("a")
    service = await service_of(stage, lambda _: 1 / 0, retry=Retry(attempts=1)).__aenter__()
    await eventually(lambda: service.health().state == "failed")
    assert "ZeroDivisionError" in service.health().problem
    assert "the service is stopping after an error" in caplog.text
    with pytest.raises(HandlerError):
        await service.__aexit__(None, None, None)


async def test_a_failed_or_cancelled_start_leaves_no_task_behind() -> None:
    async def ignore(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.close()

    async with await asyncio.start_server(ignore, "127.0.0.1", 0) as server:
        address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        with pytest.raises(Timeout):
            async with Service(print, address, "t", group="g", connect_timeout_ms=50):
                pytest.fail("the block must not run")
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05), Service(print, address, "t", group="g"):
                pytest.fail("the block must not run")
    assert not [each for each in asyncio.all_tasks() if "minikafka-service" in each.get_name()]

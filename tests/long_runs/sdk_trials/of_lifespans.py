"""Timeout trials for entering and leaving an `async with` block of either kind of service."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Any

from long_runs.sdk_trials.world import START_FACTOR, TOPIC, Call, World, trial
from minikafka_client import ClientError, Service, ShareService


async def _ignore(_: object) -> None:
    pass


def _service(kind: Any, world: World, **timeouts_ms: float) -> Any:
    group = world.fresh("trials-block")
    return kind(_ignore, world.bootstrap, TOPIC, group=group, dead_letter_topic=None, **timeouts_ms)


def _add_trials(kind: type) -> None:
    @trial(f"{kind.__name__}.__aenter__")
    async def enter(world: World, timeout_ms: float) -> AsyncIterator[Call]:
        # A start that fails also closes the service's clients.
        half_ms = timeout_ms / 2
        service = _service(
            kind, world, connect_timeout_ms=half_ms / START_FACTOR, close_timeout_ms=half_ms
        )
        has_entered = False

        async def call() -> None:
            nonlocal has_entered
            await service.__aenter__()
            has_entered = True

        yield call
        if has_entered:
            with suppress(ClientError):  # The broker is still down.
                await service.__aexit__()

    @trial(f"{kind.__name__}.__aexit__")
    async def leave(world: World, timeout_ms: float) -> AsyncIterator[Call]:
        third_ms = timeout_ms / 3
        service = _service(kind, world, drain_timeout_ms=third_ms, close_timeout_ms=third_ms)
        async with asyncio.timeout(30):
            await service.__aenter__()
        yield service.__aexit__


_add_trials(Service)
_add_trials(ShareService)

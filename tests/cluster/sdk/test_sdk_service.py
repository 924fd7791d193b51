"""`Service` commits exactly the records that its handler has finished."""

import asyncio
import contextlib
import signal
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.relay import Relay
from harness.sdk.sdk_topics import committed_records, new_topic
from harness.sdk.service_stage import Stage, staged
from harness.waiting import eventually

from minikafka.protocol.apis import ApiKey
from minikafka_client import (
    Admin,
    BrokerError,
    ConfigError,
    ConsumerRecord,
    HandlerError,
    Producer,
    Retry,
    Service,
    run,
)


@pytest.fixture
async def stage(shared_broker: RunningBroker) -> AsyncIterator[Stage]:
    async with staged(shared_broker) as stage:
        yield stage


async def test_keys_stay_in_order_and_commits_stop_at_an_unfinished_record(stage: Stage) -> None:
    await stage.fill("abababc", block=(1,))
    service = stage.start(stuck_after_ms=1)
    await eventually(lambda: sorted(stage.handled) == [0, 2, 4, 6])
    await stage.until_committed(1)
    health = service.health()
    assert (health.healthy, health.lag, health.in_progress) == (False, 3, 1)
    assert "stuck at offset 1" in health.problem
    stage.blocked[1].set()
    await stage.until_committed(7)
    assert stage.handled[4:] == [1, 3, 5]
    assert service.lag() == {(stage.topic, 0): 0}
    await eventually(lambda: service.health().healthy)


@pytest.mark.parametrize(
    ("options", "handled"),
    [
        ({"order": "partition"}, 1),
        ({"concurrency": 1}, 1),
        ({"order": "none", "max_pending": 4}, 4),
    ],
)
async def test_order_concurrency_and_max_pending_limit_progress(
    stage: Stage, options: dict[str, Any], handled: int
) -> None:
    await stage.fill("ab" * 20, block=(1,))
    stage.start(**options)
    await stage.until_committed(1)
    assert len(stage.handled) <= handled
    stage.blocked[1].set()
    await stage.until_committed(40)
    assert sorted(stage.handled) == list(range(40))


async def test_sigterm_drains_every_service_without_leaving_gaps(stage: Stage) -> None:
    before = signal.getsignal(signal.SIGTERM)
    await stage.fill("aabaa", block=(0,))
    service = stage.start(commit_interval_ms=60_000)
    stage.start(lambda record: None, group=f"{stage.topic}-other")
    await eventually(lambda: stage.handled == [2])
    signal.raise_signal(signal.SIGTERM)
    await eventually(lambda: service.health().state == "draining")
    stage.blocked[0].set()
    await asyncio.gather(*stage.tasks)
    assert (stage.handled, await stage.committed()) == ([2, 0, 1], 3)
    assert signal.getsignal(signal.SIGTERM) == before
    assert service.health().state == "stopped"


@pytest.mark.parametrize("cancel", [False, True])
async def test_an_interrupted_record_is_not_committed(stage: Stage, cancel: bool) -> None:
    async def swallows_cancellation(record: ConsumerRecord[bytes, int]) -> None:
        with contextlib.suppress(asyncio.CancelledError):
            await stage.handle(record)

    await stage.fill("abc", block=(1,))
    service = stage.start(swallows_cancellation, drain_timeout_ms=20, commit_interval_ms=60_000)
    await eventually(lambda: stage.handled == [0, 2])
    (stage.tasks[0].cancel if cancel else service.stop)()
    await asyncio.wait(stage.tasks)
    assert await stage.committed() == 1
    assert asyncio.all_tasks() == {asyncio.current_task()}


async def test_retries_and_dead_letters(stage: Stage) -> None:
    calls: Counter[int] = Counter()
    failures = {1: OSError("down"), 2: ValueError("hopeless"), 3: asyncio.CancelledError()}

    async def handle(record: ConsumerRecord[bytes, int]) -> None:
        calls[record.offset] += 1
        if record.offset in failures or calls[0] < 3:
            raise failures.get(record.offset, OSError())
        await stage.handle(record)

    await stage.fill("aaaaaaa", block=(4,))
    dead = await new_topic(stage.broker)
    stage.start(
        handle,
        retry=Retry(3, backoff_ms=1, give_up_on=(ValueError,)),
        dead_letter_topic=dead,
        handler_timeout_ms=10,
        value_deserializer=lambda data: int(data.replace(b"5", b"unreadable")),
    )
    await stage.until_committed(7)
    assert (stage.handled, calls) == ([0, 6], {0: 3, 1: 3, 2: 1, 3: 3, 4: 3, 6: 1})
    dead_letters = await committed_records(stage.broker, dead)
    assert [(each.key, each.value) for each in dead_letters] == [
        (b"a", b"%d" % n) for n in range(1, 6)
    ]
    expected = {"own": b"1", "dead-letter.offset": b"1", "dead-letter.error.message": b"down"}
    assert expected.items() <= dict(dead_letters[0].headers).items()


@pytest.mark.parametrize(("dead", "error"), [(None, HandlerError), ("not a topic", BrokerError)])
async def test_failed_record_without_a_usable_dead_letter_topic_stops_the_service(
    stage: Stage, dead: str | None, error: type[Exception]
) -> None:
    def handle(record: ConsumerRecord) -> None:
        if record.offset == 2:
            raise KeyError

    await stage.fill("abcde")
    options = {"retry": Retry(1), "dead_letter_topic": dead}
    with pytest.raises(error):
        await run(handle, stage.broker.bootstrap, stage.topic, group_id=stage.topic, **options)
    assert await stage.committed() == 2


async def test_rebalance_causes_no_duplicates(stage: Stage) -> None:
    await stage.fill("abcdefgh" * 10, 2, block=(0, 1, 2, 3))
    first = stage.start(commit_interval_ms=60_000, assignors=["range"])
    await eventually(lambda: len(stage.handled) == 40)
    second = stage.start(assignors=["range"])
    async with Admin(stage.broker.bootstrap) as admin:

        async def rebalancing() -> bool:
            return len((await admin.describe_group(stage.topic)).members) == 2

        await eventually(rebalancing)
    for event in stage.blocked.values():
        event.set()
    await eventually(lambda: second.health().assignment)
    first.stop()
    await stage.until_committed(80)
    assert sorted(stage.handled) == list(range(80))


async def test_health_follows_the_coordinator_and_markers_leave_no_lag(stage: Stage) -> None:
    await stage.fill("")
    async with Relay(stage.broker) as relay:
        relay.hold(ApiKey.OFFSET_COMMIT)
        service = stage.start(bootstrap=relay.bootstrap)
        async with (
            Producer(stage.broker.bootstrap, transactional_id=stage.topic) as p,
            p.transaction(),
        ):
            p.post(stage.topic, b"0")
        await eventually(lambda: service.health().problem)
        await relay.release()
        await eventually(lambda: service.health().healthy)
        await stage.until_committed(2)
        service.stop()
        await stage.tasks[0]


@pytest.mark.parametrize(
    "options",
    [{"order": "keys"}, {"retry": 3}, {"dead_letter_topic": "t"}, {"auto_commit_ms": 1}, {"x": 1}],
)
def test_invalid_service_option_is_named_in_the_error(
    shared_broker: RunningBroker, options: dict[str, Any]
) -> None:
    with pytest.raises(ConfigError, match=next(iter(options))):
        Service(print, shared_broker.bootstrap, "t", group="g", **options)

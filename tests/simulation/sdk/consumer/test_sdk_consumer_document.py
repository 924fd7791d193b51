"""The examples in docs/reference/api/consumer.md do what the page says."""

from typing import Any

import pytest
from harness.documents import examples
from harness.sdk.consumer_scenario import World, scenario

from minikafka_client import ConsumerRecord


@scenario()
async def test_documented_consumer_examples_run(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    offsets = []

    async def handle(record: ConsumerRecord) -> None:
        offsets.append(record.offset)
        if len(offsets) == 1:
            raise OSError
        if record.offset == 1:
            consumer.stop()

    page: dict[str, Any] = {}
    exec(examples("reference/api/consumer.md"), page)
    await world.create(topic="orders")
    await world.write("x", 7, topic="orders")
    async with page["standby"](world.bootstrap) as consumer:
        await page["retry"](consumer, handle)
    assert offsets == [0, 0, 1]
    await page["load"](world.bootstrap)
    assert await page["first_number"](world.bootstrap) == 7
    await page["with_hooks"](world.bootstrap)
    lines = [line.partition(" the state")[0] for line in capsys.readouterr().out.splitlines()]
    assert lines == ["[b'x', b'7']", "orders 0 0 b'x'", "load", "save"]

"""The examples in docs/client/consuming.md do what the page says."""

import inspect
import re
from typing import Any

import pytest
from harness.brokers.broker import PROJECT
from harness.sdk.consumer_scenario import World, scenario

from minikafka_client import Consumer, ConsumerRecord

PAGE = (PROJECT / "docs" / "client" / "consuming.md").read_text()
EXAMPLES = "\n".join(re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL))


def test_every_option_is_listed() -> None:
    table = PAGE.partition("## Options")[2]
    parameters = inspect.signature(Consumer.__init__).parameters.values()
    options = [each.name for each in parameters if each.kind is each.KEYWORD_ONLY]
    assert "group" in options
    assert [name for name in options if f"`{name}`" not in table] == []
    assert [name for name in options if f" {name}: " not in str(Consumer.__doc__)] == []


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
    exec(EXAMPLES, page)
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

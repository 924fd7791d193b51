"""Programs that consume a queue. Each record must be handled or become a dead letter."""

import asyncio
from contextlib import aclosing, suppress
from functools import partial

from property.sdk_programs.groups import ANY_GROUP_FEATURES, GROUP, Group
from property.sdk_programs.inputs import TOPICS
from property.sdk_programs.services import ANY_SERVICE_FEATURES, Services

from minikafka_client import ShareConsumer, ShareService

FEATURES = {
    **ANY_GROUP_FEATURES,
    **ANY_SERVICE_FEATURES,
    "loop": "Two tasks read from a `ShareConsumer`, instead of using a `ShareService`.",
}
EXCLUDES = {}
_OPTIONS = {"group": GROUP, "start": "earliest"}


async def run(program):
    group = Group(program)
    if program.has("loop"):
        await group.run(partial(_member, group))
    else:
        await Services(group, ShareService, lambda _: _OPTIONS, "none").run()


async def _member(group, name, ending):
    program = group.program
    consumer = ShareConsumer(program.bootstrap, *TOPICS, max_records=5, **_OPTIONS)
    async with consumer, asyncio.TaskGroup() as tasks:
        for _ in range(2):
            tasks.create_task(_work(group, consumer))
        await ending.wait()
        program.note(f"{name} ends")
        consumer.stop(drain=program.pick(True, False))


async def _work(group, consumer):
    with suppress(StopAsyncIteration):
        while True:
            # The simulation collects no reference cycles, so it would not close the iterator.
            async with aclosing(consumer.records()) as records:
                await _handle_until_failure(group, consumer, records)


async def _handle_until_failure(group, consumer, records):
    program = group.program
    while True:
        try:
            record = await program.impatiently(anext(records))
        except TimeoutError:
            continue
        program.note(f"{record.value} arrives, in delivery {record.delivery_count}")
        await program.work()
        # The broker would drop a record that failed up to the delivery limit.
        if record.delivery_count == 1 and program.maybe("fail", 0.1):
            if program.pick(True, False):
                consumer.release(record)
            return
        group.inputs.finish(record.value)

"""Programs that pass a handler to a `Service`.

Beyond the promises of every group, the handler sees the records in the chosen order, and each
record that the service gives up is in the dead letter topic.
"""

import asyncio

from property.sdk_programs import groups
from property.sdk_programs.groups import Group
from property.sdk_programs.inputs import TOPICS, deserialize, key_of
from property.sdk_programs.program import ApplicationError

from minikafka_client import Retry, Service
from minikafka_client.service.dead_letters import DeadLetters

ANY_SERVICE_FEATURES = {
    "cancel": "A service is cancelled instead of stopped.",
    "poison": "The handler always fails for some records.",
    "unreadable": "Some records cannot be deserialized.",
}
FEATURES = groups.FEATURES | ANY_SERVICE_FEATURES
EXCLUDES = groups.EXCLUDES
_DEAD_LETTERS = "dead"


async def run(program):
    group, order = Group(program), program.pick("key", "partition", "none")

    def options(name):
        return group.options(name) | {
            "order": order,
            "max_pending": program.pick(2, 1000),
            "commit_interval_ms": program.pick(30, 1000),
        }

    await Services(group, Service, options, order).run()


class Services:
    """A group whose members are instances of `service_type`, created with `options(name)`."""

    def __init__(self, group, service_type, options, order):
        self._group = group
        self._program = group.program
        self._service_type = service_type
        self._options = options
        self._order = order

    async def run(self):
        program, send, given_up = self._program, DeadLetters.send, set()

        async def watched(dead_letters, record, *rest):
            await send(dead_letters, record, *rest)
            program.note(f"{record.value} becomes a dead letter")
            given_up.add(record.value)
            self._group.inputs.finish(record.value)

        program.patch.setattr(DeadLetters, "send", watched)
        await program.create_topic(_DEAD_LETTERS, 1)
        await self._group.run(self._member)
        stored = {each.value for each in await program.simulation.records(_DEAD_LETTERS)}
        program.check(given_up <= stored, f"dead letters are missing: {sorted(given_up - stored)}")

    async def _member(self, name, ending):
        program = self._program
        service = self._service_type(
            self._handle,
            program.bootstrap,
            *TOPICS,
            concurrency=program.pick(1, 4, 16),
            dead_letter_topic=_DEAD_LETTERS,
            retry=Retry(attempts=3, backoff_ms=20),
            handler_timeout_ms=program.pick(None, 1000),
            drain_timeout_ms=program.pick(0, 50, 20_000),
            stop_signals=(),
            value_deserializer=deserialize if program.has("unreadable") else None,
            **self._options(name),
        )
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(service.run())
            asyncio.get_running_loop().call_later(1, self._group.has_started.set)
            await ending.wait()
            program.note(f"{name} ends")
            if program.maybe("cancel", 0.6):
                running.cancel()
            else:
                service.stop()

    async def _handle(self, record):
        program, inputs = self._program, self._group.inputs
        await program.work()
        if program.maybe("fail", 0.1) or (program.has("poison") and int(record.value) % 37 == 0):
            raise program.pick(ApplicationError, asyncio.CancelledError)
        earlier = [] if self._order == "none" else inputs.unfinished_before(record.value)
        if self._order == "key":
            earlier = [each for each in earlier if key_of(each) == record.key]
        program.check(not earlier, f"{record.value} overtook {earlier[:5]}")
        program.note(f"{record.value} is handled")
        inputs.finish(record.value)

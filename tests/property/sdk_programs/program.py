"""The random choices, the processes and the faults of one running program."""

import asyncio
from contextlib import contextmanager
from itertools import count
from random import Random

from property.sdk_programs import isolation
from property.sdk_programs.timeouts import StepTimeout

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from minikafka_client import BrokerError, NewTopic

FEATURES = {
    "faults": "Brokers are killed, stopped or frozen, and links are cut, reset, slow or lossy.",
    "replicas": "The cluster has three brokers instead of one.",
    "slow": "The application's work sometimes takes three seconds.",
    "timeout": "Calls of the SDK are cancelled at any of their suspensions.",
}


class BrokenPromise(AssertionError):
    """The SDK did not do what its manual says."""


class ApplicationError(Exception):
    """The application's own code has failed."""


class Program:
    """One run. `features` says for each feature of any kind whether this program has it."""

    def __init__(self, simulation, admin, features, patch):
        self.simulation = simulation
        self.bootstrap = simulation.bootstrap
        self.note = simulation.note
        self.admin = admin
        self.patch = patch
        self.random = Random(simulation.seed)
        self.numbers = count(1)
        self.is_calm = False
        self._features = features
        self._processes = []

    def has(self, *features):
        """Return whether the program has any of these features."""
        return any(self._features[each] for each in features)

    def maybe(self, feature, chance):
        """Decide whether a feature acts now."""
        return self.has(feature) and not self.is_calm and self.random.random() < chance

    def pick(self, *choices):
        return self.random.choice(choices)

    def check(self, holds, complaint):
        """End the run unless a promise holds. The SDK might catch an exception and retry."""
        if not holds:
            context = {"message": complaint, "exception": BrokenPromise(complaint)}
            asyncio.get_running_loop().call_exception_handler(context)

    def impatiently(self, call, *, steps=4):
        """Return an awaitable for `call` that may time out at one of its first `steps` waits."""
        if self.maybe("timeout", 0.25):
            return StepTimeout(call, self.random.randrange(steps), is_late=self.pick(True, False))
        return call

    async def work(self, *, failure_chance=0):
        """Imitate the application's own code, which does not always suspend."""
        if delay_s := 3 if self.maybe("slow", 0.03) else self.pick(0, 0, 1e-9, 0.003, 0.03, 0.1):
            await asyncio.sleep(delay_s)
        if self.maybe("fail", failure_chance):
            raise ApplicationError

    async def create_topic(self, topic, partition_count):
        new = NewTopic(topic, partition_count)
        if self.has("isolated"):
            new = NewTopic(topic, assignments=isolation.assignments(partition_count))
        await _add_partitions(self.admin.create_topic, new)

    async def grow_topic(self, topic, partition_count):
        await _add_partitions(self.admin.create_partitions, topic, partition_count)

    async def delete_topic(self, topic_id):
        """Delete a topic by its id, which `Admin` does not offer.

        A request with the name could wait in a frozen broker, and then delete the next topic.
        """

        def check(response):
            (result,) = response.responses
            if result.error_code not in (ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_ID):
                raise BrokerError(result.error_code, str(topic_id))

        topics = [DeleteTopicState(name=None, topic_id=topic_id)]
        request = DeleteTopicsRequest(topics=topics, timeout_ms=30_000)
        await self.admin._ask(request, DeleteTopicsResponse, check, self.admin._deadline(None))

    def start_process(self, main, *arguments):
        """Run `main` on a machine whose links can fail. Return an event for its return."""
        has_returned = asyncio.Event()

        async def app():
            self._processes.append(asyncio.get_running_loop().current)
            await main(*arguments)
            has_returned.set()

        self.simulation.start_service(app, restart_on=())
        return has_returned

    @contextmanager
    def maybe_blocked(self):
        """Perhaps freeze the application, as code that blocks its event loop would."""
        frozen = [each for each in self._processes if not each.dead and self.maybe("blocked", 0.7)]
        for process in frozen:
            self.note(f"{process.machine.name} blocks its event loop")
            process.stop()
        yield
        for process in frozen:
            process.resume()

    async def steps(self, step_count):
        """Yield whenever the program's environment should change, and inject faults meanwhile."""
        if self.has("isolated"):
            async for _ in isolation.steps(self, step_count):
                yield
        elif self.has("faults", "crashes"):
            crashes = self.has("crashes")
            async for _ in self.simulation.with_faults(range(step_count), crashes=crashes):
                yield
        else:
            for _ in range(step_count):
                await asyncio.sleep(self.pick(0, 0.01, 0.2, 0.8))
                yield
            await asyncio.sleep(2)
        self.note("the program becomes calm")
        self.is_calm = True


async def _add_partitions(call, *arguments):
    """Repeat an admin call until enough brokers are up. A fault can hide its first success."""
    while True:
        try:
            return await call(*arguments)
        except BrokerError as error:
            if error.code in (ErrorCode.TOPIC_ALREADY_EXISTS, ErrorCode.INVALID_PARTITIONS):
                return None
            if error.code != ErrorCode.INVALID_REPLICATION_FACTOR:
                raise
        await asyncio.sleep(0.5)

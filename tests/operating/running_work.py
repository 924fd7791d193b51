"""Applications that keep running, or whose state a newer release judges by other defaults.

Like those of `stored_work`, they work in rounds. They need 0.14.0 or a later release.
"""

import asyncio
from contextlib import AsyncExitStack
from typing import Self

import confluent_kafka
import pytest
from harness.security.logins import PLAIN
from harness.third_party.contents import Written, committed_offset, produce, read
from harness.waiting import eventually, wait_until
from operating.old_records import import_old_record, wait_for_retention
from operating.stored_work import Application, take_jobs

from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka_client import (
    Acl,
    AclOperation,
    AclResourceType,
    Admin,
    AuthorizationError,
    NewTopic,
    PermissionType,
    Producer,
    ResourceType,
    ShareConsumer,
)

SETTINGS = {
    "group.consumer.heartbeat.interval.ms": "200",
    "group.consumer.min.heartbeat.interval.ms": "200",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "200",
}
SECURITY = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.login.plain.sasl.jaas.config": f'{PLAIN} user_shop="secret";',
}
"""The settings that `Wages` needs, with a SASL_PLAINTEXT listener that is called LOGIN."""


class RunningGroup(Application):
    """A member of a classic group, which must neither skip nor repeat a committed record."""

    topic = "running-classic"
    protocol = "classic"
    _member: confluent_kafka.Consumer | None = None

    async def __aexit__(self, *_: object) -> None:
        await self._leave()

    async def work(self, number: int) -> None:
        self._values = [b"%d.%d" % (number, each) for each in range(10)]
        produce(self.bootstrap, self.topic, [Written(None, each) for each in self._values])
        await asyncio.to_thread(self._process, self._values[:4])
        self._position = 10 * number + 4

    async def resume(self) -> None:
        assert committed_offset(self.bootstrap, self.topic, self.topic) == self._position
        await asyncio.to_thread(self._process, self._values[4:])

    def _process(self, values: list[bytes]) -> None:
        if self._member is None:
            settings = {"bootstrap.servers": self.bootstrap, "enable.auto.commit": False}
            settings |= {"group.id": self.topic, "group.protocol": self.protocol}
            self._member = confluent_kafka.Consumer(settings | {"auto.offset.reset": "earliest"})
            self._member.subscribe([self.topic])
        member = self._member
        # While the nodes restart, the member also reports its lost connections.
        messages = [
            wait_until(lambda: member.poll(0.1), lambda got: got is not None and not got.error())
            for _ in values
        ]
        assert [each.value() for each in messages] == values
        wait_until(
            lambda: member.commit(messages[-1], asynchronous=False),
            tolerate=confluent_kafka.KafkaException,
        )

    async def _leave(self) -> None:
        if self._member is not None:
            await asyncio.to_thread(self._member.close)
            self._member = None


class RunningConsumerGroup(RunningGroup):
    topic = "running-consumer"
    protocol = "consumer"


class StoppedGroup(RunningGroup):
    """A classic group whose member leaves before each switch."""

    topic = "stopped-classic"

    async def work(self, number: int) -> None:
        await super().work(number)
        await self._leave()


class StoppedConsumerGroup(StoppedGroup):
    topic = "stopped-consumer"
    protocol = "consumer"


class JobsInFlight(Application):
    """Holds a job during each switch, in a queue that has the defaults of other clients' workers.

    It then rejects that job, so the broker writes a dead letter.
    """

    topic = "in-flight"
    _DEAD_LETTERS = "dlq.in-flight"

    async def __aenter__(self) -> Self:
        await super().__aenter__()
        self._rejected: list[bytes] = []
        self._workers = AsyncExitStack()
        async with Admin(self.bootstrap) as admin:
            enabled = {"errors.deadletterqueue.group.enable": "true"}
            await admin.create_topic(NewTopic(self._DEAD_LETTERS, 1, configs=enabled))
            configs = {
                "errors.deadletterqueue.topic.name": self._DEAD_LETTERS,
                "errors.deadletterqueue.copy.record.enable": "true",
            }
            await admin.alter_configs(ResourceType.GROUP, self.topic, configs)
        produce(self.bootstrap, self.topic, [Written(None, b"from before the group")])
        await self._start_worker()
        async with Admin(self.bootstrap) as admin:
            while not await self._has_begun(admin):
                assert not await self._worker.next_batch(200)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._workers.aclose()

    async def work(self, number: int) -> None:
        done, self._held = b"done %d" % number, b"held %d" % number
        produce(self.bootstrap, self.topic, [Written(None, done), Written(None, self._held)])
        taken = await take_jobs(self._worker, until=self._held)
        assert [each.value for each in taken] == [done, self._held]
        self._worker.accept(taken[0])
        await self._worker.commit()

    async def resume(self) -> None:
        await self._start_worker()
        (job,) = await take_jobs(self._worker, until=self._held)
        self._worker.reject(job)
        await self._worker.commit()
        self._rejected.append(self._held)
        await eventually(
            lambda: [each.value for each in read(self.bootstrap, self._DEAD_LETTERS)],
            self._rejected.__eq__,
        )

    async def _start_worker(self) -> None:
        await self._workers.aclose()
        self._worker = ShareConsumer(
            self.bootstrap, self.topic, group=self.topic, start="stored", acknowledgement="explicit"
        )
        await self._workers.enter_async_context(self._worker)

    async def _has_begun(self, admin: Admin) -> bool:
        offsets = await admin.list_share_group_offsets(self.topic)
        return any(each.start_offset is not None for each in offsets.values())


class Imports(Application):
    """Imports records that are older than the default retention."""

    topic = "imports"

    async def work(self, number: int) -> None:
        await asyncio.to_thread(import_old_record, self.bootstrap, self.topic)
        self._count = number + 1

    async def resume(self) -> None:
        await asyncio.to_thread(wait_for_retention, self.bootstrap, self.topic)
        assert len(self.values()) == self._count


class Wages(Application):
    """Denies a topic to this host, and has a DENY ACL that 0.15.0 would refuse to create."""

    topic = "wages"

    def __init__(self, bootstrap: str, login_bootstrap: str) -> None:
        super().__init__(bootstrap)
        self._login_bootstrap = login_bootstrap

    async def __aenter__(self) -> Self:
        await super().__aenter__()
        allowed = Acl(AclResourceType.TOPIC, "*", "User:shop", AclOperation.WRITE)
        denied = allowed._replace(resource_name=self.topic, permission=PermissionType.DENY)
        self._acls = {allowed, denied._replace(host="127.0.0.1"), denied._replace(host="laptop")}
        return self

    async def work(self, number: int) -> None:
        async with Admin(self.bootstrap) as admin:
            await admin.create_acls(self._acls)  # A deployment script applies them at each run.
            await eventually(admin.describe_acls, lambda found: set(found) == self._acls)

    async def resume(self) -> None:
        login = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN"}
        login |= {"sasl_username": "shop", "sasl_password": "secret"}
        producer = Producer(self._login_bootstrap, **login)
        async with Admin(self.bootstrap) as admin, producer:
            assert sorted(await admin.describe_acls()) == sorted(self._acls)
            await admin.create_topic(NewTopic("sales"), if_not_exists=True)
            await producer.send("sales", b"allowed")
            with pytest.raises(AuthorizationError):
                await producer.send(self.topic, b"raise")
        assert self.values() == []


KINDS = (
    RunningGroup,
    RunningConsumerGroup,
    StoppedGroup,
    StoppedConsumerGroup,
    JobsInFlight,
    Imports,
)

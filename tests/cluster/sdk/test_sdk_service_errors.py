"""`Service` survives a broker's transient errors, and skips no batch that it cannot read."""

from collections.abc import Iterator
from uuid import uuid4

import pytest
from harness.waiting import eventually

from minikafka.testing import Cluster
from minikafka_client import (
    Admin,
    BrokerError,
    ConsumerRecord,
    Producer,
    Retry,
    Service,
)

UNKNOWN = "UNKNOWN_SERVER_ERROR"


@pytest.fixture(scope="module")
def kafka() -> Iterator[Cluster]:
    with Cluster() as cluster:
        yield cluster


async def committed(kafka: Cluster, group: str) -> int:
    async with Admin(kafka.bootstrap) as admin:
        return sum((await admin.list_group_offsets(group)).values())


@pytest.mark.parametrize(
    ("api", "code"),
    [
        *((api, UNKNOWN) for api in ("Fetch", "ListOffsets", "OffsetFetch", "FindCoordinator")),
        *((api, UNKNOWN) for api in ("JoinGroup", "SyncGroup", "Heartbeat", "Produce")),
        ("ConsumerGroupHeartbeat", UNKNOWN),
        ("Metadata", UNKNOWN),
        ("OffsetCommit", UNKNOWN),
        ("OffsetCommit", "COORDINATOR_LOAD_IN_PROGRESS"),
        ("OffsetCommit", "NOT_COORDINATOR"),
    ],
)
async def test_one_error_does_not_end_the_service(kafka: Cluster, api: str, code: str) -> None:
    name = uuid4().hex
    await kafka.aio.create_topic(name, 1)
    await kafka.aio.create_topic(f"{name}.dead", 1)
    async with Producer(kafka.bootstrap) as producer:
        await producer.send_many(name, [b"1", b"unreadable", b"2"])
    is_modern = api == "ConsumerGroupHeartbeat"
    handled: list[ConsumerRecord] = []
    service = Service(
        handled.append,
        kafka.bootstrap,
        name,
        group=name,
        client_id=name,
        value_deserializer=int,
        retry=Retry(backoff_ms=1),
        dead_letter_topic=f"{name}.dead",
        commit_interval_ms=60_000,  # Only the final commit stores the offset.
        retry_backoff_ms=10,
        **({"group_protocol": "consumer"} if is_modern else {"heartbeat_interval_ms": 20}),
    )

    async def is_done() -> bool:
        assert service.health().state == "running", service.health().problem
        is_hit = api == "OffsetCommit" or fault.hits == 1
        return is_hit and len(handled) == 2 and service.metrics()["dead-letter-total"] == 1

    skip = 3 if api == "Metadata" else 0  # An error during the start is raised to the caller.
    async with kafka.faults.error(api, code, client=name, count=1, skip=skip) as fault, service:
        await eventually(is_done)
    assert (fault.hits, await committed(kafka, name)) == (1, 3)


async def test_a_lasting_error_of_the_coordinator_ends_the_service(kafka: Cluster) -> None:
    name = uuid4().hex
    options = {"group": name, "client_id": name, "session_timeout_ms": 300}
    async with kafka.faults.error("JoinGroup", UNKNOWN, client=name):
        with pytest.raises(BrokerError, match=UNKNOWN):
            await Service(id, kafka.bootstrap, name, **options).run()

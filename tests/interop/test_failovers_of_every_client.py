"""Every client keeps its place when its coordinator moves at the worst moment."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from harness.promises import shows
from harness.third_party.members import LIBRARIES, OUR_SDK, Library, Member, member_class
from harness.waiting import TIMEOUT_S

from minikafka.testing import Cluster
from minikafka_client import TopicPartition
from minikafka_client.blocking import Admin, Producer

CLIENTS = {library.name: library for library in (*LIBRARIES, OUR_SDK)}
ONLY = TopicPartition("t", 0)
COMMITTED = 5
SESSION_MS = 120_000
# All clients and nodes share one machine, so a step can take long.
TOGETHER_S = 4 * TIMEOUT_S
PATIENT = {
    "broker.session.timeout.ms": 600_000,
    "replica.lag.time.max.ms": 600_000,
    "controller.quorum.fetch.timeout.ms": 10_000,
}
"""With these settings, only the tests change a leader or an ISR."""


def start(kafka: Cluster, library: Library, group: str, **options: str) -> Member:
    """Start the only member of a group. Its client id is the group's name."""
    arguments = library, kafka.bootstrap, group, ONLY.topic, group, SESSION_MS, None
    return member_class(library)(*arguments, **options)


def write(kafka: Cluster, count: int) -> None:
    with Producer(kafka.bootstrap, acks=1, enable_idempotence=False) as producer:
        for _ in range(count):
            producer.send(ONLY.topic, b"value")


def offsets(member: Member) -> list[int]:
    """Return the offsets that a member has read, without the repeats that a rejoin causes."""
    return list(dict.fromkeys(each.offset for each in member.read))


@pytest.fixture(scope="module")
def kafka() -> Iterator[Cluster]:
    with Cluster(brokers=3, config=PATIENT, topics=[ONLY.topic]) as cluster:
        write(cluster, 2 * COMMITTED)
        yield cluster


def start_during_a_move(
    kafka: Cluster, until: ExitStack, name: str, group: str, **options: str
) -> Member:
    """Start a member whose coordinator moves between its first OffsetFetch and the response.

    The test kit cannot hold a request, so it holds the refusal that a former coordinator sends.
    """
    with Admin(kafka.bootstrap) as admin:
        admin.alter_group_offsets(group, {ONLY: COMMITTED})
    with (
        kafka.faults.delay_response("OffsetFetch", TOGETHER_S, client=group, count=1),
        kafka.faults.error("OffsetFetch", "NOT_COORDINATOR", client=group, count=1) as refused,
    ):
        member = until.enter_context(start(kafka, CLIENTS[name], group, **options))
        member.wait_until(lambda: refused.hits, TOGETHER_S)
        until.enter_context(kafka.faults.move_coordinator(group))
    return member


@shows("librdkafka stops reading", "Use librdkafka 2.4 or later with its default `isolation.level`")
@pytest.mark.parametrize(
    ("name", "options"),
    [
        *(pytest.param(name, {}, id=name) for name in CLIENTS if name != "kcat"),
        pytest.param("sarama", {"isolation": "read_committed"}, id="sarama-read_committed"),
        *(
            pytest.param(name, {"protocol": "consumer"}, id=f"{name}-848")
            for name in ("confluent-kafka", "franz-go", "java")
        ),
    ],
)
def test_member_begins_at_its_committed_offset_after_its_coordinator_has_moved(
    kafka: Cluster, name: str, options: dict[str, str]
) -> None:
    with ExitStack() as until:
        member = start_during_a_move(kafka, until, name, "-".join([name, *options]), **options)
        member.wait_until(lambda: member.read, TOGETHER_S)
        assert offsets(member)[0] == COMMITTED


@shows("librdkafka stops reading", "or restart the consumer.")
def test_librdkafka_with_read_uncommitted_stalls_until_it_is_restarted(kafka: Cluster) -> None:
    name, options = "confluent-kafka", {"isolation": "read_uncommitted"}
    with ExitStack() as until:
        member = start_during_a_move(kafka, until, name, "stalled", **options)
        coordinator = kafka.coordinator("stalled")
        with kafka.faults.observe("Heartbeat", client="stalled", node=coordinator) as heartbeats:
            member.wait_until(lambda: heartbeats.hits >= 6, TOGETHER_S)
        assert member.read == []
        member.leave()
        with start(kafka, CLIENTS[name], "stalled", **options) as restarted:
            restarted.wait_until(lambda: restarted.read, TOGETHER_S)
            assert offsets(restarted)[0] == COMMITTED

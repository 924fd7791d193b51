"""Every third-party client writes transactions to three nodes and reads only committed records."""

import re
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from harness.brokers.cluster import RunningCluster
from harness.third_party import group_queries
from harness.third_party.members import LIBRARIES, Library, Member
from harness.third_party.transactional_producers import PROGRAMS, TransactionalProducer

PARTITIONS = 3
SESSION_MS = 45_000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    settings = {"transaction.state.log.num.partitions": "3"}
    with RunningCluster(tmp_path_factory.mktemp("cluster"), settings=settings) as running:
        yield running
        running.assert_alive()


def sends(value: str) -> list[str]:
    return [f"send {partition} {value}" for partition in range(PARTITIONS)]


def assert_reads(reader: Member, *values: str) -> None:
    reader.wait_until(lambda: sum(each.value == values[-1] for each in reader.read) >= PARTITIONS)
    for partition in range(PARTITIONS):
        assert tuple(each.value for each in reader.read if each.partition == partition) == values


@pytest.mark.parametrize(
    "library", [each for each in LIBRARIES if each.name in PROGRAMS], ids=lambda each: each.name
)
def test_commit_abort_and_fencing(cluster: RunningCluster, library: Library) -> None:
    name, where = library.name, cluster.bootstrap
    group = f"input-of-{name}"
    cluster.create_topic(name, PARTITIONS)
    # franz-go commits only offsets that it has consumed, which test_exactly_once.py covers.
    sends_offsets = name != "franz-go"

    def transaction(value: str, offset: int) -> list[str]:
        return ["begin", *sends(value), *[f"offset {offset}"] * sends_offsets]

    with ExitStack() as stack:
        reader = Member(library, where, name, name, name, SESSION_MS, isolation="read_committed")
        stack.enter_context(reader)
        zombie = stack.enter_context(TransactionalProducer(name, where, name, name, group))
        zombie.do(*transaction("first", 1), "commit")
        zombie.do(*transaction("aborted", 2), "abort")
        zombie.do(*transaction("second", 3), "commit")
        zombie.do(*transaction("fenced", 4))
        assert_reads(reader, "first", "second")

        successor = stack.enter_context(TransactionalProducer(name, where, name, name, group))
        successor.do("begin", *sends("third"), "commit")
        assert re.search("(?i)fence|epoch|code = 90", zombie.refusal("commit") or "accepted")
        assert_reads(reader, "first", "second", "third")

    with cluster.coordinator(group).peer(60) as peer:
        assert group_queries.committed(peer, group, name, 1) == {0: 3 if sends_offsets else -1}

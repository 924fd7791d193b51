"""Where a judgement draws its line: what looks like trouble and is none, and what takes long."""

import re

import pytest
from harness.broker import PROJECT

from minikafka.doctor import Report
from minikafka.doctor.judging.connection import judge_connection, skipped_connection_checks
from minikafka.doctor.judging.groups import is_worth_watching, judge_activity
from minikafka.doctor.observations import (
    Activity,
    Address,
    ConnectionPath,
    Obstacle,
    OpenTransaction,
    Probe,
)
from minikafka.operations import GroupLag, PartitionProgress
from minikafka_client import GroupDescription, MemberDescription, Node, TopicPartition

PARTITION = TopicPartition("orders", 0)


def look(member: str | None, offset: int | None, end: int = 100, state: str = "Stable") -> GroupLag:
    members = [MemberDescription(member, None, "client", "host", [PARTITION])] if member else []
    lag = None if offset is None else end - offset
    group = GroupDescription("billing", state if member else "Empty", "consumer", "", members)
    return GroupLag(group, [PartitionProgress(PARTITION, offset, end, lag, member)], "classic")


def judged(
    *samples: GroupLag, overdue_below: int = 0, transactions: tuple[OpenTransaction, ...] = ()
) -> tuple[list[str], list[str]]:
    """The codes of faults and of notes after a full watch."""
    groups = {"billing": samples} if samples else {}
    report = Report.of(
        judge_activity(Activity(8000, groups, {PARTITION: overdue_below}, transactions))
    )
    return [each.code for each in report.findings], [each.code for each in report.notes]


def test_a_group_is_watched_until_it_commits() -> None:
    assert is_worth_watching([look("a", 10), look("a", 10, end=200)])
    assert not is_worth_watching([look("a", 10), look("a", 11, end=200)])
    assert not is_worth_watching([look("a", 99)]), "a transaction's marker is no backlog"


def test_a_group_that_commits_seldom_is_a_fault_only_when_records_are_overdue() -> None:
    assert judged(look("a", 10), look("a", 10)) == ([], ["group-stands"])
    assert judged(look("a", 10), look("a", 10), overdue_below=50) == (["group-stands"], [])


def test_a_group_that_keeps_its_offsets_elsewhere_is_no_fault() -> None:
    assert judged(look("a", None), look("a", None), overdue_below=50) == ([], ["group-stands"])


def test_one_restart_of_a_member_is_no_endless_rebalance() -> None:
    restart = (look("a", 10), look(None, 20), look("b", 30))
    assert judged(*restart) == ([], [])
    assert judged(*restart, look(None, 31), look("c", 32)) == (["rebalancing"], [])
    assert judged(look("a", 10), look(None, 10), look("b", 10)) == (["rebalancing"], [])
    assert judged(*[look("a", 10, state="PreparingRebalance")] * 2) == (["rebalancing"], [])


def test_a_young_transaction_is_a_fault_only_if_a_group_stands_at_it() -> None:
    young = (OpenTransaction(PARTITION, 10, "shop", 9000, 60_000),)
    assert judged(look("a", 100), transactions=young) == ([], ["open-transaction"])
    assert judged(look("a", 10), look("a", 10), transactions=young) == (["open-transaction"], [])


def test_a_hanging_transaction_comes_with_the_command_that_ends_it() -> None:
    hanging = OpenTransaction(PARTITION, 10, is_hanging=True)
    (finding,) = judge_activity(Activity(8000, {}, {}, [hanging]))
    assert "`minikafka transactions abort orders 0 --start-offset 10`" in finding.remedy


def broker_at(host: str, *nodes: Node) -> Probe:
    return Probe(Address(host, 9092), is_loopback=host == "localhost", cluster_id="c", nodes=nodes)


@pytest.mark.parametrize(
    ("given", "codes"), [("10.0.0.1", ["advertised-loopback"]), ("localhost", [])]
)
def test_localhost_is_advertised_rightly_only_to_who_came_by_it(
    given: str, codes: list[str]
) -> None:
    node = Node(1, "localhost", 9092)
    connection_path = ConnectionPath([broker_at(given, node)], {1: broker_at("localhost", node)})
    assert [each.code for each in judge_connection(connection_path)] == codes


def test_without_rights_brokers_are_told_apart_by_their_addresses_alone() -> None:
    one, two = (broker_at(host, Node(1, "a", 9092)) for host in "ab")
    assert list(judge_connection(ConnectionPath([one], {1: one, 2: two}))) == []
    assert "DescribeConfigs" in next(
        skipped_connection_checks(ConnectionPath([one], {1: one, 2: two}))
    )
    assert {each.code for each in judge_connection(ConnectionPath([one], {1: one, 2: one}))} == {
        "advertised-elsewhere"
    }


def test_the_manual_has_every_code() -> None:
    source = "".join(path.read_text() for path in (PROJECT / "minikafka/doctor").rglob("*.py"))
    codes = set(re.findall(r'Finding\(\s*"([a-z-]+)"', source))
    codes |= {each.name.lower().replace("_", "-") for each in Obstacle}
    cells = re.findall(r"\| `([a-z -]+)` \|", (PROJECT / "docs/doctor.md").read_text())
    assert set(" ".join(cells).split()) == codes

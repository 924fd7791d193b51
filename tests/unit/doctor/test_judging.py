"""Tests the thresholds that separate the doctor's faults from notes and from healthy states."""

import re
from types import SimpleNamespace

import pytest
from harness.brokers.broker import PROJECT
from harness.work import counting_lines
from stable.declarations import doctor_codes

from minikafka.doctor import Finding, Report
from minikafka.doctor.judging.connection import (
    judge_connection,
    skipped_connection_checks,
    without_stopped_brokers,
)
from minikafka.doctor.judging.damage import judge_known_damage
from minikafka.doctor.judging.groups import is_worth_watching, judge_activity
from minikafka.doctor.judging.node_addresses import judge_inter_broker_addresses
from minikafka.doctor.observations import (
    Activity,
    Address,
    ConnectionPath,
    Directory,
    Obstacle,
    OpenTransaction,
    Probe,
)
from minikafka.operations import GroupLag, PartitionProgress
from minikafka_client import GroupDescription, MemberDescription, Node, TopicPartition

PARTITION = TopicPartition("orders", 0)


def sample(
    member: str | None, offset: int | None, end: int = 100, state: str = "Stable"
) -> GroupLag:
    members = [MemberDescription(member, None, "client", "host", [PARTITION])] if member else []
    lag = None if offset is None else end - offset
    group = GroupDescription("billing", state if member else "Empty", "consumer", "", members)
    return GroupLag(group, [PartitionProgress(PARTITION, offset, end, lag, member)], "classic")


def judged(
    *samples: GroupLag, overdue_below: int = 0, transactions: tuple[OpenTransaction, ...] = ()
) -> tuple[list[str], list[str]]:
    """Return the codes of the faults and of the notes after a full observation period."""
    groups = {"billing": samples} if samples else {}
    report = Report.of(
        judge_activity(Activity(8000, groups, {PARTITION: overdue_below}, transactions))
    )
    return [each.code for each in report.findings], [each.code for each in report.notes]


def test_a_group_is_watched_until_it_commits() -> None:
    assert is_worth_watching([sample("a", 10), sample("a", 10, end=200)])
    assert not is_worth_watching([sample("a", 10), sample("a", 11, end=200)])
    assert not is_worth_watching([sample("a", 99)]), "a transaction marker is not a backlog"


def test_group_that_rarely_commits_is_a_fault_only_with_overdue_records() -> None:
    assert judged(sample("a", 10), sample("a", 10)) == ([], ["group-stands"])
    assert judged(sample("a", 10), sample("a", 10), overdue_below=50) == (["group-stands"], [])


def test_group_that_never_commits_is_only_a_note() -> None:
    assert judged(sample("a", None), sample("a", None), overdue_below=50) == ([], ["group-stands"])


def test_single_member_restart_is_not_reported_as_rebalancing() -> None:
    restart = (sample("a", 10), sample(None, 20), sample("b", 30))
    assert judged(*restart) == ([], [])
    assert judged(*restart, sample(None, 31), sample("c", 32)) == (["rebalancing"], [])
    assert judged(sample("a", 10), sample(None, 10), sample("b", 10)) == (["rebalancing"], [])
    assert judged(*[sample("a", 10, state="PreparingRebalance")] * 2) == (["rebalancing"], [])


def test_a_member_that_keeps_leaving_before_its_first_commit_is_reported() -> None:
    gone = sample(None, 10)._replace(partitions=[])
    assert judged(sample("a", 10), gone, sample("b", 10), gone) == (["rebalancing"], [])


def test_a_group_whose_offsets_keep_advancing_needs_no_members() -> None:
    idle = [sample(None, 10)] * 5
    assert not is_worth_watching(idle)
    once = [*idle, sample(None, 20)]
    assert is_worth_watching(once)
    assert judged(*once) == ([], ["no-members"]), "that may have been a reset"
    assert not is_worth_watching([*once, sample(None, 30)])
    assert judged(*once, sample(None, 30)) == ([], [])


def test_recent_transaction_is_a_fault_only_if_it_blocks_a_group() -> None:
    young = (OpenTransaction(PARTITION, 10, "shop", 9000, 60_000),)
    assert judged(sample("a", 100), transactions=young) == ([], ["open-transaction"])
    assert judged(sample("a", 10), sample("a", 10), transactions=young) == (
        ["open-transaction"],
        [],
    )


def test_a_wide_transaction_is_judged_in_linear_time() -> None:
    def lines(count: int) -> int:
        partitions = [TopicPartition("orders", number) for number in range(count)]
        group = sample("a", 10).group
        groups = {
            f"g{each.partition}": [
                GroupLag(group, [PartitionProgress(each, 10, 100, 90, "a")], "classic")
            ]
            for each in partitions
        }
        wide = [OpenTransaction(each, 10, "shop", 9000, 60_000) for each in partitions]
        with counting_lines("doctor") as counts:
            (finding,) = judge_activity(Activity(8000, groups, {}, wide))
        assert "g0, g1, g2" in finding.problem
        return counts[0]

    assert lines(200) < 12 * lines(20)


@pytest.mark.parametrize("name", ["__transaction_state-7", "orders-0"])
def test_lost_transaction_state_advice_names_the_cure(name: str) -> None:
    host = SimpleNamespace(directories=[Directory("/data", lost_offsets={name: "4 to 7"})])
    (finding,) = judge_known_damage(host)
    assert ("`minikafka transactions find-hanging`" in finding.remedy) == (name != "orders-0")


def test_hanging_transaction_advice_contains_the_abort_command() -> None:
    hanging = OpenTransaction(PARTITION, 10, is_hanging=True)
    (finding,) = judge_activity(Activity(8000, {}, {}, [hanging]))
    assert (
        "`minikafka transactions abort orders 0 --start-offset 10 --if-hanging`" in finding.remedy
    )


def broker_at(host: str, *nodes: Node) -> Probe:
    return Probe(Address(host, 9092), is_loopback=host == "localhost", cluster_id="c", nodes=nodes)


@pytest.mark.parametrize(
    ("given", "codes"), [("10.0.0.1", ["advertised-loopback"]), ("localhost", [])]
)
def test_advertised_localhost_is_a_fault_only_for_remote_clients(
    given: str, codes: list[str]
) -> None:
    node = Node(1, "localhost", 9092)
    connection_path = ConnectionPath([broker_at(given, node)], {1: broker_at("localhost", node)})
    assert [each.code for each in judge_connection(connection_path)] == codes


def test_without_permission_brokers_are_identified_by_address() -> None:
    one, two = (broker_at(host, Node(1, "a", 9092)) for host in "ab")
    assert list(judge_connection(ConnectionPath([one], {1: one, 2: two}))) == []
    assert "DescribeConfigs" in next(
        skipped_connection_checks(ConnectionPath([one], {1: one, 2: two}))
    )
    assert {each.code for each in judge_connection(ConnectionPath([one], {1: one, 2: one}))} == {
        "advertised-elsewhere"
    }


ONE = broker_at("a", Node(1, "a", 9092), Node(2, "b", 9092))._replace(node_id=1)
REFUSED = Probe(Address("b", 9092), Obstacle.REFUSED)


def test_broker_that_has_just_stopped_is_not_blamed_on_its_address() -> None:
    path = ConnectionPath([ONE], {1: ONE, 2: REFUSED})
    for judging in (judge_connection(path), judge_inter_broker_addresses(path, "INTERNAL")):
        (finding,) = judging
        assert finding.problem.startswith("Broker 2 is down or cannot be reached.")
        assert finding.remedy.index("just stopped") < finding.remedy.index("advertised.listeners")


@pytest.mark.parametrize(
    "path",
    [
        ConnectionPath([ONE._replace(node_id=2)], {1: ONE, 2: REFUSED}),
        ConnectionPath([ONE._replace(node_id=None)], {1: REFUSED, 2: REFUSED}),
    ],
    ids=["it responds elsewhere", "no address works"],
)
def test_address_is_blamed_if_a_stop_cannot_explain_the_failure(path: ConnectionPath) -> None:
    assert {each.remedy[:24] for each in judge_connection(path)} == {"Set advertised.listeners"}


@pytest.mark.parametrize(
    ("down", "codes"), [("2", ["broker-down"]), ("3", ["advertised-unreachable", "broker-down"])]
)
def test_address_of_a_broker_that_is_down_is_not_reported(down: str, codes: list[str]) -> None:
    path = ConnectionPath([ONE], {1: ONE, 2: REFUSED})
    report = Report.of([*judge_connection(path), Finding("broker-down", "", "", (down,))])
    assert [each.code for each in without_stopped_brokers(report, path).findings] == codes


def test_every_finding_code_is_documented() -> None:
    codes = {each.name.removeprefix("doctor code ") for each in doctor_codes()}
    page = (PROJECT / "docs/reference/doctor.md").read_text()
    listed = " ".join(re.findall(r"(?m)^\| [^`|]+ \| (`.*`) \|$", page))
    assert sorted(re.findall(r"`(.*?)`", listed)) == sorted(codes)
    explained = " ".join(re.findall(r"(?m)^\| (`.*?`) \|", page))
    assert set(re.findall(r"`(.*?)`", explained)) <= codes


@pytest.mark.parametrize(
    ("lost", "expected"), [(50, (["records-lost"], [])), (1, ([], ["records-lost"]))]
)
def test_deleted_records_are_lost_and_do_not_wait(lost: int, expected: object) -> None:
    emptied = PartitionProgress(PARTITION, 100 - lost, 100, 0, None, lost, 100)
    assert judged(sample(None, 0)._replace(partitions=[emptied])) == expected


def test_an_emptied_partition_without_a_commit_is_no_backlog() -> None:
    emptied = PartitionProgress(PARTITION, None, 100, None, "a", None, 100)
    assert not is_worth_watching([sample("a", None)._replace(partitions=[emptied])])


@pytest.mark.parametrize(("end", "codes"), [(99, ["commit-beyond-end"]), (100, []), (None, [])])
def test_commit_beyond_the_end_is_reported(end: int | None, codes: list[str]) -> None:
    progress = PartitionProgress(PARTITION, 100, end, 0, None)
    assert judged(sample(None, 0)._replace(partitions=[progress])) == (codes, [])

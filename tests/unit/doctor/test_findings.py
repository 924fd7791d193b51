"""Tests that each single fault in a healthy cluster or machine produces the expected finding."""

import asyncio
from collections.abc import Iterable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from harness.brokers.broker import free_port

from minikafka.doctor import Finding, Report, examine_cluster
from minikafka.doctor.judging.connection import judge_connection
from minikafka.doctor.judging.disks import judge_brokers_disks
from minikafka.doctor.judging.host import judge_closed_port, judge_host
from minikafka.doctor.judging.quorum import judge_quorum
from minikafka.doctor.judging.replication import INTERNAL_TOPICS, judge_replication
from minikafka.doctor.judging.retention import judge_retention
from minikafka.doctor.node_examination import NodeStart, examine_node
from minikafka.doctor.observations import (
    Address,
    ClusterState,
    ConnectionPath,
    Directory,
    Host,
    Obstacle,
    Probe,
    Process,
    Voter,
)
from minikafka.operations import Broker, ClusterOverview, Health
from minikafka.operations.health import lagging_voters
from minikafka.protocol.types import ZERO_UUID
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.node.configuration import load
from minikafka.server.settings.presets import ALONE, replicated
from minikafka_client import (
    Admin,
    ErrorCode,
    LogDirDescription,
    PartitionInfo,
    QuorumDescription,
    QuorumReplica,
    ReplicaSize,
    TopicDescription,
    TopicPartition,
)

PARTITION = TopicPartition("orders", 0)
AT = Address("kafka", 9092)
GIB = 1 << 30
NODE = {
    "process.roles": "broker,controller",
    "node.id": "1",
    "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "1@a:9093,2@b:9093,3@c:9093",
}


def codes(findings: Iterable[Finding]) -> list[str]:
    return [each.code for each in findings]


def cluster(brokers: int = 3, health: dict[str, Any] | None = None, **seen: Any) -> ClusterState:
    """Return the state of a healthy cluster with one topic and the settings of `minikafka up`."""
    ids, configs = list(range(1, brokers + 1)), replicated(brokers)
    partition = PartitionInfo(0, 1, 0, tuple(ids[:3]), tuple(ids[:3]), ())
    topics = {"orders": TopicDescription("orders", ZERO_UUID, False, {0: partition})}
    overview = ClusterOverview(
        "c", 1, [Broker(id_, "kafka", 9092, None, False) for id_ in ids], None
    )
    healthy = Health(overview, topics, [], [], [], [], [], [], [])._replace(**health or {})
    return ClusterState(
        wall_ms=0,
        health=healthy,
        silent_brokers=[],
        is_quorum_silent=False,
        broker_configs=dict.fromkeys(ids, configs),
        explicit=frozenset(configs),
        topic_configs={"orders": {"min.insync.replicas": configs["min.insync.replicas"]}},
        log_dirs={},
        record_times={},
        emptied=[],
        features={},
        group_types=frozenset(),
        clock_ahead_ms=0,
    )._replace(**seen)


def judged(state: ClusterState) -> list[str]:
    return codes([*judge_replication(state), *judge_retention(state)])


@pytest.mark.parametrize("brokers", [1, 2, 3, 5])
def test_preset_settings_have_no_findings(brokers: int) -> None:
    assert judged(cluster(brokers)) == []


def test_single_node_has_no_findings_for_any_min_isr() -> None:
    assert INTERNAL_TOPICS.keys() <= ALONE.keys()
    for min_isr in "12":
        configs = {"orders": {"min.insync.replicas": min_isr}}
        assert judged(cluster(1, broker_configs={1: ALONE}, topic_configs=configs)) == []


THROTTLED = {"orders": {"follower.replication.throttled.replicas": "0:2"}}
FULL = {1: [LogDirDescription("/data", ErrorCode.NONE, 100 * GIB, GIB, {})]}


@pytest.mark.parametrize(
    ("code", "state"),
    [
        ("broker-silent", cluster(silent_brokers=[2])),
        ("voter-behind", cluster(health={"lagging_voters": [2]})),
        ("directory-offline", cluster(health={"failed_log_dirs": [(2, "/data")]})),
        ("no-leader", cluster(health={"offline": [PARTITION]})),
        (
            "under-min-isr",
            cluster(health={"under_min_isr": [PARTITION], "under_replicated": [PARTITION]}),
        ),
        ("default-replicas", cluster(broker_configs={1: {"default.replication.factor": "4"}})),
        ("disk-full", cluster(log_dirs=FULL)),
        ("throttle-left", cluster(topic_configs=THROTTLED)),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_cluster_faults_are_reported(code: str, state: ClusterState) -> None:
    assert judged(state) == [code]


@pytest.mark.parametrize(
    ("change", "is_found"),
    [
        ({}, True),
        ({"stored_min_isr": 1}, False),
        ({"explicit": frozenset({"default.replication.factor"})}, False),
        ({"broker_configs": {1: {"minikafka.emulate.kafka": "true"}}}, False),
        ({"broker_configs": {2: {"minikafka.emulate.kafka": "false"}}}, False),
    ],
)
def test_three_voters_need_three_brokers_by_default(change: dict[str, Any], is_found: bool) -> None:
    quorum = QuorumDescription(1, 1, 9, [QuorumReplica(each, 9, 0, 0) for each in (1, 2, 3)], [])
    state = cluster(
        2,
        {"overview": cluster(2).health.overview._replace(quorum=quorum)},
        stored_min_isr=2,
        explicit=frozenset(),
        broker_configs={1: {"minikafka.emulate.kafka": "false"}},
    )
    assert judged(state._replace(**change)) == ["default-replicas"] * is_found


@pytest.mark.parametrize(
    ("total", "usable", "is_found"), [(-1, 0, True), (-1, -1, False), (0, 0, False)]
)
def test_disk_without_a_size_is_full_only_if_its_broker_says_so(
    total: int, usable: int, is_found: bool
) -> None:
    disk = LogDirDescription("/fuse", ErrorCode.NONE, total, usable, {})
    assert judged(cluster(log_dirs={1: [disk]})) == ["disk-full"] * is_found


def damaged(
    states: dict[int, str], isr: tuple[int, ...] = (1, 2, 3), starts: tuple[int, ...] = (-1, -1, -1)
) -> list[Finding]:
    """Return the findings for a partition whose leader is broker 2, given its repair states."""
    faulty, log_dirs = {}, {}
    for broker_id, name in states.items():
        replica = faulty[broker_id, PARTITION] = ReplicaSize(1, 0, False)
        replica.repair_state, replica.first_remaining_offset = name, starts[broker_id - 1]
        disk = LogDirDescription(f"/data {broker_id}", ErrorCode.NONE, -1, -1, {PARTITION: replica})
        log_dirs[broker_id] = [disk]
    partition = PartitionInfo(0, 2, 0, (1, 2, 3), isr, ())
    health = {
        "topics": {"orders": TopicDescription("orders", ZERO_UUID, False, {0: partition})},
        "faulty_replicas": faulty,
        "under_replicated": [PARTITION] * (len(isr) < 3),
    }
    return list(judge_replication(cluster(health=health, log_dirs=log_dirs)))


@pytest.mark.parametrize("name", ["waiting", "copying", "no_space", "of_a_later_version"])
def test_repairable_replica_is_the_only_finding_and_has_no_lossy_advice(name: str) -> None:
    (finding,) = damaged({1: name}, isr=(2, 3))
    assert (finding.code, finding.subjects) == ("replica-damaged", ("orders-0",))
    assert "storage repair" not in finding.remedy
    assert ("Free as much space" in finding.remedy) == (name == "no_space")
    assert codes(damaged({1: name}, isr=(2,))) == ["replica-damaged", "under-replicated"]


def test_online_cure_is_advised_only_if_all_replicas_have_lost_their_start() -> None:
    hopeless = dict.fromkeys((1, 2, 3), "no_copy")
    (finding,) = damaged(hopeless, starts=(30, 40, 20))
    assert "`minikafka topics delete-records orders --partition 0 --before 20`" in finding.remedy
    (finding,) = damaged(hopeless, starts=(30, -1, 20))
    assert "storage repair" in finding.remedy


def test_running_replica_that_may_have_the_records_is_saved_first() -> None:
    hopeless = dict.fromkeys((1, 2, 3), "no_copy")
    (finding,) = damaged(hopeless, starts=(30, 40, 20))
    assert "safe place" not in finding.remedy
    (finding,) = damaged(hopeless)  # Each may be damaged elsewhere.
    assert "on the running brokers 1 and 3," in finding.remedy
    finding, _ = damaged({1: "no_copy", 2: "no_copy"}, isr=(1, 2), starts=(30, 40))
    assert "on the running broker 3," in finding.remedy, "it has not reported its replica"


def test_failed_replica_may_have_the_records_that_the_damaged_ones_lack() -> None:
    replica = ReplicaSize(1, 0, False)
    replica.repair_state, replica.first_remaining_offset = "no_copy", 30
    disk = LogDirDescription("/data", ErrorCode.NONE, -1, -1, {})
    partition = PartitionInfo(0, 2, 0, (1, 2), (2,), (1,))
    health = {
        "topics": {"orders": TopicDescription("orders", ZERO_UUID, False, {0: partition})},
        "faulty_replicas": {(2, PARTITION): replica},
        "failed_replicas": {PARTITION: {1}},
    }
    lost, failed = judge_replication(cluster(2, health=health, log_dirs={1: [disk]}))
    assert (lost.code, failed.code) == ("no-intact-copy", "replica-failed")
    assert "may still be on the running broker 1," in lost.remedy


def test_full_disk_is_relieved_without_a_loss_if_other_brokers_have_room() -> None:
    roomy = [LogDirDescription("/data", ErrorCode.NONE, 100 * GIB, 90 * GIB, {})]
    full = [FULL[1][0]._replace(replicas={PARTITION: ReplicaSize(GIB, 0, False)})]
    (finding,) = judge_brokers_disks(cluster(4, log_dirs={1: full, 2: roomy, 3: roomy, 4: roomy}))
    assert "`minikafka partitions reassign orders --brokers 2,3,4 --execute`" in finding.remedy
    finding, _ = judge_brokers_disks(cluster(4, log_dirs={1: full, 2: roomy, 3: roomy, 4: full}))
    assert finding.remedy.endswith("To keep all records, enlarge the disk.")


def test_lossy_repair_is_advised_for_one_node_once_no_replica_expects_a_copy() -> None:
    assert codes(damaged({1: "no_copy", 2: "waiting"})) == ["replica-damaged"] * 2
    assert codes(damaged({1: "no_copy"})) == ["replica-damaged"]  # The leader is intact.
    (finding,) = damaged(dict.fromkeys((1, 2, 3), "no_copy"))
    assert finding.code == "no-intact-copy"
    assert "stop broker 2, run `minikafka storage repair '/data 2/orders-0'`" in finding.remedy
    assert "old formats v0 and v1 unchanged" in finding.remedy


def test_a_voter_with_a_new_disk_is_reported_at_once() -> None:
    def replica(node_id: int, disk: int, fetch_ms: int) -> QuorumReplica:
        found = QuorumReplica(node_id, 9, fetch_ms, fetch_ms)
        found.directory_id = UUID(int=disk)
        return found

    voters = [replica(1, 1, 1000), replica(2, 2, 1000), replica(3, 3, 900)]
    for observer, lagging in ((replica(3, 4, 1000), [3]), (replica(3, 4, 800), [])):
        quorum = QuorumDescription(1, 1, 9, voters, [observer])
        assert lagging_voters(quorum) == lagging
        overview = cluster().health.overview._replace(quorum=quorum)
        state = cluster(health={"overview": overview, "lagging_voters": lagging})
        assert judged(state) == ["voter-new-disk"] * len(lagging)


@pytest.mark.parametrize("topic", [*dict(INTERNAL_TOPICS.values()), "_schemas"])
def test_internal_topic_with_the_min_isr_of_one_node_is_reported(topic: str) -> None:
    def findings(brokers: int, min_isr: str) -> list[Finding]:
        health = {"topics": {topic: cluster(brokers).health.topics["orders"]}}
        configs = {topic: {"min.insync.replicas": min_isr}}
        return list(judge_replication(cluster(brokers, health, topic_configs=configs)))

    assert findings(3, "2") == findings(2, "1") == []
    (finding,) = findings(3, "1")
    assert (finding.code, finding.is_note) == ("internal-topic-min-isr", False)
    assert f"alter topic {topic} --set min.insync.replicas=2" in finding.remedy


@pytest.mark.parametrize("topic", ["__consumer_offsets", "_schemas"])
def test_min_isr_from_the_default_settings_is_only_a_note(topic: str) -> None:
    default = {"min.insync.replicas": "1"}
    health = {"topics": {topic: cluster(3).health.topics["orders"]}}
    state = cluster(3, health, topic_configs={topic: default})
    brokers = {node: {**configs, **default} for node, configs in state.broker_configs.items()}
    (finding,) = judge_replication(state._replace(broker_configs=brokers))
    assert (finding.code, finding.is_note) == ("internal-topic-min-isr", True)


def test_throttle_of_a_running_reassignment_is_not_reported() -> None:
    assert judged(cluster(health={"reassigning": [PARTITION]}, topic_configs=THROTTLED)) == []


@pytest.mark.parametrize(
    ("code", "probe"),
    [
        ("unknown-name", Probe(AT, Obstacle.UNKNOWN_NAME, "Name or service not known")),
        ("unreachable", Probe(AT, Obstacle.UNREACHABLE, "No route to host")),
        ("no-brokers", Probe(AT)),
    ],
)
def test_connection_faults_are_reported(code: str, probe: Probe) -> None:
    (finding,) = judge_connection(ConnectionPath([probe], {}))
    assert (finding.code, finding.subjects) == (code, ("kafka:9092",))
    assert probe.detail in finding.problem


async def test_unreachable_cluster_is_reported() -> None:
    report = await examine_cluster(Admin(f"127.0.0.1:{free_port()}"))
    assert codes(report.findings) == ["no-answer"]


def machine(*directories: Directory) -> Host:
    process = Process(1, 0, "/", 100_000, 50, 10)
    return Host("kafka", directories, process, 100_000, frozenset(), None)


def test_directory_faults_are_reported() -> None:
    settings = load(NODE, [], {}).settings()
    formatted = Directory("/data", MetaProperties(1, "c", None), partition_count=3)
    for expected, directories in (
        ([], [formatted]),
        ([], [Directory("/empty")]),
        (["metadata-missing"], [Directory("/unmounted"), formatted]),
        (["metadata-missing"], [formatted._replace(meta=None)]),
        (["directory-damaged"], [Directory("/data", damage="/data is not a directory")]),
    ):
        assert codes(judge_host(settings, machine(*directories), None)) == expected
    assert judge_closed_port(machine(formatted), Probe(AT, Obstacle.REFUSED)).code == "not-ready"


def test_empty_node_that_may_not_create_a_cluster_is_reported() -> None:
    settings = load(None, ["minikafka.cluster.creation.enable=false"], {}).settings()
    assert codes(judge_host(settings, machine(Directory("/empty")), None)) == ["metadata-missing"]


def test_unreachable_voter_is_reported_while_the_quorum_has_a_leader() -> None:
    led = Probe(AT, is_controller=True, leader_id=1)
    voters = [Voter(1, led, True), Voter(2, led, False)]
    settings, host = load(NODE, [], {}).settings(), machine(Directory("/data"))
    assert codes(judge_quorum(settings, host, [*voters, Voter(3, led, False)])) == []
    away = Voter(3, Probe(Address("c", 9093), Obstacle.REFUSED), False)
    assert codes(judge_quorum(settings, host, [*voters, away])) == ["voter-unreachable"]


def test_voter_authentication_failure_gives_security_advice() -> None:
    voters = [Voter(id_, Probe(Address("a", id_), Obstacle.LOGIN_FAILED), False) for id_ in (1, 2)]
    (finding,) = judge_quorum(load(NODE, [], {}).settings(), machine(Directory("/data")), voters)
    assert (finding.code, "sasl.jaas.config" in finding.remedy) == ("no-majority", True)


def test_only_a_controller_is_told_to_become_a_super_user() -> None:
    denying = Voter(2, Probe(AT, is_controller=True, is_denied=True), False)
    voters = [denying, Voter(3, Probe(Address("c", 9093), Obstacle.REFUSED), False)]
    broker = {"process.roles": "broker", "node.id": "4", "listeners": "PLAINTEXT://a:9092"}
    for values, expected in ((NODE, ["voter-denied"]), (NODE | broker, [])):
        found = judge_quorum(load(values, [], {}).settings(), machine(Directory("/data")), voters)
        assert codes(found) == [*expected, "no-majority"]


async def stopped_node(tmp_path: Path, port: int, controller_port: int) -> Report:
    settings = NODE | {
        "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}",
        "controller.quorum.voters": f"1@127.0.0.1:{controller_port}",
        "log.dirs": tmp_path / "data",
        "num.partition": 3,
    }
    file = tmp_path / "server.properties"
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return await examine_node(NodeStart(str(file)), None, {}, timeout_s=30)


async def test_unknown_setting_and_dangling_link_are_reported(tmp_path: Path) -> None:
    (tmp_path / "data").symlink_to(tmp_path / "unmounted" / "data")
    report = await stopped_node(tmp_path, free_port(), free_port())
    assert codes(report.findings) == ["directory-damaged"]
    (note,) = report.notes
    assert (note.code, "num.partitions" in note.remedy) == ("unknown-setting", True)


async def test_port_used_by_another_program_is_reported(tmp_path: Path) -> None:
    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(ConnectionError):
            await reader.read(1024)
            writer.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")

    taken = free_port()
    async with await asyncio.start_server(refuse, "127.0.0.1", taken):
        for ports in ((taken, free_port()), (free_port(), taken)):
            (finding,) = (await stopped_node(tmp_path, *ports)).findings
            assert (finding.code, finding.subjects) == ("port-taken", (f"127.0.0.1:{taken}",))


@pytest.mark.parametrize("size_bytes", [300, GIB])
def test_deletion_is_advised_only_if_it_frees_space(size_bytes: int) -> None:
    disk = FULL[1][0]._replace(replicas={PARTITION: ReplicaSize(size_bytes, 0, False)})
    (finding,) = judge_brokers_disks(cluster(log_dirs={1: [disk]}))
    assert ("topics delete" in finding.remedy) == (size_bytes == GIB)


def test_the_only_voter_is_reported_while_it_cannot_write() -> None:
    for fetch_ms, codes in (1000, ["voter-behind"]), (-1, []):  # Old versions report no times.
        quorum = QuorumDescription(1, 1, 9, [QuorumReplica(1, 9, fetch_ms, -1)], [])
        overview = cluster().health.overview._replace(quorum=quorum)
        assert judged(cluster(health={"overview": overview})) == codes


def test_advised_election_is_limited_by_its_partitions_if_no_broker_is_lost() -> None:
    partitions = {n: PartitionInfo(n, -1, 0, (1, 2), (), ()) for n in range(20)}
    topics = {"orders": TopicDescription("orders", ZERO_UUID, False, partitions)}
    offline = [TopicPartition("orders", n) for n in partitions]
    findings = judge_replication(cluster(health={"topics": topics, "offline": offline}))
    (remedy,) = (each.remedy for each in findings if each.code == "no-leader")
    assert "partitions elect orders:0,1,2," in remedy

"""Tests that `minikafka storage` writes the same files and messages as kafka-storage."""

import errno
import json
from pathlib import Path
from random import Random
from uuid import UUID

import pytest
from harness.system_calls import failing_stat

from minikafka.cli.main import main
from minikafka.protocol.ids import parse_uuid
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.node.formatting.directories import prepare_storage
from minikafka.server.raft_core.snapshots import Snapshot
from minikafka.server.raft_runtime.storage import read_bootstrap
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.properties import parse_properties

CLUSTER = "4L6g3nShT-eMCtK--X86sw"
STATIC = {"controller.quorum.voters": "1@127.0.0.1:19093"}
DYNAMIC = {"controller.quorum.bootstrap.servers": "127.0.0.1:19093"}
DIRECTORY = "JEXY6aqzQY-32P5TStzaFg"
ELR = "eligible.leader.replicas.version"
GROUPS, TRANSACTIONS = {"group.version": 1}, {"transaction.version": 2}
SINCE_4_2 = {"share.version": 1, "streams.version": 1}
SINCE_4_4 = SINCE_4_2 | {"share.version": 2}
OLD = ["--release-version", "3.9-IV0"]
OTHERS = f"1@h1:19093:{DIRECTORY},2@h2:19094:MvDxzVmcRsaTz33bUuRU6A"


class Node:
    """A node's server.properties file, with methods that run `minikafka storage` on it."""

    def __init__(self, directory: Path, settings: dict[str, str]) -> None:
        self.paths = [directory / "a", directory / "b"]
        self.file = directory / "server.properties"
        values = {
            "process.roles": "broker,controller",
            "node.id": "1",
            "listeners": "PLAINTEXT://127.0.0.1:19092,CONTROLLER://127.0.0.1:19093",
            "controller.listener.names": "CONTROLLER",
            "log.dirs": ",".join(map(str, self.paths)),
            **settings,
        }
        self.file.write_text("".join(f"{key}={value}\n" for key, value in values.items()))

    def format(self, *words: str, cluster: str = CLUSTER) -> int:
        return main(["storage", "format", "-c", str(self.file), "-t", cluster, *words])

    def info(self, *words: str) -> int:
        return main(["storage", "info", "-c", str(self.file), *words])

    def meta(self, number: int = 0) -> MetaProperties:
        return MetaProperties.decode((self.paths[number] / "meta.properties").read_bytes())

    def levels(self) -> dict[str, int]:
        records = read_bootstrap(LocalDisk(), str(self.paths[0]))
        return {record.name: record.feature_level for record in records}  # type: ignore[union-attr]

    def voters(self) -> Snapshot | None:
        name = "00000000000000000000-0000000000.checkpoint"
        path = self.paths[0] / "__cluster_metadata-0" / name
        return Snapshot.decode(path.read_bytes()) if path.exists() else None


def test_static_voter_is_formatted(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    node = Node(tmp_path, STATIC)
    assert node.info() == 1
    assert f"  {node.paths[0]} does not exist\n" in capfd.readouterr().out
    assert node.format() == 0
    printed = capfd.readouterr().out
    assert (
        f"Formatting metadata directory {node.paths[0]} with metadata.version 4.4-IV2." in printed
    )
    assert f"Formatting data directory {node.paths[1]} with metadata.version 4.4-IV2." in printed
    metas = [node.meta(0), node.meta(1)]
    assert [(meta.node_id, meta.cluster_id) for meta in metas] == [(1, CLUSTER)] * 2
    assert metas[0].directory_id != metas[1].directory_id
    assert node.levels()["metadata.version"] == 33
    assert node.voters() is None
    assert node.info() == 0
    assert f"Found metadata: {{cluster.id={CLUSTER}, directory.id=" in capfd.readouterr().out


@pytest.mark.parametrize("option", ["-t", "--cluster-id"])
def test_cluster_id_may_start_with_a_dash(tmp_path: Path, option: str) -> None:
    node, cluster_id = Node(tmp_path, STATIC), "-K62frdyWP-aHkGauCAG3w"
    assert main(["storage", "format", option, cluster_id, "-c", str(node.file)]) == 0
    assert node.meta().cluster_id == cluster_id


def test_formatted_directories_are_not_changed(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    node = Node(tmp_path, STATIC)
    assert node.format() == 0
    before = node.meta().directory_id
    assert node.format() == 1
    assert "is already formatted. Use --ignore-formatted" in capfd.readouterr().err
    assert node.format("--ignore-formatted") == 0
    assert capfd.readouterr().out == "All of the log directories are already formatted.\n"
    assert node.format("-g", cluster="5L6g3nShT-eMCtK--X86sw") == 1
    assert "Invalid cluster.id in" in capfd.readouterr().err
    assert node.meta().directory_id == before
    (node.paths[1] / "meta.properties").unlink()
    assert node.format("-g") == 0
    assert node.meta().directory_id == before
    assert node.meta(1).cluster_id == CLUSTER
    # The spelling in Kafka's file gives a new directory the same id as the others.
    file = node.paths[0] / "meta.properties"
    file.write_text(file.read_text().replace(CLUSTER, r"abc\=\="))
    (node.paths[1] / "meta.properties").unlink()
    assert node.format("-g", cluster=r"abc\=\=") == 0
    assert node.meta(1).cluster_id == "abc=="


def test_broker_accepts_the_formatted_directories(tmp_path: Path) -> None:
    node = Node(tmp_path, DYNAMIC)
    assert node.format("--standalone") == 0
    settings = BrokerSettings.parse(parse_properties(node.file.read_text()))
    storage = prepare_storage(settings, LocalDisk(), Random(1), wall_ms=0)
    assert storage.cluster_id == CLUSTER
    assert storage.metadata_directory_id == node.meta().directory_id


def test_standalone_makes_the_node_the_only_voter(tmp_path: Path) -> None:
    node = Node(tmp_path, DYNAMIC)
    assert node.format("--standalone") == 0
    found = node.voters()
    assert found is not None
    assert found.voters is not None
    assert [(each.node_id, each.directory_id) for each in found.voters] == [
        (1, node.meta().directory_id)
    ]


def test_a_directory_id_may_be_in_standard_base64(tmp_path: Path) -> None:
    node = Node(tmp_path, DYNAMIC)
    assert node.format("--initial-controllers", OTHERS.replace("-", "+")) == 0
    assert node.meta().directory_id == parse_uuid(DIRECTORY)


def test_initial_controllers_become_the_voters(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    node = Node(tmp_path, DYNAMIC)
    assert node.format("--initial-controllers", OTHERS) == 0
    assert "Formatting dynamic metadata voter directory" in capfd.readouterr().out
    assert node.meta().directory_id == parse_uuid(DIRECTORY)
    found = node.voters()
    assert found is not None
    assert found.voters is not None
    assert [(each.node_id, each.endpoints) for each in found.voters] == [
        (1, (("CONTROLLER", "h1", 19093),)),
        (2, (("CONTROLLER", "h2", 19094),)),
    ]


def test_controller_outside_the_initial_voters_gets_a_new_directory_id(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    node = Node(tmp_path, DYNAMIC)
    assert node.format("--initial-controllers", f"2@h2:19094:{DIRECTORY}") == 0
    assert "Formatting dynamic metadata directory" in capfd.readouterr().out
    assert node.meta().directory_id != parse_uuid(DIRECTORY)


def test_no_initial_controllers_writes_no_voters(tmp_path: Path) -> None:
    node = Node(tmp_path, DYNAMIC)
    assert node.format("--no-initial-controllers") == 0
    assert node.voters() is None


def test_static_voters_and_broker_only_nodes_are_formatted(tmp_path: Path) -> None:
    (tmp_path / "m").mkdir()
    voters = "1@127.0.0.1:19093,2@127.0.0.1:19193"
    assert Node(tmp_path / "m", {"controller.quorum.voters": voters}).format() == 0
    (tmp_path / "b").mkdir()
    alone = {**DYNAMIC, "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:19092"}
    broker = Node(tmp_path / "b", alone)
    assert broker.format("--standalone") == 1
    assert broker.format() == 0


@pytest.mark.parametrize(
    ("words", "levels"),
    [
        ([], {"metadata.version": 33, ELR: 1, **GROUPS, **SINCE_4_4, **TRANSACTIONS}),
        (["-r", "4.3"], {"metadata.version": 30, ELR: 1, **GROUPS, **SINCE_4_2, **TRANSACTIONS}),
        (["--release-version", "4.0-IV3"], {"metadata.version": 25, **GROUPS, **TRANSACTIONS}),
        (["--release-version", "4.0-IV1"], {"metadata.version": 23, **GROUPS}),
        (
            ["--release-version", "4.1.2"],
            {"metadata.version": 27, ELR: 1, **GROUPS, **TRANSACTIONS},
        ),
        (["--feature", "metadata.version=9"], {"metadata.version": 9}),
        (
            ["--feature", "metadata.version=23", "--feature", f"{ELR}=1"],
            {"metadata.version": 23, ELR: 1, **GROUPS},
        ),
        (
            ["--feature", f"{ELR}=0"],
            {"metadata.version": 33, **GROUPS, **SINCE_4_4, **TRANSACTIONS},
        ),
    ],
)
def test_initial_feature_levels_follow_the_release(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], words: list[str], levels: dict[str, int]
) -> None:
    assert Node(tmp_path, STATIC).format(*words) == 0
    shown = ", ".join(f"{name}={level}" for name, level in levels.items())
    assert f"Bootstrap metadata: {shown}\n" in capfd.readouterr().out


@pytest.mark.parametrize(
    ("settings", "words", "message"),
    [
        (DYNAMIC, [], "you must specify one of the following"),
        (STATIC, ["--standalone"], "You cannot specify controller.quorum.voters"),
        (STATIC, ["--initial-controllers", OTHERS], "You cannot specify controller.quorum.voters"),
        (STATIC, ["--release-version", "9.9"], "Unknown metadata.version '9.9'."),
        (STATIC, ["--feature", "nonsense=1"], "Unsupported feature: nonsense."),
        (STATIC, ["--feature", "transaction.version=9"], "supports levels 0 to 2"),
        (STATIC, ["--feature", "kraft.version=1"], "kraft.version 1 contradicts the other options"),
        (
            DYNAMIC,
            ["-s", "--feature", "kraft.version=0"],
            "kraft.version 0 contradicts the other options",
        ),
        (STATIC, [*OLD, "--feature", f"{ELR}=1"], f"{ELR} needs metadata.version 23"),
    ],
)
def test_invalid_options_write_nothing(
    tmp_path: Path,
    capfd: pytest.CaptureFixture[str],
    settings: dict[str, str],
    words: list[str],
    message: str,
) -> None:
    node = Node(tmp_path, settings)
    assert node.format(*words) == 1
    assert message in capfd.readouterr().err
    assert not any(path.exists() for path in node.paths)


@pytest.mark.parametrize(
    ("voters", "message"),
    [
        ("1@h:1:short", "not a valid id of 22 characters"),
        (f"1@h1:1:{DIRECTORY},1@h2:2:MvDxzVmcRsaTz33bUuRU6A", "Node id 1 was specified more"),
    ],
)
def test_invalid_initial_controllers_write_nothing(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], voters: str, message: str
) -> None:
    node = Node(tmp_path, {**DYNAMIC, "metadata.log.dir": str(tmp_path / "m")})
    assert node.format("--initial-controllers", voters) == 2
    assert message in capfd.readouterr().err
    assert not any(path.exists() for path in node.paths)


def test_feature_option_overrides_the_release_default(tmp_path: Path) -> None:
    node = Node(tmp_path, STATIC)
    assert node.format("-r", "4.0-IV0", "-f", "transaction.version=1") == 0
    assert node.levels() == {"metadata.version": 22, "group.version": 1, "transaction.version": 1}


def test_info_as_json(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    node = Node(tmp_path, STATIC)
    assert node.format() == 0
    capfd.readouterr()
    (node.paths[1] / "meta.properties").unlink()
    assert node.info("--json") == 1
    found = json.loads(capfd.readouterr().out)
    assert found["metadata"]["cluster.id"] == CLUSTER
    assert found["problems"] == [f"{node.paths[1]} is not formatted."]


def test_directory_without_permission_is_not_called_absent(tmp_path: Path, capfd) -> None:
    node = Node(tmp_path, STATIC)
    assert node.format() == 0
    with failing_stat(str(node.paths[1]), errno.EACCES):
        assert node.info() == 1
    assert f"{node.paths[1]} cannot be examined: Permission denied" in capfd.readouterr().out
    with failing_stat("meta.properties", errno.EACCES):
        assert main(["storage", "repair", str(node.paths[1])]) == 1
    assert "Permission denied" in capfd.readouterr().err


def test_random_ids(capfd: pytest.CaptureFixture[str]) -> None:
    ids = set()
    for _ in range(5):
        assert main(["storage", "random-uuid"]) == 0
        ids.add(parse_uuid(capfd.readouterr().out.strip()))
    assert len(ids) == 5
    assert all(each != UUID(int=0) for each in ids)

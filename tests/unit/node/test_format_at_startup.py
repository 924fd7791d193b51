"""Formatting a new node's directories with the options in `STORAGE_FORMAT_ARGS`."""

from contextlib import closing

import pytest

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.node.formatting.at_startup import format_if_empty
from minikafka.server.node.volumes import stored_properties
from minikafka.server.raft_runtime.storage import METADATA_LOG, StorageError, read_bootstrap
from minikafka.server.settings.broker import BrokerSettings

IDS = {1: "1AAAAAAAAAAAAAAAAAAAAQ", 2: "2AAAAAAAAAAAAAAAAAAAAQ"}
INITIAL = f"--initial-controllers 1@a:9093:{IDS[1]},2@b:9093:{IDS[2]}"
SCRAM = r"--add-scram 'SCRAM-SHA-256=[name=app,password=se\c#ret]'"
CONTROLLER = {
    "node.id": "1",
    "process.roles": "controller",
    "listeners": "CONTROLLER://127.0.0.1:9093",
    "controller.listener.names": "CONTROLLER",
}
DYNAMIC = CONTROLLER | {"controller.quorum.bootstrap.servers": "a:9093,b:9093"}
ALONE = CONTROLLER | {"controller.quorum.bootstrap.servers": "127.0.0.1:9093"}
STATIC = CONTROLLER | {"controller.quorum.voters": "1@a:9093"}


def formatted(directory, values, arguments, cluster_id=None):
    settings = BrokerSettings.parse(values | {"log.dirs": str(directory)})
    with closing(LocalDisk()) as disk:
        format_if_empty(settings, arguments, cluster_id, disk)
    return stored_properties(str(directory))


@pytest.mark.parametrize("cluster_id", ["given", None])
def test_initial_controllers_agree_on_the_cluster_id(tmp_path, cluster_id):
    for node_id, directory_id in IDS.items():
        values = DYNAMIC | {"node.id": str(node_id)}
        stored = formatted(tmp_path / str(node_id), values, f'"{INITIAL}"', cluster_id)
        assert stored["directory.id"] == directory_id
        assert stored["cluster.id"] == (cluster_id or IDS[1])


@pytest.mark.parametrize(
    ("values", "option", "has_voters"),
    [(DYNAMIC, "--standalone", True), (ALONE, "", True), (STATIC, "", False), ({}, "-s", False)],
)
def test_first_node_stores_its_users_and_release(tmp_path, values, option, has_voters):
    assert formatted(tmp_path, values, f"{option} {SCRAM} --release-version=4.0-IV0")
    assert (tmp_path / METADATA_LOG).exists() == has_voters
    with closing(LocalDisk()) as disk:
        version, *_, user = read_bootstrap(disk, str(tmp_path))
    assert (version.feature_level, user.name) == (22, "app")


def test_joining_node_without_a_cluster_id_is_formatted_later(tmp_path):
    assert not formatted(tmp_path, DYNAMIC, "--no-initial-controllers")
    assert formatted(tmp_path, DYNAMIC, "--no-initial-controllers", "given")
    assert not (tmp_path / METADATA_LOG).exists()


@pytest.mark.parametrize(
    ("values", "arguments", "message"),
    [
        (ALONE, "--standalone --other=secret", "the option --other is not supported$"),
        (ALONE, "--stand", "the option --stand is not supported"),
        (ALONE, "--standalone secret", "belongs to no option$"),
        (ALONE, "--add-scram SCRAM-SHA-256=[name=a,password=my secret]", "contains a space$"),
        (ALONE, "--add-scram SCRAM-SHA-256=[name=a,password=my --secret]", "contains a space$"),
        (ALONE, "--add-scram SCRAM-SHA-256:a:secret", "needs the form"),
        (ALONE, "--add-scram 'secret", "a quotation mark is not closed$"),
        (ALONE, "--feature", "--feature: expected one argument"),
        (ALONE, "--feature nothing=1", "Unsupported feature: nothing"),
        (ALONE, f"--standalone {INITIAL}", "not allowed with"),
        (STATIC, "--standalone", "You cannot specify controller.quorum.voters"),
        (DYNAMIC, f"--no-initial-controllers {SCRAM}", "need CLUSTER_ID"),
    ],
)
def test_invalid_options_change_nothing(tmp_path, values, arguments, message):
    with pytest.raises(StorageError, match=f"^STORAGE_FORMAT_ARGS: .*{message}") as raised:
        formatted(tmp_path, values, arguments)
    assert "secret" not in str(raised.value)
    assert not any(tmp_path.iterdir())


@pytest.mark.parametrize("file", ["meta.properties", "orders-0/0.log", f"{METADATA_LOG}/0.log"])
def test_node_with_data_ignores_the_variable(tmp_path, file):
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).touch()
    before = set(tmp_path.rglob("*"))
    for arguments in ("--standalone", "--other"):
        formatted(tmp_path, ALONE, arguments)
    assert set(tmp_path.rglob("*")) == before


def test_empty_log_directory_inside_the_metadata_directory_is_no_data(tmp_path):
    (log_dir := tmp_path / "kafka-logs").mkdir()
    assert formatted(log_dir, STATIC | {"metadata.log.dir": str(tmp_path)}, SCRAM)
    with closing(LocalDisk()) as disk:
        assert read_bootstrap(disk, str(tmp_path))[-1].name == "app"

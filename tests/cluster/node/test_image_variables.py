"""Broker processes that are configured only by the variables of Kafka's container images."""

import os
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from harness.brokers.broker import free_port
from harness.security.certificates import Identity
from harness.waiting import wait_until

from minikafka.server.node import volumes
from minikafka.server.node.command import _warn_of_tildes
from minikafka.server.node.configuration_files import read_properties
from minikafka.server.raft_runtime.storage import StorageError
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.environment import is_image_variable
from minikafka.testing import connect
from minikafka_client import Admin, AuthenticationError, Producer

ROOT = Path(__file__).parents[3]
COMMAND = [sys.executable, "-m", "minikafka.broker"]


def environment(variables):
    kept = {name: text for name, text in os.environ.items() if not is_image_variable(name)}
    return kept | {name: str(value) for name, value in variables.items()}


def run(variables, *words):
    command = [*COMMAND, *words]
    return subprocess.run(
        command, env=environment(variables), capture_output=True, text=True, timeout=120
    )


@contextmanager
def node(log, variables):
    """Start a node, and yield a function that waits for a text in its log."""

    def wait_for(text):
        wait_until(lambda: text in log.read_text() or process.poll() is not None, what=text)
        assert text in log.read_text(), log.read_text()

    with (
        log.open("wb") as file,
        subprocess.Popen(COMMAND, env=environment(variables), stderr=file) as process,
    ):
        try:
            yield wait_for
        finally:
            process.kill()


def test_bitnamis_users_and_certificates_secure_a_listener(tmp_path):
    """The SCRAM users become `minikafka.scram.users`, which also replaces a changed password."""
    authority, certificates, port = Identity("CN=authority"), tmp_path / "certs", free_port()
    broker = Identity("CN=broker", authority)
    certificates.mkdir()
    (certificates / "kafka.keystore.key").write_text(broker.key_pem("store-secret"))
    (certificates / "kafka.keystore.pem").write_text(broker.chain_pem)
    (certificates / "kafka.truststore.pem").write_text(authority.pem)
    variables = {
        "KAFKA_CFG_LOG_DIRS": tmp_path / "data",
        "KAFKA_CFG_LISTENERS": f"SASL_SSL://127.0.0.1:{port}",
        "KAFKA_CFG_SECURITY_INTER_BROKER_PROTOCOL": "SASL_SSL",
        "KAFKA_MOUNTED_CONF_DIR": tmp_path,
        "KAFKA_TLS_TYPE": "PEM",
        "KAFKA_CERTIFICATE_PASSWORD": "store-secret",
        "KAFKA_CLIENT_USERS": "app",
    }

    def send(mechanism, user, password):
        tls = {
            "security_protocol": "SASL_SSL",
            "ssl_cafile": f"{certificates}/kafka.truststore.pem",
        }
        login = {"sasl_mechanism": mechanism, "sasl_username": user, "sasl_password": password}
        with connect(Producer, f"127.0.0.1:{port}", **tls, **login) as producer:
            producer.send("orders", b"1")

    for password, wrong in (("first-secret", "second-secret"), ("second-secret", "first-secret")):
        with node(tmp_path / "log", variables | {"KAFKA_CLIENT_PASSWORDS": password}) as wait_for:
            wait_for("Kafka Server started")
            for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
                send(mechanism, "app", password)
                for login in (("app", wrong), ("user", "bitnami")):
                    with pytest.raises(AuthenticationError):
                        send(mechanism, *login)
        assert "-secret" not in (tmp_path / "log").read_text()


def test_topics_are_created_as_soon_as_there_are_enough_brokers(tmp_path):
    """`KAFKA_CREATE_TOPICS` becomes `minikafka.create.topics`."""
    client, controller = free_port(), free_port()
    shared = {
        "KAFKA_CONTROLLER_QUORUM_VOTERS": f"1@127.0.0.1:{controller}",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    }
    first = shared | {
        "KAFKA_NODE_ID": 1,
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": f"PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{controller}",
        "KAFKA_LOG_DIRS": tmp_path / "1",
        "KAFKA_CREATE_TOPICS": "single:2:1,double:1:2",
        "KAFKA_LOG4J_ROOT_LOGLEVEL": "ERROR",
        "KAFKA_JMX_PORT": 9999,
    }
    second = shared | {
        "KAFKA_NODE_ID": 2,
        "KAFKA_PROCESS_ROLES": "broker",
        "KAFKA_LISTENERS": "PLAINTEXT://127.0.0.1:0",
        "KAFKA_LOG_DIRS": tmp_path / "2",
    }
    with ExitStack() as stack:
        wait_for = stack.enter_context(node(tmp_path / "log-1", first))
        wait_for("Kafka Server started")
        wait_for("which have no effect: KAFKA_JMX_PORT")
        wait_for("when enough brokers are running: double")
        admin = stack.enter_context(connect(Admin, f"127.0.0.1:{client}"))
        assert list(admin.list_topics()) == ["single"]
        stack.enter_context(node(tmp_path / "log-2", second))
        wait_until(lambda: "double" in admin.list_topics())


def test_new_volume_is_formatted_once_and_a_later_cluster_id_is_named(tmp_path):
    (tmp_path / "data/lost+found").mkdir(parents=True)
    variables = {"KAFKA_LOG_DIRS": tmp_path / "data", "KAFKA_LISTENERS": "PLAINTEXT://127.0.0.1:0"}
    with node(tmp_path / "log", variables | {"CLUSTER_ID": "first"}) as wait_for:
        wait_for("Kafka Server started")
    with node(tmp_path / "log", variables | {"KAFKA_KRAFT_CLUSTER_ID": "second"}) as wait_for:
        wait_for("ignoring KAFKA_KRAFT_CLUSTER_ID, because")
        wait_for("of cluster first")


def test_node_without_variables_does_not_import_their_translation(tmp_path):
    def imports(variables):
        words = ("--write-config", str(tmp_path / "file"))
        return run(variables | {"PYTHONPROFILEIMPORTTIME": 1}, *words).stderr

    assert "settings.environment." not in imports({})
    assert "settings.environment.translation" in imports({"KAFKA_NODE_ID": 1})


def test_three_voters_get_kafkas_replication_defaults(tmp_path):
    variables = {
        "KAFKA_NODE_ID": 1,
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://a:9092",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    }
    for voters, expected in (("1@a:9093", (1, 1)), ("1@a:9093,2@b:9093,3@c:9093", (3, 2))):
        file = str(tmp_path / "kafka.properties")
        done = run(variables | {"KAFKA_CONTROLLER_QUORUM_VOTERS": voters}, "--write-config", file)
        assert done.returncode == 0, done.stderr
        found = BrokerSettings.parse(read_properties(file))
        assert (
            found.offsets_topic_replication_factor,
            found.transaction_state_log_min_isr,
        ) == expected


@pytest.mark.parametrize(
    "content", ["version=0\nbroker.id=1\ncluster.id=a\n", "broker.id = 1001\n"]
)
def test_data_of_a_zookeeper_broker_is_left_untouched(tmp_path, content):
    (tmp_path / "meta.properties").write_text(content)
    done = run({"KAFKA_LOG_DIRS": tmp_path, "KAFKA_LISTENERS": "PLAINTEXT://127.0.0.1:0"})
    assert (done.returncode, "used ZooKeeper" in done.stderr) == (1, True)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {
        "meta.properties": content
    }


def test_partitions_without_any_metadata_are_left_untouched(tmp_path):
    """Many guides advise deleting the meta.properties of a ZooKeeper broker."""
    (tmp_path / "orders-0").mkdir()
    done = run({"KAFKA_LOG_DIRS": tmp_path, "KAFKA_LISTENERS": "PLAINTEXT://127.0.0.1:0"})
    assert (done.returncode, "the metadata log is missing" in done.stderr) == (1, True)
    assert [path.name for path in tmp_path.iterdir()] == ["orders-0"]


def test_unwritable_directory_is_refused_before_any_is_formatted(tmp_path, monkeypatch):
    locked, access = tmp_path / "locked", os.access
    locked.mkdir()
    settings = BrokerSettings.parse({"log.dirs": f"{tmp_path},{locked}/data"})
    volumes.require_usable(settings)
    # Root, as which tests often run, can write to a directory whatever its permissions are.
    denied = (str(locked), os.W_OK)
    monkeypatch.setattr(os, "access", lambda *asked: asked != denied and access(*asked))
    with pytest.raises(StorageError, match=r"cannot write to the data directory .*locked.*fsGroup"):
        volumes.require_usable(settings)
    for path, advice in ((locked / "data", r"Create \S+data and"), (locked, "change the owner")):
        with pytest.raises(StorageError, match=advice):
            volumes.require_usable(BrokerSettings.parse({"log.dirs": str(path)}))


def test_tilde_in_a_data_directory_gets_a_warning(caplog):
    _warn_of_tildes(BrokerSettings.parse({"log.dirs": "~/data,/srv/a~b"}))
    (message,) = caplog.messages
    assert "~/data is below the working directory" in message


def test_images_command_starts_the_registry_for_its_variables(broker):
    variables = {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "SCHEMA_REGISTRY_LISTENERS": "http://127.0.0.1:0",
        "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS": f"PLAINTEXT://{broker.host}:{broker.port}",
        "SCHEMA_REGISTRY_KAFKASTORE_TOPIC": "_schemas-of-image",
    }
    command = ["bash", ROOT / "container/root/usr/local/bin/minikafka-start"]
    with subprocess.Popen(
        command, env=environment(variables), stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            assert f"schema registry of {broker.host}:{broker.port}" in process.stdout.readline()
        finally:
            process.terminate()
    assert process.returncode == 0


def test_images_health_check_passes_no_short_interval_on_to_a_users_check():
    assert "--interval" not in (ROOT / "Dockerfile").read_text().partition("\nHEALTHCHECK")[2]


def test_images_server_properties_suits_apaches_quickstart(tmp_path):
    sample = (ROOT / "container/root/usr/local/share/minikafka/server.properties").read_text()
    (file := tmp_path / "server.properties").write_text(f"{sample}log.dirs={tmp_path}/data\n")
    words = ["format", "--standalone", "-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c", file]
    subprocess.run([sys.executable, "-m", "minikafka.scripts", "kafka-storage", *words], check=True)
    assert (tmp_path / "data/meta.properties").exists()

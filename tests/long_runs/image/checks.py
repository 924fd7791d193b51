"""Runs the built image with public compose files, our own examples and testcontainers' commands."""

import shlex
import statistics
import tomllib
from pathlib import Path
from signal import SIGINT, SIGTERM

import pytest
import yaml
from harness.security.certificates import Identity, jks

from long_runs.image import building
from long_runs.image.containers import DATA
from long_runs.image.start_commands import NODE_WITH_SCRAM, SCRIPT, STARTS
from minikafka.server.settings.jaas_text import jaas_entry
from minikafka.text.properties import format_properties

SETUPS = tomllib.loads(Path(__file__).with_name("public_setups.toml").read_text(encoding="utf-8"))
BITNAMI = "/opt/bitnami/kafka"
AUTHORITY = Identity("CN=authority")
BROKER = Identity("CN=broker", AUTHORITY, hosts=["localhost", "127.0.0.1"])


def assert_round_trip(client, bootstrap, properties=None):
    """Create a topic, write a record and read it in a group, with scripts from all three places."""
    to = f"--bootstrap-server {bootstrap} --topic trip"
    to += f" --command-config {properties}" if properties else ""
    client.output(f"kafka-topics {to} --create --if-not-exists")
    client.output(f"echo hello | kafka-console-producer.sh {to}")
    consumer = "/opt/kafka/bin/kafka-console-consumer.sh --from-beginning --max-messages 1"
    assert client.output(f"{consumer} {to}") == "hello\n"


def put_stores(container, password):
    certificates = "/bitnami/kafka/config/certs"
    container.put(f"{certificates}/kafka.keystore.jks", jks(password, [BROKER]))
    container.put(f"{certificates}/kafka.truststore.jks", jks(password, trusted=[AUTHORITY]))


@pytest.mark.parametrize("name", SETUPS)
def test_public_compose_file(network, name):
    setup, nodes = SETUPS[name], []
    for host in setup["hosts"]:
        lines = setup["variables"].replace("{n}", host[-1]).splitlines()
        variables = dict(line.split("=", 1) for line in lines)
        nodes.append(network.create(host, variables, shares_ports=len(setup["hosts"]) > 1))
    for node in nodes:
        if "store_password" in setup:
            put_stores(node, setup["store_password"])
        node.start()
    for node in nodes:
        node.wait_until_healthy()
        node.wait_for_line("Kafka Server started")
        node.output(setup.get("check", "true"))
        node.output(["test", "-f", f"{setup.get('data', DATA)}/meta.properties"])
    client = network.create("client", {}).start(["sleep", "infinity"])
    client.wait_until_healthy()  # The check fails while process 1 is in the middle of an exec.
    client.output(f"cub kafka-ready -b {setup['bootstrap']} {len(nodes)} 30")
    topics = client.output(f"kafka-topics --bootstrap-server {setup['bootstrap']} --list")
    assert topics.split() == setup.get("topics", [])
    assert_round_trip(client, setup["bootstrap"])
    assert [node.stop() for node in nodes] == [0] * len(nodes)


def start_as_testcontainers(network, start):
    node = network.create("kafka", start.variables)
    node.put("/etc/kafka/secrets/server.keystore.pfx", BROKER.pkcs12("store-secret"))
    assert not node.start(start.command).is_healthy()
    node.put(SCRIPT, start.script)
    if start.awaited_line is None:
        node.wait_until_healthy()
    else:
        node.wait_for_line(start.awaited_line)
    return node


@pytest.mark.parametrize("module", STARTS)
def test_start_command_of_testcontainers(network, module):
    assert_round_trip(start_as_testcontainers(network, STARTS[module]), "localhost:9093")


def test_testcontainers_for_node_adds_a_scram_user(network):
    node = start_as_testcontainers(network, NODE_WITH_SCRAM)
    node.put("/tmp/authority.pem", AUTHORITY.chain_pem)
    client = {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.jaas.config": jaas_entry("SCRAM-SHA-512", {"username": "app", "password": "secret"}),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": "/tmp/authority.pem",
    }
    node.put("/tmp/client.properties", format_properties(client))
    assert_round_trip(node, "localhost:9096", "/tmp/client.properties")


def example(file):
    text = (building.PROJECT / "container" / file).read_text(encoding="utf-8")
    return yaml.safe_load(text)["services"]


def test_example_with_registry_and_console(network):
    services = example("compose.yaml")
    created = [network.create(name, each.get("environment", {})) for name, each in services.items()]
    for container in created:
        container.start(shlex.split(services[container.name].get("command", "")))
        container.wait_until_healthy()
        container.output(services[container.name]["healthcheck"]["test"][1:])
    kafka, _, console = created
    assert_round_trip(kafka, "localhost:9092")
    schema = '{"schemaType": "PROTOBUF", "schema": "syntax = \\"proto3\\"; message A {}"}'
    url = "http://registry:8081/subjects/orders-value/versions"
    assert '"id"' in kafka.output(["curl", "-fsS", "--json", schema, url])
    console.wait_for_line(r"http://console:9080/#\S+token=(\S+)\n.* http://localhost:9080/#\S+=\1 ")
    assert kafka.output(["curl", "-sS", "-i", "http://console:9080/"]).startswith("HTTP/1.1")
    assert [each.stop() for each in reversed(created)] == [128 + SIGTERM, 0, 0]


def test_example_with_three_brokers(network):
    services = example("compose.cluster.yaml").items()
    nodes = [network.create(n, each["environment"], shares_ports=True) for n, each in services]
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_until_healthy()
    assert_round_trip(nodes[0], "kafka-1:19092")
    for topic in ("orders", "__consumer_offsets"):
        describe = f"kafka-topics --bootstrap-server kafka-2:19092 --describe --topic {topic}"
        assert "ReplicationFactor: 3" in nodes[0].output(describe)


def test_time_until_healthy_on_a_read_only_root(network):
    times_s = []
    for number in range(5):
        node = network.create(f"kafka-{number}", {}).start(read_only=True)
        times_s.append(node.wait_until_healthy())
        assert node.run(["nc", "-z", "localhost", "9092"]).returncode == 0
        assert "minikafka-broker" in node.output(["cat", "/proc/1/cmdline"])
        assert node.output(["stat", "--format=%u", "/proc/1"]) == "1000\n"
        assert node.stop() == 0
    print(f"\nHealthy after {statistics.median(times_s):.2f} s (median of 5).")  # noqa: T201 -- a result


@pytest.mark.parametrize("stop", [SIGTERM, SIGINT], ids=lambda stop: stop.name)
@pytest.mark.parametrize(
    ("command", "step", "module"),
    [
        ("minikafka-start", "start-container", "minikafka"),
        ("minikafka-start", "minikafka-broker", "minikafka"),
        ("minikafka-start", "minikafka-broker", "asyncio"),
        ("/etc/confluent/docker/run", "--write-config", "minikafka"),
        ("minikafka up", "up", "asyncio"),
    ],
)
def test_node_that_is_still_starting_stops_on_a_signal(network, command, step, module, stop):
    """The signal arrives when the Python process that has the argument `step` imports `module`."""
    hook = f"""
import os, sys

def signal_container(event, arguments):
    if event == "import" and arguments[0] == {module!r}:
        os.kill(1, {stop.value})

if {step!r} in map(os.path.basename, sys.orig_argv):
    sys.addaudithook(signal_container)
"""
    node = network.create("kafka", {"PYTHONPATH": "/hook"})
    node.put("/hook/sitecustomize.py", hook)
    assert node.start(command.split()).wait(10) == 0


def test_every_extra_works_after_its_symbols_were_stripped(network):
    modules = "aiohttp._http_parser, cramjam, cryptography.x509, fastavro._read, jwt, uvloop"
    assert (
        network.create("python", {})
        .start(["/opt/minikafka/bin/python", "-c", f"import {modules}"])
        .wait()
        == 0
    )


def test_bitnamis_user_certificates_commands_and_scripts(network):
    variables = {
        "KAFKA_NODE_ID_COMMAND": "echo $((2 + 3))",
        "KAFKA_CFG_LISTENERS": "CLIENT://:9092",
        "KAFKA_CFG_ADVERTISED_LISTENERS": "CLIENT://localhost:9092",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_SSL",
        "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "CLIENT",
        "KAFKA_CLIENT_USERS": "app",
        "KAFKA_CLIENT_PASSWORDS_FILE": "/run/secrets/passwords",
        "KAFKA_CERTIFICATE_PASSWORD": "store-secret",
    }
    node = network.create("kafka", variables)
    node.user = "1001"
    put_stores(node, "store-secret")
    node.put("/run/secrets/passwords", "secret\n")
    node.put("/docker-entrypoint-initdb.d/once.sh", "#!/bin/sh\necho ran >> /bitnami/kafka/ran")
    for _ in range(2):
        node.start(["/entrypoint.sh", "/run.sh"]).wait_until_healthy()
        assert_round_trip(node, "localhost:9092", f"{BITNAMI}/config/producer.properties")
        assert node.output(["cat", "/bitnami/kafka/ran"]) == "ran\n"
        assert "node 5 of cluster" in node.log()
        assert node.stop() == 0


def test_apaches_entry_point_passes_on_arguments_and_signals(network):
    node = network.create("kafka", {})
    node.start(["/__cacert_entrypoint.sh", "/etc/kafka/docker/run"]).wait_until_healthy()
    assert node.output(["/__cacert_entrypoint.sh", "printf", "%s|", "a b", "*"]) == "a b|*|"
    assert node.stop() == 0


def test_functions_of_bitnamis_chart_configure_a_broker_and_its_client(network):
    password, file = "a&b/c|d$e*f#g", f"{BITNAMI}/config/server.properties"
    login = jaas_entry("PLAIN", {"username": "user", "password": "placeholder-0"})
    users = jaas_entry("PLAIN", {"user_user": "placeholder-0"})
    settings = {
        "listeners": "CLIENT://:9092,INTERNAL://:9094",
        "advertised.listeners": "CLIENT://host-placeholder:9092,INTERNAL://host-placeholder:9094",
        "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT",
        "inter.broker.listener.name": "INTERNAL",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.client.plain.sasl.jaas.config": users,
    }
    node = network.create("kafka", {"KAFKA_CONF_FILE": file, "PASSWORD": password})
    node.put("/template", format_properties(settings))
    prepare = """
        . /opt/bitnami/scripts/libkafka.sh
        cat /template >$KAFKA_CONF_FILE
        kafka_server_conf_set node.id 7
        replace_in_file $KAFKA_CONF_FILE host-placeholder kafka
        replace_in_file $KAFKA_CONF_FILE placeholder-0 "$PASSWORD"
        exec /run.sh
    """
    node.start(["bash", "-ec", prepare]).wait_until_healthy()
    provision = """
        . /opt/bitnami/scripts/libkafka.sh
        touch ${KAFKA_CONF_FILE}
        kafka_server_conf_set security.protocol SASL_PLAINTEXT
        kafka_server_conf_set sasl.mechanism PLAIN
        kafka_server_conf_set sasl.jaas.config "$1"
        . /opt/bitnami/scripts/libos.sh
        retry_while "kafka-broker-api-versions.sh --bootstrap-server kafka:9092 $2"
    """
    arguments = login.replace("placeholder-0", password), "--command-config /tmp/client"
    command = ["env", "KAFKA_CONF_FILE=/tmp/client", "bash", "-ec", provision, "bash", *arguments]
    assert "kafka:9092 (id: 7 " in node.output(command)


def test_init_container_waits_for_a_broker_that_confluents_script_starts(network):
    variables = {
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:29092",
        "KAFKA_CREATE_TOPICS": "first:1:1",
        "KAFKA_LOG4J_ROOT_LOGLEVEL": "WARN",
    }
    node, init = network.create("kafka", variables), network.create("init", {})
    topics = "kafka-topics --bootstrap-server kafka:29092"
    init.start(["sh", "-c", f"{topics} --create --if-not-exists --topic second && {topics} --list"])
    node.start(["/etc/confluent/docker/run"]).wait_for_line("Kafka Server started")
    assert init.wait() == 0
    assert init.log().endswith("Created topic second.\nfirst\nsecond\n")
    assert "ignoring" not in node.log()
    assert node.stop() == 0


def test_registry_and_console_start_from_the_variables_of_their_images(network):
    broker = {
        "KAFKA_CFG_LISTENERS": "SASL_PLAINTEXT://:9092",
        "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "SASL_PLAINTEXT",
        "KAFKA_CLIENT_PASSWORDS": "secret",
        "SCHEMA_REGISTRY_PORT": "tcp://127.0.0.3:8081",
    }
    login = {
        "SECURITY_PROTOCOL": "SASL_PLAINTEXT",
        "SASL_MECHANISM": "PLAIN",
        "SASL_JAAS_CONFIG": jaas_entry("PLAIN", {"username": "user", "password": "secret"}),
    }
    store = login | {"BOOTSTRAP_SERVERS": "SASL_PLAINTEXT://kafka:9092"}
    of_registry = {f"SCHEMA_REGISTRY_KAFKASTORE_{name}": text for name, text in store.items()}
    cluster = {f"PROPERTIES_{name}": text for name, text in login.items()}
    cluster |= {"BOOTSTRAPSERVERS": "kafka:9092", "SCHEMAREGISTRY": "http://registry:8081"}
    of_ui = {f"KAFKA_CLUSTERS_0_{name}": text for name, text in cluster.items()}
    kafka = network.create("kafka", broker)
    registry = network.create(
        "registry", of_registry | {"SCHEMA_REGISTRY_AUTHENTICATION_METHOD": "NONE"}
    )
    ui = network.create("ui", of_ui | {"MINIKAFKA_CONSOLE_TOKEN": "token"})
    kafka.start().wait_until_healthy()
    registry.start(["/etc/confluent/docker/run"]).wait_until_healthy()
    assert registry.output("wget -qO- http://localhost:8081/subjects").strip() == "[]"
    assert "secret" not in registry.output("ps axww")
    # The shell stays process 1, as an init process would.
    ui.start(["sh", "-c", "minikafka-start; true"], read_only=True).wait_until_healthy()
    assert " 401 " in ui.output("curl -si http://ui:8080/api/topics")
    assert "_schemas" in ui.output("curl -s -H 'X-Console-Token: token' http://ui:8080/api/topics")
    assert registry.stop() == 0
    refused = network.create("login", of_ui | {"auth.type": "LOGIN_FORM"}).start()
    assert refused.wait() == 2
    assert "AUTH_TYPE" in refused.log()


@pytest.mark.parametrize(
    ("file", "option"),
    [
        ("config/server.properties", "--standalone"),
        ("/etc/kafka/kraft/server.properties", ""),
        (f"{BITNAMI}/config/server.properties", None),
    ],
)
def test_quickstart_finds_its_server_properties(network, file, option):
    steps = ["cd /opt/kafka", f"exec bin/kafka-server-start.sh {file}"]
    if option is not None:
        storage = "bin/kafka-storage.sh"
        steps.insert(1, f"{storage} format {option} -t $({storage} random-uuid) -c {file}")
    node = network.create("kafka", {}).start(["sh", "-c", " && ".join(steps)])
    node.wait_until_healthy()
    assert_round_trip(node, ":9092")
    node.output(["test", "-f", f"{DATA}/meta.properties"])


@pytest.mark.parametrize("directory", ["/var/log/kafka", "/opt/kafka/data"])
def test_directories_and_tools_of_the_replaced_images(network, directory):
    node = network.create("kafka", {"KAFKA_LOG_DIRS": directory}).start()
    node.wait_until_healthy()
    assert node.output(["pgrep", "-f", "kafka"]) == "1\n"
    assert ":9092" in node.output("netstat -ltn")


@pytest.fixture
def without_ipv6(image):
    """Disable IPv6 in the network namespace of the checks, which `image` has verified."""
    switch = Path("/proc/sys/net/ipv6/conf/lo/disable_ipv6")
    if not switch.exists():  # The kernel has no IPv6.
        yield
        return
    switch.write_text("1")
    yield
    switch.write_text("0")


@pytest.mark.usefixtures("without_ipv6")
@pytest.mark.parametrize("uses_uvloop", ["true", "false"])
def test_listeners_on_localhost_start_without_ipv6(network, uses_uvloop):
    variables = {
        "KAFKA_NODE_ID": "1",
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
        "KAFKA_MINIKAFKA_METRICS_PORT": "9404",
        "KAFKA_MINIKAFKA_UVLOOP_ENABLE": uses_uvloop,
    }
    node = network.create("kafka", variables)
    node.put("/etc/hosts", "127.0.0.1 localhost kafka\n::1 localhost ip6-localhost\n")
    node.start().wait_until_healthy()
    assert_round_trip(node, "localhost:9092")


def test_listener_fails_if_the_machine_has_no_address_of_its_name(network):
    node = network.create("kafka", {"KAFKA_LISTENERS": "PLAINTEXT://elsewhere:9092"})
    node.put(
        "/etc/hosts", "127.0.0.1 localhost kafka\n192.0.2.1 elsewhere\n2001:db8::1 elsewhere\n"
    )
    assert node.start().wait() == 1
    assert "cannot listen on PLAINTEXT://elsewhere:9092" in node.log()


@pytest.mark.parametrize("command", ["minikafka-start", "/etc/confluent/docker/run"])
def test_jaas_configuration_continues_over_several_lines(network, command):
    compose = r"""
    KAFKA_ADVERTISED_LISTENERS: SASL_PLAINTEXT://localhost:9092
    KAFKA_INTER_BROKER_LISTENER_NAME: SASL_PLAINTEXT
    KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
    KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
    KAFKA_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_JAAS_CONFIG: |
      org.apache.kafka.common.security.plain.PlainLoginModule required \
        username="app" password="secret" \
        user_app="secret";
    """
    node = network.create("kafka", yaml.safe_load(compose))
    client = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.jaas.config": jaas_entry("PLAIN", {"username": "app", "password": "secret"}),
    }
    node.put("/tmp/client.properties", format_properties(client))
    node.start([command]).wait_until_healthy()
    assert_round_trip(node, "localhost:9092", "/tmp/client.properties")


@pytest.mark.parametrize("cluster_id", ["4L6g3nShT-eMCtK--X86sw", ""])
def test_storage_format_args_form_a_dynamic_quorum(network, cluster_id):
    directories = {number: f"{number}{'A' * 20}Q" for number in (1, 2, 3)}
    voters = ",".join(f"{n}@kafka-{n}:9093:{directory}" for n, directory in directories.items())
    nodes = []
    for number in directories:
        variables = {
            "CLUSTER_ID": cluster_id,
            "STORAGE_FORMAT_ARGS": f"--initial-controllers {voters}",
            "KAFKA_NODE_ID": str(number),
            "KAFKA_PROCESS_ROLES": "broker,controller",
            "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "kafka-1:9093,kafka-2:9093,kafka-3:9093",
            "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
            "KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
            "KAFKA_ADVERTISED_LISTENERS": (
                f"PLAINTEXT://kafka-{number}:9092,CONTROLLER://kafka-{number}:9093"
            ),
        }
        nodes.append(network.create(f"kafka-{number}", variables, shares_ports=True))
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_until_healthy()
    assert_round_trip(nodes[0], "kafka-1:9092")
    again = network.replace(nodes[2], keeps_anonymous_volume=True).start()
    again.wait_until_healthy()
    assert "ignoring STORAGE_FORMAT_ARGS" in again.log()
    status = again.output("kafka-metadata-quorum --bootstrap-server kafka-3:9092 describe --status")
    assert all(directory in status for directory in directories.values()), status


def test_unsupported_storage_format_args_fail_at_startup(network):
    node = network.create("kafka", {"STORAGE_FORMAT_ARGS": "--standalone --frobnicate"})
    assert node.start().wait() == 1
    assert "STORAGE_FORMAT_ARGS: the option --frobnicate is not supported" in node.log()
    assert not any(node.volumes[DATA].iterdir())

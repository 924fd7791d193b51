"""What the Kafka modules of testcontainers do to start a broker.

Each module starts a shell that waits for a script, and then copies that script into the container.
The steps follow the sources of testcontainers-python, -java, -go, -node and -dotnet.
"""

from typing import NamedTuple

SCRIPT = "/tmp/testcontainers_start.sh"
_STEPS = "/etc/confluent/docker"
_CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"

_COMMON = {
    "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
    "KAFKA_BROKER_ID": "1",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "1",
    "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": str(2**63 - 1),
    "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
}
_KRAFT = _COMMON | {
    "KAFKA_LISTENERS": _COMMON["KAFKA_LISTENERS"] + ",CONTROLLER://0.0.0.0:9094",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": (
        "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
    ),
    "KAFKA_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
}
_WITH_ID = _KRAFT | {"CLUSTER_ID": _CLUSTER_ID}
_JAVA = _WITH_ID | {"KAFKA_LISTENERS": "PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094"}
_SCRAM = _WITH_ID | {
    "KAFKA_LISTENERS": "SECURE://0.0.0.0:9096," + _KRAFT["KAFKA_LISTENERS"],
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": _KRAFT["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"]
    + ",SECURE:SASL_SSL",
    "KAFKA_SSL_PROTOCOL": "TLSv1.2",
    "KAFKA_SSL_KEYSTORE_LOCATION": "/etc/kafka/secrets/server.keystore.pfx",
    "KAFKA_SSL_KEYSTORE_PASSWORD": "store-secret",
    "KAFKA_SSL_KEYSTORE_TYPE": "PKCS12",
    "KAFKA_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-512",
    "KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-512_SASL_JAAS_CONFIG": (
        "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    ),
}

_ADVERTISE = (
    "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://$(hostname -i):9092"
)
_ADVERTISE_JAVA = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,BROKER://kafka:9093"
_WITHOUT_ZOOKEEPER = f"sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' {_STEPS}/configure"
_SKIP_CHECKS = f"echo '' > {_STEPS}/ensure"
_SOURCE = f". {_STEPS}/bash-config"
_LAUNCH = (f"{_STEPS}/configure", f"{_STEPS}/launch")
_RUNNING = "Transitioning from RECOVERY to RUNNING"


def _format(cluster_id: str, more: str = "") -> str:
    options = f'--ignore-formatted -t "{cluster_id}" -c /etc/kafka/kafka.properties {more}'
    return f"echo 'kafka-storage format {options}' >> {_STEPS}/configure"


class Start(NamedTuple):
    """A module's variables and script. Without `awaited_line`, it waits for the health check."""

    variables: dict[str, str]
    lines: tuple[str, ...]
    awaited_line: str | None
    shell: str = ""

    @property
    def command(self) -> list[str]:
        return ["sh", "-c", f"while [ ! -f {SCRIPT} ]; do sleep 0.1; done; {self.shell} {SCRIPT}"]

    @property
    def script(self) -> str:
        return "\n".join(("#!/bin/bash", *self.lines))


STARTS = {
    "python": Start(
        _WITH_ID,
        (_WITHOUT_ZOOKEEPER, _format(_CLUSTER_ID), _ADVERTISE, _SOURCE, *_LAUNCH),
        "Kafka Server started",
        "sh",
    ),
    "python-without-kraft": Start(
        _COMMON,
        (
            "echo 'clientPort=2181' > zookeeper.properties",
            "zookeeper-server-start zookeeper.properties &",
            "export KAFKA_ZOOKEEPER_CONNECT='localhost:2181'",
            *(_ADVERTISE, _SOURCE, *_LAUNCH),
        ),
        r"\[KafkaServer id=\d+\] started",
        "sh",
    ),
    "java-apache": Start(_JAVA, (_ADVERTISE_JAVA, "/etc/kafka/docker/run"), _RUNNING),
    "java-confluent": Start(_JAVA, (_ADVERTISE_JAVA, f"{_STEPS}/run"), _RUNNING),
    "dotnet-apache": Start(_JAVA, (_ADVERTISE_JAVA + ",", "exec /etc/kafka/docker/run"), _RUNNING),
    "dotnet-confluent": Start(_JAVA, (_ADVERTISE_JAVA + ",", f"exec {_STEPS}/run"), _RUNNING),
    "go": Start(
        _KRAFT,
        (
            *(_SOURCE, _ADVERTISE, _WITHOUT_ZOOKEEPER),
            *(_format("$(kafka-storage random-uuid)"), _SKIP_CHECKS, *_LAUNCH),
        ),
        _RUNNING,
        "bash",
    ),
    "node": Start(_WITH_ID, (_ADVERTISE, f"{_STEPS}/run"), None),
    "node-before-7.4": Start(
        _WITH_ID,
        (_ADVERTISE, _SKIP_CHECKS, _WITHOUT_ZOOKEEPER, _format(_CLUSTER_ID), f"{_STEPS}/run"),
        None,
    ),
}
NODE_WITH_SCRAM = Start(
    _SCRAM,
    (
        _ADVERTISE + ",SECURE://localhost:9096",
        _format(_CLUSTER_ID, '--add-scram "SCRAM-SHA-512=[name=app,password=secret]"'),
        f"{_STEPS}/run",
    ),
    None,
)

"""Derives the environment variables.

A variable counts if the manual names it and the product's source has it as a string. That string
must be its only definition, because a copy would hide a rename. The product assembles other names
from parts, so those count if an example stops working without them.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping

from harness.project_files import ROOT

from minikafka.cli.commands.start_container.choice import choose
from minikafka.cli.exits import UsageError
from minikafka.server.node.container import LocalFiles
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.environment.translation import Sources, translate
from stable.record import Entry

_NAME = r"[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+"
_STRING = re.compile(f"""["']({_NAME})["']""")
_VARIABLE = re.compile(
    r"(?!KAFKA_(CONTROLLER|DEFAULTS|INTER_BROKER|STORAGE_ERROR)$)"
    r"(MINIKAFKA|KAFKA|SCHEMA_REGISTRY)_.*|.*_(ARGS|OPTIONS)"
    r"|ALLOW_PLAINTEXT_LISTENER|CLUSTER_ID|JOURNAL_STREAM|NOTIFY_SOCKET|SERVER_PORT"
)
"""Tells variables from other names in capitals, such as errors and the prefixes of variables."""
_JAAS = (
    'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";'
)
_CLIENT = {"SECURITY_PROTOCOL": "SASL_SSL", "SASL_MECHANISM": "PLAIN", "SASL_JAAS_CONFIG": _JAAS}
_BROKER = {
    "KAFKA_LOG_RETENTION_MS": "1",
    "KAFKA_CFG_NUM_PARTITIONS": "2",
    "KAFKA_CFG_LOG_RETENTION_BYTES_FILE": "/run/secrets/bytes",
    "KAFKA_CFG_LISTENERS": "CLIENT://:9092,INTERNAL://:9094,CONTROLLER://:9093",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_SSL,INTERNAL:SASL_SSL,"
    "CONTROLLER:SASL_SSL",
    "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CLIENT_USERS": "shop",
    "KAFKA_CLIENT_PASSWORDS_FILE": "/run/secrets/passwords",
    "KAFKA_INTER_BROKER_USER": "broker",
    "KAFKA_INTER_BROKER_PASSWORD": "one",
    "KAFKA_CONTROLLER_USER": "controller",
    "KAFKA_CONTROLLER_PASSWORD": "two",
    "KAFKA_CERTIFICATE_PASSWORD": "three",
    "KAFKA_TLS_TYPE": "PEM",
    "KAFKA_TLS_CLIENT_AUTH": "requested",
    "KAFKA_TLS_INTERNAL_CLIENT_AUTH": "none",
    "KAFKA_KRAFT_CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk",
    "KAFKA_CREATE_TOPICS": "orders:1:1;prices:1:1",
    "KAFKA_CREATE_TOPICS_SEPARATOR": ";",
    "KAFKA_LOG4J_ROOT_LOGLEVEL": "WARN",
    "STORAGE_FORMAT_ARGS": "--standalone",
}
_LEGACY_BROKER = {
    "MINIKAFKA_IMAGE": "1",
    "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk",
    "KAFKA_ADVERTISED_HOST_NAME": "kafka",
    "KAFKA_ADVERTISED_PORT": "19092",
    "KAFKA_PORT": "29092",
}
_REGISTRY = {
    "SCHEMA_REGISTRY_LISTENERS": "http://0.0.0.0:8085",
    "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS": "kafka:9092",
    "SCHEMA_REGISTRY_KAFKASTORE_TOPIC": "schemas",
    "SCHEMA_REGISTRY_AUTHENTICATION_METHOD": "NONE",
    "SCHEMA_REGISTRY_SCHEMA_COMPATIBILITY_LEVEL": "full",
    "SCHEMA_REGISTRY_KAFKASTORE_TOPIC_REPLICATION_FACTOR": "2",
    **{f"SCHEMA_REGISTRY_KAFKASTORE_{name}": value for name, value in _CLIENT.items()},
}
_CONSOLE = {
    "SERVER_PORT": "8085",
    "KAFKA_CLUSTERS_0_BOOTSTRAPSERVERS": "kafka:9092",
    "KAFKA_CLUSTERS_0_READONLY": "true",
    "KAFKA_CLUSTERS_0_SSL_TRUSTSTORELOCATION": "/trust.jks",
    "KAFKA_CLUSTERS_0_SSL_TRUSTSTOREPASSWORD": "one",
    "KAFKA_CLUSTERS_0_SCHEMAREGISTRY": "http://registry:8081",
    "KAFKA_CLUSTERS_0_SCHEMAREGISTRYAUTH_USERNAME": "shop",
    "KAFKA_CLUSTERS_0_SCHEMAREGISTRYAUTH_PASSWORD": "two",
    **{f"KAFKA_CLUSTERS_0_PROPERTIES_{name}": value for name, value in _CLIENT.items()},
}


def variables() -> set[Entry]:
    found = {Entry(f"variable {name}") for name in _in_manual() & _in_source()}
    for react, example in (
        (_node_settings, _BROKER),
        (_node_settings, _LEGACY_BROKER),
        (_launch, _REGISTRY),
        (_launch, _CONSOLE),
    ):
        for name in _effective(react, example):
            found |= {Entry(f"variable {name}"), Entry(f"variable {name}", "takes effect")}
    return found


def _in_manual() -> set[str]:
    """The manual has no list of all variables, so take each word that looks like one."""
    text = " ".join(page.read_text(encoding="utf-8") for page in (ROOT / "docs").rglob("*.md"))
    names = set(re.findall(rf"\b{_NAME}\b", text))
    return {name for name in names if _VARIABLE.fullmatch(name)}


def product_source() -> str:
    paths = [*(ROOT / "minikafka").rglob("*.py"), *(ROOT / "clients").rglob("*.py")]
    return " ".join(path.read_text(encoding="utf-8") for path in paths)


def defined_twice(source: str) -> set[str]:
    counts = Counter(_STRING.findall(source))
    return {name for name, count in counts.items() if count > 1 and _VARIABLE.fullmatch(name)}


def _in_source() -> set[str]:
    """Return the strings in capitals, and the names that the image's start script assembles."""
    start = (ROOT / "container/root/usr/local/bin/minikafka-start").read_text(encoding="utf-8")
    computed = " ".join(re.findall(r"(?m)^for name in (.*); do\n +command=\$.name._COMMAND", start))
    return {*_STRING.findall(product_source()), *(f"{name}_COMMAND" for name in computed.split())}


def _effective(
    react: Callable[[Mapping[str, str]], object], example: Mapping[str, str]
) -> Iterator[str]:
    """Yield the variables of `example` without which `react` fails or gives another result."""
    complete = react(example)
    for name in example:
        try:
            if react({key: value for key, value in example.items() if key != name}) != complete:
                yield name
        except SettingError, UsageError:
            yield name


class _ImageFiles(LocalFiles):
    """A container that has only secrets and Bitnami's certificates."""

    def exists(self, path: str) -> bool:
        return path.startswith(("/run/secrets/", "/bitnami/kafka/config/certs/"))

    def read(self, path: str) -> str:
        return "1"

    def is_writable(self, directory: str) -> bool:
        return True

    def mount_table(self) -> str:
        return ""


def _node_settings(environ: Mapping[str, str]) -> object:
    found = translate(environ, Sources(None, {}, {}, {}, {}), _ImageFiles())
    return found.values, found.cluster_id, found.format_arguments


def _launch(environ: Mapping[str, str]) -> object:
    command, settings, _ = choose([], environ, lambda: False, lambda _: False)
    return command, settings

"""Translates the variables of the kafka-ui image into `minikafka console`."""

import re
from collections.abc import Callable
from typing import Final

from minikafka.cli.commands.start_container.variables import (
    JVM_VARIABLES,
    Launch,
    Variables,
    connection,
    ignoring,
)
from minikafka.cli.exits import UsageError

_CLUSTER: Final = "KAFKA_CLUSTERS_0_"
_REGISTRY: Final = f"{_CLUSTER}SCHEMAREGISTRY"
_PREFIXES: Final = (
    "AUTH_",
    "DYNAMIC_CONFIG_",
    "KAFKA_CLUSTERS_",
    "OAUTH2_",
    "RBAC_",
    "SERVER_",
    "SPRING_",
)
#: The console never connects to these systems, so their security settings protect nothing.
_OTHER_SYSTEMS: Final = r"KAFKA_CLUSTERS_([1-9]|0_(JMX|KAFKACONNECT|KSQLDB|METRICS|ZOOKEEPER))"
_DYNAMIC_CONFIG: Final = "/etc/kafkaui/dynamic_config.yaml"
_ADVICE: Final = (
    "The console has no users, roles, masking or HTTPS, and is protected by the token in "
    "MINIKAFKA_CONSOLE_TOKEN. If that is enough, set the container's command to "
    "`minikafka console -b HOST:PORT --host 0.0.0.0 --port 8080`."
)


def console_launch(variables: Variables, exists: Callable[[str], bool]) -> Launch:
    """Return how to start the console. Raises `UsageError` if it cannot replace kafka-ui."""
    file = variables.take("DYNAMIC_CONFIG_PATH") or _DYNAMIC_CONFIG
    if exists(file):
        raise UsageError(f"the console does not read kafka-ui's settings in {file}. {_ADVICE}")
    name = f"{_CLUSTER}BOOTSTRAPSERVERS"
    servers = variables.take(name, f"{_CLUSTER}BOOTSTRAP_SERVERS")
    settings = connection(
        name, servers, variables.take_client_security(f"{_CLUSTER}PROPERTIES_"), _ADVICE
    )
    settings |= _registry_settings(variables)
    settings = _trust_store(variables, settings) | settings
    host, port = variables.take("SERVER_ADDRESS"), variables.take("SERVER_PORT")
    command = ["minikafka", "console", f"--host={host or '0.0.0.0'}", f"--port={port or 8080}"]
    if variables.take_flag(f"{_CLUSTER}READONLY"):
        command.append("--read-only")
    unused = variables.find("|".join((*_PREFIXES, *JVM_VARIABLES)))
    variables.refuse_security((n for n in unused if not re.match(_OTHER_SYSTEMS, n)), _ADVICE)
    return Launch(command, settings, ignoring(unused))


def _registry_settings(variables: Variables) -> dict[str, str]:
    url = variables.take(_REGISTRY)
    if not url:
        return {}
    settings = {"schema.registry.url": url if "://" in url else f"http://{url}"}
    if user := variables.take(f"{_REGISTRY}AUTH_USERNAME"):
        settings["basic.auth.user.info"] = f"{user}:{variables.take(f'{_REGISTRY}AUTH_PASSWORD')}"
    for part in ("location", "password"):
        if value := variables.take(f"{_REGISTRY}SSL_KEYSTORE{part.upper()}"):
            settings[f"schema.registry.ssl.keystore.{part}"] = value
    return settings


def _trust_store(variables: Variables, settings: dict[str, str]) -> dict[str, str]:
    """Apply the cluster's trust store to each connection that uses TLS."""
    prefixes = []
    if settings.get("security.protocol", "").upper().endswith("SSL"):
        prefixes.append("")
    if settings.get("schema.registry.url", "").lower().startswith("https:"):
        prefixes.append("schema.registry.")
    found: dict[str, str] = {}
    for part in ("location", "password") if prefixes else ():
        if value := variables.take(f"{_CLUSTER}SSL_TRUSTSTORE{part.upper()}"):
            found |= {f"{prefix}ssl.truststore.{part}": value for prefix in prefixes}
    return found

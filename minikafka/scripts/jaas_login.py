"""Reads a client's login from the JAAS file that `KAFKA_OPTS` names, as Kafka's tools do."""

from __future__ import annotations

from collections.abc import Mapping

from minikafka.cli.exits import UsageError
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.sasl.configuration import JaasFile
from minikafka.server.settings.keys.sasl import system_properties


def jaas_login(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the SDK's arguments for the user in the file's `KafkaClient` section, if any."""
    try:
        entries = JaasFile(system_properties(environment)).section("KafkaClient")
    except SecurityConfigError as error:
        raise UsageError(str(error)) from None
    options = entries[0].options if entries else {}
    return {f"sasl_{name}": options[name] for name in ("username", "password") if name in options}

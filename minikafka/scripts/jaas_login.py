"""Reads a client's SASL credentials from the JAAS file named in `KAFKA_OPTS`, as Kafka's tools
do.
"""

from collections.abc import Mapping

from minikafka.cli.exits import UsageError
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.sasl.configuration import JaasFile
from minikafka.server.settings.keys.sasl import system_properties


def jaas_login(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the SASL user name and password from the `KafkaClient` section of the JAAS file, as
    SDK arguments. Return an empty dictionary if there is no such section.
    """
    try:
        entries = JaasFile(system_properties(environment)).section("KafkaClient")
    except SecurityConfigError as error:
        raise UsageError(str(error)) from None
    options = entries[0].options if entries else {}
    return {f"sasl_{name}": options[name] for name in ("username", "password") if name in options}

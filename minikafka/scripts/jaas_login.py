"""Reads a client's login from the JAAS file that `KAFKA_OPTS` names, as Kafka's tools do."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.server.node.configuration_files import read_text
from minikafka.server.security.sasl.jaas import JaasError, read_sections
from minikafka.server.settings.keys.sasl import JAAS_FILE, system_properties
from minikafka.server.settings.text_file import TextFileError

_SECTION: Final = "KafkaClient"


def jaas_login(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the SDK's arguments for the user in the file's `KafkaClient` section, if any.

    Raises UsageError if the file is malformed, and OSError if it cannot be read.
    """
    properties = system_properties(environment)
    # Java also accepts `-Dname==FILE` and a `file:` URL.
    path = properties.get(JAAS_FILE, "").removeprefix("=").removeprefix("file:")
    if not path:
        return {}
    try:
        entries = read_sections(read_text(path), properties).get(_SECTION)
    except (JaasError, TextFileError) as error:
        raise UsageError(f"cannot read the JAAS file {path}: {error}") from None
    options = entries[0].options if entries else {}
    return {f"sasl_{name}": options[name] for name in ("username", "password") if name in options}

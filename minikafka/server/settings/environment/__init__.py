"""Translates the environment variables of Kafka's container images into plain settings.

`translation.translate` is the entry point. A node imports it only if `has_variables` is true, so
that a node without such variables starts as fast as possible.

See docs/design/platforms.md#container-images.
"""

from collections.abc import Iterable
from typing import Final

from minikafka.text.variables import EXTRA_ARGS_VARIABLE

IN_IMAGE: Final = "MINIKAFKA_IMAGE"
"""The variable that the Dockerfile sets. It selects the directories and ports of a container."""
FORMAT_VARIABLE: Final = "STORAGE_FORMAT_ARGS"
"""The variable with the options of `kafka-storage format` for a new node."""
ADVERTISED_VARIABLE: Final = "KAFKA_ADVERTISED_LISTENERS"
CLUSTER_ID_VARIABLE: Final = "CLUSTER_ID"
PLAINTEXT_VARIABLE: Final = "ALLOW_PLAINTEXT_LISTENER"
HEALTH_FILE: Final = "/dev/shm/minikafka-health"
"""The file that gives the image's health check and the doctor the address of /readyz and /metrics.
Its directory is writable even in a read-only container, and is emptied when the container restarts.
"""

_PREFIXES: Final = ("KAFKA_", "CONFLUENT_", "BITNAMI_", "JMX_", "LOG4J_")
_OTHERS: Final = (
    PLAINTEXT_VARIABLE,
    "BROKER_ID_COMMAND",
    CLUSTER_ID_VARIABLE,
    "CUSTOM_INIT_SCRIPT",
    EXTRA_ARGS_VARIABLE,
    "HOSTNAME_COMMAND",
    "PORT_COMMAND",
    "RACK_COMMAND",
    FORMAT_VARIABLE,
)


def is_image_variable(name: str) -> bool:
    """Return whether one of Kafka's images would read an environment variable with this name."""
    return name.startswith(_PREFIXES) or name in _OTHERS


def has_variables(names: Iterable[str]) -> bool:
    """Return whether any of the environment variables in `names` belongs to a Kafka container
    image, including minikafka's own.
    """
    return any(name == IN_IMAGE or is_image_variable(name) for name in names)

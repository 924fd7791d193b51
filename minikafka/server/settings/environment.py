"""Converts `KAFKA_*` environment variables to settings, as the apache/kafka container image does.

`KAFKA_LOG_RETENTION_MS` sets `log.retention.ms`. The prefix is removed, `_` becomes a dot, `__` an
underscore, and `___` a hyphen. Confluent's images swap the last two, which occur only in the names
of listeners and mechanisms.

The environment also contains unrelated variables, such as `KAFKA_HOME` or the `KAFKA_PORT` of a
Kubernetes service named kafka. A variable that matches no key is therefore ignored silently, unless
it is similar enough to a key to be a likely typo.
"""

from collections.abc import Mapping
from typing import Final

from minikafka.server.settings.broker import unknown_keys

PREFIX: Final = "KAFKA_"

#: Variables that Kafka's scripts and images use for other purposes than broker settings.
_SCRIPT_VARIABLES: Final = frozenset(
    {
        "KAFKA_CLUSTER_ID",
        "KAFKA_DEBUG",
        "KAFKA_HOME",
        "KAFKA_JMX_HOSTNAME",
        "KAFKA_JMX_PORT",
        "KAFKA_MODE",
        "KAFKA_USER",
        "KAFKA_VERSION",
    }
)

#: Variables of the images that name a file, each with the key that receives the file's path or
#: content.
STORE_VARIABLES: Final = {
    "KAFKA_SSL_KEYSTORE_FILENAME": "ssl.keystore.location",
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "ssl.keystore.password",
    "KAFKA_SSL_KEY_CREDENTIALS": "ssl.key.password",
    "KAFKA_SSL_TRUSTSTORE_FILENAME": "ssl.truststore.location",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "ssl.truststore.password",
}


def key_of(variable: str) -> str | None:
    """Return the name of the setting that a `KAFKA_*` environment variable maps to, or None if the
    variable serves another purpose. The name is not checked against the known settings.
    """
    if not variable.startswith(PREFIX) or variable in _SCRIPT_VARIABLES | STORE_VARIABLES.keys():
        return None
    if variable.endswith("_OPTS") or "LOG4J" in variable or variable.startswith("KAFKA_DEBUG_"):
        return None
    name = variable.removeprefix(PREFIX).lower()
    # Replace the longest runs first. Capital letters are safe placeholders, because the name is
    # lowercase.
    key = name.replace("___", "H").replace("__", "U").replace("_", ".")
    return key.replace("H", "-").replace("U", "_")


def from_environment(
    environ: Mapping[str, str],
) -> tuple[dict[str, str], list[tuple[str, str | None]]]:
    """Convert the `KAFKA_*` environment variables to settings.

    Return a dict of the known settings, and a list with a (variable, suggested setting) pair for
    each variable that is probably misspelled.
    """
    variables = {key: name for name in sorted(environ) if (key := key_of(name)) is not None}
    found = {key: environ[variable] for key, variable in variables.items()}
    unknown = unknown_keys(found)
    for key, _ in unknown:
        del found[key]
    misspelt = [(variables[key], meant) for key, meant in unknown if meant is not None]
    return found, list(misspelt)

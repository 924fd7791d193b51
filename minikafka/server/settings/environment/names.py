"""Finds the setting that an environment variable stands for.

`KAFKA_LOG_RETENTION_MS` and Bitnami's `KAFKA_CFG_LOG_RETENTION_MS` set `log.retention.ms`. The
prefix is removed, `_` becomes a dot, `__` an underscore, and `___` a hyphen.
"""

import re
from collections.abc import Collection
from typing import Final

from minikafka.server.settings.broker import find_setting

BITNAMI_PREFIX: Final = "KAFKA_CFG_"

# Several tables and rules use these variables.
KAFKA_BROKER_PASSWORD: Final = "KAFKA_BROKER_PASSWORD"
KAFKA_BROKER_USER: Final = "KAFKA_BROKER_USER"
KAFKA_CERTIFICATE_PASSWORD: Final = "KAFKA_CERTIFICATE_PASSWORD"
KAFKA_CLIENT_LISTENER_NAME: Final = "KAFKA_CLIENT_LISTENER_NAME"
KAFKA_CLIENT_PASSWORDS: Final = "KAFKA_CLIENT_PASSWORDS"
KAFKA_CLIENT_USERS: Final = "KAFKA_CLIENT_USERS"
KAFKA_CLUSTER_ID: Final = "KAFKA_CLUSTER_ID"
KAFKA_INITIAL_CONTROLLERS: Final = "KAFKA_INITIAL_CONTROLLERS"
KAFKA_KRAFT_CLUSTER_ID: Final = "KAFKA_KRAFT_CLUSTER_ID"
KAFKA_MOUNTED_CONF_DIR: Final = "KAFKA_MOUNTED_CONF_DIR"
KAFKA_TLS_CLIENT_AUTH: Final = "KAFKA_TLS_CLIENT_AUTH"
KAFKA_TLS_TRUSTSTORE_FILE: Final = "KAFKA_TLS_TRUSTSTORE_FILE"
KAFKA_TLS_TYPE: Final = "KAFKA_TLS_TYPE"

#: Variables of the images that name a file, each with the key that receives the file's path or
#: content.
STORE_VARIABLES: Final = {
    "KAFKA_SSL_KEYSTORE_FILENAME": "ssl.keystore.location",
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "ssl.keystore.password",
    "KAFKA_SSL_KEY_CREDENTIALS": "ssl.key.password",
    "KAFKA_SSL_TRUSTSTORE_FILENAME": "ssl.truststore.location",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "ssl.truststore.password",
}

#: Variables that Kafka's scripts and images use for other purposes than broker settings.
_SCRIPT_VARIABLES: Final = frozenset(
    {
        KAFKA_CLUSTER_ID,
        "KAFKA_DEBUG",
        "KAFKA_HOME",
        "KAFKA_JMX_HOSTNAME",
        "KAFKA_JMX_PORT",
        "KAFKA_MODE",
        "KAFKA_USER",
        "KAFKA_VERSION",
        *STORE_VARIABLES,
    }
)

#: Older names that Bitnami's image still accepts.
BITNAMI_ALIASES: Final = {
    "KAFKA_LOGS_DIRS": "log.dirs",
    "KAFKA_MAX_MESSAGE_BYTES": "message.max.bytes",
    "KAFKA_SEGMENT_BYTES": "log.segment.bytes",
}

_OF_LISTENER: Final = "listener.name."
_MECHANISMS: Final = ("", "plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "gssapi")
_SEPARATORS: Final = re.compile(r"[-_.]+")


def key_of(variable: str, listeners: Collection[str] = ()) -> str | None:
    """Return the name of the setting that an environment variable maps to, or None if the variable
    serves another purpose. The name is not checked against the known settings.

    `listeners` holds the node's listener names, which may occur in the name of a setting.
    """
    if not variable.startswith("KAFKA_") or variable in _SCRIPT_VARIABLES:
        return None
    if variable.endswith("_OPTS") or "LOG4J" in variable or variable.startswith("KAFKA_DEBUG_"):
        return None
    name = variable.removeprefix(BITNAMI_PREFIX).removeprefix("KAFKA_").lower()
    # Replace the longest runs first. Capital letters are safe placeholders, because the name is
    # lowercase.
    key = name.replace("___", "H").replace("__", "U").replace("_", ".")
    key = key.replace("H", "-").replace("U", "_")
    return _key_of_listener(key, listeners) if key.startswith(_OF_LISTENER) else key


def _key_of_listener(key: str, listeners: Collection[str]) -> str:
    """Restore the underscores and hyphens in the listener name and the SASL mechanism of a
    `listener.name.…` setting that was derived from an environment variable.

    Container images encode these characters differently, so dots, underscores and hyphens are
    treated as equal. Otherwise a listener such as `SASL_SSL` could start without its settings.
    """
    dotted = _SEPARATORS.sub(".", key)
    for listener in sorted(listeners, key=len, reverse=True):
        for mechanism in _MECHANISMS:
            prefix = f"{_OF_LISTENER}{listener.lower()}.{mechanism}".removesuffix(".") + "."
            rest = dotted.removeprefix(_SEPARATORS.sub(".", prefix))
            if rest != dotted and find_setting(rest) is not None:
                return prefix + rest
    return key

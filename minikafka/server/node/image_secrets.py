"""Supports the key store variables of the apache/kafka and confluentinc/cp-kafka images.

For example, `KAFKA_SSL_KEYSTORE_FILENAME` names a file in /etc/kafka/secrets, and
`KAFKA_SSL_KEYSTORE_CREDENTIALS` names a file that holds its password. In those container images, a
script converts the variables to settings.
"""

import os
from collections.abc import Mapping
from typing import Final, NamedTuple

from minikafka.server.node.configuration_files import read_text
from minikafka.server.settings.environment import ADVERTISED_VARIABLE
from minikafka.server.settings.environment.names import STORE_VARIABLES, key_of

SECRETS: Final = "/etc/kafka/secrets"


class ImageSecrets(NamedTuple):
    """The settings that come from key store and trust store environment variables, such as
    `KAFKA_SSL_KEYSTORE_FILENAME`.

    If a variable names a file that does not exist, the setting is in `missing` instead of `values`,
    with the text `VARIABLE=PATH`. The node fails at startup if a listener needs such a file.
    """

    values: dict[str, str]
    missing: dict[str, str]


def image_secrets(environ: Mapping[str, str], directory: str = SECRETS) -> ImageSecrets:
    """Convert the key store and trust store environment variables of the Kafka container images,
    such as `KAFKA_SSL_KEYSTORE_FILENAME`, to broker settings.

    The startup script of the container images reads these variables only if an advertised
    listener's name ends in `SSL`. It reads the trust store variables only if client certificates
    are requested. In the cases that the script ignores, this function uses a variable only if no
    other variable defines the same setting. Raises `OSError` or `TextFileError` if a password file
    exists but cannot be read.
    """
    has_tls = "SSL://" in environ.get(ADVERTISED_VARIABLE, "")
    asks_clients = environ.get("KAFKA_SSL_CLIENT_AUTH") in ("required", "requested")
    found = ImageSecrets({}, {})
    for variable, key in STORE_VARIABLES.items():
        is_binding = has_tls and (asks_clients or "truststore" not in key)
        if not environ.get(variable) or (not is_binding and key in map(key_of, environ)):
            continue
        path, is_store = _path(directory, environ[variable]), key.endswith(".location")
        if os.access(path, os.F_OK):
            found.values[key] = path if is_store else read_text(path).rstrip("\r\n")
        else:
            # A password may have been given instead of its file, so show only an absolute path.
            is_shown = is_store or _is_absolute(environ[variable])
            found.missing[key] = f"{variable}={path if is_shown else f'{directory}/[hidden]'}"
    # Without its store, a password would only cause another error.
    for store in ("ssl.keystore", "ssl.truststore"):
        if f"{store}.location" in found.missing:
            found.values.pop(f"{store}.password", None)
    return found


def _path(directory: str, name: str) -> str:
    """Return the path of the file `name` in the secrets directory. If `name` is an absolute path
    that does not exist below that directory, return it unchanged, for use outside containers.
    """
    within = f"{directory}/{name}"
    return name if _is_absolute(name) and not os.access(within, os.F_OK) else within


def _is_absolute(path: str) -> bool:
    return path.startswith("/") or os.path.isabs(path)

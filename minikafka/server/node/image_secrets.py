"""Supports the key store variables of the apache/kafka and confluentinc/cp-kafka images.

For example, `KAFKA_SSL_KEYSTORE_FILENAME` names a file in /etc/kafka/secrets, and
`KAFKA_SSL_KEYSTORE_CREDENTIALS` names a file that holds its password. In those container images, a
script converts the variables to settings.
"""

import os
from collections.abc import Mapping
from typing import Final

from minikafka.server.node.configuration_files import read_text
from minikafka.server.settings.environment import STORE_VARIABLES, key_of

SECRETS: Final = "/etc/kafka/secrets"


def image_secrets(environ: Mapping[str, str], directory: str = SECRETS) -> dict[str, str]:
    """Convert the key store and trust store environment variables of the Kafka container images,
    such as `KAFKA_SSL_KEYSTORE_FILENAME`, to broker settings.

    The startup script of the container images reads these variables only if an advertised
    listener's name ends in `SSL`. It reads the trust store variables only if client certificates
    are requested. In the cases that the script ignores, this function uses a variable only if the
    file that it names exists and no other variable defines the same setting. Raises `OSError` or
    `TextFileError` if a password file cannot be read.
    """
    has_tls = "SSL://" in environ.get("KAFKA_ADVERTISED_LISTENERS", "")
    asks_clients = environ.get("KAFKA_SSL_CLIENT_AUTH") in ("required", "requested")
    found = {}
    for variable, key in STORE_VARIABLES.items():
        if not environ.get(variable):
            continue
        path = _path(directory, environ[variable])
        is_binding = has_tls and (asks_clients or "truststore" not in key)
        if is_binding or (os.access(path, os.F_OK) and key not in map(key_of, environ)):
            found[key] = path if key.endswith(".location") else read_text(path).rstrip("\r\n")
    return found


def _path(directory: str, name: str) -> str:
    """Return the path of the file `name` in the secrets directory. If `name` is an absolute path
    that does not exist below that directory, return it unchanged, for use outside containers.
    """
    within = f"{directory}/{name}"
    return name if name.startswith("/") and not os.access(within, os.F_OK) else within

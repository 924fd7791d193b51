"""The variables by which the images apache/kafka and confluentinc/cp-kafka name stores.

`KAFKA_SSL_KEYSTORE_FILENAME` names a file in /etc/kafka/secrets, `KAFKA_SSL_KEYSTORE_CREDENTIALS`
one that holds its password, and so on. In the images a script makes settings of them.
"""

import os
from collections.abc import Mapping
from typing import Final

from minikafka.server.node.configuration_files import read_text
from minikafka.server.settings.environment import STORE_VARIABLES, key_of

SECRETS: Final = "/etc/kafka/secrets"


def image_secrets(environ: Mapping[str, str], directory: str = SECRETS) -> dict[str, str]:
    """The settings that these variables stand for. Raises OSError, TextFileError.

    The script reads them only if an advertised listener is called `…SSL`, and those of the trust
    store only if clients are asked for certificates. Where it would not, they fill in what no
    other variable says, if their file is there.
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
    """Outside a container a whole path is of more use."""
    within = f"{directory}/{name}"
    return name if name.startswith("/") and not os.access(within, os.F_OK) else within

"""Translates the environment variables that are specific to Bitnami's Kafka image into settings.
This covers secrets in files, KRaft defaults and TLS.
"""

from collections.abc import Iterable
from typing import Final

from minikafka.server.settings.broker import is_known
from minikafka.server.settings.environment import PLAINTEXT_VARIABLE
from minikafka.server.settings.environment.draft import Draft, VariableError
from minikafka.server.settings.environment.names import (
    BITNAMI_PREFIX,
    KAFKA_BROKER_PASSWORD,
    KAFKA_BROKER_USER,
    KAFKA_CERTIFICATE_PASSWORD,
    KAFKA_CLIENT_LISTENER_NAME,
    KAFKA_CLIENT_PASSWORDS,
    KAFKA_CLIENT_USERS,
    KAFKA_CLUSTER_ID,
    KAFKA_INITIAL_CONTROLLERS,
    KAFKA_KRAFT_CLUSTER_ID,
    KAFKA_MOUNTED_CONF_DIR,
    KAFKA_TLS_CLIENT_AUTH,
    KAFKA_TLS_TRUSTSTORE_FILE,
    KAFKA_TLS_TYPE,
    key_of,
)
from minikafka.text.variables import KAFKA_OPTS_VARIABLE

CONFIG: Final = "/opt/bitnami/kafka/config"
_MOUNTED_CONFIG: Final = "/bitnami/kafka/config"

#: The variables that ask for authentication or encryption.
SECURITY_VARIABLES: Final = (
    KAFKA_BROKER_PASSWORD,
    KAFKA_BROKER_USER,
    KAFKA_CERTIFICATE_PASSWORD,
    KAFKA_CLIENT_PASSWORDS,
    KAFKA_CLIENT_USERS,
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    KAFKA_TLS_CLIENT_AUTH,
    KAFKA_TLS_TRUSTSTORE_FILE,
    KAFKA_TLS_TYPE,
)
_OWN_VARIABLES: Final = (
    *SECURITY_VARIABLES,
    PLAINTEXT_VARIABLE,
    "BITNAMI_DEBUG",
    KAFKA_CLIENT_LISTENER_NAME,
    "KAFKA_ENABLE_KRAFT",
    KAFKA_INITIAL_CONTROLLERS,
    KAFKA_KRAFT_CLUSTER_ID,
    KAFKA_MOUNTED_CONF_DIR,
)


def has_bitnami_variables(names: Iterable[str]) -> bool:
    """Return whether any environment variable in `names` is specific to Bitnami's Kafka image."""
    return any(name.startswith(BITNAMI_PREFIX) or name in _OWN_VARIABLES for name in names)


def read_secret_files(draft: Draft) -> None:
    """Replace each variable `NAME_FILE` by the variable `NAME` with the content of that file.

    Raises `VariableError` if a file is unreadable or empty. Bitnami's image would fall back to its
    publicly known passwords instead.
    """
    for variable, path in list(draft.variables.items()):
        name = variable.removesuffix("_FILE")
        is_supported = name in (*_OWN_VARIABLES, KAFKA_CLUSTER_ID, KAFKA_OPTS_VARIABLE)
        if name == variable or not path or not (is_supported or _is_setting(name)):
            continue
        try:
            text = draft.files.read(path).rstrip("\r\n")
        except OSError as error:
            # The value is not shown, because it may be the secret instead of its path.
            raise VariableError(variable, f"cannot read the file: {error.strerror}") from None
        if not text:
            raise VariableError(variable, f"the file {path} is empty")
        del draft.variables[variable]
        draft.variables[name] = text
        draft.unused = draft.unused - {variable} | {name}


def _is_setting(variable: str) -> bool:
    key = key_of(variable)
    return variable.startswith(BITNAMI_PREFIX) and key is not None and is_known(key)


def mounted_directory(draft: Draft) -> str:
    """Return the directory in which users of Bitnami's image mount their own configuration
    files.
    """
    return draft.take(KAFKA_MOUNTED_CONF_DIR) or _MOUNTED_CONFIG


def mounted_settings(draft: Draft) -> str:
    """Return the path at which users of Bitnami's image can mount a server.properties file. If that
    file exists, it is used instead of the settings in environment variables.
    """
    return f"{mounted_directory(draft)}/server.properties"


def derive_quorum(draft: Draft) -> None:
    """Fill in the unset KRaft quorum and listener settings as Bitnami's image does, from its
    defaults and from `KAFKA_INITIAL_CONTROLLERS`.
    """
    values = draft.values
    if "controller.quorum.voters" not in values and (text := draft.take(KAFKA_INITIAL_CONTROLLERS)):
        # Each entry is id@host:port:directory-id.
        voters = (entry.strip().rpartition(":")[0] for entry in text.split(","))
        values["controller.quorum.voters"] = ",".join(voters)
        draft.warnings.append("KAFKA_INITIAL_CONTROLLERS forms a static quorum, not a dynamic one")
    if "process.roles" in values:
        values.setdefault("controller.listener.names", "CONTROLLER")
    own = [each for each in draft.listeners() if each.name == draft.controller_names[0]]
    if own and "process.roles" in values and not draft.controllers:
        values["controller.quorum.bootstrap.servers"] = f"localhost:{own[0].port}"
    names = {each.name for each in draft.client_listeners}
    has_default = "PLAINTEXT" in names or "security.inter.broker.protocol" in values
    if "INTERNAL" in names and not has_default:
        values.setdefault("inter.broker.listener.name", "INTERNAL")


def derive_tls(draft: Draft) -> None:
    """Configure the TLS listeners with the certificates that are mounted at the paths that
    Bitnami's image uses. Key stores and trust stores that are already configured are kept.
    """
    listeners = [each for each in draft.listeners() if each.security_protocol.endswith("SSL")]
    protocols = draft.values.get("listener.security.protocol.map", "").upper().replace(" ", "")
    calls_tls = any(
        f"{draft.controller_names[0]}:{each}" in protocols for each in ("SSL", "SASL_SSL")
    )
    if not (listeners or calls_tls) or _has_other_tls(draft):
        return
    kind = draft.take(KAFKA_TLS_TYPE).upper() or "JKS"
    if kind not in ("JKS", "PEM"):
        raise VariableError(KAFKA_TLS_TYPE, f"must be JKS or PEM, not {kind}")
    _client_auth(draft, [each.name for each in listeners])
    if not _has_store(draft, "ssl.keystore.location", "ssl.keystore.key"):
        _key_store(draft, kind)
    if not _has_store(draft, "ssl.truststore.location", "ssl.truststore.certificates"):
        path = draft.take(KAFKA_TLS_TRUSTSTORE_FILE)
        _store(
            draft, "ssl.truststore", kind, path or _certificate(draft, f"truststore.{kind.lower()}")
        )
    _store_passwords(draft, kind)


def _client_auth(draft: Draft, listener_names: list[str]) -> None:
    """Decide whether clients need a certificate, where the settings do not. By default they do."""
    if "ssl.client.auth" not in draft.values:
        draft.values["ssl.client.auth"] = draft.take(KAFKA_TLS_CLIENT_AUTH) or "required"
    for name in listener_names:
        key = f"listener.name.{name.lower()}.ssl.client.auth"
        if key not in draft.values and (text := draft.take(f"KAFKA_TLS_{name}_CLIENT_AUTH")):
            draft.values[key] = text


def _store_passwords(draft: Draft, kind: str) -> None:
    """Use the certificate's password for the key and for each JKS store that has none."""
    if password := draft.take(KAFKA_CERTIFICATE_PASSWORD):
        draft.values.setdefault("ssl.key.password", password)
        for store in ("ssl.keystore", "ssl.truststore") if kind == "JKS" else ():
            if f"{store}.location" in draft.values:
                draft.values.setdefault(f"{store}.password", password)


def _has_other_tls(draft: Draft) -> bool:
    """Return whether a key store is configured without Bitnami's TLS variables and directories.

    Compose files that were written for other images often contain a stray Bitnami variable. Such a
    variable must not activate Bitnami's default of requiring client certificates.
    """
    prefixes = ("KAFKA_CERTIFICATE_", "KAFKA_CFG_SSL_", "KAFKA_CFG_LISTENER", "KAFKA_TLS_")
    suffixes = ("ssl.keystore.location", "ssl.keystore.key")
    return (
        any(key.endswith(suffixes) for key in (*draft.values, *draft.missing_files))
        and not any(name.startswith(prefixes) for name in draft.variables)
        and not draft.first_file(f"{mounted_directory(draft)}/certs", f"{CONFIG}/certs")
    )


def _has_store(draft: Draft, *keys: str) -> bool:
    return any(key in draft.values or key in draft.missing_files for key in keys)


def _key_store(draft: Draft, kind: str) -> None:
    if kind == "JKS":
        _store(draft, "ssl.keystore", kind, _certificate(draft, "keystore.jks"))
        return
    key, chain = _certificate(draft, "keystore.key"), _certificate(draft, "keystore.pem")
    if absent := [path for path in (key, chain) if not draft.files.exists(path)]:
        _store(draft, "ssl.keystore", kind, absent[0])
        return
    draft.values.setdefault("ssl.keystore.type", kind)
    draft.values["ssl.keystore.key"] = draft.files.read(key)
    draft.values["ssl.keystore.certificate.chain"] = draft.files.read(chain)


def _store(draft: Draft, store: str, kind: str, path: str) -> None:
    if draft.files.exists(path):
        draft.values.setdefault(f"{store}.type", kind)
        draft.values[f"{store}.location"] = path
    else:
        draft.missing_files[f"{store}.location"] = f"the file {path} of KAFKA_TLS_TYPE={kind}"


def _certificate(draft: Draft, name: str) -> str:
    """Return the path of the file `kafka.<name>` in one of Bitnami's certificate directories. If
    the file exists in neither, return the path at which it should have been mounted.
    """
    paths = [f"{each}/certs/kafka.{name}" for each in (mounted_directory(draft), CONFIG)]
    return draft.first_file(*paths) or paths[0]

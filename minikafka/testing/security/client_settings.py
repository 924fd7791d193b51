"""Builds the settings that each client library needs to connect to a test cluster as
a given user.
"""

import ssl
from collections.abc import Callable
from importlib import import_module  # noqa: TID251  # The client library is optional.
from importlib.util import find_spec
from typing import Any, Final, NamedTuple

from minikafka.runtime.unpatched import real_time_ns
from minikafka.server.security.sasl.unsecured_tokens import UnsecuredLogin
from minikafka.server.settings.jaas_text import jaas_entry
from minikafka.testing.security.keys import Keys
from minikafka.testing.security.options import ClientListener

Settings = dict[str, Any]

PLAIN_DATA: Final = ("java", "librdkafka", "confluent-kafka")
"""The client libraries whose settings are all strings, and can therefore be returned over HTTP."""
_SUBJECT: Final = "unsecuredLoginStringClaim_sub"


class _Credentials(NamedTuple):
    """A user's connection details. A field is None if the cluster's security does not need it."""

    protocol: str = "PLAINTEXT"
    ca_file: str | None = None
    key_file: str | None = None
    mechanism: str | None = None
    user: str | None = None
    password: str | None = None
    token_user: str | None = None

    def token(self) -> str:
        """Create an unsigned OAuth token that is valid for an hour."""
        assert self.token_user is not None, "only OAUTHBEARER clusters use tokens"
        return UnsecuredLogin({_SUBJECT: self.token_user}).token(real_time_ns() // 1_000_000)


def client_settings(
    client: str,
    bootstrap: str,
    keys: Keys | None,
    listener: ClientListener,
    user: str,
    password: str | None = None,
) -> Settings:
    """Return the connection settings of the library `client` for `user`.

    `password` replaces the user's initial password. Raises ValueError for an unknown library or
    user.
    """
    if client not in _CLIENTS:
        raise ValueError(f"unknown client library {client!r}; use one of {', '.join(_CLIENTS)}")
    credentials = _Credentials() if keys is None else _credentials(keys, listener, user, password)
    settings = _CLIENTS[client](bootstrap, credentials)
    return {key: value for key, value in settings.items() if value is not None}


def _credentials(
    keys: Keys, listener: ClientListener, user: str, password: str | None
) -> _Credentials:
    options = keys.options
    options.require_user(user)
    ca_file = keys.ca_file if listener.has_tls else None
    key_file = keys.key_file(user) if listener.kind == "mtls" else None
    credentials = _Credentials(listener.protocol, ca_file, key_file, listener.mechanism)
    if listener.mechanism == "OAUTHBEARER":
        return credentials._replace(token_user=user)
    if listener.mechanism is not None:
        password = options.passwords[user] if password is None else password
        return credentials._replace(user=user, password=password)
    return credentials


def _sdk(bootstrap: str, credentials: _Credentials) -> Settings:
    """Return the keyword arguments that minikafka's own client library needs to connect to a test
    cluster. The bootstrap address is omitted, because it is a positional argument.
    """
    return {
        "security_protocol": credentials.protocol,
        "ssl_cafile": credentials.ca_file,
        "ssl_certfile": credentials.key_file,
        "sasl_mechanism": credentials.mechanism,
        "sasl_username": credentials.user,
        "sasl_password": credentials.password,
        "sasl_token_provider": credentials.token if credentials.token_user else None,
    }


def _librdkafka(bootstrap: str, credentials: _Credentials) -> Settings:
    return {
        "bootstrap.servers": bootstrap,
        "security.protocol": credentials.protocol,
        "ssl.ca.location": credentials.ca_file,
        "ssl.certificate.location": credentials.key_file,
        "ssl.key.location": credentials.key_file,
        "sasl.mechanism": credentials.mechanism,
        "sasl.username": credentials.user,
        "sasl.password": credentials.password,
        "enable.sasl.oauthbearer.unsecure.jwt": credentials.token_user and "true",
        "sasl.oauthbearer.config": credentials.token_user and f"principal={credentials.token_user}",
    }


def _java(bootstrap: str, credentials: _Credentials) -> Settings:
    given = {
        "username": credentials.user,
        "password": credentials.password,
        _SUBJECT: credentials.token_user,
    }
    options = {key: value for key, value in given.items() if value is not None}
    return {
        "bootstrap.servers": bootstrap,
        "security.protocol": credentials.protocol,
        "ssl.truststore.type": credentials.ca_file and "PEM",
        "ssl.truststore.location": credentials.ca_file,
        "ssl.keystore.type": credentials.key_file and "PEM",
        "ssl.keystore.location": credentials.key_file,
        "sasl.mechanism": credentials.mechanism,
        "sasl.jaas.config": credentials.mechanism and jaas_entry(credentials.mechanism, options),
    }


def _kafka_python(bootstrap: str, credentials: _Credentials) -> Settings:
    provider = None
    if credentials.token_user:
        module = "kafka.net.sasl.oauth" if find_spec("kafka.net") else "kafka.sasl.oauth"
        provider = _token_provider(module, lambda self: credentials.token())
    return _python_client(bootstrap, credentials, provider)


def _aiokafka(bootstrap: str, credentials: _Credentials) -> Settings:
    async def token(self: object) -> str:
        return credentials.token()

    provider = _token_provider("aiokafka.abc", token) if credentials.token_user else None
    return _python_client(bootstrap, credentials, provider)


def _python_client(bootstrap: str, credentials: _Credentials, token_provider: object) -> Settings:
    context = None
    if credentials.ca_file is not None:
        context = ssl.create_default_context(cafile=credentials.ca_file)
        if credentials.key_file is not None:
            context.load_cert_chain(credentials.key_file)
    return {
        "bootstrap_servers": bootstrap,
        "security_protocol": credentials.protocol,
        "ssl_context": context,
        "sasl_mechanism": credentials.mechanism,
        "sasl_plain_username": credentials.user,
        "sasl_plain_password": credentials.password,
        "sasl_oauth_token_provider": token_provider,
    }


def _token_provider(module: str, token: Callable[[Any], object]) -> object:
    """Create a token provider that derives from `AbstractTokenProvider` in `module`.

    aiokafka and kafka-python each require an instance of their own abstract class.
    """
    abstract = import_module(module).AbstractTokenProvider
    return type(abstract)("TokenProvider", (abstract,), {"token": token})()


_CLIENTS: Final = {
    "sdk": _sdk,
    "confluent-kafka": _librdkafka,
    "librdkafka": _librdkafka,
    "aiokafka": _aiokafka,
    "kafka-python": _kafka_python,
    "java": _java,
}

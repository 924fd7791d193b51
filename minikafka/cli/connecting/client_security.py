"""Converts the TLS and SASL settings of the Java client and librdkafka into SDK arguments."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from minikafka.cli.exits import UsageError
from minikafka.runtime.system import path_of_file_url
from minikafka.wording import with_setting_names
from minikafka_client import ConfigError, TokenProvider
from minikafka_client.options.translation import translate
from minikafka_client.security.settings import SecurityOptions

SECURITY_ARGUMENTS: Final = frozenset(SecurityOptions.__annotations__)
_TOKEN_URL: Final = "sasl.oauthbearer.token.endpoint.url"
_JAVA_LOGIN: Final = ("sasl.jaas.config", "sasl.login.callback.handler.class")


def is_security_key(key: str) -> bool:
    """Return whether a client setting configures TLS or SASL."""
    return key.startswith(("security.", "ssl.", "sasl."))


def security_arguments(settings: Mapping[str, str]) -> dict[str, Any]:
    """Convert TLS and SASL settings to SDK arguments. Raises UsageError for invalid settings."""
    ours = dict(settings)
    arguments: dict[str, Any] = {}
    if _TOKEN_URL in ours:
        arguments["sasl_token_provider"] = _token_file(ours.pop(_TOKEN_URL))
        ours = {key: value for key, value in ours.items() if key not in _JAVA_LOGIN}
    try:
        return arguments | translate("command", SECURITY_ARGUMENTS, ours)
    except ConfigError as error:
        raise UsageError(with_setting_names(str(error))) from None


def _token_file(url: str) -> TokenProvider:
    if not url.startswith("file:"):
        raise UsageError(
            f"{_TOKEN_URL} must be a file:///PATH URL; write the token to a file first"
        )
    path = Path(path_of_file_url(unquote(urlsplit(url).path)))

    async def read() -> str:
        # The file is small and local, and is read once per connection.
        return path.read_text(encoding="utf-8")  # noqa: ASYNC240

    return read

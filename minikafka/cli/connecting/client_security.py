"""Converts the TLS and SASL settings of the Java client and librdkafka into SDK arguments."""

from collections.abc import Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from minikafka.cli.connecting.java_stores import JAVA_KEYS, tls_arguments
from minikafka.cli.exits import UsageError
from minikafka.runtime.system import path_of_file_url
from minikafka.text.text_file import TextFileError, decode_text
from minikafka.text.wording import SETTING_OF_ARGUMENT, with_setting_names
from minikafka_client import ConfigError, TokenProvider
from minikafka_client.options.aliases import CONVERTED, REFUSED
from minikafka_client.options.translation import sdk_name, translate
from minikafka_client.security.settings import SecurityOptions

SECURITY_ARGUMENTS: Final = frozenset(SecurityOptions.__annotations__)
_TOKEN_URL: Final = "sasl.oauthbearer.token.endpoint.url"
_JAVA_LOGIN: Final = ("sasl.jaas.config", "sasl.login.callback.handler.class")
_WITHOUT_EFFECT: Final = (
    "sasl.kerberos.",
    "sasl.login.connect.",
    "sasl.login.read.",
    "sasl.login.refresh.",
    "sasl.login.retry.",
)
"""The prefixes of settings that only tune Kerberos or the requests to an OAuth provider. Files
often contain them although they select another mechanism, and a command refuses those two anyway.
"""
_SYNONYMS: Final = {
    "ssl.certificate.pem": "ssl.keystore.certificate.chain",
    "ssl.key.pem": "ssl.keystore.key",
}
_KEYS: Final = (*SETTING_OF_ARGUMENT.values(), *JAVA_KEYS, "sasl.jaas.config")


def is_security_key(key: str) -> bool:
    """Return whether a client setting configures TLS or SASL."""
    return key.startswith(("security.", "ssl.", "sasl."))


def security_arguments(*sources: Mapping[str, str]) -> dict[str, Any]:
    """Convert TLS and SASL settings to SDK arguments. Raises UsageError for invalid settings.

    Each of `sources` is a mapping of settings, and later mappings override earlier ones. That also
    applies if one mapping uses the Java client's name for a setting and another uses librdkafka's.
    """
    arguments: dict[str, Any] = {}
    tls: dict[str, str] = {}
    try:
        for settings in sources:
            ours = {
                _SYNONYMS.get(key, key): value
                for key, value in settings.items()
                if not key.startswith(_WITHOUT_EFFECT)
            }
            for key in ours:
                _require_known(key)
            new = {key: ours.pop(key) for key in list(ours) if _is_tls_key(key)}
            replaced = set(map(sdk_name, new))
            if "ssl.ca.location" in new:
                tls.pop("ssl.truststore.password", None)  # It belongs to the replaced store.
            tls = {key: tls[key] for key in tls if sdk_name(key) not in replaced} | new
            arguments |= _login_arguments(ours)
        of_tls = tls_arguments(tls)
    except ConfigError as error:
        raise UsageError(with_setting_names(str(error))) from None
    protocol = arguments.get("security_protocol", "")
    if protocol.upper().endswith("PLAINTEXT") and of_tls.keys() & {"ssl", "ssl_cadata"}:
        raise UsageError(
            f"the ssl.* settings have no effect with security.protocol={protocol}; remove them, "
            "or set security.protocol to SSL or SASL_SSL"
        )
    return arguments | of_tls


def _is_tls_key(key: str) -> bool:
    return key.startswith("ssl.") or key in JAVA_KEYS


def _require_known(key: str) -> None:
    name = sdk_name(key)
    if key not in _KEYS and name not in {*SECURITY_ARGUMENTS, *CONVERTED, *REFUSED}:
        close = get_close_matches(key, _KEYS, 1, 0.8)
        advice = f"did you mean {close[0]}?" if close else "remove it"
        raise UsageError(f"the security setting {key} is not supported; {advice}")


def _login_arguments(settings: dict[str, str]) -> dict[str, Any]:
    arguments: dict[str, Any] = {}
    if _TOKEN_URL in settings:
        arguments["sasl_token_provider"] = _token_file(settings.pop(_TOKEN_URL))
        settings = {key: value for key, value in settings.items() if key not in _JAVA_LOGIN}
    if settings.get("sasl.mechanism", "").upper() == "GSSAPI":
        raise UsageError(
            "sasl.mechanism: Kerberos (GSSAPI) is not supported; use a listener with PLAIN, "
            "SCRAM, OAUTHBEARER or client certificates"
        )
    given = {key: value for key, value in settings.items() if value}
    return arguments | translate("command", SECURITY_ARGUMENTS, given)


def _token_file(url: str) -> TokenProvider:
    if not url.startswith("file:"):
        raise UsageError(
            f"{_TOKEN_URL} must be a file:///PATH URL; write the token to a file first"
        )
    path = Path(path_of_file_url(unquote(urlsplit(url).path)))

    async def read() -> str:
        try:
            return decode_text(path.read_bytes())  # noqa: ASYNC240  # The file is small and local.
        except TextFileError as error:
            raise TextFileError(f"{path}: {error}") from None

    return read

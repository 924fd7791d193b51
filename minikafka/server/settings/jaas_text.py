"""Builds values for `sasl.jaas.config`, in which any name or password stays a single word."""

import re
from collections.abc import Mapping
from typing import Final

from minikafka.server.settings.keys.sasl import JAVA_PACKAGE

_LOGIN_MODULES: Final = {
    "PLAIN": "plain.PlainLoginModule",
    "SCRAM": "scram.ScramLoginModule",
    "OAUTHBEARER": "oauthbearer.OAuthBearerLoginModule",
}


def jaas_entry(mechanism: str, options: Mapping[str, str]) -> str:
    """Return the entry for the mechanism's login module with the given options."""
    pairs = "".join(f" {_word(key)}={_quoted(text)}" for key, text in options.items())
    return f"{JAVA_PACKAGE}{_LOGIN_MODULES[mechanism.partition('-')[0]]} required{pairs};"


def _word(text: str) -> str:
    return text if re.fullmatch(r"[\w.-]+", text, re.ASCII) else _quoted(text)


def _quoted(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'

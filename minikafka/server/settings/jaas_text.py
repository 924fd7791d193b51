"""Builds values for `sasl.jaas.config`, and quotes names and passwords so that any characters in
them are parsed correctly.
"""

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
    """Return a JAAS entry that names the login module of a SASL mechanism and has the given
    options.
    """
    pairs = "".join(f" {_word(key)}={_quoted(text)}" for key, text in options.items())
    return f"{JAVA_PACKAGE}{_LOGIN_MODULES[mechanism.partition('-')[0]]} required{pairs};"


def _word(text: str) -> str:
    return text if re.fullmatch(r"[\w.-]+", text, re.ASCII) else _quoted(text)


def _quoted(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
